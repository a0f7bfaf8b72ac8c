//! The guard by itself, with wishes that the node's policy never has.

mod facts;
mod left_vote;
mod messages;
mod open_names;
mod outbox;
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

    /// Returns a node that is quorate with the other one, has voted against, and has reported that ring to all its servers.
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

#[test]
fn no_vote_without_grant() {
    assert_eq!(Bench::with_servers(1).poll(Wish::Cast), None);
}

#[test]
fn ack_for_unreported_ring_is_no_grant() {
    let mut bench = Bench::with_servers(1);
    bench.enter(OTHER_RING, &[1]);
    bench.guard.on_reply(0, Vote::Ack, OTHER_RING);
    assert_eq!(bench.poll(Wish::Cast), None);
}

#[test]
fn grant_holds_for_its_ring_only() {
    let mut bench = Bench::serving(1);
    bench.enter(NEXT_RING, &[1]);
    assert_eq!(bench.poll(Wish::Cast), None);
}

#[test]
fn vote_is_cast_only_while_lease_outlasts_it() {
    let mut bench = Bench::serving(1);
    assert_eq!(bench.at(1_200).poll(Wish::Cast), Some(true));
    assert_eq!(bench.at(1_201).poll(Wish::Cast), None);
}

#[test]
fn vote_is_withdrawn_when_lease_ends() {
    for is_closed in [false, true] {
        let mut bench = Bench::serving(1);
        if is_closed {
            bench.guard.on_closed(0);
        }
        assert_eq!(bench.deadline(), Some(11_200));
        assert_eq!(bench.at(11_199).poll(Wish::NoPoll), None);
        assert_eq!(bench.at(11_200).poll(Wish::Cast), Some(false));
        assert_eq!(bench.deadline(), None);
    }
}

#[test]
fn new_connection_does_not_renew_old_grant() {
    let mut bench = Bench::serving(1);
    bench.guard.on_closed(0);
    bench.at(5_000).connect(0, Known(5));
    bench.guard.on_report_answered(0);
    assert_eq!(bench.poll(Wish::Cast), None);
    assert_eq!(bench.at(11_200).poll(Wish::Cast), Some(false));
}

#[test]
fn grant_of_c_server_ends_with_connection() {
    let mut bench = Bench::serving(1);
    let greeting = Greeting {
        has_leases: false,
        ..bench.greeting(Known(5))
    };
    bench.guard.on_accepted(0, greeting, &bench.local);
    assert_eq!(bench.poll(Wish::Cast), Some(false), "it ignores old leases");
    bench.guard.on_reply(0, Vote::Ack, OTHER_RING);
    assert_eq!(bench.poll(Wish::Cast), Some(true));
    bench.guard.on_closed(0);
    assert_eq!(bench.poll(Wish::Cast), Some(false));
}

#[test]
fn kept_grant_does_not_count_for_other_server() {
    for (id, is_kept) in [(Known(5), true), (Known(6), false), (Anonymous, false)] {
        let mut bench = Bench::serving(1);
        bench.connect(0, id);
        assert_eq!(bench.poll(Wish::Cast), Some(is_kept), "id {id:?}");

        let mut bench = Bench::serving(1);
        bench.guard.on_identity(0, Known(5), &bench.local);
        bench.connect(0, Known(5));
        bench.guard.on_identity(0, id, &bench.local);
        assert_eq!(bench.poll(Wish::Cast), Some(is_kept), "identity {id:?}");
    }
}

#[test]
fn id_follows_new_certificates() {
    let mut bench = Bench::serving(1);
    bench.guard.on_identity(0, Known(5), &bench.local);
    bench.guard.on_identity(0, Known(6), &bench.local);
    bench.connect(0, Known(6));
    assert_eq!(bench.poll(Wish::Cast), Some(true));
}

#[test]
fn short_lease_rarely_allows_needed_vote() {
    let mut bench = Bench::serving(1);
    bench.at(1).change_heartbeat(Millis(2_000), 1);
    bench.guard.on_heartbeat_accepted(0, Some(1));
    assert!(
        !bench
            .guard
            .grant(0)
            .connection_lease()
            .unwrap()
            .is_changing()
    );
    assert_eq!(bench.at(1).poll(Wish::Cast), None);
    bench.change_heartbeat(HEARTBEAT, 2);
    assert_eq!(bench.poll(Wish::Cast), None);
    assert!(bench.guard.on_heartbeat_refused(0, Some(2)));
    assert_eq!(bench.poll(Wish::Cast), Some(true));
    bench.guard.on_closed(0);
    assert_eq!(bench.poll(Wish::Cast), None);
    bench.local.membership.nodes = NodeList::of_ids([1, 2]);
    assert_eq!(bench.poll(Wish::Cast), Some(true));
}

