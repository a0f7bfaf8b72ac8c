//! Passes texts between the nodes of a cluster. With them, the nodes agree on their arbiters.
//!
//! The server does not read them, except for the question whether a take-over is safe.

use super::clusters::{Cluster, ClusterId};
use super::peer::Relayed;
use super::{Action, Fault, PeerId, Server};
use crate::base::{ClusterName, Millis, NodeId, Time, vote_times};
use crate::wire::{Announcement, MAX_TEXT, Message, MsgType, Relay};

impl Server {
    /// Whether an admitted client supports the relay. For all others, its messages are of an unknown type, as in C.
    pub(super) fn supports_relay(&self, id: PeerId) -> bool {
        self.relayed(id).is_some()
    }

    pub(super) fn relayed(&self, id: PeerId) -> Option<&Relayed> {
        self.session(id)?.relayed.as_deref()
    }

    /// Stores the text of a node and passes it to the others.
    ///
    /// Discards a long text. Does not pass on texts that follow one another too quickly; the nodes repeat them.
    pub(super) fn on_relay(
        &mut self,
        now: Time,
        id: PeerId,
        relay: Relay,
        out: &mut Vec<Action>,
    ) -> Result<(), Fault> {
        let (cluster, node) = self.admitted_sender(id, MsgType::Relay)?;
        if let Some(heartbeat) = relay.heartbeat {
            self.await_longest_lease(now, cluster, heartbeat, out);
        }
        let text = relay.text.filter(|text| text.len() <= MAX_TEXT);
        let session = self.session_mut(id);
        let relayed = session.and_then(|session| session.relayed.as_deref_mut());
        let (Some(text), Some(relayed)) = (text, relayed) else {
            return Ok(());
        };
        if relayed.text == text {
            return Ok(());
        }
        relayed.text.clone_from(&text);
        let latest = now.after(Millis(RELAY_BURST * RELAY_INTERVAL.0));
        if relayed.next <= latest {
            relayed.next = relayed.next.max(now).after(RELAY_INTERVAL);
            let text = Some(text);
            self.tell_others(id, cluster, &relay_from(node, text), out);
        }
        Ok(())
    }

    /// Passes the texts of all other nodes to a new client. If the client does not support them, tells the others.
    pub(super) fn introduce(&self, id: PeerId, out: &mut Vec<Action>) {
        let Some(session) = self.session(id) else {
            return;
        };
        if session.relayed.is_none() {
            return self.tell_others(id, session.cluster, &relay_from(session.node, None), out);
        }
        let send = |relay| Action::Send {
            peer: id,
            message: Message::Relay(relay),
        };
        out.push(send(Relay {
            server: Some(self.config.identity.unwrap_or_default()),
            ..Relay::default()
        }));
        let Some(cluster) = self.clusters.get(session.cluster) else {
            return;
        };
        for (&node, &peer) in &cluster.peers {
            if peer == id || !self.may_tell(peer, id) {
                continue;
            }
            let text = self.relayed(peer).map(|relayed| relayed.text.clone());
            // Otherwise the node has just connected, and its first text follows.
            if text.as_ref().is_none_or(|text| !text.is_empty()) {
                out.push(send(relay_from(node, text)));
            }
        }
    }

    /// Tells the other nodes that this client leaves.
    pub(super) fn tell_departure(&self, id: PeerId, out: &mut Vec<Action>) {
        if let Some(session) = self.session(id) {
            let gone = relay_from(session.node, Some(Vec::new()));
            self.tell_others(id, session.cluster, &gone, out);
        }
    }

    fn tell_others(&self, from: PeerId, cluster: ClusterId, relay: &Relay, out: &mut Vec<Action>) {
        let peers = self.clusters.get(cluster).map(|cluster| &cluster.peers);
        for &peer in peers.into_iter().flat_map(|peers| peers.values()) {
            if peer != from && self.supports_relay(peer) && self.may_tell(from, peer) {
                let message = Message::Relay(relay.clone());
                out.push(Action::Send { peer, message });
            }
        }
    }

    /// Whether two clients are equally protected. Otherwise anybody could talk to nodes that have certificates.
    fn may_tell(&self, from: PeerId, to: PeerId) -> bool {
        let protection = |id| self.session(id).map(|session| session.protection);
        protection(from) == protection(to)
    }

    /// Waits for votes of an earlier server process that last longer than this node's own ones.
    fn await_longest_lease(
        &mut self,
        now: Time,
        id: ClusterId,
        heartbeat: Millis,
        out: &mut Vec<Action>,
    ) {
        let heartbeat = heartbeat.min(self.config.settings.heartbeat_interval_max);
        let Some(since) = self.clusters.unknown_votes() else {
            return;
        };
        let until = since.after(vote_times::running_c(heartbeat));
        if let Some(cluster) = self.clusters.get_mut(id).filter(|_| until > now) {
            cluster.judge.expect_votes_until(until);
            self.update_handover_deadline(now, id, out);
        }
    }

