//! Rows of `tests/differences.md` by which only the C programs may serve in a settled cluster.

use crate::arbiter::Arbiter;
use crate::file::Key;
use crate::invariants::ClientWatch;
use crate::link::{Address, Link};
use crate::node::Node;
use crate::plan::{Fault, FaultKind};
use crate::service::are_quorate_at_start;
use crate::world::World;
use libqdevice::base::Algorithm;

/// Time by which new nodes have their first vote, in milliseconds.
const FIRST_VOTE: u64 = 6_000;
/// Time for which a restarted server may wait for unknown votes, in milliseconds.
const RECOVERY: u64 = 30_000;
/// Time between two searches for the cause of a lack of quorum, in milliseconds.
const SEARCH_INTERVAL: u64 = 1_000;

/// A listed difference that can cost the quorum.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Difference {
    /// The absent nodes could be quorate without the vote.
    AbsentQuorate,
    /// `lms` keeps no vote without the proof that all nodes wait for all.
    NoProof,
    /// `2nodelms` keeps no vote without a server.
    TwoNodesWithoutServer,
    /// The vote needs a majority of several servers.
    Majority,
    /// A new server counts only when all nodes have agreed on it.
    NewServer,
    /// Other nodes may be quorate by another list.
    OtherList,
    /// A vote, or the wait for one in a new ring, has ended with its lease. `wait_for_all` makes
    /// that last.
    LeaseEnded,
    /// A C node with `2nodelms` may still have the vote.
    CNodeKeepsVote,
    /// A node withdraws its vote when the device is removed from corosync.conf.
    RemovedDevice,
    /// With `lms`, returning nodes do not take the vote from a partition that cannot say that it
    /// has no use for it.
    Newcomer,
    /// The round trip is longer than 0.4 times `quorum.device.timeout`, or has jumped to nearly
    /// that.
    SlowLink,
    /// A server that has just started waits for votes that it may have given before.
    RestartedServer,
    /// A C server with `lms` or `2nodelms` has refused a node that reconnected early, and never
    /// decides again.
    EarlyAtCServer,
    /// votequorum stops waiting for the vote before the server has given up a dead node.
    ShortSyncTimeout,
    /// A node was added or has booted, and corosync expects the vote of the device sooner than with
    /// the C programs.
    EarlierReload,
    /// The corosync of a loser refuses polls until `sync_timeout`, so its NACK is not confirmed.
    BusyLoser,
    /// A node has polled against without the token, and votequorum counts that poll only after the
    /// vote of the next ring.
    LateWithdrawal,
    /// A node expects too many votes, and the poll against at its stop has passed them on to the
    /// others.
    PollAtStop,
    /// A server refuses a node because of its missing certificate or its new addresses, or the
    /// node does not fall back from TLS. That includes the rows A2 to A4.
    KeptOut,
}

impl Difference {
    /// All differences.
    pub const ALL: [Self; 19] = [
        Self::AbsentQuorate,
        Self::NoProof,
        Self::TwoNodesWithoutServer,
        Self::Majority,
        Self::NewServer,
        Self::OtherList,
        Self::LeaseEnded,
        Self::CNodeKeepsVote,
        Self::RemovedDevice,
        Self::Newcomer,
        Self::SlowLink,
        Self::RestartedServer,
        Self::EarlyAtCServer,
        Self::ShortSyncTimeout,
        Self::EarlierReload,
        Self::BusyLoser,
        Self::LateWithdrawal,
        Self::PollAtStop,
        Self::KeptOut,
    ];

    /// Returns the number of the row.
    #[must_use]
    pub const fn number(self) -> &'static str {
        match self {
            Self::AbsentQuorate => "V1",
            Self::NoProof => "V2",
            Self::TwoNodesWithoutServer => "D29",
            Self::Majority => "V7",
            Self::NewServer => "L12",
            Self::OtherList => "V4",
            Self::LeaseEnded => "V8",
            Self::CNodeKeepsVote => "Q30",
            Self::RemovedDevice => "D61",
            Self::Newcomer => "Q28",
            Self::SlowLink => "N93",
            Self::RestartedServer => "H4",
            Self::EarlyAtCServer => "V10",
            Self::ShortSyncTimeout => "V11",
            Self::EarlierReload => "V12",
            Self::BusyLoser => "D40",
            Self::LateWithdrawal => "V14",
            Self::PollAtStop => "N4",
            Self::KeptOut => "A1",
        }
    }
}

