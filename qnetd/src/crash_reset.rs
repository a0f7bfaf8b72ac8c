//! Lets the nodes tell a crash of this daemon from a clean stop.
//!
//! Linux normally closes the connections of a dead process just as the process itself would. A node
//! takes that for planned work, and delays its mail. With `SO_LINGER` 0, it gets a reset instead.
//! Nodes vote in the same way after both. The reset discards any replies that TCP has not delivered
//! yet, as a power failure would.

use qdevice_pki::tls::Transport;
use qdevice_system::framed::Framed;
use rustix::net::sockopt::set_socket_linger;
use rustix::net::{Shutdown, shutdown};
use std::time::Duration;

/// A connection that is reset if the process dies while this value exists.
///
/// It borrows the connection, so every deliberate close comes after the option has been cleared.
pub(crate) struct ResetOnCrash<'a> {
    framed: &'a mut Framed<Transport>,
    stays_open: bool,
}

impl<'a> ResetOnCrash<'a> {
    pub(crate) fn new(framed: &'a mut Framed<Transport>) -> Self {
        set_linger(framed, Some(Duration::ZERO));
        Self {
            framed,
            stays_open: false,
        }
    }

    pub(crate) const fn framed(&mut self) -> &mut Framed<Transport> {
        self.framed
    }

    /// Releases a connection that continues with TLS or an enrolment.
    pub(crate) fn keep_open(mut self) {
        self.stays_open = true;
    }
}

impl Drop for ResetOnCrash<'_> {
    fn drop(&mut self) {
        set_linger(self.framed, None);
        if !self.stays_open {
            // `close` alone sends only a reset if a message is unread. The call fails if the
            // connection has already ended.
            let _ = shutdown(self.framed.stream(), Shutdown::Write);
        }
    }
}

fn set_linger(framed: &Framed<Transport>, linger: Option<Duration>) {
    if let Err(error) = set_socket_linger(framed.stream(), linger) {
        tracing::debug!("Can't set SO_LINGER: {error}");
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use qdevice_system::framed::SHORT;
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
    use tokio::net::{TcpListener, TcpStream};

    #[tokio::test]
    async fn unread_message_does_not_look_like_crash() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        let mut node = TcpStream::connect(address).await.unwrap();
        let (accepted, _) = listener.accept().await.unwrap();
        node.write_all(b"echo").await.unwrap();
        accepted.peek(&mut [0]).await.unwrap();

        let mut framed = Framed::new(Transport::Plain(accepted), SHORT);
        drop(ResetOnCrash::new(&mut framed));
        drop(framed);

        assert_eq!(node.read(&mut [0]).await.unwrap(), 0);
        let error = node.write(b"echo").await.unwrap_err();
        assert_eq!(error.kind(), std::io::ErrorKind::BrokenPipe);
    }
}