/// votequorum expects the votes of the nodes and the device only when their ring has formed.
#[test]
fn short_lease_needs_lasting_quorum() {
    for (device_votes, vote) in [(1, Some(true)), (2, None)] {
        let mut bench = Bench::with_servers(1);
        bench.local.config.device_votes = Some(device_votes);
        bench.configure_nodes(3, None);
        bench.guard.on_reply(0, Vote::Ack, RING);
        bench.at(1).change_heartbeat(Millis(2_000), 1);
        assert_eq!(bench.poll(Wish::Cast), vote, "{device_votes}");
    }
}

#[test]
fn paused_grant_covers_only_last_poll() {
    let mut bench = Bench::serving(1);
    bench.guard.on_reply(0, Vote::WaitForReply, OTHER_RING);
    assert_eq!(bench.poll(Wish::Cast), None);
    bench.guard.give_up(0);
    assert_eq!(bench.poll(Wish::Cast), Some(false));
}

#[test]
fn vote_needs_majority_of_servers() {
    let mut bench = Bench::serving(3);
    bench.push_nack(0);
    assert_eq!(bench.settle(Wish::NoPoll), (None, confirmed()));
    bench.push_nack(1);
    assert_eq!(bench.settle(Wish::Cast), (Some(false), vec![]));
}

#[test]
fn server_counts_once_in_a_set() {
    let quorum = Quorum::new(vec![vec![Some(0), Some(0), Some(1)]], Vec::new());
    assert_eq!(quorum.tally(|server| server == 0), (1, 3));
}

#[test]
fn tally_names_set_with_fewest_to_spare() {
    let sets = vec![(0..5).map(Some).collect(), vec![Some(0), Some(1), Some(5)]];
    let quorum = Quorum::new(sets, Vec::new());
    assert_eq!(quorum.tally(|server| server < 2), (2, 5));
    assert_eq!(quorum.tally(|server| server < 5), (2, 3));
    assert_eq!(quorum.tally(|server| server != 2 && server != 3), (3, 5));
    let sets = vec![(0..3).map(Some).collect(), (2..6).map(Some).collect()];
    let quorum = Quorum::new(sets, Vec::new());
    assert_eq!(quorum.tally(|server| (1..4).contains(&server)), (2, 4));
}

#[test]
fn nack_is_confirmed_after_count() {
    let mut bench = Bench::serving(1);
    bench.push_nack(0);
    assert_eq!(bench.settle(Wish::Cast), (Some(false), vec![]));
    bench.notify(Quorate::No);
    assert_eq!(bench.settle(Wish::NoPoll), (None, confirmed()));
}

#[test]
fn ack_in_reply_replaces_held_confirmation() {
    let mut bench = Bench::serving(1);
    bench.push_nack(0);
    bench.poll(Wish::NoPoll);
    bench.guard.on_reply(0, Vote::Ack, OTHER_RING);
    assert_eq!(bench.settle(Wish::Cast), (Some(true), vec![]));
}

#[test]
fn nack_for_earlier_report_is_confirmed_at_once() {
    let mut bench = Bench::serving(1);
    bench.enter(NEXT_RING, &[1]);
    let _report = bench.report(0);
    let permit = bench.guard.on_push(0, Vote::Nack, OTHER_RING, 7).unwrap();
    assert_eq!(permit.into_action(), (0, Action::Send(confirmation(7))));
    assert_eq!(bench.poll(Wish::Cast), None);
}

#[test]
fn nack_for_earlier_report_ends_current_grant() {
    let mut bench = Bench::serving(1);
    assert_eq!(bench.guard.on_push(0, Vote::Nack, RING, 7), None);
    assert_eq!(bench.settle(Wish::Cast), (Some(false), vec![]));
}

#[test]
fn failed_withdrawal_holds_announcements_back() {
    let mut bench = Bench::serving(1);
    let announcement = vec![Action::Confirm(Message::Relay(Relay::default()))];
    bench.guard.give_up(0);
    bench.guard.announce(0, Relay::default());
    assert_eq!(
        bench.settle(Wish::NoPoll),
        (Some(false), announcement.clone())
    );
    bench.guard.on_busy(bench.now);
    assert_eq!(bench.at(99).settle(Wish::NoPoll), (None, vec![]));
    assert_eq!(bench.deadline(), Some(100));
    assert_eq!(
        bench.at(100).settle(Wish::NoPoll),
        (Some(false), announcement)
    );
}

