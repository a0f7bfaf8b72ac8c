//! Two nodes and an arbiter in steps of a second, with the delays of the default timeouts.
//!
//! As in the daemons, health is only updated after a change and at its own deadlines. Stored
//! problems pass through their text.

use super::mailbox::{Mailbox, wall};
use super::sight::{ARBITER, IDS, N1, N2, RING, Sight};
use super::truth::is_true;
use crate::events::{ClusterHealth, Event, EventKind, NodeHealth, Source, Troubles};
use libqdevice::base::{Algorithm, ClusterName, NodeName, Protection, TieBreaker, Time, Vote};
use libqdevice::client::{LinkFault, Notice, Reason};
use libqdevice::report::{
    ApartNode, ClusterReport, ConnectionState, Counts, DeviceReport, Moment, RefusedCopy,
};
use serde_json::{Value, from_value, json};
use std::mem::{replace, take};
use std::sync::LazyLock;

pub(super) struct World {
    second: u64,
    pub(super) is_off: [bool; 3],
    pub(super) is_cut: [bool; 3],
    /// Seconds that corosync needs to give up a node.
    pub(super) ring_timeout: u64,
    /// Whether the ends of each link consider it up, and for how many seconds that has been wrong.
    links: [(bool, u64); 3],
    /// End of the lease that a node keeps after a connection was closed.
    leases: [u64; 2],
    /// The node that gets the vote in a split. It keeps the vote for as long as it reaches the
    /// arbiter.
    pub(super) winner: usize,
    nodes: [Node; 2],
    pub(super) server: ClusterHealth,
    /// A second cluster with the same name and certificate, which the arbiter refuses.
    pub(super) copy: Option<RefusedCopy>,
    /// Last report of each connected node.
    sessions: [Option<Sight>; 2],
    /// The reports of a second earlier, because the arbiter collects them for that long before it
    /// judges them.
    earlier_sessions: [Option<Sight>; 2],
    pub(super) mailboxes: [Mailbox; 3],
    pub(super) events: [Vec<Event>; 3],
}

#[derive(Default)]
struct Node {
    health: NodeHealth,
    last: Option<(Sight, DeviceReport)>,
}

impl World {
    pub(super) fn healthy() -> Self {
        let mut world = Self {
            second: 0,
            is_off: [false; 3],
            is_cut: [false; 3],
            ring_timeout: 7,
            links: [(false, 0); 3],
            leases: [0; 2],
            winner: N1,
            nodes: Default::default(),
            server: ClusterHealth::default(),
            copy: None,
            sessions: [None; 2],
            earlier_sessions: [None; 2],
            mailboxes: [Source::Qdevice, Source::Qdevice, Source::Qnetd].map(Mailbox::new),
            events: Default::default(),
        };
        world.run(60);
        world
    }

    pub(super) fn now(&self) -> Time {
        Time::from_millis(self.second * 1_000)
    }

    pub(super) fn wall(&self) -> Moment {
        wall(self.now())
    }

    pub(super) fn run(&mut self, seconds: u64) {
        for _ in 0..seconds {
            self.second += 1;
            self.step_links();
            self.choose_winner();
            self.step_node(N1);
            self.step_node(N2);
            self.step_server();
            self.step_mail();
        }
    }

    /// Cuts some links for `down` seconds, and then restores them for `up` seconds.
    pub(super) fn flap(&mut self, links: &[usize], down: u64, up: u64) {
        for (is_cut, seconds) in [(true, down), (false, up)] {
            for link in links {
                self.is_cut[*link] = is_cut;
            }
            self.run(seconds);
        }
    }

    pub(super) fn shut_down(&mut self, host: usize) {
        let now = self.now();
        if !self.is_off[host] {
            self.mailboxes[host].stop(now);
        }
        if host == ARBITER {
            let refused = Notice::ConnectFailed(LinkFault::ConnectFailed(String::new()));
            for node in [N1, N2] {
                self.disconnect(node, "closed");
                self.nodes[node].health.on_notice(now, "qa", &refused);
            }
        } else {
            if self.works(host) {
                self.disconnect(host, "closed");
                self.server.note_clean_stop(&"K".into(), IDS[host]);
            }
            if self.works(RING) && take(&mut self.links[RING]).0 {
                self.nodes[1 - host].health.on_daemon_ended(now, IDS[host]);
            }
        }
        self.is_off[host] = true;
    }

