//! Server side of the local socket. Each connection carries one command and its reply.
//!
//! The main loop of the daemon receives the commands as [`IpcEvent`]s.

mod conversation;
mod socket;

use super::log::tell;
use super::sockets::AcceptBackoff;
use crate::clock;
use crate::ipc::{Piece, Reply};
use conversation::converse;
use libqdevice::base::Time;
use socket::SocketFile;
pub use socket::{IpcOptions, IpcSocket};
use std::sync::Arc;
use tokio::net::UnixListener;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, TryAcquireError, mpsc, oneshot};
use tokio::task::AbortHandle;

/// Running local socket. Dropping it closes the socket and removes its file.
#[derive(Debug)]
pub struct Ipc {
    events: mpsc::Receiver<IpcEvent>,
    task: AbortHandle,
    _file: SocketFile,
}

impl Ipc {
    /// Accepts clients on `listener`. Dropping the result removes `file`. Must be called within a
    /// Tokio runtime.
    fn start(listener: UnixListener, file: SocketFile, limits: Limits) -> Self {
        let (sender, events) = mpsc::channel(EVENTS);
        let task = tokio::spawn(accept(listener, limits, sender)).abort_handle();
        Self {
            events,
            task,
            _file: file,
        }
    }

    /// Returns the next event of the local socket. Cancel safe.
    pub async fn next(&mut self) -> IpcEvent {
        match self.events.recv().await {
            Some(event) => event,
            // This cannot happen: the accepting task holds a sender and never ends by itself.
            None => std::future::pending().await,
        }
    }
}

impl Drop for Ipc {
    fn drop(&mut self) {
        self.task.abort();
    }
}

/// Event of the local socket, for the main loop of the daemon.
#[derive(Debug)]
pub enum IpcEvent {
    /// A client sent a command.
    Asked(Question),
    /// A reply with [`Then::Shutdown`] was sent completely.
    ShutdownAnswered,
}

/// Action after a reply.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Then {
    Close,
    /// Close the connection and report [`IpcEvent::ShutdownAnswered`].
    Shutdown,
}

/// A command that needs a reply. Dropping it closes the connection without a reply.
#[derive(Debug)]
pub struct Question {
    line: Vec<u8>,
    from: Option<u64>,
    asked: Time,
    answer: oneshot::Sender<Answer>,
}

/// Reply from the main loop of the daemon.
#[derive(Debug)]
enum Answer {
    Whole(Reply, Then),
    Piece(Piece),
    Lines(mpsc::Receiver<String>),
}

impl Question {
    /// Returns the command with its line feed and any bytes that arrived after it.
    pub fn line(&self) -> &[u8] {
        &self.line
    }

    /// Returns where the requested piece of the reply begins. `None` for the first piece.
    pub const fn from(&self) -> Option<u64> {
        self.from
    }

    /// Returns how long the command has been waiting, in milliseconds.
    pub fn waited(&self) -> u64 {
        clock::now().since(self.asked)
    }

    /// Sends the reply and closes the connection.
    pub fn answer(self, reply: Reply, then: Then) {
        // The client may have disconnected.
        let _ = self.answer.send(Answer::Whole(reply, then));
    }

    /// Sends lines as they arrive, until `lines` ends or the client disconnects.
    ///
    /// Clients that receive lines do not count towards [`IpcOptions::max_clients`]. Otherwise they
    /// could block new commands.
    pub fn answer_lines(self, lines: mpsc::Receiver<String>) {
        let _ = self.answer.send(Answer::Lines(lines));
    }

    /// Sends a piece of the reply. The main loop then receives the command again, to send the next
    /// piece.
    pub fn answer_piece(self, piece: Piece) {
        let _ = self.answer.send(Answer::Piece(piece));
    }
}

/// Limits for clients, commands and replies.
#[derive(Debug, Clone, Copy)]
struct Limits {
    clients: usize,
    receive: usize,
    send: usize,
}

async fn accept(listener: UnixListener, limits: Limits, events: mpsc::Sender<IpcEvent>) {
    let free = Arc::new(Semaphore::new(limits.clients));
    let stalled = Arc::new(Semaphore::new(limits.clients));
    let watchers = Arc::new(Semaphore::new(WATCHERS));
    let mut pause = AcceptBackoff::default();
    loop {
        let stream = match listener.accept().await {
            Ok((stream, _)) => stream,
            Err(error) => {
                pause.begin("local IPC connection", &error);
                pause.over().await;
                continue;
            }
        };
        let Ok(permit) = Arc::clone(&free).try_acquire_owned() else {
            tell!(
                Error,
                "Maximum IPC clients reached. Not accepting connection"
            );
            continue;
        };
        let places = Places {
            permit,
            stalled: Some(Arc::clone(&stalled)),
            watching: Arc::clone(&watchers),
        };
        tokio::spawn(converse(stream, limits, places, events.clone()));
    }
}

