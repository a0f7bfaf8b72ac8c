//! When a node gives back the votes of too few servers.

use super::servers::{decide, node_with_three_servers};
use crate::base::{Heuristics, Quorate, RingId, ServerIdentity, Time, Vote};
use crate::client::arbiters::{ReturnPlan, Servers};
use crate::client::call::context::Shared;
use crate::client::call::output::Output;
use crate::client::call::timers::{Timer, Timers};
use crate::client::guard::Quorum;
use crate::client::guard::Report;
use crate::client::link::ServerLink;

/// The plan of a node without quorum, with the parts that it reads.
struct Planner {
    plan: ReturnPlan,
    shared: Shared,
    quorum: Quorum,
    servers: Servers,
}

const fn at(millis: u64) -> Time {
    Time::from_millis(millis)
}

impl Planner {
    /// The first of three servers has sent this vote, and the others NACK.
    fn after(first: Vote) -> Self {
        let mut node = node_with_three_servers();
        for (server, vote) in [first, Vote::Nack, Vote::Nack].into_iter().enumerate() {
            decide(&mut node, server, vote);
        }
        let view = node.view();
        Self {
            plan: ReturnPlan::default(),
            shared: Shared {
                timers: Timers::default(),
                ..node.shared().clone()
            },
            quorum: view.quorum,
            servers: view.servers.clone(),
        }
    }

    /// Returns the time of the return.
    fn update(&mut self, now: u64) -> Option<u64> {
        let output = &mut Output::default();
        let turn = &mut self.shared.turn(at(now), output);
        self.plan.update(&self.quorum, &mut self.servers, turn);
        self.due().map(Time::as_millis)
    }

    const fn due(&self) -> Option<Time> {
        self.shared.timers.get(Timer::ReturnVotes)
    }

    /// Gives the vote back. Returns the time of that, and the milliseconds until the link connects
    /// again.
    fn give_back(&mut self, is_settled: bool) -> (u64, u64) {
        let due = self.update(0).unwrap();
        let output = &mut Output::default();
        let turn = &mut self.shared.turn(at(due), output);
        self.plan
            .on_timeout(is_settled, &self.quorum, &mut self.servers, turn);
        (due, self.servers[0].next_deadline().unwrap().since(at(due)))
    }
}

#[test]
fn only_useless_vote_is_returned() {
    assert_eq!(Planner::after(Vote::Nack).update(0), None);
    let mut planner = Planner::after(Vote::Ack);
    let mut forming = Planner::after(Vote::Ack);
    forming.shared.guard.on_ring(at(0), &forming.shared.local);
    assert_eq!(forming.update(0), None);
    let due = planner.update(0).unwrap();
    assert_eq!(planner.update(due - 1), Some(due));
    assert_eq!(planner.update(0), Some(due));
    planner.shared.local.membership.quorate = Quorate::Yes;
    assert_eq!(planner.update(0), None);
}

#[test]
fn returns_are_10_to_20_s_apart_and_5_s_ahead() {
    let (mut planner, mut last) = (Planner::after(Vote::Ack), 0);
    let mut next_after = |now| {
        planner
            .plan
            .restart(&mut planner.shared.turn(at(0), &mut Output::default()));
        planner.update(now).unwrap()
    };
    for _ in 0..10 {
        let due = next_after(u64::saturating_sub(last, 5_000));
        assert!(
            (10_000..20_000).contains(&(due - last)),
            "{due} after {last}"
        );
        assert_eq!(next_after(due - 5_001), due);
        last = due;
    }
}

#[test]
fn partitions_return_at_different_times() {
    let due = |node, seq| {
        let mut planner = Planner::after(Vote::Ack);
        let ring = RingId::new(node, seq);
        let Shared { local, guard, .. } = &mut planner.shared;
        local.membership.ring = Some(ring);
        let report = Report {
            seq: 3,
            heuristics: Heuristics::Undefined,
            mentions_grant: false,
        };
        assert!(
            guard
                .report_ring(0, report, Time::default(), local)
                .is_some()
        );
        guard.on_reply(0, Vote::Ack, ring);
        planner.update(0).unwrap()
    };
    for seq in 1..20 {
        assert_ne!(due(1, seq), due(2, seq), "{seq}");
    }
}

#[test]
fn new_vote_cancels_return_unless_it_is_near() {
    for (ahead, stays) in [(1_499, true), (1_500, true), (1_501, false)] {
        let mut planner = Planner::after(Vote::Ack);
        let due = planner.update(0).unwrap();
        planner
            .plan
            .on_vote(&mut planner.shared.turn(at(due - ahead), &mut Output::default()));
        assert_eq!(planner.due(), stays.then_some(at(due)));
    }
}

#[test]
fn node_stays_away_until_it_reaches_a_majority() {
    assert_eq!(Planner::after(Vote::Ack).give_back(true).1, 3_000);
    let with_one_server = || {
        let mut planner = Planner::after(Vote::Ack);
        for server in [1, 2] {
            planner.servers[server] = ServerLink::new("lost", ServerIdentity::Unknown, 0);
        }
        planner
    };
    assert_eq!(with_one_server().give_back(false).1, 3_000);
    let mut planner = with_one_server();
    let (now, pause) = planner.give_back(true);
    assert_eq!(pause, 600_000);
    planner.servers[1] = Planner::after(Vote::Ack).servers[1].clone();
    planner.update(now);
    assert_eq!(planner.servers[0].next_deadline(), Some(at(now + 100)));
}
