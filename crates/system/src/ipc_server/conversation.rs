use super::{Answer, IpcEvent, Limits, Places, Question, Then};
use crate::clock;
use crate::ipc::{Piece, Reply, RequestError, SendMode};
use crate::log::tell;
use std::io;
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::UnixStream;
use tokio::sync::{mpsc, oneshot};
use tokio::time::timeout;

/// Reads a command, obtains the reply and sends it.
pub(super) async fn converse(
    mut stream: UnixStream,
    limits: Limits,
    mut places: Places,
    events: mpsc::Sender<IpcEvent>,
) {
    match timeout(TIMEOUT, read_line(&mut stream, limits.receive)).await {
        Ok(Ok(Some(line))) => {
            let then = reply_to(&mut stream, line, limits.send, &mut places, &events).await;
            if then == Some(Then::Shutdown) {
                // Fails only if the daemon is already shutting down.
                let _ = events.send(IpcEvent::ShutdownAnswered).await;
            }
        }
        Ok(Ok(None)) => {
            send(
                &mut stream,
                &mut places,
                RequestError::TooLong.into(),
                limits.send,
            )
            .await;
            discard(stream).await;
        }
        Ok(Err(error)) => tracing::debug!("IPC client disconnected: {error}"),
        Err(_) => tracing::debug!("IPC client timed out. Disconnecting it"),
    }
}

/// Sends the reply of the main loop, in pieces if needed.
///
/// Returns [`Then::Shutdown`] only if the daemon must stop after this reply, and `None` if a reply
/// could not be sent.
async fn reply_to(
    stream: &mut UnixStream,
    line: Vec<u8>,
    limit: usize,
    places: &mut Places,
    events: &mpsc::Sender<IpcEvent>,
) -> Option<Then> {
    let mut from = None;
    let mut collected = Vec::new();
    loop {
        let (answer, answered) = oneshot::channel();
        let question = Question {
            line: line.clone(),
            from,
            asked: clock::now(),
            answer,
        };
        events.send(IpcEvent::Asked(question)).await.ok()?;
        let Piece { text, next, mode } = match answered.await.ok()? {
            Answer::Whole(reply, then) => {
                let is_sent = send(stream, places, reply, limit).await;
                return is_sent.then_some(then);
            }
            Answer::Piece(piece) => piece,
            Answer::Lines(lines) => {
                if places.watch().is_err() {
                    let full = Reply::error("Too many clients are already watching events");
                    send(stream, places, full, limit).await;
                    return None;
                }
                follow(stream, places, lines).await;
                return Some(Then::Close);
            }
        };
        match mode {
            SendMode::Streamed => {
                let head: &[u8] = if from.is_none() { b"OK\n" } else { b"" };
                if !send_bytes(stream, places, &[head, &text].concat()).await {
                    return None;
                }
            }
            SendMode::Collected(if_too_long) => {
                collected.extend(text);
                // A reply over the limit needs no more pieces.
                if next.is_none() || collected.len() > limit {
                    let reply = Reply::ok(collected, if_too_long);
                    let is_sent = send(stream, places, reply, limit).await;
                    return is_sent.then_some(Then::Close);
                }
            }
        }
        if next.is_none() {
            return Some(Then::Close);
        }
        from = next;
    }
}

/// Sends lines until `lines` ends or the client disconnects.
async fn follow(stream: &mut UnixStream, places: &mut Places, mut lines: mpsc::Receiver<String>) {
    if !send_bytes(stream, places, b"OK\n").await {
        return;
    }
    let mut more = [0; 64];
    loop {
        tokio::select! {
            line = lines.recv() => {
                let Some(line) = line else { return };
                if !send_bytes(stream, places, format!("{line}\n").as_bytes()).await {
                    return;
                }
            }
            // Watching clients send nothing more. Reading detects that they disconnect.
            read = stream.read(&mut more) => match read {
                Ok(0) | Err(_) => return,
                Ok(_) => {}
            },
        }
    }
}

/// Sends a reply. Returns whether it was sent completely.
async fn send(stream: &mut UnixStream, places: &mut Places, reply: Reply, limit: usize) -> bool {
    let Some(bytes) = reply.encode(limit) else {
        tell!(Error, "Can't send ipc error to client (buffer too small)");
        return false;
    };
    send_bytes(stream, places, &bytes).await
}

/// Sends a part of a reply. Returns whether it was sent completely.
async fn send_bytes(stream: &mut UnixStream, places: &mut Places, bytes: &[u8]) -> bool {
    let sent = write_answer(stream, places, bytes).await;
    if let Err(error) = &sent {
        tracing::debug!("Can't send message to IPC client. Disconnecting it: {error}");
    }
    sent.is_ok()
}

/// Reads the rest of a command that is too long. Otherwise the client would lose the reply when the
/// socket closes.
async fn discard(mut stream: UnixStream) {
    let mut chunk = [0; 1024];
    let reading = async {
        stream.shutdown().await?;
        for _ in 0..DISCARDED_CHUNKS {
            if stream.read(&mut chunk).await? == 0 {
                break;
            }
        }
        io::Result::Ok(())
    };
    // A client that keeps sending does not want the reply.
    let _ = timeout(TIMEOUT, reading).await;
}

/// Reads a line. The result includes the line feed and any bytes that arrived with it.
///
/// The result is `None` if the line is longer than `limit`.
async fn read_line(stream: &mut UnixStream, limit: usize) -> io::Result<Option<Vec<u8>>> {
    let mut line = Vec::new();
    let mut chunk = [0; 1024];
    loop {
        let len = stream.read(&mut chunk).await?;
        if len == 0 {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
        line.extend_from_slice(&chunk[..len]);
        if line.iter().take(limit).any(|&byte| byte == b'\n') {
            return Ok(Some(line));
        }
        if line.len() >= limit {
            return Ok(None);
        }
    }
}

/// Writes all bytes. Fails if the client reads nothing for [`TIMEOUT`]. A client that reads slowly
/// has no time limit.
async fn write_answer(
    stream: &mut UnixStream,
    places: &mut Places,
    mut bytes: &[u8],
) -> io::Result<()> {
    while !bytes.is_empty() {
        let len = if let Ok(written) = timeout(STALL, stream.write(bytes)).await {
            written?
        } else {
            let full = |_| io::Error::other("too many clients have stopped reading");
            places.stall().map_err(full)?;
            timeout(TIMEOUT.saturating_sub(STALL), stream.write(bytes)).await??
        };
        bytes = &bytes[len..];
    }
    Ok(())
}

/// Timeout for receiving a command, and for a client that does not read its reply.
const TIMEOUT: Duration = Duration::from_secs(10);

/// Time after which a client that does not read its reply makes room for others.
pub(super) const STALL: Duration = Duration::from_millis(250);

/// Maximum number of chunks that are read from a command that is too long: 1 MiB in total.
const DISCARDED_CHUNKS: usize = 1024;