    /// Returns the connected nodes that count other arbiters than this one, with the lowest id first.
    fn nodes_with_other_arbiters<'a>(
        &'a self,
        cluster: &'a Cluster,
    ) -> impl Iterator<Item = (NodeId, PeerId, Announcement)> + 'a {
        let announcement = |id| Announcement::from_text(&self.relayed(id)?.text);
        let all = cluster.peers.iter();
        let all = all.filter_map(move |(&node, &peer)| Some((node, peer, announcement(peer)?)));
        all.filter(|(_, _, one)| !one.counts_wanted())
    }

    /// Whether this server does not count, because nodes have agreed on other ones that do not answer.
    pub(super) fn awaits_agreement(&self, cluster: &Cluster) -> bool {
        let mut nodes = self.nodes_with_other_arbiters(cluster);
        nodes.any(|(_, _, one)| !one.has_agreed_arbiters)
    }

    /// Checks whether an administrator may let this server arbitrate the cluster without its absent nodes.
    pub fn check_take_over(&self, name: &ClusterName) -> Result<(), NoTakeOver> {
        let Some(cluster) = self.clusters.named(name) else {
            return Err(NoTakeOver::NotConnected);
        };
        let has_said_nothing =
            |peer: &PeerId| self.relayed(*peer).is_some_and(|it| it.text.is_empty());
        let mut peers = cluster.peers.iter();
        if let Some((node, _)) = peers.find(|(_, peer)| has_said_nothing(peer)) {
            return Err(NoTakeOver::TooEarly(*node));
        }
        let mut nodes = self.nodes_with_other_arbiters(cluster).peekable();
        if nodes.peek().is_none() && !cluster.judge.awaits_nodes() {
            return Err(NoTakeOver::Unnecessary);
        }
        match nodes.find(|(_, _, one)| one.has_agreed_arbiters) {
            Some((node, _, announcement)) => {
                let hosts = announcement.agreement.hosts().map(str::to_owned);
                Err(NoTakeOver::OldArbiter(node, hosts.collect()))
            }
            None => Ok(()),
        }
    }

    /// Asks one of the nodes that count other arbiters to start a new agreement. The others follow it.
    ///
    /// Returns false if there is none.
    pub(super) fn ask_for_take_over(&self, cluster: &ClusterName, out: &mut Vec<Action>) -> bool {
        let cluster = self.clusters.named(cluster);
        let mut nodes = cluster.map(|cluster| self.nodes_with_other_arbiters(cluster));
        let first = nodes.as_mut().and_then(Iterator::next);
        out.extend(first.iter().map(|(_, peer, _)| Action::Send {
            peer: *peer,
            message: Message::Relay(Relay {
                take_over: true,
                ..Relay::default()
            }),
        }));
        first.is_some()
    }
}

/// Reason why a server cannot take over a cluster.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum NoTakeOver {
    /// No node is connected.
    NotConnected,
    /// The nodes count this server already.
    Unnecessary,
    /// This node has just connected, and has not said yet which arbiters count.
    TooEarly(NodeId),
    /// These arbiters still answer the node. They must stop first.
    OldArbiter(NodeId, Vec<String>),
}

fn relay_from(node: NodeId, text: Option<Vec<u8>>) -> Relay {
    Relay {
        node: Some(node),
        text,
        ..Relay::default()
    }
}

/// Texts of one node that are passed on: one in this interval, and a few more after a pause.
const RELAY_INTERVAL: Millis = Millis(1_000);
const RELAY_BURST: u32 = 10;

#[cfg(test)]
mod tests {
    use super::super::fixture::{Bench, config, identity_of, init, membership};
    use super::super::{Event, ServerConfig};
    use super::*;
    use crate::base::{RingId, TlsSupport};
    use crate::wire::{Agreement, Arbiter, Init, LeaseUpdate, Malformed};

    fn relaying(node: u32) -> Init {
        Init {
            supported_messages: Some(MsgType::ALL.iter().map(|kind| kind.number()).collect()),
            ..init(node)
        }
    }

    /// Connects a node. Returns the texts and nodes that the server then sends, with their recipients.
    fn connect(bench: &mut Bench, node: u32, init: Init) -> Vec<(u64, Relay)> {
        bench.connect_named(node.into(), "K");
        relays(&bench.send(node.into(), Message::Init(init)))
    }

    fn relays(actions: &[Action]) -> Vec<(u64, Relay)> {
        let relay = |action: &Action| match action {
            Action::Send {
                peer,
                message: Message::Relay(relay),
            } => Some((peer.0, relay.clone())),
            Action::Send { .. }
            | Action::StartTls { .. }
            | Action::Close { .. }
            | Action::Tell(_) => None,
        };
        actions.iter().filter_map(relay).collect()
    }

    fn text(text: &[u8]) -> Message {
        Message::Relay(Relay {
            text: Some(text.to_vec()),
            ..Relay::default()
        })
    }

    fn from(node: u32, text: Option<&[u8]>) -> Relay {
        relay_from(NodeId(node), text.map(<[u8]>::to_vec))
    }

    fn first() -> Relay {
        Relay {
            server: Some(0),
            ..Relay::default()
        }
    }