/// Connection limits: the permit of this client, and the semaphores of the other kinds of clients.
#[derive(Debug)]
struct Places {
    permit: OwnedSemaphorePermit,
    /// For clients that have stopped reading. `None` once this client no longer blocks commands.
    stalled: Option<Arc<Semaphore>>,
    watching: Arc<Semaphore>,
}

impl Places {
    /// Frees the place of a client that has stopped reading, so that it does not block new
    /// commands. Fails if too many others have stopped too, because each keeps a reply in memory.
    fn stall(&mut self) -> Result<(), TryAcquireError> {
        if let Some(stalled) = self.stalled.take() {
            self.permit = stalled.try_acquire_owned()?;
        }
        Ok(())
    }

    /// Frees the place of a client that watches events. Fails if too many others do.
    fn watch(&mut self) -> Result<(), TryAcquireError> {
        self.permit = Arc::clone(&self.watching).try_acquire_owned()?;
        self.stalled = None;
        Ok(())
    }
}

/// Maximum number of clients that watch events.
const WATCHERS: usize = 16;

/// Maximum number of events queued for the main loop of the daemon.
const EVENTS: usize = 16;

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ipc::SendMode;
    use std::path::Path;
    use tempfile::TempDir;
    use tokio::io::{AsyncReadExt, AsyncWriteExt};
    use tokio::net::UnixStream;

    fn server(path: &Path, max_clients: u64) -> Ipc {
        let options = IpcOptions {
            path: path.to_owned(),
            umask: None,
            group: None,
            backlog: 10,
            max_clients,
            max_receive: 1024,
            max_send: 1024,
        };
        IpcSocket::bind(&options).unwrap().serve().unwrap()
    }

    async fn asked(ipc: &mut Ipc) -> Question {
        match ipc.next().await {
            IpcEvent::Asked(question) => question,
            IpcEvent::ShutdownAnswered => panic!("unexpected shutdown"),
        }
    }

    async fn rest_of(mut tool: UnixStream) -> String {
        let mut text = String::new();
        tool.read_to_string(&mut text).await.unwrap();
        text
    }

    #[tokio::test]
    async fn replies_and_closes_connection() {
        let dir = TempDir::new().unwrap();
        let path = dir.path().join("socket");
        let mut ipc = server(&path, 10);
        let mut tool = UnixStream::connect(&path).await.unwrap();
        tool.write_all(b"sta").await.unwrap();
        tool.write_all(b"tus\nmore").await.unwrap();
        let question = asked(&mut ipc).await;
        assert!(question.line().starts_with(b"status\n"));
        question.answer(Reply::ok("Text\n", ""), Then::Close);
        assert_eq!(rest_of(tool).await, "OK\nText\n");
    }

    #[tokio::test]
    async fn reports_shutdown_after_reply() {
        let dir = TempDir::new().unwrap();
        let path = dir.path().join("socket");
        let mut ipc = server(&path, 10);
        let mut tool = UnixStream::connect(&path).await.unwrap();
        tool.write_all(b"shutdown\n").await.unwrap();
        asked(&mut ipc).await.answer(Reply::done(), Then::Shutdown);
        assert!(matches!(ipc.next().await, IpcEvent::ShutdownAnswered));
        drop(ipc);
        assert_eq!(rest_of(tool).await, "OK\n");
        assert!(!path.exists());
    }

    /// Replies piece by piece and returns what the client reads.
    async fn reply_in_pieces(mode: SendMode, pieces: &[&str]) -> String {
        let dir = TempDir::new().unwrap();
        let path = dir.path().join("socket");
        let mut ipc = server(&path, 10);
        let mut tool = UnixStream::connect(&path).await.unwrap();
        tool.write_all(b"list\n").await.unwrap();
        for (number, text) in (0..).zip(pieces) {
            let question = asked(&mut ipc).await;
            assert_eq!(question.from(), (number > 0).then_some(number));
            let is_last = usize::try_from(number + 1).unwrap() == pieces.len();
            let next = (!is_last).then_some(number + 1);
            let text = text.as_bytes().to_vec();
            question.answer_piece(Piece { text, next, mode });
        }
        rest_of(tool).await
    }

    #[tokio::test]
    async fn requests_every_piece_of_reply() {
        for mode in [SendMode::Streamed, SendMode::Collected("too long")] {
            assert_eq!(reply_in_pieces(mode, &["a", "b", "c"]).await, "OK\nabc");
        }
    }

    #[tokio::test]
    async fn streamed_replies_may_exceed_limit() {
        let half = "x".repeat(600);
        let streamed = reply_in_pieces(SendMode::Streamed, &[&half, &half]).await;
        assert_eq!(streamed.len(), 1203);
        let together = reply_in_pieces(SendMode::Collected("too long"), &[&half, &half]).await;
        assert_eq!(together, "Error\ntoo long\n");
    }

    #[tokio::test]
    async fn rejects_command_over_limit() {
        let dir = TempDir::new().unwrap();
        let path = dir.path().join("socket");
        let mut ipc = server(&path, 10);
        let mut tool = UnixStream::connect(&path).await.unwrap();
        tool.write_all(&[vec![b'x'; 1023], b"\n".to_vec()].concat())
            .await
            .unwrap();
        assert_eq!(asked(&mut ipc).await.line().len(), 1024);

        let mut tool = UnixStream::connect(&path).await.unwrap();
        tool.write_all(&[vec![b'x'; 1024], b"\n".to_vec()].concat())
            .await
            .unwrap();
        assert_eq!(rest_of(tool).await, "Error\nCommand too long\n");
    }

    #[tokio::test]
    async fn disconnects_clients_over_limit() {
        let dir = TempDir::new().unwrap();
        let path = dir.path().join("socket");
        let mut ipc = server(&path, 1);
        let mut first = UnixStream::connect(&path).await.unwrap();
        first.write_all(b"status\n").await.unwrap();
        let question = asked(&mut ipc).await;
        assert_eq!(rest_of(UnixStream::connect(&path).await.unwrap()).await, "");

        question.answer(Reply::done(), Then::Close);
        assert_eq!(rest_of(first).await, "OK\n");
        let mut third = UnixStream::connect(&path).await.unwrap();
        third.write_all(b"status\n").await.unwrap();
        asked(&mut ipc).await;
    }

    #[tokio::test]
    async fn watchers_do_not_block_other_clients() {
        let dir = TempDir::new().unwrap();
        let path = dir.path().join("socket");
        let mut ipc = server(&path, 1);
        let mut watcher = UnixStream::connect(&path).await.unwrap();
        watcher.write_all(b"json events\n").await.unwrap();
        let (lines, coming) = mpsc::channel(1);
        asked(&mut ipc).await.answer_lines(coming);
        lines.send("one".to_owned()).await.unwrap();
        let mut read = [0; 7];
        watcher.read_exact(&mut read).await.unwrap();
        assert_eq!(&read, b"OK\none\n");

        let mut second = UnixStream::connect(&path).await.unwrap();
        second.write_all(b"status\n").await.unwrap();
        asked(&mut ipc).await.answer(Reply::done(), Then::Close);
        assert_eq!(rest_of(second).await, "OK\n");

        lines.send("two".to_owned()).await.unwrap();
        drop(lines);
        assert_eq!(rest_of(watcher).await, "two\n");
    }

    #[tokio::test]
    async fn stalled_readers_do_not_block_other_clients() {
        const SIZE: usize = 8 << 20;
        let dir = TempDir::new().unwrap();
        let path = dir.path().join("socket");
        let mut ipc = server(&path, 1);
        let mut stalled = Vec::new();
        for _ in 0..2 {
            let mut tool = UnixStream::connect(&path).await.unwrap();
            tool.write_all(b"json list\n").await.unwrap();
            let question = tokio::select! {
                question = asked(&mut ipc) => question,
                _ = tool.readable() => panic!("the client was rejected"),
            };
            question.answer_piece(Piece {
                text: vec![b'x'; SIZE],
                next: None,
                mode: SendMode::Streamed,
            });
            // The daemon's timer starts first, so it also expires first.
            tool.readable().await.unwrap();
            tokio::time::sleep(conversation::STALL * 2).await;
            stalled.push(tool);
        }
        let mut third = UnixStream::connect(&path).await.unwrap();
        third.write_all(b"status\n").await.unwrap();
        asked(&mut ipc).await.answer(Reply::done(), Then::Close);
        assert_eq!(rest_of(third).await, "OK\n");
        // Only one of them was allowed to keep its reply.
        assert_eq!(rest_of(stalled.remove(0)).await.len(), 3 + SIZE);
        assert!(rest_of(stalled.remove(0)).await.len() < SIZE);
    }

    #[tokio::test]
    async fn disconnected_watcher_ends_its_lines() {
        let dir = TempDir::new().unwrap();
        let path = dir.path().join("socket");
        let mut ipc = server(&path, 1);
        let mut watcher = UnixStream::connect(&path).await.unwrap();
        watcher.write_all(b"json events\n").await.unwrap();
        let (lines, coming) = mpsc::channel(1);
        asked(&mut ipc).await.answer_lines(coming);
        drop(watcher);
        lines.closed().await;
    }

    #[tokio::test(start_paused = true)]
    async fn silent_ipc_client_times_out() {
        let dir = TempDir::new().unwrap();
        let path = dir.path().join("socket");
        let _ipc = server(&path, 1);
        let silent = UnixStream::connect(&path).await.unwrap();
        assert_eq!(rest_of(silent).await, "");
    }
}
