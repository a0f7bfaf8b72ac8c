//! A phrase, the fact that it asserts, and how far it may lag behind the world.

use super::sentence::Named;
use super::truth::{History, Machine, Path, Truth};
use crate::plan::{FaultKind, Plan};
use libqdevice::base::vote_times;
use std::fmt;

/// The daemon that makes a statement.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Speaker {
    Node(usize),
    Arbiter(usize),
}

impl Speaker {
    pub(super) const fn node(self) -> Option<usize> {
        match self {
            Self::Node(node) => Some(node),
            Self::Arbiter(_) => None,
        }
    }
}

impl fmt::Display for Speaker {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Node(node) => write!(f, "node {}", node + 1),
            Self::Arbiter(arbiter) => write!(f, "qnetd {arbiter}"),
        }
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Channel {
    /// An answer to `status`, `doctor` or a monitoring system.
    Shown,
    /// An event for hooks, mail and D-Bus.
    Sent,
}

/// The times for which a daemon cannot know better, in milliseconds.
#[derive(Debug, Clone, Copy)]
pub(super) struct Allowance {
    /// Time until a reply is overdue, including retransmissions.
    pub(super) transit: u64,
    /// Time after which a daemon gives up a connection that has fallen silent.
    silence: u64,
    /// Time after which corosync has also excluded a silent node, and its vote has expired.
    pub(super) full: u64,
}

impl Allowance {
    pub(super) fn of(plan: &Plan) -> Self {
        const RETRANSMISSION: u64 = 200;
        let delays = plan.faults.iter().map(|fault| match fault.kind {
            FaultKind::Congested { millis, .. } | FaultKind::Slow { millis, .. } => millis,
            _ => 0,
        });
        let one_way = plan.latency.1 + RETRANSMISSION + delays.sum::<u64>();
        let heartbeat = plan.longest_heartbeat();
        let transit = u64::from(vote_times::missed_echo(heartbeat).0) + 2 * one_way + plan.backoff;
        let silence = u64::from(vote_times::silent(heartbeat).0) + transit;
        Self {
            transit,
            silence,
            full: silence + plan.token + plan.timeout,
        }
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Kind {
    /// The daemon observes the fact by itself, so it never lags.
    Seen,
    /// A fault of another host. An event must not report it unless it is present now.
    Bad,
    /// Another host works. Even an event cannot know of a failure that has only just silenced it.
    Good,
    /// The news of the fact has reached the daemon, so it gets no allowance.
    Present,
    /// The fact explains a present problem, and may have ended since.
    Cause,
    /// The fact has begun more than once.
    Recurring,
    /// The claim is false, but the news of a new connection may still be on its way.
    Overtaken,
}

/// A phrase and the fact that it asserts.
#[derive(Debug, Clone, Copy)]
pub(super) struct Claim {
    /// The phrase, in the form that [`Text::find`](super::sentence::Text::find) takes.
    pub(super) phrase: &'static str,
    kind: Kind,
    fact: Fact,
    /// Whether it is about each node and each arbiter of the speaker, without naming them.
    is_about_all: bool,
}

type Fact = fn(&Case<'_>) -> bool;

pub(super) const fn seen(phrase: &'static str, fact: Fact) -> Claim {
    Claim::new(phrase, Kind::Seen, fact)
}

pub(super) const fn bad(phrase: &'static str, fact: Fact) -> Claim {
    Claim::new(phrase, Kind::Bad, fact)
}

pub(super) const fn good(phrase: &'static str, fact: Fact) -> Claim {
    Claim::new(phrase, Kind::Good, fact)
}

pub(super) const fn present(phrase: &'static str, fact: Fact) -> Claim {
    Claim::new(phrase, Kind::Present, fact)
}

pub(super) const fn cause(phrase: &'static str, fact: Fact) -> Claim {
    Claim::new(phrase, Kind::Cause, fact)
}

pub(super) const fn recurring(phrase: &'static str, fact: Fact) -> Claim {
    Claim::new(phrase, Kind::Recurring, fact)
}

/// Returns a claim that needs an administrator or a setting which these worlds do not have.
pub(super) const fn never(phrase: &'static str) -> Claim {
    seen(phrase, |_| false)
}

/// Returns a claim that a member has the vote of a second arbiter, which these worlds lack.
///
/// When a node reconnects, its vote can reach the speaker before the arbiter's news of it.
pub(super) const fn second_arbiter(phrase: &'static str) -> Claim {
    Claim::new(phrase, Kind::Overtaken, |it| it.has_arbiter())
}

/// The circumstances of a statement.
#[derive(Debug, Clone, Copy)]
pub(super) struct Setting<'a> {
    pub(super) history: &'a History,
    pub(super) allowance: Allowance,
    pub(super) now: u64,
    pub(super) speaker: Speaker,
    pub(super) channel: Channel,
}

impl Claim {
    const fn new(phrase: &'static str, kind: Kind, fact: Fact) -> Self {
        Self {
            phrase,
            kind,
            fact,
            is_about_all: false,
        }
    }

    pub(super) const fn about_all(mut self) -> Self {
        self.is_about_all = true;
        self
    }

    /// Whether the claim is true of each node and each arbiter that it names.
    pub(super) fn holds(&self, mut named: Named, setting: &Setting<'_>) -> bool {
        if let (true, Some(truth)) = (self.is_about_all, setting.history.since(setting.now).next())
        {
            named.nodes = Some(truth.all_nodes().collect());
            named.arbiters = setting
                .speaker
                .node()
                .map(|_| truth.all_arbiters().collect());
        }
        let (own_node, own_arbiter) = match setting.speaker {
            Speaker::Node(node) => (node, 0),
            Speaker::Arbiter(arbiter) => (0, arbiter),
        };
        let nodes = named.nodes.unwrap_or([own_node].into_iter().collect());
        let arbiters = named.arbiters;
        let arbiters = arbiters.unwrap_or([own_arbiter].into_iter().collect());
        nodes.iter().all(|node| {
            let mut arbiters = arbiters.iter();
            arbiters.all(|arbiter| self.holds_for(node, arbiter, setting))
        })
    }

    /// All parts of a fact must hold at the same moment, so no lag excuses a state that never was.
    fn holds_for(&self, node: usize, arbiter: usize, setting: &Setting<'_>) -> bool {
        let Setting {
            history,
            allowance,
            speaker,
            channel,
            ..
        } = *setting;
        let lag = match (self.kind, channel) {
            (Kind::Present, _) => 0,
            (Kind::Cause | Kind::Recurring, _) => setting.now,
            (Kind::Seen | Kind::Overtaken, _) | (Kind::Bad, Channel::Sent) => allowance.transit,
            (Kind::Good, Channel::Sent) => allowance.silence,
            (Kind::Bad | Kind::Good, Channel::Shown) => allowance.full,
        };
        // The results begin with the present.
        let results = |node| {
            let states = history.since(setting.now.saturating_sub(lag));
            states.map(move |truth| {
                (self.fact)(&Case {
                    truth,
                    speaker,
                    channel,
                    node,
                    arbiter,
                })
            })
        };
        match self.kind {
            Kind::Seen | Kind::Bad | Kind::Good | Kind::Cause => results(node).any(|holds| holds),
            Kind::Present => results(node).next() == Some(true),
            Kind::Overtaken => history.nodes().any(|node| {
                results(node).next() == Some(true) && results(node).any(|holds| !holds)
            }),
            Kind::Recurring => {
                let mut periods: Vec<bool> = results(node).collect();
                periods.dedup();
                // The first period is the start of the world, when nothing works yet.
                periods.pop();
                periods.into_iter().filter(|holds| *holds).count() > 1
            }
        }
    }
}

/// One moment, and the subjects of a claim. Those that it does not name are the speaker.
#[derive(Debug)]
pub(super) struct Case<'a> {
    pub(super) truth: &'a Truth,
    pub(super) speaker: Speaker,
    pub(super) channel: Channel,
    pub(super) node: usize,
    pub(super) arbiter: usize,
}

impl Case<'_> {
    pub(super) const fn machine(&self) -> &Machine {
        &self.truth.nodes[self.node]
    }