/// Facts about the time since a partition last served.
///
/// Its cause may concern a node that has never been quorate. [`Node::lost_quorum_by`] instead is
/// the cause of one node's loss, which may have happened while another partition served.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Outage {
    first_cause: Option<Difference>,
    next_search_at: u64,
    /// Whether votequorum has failed to count a vote. Its next count begins the wait for all nodes,
    /// which hides that.
    has_missed_vote: bool,
}

impl World {
    /// Returns the difference that explains why no partition serves.
    ///
    /// With `wait_for_all`, a lack of quorum outlasts its cause.
    pub(crate) fn difference(&self) -> Option<Difference> {
        self.present_difference()
            .or(self.outage.first_cause)
            .or_else(|| self.difference_of_unused_ack())
    }

    /// Returns the difference by which a node has the vote of its servers, but no quorum.
    fn difference_of_unused_ack(&self) -> Option<Difference> {
        let may_have_vote = |members: &Vec<usize>| self.may_have_vote(members);
        if self.outage.has_missed_vote || self.nodes.iter().any(has_uncounted_vote) {
            Some(Difference::LateWithdrawal)
        } else if self.withholds_ack() && !self.partitions.iter().any(may_have_vote) {
            Some(Difference::AbsentQuorate)
        } else {
            None
        }
    }

    /// Remembers the first difference that keeps a cluster with `wait_for_all` from serving, until
    /// it serves again.
    pub(crate) fn note_outage(&mut self) {
        // Before the first vote, many differences apply to every cluster.
        if self.serves() || self.now < FIRST_VOTE {
            self.outage = Outage::default();
            return;
        }
        self.outage.has_missed_vote |= self.nodes.iter().any(|node| {
            node.device.has_withdrawn_without_token
                && !node.votequorum.has_messages()
                && has_uncounted_vote(node)
        });
        let is_waiting = |node: &Node| node.runs() && node.votequorum.waits_for_all();
        if self.outage.first_cause.is_none()
            && self.now >= self.outage.next_search_at
            && self.nodes.iter().any(is_waiting)
        {
            self.outage.first_cause = self.present_difference();
            self.outage.next_search_at = self.now + SEARCH_INTERVAL;
        }
    }

    fn present_difference(&self) -> Option<Difference> {
        if self
            .nodes
            .iter()
            .any(|node| node.runs() && node.votequorum.conf().device.is_none())
        {
            return Some(Difference::RemovedDevice);
        }
        if self.keeps_node_out() || self.has_waiting_node() || self.is_name_taken() {
            return Some(Difference::KeptOut);
        }
        let holds_useless_vote =
            |members: &Vec<usize>| self.nodes[members[0]].casts() && !self.could_serve(members);
        if self.plan.algorithm == Algorithm::Lms
            && !self.reports_useless_votes()
            && self.partitions.iter().any(holds_useless_vote)
        {
            return Some(Difference::Newcomer);
        }
        if self.has_withheld_vote() {
            return Some(Difference::AbsentQuorate);
        }
        if self.has_c_server_refused_all() {
            return Some(Difference::EarlyAtCServer);
        }
        let has_device_exited = self.nodes.iter().any(|node| node.has_device_exited);
        if has_device_exited && self.expects_votes_of_larger_device() {
            return Some(Difference::PollAtStop);
        }
        if self.lacks_newly_expected_vote() {
            return Some(Difference::EarlierReload);
        }
        // The first fault has come before the new nodes had agreed on their servers.
        let is_early = |fault: &Fault| (1..FIRST_VOTE).contains(&fault.at);
        if self.plan.wait_for_all && !self.has_served && self.plan.faults.iter().any(is_early) {
            return Some(Difference::NewServer);
        }
        let of_partition = |members: &Vec<usize>| {
            let present_cause = if self.could_serve(members) {
                members.iter().find_map(|&node| self.cause_of_loss(node))
            } else {
                None
            };
            // With `wait_for_all`, a loss of quorum outlasts its cause.
            let earlier_cause = members
                .iter()
                .map(|&node| &self.nodes[node])
                .filter(|node| node.has_wait_for_all())
                .find_map(|node| node.lost_quorum_by);
            present_cause.or(earlier_cause)
        };
        self.partitions.iter().find_map(of_partition)
    }

