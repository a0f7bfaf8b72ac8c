use crate::trace::ServerConfig;
use bed::daemon::Server;
use bed::servers::{CServer, Release};
use std::env;
use std::io::{self, Read, Write};
use std::net::SocketAddr;
use std::os::unix::net::UnixStream;
use std::path::PathBuf;
use std::time::Duration;

/// Server program to test.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Program {
    /// Name in reports.
    pub name: &'static str,
    /// Path of the executable.
    pub path: PathBuf,
    /// C release whose protocol rules the program follows.
    pub release: Release,
    /// Command line options that make the program behave like the C server.
    settings: &'static [&'static str],
}

impl Program {
    /// Returns the installed C server. `None` if it is not installed.
    #[must_use]
    pub fn theirs() -> Option<Self> {
        CServer::find().map(|server| Self::of(&server))
    }

    /// Creates the program for an installed C server.
    #[must_use]
    pub fn of(server: &CServer) -> Self {
        Self {
            name: "theirs",
            path: server.path.clone(),
            release: server.release(),
            settings: &[],
        }
    }

    /// Returns the same program with the name `twin`, to compare the program with itself.
    #[must_use]
    pub fn twin(&self) -> Self {
        Self {
            name: "twin",
            ..self.clone()
        }
    }

    /// Returns our server: `$COROSYNC_QNETD` if set, otherwise the one in the build directory.
    ///
    /// `None` if there is no server in the build directory either.
    #[must_use]
    pub fn ours() -> Option<Self> {
        let name = "ours";
        let named = env::var_os("COROSYNC_QNETD").map(PathBuf::from);
        let built = || {
            let here = env::current_exe().ok()?;
            here.ancestors()
                .skip(1)
                .take(2)
                .map(|folder| folder.join("corosync-qnetd"))
                .find(|path| path.is_file())
        };
        Some(Self {
            name,
            path: named.or_else(built)?,
            release: Release::NEWEST,
            // Hands the vote over at once, as the C server does.
            settings: &["-S", "vote_handover=c"],
        })
    }
}

/// Running server with its own address and files. Killed on drop.
#[derive(Debug)]
pub struct Daemon(Server);

/// Timeout for a start or a reply.
pub(super) const TIMEOUT: Duration = Duration::from_secs(20);

impl Daemon {
    /// Starts a server and waits until it is ready.
    ///
    /// # Errors
    ///
    /// The server exited or was not ready in time. The error contains its log.
    pub fn start(program: &Program, server_config: ServerConfig) -> io::Result<Self> {
        let options = [program.settings, server_config.arguments()].concat();
        Server::start(&program.path, &options).map(Self)
    }

    /// Returns the address the server listens on.
    #[must_use]
    pub const fn address(&self) -> SocketAddr {
        self.0.address()
    }

    /// Sends a command to the local socket and returns the reply.
    ///
    /// # Errors
    ///
    /// The socket is closed or does not reply.
    pub fn ask(&self, line: &str) -> io::Result<String> {
        let mut stream = UnixStream::connect(self.0.socket())?;
        stream.set_read_timeout(Some(TIMEOUT))?;
        stream.write_all(line.as_bytes())?;
        stream.write_all(b"\n")?;
        let mut answer = Vec::new();
        stream.read_to_end(&mut answer)?;
        Ok(String::from_utf8_lossy(&answer).into_owned())
    }

    /// Returns the exit status and the log. `None` while the process runs.
    pub fn end(&mut self) -> Option<String> {
        self.0.daemon.end()
    }
}
