//! Simulated clusters: connections to the arbiter that behave like nodes, without corosync.

use libqdevice::base::{
    Heuristics, Millis, NodeId, NodeList, NodeName, Quorate, RingId, TlsSupport,
};
use libqdevice::wire::{Init, Message, NodeListKind, NodeListReport, Plain, PreInit};
use qdevice_pki::tls::{Connector, Transport};
use qdevice_system::framed::{Framed, LinkError, Reading};
use std::collections::BTreeMap;
use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::time::Duration;
use tokio::net::{TcpSocket, TcpStream};
use tokio::runtime::{Builder, Runtime};
use tokio::sync::watch;

/// Clusters with their nodes. Nodes connect again when they are disconnected.
pub(crate) struct Clusters {
    runtime: Runtime,
    address: SocketAddr,
    layouts: BTreeMap<String, watch::Sender<Layout>>,
    /// Start of the node names of the clusters that are added next.
    pub(crate) prefix: &'static str,
}

/// Partitions of a cluster.
#[derive(Debug, Clone)]
struct Layout {
    /// Sequence number in the ring ids of all partitions.
    seq: u64,
    partitions: Vec<Vec<u32>>,
    /// Start of the name of each node, which ends with its id.
    prefix: &'static str,
    /// Nodes that do not report their partition.
    late: Vec<u32>,
    /// Nodes whose heuristics fail.
    failing: Vec<u32>,
}

impl Clusters {
    pub(crate) fn new(address: SocketAddr) -> Self {
        let mut builder = Builder::new_multi_thread();
        Self {
            runtime: builder.worker_threads(1).enable_all().build().unwrap(),
            address,
            layouts: BTreeMap::new(),
            prefix: "db",
        }
    }

    /// Adds a cluster with nodes 1 to `nodes`. By default, their names are `db1`, `db2` and so on.
    pub(crate) fn add(&mut self, name: &str, nodes: u32) {
        self.add_with(name, nodes, None);
    }

    /// Adds a cluster whose nodes use TLS, if there is a connector.
    pub(crate) fn add_with(&mut self, name: &str, nodes: u32, tls: Option<&Connector>) {
        let partitions = vec![(1..=nodes).collect()];
        let (sender, layout) = watch::channel(Layout {
            seq: 4,
            partitions,
            prefix: self.prefix,
            late: Vec::new(),
            failing: Vec::new(),
        });
        self.layouts.insert(name.to_owned(), sender);
        for id in 1..=nodes {
            let (address, name, mut layout) = (self.address, name.to_owned(), layout.clone());
            let tls = tls.cloned();
            self.runtime.spawn(async move {
                loop {
                    let is_up = |layout: &Layout| layout.partition(id).is_some();
                    if layout.wait_for(is_up).await.is_err() {
                        return;
                    }
                    if let Ok(stream) = connect(address, id).await {
                        let _closed =
                            serve(stream, &name, id, nodes, &mut layout, tls.as_ref()).await;
                    }
                    tokio::time::sleep(Duration::from_millis(50)).await;
                }
            });
        }
    }

    /// Splits a cluster into partitions, or heals it.
    pub(crate) fn split(&self, name: &str, partitions: &[&[u32]]) {
        self.layouts[name].send_modify(|layout| {
            layout.seq += 4;
            layout.partitions = partitions.iter().map(|nodes| nodes.to_vec()).collect();
        });
    }

    /// Sets the nodes that do not report their partition, even on a new connection.
    pub(crate) fn delay(&self, name: &str, nodes: &[u32]) {
        self.layouts[name].send_modify(|layout| layout.late = nodes.to_vec());
    }

    /// Sets the nodes whose heuristics fail.
    pub(crate) fn fail_heuristics(&self, name: &str, nodes: &[u32]) {
        self.layouts[name].send_modify(|layout| layout.failing = nodes.to_vec());
    }
}

impl Layout {
    /// Returns the partition of a node. `None` if the node is down.
    fn partition(&self, id: u32) -> Option<&Vec<u32>> {
        self.partitions.iter().find(|nodes| nodes.contains(&id))
    }
}

/// Connects from an address that other nodes do not have.
async fn connect(server: SocketAddr, id: u32) -> io::Result<TcpStream> {
    let socket = TcpSocket::new_v4()?;
    let [high, low] = [id / 250, id % 250 + 1].map(|part| u8::try_from(part).unwrap());
    socket.bind((Ipv4Addr::new(127, 0, high, low), 0).into())?;
    socket.connect(server).await
}

/// Behaves like a node until the connection ends.
async fn serve(
    stream: TcpStream,
    cluster: &str,
    id: u32,
    nodes: u32,
    layout: &mut watch::Receiver<Layout>,
    tls: Option<&Connector>,
) -> Result<(), LinkError> {
    let mut link = Framed::new(Transport::Plain(stream), LIMIT);
    let prefix = layout.borrow().prefix;
    let names = (1..=nodes).map(|id| (NodeId(id), NodeName::from(format!("{prefix}{id}"))));
    let init = Message::Init(Init {
        heartbeat: Some(Millis(60_000)),
        node_names: names.collect(),
        ..Init::ffsplit(2, NodeId(id), RingId::new(1, 4))
    });
    let mut queue = vec![Message::PreInit(PreInit::new(1, cluster))];
    loop {
        for message in queue.drain(..) {
            link.queue(message.encode(LIMIT).unwrap());
        }
        let message = tokio::select! {
            message = link.next(Reading::On) => Some(message?.unwrap()),
            changed = layout.changed() => changed.map(|()| None).unwrap(),
        };
        let all = || NodeList::of_ids(1..=nodes);
        match message {
            Some(Message::PreInitReply(reply)) => {
                if let (Some(tls), Some(TlsSupport::Supported)) = (tls, reply.tls) {
                    let start = Message::StartTls(Plain { seq: Some(2) });
                    link.queue(start.encode(LIMIT).unwrap());
                    link.send_all().await?;
                    let (transport, start) = link.into_parts();
                    // On a busy machine, the arbiter's time limit can end the handshake.
                    let Ok((transport, _)) = tls.connect(transport, start).await else {
                        return Ok(());
                    };
                    link = Framed::new(transport, LIMIT);
                }
                queue.push(init.clone());
            }
            Some(Message::InitReply(reply)) if reply.error != Some(0) => {
                return Ok(());
            }
            Some(Message::InitReply(_)) => {
                let config = NodeListReport::new(3, NodeListKind::InitialConfig, all());
                queue.push(Message::NodeList(config));
                layout.mark_changed();
            }
            Some(Message::VoteInfo(info)) => {
                queue.push(Message::VoteInfoReply(Plain { seq: info.seq }));
            }
            Some(_) => {}
            None => {
                let current = layout.borrow_and_update().clone();
                let (seq, own) = (current.seq, current.partition(id).cloned());
                let Some(own) = own else {
                    return Ok(());
                };
                if current.late.contains(&id) {
                    continue;
                }
                let is_quorate = own.len() * 2 >= nodes as usize && own.contains(&1);
                let ring = RingId::new(own[0], seq);
                let mut membership = NodeListReport::membership(4, ring, NodeList::of_ids(own));
                if current.failing.contains(&id) {
                    membership.heuristics = Heuristics::Fail;
                }
                let quorum = NodeListReport {
                    quorate: Some(if is_quorate {
                        Quorate::Yes
                    } else {
                        Quorate::No
                    }),
                    ..NodeListReport::new(5, NodeListKind::Quorum, all())
                };
                queue.extend([membership, quorum].map(Message::NodeList));
            }
        }
    }
}

const LIMIT: usize = 32_768;