    /// Records a quorum notification, and the first difference that has kept the node from being
    /// quorate.
    pub(crate) fn note_quorum(&mut self, node: usize, quorate: bool) {
        let was_quorate = std::mem::replace(&mut self.nodes[node].claims_quorum, quorate);
        self.nodes[node].device.has_missed_claim = false;
        if was_quorate && !quorate {
            self.nodes[node].lost_quorum_at = self.now;
        }
        self.nodes[node].lost_quorum_by = match self.nodes[node].lost_quorum_by {
            _ if quorate => None,
            Some(first) => Some(first),
            None if was_quorate => self.cause_of_loss(node),
            None => self.lacks_server(node).then_some(Difference::Majority),
        };
    }

    /// Returns whether a node has several servers, and half of them or more are unsure: each is out
    /// of reach, has just returned, is the C program, or leaves its vote with another partition as
    /// that program does.
    fn lacks_server(&self, node: usize) -> bool {
        let is_impaired = |&name: &usize| {
            let server = self.nodes[node].arbiter(name);
            let started_at = self.arbiters[server].started_at;
            // A C server may prefer another partition for good.
            self.plan.c_servers.contains(&server)
                || self.plan.hands_over_like_c(server) && self.backs_other_ring(server, node)
                || !self.arbiters[server].runs()
                || !self.reaches(node, server, Address::First)
                || started_at > 0 && self.now < started_at + RECOVERY
        };
        let list = &self.nodes[node].list;
        list.len() > 1 && list.iter().filter(|name| is_impaired(name)).count() * 2 >= list.len()
    }

    /// Returns whether a server has given its vote to a ring without this node.
    fn backs_other_ring(&self, server: usize, node: usize) -> bool {
        self.nodes.iter().any(|other| {
            let watch = other.device.watches.get(&server);
            !other.votequorum.members().contains(&self.nodes[node].id)
                && watch.is_some_and(|watch| watch.has_ack(other.votequorum.ring()))
        })
    }

    /// Returns the difference that keeps the vote from a node at present.
    fn cause_of_loss(&self, index: usize) -> Option<Difference> {
        let node = &self.nodes[index];
        let algorithm = self.plan.algorithm;
        let is_apart = |other: &usize| !node.votequorum.members().contains(&self.nodes[*other].id);
        let has_c_rival = (0..self.plan.c_nodes).any(|other| is_apart(&other));
        let has_busy_rival = (self.plan.c_nodes..self.nodes.len())
            .any(|other| is_apart(&other) && self.nodes[other].busy > 0);
        let heard = self.heard_servers(node);
        if !self.is_c_node(index) && self.must_withhold(&[index]) {
            Some(Difference::AbsentQuorate)
        } else if self.counts_other_servers()
            || self.has_absent_node_at_new_server()
            || self.is_joining_apart()
            || self.has_just_heard_of_other_server()
        {
            Some(Difference::NewServer)
        } else if self.have_read_different_lists() || self.compares_different_lists() {
            Some(Difference::OtherList)
        } else if algorithm == Algorithm::TwoNodeLms && has_c_rival {
            Some(Difference::CNodeKeepsVote)
        } else if self.is_link_too_slow(index) {
            Some(Difference::SlowLink)
        } else if self.lacks_server(index) {
            Some(Difference::Majority)
        } else if self.waits_for_restarted_server(index) {
            Some(Difference::RestartedServer)
        } else if heard * 2 > node.list.len() && self.has_outwaited_votequorum(index) {
            Some(Difference::ShortSyncTimeout)
        } else if self.has_just_timed_out(node) && has_busy_rival {
            Some(Difference::BusyLoser)
        } else if heard * 2 > node.list.len() && !self.has_just_heard_of_lost_proof(index) {
            None
        } else if algorithm == Algorithm::TwoNodeLms {
            Some(Difference::TwoNodesWithoutServer)
        } else if node.has_wait_for_all() && node.lost_quorum_at == self.now {
            Some(Difference::LeaseEnded)
        } else if self.keeps_like_c(index) {
            Some(Difference::NoProof)
        } else {
            None
        }
    }

