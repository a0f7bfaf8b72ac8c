//! Checks that the arbiters are lost before a takeover or a forced vote overrules them.
//!
//! The node's own connections do not show that: an arbiter may reject this node, and still give its
//! vote to the other half.

use crate::framed::{Framed, Reading, SHORT};
use crate::problem::Problem;
use libqdevice::base::{ClusterName, TlsSupport};
use libqdevice::wire::{Echo, Message, PreInit};
use qdevice_health::fix::by_hand;
use std::time::Duration;
use tokio::net::{TcpStream, lookup_host};
use tokio::task::JoinSet;
use tokio::time::timeout;

/// Fails if more than half of `total` arbiters are `answering`. `absent` describes the nodes that
/// may have their vote.
pub fn check_lost(answering: &[&str], total: usize, absent: &str) -> Result<(), Problem> {
    if answering.len() * 2 <= total {
        return Ok(());
    }
    Err(still_responding(answering, absent))
}

pub fn still_responding(hosts: &[&str], absent: &str) -> Problem {
    let reason = format!(
        "The previous arbiter is still responding at {}, and can give its vote to {absent}. Both \
         halves could then be quorate",
        hosts.join(", ")
    );
    let fix = by_hand("stop corosync-qnetd there, and leave it off").or(format!(
        "If you start {absent}, or repair the network, the nodes can switch arbiters together"
    ));
    Problem { reason, fix }
}

/// Returns the arbiters that reply at any of their addresses. They need not accept this node.
///
/// All are asked at once, because a lost one takes seconds, while the services are down.
pub async fn answering<'a, A: 'a>(
    arbiters: impl IntoIterator<Item = &'a A>,
    host_and_port: impl Fn(&A) -> (String, u16),
    cluster: &ClusterName,
) -> Vec<&'a A> {
    let start = |one| {
        (
            one,
            tokio::spawn(answers(host_and_port(one), cluster.clone())),
        )
    };
    let trials: Vec<_> = arbiters.into_iter().map(start).collect();
    let mut answering = Vec::new();
    for (one, trial) in trials {
        // A trial that has panicked does not show a loss.
        if trial.await.unwrap_or(true) {
            answering.push(one);
        }
    }
    answering
}

async fn answers(arbiter: (String, u16), cluster: ClusterName) -> bool {
    let Ok(Ok(addresses)) = timeout(STEP_TIMEOUT, lookup_host(arbiter)).await else {
        return false;
    };
    let mut attempts = JoinSet::new();
    for address in addresses {
        let cluster = cluster.clone();
        attempts.spawn(async move {
            match timeout(STEP_TIMEOUT, TcpStream::connect(address)).await {
                Ok(Ok(stream)) => greets(stream, cluster).await,
                Ok(Err(_)) | Err(_) => false,
            }
        });
    }
    while let Some(attempt) = attempts.join_next().await {
        if attempt.unwrap_or(true) {
            return true;
        }
    }
    false
}

/// Whether an arbiter replies to PREINIT. The kernel also accepts connections for one that hangs.
async fn greets(stream: TcpStream, cluster: ClusterName) -> bool {
    let mut link = Framed::new(stream, SHORT);
    let preinit = Message::PreInit(PreInit::new(1, cluster));
    let Some(Message::PreInitReply(reply)) = exchange(&mut link, &preinit).await else {
        return false;
    };
    // The arbiter would take a client that leaves now for a C node with other TLS settings.
    if reply.tls != Some(TlsSupport::Required) {
        exchange(&mut link, &Message::EchoRequest(Echo::new(2))).await;
    }
    true
}

async fn exchange(link: &mut Framed<TcpStream>, request: &Message) -> Option<Message> {
    link.queue(request.encode(usize::MAX).ok()?);
    let reply = timeout(STEP_TIMEOUT, link.next(Reading::On)).await;
    reply.ok()?.ok()?.ok()
}

/// Time limit of the lookup, the connection and each reply. Together they stay below the 25 s after
/// which D-Bus clients give up.
const STEP_TIMEOUT: Duration = Duration::from_secs(5);

#[cfg(test)]
mod tests {
    use super::*;
    use libqdevice::wire::PreInitReply;
    use tokio::net::TcpListener;

    /// Starts a server that sends `reply` for the first message, and returns its port.
    async fn server(reply: Option<Message>) -> u16 {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let port = listener.local_addr().unwrap().port();
        tokio::spawn(async move {
            let mut link = Framed::new(listener.accept().await.unwrap().0, SHORT);
            link.next(Reading::On).await.unwrap().unwrap();
            let Some(reply) = reply else {
                return std::future::pending().await;
            };
            link.queue(reply.encode(SHORT).unwrap());
            link.send_all().await.unwrap();
        });
        port
    }

    fn greeting(tls: TlsSupport) -> Message {
        Message::PreInitReply(PreInitReply {
            tls: Some(tls),
            ..PreInitReply::default()
        })
    }

    #[tokio::test]
    async fn only_a_greeting_is_an_answer() {
        let ports = [
            server(Some(greeting(TlsSupport::Unsupported))).await,
            server(Some(greeting(TlsSupport::Required))).await,
            server(Some(Message::EchoReply(Echo::new(1)))).await,
            server(None).await,
            // Port 0 refuses every connection.
            0,
        ];
        let address = |port: &u16| ("127.0.0.1".to_owned(), *port);
        let found = answering(&ports, address, &"alpha".into()).await;
        assert_eq!(found, [&ports[0], &ports[1]]);
    }

    #[test]
    fn only_a_majority_must_be_lost() {
        assert!(check_lost(&["a"], 1, "node 2").is_err());
        assert!(check_lost(&["a"], 2, "node 2").is_ok());
        assert!(check_lost(&["a", "b"], 3, "node 2").is_err());
    }
}
