use super::process::LoggedProcess;
use super::{Signal, TIME_LIMIT, Testbed, ask, program};
use anyhow::{Context, Result, anyhow};
use std::fs;
use std::io::ErrorKind;
use std::net::SocketAddr;
use std::os::unix::net::UnixDatagram;
use std::path::PathBuf;
use std::process::Stdio;

impl Testbed {
    /// Starts the arbiter and waits until it is ready.
    pub fn start_arbiter(&mut self) -> Result<()> {
        let notify = self.place.path("notify");
        let _ = fs::remove_file(&notify);
        let ready = UnixDatagram::bind(&notify)?;
        ready.set_read_timeout(Some(TIME_LIMIT))?;
        let own = |name| format!("{}", self.place.path(name).display());
        let mut command = program(&self.programs.arbiter)?;
        command
            .args([
                "-fd",
                "-s",
                "off",
                "-l",
                &self.place.address.ip().to_string(),
            ])
            .args(["-p", &self.place.address.port().to_string()])
            .args(["-S", &format!("lock_file={}", own("arbiter.lock"))])
            .args([
                "-S",
                &format!("local_socket_file={}", own("arbiter.socket")),
            ])
            .env("NOTIFY_SOCKET", &notify)
            .stdin(Stdio::null())
            .stdout(Stdio::null());
        if self.programs.arbiter.last() != upstream_arbiter().as_ref() {
            command.args(["-S", &format!("state_file={}", own("arbiter.state"))]);
            let mut words = self.programs.arbiter.iter();
            if !words.any(|word| word.to_string_lossy().contains("event_hook=")) {
                command.args(["-S", &format!("event_hook={}", own("hooks.d"))]);
            }
        }
        let started =
            LoggedProcess::start("arbiter", &mut command, &self.place.path("arbiter.log"))?;
        let process = self.arbiter.insert(started);
        let mut word = [0; 512];
        loop {
            let length = match ready.recv(&mut word) {
                Ok(length) => length,
                // With a timeout, any signal interrupts the call, such as the SIGCHLD of another
                // test.
                Err(error) if error.kind() == ErrorKind::Interrupted => continue,
                Err(error) => {
                    return Err(anyhow!(
                        "no READY=1 from the arbiter: {error}\n{}",
                        process.log()
                    ));
                }
            };
            if word[..length].starts_with(b"READY=1") {
                return Ok(());
            }
        }
    }

    /// Kills the arbiter with SIGKILL.
    pub fn kill_arbiter(&mut self) -> Result<()> {
        self.arbiter
            .take()
            .context("the arbiter does not run")?
            .kill()?;
        Ok(())
    }

    /// Starts another arbiter at the same address. It has nothing from the earlier one.
    pub fn replace_arbiter(&mut self) -> Result<()> {
        self.kill_arbiter()?;
        let _ = fs::remove_file(self.place.path("arbiter.state"));
        self.start_arbiter()
    }

    /// Stops the arbiter as the service manager does, and starts another version in its place.
    pub fn update_arbiter(&mut self, program: Vec<PathBuf>) -> Result<()> {
        let mut old = self.arbiter.take().context("the arbiter does not run")?;
        old.signal(Signal::TERM)?;
        old.child.wait()?;
        self.programs.arbiter = program;
        self.start_arbiter()
    }

    /// Returns the path of the arbiter's local socket.
    #[must_use]
    pub fn arbiter_socket(&self) -> PathBuf {
        self.place.path("arbiter.socket")
    }

    /// Returns the address on which the arbiter listens.
    #[must_use]
    pub const fn address(&self) -> SocketAddr {
        self.place.address
    }

    /// Returns the process id of the arbiter, if it runs.
    #[must_use]
    pub fn arbiter_id(&self) -> Option<u32> {
        Some(self.arbiter.as_ref()?.child.id())
    }

    /// Sends a command to the arbiter's local socket and returns the reply.
    pub fn ask_arbiter(&self, command: &str) -> Result<String> {
        ask(&self.place.path("arbiter.socket"), command)
    }
}

/// Returns the path of the C version of corosync-qnetd, if it is installed.
#[must_use]
pub fn upstream_arbiter() -> Option<PathBuf> {
    ["/usr/bin/corosync-qnetd", "/usr/sbin/corosync-qnetd"]
        .map(PathBuf::from)
        .into_iter()
        .find(|path| path.is_file() && !bed::machine::is_ours(path))
}
