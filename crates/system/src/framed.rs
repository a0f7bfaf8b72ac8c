//! Message framing over a byte stream, with a send queue.

use libqdevice::wire::{Deframer, Malformed, Message};
use std::collections::VecDeque;
use std::future::poll_fn;
use std::io;
use std::mem::MaybeUninit;
use std::pin::Pin;
use std::task::{Context, Poll, Waker, ready};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

/// Selects what [`Framed::next`] reads.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Reading {
    /// Reads nothing: the previous message is still being answered.
    Off,
    /// Reads the next message.
    On,
    /// Reads all messages that have already arrived before sending any replies.
    ///
    /// Replies to several messages can then be sent together.
    Gathering,
    /// Like [`On`](Self::On), but reports an invalid message as soon as its header has arrived.
    ///
    /// For callers that disconnect after an invalid message.
    FailFast,
}

/// Memory needed to receive and answer the next message of a client.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Demand {
    /// Bytes waiting to be sent.
    pub queued: usize,
    /// Total in bytes: `queued`, the message, and a reply of the same size.
    pub total: usize,
}

/// Why a connection failed.
#[derive(Debug, thiserror::Error)]
pub enum LinkError {
    #[error("connection closed by the peer")]
    Closed,
    #[error("cannot read: {0}")]
    Read(#[source] io::Error),
    #[error("cannot write: {0}")]
    Write(#[source] io::Error),
}

/// Connection that transfers messages.
#[derive(Debug)]
pub struct Framed<S> {
    stream: S,
    deframer: Deframer,
    /// Bytes read beyond the last message. Uses no memory while empty.
    unread: Vec<u8>,
    outbox: VecDeque<Vec<u8>>,
    /// Number of bytes of the first queued frame that are already sent.
    sent: usize,
    /// Bytes read since the last [`take_bytes_read`](Self::take_bytes_read).
    read: usize,
}

impl<S: AsyncRead + AsyncWrite + Unpin> Framed<S> {
    /// Creates a connection that accepts messages of up to `receive_limit` bytes.
    pub fn new(stream: S, receive_limit: usize) -> Self {
        Self {
            stream,
            deframer: Deframer::new(receive_limit),
            unread: Vec::new(),
            outbox: VecDeque::new(),
            sent: 0,
            read: 0,
        }
    }

    /// Returns the stream, to change its options.
    pub const fn stream(&self) -> &S {
        &self.stream
    }

    /// Returns the stream and the bytes read beyond the last message. Discards the send queue.
    pub fn into_parts(self) -> (S, Vec<u8>) {
        (self.stream, self.unread)
    }

    /// Sends the whole queue and reads nothing.
    pub async fn send_all(&mut self) -> Result<(), LinkError> {
        poll_fn(|cx| self.poll_send(cx)).await
    }

    /// Sets the size limit for received messages, starting with the next one.
    pub fn set_receive_limit(&mut self, limit: usize) {
        self.deframer.set_limit(limit);
    }

    /// Appends an encoded message to the send queue. The queue itself has no limit.
    pub fn queue(&mut self, frame: Vec<u8>) {
        self.outbox.push_back(frame);
    }

    /// Appends several encoded messages.
    pub fn queue_all(&mut self, mut frames: VecDeque<Vec<u8>>) {
        if self.outbox.is_empty() {
            // Takes over the memory of the queue.
            self.outbox = frames;
        } else {
            self.outbox.append(&mut frames);
        }
    }

    /// Returns the number of messages that are not completely sent.
    pub fn queued(&self) -> usize {
        self.outbox.len()
    }

    /// Returns the number of bytes read since the last call.
    pub const fn take_bytes_read(&mut self) -> usize {
        std::mem::replace(&mut self.read, 0)
    }

    /// Returns the memory used by the send queue and by unprocessed input, in bytes.
    pub fn held(&self) -> usize {
        self.queued_memory() + self.unread.capacity() + self.deframer.held()
    }

    /// Returns the memory used by the send queue, in bytes.
    fn queued_memory(&self) -> usize {
        let memory = |frame: &Vec<u8>| frame.capacity() + OVERHEAD;
        self.outbox.iter().map(memory).sum()
    }

    /// Sends as much of the queue as possible without waiting.
    pub async fn send_some(&mut self) -> Result<(), LinkError> {
        poll_fn(|cx| match self.poll_send(cx) {
            Poll::Ready(Err(error)) => Poll::Ready(Err(error)),
            Poll::Ready(Ok(())) | Poll::Pending => Poll::Ready(Ok(())),
        })
        .await
    }

    /// Waits for the next message. Sends the queue at the same time. Cancel safe.
    ///
    /// If the peer uses another protocol, returns an error as soon as its first bytes arrive. The
    /// caller must then disconnect.
    ///
    /// With [`Reading::Off`] it returns only if sending fails. Bytes after the message stay unread
    /// until the next call.
    pub async fn next(
        &mut self,
        reading: Reading,
    ) -> Result<Result<Message, Malformed>, LinkError> {
        poll_fn(
            |cx| match ready!(self.poll_next(reading, &mut |_| true, cx))? {
                Some(message) => Poll::Ready(Ok(message)),
                None => Poll::Pending,
            },
        )
        .await
    }

    /// Like [`next`](Self::next), but calls `room` before it stores more than [`SHORT`] bytes of a
    /// message.
    ///
    /// If `room` returns false, reading stops and the result is `None`.
    pub async fn next_with_room(
        &mut self,
        reading: Reading,
        mut room: impl FnMut(Demand) -> bool,
    ) -> Result<Option<Result<Message, Malformed>>, LinkError> {
        poll_fn(|cx| self.poll_next(reading, &mut room, cx)).await
    }

    /// Returns the next short message if it has already arrived. Unlike [`next`](Self::next), this
    /// also works after a write has failed.
    pub fn take_arrived(&mut self) -> Option<Result<Message, Malformed>> {
        let mut cx = Context::from_waker(Waker::noop());
        match self.poll_receive(Reading::On, &mut |_| false, &mut cx) {
            Poll::Ready(Ok(message)) => message,
            Poll::Ready(Err(_)) | Poll::Pending => None,
        }
    }

    fn poll_next(
        &mut self,
        reading: Reading,
        room: &mut dyn FnMut(Demand) -> bool,
        cx: &mut Context<'_>,
    ) -> Poll<Result<Option<Result<Message, Malformed>>, LinkError>> {
        if reading == Reading::Gathering {
            if let Some(frame) = self.take_unread() {
                return Poll::Ready(Ok(Some(frame)));
            }
        }
        if let Poll::Ready(Err(error)) = self.poll_send(cx) {
            return Poll::Ready(Err(error));
        }
        match reading {
            Reading::Off => Poll::Pending,
            Reading::On | Reading::Gathering | Reading::FailFast => {
                self.poll_receive(reading, room, cx)
            }
        }
    }

    /// Whether bytes beyond the last message were read.
    pub fn has_unread(&self) -> bool {
        !self.unread.is_empty()
    }

    /// Sends the queue. Ready once the queue is empty.
    fn poll_send(&mut self, cx: &mut Context<'_>) -> Poll<Result<(), LinkError>> {
        if self.outbox.is_empty() {
            return Poll::Ready(Ok(()));
        }
        while let Some(first) = self.outbox.front() {
            let rest = &first[self.sent..];
            let stream = Pin::new(&mut self.stream);
            let written = if self.outbox.len() == 1 || rest.len() >= BATCH {
                ready!(stream.poll_write(cx, rest))
            } else {
                let batch = batch(&self.outbox, self.sent);
                ready!(stream.poll_write(cx, &batch))
            };
            match written.map_err(LinkError::Write)? {
                0 => return Poll::Ready(Err(LinkError::Closed)),
                len => self.remove_sent(len),
            }
        }
        // Frees the memory: most connections have nothing to send most of the time.
        self.outbox = VecDeque::new();
        Pin::new(&mut self.stream)
            .poll_flush(cx)
            .map_err(LinkError::Write)
    }

    /// Removes the first `len` bytes from the queue, because they have been sent.
    fn remove_sent(&mut self, len: usize) {
        self.sent += len;
        while let Some(first) = self.outbox.front() {
            if self.sent < first.len() {
                return;
            }
            self.sent -= first.len();
            self.outbox.pop_front();
        }
    }

    /// Returns the next message if it was read completely.
    fn take_unread(&mut self) -> Option<Result<Message, Malformed>> {
        let mut unread = self.unread.as_slice();
        let frame = self.deframer.next_frame(&mut unread);
        match unread.len() {
            0 => self.unread = Vec::new(),
            left => drop(self.unread.drain(..self.unread.len() - left)),
        }
        frame
    }

    fn poll_receive(
        &mut self,
        reading: Reading,
        room: &mut dyn FnMut(Demand) -> bool,
        cx: &mut Context<'_>,
    ) -> Poll<Result<Option<Result<Message, Malformed>>, LinkError>> {
        loop {
            let frame = self.take_unread();
            if frame.is_some() {
                return Poll::Ready(Ok(frame));
            }
            if let Some(why) = self.deframer.skipping() {
                // The length in a header of another protocol is meaningless.
                if reading == Reading::FailFast || why.other_protocol().is_some() {
                    return Poll::Ready(Ok(Some(Err(why))));
                }
            }
            if self.deframer.arriving() > SHORT && !room(self.demand()) {
                return Poll::Ready(Ok(None));
            }
            let mut chunk = [MaybeUninit::uninit(); CHUNK];
            let mut buffer = ReadBuf::uninit(&mut chunk);
            let read = ready!(Pin::new(&mut self.stream).poll_read(cx, &mut buffer));
            read.map_err(LinkError::Read)?;
            let mut arrived = buffer.filled();
            if arrived.is_empty() {
                return Poll::Ready(Err(LinkError::Closed));
            }
            self.read += arrived.len();
            // Usually this is exactly one message, which then needs no buffer.
            let frame = self.deframer.next_frame(&mut arrived);
            self.unread.extend_from_slice(arrived);
            if frame.is_some() {
                return Poll::Ready(Ok(frame));
            }
        }
    }

    /// Returns the memory needed for the arriving message.
    fn demand(&self) -> Demand {
        let queued = self.queued_memory();
        // Two copies exist while it is decoded. Later, it exists together with its reply.
        let message = self.deframer.arriving() + OVERHEAD;
        Demand {
            queued,
            total: queued + 2 * message,
        }
    }
}

/// Returns the next bytes to write, from the start of the queue.
///
/// TLS requires that a blocked write is repeated with the same bytes, possibly followed by more.
fn batch(outbox: &VecDeque<Vec<u8>>, sent: usize) -> Vec<u8> {
    let queued: usize = outbox.iter().map(Vec::len).sum();
    let mut bytes = Vec::with_capacity(BATCH.min(queued - sent));
    let mut skipped = sent;
    for frame in outbox {
        let room = BATCH - bytes.len();
        let frame = &frame[skipped..];
        bytes.extend_from_slice(&frame[..frame.len().min(room)]);
        skipped = 0;
        if bytes.len() == BATCH {
            break;
        }
    }
    bytes
}

/// Maximum size in bytes of a message that [`Framed::next_with_room`] reads without calling `room`.
/// Normal clients send shorter messages.
pub const SHORT: usize = 4096;

/// Maximum bytes per read. Most messages have a few dozen bytes.
const CHUNK: usize = SHORT;

/// Overhead of a message in bytes: its entry in the queue and the allocator's data.
const OVERHEAD: usize = 64;

/// Maximum bytes per write.
const BATCH: usize = 16_384;

#[cfg(test)]
mod tests {
    use super::*;
    use libqdevice::wire::Echo;
    use tokio::io::{AsyncReadExt, AsyncWriteExt, duplex};

    fn echo(seq: u32) -> Message {
        Message::EchoRequest(Echo::new(seq))
    }

    fn bytes(seq: u32) -> Vec<u8> {
        echo(seq).encode(100).unwrap()
    }

    #[tokio::test]
    async fn gathering_sends_replies_together() {
        let (ours, mut theirs) = duplex(1024);
        let mut framed = Framed::new(ours, 100);
        let (third, rest) = (&bytes(3)[..4], &bytes(3)[4..]);
        let all = [&bytes(1)[..], &bytes(2), third].concat();
        theirs.write_all(&all).await.unwrap();
        for seq in [1, 2] {
            let received = framed.next(Reading::Gathering).await.unwrap();
            assert_eq!(received, Ok(echo(seq)));
            framed.queue(bytes(10 + seq));
        }
        let client = async {
            let mut answers = vec![0; bytes(0).len() * 2];
            theirs.read_exact(&mut answers).await.unwrap();
            theirs.write_all(rest).await.unwrap();
            answers
        };
        let (answers, received) = tokio::join!(client, framed.next(Reading::Gathering));
        assert_eq!(answers, [bytes(11), bytes(12)].concat());
        assert_eq!(received.unwrap(), Ok(echo(3)));
    }

    #[tokio::test]
    async fn last_message_survives_a_failed_reply() {
        let (ours, mut theirs) = duplex(1024);
        let mut framed = Framed::new(ours, 100);
        theirs.write_all(&bytes(1)).await.unwrap();
        drop(theirs);
        framed.queue(bytes(2));
        let result = framed.next(Reading::On).await;
        assert!(matches!(result, Err(LinkError::Write(_))), "{result:?}");
        assert_eq!(framed.take_arrived(), Some(Ok(echo(1))));
        assert_eq!(framed.take_arrived(), None);
    }

    #[tokio::test]
    async fn fail_fast_reports_invalid_header() {
        let (ours, mut theirs) = duplex(1024);
        let mut framed = Framed::new(ours, 100);
        theirs.write_all(b"HTTP/1.1").await.unwrap();
        let received = framed.next(Reading::FailFast).await.unwrap();
        assert_eq!(received, Err(Malformed::UnknownType(0x4854)));
    }

    #[tokio::test]
    async fn reports_other_protocol_at_once() {
        for (bytes, protocol) in [
            (&b"GET / HTTP/1.1\r\n"[..], "HTTP"),
            (b"SSH-2.0-OpenSSH_9.2\r\n", "SSH"),
            (&[0x16, 3, 1, 2, 0, 1, 0, 1, 0xfc], "TLS"),
        ] {
            let (ours, mut theirs) = duplex(1024);
            let mut framed = Framed::new(ours, 100);
            theirs.write_all(bytes).await.unwrap();
            let received = framed.next(Reading::On).await.unwrap();
            assert_eq!(received.unwrap_err().other_protocol(), Some(protocol));
        }
    }

    #[tokio::test]
    async fn splits_stream_into_messages() {
        let (ours, mut theirs) = duplex(1024);
        let mut framed = Framed::new(ours, 100);
        let stream = [bytes(1), bytes(2), bytes(3)].concat();
        theirs.write_all(&stream[..30]).await.unwrap();
        assert_eq!(framed.next(Reading::On).await.unwrap(), Ok(echo(1)));
        assert_eq!(framed.next(Reading::On).await.unwrap(), Ok(echo(2)));
        theirs.write_all(&stream[30..]).await.unwrap();
        assert_eq!(framed.next(Reading::On).await.unwrap(), Ok(echo(3)));
        drop(theirs);
        assert!(matches!(
            framed.next(Reading::On).await,
            Err(LinkError::Closed)
        ));
    }

    #[tokio::test]
    async fn sends_queue_while_receiving() {
        let (ours, mut theirs) = duplex(8);
        let mut framed = Framed::new(ours, 100);
        framed.queue(bytes(1));
        framed.queue(bytes(2));
        let client = async {
            let mut received = [0; 28];
            theirs.read_exact(&mut received).await.unwrap();
            theirs.write_all(&bytes(3)).await.unwrap();
            received.to_vec()
        };
        let (received, message) = tokio::join!(client, framed.next(Reading::On));
        assert_eq!(received, [bytes(1), bytes(2)].concat());
        assert_eq!(message.unwrap(), Ok(echo(3)));
        assert_eq!(framed.queued(), 0);
    }

    #[tokio::test]
    async fn unread_messages_stay_queued() {
        let (ours, mut theirs) = duplex(22);
        let mut framed = Framed::new(ours, 100);
        for seq in 1..=3 {
            framed.queue(bytes(seq));
        }
        framed.send_some().await.unwrap();
        assert_eq!(framed.queued(), 2);

        let mut received = [0; 22];
        theirs.read_exact(&mut received).await.unwrap();
        framed.send_some().await.unwrap();
        assert_eq!(framed.queued(), 0);
        let mut rest = [0; 20];
        theirs.read_exact(&mut rest).await.unwrap();
        assert_eq!(
            [&received[..], &rest[..]].concat(),
            [bytes(1), bytes(2), bytes(3)].concat()
        );
    }

    #[tokio::test]
    async fn partial_writes_keep_message_order() {
        let (ours, mut theirs) = duplex(1000);
        let mut framed = Framed::new(ours, 100);
        let messages: Vec<Vec<u8>> = [14, 9000, 20_000, 14, 40_000, 7000, 12_000]
            .iter()
            .zip(0u8..)
            .map(|(&len, fill)| vec![fill; len])
            .collect();
        let client = async {
            let mut received = vec![0; messages.concat().len()];
            theirs.read_exact(&mut received).await.unwrap();
            received
        };
        for message in &messages {
            framed.queue(message.clone());
        }
        let (received, sent) = tokio::join!(client, framed.send_all());
        sent.unwrap();
        assert!(received == messages.concat());
        assert_eq!(framed.queued(), 0);
    }

    #[tokio::test]
    async fn into_parts_returns_unread_bytes() {
        let (ours, mut theirs) = duplex(1024);
        let mut framed = Framed::new(ours, 100);
        let hello = b"\x16\x03\x01";
        theirs
            .write_all(&[&bytes(1)[..], hello].concat())
            .await
            .unwrap();
        assert_eq!(framed.next(Reading::On).await.unwrap(), Ok(echo(1)));
        framed.queue(bytes(2));
        framed.send_all().await.unwrap();
        let (_stream, start) = framed.into_parts();
        assert_eq!(start, hello);
        let mut received = [0; 14];
        theirs.read_exact(&mut received).await.unwrap();
        assert_eq!(received[..], bytes(2));
    }

    #[tokio::test]
    async fn long_message_needs_room() {
        let (ours, mut theirs) = duplex(100_000);
        let mut framed = Framed::new(ours, 40_000);
        // An unknown option of 30,000 bytes.
        let option = [&[0x7f, 0xff, 0x75, 0x30][..], &vec![0; 30_000]];
        let long = Message::EchoRequest(Echo::received(None, option.concat()));
        let stream = [bytes(1), long.encode(40_000).unwrap()].concat();
        theirs.write_all(&stream).await.unwrap();
        let mut demands = Vec::new();
        let mut ask = |demand| {
            demands.push(demand);
            false
        };
        let first = framed.next_with_room(Reading::On, &mut ask).await;
        assert_eq!(first.unwrap(), Some(Ok(echo(1))));
        let none = framed.next_with_room(Reading::On, &mut ask).await;
        assert!(none.unwrap().is_none() && framed.held() <= 2 * SHORT);
        assert!(matches!(
            demands[..],
            [Demand {
                total: 60_000..,
                ..
            }]
        ));
        let whole = framed.next_with_room(Reading::On, |_| true).await;
        assert_eq!(whole.unwrap(), Some(Ok(long)));
    }

    #[tokio::test]
    async fn reading_off_reads_nothing() {
        let (ours, mut theirs) = duplex(1024);
        let mut framed = Framed::new(ours, 100);
        theirs.write_all(&bytes(1)).await.unwrap();
        tokio::select! {
            biased;
            _ = framed.next(Reading::Off) => panic!("a message was read"),
            () = tokio::task::yield_now() => {}
        }
        assert_eq!(framed.next(Reading::On).await.unwrap(), Ok(echo(1)));
    }
}