    #[test]
    fn passes_text_to_present_and_later_nodes() {
        let mut bench = Bench::new();
        assert_eq!(connect(&mut bench, 1, relaying(1)), [(1, first())]);
        assert_eq!(connect(&mut bench, 2, relaying(2)), [(2, first())]);
        let out = bench.send(1, text(b"hello"));
        assert_eq!(relays(&out), [(2, from(1, Some(b"hello")))]);
        assert_eq!(bench.send(1, text(b"hello")), [], "the others have it");
        let known = (3, from(1, Some(b"hello")));
        assert_eq!(connect(&mut bench, 3, relaying(3)), [(3, first()), known]);
    }

    #[test]
    fn names_nodes_without_support() {
        let mut bench = Bench::new();
        connect(&mut bench, 1, relaying(1));
        assert_eq!(connect(&mut bench, 2, init(2)), [(1, from(2, None))]);
        let silent = (3, from(2, None));
        assert_eq!(connect(&mut bench, 3, relaying(3)), [(3, first()), silent]);
        let unknown = bench.send(2, text(b"hello"));
        let message = Err(Malformed::UnknownType(MsgType::Relay.number()));
        let peer = PeerId(2);
        assert_eq!(unknown, bench.handle(Event::Received { peer, message }));
    }

    #[test]
    fn limits_size_and_rate() {
        let mut bench = Bench::new();
        connect(&mut bench, 1, relaying(1));
        connect(&mut bench, 2, relaying(2));
        assert_eq!(bench.send(1, text(&[b'x'; MAX_TEXT + 1])), []);
        let passed_on = (0..100).filter(|n: &u8| !bench.send(1, text(&[*n])).is_empty());
        assert_eq!(passed_on.count(), 11);
        bench.now += 1_000;
        assert_eq!(relays(&bench.send(1, text(b"later"))).len(), 1);
    }

    #[test]
    fn relays_only_between_equally_protected() {
        let mut bench = Bench::with(ServerConfig {
            tls: TlsSupport::Supported,
            client_cert_required: true,
            ..ServerConfig::default()
        });
        bench.connect_named(1, "K");
        bench.handle(Event::TlsUp {
            peer: PeerId(1),
            identity: Some(identity_of(&[b"K"])),
        });
        bench.send(1, Message::Init(relaying(1)));
        assert_eq!(connect(&mut bench, 2, relaying(2)), [(2, first())]);
        assert_eq!(connect(&mut bench, 3, init(3)), [(2, from(3, None))]);
        assert_eq!(relays(&bench.send(2, text(b"hello"))), []);
        assert_eq!(relays(&bench.send(1, text(b"hello"))), []);
    }

    /// Node 1 has a longer timeout than node 2, and may still have the vote of the crashed server.
    #[test]
    fn waits_for_longest_lease_after_crash() {
        let on_all = Some(LeaseUpdate::OnAllNodes);
        for (lease, heartbeat, end) in [
            (None, None, 18_400),
            (on_all, None, 12_000),
            (on_all, Some(Millis(24_000)), 55_200),
        ] {
            let mut bench = Bench::new();
            bench.server.restore(Time::default(), None);
            let init = relaying(2);
            connect(&mut bench, 2, Init { lease, ..init });
            bench.send(
                2,
                Message::Relay(Relay {
                    heartbeat,
                    ..Relay::default()
                }),
            );
            bench.send(2, config(&[1, 2]));
            bench.send(2, membership(RingId::new(2, 12), &[2]));
            while bench.granted() != [2] {
                bench.advance(100);
                bench.send(2, text(b""));
            }
            assert_eq!(bench.now, end);
        }
    }

    #[test]
    fn take_over_asks_node_with_other_arbiters() {
        let mut bench = Bench::new();
        connect(&mut bench, 1, relaying(1));
        let arbiter = |host: &str| Arbiter {
            host: host.into(),
            id: None,
        };
        let mut announcement = Announcement {
            wanted: [arbiter("new")].into(),
            has_agreed_arbiters: true,
            agreement: Agreement {
                sets: vec![[arbiter("old")].into()],
                ..Agreement::default()
            },
            ..Announcement::default()
        };
        bench.send(1, text(&announcement.to_text()));
        let check = |bench: &Bench| bench.server.check_take_over(&"K".into()).unwrap_err();
        let old = vec!["old".to_owned()];
        assert_eq!(check(&bench), NoTakeOver::OldArbiter(NodeId(1), old));
        announcement.has_agreed_arbiters = false;
        bench.send(1, text(&announcement.to_text()));
        assert_eq!(bench.server.check_take_over(&"K".into()), Ok(()));
        connect(&mut bench, 2, relaying(2));
        assert_eq!(check(&bench), NoTakeOver::TooEarly(NodeId(2)));
        bench.handle(Event::Gone { peer: PeerId(2) });
        let asked = relays(&bench.handle(Event::TakeOver("K".into())));
        assert!(matches!(&asked[..], [(1, relay)] if relay.take_over));
        announcement.wanted = [arbiter("old")].into();
        bench.send(1, text(&announcement.to_text()));
        assert_eq!(check(&bench), NoTakeOver::Unnecessary);
    }
}
