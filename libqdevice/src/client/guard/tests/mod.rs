//! The guard by itself, with wishes that the node's policy never has.

mod facts;
mod grants;
mod left_vote;
mod messages;
mod open_names;
mod outbox;
mod withdrawal;
mod without_lease;

use super::{Agreed, Greeting, Guard, Lease, Local, Permit, Quorum, Report, Wish};
use crate::base::ServerIdentity::{self, Anonymous, Known, Unknown};
use crate::base::{Algorithm, Heuristics, Millis, NodeList, Quorate, RingId, Time, Vote};
use crate::client::Action;
use crate::client::tests::harness::{OTHER_RING, RING, config, confirmation, running_votes};
use crate::vote::{Strategy, WaitForAll};
use crate::wire::{Message, Relay};

const NEXT_RING: RingId = RingId::new(1, 12);
/// Its lease lasts 11.2 s, and allows polls for 1.2 s.
const HEARTBEAT: Millis = Millis(8_000);
const AGREED: Agreed = Agreed {
    longest_heartbeat: HEARTBEAT,
    on_servers: true,
    with_all_nodes: true,
    all_wait_for_all: true,
};

/// The guard of node 1 in a cluster of two nodes.
struct Bench {
    guard: Guard,
    local: Local,
    quorum: Quorum,
    now: Time,
}

impl Bench {
    /// Returns a daemon that has just started.
    fn new(count: usize) -> Self {
        let mut bench = Self {
            guard: Guard::default(),
            local: Local::new(config(), 3, 0),
            quorum: Quorum::new(vec![(0..count).map(Some).collect()], Vec::new()),
            now: Time::default(),
        };
        bench.local.set_running(running_votes(WaitForAll::No));
        for _ in 0..count {
            bench.guard.add_server(Unknown);
        }
        bench
    }

    /// Returns a node that is quorate with the other one, has voted against, and has reported that
    /// ring to all its servers.
    fn with_servers(count: usize) -> Self {
        let mut bench = Self::new(count);
        bench.enter(RING, &[1, 2]);
        bench.poll(Wish::Withdraw);
        bench.notify(Quorate::Yes);
        for server in 0..count {
            bench.connect(server, Known(5));
            bench.guard.on_report_answered(server);
        }
        bench
    }

    /// Returns a node that is alone, and quorate by the vote of all its servers.
    fn serving(count: usize) -> Self {
        let mut bench = Self::with_servers(count);
        bench.enter(OTHER_RING, &[1]);
        for server in 0..count {
            let _report = bench.report(server);
            bench.guard.on_reply(server, Vote::Ack, OTHER_RING);
        }
        assert_eq!(bench.poll(Wish::Cast), Some(true));
        bench.notify(Quorate::Yes);
        bench
    }

    fn greeting(&self, id: ServerIdentity) -> Greeting {
        Greeting {
            id,
            run: Some(9),
            has_leases: true,
            ring: self.local.membership.ring(),
            lease: Lease::new(HEARTBEAT, self.now),
            accepted_at: self.now,
        }
    }

    fn connect(&mut self, server: usize, id: ServerIdentity) {
        self.guard
            .on_accepted(server, self.greeting(id), &self.local);
    }

    fn report(&mut self, server: usize) -> Action {
        let report = Report {
            seq: 3,
            heuristics: Heuristics::Pass,
            mentions_grant: true,
        };
        let nodes = self.guard.report_nodes(server, 2, true, None, &self.local);
        assert!(Permit::is_needed_for(nodes.action()));
        let permit = self
            .guard
            .report_ring(server, report, self.now, &self.local);
        permit.unwrap().into_action().1
    }

    fn change_heartbeat(&mut self, heartbeat: Millis, seq: u32) {
        let permit = self
            .guard
            .change_heartbeat(0, heartbeat, seq, self.now, &self.local);
        let action = permit.unwrap().into_action().1;
        assert!(Permit::is_needed_for(&action));
        assert!(matches!(action, Action::Send(message) if message.seq() == Some(seq)));
    }

    /// Reloads corosync.conf with this many nodes.
    fn configure_nodes(&mut self, count: u32, expected_votes: Option<u32>) {
        self.local.config.nodes = NodeList::of_ids(1..=count);
        self.local.config.expected_votes = expected_votes;
        self.local.votes = self.local.config.configured_votes();
    }

    /// Changes to `lms`, and lets all nodes wait for all.
    fn wait_for_all(&mut self) {
        self.local.config.strategy = Strategy::of(Algorithm::Lms);
        self.local.config.wait_for_all = WaitForAll::Yes;
        self.configure_nodes(2, Some(3));
        self.local.set_running(running_votes(WaitForAll::Yes));
        self.local.set_agreed(Some(AGREED));
    }

    fn enter(&mut self, ring: RingId, members: &[u32]) {
        self.local
            .set_ring(ring, NodeList::of_ids(members.iter().copied()));
        self.guard.on_ring(self.now, &self.local);
    }

    fn notify(&mut self, quorate: Quorate) {
        self.local.set_quorum(quorate, NodeList::default());
        self.guard.on_quorum(&self.local);
    }

    fn at(&mut self, millis: u64) -> &mut Self {
        self.now = Time::from_millis(millis);
        self
    }

    /// Returns the vote of the poll, and the messages that the guard lets go.
    fn settle(&mut self, wish: Wish) -> (Option<bool>, Vec<Action>) {
        let settlement = self.guard.settle(wish, self.now, &self.local, &self.quorum);
        let vote = settlement.poll.map(|poll| {
            let Action::Cast { ring, vote } = *poll.action() else {
                panic!("{poll:?} is no poll");
            };
            assert_eq!(ring, self.local.membership.ring());
            vote
        });
        let messages = settlement.confirmations.into_iter();
        (
            vote,
            messages.map(|permit| permit.into_action().1).collect(),
        )
    }

    fn poll(&mut self, wish: Wish) -> Option<bool> {
        self.settle(wish).0
    }

    fn push_nack(&mut self, server: usize) {
        let ring = self.local.membership.ring();
        assert_eq!(self.guard.on_push(server, Vote::Nack, ring, 7), None);
    }

    fn deadline(&self) -> Option<u64> {
        self.guard.next_deadline().map(Time::as_millis)
    }
}

fn confirmed() -> Vec<Action> {
    vec![Action::Confirm(confirmation(7))]
}