    pub(super) const fn path(&self) -> &Path {
        &self.machine().paths[self.arbiter]
    }

    /// Whether a fact is true with every node as the subject.
    pub(super) fn all(&self, fact: Fact) -> bool {
        let mut nodes = self.truth.all_nodes();
        nodes.all(|node| fact(&Case { node, ..*self }))
    }

    pub(super) fn any(&self, fact: Fact) -> bool {
        let mut nodes = self.truth.all_nodes();
        nodes.any(|node| fact(&Case { node, ..*self }))
    }

    /// Whether the node is up and in the ring of the speaker, or of a node that an arbiter hears.
    pub(super) fn is_in_cluster(&self) -> bool {
        let is_with = |other| self.truth.are_together(self.node, other);
        match self.speaker {
            Speaker::Node(own) => is_with(own),
            Speaker::Arbiter(own) => {
                let mut nodes = self.truth.all_nodes();
                nodes.any(|other| self.truth.nodes[other].paths[own].is_held && is_with(other))
            }
        }
    }

    /// Whether the node is up, and corosync has it in the ring of the speaker. No daemon can know
    /// of a split before corosync does.
    pub(super) fn is_member(&self) -> bool {
        let own = self.speaker.node().unwrap_or(self.node);
        self.machine().is_up && self.truth.nodes[own].ring.has(self.node)
    }

    /// Whether the node is down, or has no working contact with the side of the speaker.
    pub(super) fn is_absent(&self) -> bool {
        match self.speaker {
            Speaker::Node(_) => !self.is_in_cluster(),
            Speaker::Arbiter(own) => !self.truth.all_nodes().any(|other| {
                self.truth.is_connected(other, own) && self.truth.are_together(self.node, other)
            }),
        }
    }

    /// Whether the node has "the arbiter": the speaker, or most of the arbiters of a node.
    pub(super) fn has_arbiter(&self) -> bool {
        match self.speaker {
            Speaker::Node(_) => self.truth.reaches_majority(self.node),
            Speaker::Arbiter(_) => self.path().is_connected,
        }
    }

    /// Whether the node is quorate, by the count of votequorum or by its last notification.
    pub(super) const fn has_quorum(&self) -> bool {
        self.machine().is_quorate || self.machine().has_enough_votes
    }

    /// The opposite of [`has_quorum`](Self::has_quorum). While a ring forms, both can be true.
    pub(super) const fn lacks_quorum(&self) -> bool {
        !self.machine().is_quorate || !self.machine().has_enough_votes
    }
}