    /// Starts a host, or restarts its daemon if it runs.
    pub(super) fn start(&mut self, host: usize) {
        let now = self.now();
        if !take(&mut self.is_off[host]) {
            self.mailboxes[host].stop(now);
        }
        if host == ARBITER {
            self.disconnect(N1, "closed");
            self.disconnect(N2, "closed");
            let known = self.mailboxes[host].start(now);
            self.server = ClusterHealth::restored(self.now(), self.wall(), known);
            return;
        }
        self.disconnect(host, "closed");
        if self.links[RING].0 {
            self.nodes[1 - host].health.on_daemon_ended(now, IDS[host]);
        }
        self.nodes[host] = Node::default();
        let stored = self.mailboxes[host].start(now);
        self.nodes[host].health.restore(stored);
    }

    /// Returns the codes in the mails of each host since the last call.
    pub(super) fn mails(&mut self) -> [String; 3] {
        self.mailboxes.each_mut().map(Mailbox::take_codes)
    }

    /// Returns the hosts whose `status` warns of an unstable problem.
    pub(super) fn unstable(&self) -> [bool; 3] {
        let of_node = |node: usize| self.nodes[node].health.unstable().is_some();
        [of_node(N1), of_node(N2), !self.server.unstable().is_empty()]
    }

    /// Returns the subjects of each host since the last call.
    pub(super) fn subjects(&mut self) -> [String; 3] {
        take(&mut self.events).map(|events| {
            events
                .into_iter()
                .map(|event| event.summary.unwrap())
                .collect::<Vec<_>>()
                .join(" | ")
        })
    }

    pub(super) fn works(&self, link: usize) -> bool {
        let ends = [[N1, ARBITER], [N2, ARBITER], [N1, N2]][link];
        !self.is_cut[link] && !self.is_off[ends[0]] && !self.is_off[ends[1]]
    }

    fn step_links(&mut self) {
        for link in [N1, N2, RING] {
            let (works, (is_up, seconds)) = (self.works(link), self.links[link]);
            let delays = if works {
                [1, 3, 2]
            } else {
                [11, 12, self.ring_timeout]
            };
            if works == is_up {
                self.links[link].1 = 0;
            } else if seconds < delays[link] {
                self.links[link].1 += 1;
            } else if link == RING {
                self.links[link] = (works, 0);
            } else if works {
                self.connect(link);
            } else {
                self.disconnect(link, "silent");
            }
        }
    }

    fn choose_winner(&mut self) {
        if self.links[RING].0 {
            self.winner = N1;
        }
        if !self.works(self.winner) && self.works(1 - self.winner) {
            self.winner = 1 - self.winner;
        }
    }

    fn connect(&mut self, node: usize) {
        self.links[node] = (true, 0);
        if !self.links[1 - node].0 {
            self.note(node, APPEARED, None);
        }
        let (address, protection) = ("a".into(), Protection::Plain);
        self.note(
            node,
            EventKind::NodeConnected {
                address,
                protection,
            },
            None,
        );
        let (now, host, port) = (self.now(), "qa".to_owned(), 5403);
        let notice = Notice::Connected { host, port };
        self.nodes[node].health.on_notice(now, "qa", &notice);
    }

    pub(super) fn disconnect(&mut self, node: usize, reason: &'static str) {
        let had_vote = self.sight(node).has_vote;
        if !take(&mut self.links[node]).0 {
            return;
        }
        self.sessions[node] = None;
        let address = "a".into();
        self.note(node, EventKind::NodeDisconnected { address }, Some(reason));
        if !self.links[1 - node].0 {
            self.note(node, EventKind::ClusterGone, None);
        }
        let (now, mut end) = (self.now(), Reason::EchoTimeout);
        if reason == "closed" {
            end = Reason::LinkLost(LinkFault::Closed);
            self.leases[node] = if had_vote { self.second + 11 } else { 0 };
        }
        self.nodes[node]
            .health
            .on_notice(now, "qa", &Notice::Ended(end));
    }

    pub(super) fn note(&mut self, node: usize, kind: EventKind, reason: Option<&'static str>) {
        let event = Event {
            cluster: Some("K".into()),
            node: Some(IDS[node]),
            node_name: Some(NodeName::from(format!("n{}", IDS[node]))),
            reason,
            ..kind.into()
        };
        self.server.note(self.now(), &event);
    }

