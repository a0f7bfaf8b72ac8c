pub(crate) use bed::daemon::Daemon;
use bed::servers::{free_address, write_clean_state};
pub(crate) use bed::wire::Client;
use qdevice_system::ipc_client;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::process::{Command, Output, Stdio};

pub(crate) const PROGRAM: &str = env!("CARGO_BIN_EXE_corosync-qnetd");

/// A directory and a loopback address used by one test only.
pub(crate) struct TestEnv {
    pub(crate) dir: tempfile::TempDir,
    pub(crate) address: SocketAddr,
}

impl TestEnv {
    pub(crate) fn new() -> Self {
        let address = free_address().unwrap();
        let dir = tempfile::tempdir().unwrap();
        write_clean_state(&dir.path().join("state")).unwrap();
        Self { dir, address }
    }

    pub(crate) fn path(&self, name: &str) -> PathBuf {
        self.dir.path().join(name)
    }

    /// Returns the command that starts our daemon with the directory and address of this test.
    pub(crate) fn command(&self) -> Command {
        self.command_of(PROGRAM)
    }

    /// Returns the command that starts `program` with the directory and address of this test.
    pub(crate) fn command_of(&self, program: &str) -> Command {
        let mut command = self.command_without_address(program);
        command
            .args(["-l", &self.address.ip().to_string()])
            .args(["-p", &self.address.port().to_string()]);
        command
    }

    /// Like [`command_of`](Self::command_of), but without the options for the listening address.
    pub(crate) fn command_without_address(&self, program: &str) -> Command {
        let mut command = Command::new(program);
        let settings = bed::machine::private_settings(program.as_ref(), self.dir.path());
        command.args(["-s", "off", "-S", &settings]);
        command
    }

    pub(crate) fn start(&self, extra: &[&str]) -> Daemon {
        let mut command = self.command();
        command.args(extra);
        self.start_with(command)
    }

    /// Starts a daemon in the foreground and waits until it is ready.
    pub(crate) fn start_with(&self, command: Command) -> Daemon {
        Daemon::start(command, self.dir.path()).unwrap()
    }

    pub(crate) fn client(&self) -> Client {
        Client::connect(self.address)
    }

    /// Sends a request to the control socket. Returns what the tool would print.
    pub(crate) fn ask(&self, line: &str) -> String {
        let (mut out, mut err) = (Vec::new(), Vec::new());
        let socket = ipc_client::connect(&self.path("socket")).unwrap();
        ipc_client::ask(socket, line.as_bytes(), &mut out, &mut err).unwrap();
        String::from_utf8([out, err].concat()).unwrap()
    }
}

/// Runs a command and returns its output.
pub(crate) fn output(mut command: Command) -> Output {
    command.stdin(Stdio::null()).output().unwrap()
}

pub(crate) fn stderr(output: &Output) -> String {
    String::from_utf8_lossy(&output.stderr).into_owned()
}

/// Whether a C program is installed. Skips the test if not.
pub(crate) fn is_installed(program: &str) -> bool {
    !bed::skip::without(&[program])
}
