//! Looks for another way to a server that does not reply. Its name may have an address in each of two networks.

use libqdevice::base::Millis;
use libqdevice::io::framed::{Framed, Reading, SHORT};
use libqdevice::wire::Message;
use std::net::SocketAddr;
use std::time::Duration;
use tokio::net::TcpStream;
use tokio::task::JoinSet;
use tokio::time::sleep;

/// Asks the other addresses of a server while an echo reply is late.
#[derive(Default)]
pub(crate) struct Probe {
    /// Addresses of the server, without that of the connection.
    others: Vec<SocketAddr>,
    /// Time to wait for an echo reply.
    delay: Duration,
    /// PREINIT of the connection.
    preinit: Vec<u8>,
    /// One task for each address. It returns the address if a server has replied there.
    tasks: JoinSet<Option<SocketAddr>>,
}

impl Probe {
    /// Creates the probe of a connection. Without `others`, it does nothing.
    pub(crate) fn new(others: Vec<SocketAddr>, connect_timeout: Millis) -> Self {
        // The timeout is the heartbeat by default, so most of the lease is left after the delay.
        let delay = Duration::from_millis(u64::from(connect_timeout.0 / 4)).min(MAX_DELAY);
        Self {
            others,
            delay,
            ..Self::default()
        }
    }

    /// Notes a message to the server, with its bytes.
    pub(crate) fn on_sent(&mut self, message: &Message, bytes: &[u8]) {
        if matches!(message, Message::PreInit(_)) {
            self.preinit = bytes.to_vec();
        } else if matches!(message, Message::EchoRequest(_)) {
            for &address in &self.others {
                (self.tasks).spawn(ask(address, self.preinit.clone(), self.delay));
            }
        }
    }

    /// Notes a message from the server.
    pub(crate) fn on_received(&mut self, message: &Message) {
        if matches!(message, Message::EchoReply(_)) {
            self.tasks = JoinSet::new();
        }
    }

    /// Returns an address at which a server has replied, while the connection has not. Cancel safe.
    pub(crate) async fn found(&mut self) -> SocketAddr {
        while let Some(result) = self.tasks.join_next().await {
            if let Ok(Some(address)) = result {
                self.tasks = JoinSet::new();
                return address;
            }
        }
        std::future::pending().await
    }
}

/// Sends PREINIT on a new connection, which does not affect the session.
///
/// An open port would not prove enough: the kernel also accepts connections for a server that hangs or is overloaded.
async fn ask(address: SocketAddr, preinit: Vec<u8>, delay: Duration) -> Option<SocketAddr> {
    sleep(delay).await;
    let mut framed = Framed::new(TcpStream::connect(address).await.ok()?, SHORT);
    framed.queue(preinit);
    let reply = framed.next(Reading::FailFast).await;
    matches!(reply, Ok(Ok(Message::PreInitReply(_)))).then_some(address)
}

/// Longest time to wait for an echo reply before asking the other addresses.
const MAX_DELAY: Duration = Duration::from_secs(2);
