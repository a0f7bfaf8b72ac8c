//! Starts daemons for tests.

use crate::process::Process;
use crate::servers::free_address;
use std::fs::{self, File};
use std::io::{self, ErrorKind};
use std::net::SocketAddr;
use std::os::unix::net::UnixDatagram;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::Duration;
use tempfile::TempDir;

/// A daemon in the foreground. Killed on drop.
#[derive(Debug)]
pub struct Daemon {
    /// The process.
    pub child: Process,
    log: PathBuf,
    /// Socket of the service manager. Open until the end, because the daemon also reports its
    /// shutdown.
    manager: UnixDatagram,
}

/// Number of times to wait for [`STEP`] until a daemon must be ready.
const STEPS: u32 = 300;
const STEP: Duration = Duration::from_millis(100);

impl Daemon {
    /// Starts a daemon with the option `-f`, and waits until it is ready. Its log is the file `log`
    /// in `folder`.
    ///
    /// # Errors
    ///
    /// The daemon exits, or is not ready in time. The error contains its log.
    pub fn start(mut command: Command, folder: &Path) -> io::Result<Self> {
        let (notify, log) = (folder.join("notify"), folder.join("log"));
        let _ = fs::remove_file(&notify);
        let manager = UnixDatagram::bind(&notify)?;
        manager.set_read_timeout(Some(STEP))?;
        command
            .arg("-f")
            .env("NOTIFY_SOCKET", &notify)
            .stdin(Stdio::null())
            .stdout(Stdio::null())
            .stderr(File::create(&log)?);
        let mut daemon = Self {
            child: Process::start(&mut command)?,
            log,
            manager,
        };
        for _ in 0..STEPS {
            let mut message = [0; 256];
            let length = daemon.manager.recv(&mut message).unwrap_or_default();
            if message[..length].starts_with(b"READY=1") {
                return Ok(daemon);
            }
            if let Some(end) = daemon.end() {
                return Err(io::Error::other(end));
            }
        }
        let text = format!("not ready in time\n{}", daemon.log());
        Err(io::Error::new(ErrorKind::TimedOut, text))
    }

    /// Returns the exit status and the log. `None` while the daemon runs.
    pub fn end(&mut self) -> Option<String> {
        let status = self.child.try_wait().ok().flatten()?;
        Some(format!("{status}\n{}", self.log()))
    }

    /// Returns the log.
    #[must_use]
    pub fn log(&self) -> String {
        fs::read_to_string(&self.log).unwrap_or_default()
    }

    /// Waits until the log contains `text`.
    ///
    /// # Panics
    ///
    /// The text does not appear in time.
    pub fn wait_for_log(&self, text: &str) {
        for _ in 0..STEPS * 10 {
            if self.log().contains(text) {
                return;
            }
            #[expect(
                clippy::disallowed_methods,
                reason = "nothing reports a new line of the log"
            )]
            std::thread::sleep(STEP / 10);
        }
        panic!("{text:?} is not in the log:\n{}", self.log());
    }

    /// Sends a signal, such as `TERM`.
    ///
    /// # Panics
    ///
    /// The daemon has exited.
    pub fn signal(&self, name: &str) {
        // The shell has its own kill. The program may not be installed.
        let kill = format!("kill -s {name} {}", self.child.id());
        let status = Command::new("sh").args(["-c", &kill]).status();
        assert!(status.is_ok_and(|status| status.success()), "{kill}");
    }

    /// Waits until the daemon exits. Returns its exit code and log.
    ///
    /// # Panics
    ///
    /// Never: the process is a child of this one.
    #[must_use]
    pub fn wait(mut self) -> (Option<i32>, String) {
        let status = self.child.wait().expect("it is our child");
        (status.code(), self.log())
    }
}

/// A running qnetd, ours or C's, with its own loopback address and files. It uses no TLS.
#[derive(Debug)]
pub struct Server {
    /// The process.
    pub daemon: Daemon,
    address: SocketAddr,
    folder: TempDir,
}

impl Server {
    /// Starts a server with these further options.
    ///
    /// # Errors
    ///
    /// The server does not start. The error contains its log.
    pub fn start(program: &Path, options: &[&str]) -> io::Result<Self> {
        let address = free_address()?;
        let (ip, port) = (address.ip().to_string(), address.port().to_string());
        let folder = TempDir::new()?;
        let files = crate::machine::private_settings(program, folder.path());
        let mut command = Command::new(program);
        command.args(["-s", "off", "-l", &ip, "-p", &port, "-S", &files]);
        command.args(options);
        match Daemon::start(command, folder.path()) {
            Ok(daemon) => Ok(Self {
                daemon,
                address,
                folder,
            }),
            Err(error) => {
                let text = format!("cannot start {}: {error}", program.display());
                Err(io::Error::new(error.kind(), text))
            }
        }
    }

    /// Returns the address for nodes.
    #[must_use]
    pub const fn address(&self) -> SocketAddr {
        self.address
    }

    /// Returns the path of the socket for the tool.
    #[must_use]
    pub fn socket(&self) -> PathBuf {
        self.folder.path().join("socket")
    }
}
