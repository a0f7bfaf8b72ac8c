//! Nodes that join with a token.
//!
//! The daemon passes their connections to `corosync-qnetd-certutil --answer-join`, which signs the
//! certificates. So an error in that program cannot affect votes.

use crate::handshakes::HandshakePool;
use libqdevice::server::{ClientInfo, Notice};
use libqdevice::wire::JoinMessage;
use qdevice_pki::certs::{JoinResult, OpenTokens};
use qdevice_pki::tls::Transport;
use qdevice_system::framed::Framed;
use qdevice_system::watched::WatchedChild;
use std::io::{self, Write as _};
use std::net::TcpStream;
use std::os::fd::OwnedFd;
use std::path::PathBuf;
use std::process::{Command, Stdio};
use std::sync::Arc;
use std::time::Duration;
use tokio::io::AsyncReadExt as _;
use tokio::net::unix::pipe;
use tokio::sync::{Semaphore, mpsc};
use tokio::time::timeout;

/// Hands the connections of joining nodes to the certificate program.
#[derive(Debug)]
pub(crate) struct Joins {
    /// Directory of the certificate database.
    database: PathBuf,
    /// Nicknames of the server's certificates.
    nicknames: Vec<String>,
    pool: HandshakePool,
    permits: Arc<Semaphore>,
    notices: mpsc::Sender<Notice>,
}

impl Joins {
    /// Creates the handler for joining nodes. It sends the results to `notices`.
    pub(crate) fn new(
        database: PathBuf,
        nicknames: Vec<String>,
        pool: HandshakePool,
        notices: mpsc::Sender<Notice>,
    ) -> Arc<Self> {
        Arc::new(Self {
            database,
            nicknames,
            pool,
            permits: Arc::new(Semaphore::new(MAX_JOINS)),
            notices,
        })
    }

    /// Serves a node that has asked to join, on a thread with lower priority.
    pub(crate) fn serve(self: Arc<Self>, framed: Framed<Transport>, address: String) {
        let (Transport::Plain(stream), unread) = framed.into_parts() else {
            return;
        };
        let Ok(stream) = stream.into_std() else {
            return;
        };
        // A node waits for the reply before it starts TLS.
        if unread.is_empty() {
            let threads = self.pool.threads().clone();
            threads.spawn(async move { self.answer(stream, address).await });
        }
    }

    async fn answer(&self, mut stream: TcpStream, address: String) {
        let reply = |stream: &mut TcpStream, message: JoinMessage| {
            // The socket is new, so it can take these bytes at once.
            stream.write_all(&message.frame())
        };
        let Ok(_permit) = self.permits.try_acquire() else {
            let _ = reply(&mut stream, JoinMessage::Busy);
            return;
        };
        let tokens = OpenTokens::read(&self.database);
        let now = jiff::Timestamp::now().as_second();
        if !tokens.as_ref().is_ok_and(|tokens| tokens.any_open(now)) {
            if let Err(error) = tokens {
                tracing::error!("Cannot read the join tokens: {error}");
            }
            let _ = reply(&mut stream, JoinMessage::NoToken);
            return;
        }
        if reply(&mut stream, JoinMessage::Start).is_err() {
            return;
        }
        let result = match self.run(stream).await {
            Ok(result) => result,
            Err(error) => JoinResult::Refused(format!("the certificate program failed: {error}")),
        };
        let notice = match result {
            JoinResult::Joined { cluster, node } => Notice::Enrolled {
                address: address.into(),
                cluster: cluster.as_str().into(),
                host: node,
            },
            JoinResult::Checked => return,
            JoinResult::Refused(reason) => {
                let client = ClientInfo {
                    address: address.into(),
                    ..ClientInfo::default()
                };
                Notice::JoinRefused(client, reason)
            }
        };
        // Fails only if the daemon is stopping.
        let _ = self.notices.send(notice).await;
    }

    /// Runs the certificate program for a connection. Kills it if it takes too long.
    async fn run(&self, stream: TcpStream) -> io::Result<JoinResult> {
        stream.set_nonblocking(false)?;
        let mut command = Command::new(program()?);
        command
            .arg("--answer-join")
            .arg(&self.database)
            .args(&self.nicknames)
            .current_dir("/")
            .env_clear()
            .stdin(OwnedFd::from(stream))
            .stdout(Stdio::piped())
            .stderr(Stdio::null());
        let mut child = WatchedChild::start(&mut command)?;
        // This copy of the connection must not outlive the program.
        drop(command);
        let stdout = child.take_stdout().ok_or(io::ErrorKind::BrokenPipe)?;
        let mut output = pipe::Receiver::from_owned_fd(stdout.into())?.take(MAX_RESULT);
        let mut result = Vec::new();
        let read = timeout(TIMEOUT, output.read_to_end(&mut result)).await;
        // The program has written its result and ends, or it is too slow.
        child.end()?;
        read??;
        Ok(serde_json::from_slice(&result)?)
    }
}

/// Returns the path of the certificate program, which is beside this one.
fn program() -> io::Result<PathBuf> {
    Ok(std::env::current_exe()?.with_file_name("corosync-qnetd-certutil"))
}

/// Maximum number of nodes that join at the same time.
const MAX_JOINS: usize = 4;

/// Maximum time for one node to join.
const TIMEOUT: Duration = Duration::from_secs(30);

/// Maximum length of the program's output.
const MAX_RESULT: u64 = 4096;
