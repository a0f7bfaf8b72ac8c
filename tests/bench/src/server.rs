use crate::clock;
use crate::keys::Keys;
use anyhow::{Context as _, Result, bail};
use bed::bus::Bus;
use bed::process::Process;
use bed::servers::write_clean_state;
use rustix::process::Signal;
use std::fs;
use std::io::{Read as _, Write as _};
use std::net::{SocketAddr, TcpListener};
use std::os::unix::net::{UnixDatagram, UnixStream};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::Duration;
use tempfile::TempDir;

/// Settings without which the C server cannot handle this load.
///
/// - `listen_backlog`: with the default of 10, most of the measured time would be connection
///   retries.
/// - `dpd_interval_coefficient`: with the default of 1.5, the C server disconnects clients that it
///   has not served yet, and finally crashes.
pub(crate) const BACKLOG: &str = "listen_backlog=4096,dpd_interval_coefficient=60";

/// Server program to measure.
#[derive(Debug, Clone)]
pub(crate) struct Program {
    /// Name of the program in the results: `ours`, `C` or `floor`.
    pub(crate) name: &'static str,
    pub(crate) path: PathBuf,
}

/// A running server on the loopback interface. Dropping it kills the server.
pub(crate) struct Server {
    child: Process,
    socket: PathBuf,
    pub(crate) address: SocketAddr,
    _scratch: TempDir,
}

impl Server {
    /// Starts a server without TLS. `settings` has the form `name=value,...`.
    pub(crate) fn plain(program: &Program, settings: &str) -> Result<Self> {
        let port = TcpListener::bind("127.0.0.1:0")?.local_addr()?.port();
        Self::start(program, settings, &["-s", "off"], port)
    }

    /// Starts a server without TLS on the given port. `settings` has the form `name=value,...`.
    pub(crate) fn plain_again(program: &Program, settings: &str, port: u16) -> Result<Self> {
        Self::start(program, settings, &["-s", "off"], port)
    }

    /// Starts a server without TLS that registers on this bus.
    pub(crate) fn on_bus(program: &Program, settings: &str, bus: &Bus) -> Result<Self> {
        let port = TcpListener::bind("127.0.0.1:0")?.local_addr()?.port();
        Self::start_with(program, settings, &["-s", "off"], port, Some(bus))
    }

    /// Starts a server that requires TLS and client certificates.
    pub(crate) fn with_tls(program: &Program, keys: &Keys) -> Result<Self> {
        let settings = format!("nss_db_dir={},{BACKLOG}", keys.dir().display());
        let port = TcpListener::bind("127.0.0.1:0")?.local_addr()?.port();
        Self::start(program, &settings, &["-s", "req"], port)
    }

    fn start(program: &Program, settings: &str, options: &[&str], port: u16) -> Result<Self> {
        Self::start_with(program, settings, options, port, None)
    }

    fn start_with(
        program: &Program,
        settings: &str,
        options: &[&str],
        port: u16,
        bus: Option<&Bus>,
    ) -> Result<Self> {
        let scratch = TempDir::new()?;
        let file = |name: &str| scratch.path().join(name);
        let manager = UnixDatagram::bind(file("notify"))?;
        manager.set_read_timeout(Some(Duration::from_secs(20)))?;
        let mut all = format!(
            "lock_file={},local_socket_file={},ipc_max_send_size=104857600",
            file("lock").display(),
            file("socket").display()
        );
        if bed::machine::is_ours(&program.path) {
            // The C program does not have these settings.
            all = format!(
                "{all},state_file={},event_hook={}",
                file("state").display(),
                file("hooks.d").display()
            );
            write_clean_state(&file("state"))?;
        }
        if !settings.is_empty() {
            all = format!("{all},{settings}");
        }
        // The kernel kills the server when the benchmark ends, even after SIGKILL.
        let mut command = Command::new("setpriv");
        bed::machine::hide_bus(&mut command);
        command
            .args(["--pdeathsig", "KILL", "--"])
            .arg(&program.path)
            .args(["-f", "-l", "127.0.0.1", "-p", &port.to_string(), "-S", &all])
            .args(options)
            .env("NOTIFY_SOCKET", file("notify"))
            // The host's configuration could exclude X25519, the only group that the clients offer.
            .env("OPENSSL_CONF", "/dev/null")
            .envs(bus.map(|bus| ("DBUS_SYSTEM_BUS_ADDRESS", bus.address())))
            .stdin(Stdio::null())
            .stderr(fs::File::create(file("log"))?);
        let child = Process::start(&mut command)?;
        let server = Self {
            child,
            socket: file("socket"),
            address: SocketAddr::from(([127, 0, 0, 1], port)),
            _scratch: scratch,
        };
        let mut ready = [0; 64];
        if manager.recv(&mut ready).is_err() {
            let log = fs::read_to_string(server.socket.with_file_name("log"))?;
            bail!("{}: {log}", program.path.display());
        }
        Ok(server)
    }

