//! Clusters of two nodes without TLS, which only stay connected to the arbiter.

use anyhow::Result;
use libqdevice::base::{Millis, NodeId, NodeList, Quorate, RingId};
use libqdevice::wire::{Echo, Init, Message, NodeListKind, NodeListReport, PreInit};
use std::io::{Read as _, Write as _};
use std::net::TcpStream;
use std::time::Duration;

/// The option with which the benchmark starts itself on the arbiter host.
pub(super) const OPTION: &str = "connect-clusters";

/// Line of the output after all clusters have connected.
pub(super) const READY: &str = "connected";

/// Connects the clusters, and sends their heartbeats until this process is killed.
#[expect(clippy::disallowed_methods, reason = "heartbeats need no event loop")]
pub(super) fn keep_connected(count: u32) -> Result<()> {
    let mut nodes = Vec::new();
    for cluster in 0..count {
        for node in [1, 2] {
            nodes.push(connect(&format!("other-{cluster}"), NodeId(node))?);
        }
    }
    println!("{READY}");
    loop {
        std::thread::sleep(Duration::from_millis(u64::from(HEARTBEAT.0)));
        for node in &mut nodes {
            send(node, &Message::EchoRequest(Echo::new(9)))?;
        }
    }
}

/// Connects a node. It reads only the first reply, because the others fit into the socket.
fn connect(cluster: &str, node: NodeId) -> Result<TcpStream> {
    let mut stream = TcpStream::connect("127.0.0.1:5403")?;
    send(&mut stream, &Message::PreInit(PreInit::new(1, cluster)))?;
    stream.read_exact(&mut [0])?;
    let ring = RingId::new(1, 4);
    let both = || NodeList::of_ids([1, 2]);
    for message in [
        Message::Init(Init {
            heartbeat: Some(HEARTBEAT),
            ..Init::ffsplit(2, node, ring)
        }),
        Message::NodeList(NodeListReport::new(3, NodeListKind::InitialConfig, both())),
        Message::NodeList(NodeListReport::membership(4, ring, both())),
        Message::NodeList(NodeListReport {
            quorate: Some(Quorate::Yes),
            ..NodeListReport::new(5, NodeListKind::Quorum, both())
        }),
    ] {
        send(&mut stream, &message)?;
    }
    Ok(stream)
}

fn send(stream: &mut TcpStream, message: &Message) -> Result<()> {
    Ok(stream.write_all(&message.encode(32_768)?)?)
}

/// A long interval, so that heartbeats rarely add to the CPU time of the arbiter.
const HEARTBEAT: Millis = Millis(100_000);
