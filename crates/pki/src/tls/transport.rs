use super::fault::{TlsFault, explained};
use super::revocations::Chain;
use crate::certs::{Side, key_number};
use std::io;
use std::os::fd::{AsFd, BorrowedFd};
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::TcpStream;
use tokio_openssl::SslStream;

/// Connection with or without TLS.
#[derive(Debug)]
pub enum Transport {
    /// Without TLS.
    Plain(TcpStream),
    /// With TLS.
    Tls(Box<Encrypted>),
}

/// Connection after a successful TLS handshake.
///
/// Dropping it sends a close notification if that is possible without waiting.
#[derive(Debug)]
pub struct Encrypted {
    stream: SslStream<PrefixedStream>,
    /// Whether this process is the server or runs on a node.
    side: Side,
    /// Certificates of a client. The server checks them against new revocations while they exist.
    chain: Option<Arc<Chain>>,
}

impl Transport {
    /// Returns the identity of the peer: the [`key_number`] of the CA that has issued its
    /// certificate. `None` without TLS.
    pub fn peer_identity(&self) -> Option<u64> {
        let Self::Tls(encrypted) = self else {
            return None;
        };
        let chain = encrypted.stream.ssl().verified_chain()?;
        key_number(chain.iter().take(2).next_back()?).ok()
    }

    /// Returns the stream for a TLS handshake. Fails if the connection already uses TLS.
    pub(super) fn plain(self) -> Result<TcpStream, TlsFault> {
        match self {
            Self::Plain(stream) => Ok(stream),
            Self::Tls(_) => Err(TlsFault::internal("TLS within TLS")),
        }
    }
}

impl AsFd for Transport {
    fn as_fd(&self) -> BorrowedFd<'_> {
        match self {
            Self::Plain(stream) => stream.as_fd(),
            Self::Tls(tls) => tls.stream.get_ref().stream.as_fd(),
        }
    }
}

impl Encrypted {
    pub(super) fn new(stream: SslStream<PrefixedStream>, side: Side) -> Self {
        Self {
            stream,
            side,
            chain: None,
        }
    }

    /// Keeps the certificates of a client until the connection ends.
    pub(super) fn keep(&mut self, chain: Arc<Chain>) {
        self.chain = Some(chain);
    }

    fn explain(&self, error: io::Error) -> io::Error {
        explained(error, self.stream.get_ref().failure(), self.side)
    }
}

impl AsyncRead for Transport {
    fn poll_read(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        match self.get_mut() {
            Self::Plain(stream) => Pin::new(stream).poll_read(cx, buffer),
            Self::Tls(tls) => Pin::new(&mut tls.stream)
                .poll_read(cx, buffer)
                .map_err(|error| tls.explain(error)),
        }
    }
}

impl AsyncWrite for Transport {
    fn poll_write(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        match self.get_mut() {
            Self::Plain(stream) => Pin::new(stream).poll_write(cx, bytes),
            Self::Tls(tls) => Pin::new(&mut tls.stream)
                .poll_write(cx, bytes)
                .map_err(|error| tls.explain(error)),
        }
    }

    fn poll_flush(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        match self.get_mut() {
            Self::Plain(stream) => Pin::new(stream).poll_flush(cx),
            Self::Tls(tls) => Pin::new(&mut tls.stream).poll_flush(cx),
        }
    }

    fn poll_shutdown(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        match self.get_mut() {
            Self::Plain(stream) => Pin::new(stream).poll_shutdown(cx),
            Self::Tls(tls) => Pin::new(&mut tls.stream).poll_shutdown(cx),
        }
    }
}

impl Drop for Encrypted {
    fn drop(&mut self) {
        // If the socket cannot take more data, the connection is closed without a notification.
        let mut cx = Context::from_waker(Waker::noop());
        let _ = Pin::new(&mut self.stream).poll_shutdown(&mut cx);
    }
}

/// Stream that first returns bytes which were already read.
///
/// These bytes arrived together with the last unencrypted message. They belong to the TLS
/// handshake.
#[derive(Debug)]
pub(super) struct PrefixedStream {
    stream: TcpStream,
    start: Vec<u8>,
    at: usize,
    /// Error number with which the last read or write has failed.
    failure: Option<i32>,
}

impl PrefixedStream {
    pub(super) const fn new(stream: TcpStream, start: Vec<u8>) -> Self {
        Self {
            stream,
            start,
            at: 0,
            failure: None,
        }
    }

    /// Returns the error of the last read or write. OpenSSL 3.5 replaces it with an error of its
    /// own.
    pub(super) fn failure(&self) -> Option<io::Error> {
        self.failure.map(io::Error::from_raw_os_error)
    }

    fn note<T>(&mut self, result: Poll<io::Result<T>>) -> Poll<io::Result<T>> {
        self.failure = match &result {
            Poll::Ready(Err(error)) => error.raw_os_error(),
            Poll::Ready(Ok(_)) | Poll::Pending => None,
        };
        result
    }
}

impl AsyncRead for PrefixedStream {
    fn poll_read(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let this = self.get_mut();
        if this.at == this.start.len() {
            let read = Pin::new(&mut this.stream).poll_read(cx, buffer);
            return this.note(read);
        }
        let left = &this.start[this.at..];
        let taken = left.len().min(buffer.remaining());
        buffer.put_slice(&left[..taken]);
        this.at += taken;
        if this.at == this.start.len() {
            this.start = Vec::new();
            this.at = 0;
        }
        Poll::Ready(Ok(()))
    }
}

impl AsyncWrite for PrefixedStream {
    fn poll_write(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        let this = self.get_mut();
        let written = Pin::new(&mut this.stream).poll_write(cx, bytes);
        this.note(written)
    }

    fn poll_flush(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.get_mut().stream).poll_flush(cx)
    }

    fn poll_shutdown(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.get_mut().stream).poll_shutdown(cx)
    }
}