    /// Returns whether a partition without a server has the votes that its corosync expected after
    /// a reload for a new node, or after the boot of a member.
    fn lacks_newly_expected_vote(&self) -> bool {
        let adds_node = |fault: &Fault| matches!(fault.kind, FaultKind::Edit(Key::AddNode(_)));
        let lacks_vote = |members: &Vec<usize>| {
            let votequorum = &self.nodes[members[0]].votequorum;
            let has_booted = members.iter().any(|&node| self.nodes[node].started_at > 0);
            (has_booted || self.plan.faults.iter().any(adds_node))
                && members
                    .iter()
                    .all(|&node| self.heard_servers(&self.nodes[node]) == 0)
                && are_quorate_at_start(votequorum.conf(), |id| votequorum.members().contains(&id))
        };
        self.partitions.iter().any(lacks_vote)
    }

    /// Returns whether all nodes are together and cast the vote, but wait for more votes than
    /// exist.
    ///
    /// One node has shortened its list alone. The others have counted their vote once more, with
    /// the larger device of that list.
    fn expects_votes_of_larger_device(&self) -> bool {
        let edits_alone = |fault: &Fault| matches!(fault.kind, FaultKind::AddNode(_));
        let waits_in_vain = |node: &Node| {
            let votequorum = &node.votequorum;
            let own = votequorum.info(node.id);
            node.runs()
                && node.casts()
                && votequorum.waits_for_all()
                && votequorum.members().len() == votequorum.conf().nodes.len()
                && own.is_some_and(|info| info.total_votes < info.expected_votes)
        };
        self.plan.faults.iter().any(edits_alone) && self.nodes.iter().all(waits_in_vain)
    }

    /// Returns whether a server that runs has different lists from the nodes.
    fn compares_different_lists(&self) -> bool {
        let mut running = self.arbiters.iter().filter(|arbiter| arbiter.runs());
        running.any(Arbiter::has_heard_different_lists)
    }

    /// Returns whether a node has just reconnected, so that it hears of a node that does not wait
    /// for all before its vote is renewed.
    fn has_just_heard_of_lost_proof(&self, index: usize) -> bool {
        self.now <= self.nodes[index].device.admitted_at + self.longest_round_trip()
            && self.plan.algorithm == Algorithm::Lms
            && self.keeps_like_c(index)
            && !self.nodes.iter().all(Node::waits_for_every_node)
    }

    /// Returns whether a node has not yet told a server of a changed node list.
    pub(crate) fn has_unreported_list(&self) -> bool {
        self.arbiters.iter().any(Arbiter::has_heard_different_lists)
    }

    /// Returns whether the round trip is above the limit, or has risen faster than the heartbeat
    /// could follow.
    fn is_link_too_slow(&self, index: usize) -> bool {
        let (node, timeout) = (&self.nodes[index], self.timeout_of(index));
        let steady = 2 * (node.congestion + self.plan.latency.1 + self.plan.distance);
        let longest = steady + 2 * node.slow;
        steady * 10 > timeout * 4 || longest * 5 > timeout && self.has_just_timed_out(node)
    }

    /// Returns whether votequorum has just given up a device that runs, and that has cost the
    /// quorum.
    fn has_just_timed_out(&self, node: &Node) -> bool {
        node.lost_quorum_at == self.now && node.device_runs() && !node.votequorum.flags().alive
    }

    /// Returns whether that has happened with a `sync_timeout` below the wait for a dead node.
    fn has_outwaited_votequorum(&self, index: usize) -> bool {
        let timeout = self.timeout_of(index);
        let wait = (timeout * 3 / 2).max(self.plan.time_to_detect_dead_node(timeout));
        self.has_just_timed_out(&self.nodes[index]) && self.plan.sync_timeout < wait
    }

    /// Returns whether one of our nodes has got a vote that it must not cast, and cannot tell that
    /// to its server.
    pub(crate) fn has_withheld_vote(&self) -> bool {
        !self.reports_useless_votes() && self.withholds_ack()
    }

    /// Returns whether one of our nodes has got a vote that it must not cast.
    fn withholds_ack(&self) -> bool {
        let withholds = |index: usize| {
            let node = &self.nodes[index];
            let mut watches = node.device.watches.values();
            node.device_runs()
                && watches.any(|watch| watch.has_ack(node.votequorum.ring()))
                && self.must_withhold(&[index])
        };
        (self.plan.c_nodes..self.nodes.len()).any(withholds)
    }