    /// Rejects a client of a node `times` times, once every 30 s.
    pub(super) fn reject(&mut self, node: usize, reason: &'static str, times: usize) {
        for _ in 0..times {
            let address = "a".into();
            self.note(node, EventKind::ClientRejected { address }, Some(reason));
            self.run(30);
        }
    }

    fn sight(&self, node: usize) -> Sight {
        let links = [self.links[N1].0, self.links[N2].0, self.links[RING].0];
        let loses_split = node != self.winner && !links[RING];
        let has_vote = (links[node] || self.second < self.leases[node]) && !loses_split;
        Sight { links, has_vote }
    }

    fn step_node(&mut self, index: usize) {
        if self.is_off[index] {
            return;
        }
        let (now, wall, sight) = (self.now(), self.wall(), self.sight(index));
        let node = &mut self.nodes[index];
        let is_due = node.health.next_deadline().is_some_and(|at| at <= now);
        if !is_due && node.last.as_ref().is_some_and(|(last, _)| *last == sight) {
            return;
        }
        let (last, report) = node.last.get_or_insert_with(|| (sight, node_report(index)));
        *last = sight;
        report.heading.at_ms = wall;
        report.membership = sight.membership(index);
        report.quorate = sight.is_quorate();
        report.cast.vote = if sight.has_vote {
            Vote::Ack
        } else {
            Vote::Nack
        };
        set_connected(report, sight.links[index]);
        report.unstable = node.health.unstable().cloned().map(Into::into);
        let since_ms = report.apart.pop().map_or(wall, |apart| apart.since_ms);
        if sight.links[index] && sight.links[RING] && !sight.links[1 - index] {
            let node = IDS[1 - index];
            report.apart.push(ApartNode { node, since_ms });
        }
        let group = report.membership.iter().copied().collect();
        node.health.on_group(now, &group);
        let event = node.health.update(now, report);
        assert!(node.health.next_deadline().is_none_or(|at| at > now));
        self.publish(index, event.map(of_cluster));
    }

    fn publish(&mut self, host: usize, event: Option<Event>) {
        if let Some(event) = event.filter(|event| event.kind.runs_hooks()) {
            let now = self.now();
            self.mailboxes[host].note(now, event.clone());
            self.events[host].push(event);
        }
    }

    fn step_mail(&mut self) {
        let now = self.now();
        for node in [N1, N2].into_iter().filter(|node| !self.is_off[*node]) {
            let Node { health, last } = &mut self.nodes[node];
            let (sight, report) = last.as_ref().unwrap();
            let mailbox = &mut self.mailboxes[node];
            if let Some(subject) = mailbox.send(now, &|| troubles(now, health, report)) {
                let sights = [N1, N2].map(|one| (one == node).then_some(*sight));
                assert!(
                    is_true(&subject, node, sights),
                    "{now:?}, {sight:?}: {subject}"
                );
            }
            mailbox.save(now, health.take_changed().then(|| json!(health.stored())));
        }
        if self.is_off[ARBITER] {
            return;
        }
        let (sessions, mailbox) = (self.sessions, &mut self.mailboxes[ARBITER]);
        let views = [sessions, replace(&mut self.earlier_sessions, sessions)];
        let copy = self.copy.as_ref();
        let troubles = || {
            self.server
                .troubles(now, move |_| cluster_report(sessions, copy))
        };
        if let Some(subject) = mailbox.send(now, &troubles) {
            let is_true = |view: &_| is_true(&subject, ARBITER, *view);
            assert!(views.iter().any(is_true), "{now:?}, {views:?}: {subject}");
        }
        let is_changed = self.server.take_changed();
        mailbox.save(
            now,
            is_changed.then(|| json!(self.server.known(now, wall(now)))),
        );
    }