    /// Runs `work` while the server gets one `share`th of a core, as with a CPU quota of systemd.
    ///
    /// The server is stopped as soon as it has used up its part of each period.
    pub(crate) fn slowed(
        &self,
        share: u32,
        work: impl FnOnce() -> Result<()> + Send,
    ) -> Result<()> {
        std::thread::scope(|scope| {
            let work = scope.spawn(work);
            let (began, cpu) = (clock::now(), self.cpu()?);
            while !work.is_finished() {
                let allowed = clock::seconds(clock::now() - began) / f64::from(share);
                let has_time = self.cpu()? - cpu < allowed;
                self.child
                    .signal(if has_time { Signal::CONT } else { Signal::STOP })?;
                #[expect(clippy::disallowed_methods, reason = "this is the period of the quota")]
                std::thread::sleep(Duration::from_millis(2));
            }
            work.join()
                .map_err(|_| anyhow::anyhow!("the measurement panicked"))?
        })
    }

    /// Returns the CPU time of the server's threads, in seconds. Without threads that have ended.
    pub(crate) fn cpu(&self) -> Result<f64> {
        let mut nanos = 0;
        for thread in fs::read_dir(format!("/proc/{}/task", self.child.id()))? {
            let thread = thread?.path();
            let times = match fs::read_to_string(thread.join("schedstat")) {
                Err(_) if !thread.exists() => continue,
                times => times?,
            };
            let own = times.split(' ').next().context("no time")?;
            nanos += own.parse::<u64>()?;
        }
        Ok(clock::number(nanos) / 1e9)
    }

    /// Returns the anonymous memory of the server in KiB.
    pub(crate) fn memory(&self) -> Result<f64> {
        let status = fs::read_to_string(format!("/proc/{}/status", self.child.id()))?;
        let line = status
            .lines()
            .find(|line| line.starts_with("RssAnon:"))
            .context("the server has exited")?;
        let number = line.split_ascii_whitespace().nth(1).context("no number")?;
        Ok(number.parse()?)
    }

    /// Returns a client for the local socket.
    pub(crate) fn request(&self) -> ToolRequest {
        ToolRequest {
            socket: self.socket.clone(),
        }
    }

    pub(crate) const fn port(&self) -> u16 {
        self.address.port()
    }
}

/// Client of a server's local socket.
pub(crate) struct ToolRequest {
    socket: PathBuf,
}

/// Duration and length of a reply.
#[derive(Debug, Clone, Copy)]
pub(crate) struct ToolReply {
    pub(crate) took: clock::Micros,
    pub(crate) lines: usize,
}

impl ToolRequest {
    pub(crate) fn ask(&self, line: &str) -> Result<ToolReply> {
        let begin = clock::now();
        let mut stream = UnixStream::connect(Path::new(&self.socket))?;
        stream.write_all(line.as_bytes())?;
        stream.write_all(b"\n")?;
        let mut answer = Vec::new();
        stream.read_to_end(&mut answer)?;
        let took = clock::now() - begin;
        if !answer.starts_with(b"OK\n") {
            bail!("{line}: {}", String::from_utf8_lossy(&answer));
        }
        let lines = answer.split(|&byte| byte == b'\n').count();
        Ok(ToolReply { took, lines })
    }
}
