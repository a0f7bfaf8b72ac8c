//! Context that the parts of a node share during one call.

use super::config::ClientConfig;
use super::event::Action;
use super::membership::{AbsentQuorum, Membership};
use super::notice::Notice;
use crate::base::{ConfiguredVotes, Millis, Quorate, Time, Vote, vote_times};
use crate::vote::WaitForAll;
use crate::wire::Message;

/// Facts about this node that its links, arbiters and voter read. Only the node changes them.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(super) struct Local {
    pub(super) config: ClientConfig,
    /// Votes in `config`.
    pub(super) votes: ConfiguredVotes,
    pub(super) membership: Membership,
    /// Random number of this process.
    pub(super) run: u64,
    /// `None` if this node takes no part in the agreement.
    pub(super) agreed: Option<Agreed>,
    /// Whether the node still waits for the others after `join`.
    pub(super) is_joining: bool,
}

/// Part of the agreement that concerns every link.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(super) struct Agreed {
    /// Longest heartbeat interval of all nodes.
    pub(super) longest_heartbeat: Millis,
    /// Whether the nodes have agreed on the servers that count.
    pub(super) on_servers: bool,
    /// Whether all configured nodes take part in that agreement. A C node does not.
    pub(super) with_all_nodes: bool,
    /// Whether all configured nodes have announced [`Local::waits_for_all`].
    pub(super) all_wait_for_all: bool,
}

impl Local {
    /// Whether only the servers of an agreement count. Otherwise every server under a configured name does.
    pub(super) fn has_agreed_servers(&self) -> bool {
        self.agreed.is_some_and(|agreed| agreed.on_servers)
    }

    /// Whether this node keeps its vote without a lease. No other rule allows that.
    ///
    /// With `lms`, the proof is that no other partition can become quorate:
    /// - This partition is quorate, and every configured node has announced that it [waits for all](Self::waits_for_all).
    /// - At most one node is absent. It [cannot be quorate without the vote](Self::withholds_vote).
    /// - This node has held the vote without a gap, and under leases until that node [must have lost its old quorum](Self::note_new_ring).
    /// - If an old message [ends its wait](Self::has_lost_wait), it casts no vote. Several absent nodes could end one another's
    ///   wait while their ring forms, and nothing would show that.
    ///
    /// The algorithm `test` needs no proof, because it gives every partition the vote.
    pub(super) fn keeps_vote(&self) -> bool {
        let is_proved = self.agreed.is_some_and(|agreed| agreed.all_wait_for_all)
            && self.absent_nodes() <= 1
            && self.membership.absent_quorum == AbsentQuorum::Lost;
        // The proof lags behind a change of votequorum until the end of the call.
        let wait_for_all = if is_proved {
            self.membership.running.wait_for_all
        } else {
            WaitForAll::No
        };
        let keeps_vote = self.algorithm_keeps_vote(wait_for_all);
        debug_assert!(
            !keeps_vote || self.may_keep_vote(),
            "step 4: the server hears of every vote that the node may keep"
        );
        keeps_vote
    }

    /// Records until when a node outside the new ring may be quorate, even if its daemon is dead.
    ///
    /// Its ring may begin later than this one, and then waits for `sync_timeout`. The rest is a margin for clock drift.
    pub(super) fn note_new_ring(&mut self, now: Time) {
        let config = &self.config;
        let is_awaited = config.wait_for_all == WaitForAll::Yes && self.absent_nodes() > 0;
        let length = config.ring_time.0.saturating_add(config.sync_timeout.0);
        let until = now.after(Millis(length.saturating_add(length / 50)));
        self.membership.absent_quorum = if is_awaited {
            AbsentQuorum::Until(until)
        } else {
            AbsentQuorum::Lost
        };
        self.membership.has_served = false;
    }

    pub(super) fn note_withdrawal(&mut self) {
        if self.absent_nodes() > 0 {
            self.membership.absent_quorum = AbsentQuorum::Unknown;
        }
    }

    fn absent_nodes(&self) -> usize {
        let configured = self.config.nodes.ids();
        configured
            .filter(|node| !self.membership.nodes.contains(*node))
            .count()
    }

    /// Whether this node is alone without quorum and no longer waits for all, although the others may [rely on that](Self::keeps_vote).
    ///
    /// Only an old message of corosync causes this. An administrator who cancels the wait either makes the node quorate, or
    /// votequorum begins to wait again. A node that has served in this ring may do so again, because the others have then
    /// had a gap in their vote.
    pub(super) fn has_lost_wait(&self) -> bool {
        let membership = &self.membership;
        let strategy = self.config.strategy;
        let may_others_keep_vote = self.waits_for_all()
            && strategy.vote_when_disconnected(Quorate::Yes, WaitForAll::Yes) == Vote::NoChange;
        may_others_keep_vote
            && membership.nodes.ids().count() == 1
            && membership.has_ended_wait
            && !membership.has_served
            && !membership.forming
            && membership.quorate == Quorate::No
    }