    fn step_server(&mut self) {
        if self.is_off[ARBITER] {
            return;
        }
        for node in [N1, N2] {
            let (sight, last) = (self.sight(node), self.sessions[node]);
            if sight.links[node] && self.works(node) && last != Some(sight) {
                let is_loss = last.is_some_and(Sight::is_quorate) && !sight.is_quorate();
                let quorum = if is_loss { "inquorate" } else { "quorate" };
                self.sessions[node] = Some(sight);
                self.note(node, EventKind::QuorumReported { quorum }, None);
            }
        }
        let now = self.now();
        let event = self
            .server
            .check_next(now, |_| cluster_report(self.sessions, self.copy.as_ref()));
        assert!(self.server.next_deadline().is_none_or(|at| at > now));
        self.publish(ARBITER, event);
    }
}

static CLUSTER: LazyLock<ClusterName> = LazyLock::new(|| "K".into());

pub(super) fn of_cluster(event: Event) -> Event {
    let cluster = Some(CLUSTER.clone());
    Event { cluster, ..event }
}

pub(super) fn troubles<'a>(
    now: Time,
    health: &'a NodeHealth,
    report: &'a DeviceReport,
) -> Troubles<'a> {
    Troubles {
        trackers: health
            .troubled()
            .map(|it| (&*CLUSTER, it))
            .into_iter()
            .collect(),
        describe: Box::new(move |_, tracker| of_cluster(health.describe(now, tracker, report))),
    }
}

pub(super) const APPEARED: EventKind = EventKind::ClusterAppeared {
    algorithm: Algorithm::FfSplit,
    tie_breaker: TieBreaker::Lowest,
};

fn configured() -> Value {
    json!(IDS.map(|id| json!({"id": id, "name": format!("n{id}"), "data_center": 0})))
}

/// Returns the report of a healthy node.
pub(super) fn node_report(node: usize) -> DeviceReport {
    from_value(json!({"schema": 1, "report": "qdevice-status", "version": "1", "at_ms": 0, "node": IDS[node], "cluster": "K",
        "timeout_ms": 10_000, "sync_timeout_ms": 30_000, "configured": configured(), "membership": IDS, "quorate": true,
        "quorum_nodes": [], "expected_votes": 3, "expected_votes_at_start": 3, "keeps_vote": false,
        "reaching": [IDS[node]], "certificates": [], "history": [],
        "server": {"host": "qa", "port": 5403, "tls": "supported", "algorithm": "ffsplit", "tie_breaker": {"rule": "lowest"},
            "keep_active_partition": true, "connect_timeout_ms": 1, "heartbeat_ms": 1},
        "link": {"state": "connected", "connects": 1}, "cast": {"vote": "ack", "active": true, "interval_ms": 1},
        "heuristics": {"mode": "off", "latest": "pass", "regular": "pass", "membership": "pass", "connect": "pass",
            "sync_timeout_ms": 0}}))
    .unwrap()
}

pub(super) fn set_connected(report: &mut DeviceReport, is_connected: bool) {
    (report.link.state, report.reaching) = if is_connected {
        (ConnectionState::Connected, vec![report.node])
    } else {
        (ConnectionState::Connecting, Vec::new())
    };
}

pub(super) static HEALTHY_CLUSTER: LazyLock<ClusterReport> = LazyLock::new(|| {
    let nodes = IDS.map(|id| {
        json!({"id": id, "address": "a", "protection": "plain", "connected_at_ms": 0, "last_heard_at_ms": 0, "heartbeat_ms": 1,
            "configured": configured(), "ring": {"node": 1, "seq": 4}, "membership": IDS, "quorate": true, "may_cast": true, "ruling": "ack",
            "heuristics": {"latest": "pass", "membership": "pass", "regular": "pass"}})
    });
    let report = json!({"name": "K", "algorithm": "ffsplit", "tie_breaker": {"rule": "lowest"}, "keep_active_partition": true,
        "finding": libqdevice::vote::Finding::Nobody, "last_decision": 0, "counts": Counts::default(), "nodes": nodes});
    from_value(report).unwrap()
});

fn cluster_report(
    sessions: [Option<Sight>; 2],
    copy: Option<&RefusedCopy>,
) -> Option<ClusterReport> {
    let mut report = HEALTHY_CLUSTER.clone();
    report.refused_copy = copy.cloned();
    for (index, mut node) in take(&mut report.nodes).into_iter().enumerate() {
        if let Some(sight) = sessions[index] {
            node.membership = sight.membership(index);
            node.quorate = sight.is_quorate();
            node.may_cast = sight.has_vote;
            report.nodes.push(node);
        }
    }
    (!report.nodes.is_empty()).then_some(report)
}
