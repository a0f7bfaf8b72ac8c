//! Looks for another way to a server that does not reply.
//!
//! The name of the server may have an address in each of two networks. A new connection to the same
//! address can help too: after an outage, TCP may wait for several seconds before it retransmits on
//! the old one.

use crate::resolve::ServerName;
use libqdevice::base::Millis;
use libqdevice::wire::Message;
use qdevice_system::Backoff;
use qdevice_system::framed::{Framed, Reading, SHORT};
use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::time::Duration;
use tokio::net::TcpStream;
use tokio::task::JoinSet;
use tokio::time::{interval, sleep, timeout};

/// Asks for the server on new connections while an echo reply is late.
pub(crate) struct Probe {
    plan: Plan,
    /// The search, while an echo request is unanswered. Dropping the set cancels it.
    search: JoinSet<Way>,
    /// The search at the other addresses, while the connected server is not the agreed arbiter.
    elsewhere: JoinSet<Way>,
}

/// Way to a server that has replied on a new connection.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Way {
    SameAddress(SocketAddr),
    OtherAddress(SocketAddr),
}

#[derive(Clone)]
struct Plan {
    name: ServerName,
    /// Address of the connection.
    address: SocketAddr,
    backoff: Backoff,
    /// Time to wait for an echo reply.
    delay: Duration,
    /// PREINIT of the connection.
    preinit: Vec<u8>,
    /// Whether the server lets a new connection replace the old one. A C server refuses it as a
    /// duplicate.
    is_replaceable: bool,
}

impl Probe {
    /// Creates the probe of a connection to `address`.
    pub(crate) fn new(
        name: ServerName,
        address: SocketAddr,
        backoff: Backoff,
        connect_timeout: Millis,
    ) -> Self {
        // The timeout is the heartbeat by default, so most of the lease is left after the delay.
        let delay = Duration::from_millis(u64::from(connect_timeout.0 / 4)).min(MAX_DELAY);
        Self {
            plan: Plan {
                name,
                address,
                backoff,
                delay,
                preinit: Vec::new(),
                is_replaceable: false,
            },
            search: JoinSet::new(),
            elsewhere: JoinSet::new(),
        }
    }

    /// Notes a message to the server, with its bytes.
    pub(crate) fn on_sent(&mut self, message: &Message, bytes: &[u8]) {
        if matches!(message, Message::PreInit(_)) {
            self.plan.preinit = bytes.to_vec();
        } else if matches!(message, Message::EchoRequest(_)) {
            // The name server may be out of reach when the addresses are needed.
            self.plan.name.refresh_if_old();
            self.search.spawn(self.plan.clone().search());
        }
    }

    /// Notes a message from the server.
    pub(crate) fn on_received(&mut self, message: &Message) {
        if let Message::InitReply(reply) = message {
            self.plan.is_replaceable = reply.run.is_some();
        } else if matches!(message, Message::EchoReply(_)) {
            self.search = JoinSet::new();
        }
    }

    /// Searches at the other addresses although the connection works, until [`stay`](Self::stay) is
    /// called.
    pub(crate) fn search_elsewhere(&mut self) {
        if self.elsewhere.is_empty() {
            let plan = Plan {
                delay: FOREIGN_DELAY,
                is_replaceable: false,
                ..self.plan.clone()
            };
            self.elsewhere.spawn(plan.search());
        }
    }

    pub(crate) fn stay(&mut self) {
        if !self.elsewhere.is_empty() {
            self.elsewhere = JoinSet::new();
        }
    }

    /// Returns a way on which a server has replied. Cancel safe.
    pub(crate) async fn found(&mut self) -> Way {
        tokio::select! {
            Some(Ok(way)) = self.search.join_next() => way,
            Some(Ok(way)) = self.elsewhere.join_next() => way,
            else => std::future::pending().await,
        }
    }
}

impl Plan {
    /// Waits until the echo reply is late, then asks at every address of the name until the server
    /// replies at one.
    async fn search(self) -> Way {
        sleep(self.delay).await;
        self.name.refresh();
        let mut known = BTreeSet::new();
        let mut asking = JoinSet::new();
        let mut ticks = interval(DIAL_INTERVAL);
        loop {
            tokio::select! {
                _ = ticks.tick() => {
                    for address in self.name.known_addresses() {
                        let may_help = address != self.address || self.is_replaceable;
                        if may_help && known.insert(address) {
                            asking.spawn(self.clone().ask(address));
                        }
                    }
                }
                Some(Ok(Some(way))) = asking.join_next() => return way,
            }
        }
    }

    /// Sends PREINIT on a new connection, which does not affect the session. Returns `None` unless
    /// a server replies.
    async fn ask(self, address: SocketAddr) -> Option<Way> {
        if !replies(dial(address).await, self.preinit).await {
            return None;
        }
        if address != self.address {
            return Some(Way::OtherAddress(address));
        }
        // The old connection is cheaper than a new session, so it gets the time that it may still
        // need.
        sleep(match self.backoff {
            Backoff::Capped => Backoff::CAP + REPLY_MARGIN,
            Backoff::Exponential => REPLY_MARGIN,
        })
        .await;
        Some(Way::SameAddress(address))
    }
}

/// Whether a server replies to PREINIT on this connection.
///
/// An open port would not prove enough: the kernel also accepts connections for a server that hangs
/// or is overloaded.
async fn replies(stream: TcpStream, preinit: Vec<u8>) -> bool {
    let mut framed = Framed::new(stream, SHORT);
    framed.queue(preinit);
    let reply = framed.next(Reading::FailFast).await;
    matches!(reply, Ok(Ok(Message::PreInitReply(_))))
}

/// Connects to an address. Starts further attempts meanwhile, because the kernel repeats each one
/// less and less often.
async fn dial(address: SocketAddr) -> TcpStream {
    let mut attempts = JoinSet::new();
    let mut ticks = interval(DIAL_INTERVAL);
    loop {
        tokio::select! {
            biased;
            Some(attempt) = attempts.join_next() => {
                if let Ok(Ok(Ok(stream))) = attempt {
                    return stream;
                }
            }
            _ = ticks.tick() => {
                attempts.spawn(timeout(DIAL_TIMEOUT, TcpStream::connect(address)));
            }
        }
    }
}

/// Longest time to wait for an echo reply before asking on new connections.
const MAX_DELAY: Duration = Duration::from_secs(2);

/// Time before the node leaves a server that does not count. If its CA is new, the nodes agree on
/// it within that time.
const FOREIGN_DELAY: Duration = Duration::from_secs(10);

const DIAL_INTERVAL: Duration = Duration::from_millis(500);

const DIAL_TIMEOUT: Duration = Duration::from_secs(4);

/// Time for the late echo reply of a server that has stalled, and now answers all its connections.
const REPLY_MARGIN: Duration = Duration::from_millis(100);