    /// Whether [`keeps_vote`](Self::keeps_vote) can become true before the next quorum notification.
    pub(super) fn may_keep_vote(&self) -> bool {
        self.algorithm_keeps_vote(self.membership.running.wait_for_all)
    }

    fn algorithm_keeps_vote(&self, wait_for_all: WaitForAll) -> bool {
        let (strategy, quorate) = (self.config.strategy, self.membership.quorate);
        strategy.vote_when_disconnected(quorate, wait_for_all) == Vote::NoChange
    }

    /// Whether this node needs all other nodes to become quorate, even with the vote. That must hold for the running
    /// votequorum, and for one that starts with the current corosync.conf.
    ///
    /// The node must also lose its old quorum while the server holds the vote back. With a dead daemon that takes `sync_timeout`.
    pub(super) fn waits_for_all(&self) -> bool {
        let running = self.membership.running;
        running.wait_for_all == WaitForAll::Yes
            && self.config.wait_for_all == WaitForAll::Yes
            && u64::from(self.config.sync_timeout.0) <= 3 * u64::from(self.config.timeout.0)
            && self.votes.waits_for_every_node()
            && u64::from(running.expected_votes) >= self.votes.expected_at_start()
    }

    /// Whether this node must not cast the vote, because the absent nodes could be quorate without it.
    ///
    /// No server can prevent their quorum. They may have restarted, and then expect fewer votes than this node. While this
    /// node is joining, it does not know what they count.
    pub(super) fn withholds_vote(&self) -> bool {
        self.is_joining || self.are_absent_quorate()
    }

    pub(super) fn are_absent_quorate(&self) -> bool {
        let members = &self.membership.nodes;
        self.membership.ring.is_some()
            && self.votes.are_absent_quorate(|node| members.contains(node))
    }

    /// Returns how long an absent node may still cast the vote after the last answer of its arbiter.
    pub(super) fn longest_vote(&self) -> Millis {
        match self.agreed {
            Some(agreed) if agreed.with_all_nodes => {
                vote_times::after_restart(agreed.longest_heartbeat)
            }
            // A node that has never announced itself may run the C program.
            Some(agreed) => vote_times::silent_c(agreed.longest_heartbeat),
            None => vote_times::silent_c(self.config.heartbeat),
        }
    }

    /// Whether the vote can make this partition quorate.
    pub(super) fn can_use_vote(&self) -> bool {
        !self.withholds_vote() && !self.has_lost_wait() && self.membership.can_use_vote(&self.votes)
    }

    /// Whether the members need the vote of the device to be quorate.
    pub(super) fn needs_device(&self) -> bool {
        self.membership.needs_device(&self.votes)
    }

    /// Whether applications on this node rely on a quorum that may depend on the vote.
    ///
    /// They hear of a loss only from the quorum notification. votequorum sends none without the token, or while a ring forms.
    pub(super) fn claims_quorum_by_vote(&self) -> bool {
        self.membership.quorate == Quorate::Yes && (self.membership.forming || self.needs_device())
    }

    /// Whether all configured nodes are members, and have enough votes without the device.
    ///
    /// Other rings wait for the servers even if they need no vote, until the lost nodes must have given up their old quorum.
    pub(super) fn needs_no_decision(&self) -> bool {
        !self.needs_device() && self.absent_nodes() == 0
    }

    /// Whether all configured nodes are members, and the partition is quorate without the device's vote.
    pub(super) fn is_quorate_without_device(&self) -> bool {
        let membership = &self.membership;
        !membership.forming && membership.quorate == Quorate::Yes && self.needs_no_decision()
    }
}

/// One call of the node: its time, and the resulting actions with the indexes of their servers.
pub(super) struct Turn<'a> {
    pub(super) now: Time,
    pub(super) local: &'a Local,
    /// Server that the next actions concern.
    pub(super) server: usize,
    pub(super) actions: &'a mut Actions,
}

pub(super) type Actions = Vec<(usize, Action)>;

impl<'a> Turn<'a> {
    pub(super) const fn new(now: Time, local: &'a Local, actions: &'a mut Actions) -> Self {
        Self {
            now,
            local,
            server: 0,
            actions,
        }
    }

    /// Returns the context for the link to this server.
    pub(super) const fn of(&mut self, server: usize) -> Turn<'_> {
        Turn {
            actions: self.actions,
            server,
            ..*self
        }
    }

    /// Whether an action of this call tells a server that the node has given up its grant.
    pub(super) fn tells_withdrawal(&self) -> bool {
        self.actions.iter().any(|(_, one)| one.tells_withdrawal())
    }

    pub(super) fn act(&mut self, action: Action) {
        self.actions.push((self.server, action));
    }

    pub(super) fn send(&mut self, message: Message) {
        self.act(Action::Send(message));
    }

    pub(super) fn tell(&mut self, notice: Notice) {
        self.act(Action::Tell(notice));
    }
}