#[test]
fn goodbye_repeats_failed_poll() {
    let mut bench = Bench::serving(1);
    bench.guard.on_busy(bench.now);
    let goodbye = bench.guard.say_goodbye(0, 7).unwrap();
    assert!(Permit::is_needed_for(goodbye.action()));
    assert_eq!(bench.poll(Wish::Cast), Some(false));
}

#[test]
fn forming_ring_waits_until_lease_ends() {
    let mut bench = Bench::serving(1);
    bench.enter(NEXT_RING, &[1]);
    bench.guard.on_closed(0);
    assert_eq!(bench.at(11_199).poll(Wish::NoPoll), None);
    assert_eq!(bench.at(11_200).poll(Wish::NoPoll), Some(false));
}

#[test]
fn forming_ring_needs_waiting_server() {
    let mut undecided = Bench::with_servers(1);
    let mut released = Bench::with_servers(1);
    released.push_nack(0);
    assert_eq!(released.settle(Wish::NoPoll).1, confirmed());
    let mut unaware = Bench::with_servers(1);
    unaware.guard.give_up(0);
    unaware.guard.on_closed(0);
    unaware.guard.give_up(0);
    unaware.connect(0, Known(5));
    let mut overtaken = Bench::with_servers(1);
    overtaken.enter(OTHER_RING, &[1, 2]);
    overtaken.poll(Wish::Withdraw);
    overtaken.notify(Quorate::Yes);
    let polls = [&mut undecided, &mut released, &mut unaware, &mut overtaken].map(|bench| {
        bench.enter(NEXT_RING, &[1]);
        bench.poll(Wish::NoPoll)
    });
    assert_eq!(polls, [None, Some(false), Some(false), Some(false)]);
}

#[test]
fn release_ends_grant_under_other_name() {
    let outside_set = Quorum::new(vec![vec![Some(0)]], Vec::new());
    let named_twice = Quorum::new(vec![vec![Some(0), Some(1), Some(2)]], vec![(1, 0)]);
    let together = Quorum::new(vec![vec![Some(0), Some(1), Some(2)]], Vec::new());
    for (quorum, identity, is_kept) in [
        (&outside_set, Known(5), false),
        (&outside_set, Anonymous, false),
        (&outside_set, Known(6), true),
        (&named_twice, Known(5), false),
        (&together, Known(5), true),
    ] {
        let mut bench = Bench::serving(3);
        bench.quorum = quorum.clone();
        bench.guard.on_identity(0, Known(5), &bench.local);
        bench.guard.on_identity(1, identity, &bench.local);
        bench.guard.on_closed(0);
        bench.push_nack(1);
        bench.poll(Wish::NoPoll);
        assert_eq!(
            bench.guard.grant(0).is_held(),
            is_kept,
            "{quorum:?} {identity:?}"
        );
    }
}

#[test]
fn grant_moves_only_within_one_process() {
    for (run, is_closed, is_moved) in [(9, true, true), (10, true, false), (9, false, false)] {
        let mut bench = Bench::serving(1);
        bench.guard.add_server(Unknown);
        if is_closed {
            bench.guard.on_closed(0);
        }
        bench.guard.on_other_name(0, 1, run);
        let held = [0, 1].map(|server| bench.guard.grant(server).is_held());
        assert_eq!(held, [!is_moved, is_moved]);
    }
}

#[test]
fn forced_vote_waits_and_ends_with_ring() {
    let mut bench = Bench::with_servers(1);
    let starts_at = bench.guard.force(bench.now, &bench.local).as_millis();
    assert_eq!(bench.guard.forced_from(), Some(Time::from_millis(26_400)));
    assert_eq!(bench.at(starts_at - 1).poll(Wish::Cast), None);
    assert_eq!(
        bench.guard.cancel_wait_for_all(bench.now, &bench.local),
        None
    );
    assert_eq!(bench.at(starts_at).poll(Wish::Cast), Some(true));
    assert!(
        bench
            .guard
            .cancel_wait_for_all(bench.now, &bench.local)
            .is_some()
    );
    assert_eq!(bench.poll(Wish::NoPoll), None);
    bench.enter(OTHER_RING, &[1, 2]);
    assert_eq!(bench.poll(Wish::Cast), None);
}

