use crate::clock;
use crate::script::LIMIT;
use std::io::{ErrorKind, Read as _, Write as _};
use std::net::{Shutdown, SocketAddr, TcpStream};
use std::time::{Duration, Instant};

/// Result of waiting for a message.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Arrival {
    /// Complete message, header included.
    Frame(Vec<u8>),
    /// The server closed the connection.
    End,
    /// Timed out without a complete message.
    Nothing,
}

/// Connection to the server under test.
#[derive(Debug)]
pub(crate) struct Connection {
    stream: TcpStream,
    unread: Vec<u8>,
    last_activity: Instant,
}

impl Connection {
    pub(crate) fn open(address: SocketAddr, timeout: Duration) -> std::io::Result<Self> {
        let stream = TcpStream::connect_timeout(&address, timeout)?;
        // Segments of a message must not be merged.
        stream.set_nodelay(true)?;
        Ok(Self {
            stream,
            unread: Vec::new(),
            last_activity: clock::now(),
        })
    }

    /// Returns the time at which [`send`](Self::send) was last called.
    pub(crate) const fn last_activity(&self) -> Instant {
        self.last_activity
    }

    pub(crate) fn send(&mut self, bytes: &[u8]) -> std::io::Result<()> {
        // Taken before the write: the server cannot receive the bytes earlier.
        self.last_activity = clock::now();
        self.send_uncounted(bytes)
    }

    /// Sends bytes that do not restart the server's dead peer detection timer.
    pub(crate) fn send_uncounted(&mut self, bytes: &[u8]) -> std::io::Result<()> {
        self.stream.write_all(bytes)
    }

    pub(crate) fn half_close(&self) -> std::io::Result<()> {
        self.stream.shutdown(Shutdown::Write)
    }

    /// Waits for a message or the end of the connection.
    pub(crate) fn receive(&mut self, timeout: Duration) -> std::io::Result<Arrival> {
        let start = clock::now();
        loop {
            if let Some(frame) = self.whole_frame()? {
                return Ok(Arrival::Frame(frame));
            }
            let Some(left) = clock::remaining(start, timeout) else {
                return Ok(Arrival::Nothing);
            };
            self.stream.set_read_timeout(Some(left))?;
            let mut piece = [0; 4096];
            match self.stream.read(&mut piece) {
                Ok(0) => return Ok(Arrival::End),
                Ok(count) => self.unread.extend_from_slice(&piece[..count]),
                // Closing a socket with unread bytes resets the connection.
                Err(error) if error.kind() == ErrorKind::ConnectionReset => {
                    return Ok(Arrival::End);
                }
                Err(error) if is_timeout(error.kind()) => return Ok(Arrival::Nothing),
                Err(error) => return Err(error),
            }
        }
    }

    fn whole_frame(&mut self) -> std::io::Result<Option<Vec<u8>>> {
        let Some((header, _)) = self.unread.split_first_chunk::<6>() else {
            return Ok(None);
        };
        let [_, _, length @ ..] = *header;
        let length = 6 + usize::try_from(u32::from_be_bytes(length)).unwrap_or(LIMIT);
        if length > LIMIT {
            let text = format!("message of {length} bytes is too long");
            return Err(std::io::Error::new(ErrorKind::InvalidData, text));
        }
        if self.unread.len() < length {
            return Ok(None);
        }
        let rest = self.unread.split_off(length);
        Ok(Some(std::mem::replace(&mut self.unread, rest)))
    }
}

const fn is_timeout(kind: ErrorKind) -> bool {
    matches!(kind, ErrorKind::WouldBlock | ErrorKind::TimedOut)
}