    /// Returns whether one of our servers has just started, and this node is connected but another
    /// one is not.
    fn waits_for_restarted_server(&self, index: usize) -> bool {
        let node = &self.nodes[index];
        let is_recovering = |&name: &usize| {
            let server = node.arbiter(name);
            !self.plan.c_servers.contains(&server)
                && self.now < self.arbiters[server].started_at + RECOVERY
        };
        let is_absent = |other: &Node| other.is_installed && self.heard_servers(other) == 0;
        !node.casts()
            && self.heard_servers(node) > 0
            && node.list.iter().any(is_recovering)
            && self.nodes.iter().any(is_absent)
    }

    /// Returns whether a C server with `lms` or `2nodelms` has refused one of our nodes, although
    /// no node has the vote.
    fn has_c_server_refused_all(&self) -> bool {
        let is_refused = |node: &Node| {
            let has_nack = |(server, watch): (&usize, &ClientWatch)| {
                self.plan.c_servers.contains(server) && watch.has_nack(node.votequorum.ring())
            };
            node.device.ours().is_some()
                && self.heard_servers(node) > 0
                && node.device.watches.iter().any(has_nack)
        };
        self.plan.algorithm != Algorithm::FfSplit
            && !self.nodes.iter().any(|node| node.runs() && node.casts())
            && self.nodes.iter().any(is_refused)
    }

    /// Returns the number of servers that have admitted a node and answer it.
    pub(crate) fn heard_servers(&self, node: &Node) -> usize {
        let answers = |link: &&Link| {
            link.server_open && !link.is_silent() && self.arbiters[link.server].runs()
        };
        let connections = node.device.connections.iter();
        let links = connections.filter_map(|connection| self.links.get(&connection.link?));
        if node.device.is_connected() || node.list.len() > 1 {
            links.filter(answers).count()
        } else {
            0
        }
    }

    /// Returns whether a node has a new server that has never given it the vote, and some node is
    /// not connected.
    pub(crate) fn has_absent_node_at_new_server(&self) -> bool {
        let has_new_server = |(index, node): (usize, &Node)| {
            // Before the first agreement, each of several servers is new to a node that has had the
            // vote of another one.
            let has_several_new = node.list.len() > 1 && !node.has_agreed();
            node.list.iter().any(|&name| {
                let is_new = name >= self.plan.servers || has_several_new;
                is_new && !self.arbiters[node.arbiter(name)].has_backed(index)
            })
        };
        let is_absent = |node: &Node| node.is_installed && self.heard_servers(node) == 0;
        self.nodes.iter().enumerate().any(has_new_server) && self.nodes.iter().any(is_absent)
    }

    /// Returns whether the NACKs are under way with which a server begins to wait for nodes that
    /// come from another one.
    pub(crate) fn has_just_heard_of_other_server(&self) -> bool {
        let mut times = self.arbiters.iter().filter_map(|one| one.heard_of_other_at);
        times.any(|at| self.now <= at + self.longest_round_trip())
    }

    /// Returns whether a node still waits after `join`, because the nodes have not all met since.
    pub(crate) fn is_joining_apart(&self) -> bool {
        let is_apart = |node: &Node| node.members().count() < node.votequorum.conf().nodes.len();
        let mut running = self.nodes.iter().filter(|node| node.runs());
        running.any(|node| node.device.is_joining && is_apart(node))
    }

    /// Returns whether the nodes name different servers, or have not agreed on those that they
    /// name.
    fn counts_other_servers(&self) -> bool {
        self.nodes.iter().any(|node| {
            let is_listed = |slot: usize| slot < node.list.len();
            let is_at_other_server = |slot: usize| {
                let connection = &node.device.connections[slot];
                connection.arbiter != node.arbiter(connection.name)
            };
            let counts_other = node.device.ours().is_some_and(|device| {
                !device
                    .view()
                    .suffice(|slot| is_listed(slot) && !is_at_other_server(slot))
            });
            node.list != self.nodes[0].list || counts_other
        })
    }
}

/// Returns whether one of our nodes casts enough votes after a withdrawal without the token, and
/// votequorum has not counted them.
///
/// Old messages have then begun the wait for all nodes, and ended it without a new count.
fn has_uncounted_vote(node: &Node) -> bool {
    let votequorum = &node.votequorum;
    let own = votequorum.info(node.id);
    node.device_runs()
        && node.device.ours().is_some()
        && node.device.has_withdrawn_without_token
        && node.has_wait_for_all()
        && node.casts()
        && own.is_some_and(|info| info.total_votes >= info.quorum)
        && !votequorum.is_syncing()
        && !votequorum.is_quorate()
        && !votequorum.waits_for_all()
}