#[test]
fn nack_ends_forced_vote() {
    let mut bench = Bench::with_servers(1);
    let starts_at = bench.guard.force(bench.now, &bench.local).as_millis();
    assert_eq!(bench.at(starts_at).poll(Wish::Cast), Some(true));
    bench.connect(0, Known(5));
    bench.push_nack(0);
    assert_eq!(bench.settle(Wish::Cast), (Some(false), confirmed()));
}

#[test]
fn joining_node_never_polls() {
    let mut bench = Bench::serving(1);
    bench.local.is_joining = true;
    bench.push_nack(0);
    assert_eq!(bench.settle(Wish::Withdraw), (None, confirmed()));
}

#[test]
fn ack_after_goodbye_is_no_grant() {
    let mut bench = Bench::serving(1);
    let _goodbye = bench.guard.say_goodbye(0, 7);
    bench.guard.on_reply(0, Vote::Ack, OTHER_RING);
    assert_eq!(bench.poll(Wish::Cast), Some(false));
}

#[test]
fn restored_vote_is_withdrawn_again() {
    let mut bench = Bench::serving(1);
    bench.guard.give_up(0);
    assert_eq!(bench.poll(Wish::NoPoll), Some(false));
    bench.notify(Quorate::No);
    assert_eq!(bench.poll(Wish::NoPoll), None);
    bench.notify(Quorate::Yes);
    assert_eq!(bench.poll(Wish::NoPoll), Some(false));
    assert_eq!(bench.poll(Wish::NoPoll), None);
}

#[test]
fn nack_after_goodbye_is_not_confirmed() {
    let mut bench = Bench::serving(1);
    let _goodbye = bench.guard.say_goodbye(0, 7);
    bench.push_nack(0);
    assert_eq!(bench.settle(Wish::NoPoll), (Some(false), vec![]));
}

#[test]
fn stuck_ring_withdraws_before_it_confirms() {
    let mut bench = Bench::serving(1);
    bench.enter(NEXT_RING, &[1]);
    bench.at(10_000).connect(0, Known(5));
    bench.guard.on_reply(0, Vote::Ack, NEXT_RING);
    bench.push_nack(0);
    assert_eq!(bench.at(19_999).settle(Wish::NoPoll), (None, vec![]));
    assert_eq!(
        bench.at(20_000).settle(Wish::NoPoll),
        (Some(false), confirmed())
    );
}

/// The ring has formed before the first report, which therefore tells the server of its quorum.
#[test]
fn forming_ring_waits_after_late_first_report() {
    let mut bench = Bench::with_servers(1);
    bench.guard.on_closed(0);
    bench.guard.give_up(0);
    bench.connect(0, Known(5));
    bench.enter(OTHER_RING, &[1, 2]);
    assert_eq!(bench.poll(Wish::Withdraw), Some(false));
    bench.notify(Quorate::Yes);
    bench.guard.on_report_answered(0);
    bench.enter(NEXT_RING, &[1]);
    assert_eq!(bench.poll(Wish::NoPoll), None);
}

#[test]
fn vote_is_not_cast_in_next_ring() {
    let mut bench = Bench::serving(1);
    assert_eq!(bench.guard.polls().cast_at(), Some(bench.now));
    bench.enter(NEXT_RING, &[1]);
    assert_eq!(bench.guard.polls().cast_at(), None);
}

#[test]
fn withdrawal_in_formed_ring_releases_no_server() {
    let mut bench = Bench::with_servers(1);
    assert_eq!(bench.poll(Wish::Withdraw), Some(false));
    assert!(bench.guard.grant(0).waits());
}

#[test]
fn unaware_server_does_not_wait_for_lease() {
    let mut bench = Bench::with_servers(1);
    bench.guard.add_server(Unknown);
    bench.connect(1, Known(6));
    bench.guard.on_closed(0);
    bench.guard.on_closed(1);
    assert!(bench.guard.grant(0).waits());
    assert!(!bench.guard.grant(1).waits());
}

#[test]
fn no_vote_beside_quorate_absent_nodes() {
    let mut bench = Bench::serving(1);
    bench.configure_nodes(3, None);
    assert!(!bench.guard.can_use_vote(&bench.local));
    assert_eq!(bench.poll(Wish::Cast), Some(false));
}
