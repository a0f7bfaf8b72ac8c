//! The vote that the proof upholds.

use super::{AGREED, Bench, NEXT_RING};
use crate::base::ServerIdentity::Known;
use crate::base::{Algorithm, Millis, Quorate, RingId, Vote};
use crate::client::Action;
use crate::client::guard::{Agreed, Wish};
use crate::client::tests::harness::{OTHER_RING, RING, config};
use crate::vote::Strategy;
use crate::wire::Message;

/// Returns a node that keeps the vote of a lost server, because its algorithm needs no lease.
fn without_lease() -> Bench {
    let mut bench = Bench::serving(1);
    bench.local.config.strategy = Strategy::of(Algorithm::Test);
    bench.guard.on_closed(0);
    assert_eq!(bench.at(60_000).poll(Wish::Cast), Some(true));
    bench
}

#[test]
fn vote_without_lease_ends_with_its_proof() {
    let mut bench = without_lease();
    bench.local.config.strategy = config().strategy;
    assert_eq!(bench.poll(Wish::Cast), Some(false));
}

#[test]
fn other_server_ends_unleased_vote() {
    for on_servers in [false, true] {
        let mut bench = without_lease();
        bench.local.set_agreed(Some(Agreed {
            on_servers,
            ..AGREED
        }));
        bench.connect(0, Known(6));
        assert_eq!(bench.poll(Wish::Cast), Some(!on_servers));
    }
}

/// The proof holds from about 30 s after the ring on, even with a shorter `sync_timeout`: the
/// absent node may have the usual one. The process is suspended until 60 s.
#[test]
fn late_proof_upholds_no_lease() {
    for (renewed_at, sync_timeout, is_kept) in [
        (0, 30_000, false),
        (30_000, 30_000, true),
        (10_000, 10_000, false),
    ] {
        let mut bench = together(3);
        bench.local.config.sync_timeout = Millis(sync_timeout);
        bench.enter(OTHER_RING, &[1]);
        for millis in [0, renewed_at / 3, renewed_at / 3 * 2, renewed_at] {
            for server in 0..3 {
                bench.at(millis).connect(server, Known(5));
                bench.guard.on_reply(server, Vote::Ack, OTHER_RING);
            }
            assert_eq!(bench.poll(Wish::Cast), Some(true));
            bench.notify(Quorate::Yes);
        }
        assert_eq!(bench.at(60_000).poll(Wish::Cast), Some(is_kept));
    }
}

/// Returns a node with `lms` and `wait_for_all` that has the grants for the ring of all nodes, and
/// has probed that ring.
fn together(servers: usize) -> Bench {
    let mut bench = Bench::with_servers(servers);
    bench.wait_for_all();
    for server in 0..servers {
        bench.guard.on_reply(server, Vote::Ack, RING);
    }
    assert_eq!(bench.poll(Wish::Cast), Some(true));
    assert!(bench.guard.probe_ring(bench.now, &bench.local));
    bench.guard.on_probe_delivered();
    bench
}

/// Returns a node that serves with `lms` and `wait_for_all`, in a ring of these members.
fn keeper(members: &[u32]) -> Bench {
    let mut bench = together(1);
    bench.enter(OTHER_RING, members);
    get_vote(&mut bench);
    assert_eq!(bench.poll(Wish::Cast), Some(true));
    bench.notify(Quorate::Yes);
    bench
}

fn get_vote(bench: &mut Bench) {
    bench.connect(0, Known(5));
    let ring = bench.local.membership.ring();
    bench.guard.on_reply(0, Vote::Ack, ring);
}

/// Renews the lease of the open connection, without a new grant.
fn renew_lease(bench: &mut Bench) {
    let request = bench.guard.request_echo(0, bench.now).unwrap();
    let Action::Send(Message::EchoRequest(echo)) = request.action() else {
        panic!("{request:?} is no echo request");
    };
    bench.guard.on_echo_reply(0, echo.seq().unwrap(), bench.now);
    bench.poll(Wish::NoPoll);
}

fn has_proof_at(millis: u64, bench: &mut Bench) -> bool {
    bench.at(millis).poll(Wish::NoPoll);
    bench.guard.proof().holds(&bench.local)
}

/// Lets the keeper renew its grant and its vote every 10 s, up to 30 s.
fn renew(bench: &mut Bench) {
    for millis in [10_000, 20_000, 30_000] {
        get_vote(bench.at(millis));
        assert_eq!(bench.poll(Wish::Cast), Some(true));
    }
}

#[test]
fn proof_waits_for_old_quorum_of_absent_node() {
    let mut bench = keeper(&[1]);
    let length = u64::from(bench.local.config.ring_time.0) + 30_000;
    renew(&mut bench);
    assert!(!has_proof_at(length * 102 / 100 - 1, &mut bench));
    assert!(has_proof_at(length * 102 / 100, &mut bench));
}

#[test]
fn withdrawal_ends_proof_only_with_absent_node() {
    let mut complete = keeper(&[1, 2]);
    assert_eq!(complete.poll(Wish::Withdraw), Some(false));
    assert!(has_proof_at(0, &mut complete));

    let mut alone = keeper(&[1]);
    assert_eq!(alone.poll(Wish::Withdraw), Some(false));
    renew(&mut alone);
    assert!(!has_proof_at(40_000, &mut alone));
}

#[test]
fn proof_needs_one_absent_node_that_waits() {
    for (nodes, all_wait_for_all, holds) in [(2, true, true), (3, true, false), (2, false, false)] {
        let mut bench = keeper(&[1]);
        renew(&mut bench);
        bench.configure_nodes(nodes, Some(5));
        bench.local.set_agreed(Some(Agreed {
            all_wait_for_all,
            ..AGREED
        }));
        assert_eq!(has_proof_at(40_000, &mut bench), holds);
    }
}

/// Returns a node that is alone without quorum, and has never served in that ring. An old message
/// has ended its wait.
fn with_lost_wait() -> Bench {
    let mut bench = keeper(&[1, 2]);
    bench.enter(NEXT_RING, &[1]);
    bench.poll(Wish::Withdraw);
    bench.notify(Quorate::No);
    bench.local.set_waiting_for_all(false);
    get_vote(&mut bench);
    bench
}

#[test]
fn node_with_lost_wait_casts_no_vote() {
    let mut bench = with_lost_wait();
    assert!(!bench.guard.can_use_vote(&bench.local));
    assert_eq!(bench.poll(Wish::Cast), None);
    bench.local.set_waiting_for_all(true);
    assert_eq!(bench.poll(Wish::Cast), Some(true));
    bench.local.set_waiting_for_all(false);
    assert_eq!(bench.poll(Wish::Cast), Some(true), "a cast vote stays");
}

#[test]
fn lost_wait_needs_lone_inquorate_node() {
    let changes: [fn(&mut Bench); 4] = [
        |bench| bench.enter(NEXT_RING, &[1, 2]),
        |bench| bench.notify(Quorate::Yes),
        |bench| bench.local.config.strategy = config().strategy,
        |bench| bench.local.set_agreed(None),
    ];
    for change in changes {
        let mut bench = with_lost_wait();
        assert!(bench.guard.proof().has_lost_wait(&bench.local));
        change(&mut bench);
        assert!(!bench.guard.proof().has_lost_wait(&bench.local));
    }
}

#[test]
fn node_that_has_served_may_serve_again() {
    let mut bench = keeper(&[1]);
    bench.poll(Wish::Withdraw);
    bench.notify(Quorate::No);
    bench.local.set_waiting_for_all(false);
    assert_eq!(bench.poll(Wish::Cast), Some(true));
}

fn may_end_wait(bench: &Bench) -> bool {
    bench
        .guard
        .cancel_wait_for_all(bench.now, &bench.local)
        .is_some()
}

/// Returns a lone node that has served, and has lost its vote and its quorum by `cause`.
fn after_loss(cause: fn(&mut Bench)) -> Bench {
    let mut bench = keeper(&[1]);
    cause(&mut bench);
    assert_eq!(bench.poll(Wish::Withdraw), Some(false));
    bench.notify(Quorate::No);
    bench
}

#[test]
fn regained_vote_ends_wait_for_all() {
    let mut bench = after_loss(|bench| _ = bench.at(12_000));
    assert!(bench.guard.can_use_vote(&bench.local));
    assert!(!may_end_wait(&bench));
    get_vote(&mut bench);
    assert_eq!(bench.poll(Wish::Cast), Some(true));
    assert!(may_end_wait(&bench));
}

#[test]
fn new_ring_waits_for_all() {
    let mut bench = after_loss(|bench| bench.enter(NEXT_RING, &[1]));
    assert!(!bench.guard.can_use_vote(&bench.local));
    get_vote(&mut bench);
    assert_eq!(bench.poll(Wish::Cast), Some(true));
    assert!(!may_end_wait(&bench));
}

/// Returns a daemon that has started in this ring, and has got an ACK.
fn started(members: &[u32], quorate: Quorate) -> Bench {
    let mut bench = Bench::new(1);
    bench.wait_for_all();
    bench.enter(OTHER_RING, members);
    bench.notify(quorate);
    get_vote(&mut bench);
    bench
}

#[test]
fn new_daemon_alone_waits_for_formed_ring() {
    let mut bench = started(&[1], Quorate::Yes);
    assert_eq!(bench.poll(Wish::Cast), None);
    bench.guard.on_group();
    assert_eq!(bench.poll(Wish::Cast), Some(true));
}

#[test]
fn new_daemon_trusts_other_quorum() {
    assert_eq!(started(&[1], Quorate::No).poll(Wish::Cast), Some(true));

    let mut only_node = started(&[1], Quorate::Yes);
    only_node.configure_nodes(1, Some(3));
    assert_eq!(only_node.poll(Wish::Cast), Some(true));

    let mut survivor = started(&[1, 2], Quorate::Yes);
    survivor.enter(NEXT_RING, &[1]);
    get_vote(&mut survivor);
    assert_eq!(survivor.poll(Wish::Cast), Some(true));
}

/// Each ring restarts the `sync_timeout` of votequorum, but the others do not see those rings.
#[test]
fn quorum_is_outdated_after_ring_upon_ring() {
    for (millis, has_formed, vote) in [
        (29_999, false, Some(true)),
        (30_000, false, None),
        (30_000, true, Some(true)),
    ] {
        let mut bench = keeper(&[1, 2]);
        bench.enter(NEXT_RING, &[1]);
        bench.guard.on_group();
        get_vote(bench.at(10_000));
        if has_formed {
            bench.notify(Quorate::Yes);
        }
        bench.at(20_000).enter(RingId::new(1, 16), &[1]);
        get_vote(bench.at(millis));
        assert_eq!(bench.poll(Wish::Cast), vote);
    }
}

#[test]
fn restored_vote_is_no_service() {
    let mut bench = with_lost_wait();
    bench.notify(Quorate::Yes);
    bench.notify(Quorate::No);
    assert_eq!(bench.poll(Wish::Cast), None);
}

/// A reload brings the key back while the absent node may still have its old quorum.
#[test]
fn late_wait_for_all_gives_no_proof() {
    let mut bench = Bench::with_servers(1);
    bench.enter(OTHER_RING, &[1]);
    get_vote(&mut bench);
    assert_eq!(bench.poll(Wish::Cast), Some(true));
    bench.notify(Quorate::Yes);
    bench.wait_for_all();
    bench.guard.on_closed(0);
    assert_eq!(bench.at(12_000).poll(Wish::Cast), Some(false));
}

/// The absent node may have served until this one gets the vote, 20 s after the split. So leases
/// must last beyond 50.6 s.
#[test]
fn proof_counts_from_late_first_vote() {
    for (last_renewal, is_kept) in [(39_400, false), (39_401, true)] {
        let mut bench = together(1);
        bench.enter(OTHER_RING, &[1]);
        renew_lease(bench.at(10_000));
        for millis in [20_000, 30_000, last_renewal] {
            bench.at(millis).connect(0, Known(5));
            get_vote(&mut bench);
            assert_eq!(bench.poll(Wish::Cast), Some(true));
            bench.notify(Quorate::Yes);
        }
        assert_eq!(bench.at(60_000).poll(Wish::Cast), Some(is_kept));
    }
}

/// Time without a vote proves nothing, however long it is.
#[test]
fn proof_does_not_grow_before_first_vote() {
    let mut bench = together(1);
    bench.enter(OTHER_RING, &[1]);
    bench.notify(Quorate::No);
    for millis in [10_000, 20_000, 30_000] {
        renew_lease(bench.at(millis));
    }
    assert!(!has_proof_at(40_000, &mut bench));
    get_vote(&mut bench);
    assert_eq!(bench.poll(Wish::Cast), Some(true));
    bench.notify(Quorate::Yes);
    assert_eq!(bench.at(60_000).poll(Wish::Cast), Some(false));
}

/// The daemon has hung for 100 s, and reads only then that its node is alone.
#[test]
fn vote_never_replaces_failed_withdrawal() {
    let mut bench = keeper(&[1, 2]);
    bench.at(100_000).enter(NEXT_RING, &[1]);
    assert_eq!(bench.poll(Wish::NoPoll), Some(false));
    bench.guard.on_busy(bench.now);
    get_vote(bench.at(101_000));
    assert_eq!(bench.poll(Wish::Cast), Some(false));
}

/// The absent node may have served in its present ring, and then no longer waits for all.
#[test]
fn proof_needs_no_gap_since_ring_of_all_nodes() {
    let histories: [(fn() -> Bench, bool); 3] = [
        (|| keeper(&[1]), true),
        (|| started(&[1], Quorate::No), false),
        (
            || {
                let mut bench = keeper(&[1]);
                bench.poll(Wish::Withdraw);
                bench
            },
            false,
        ),
    ];
    for (history, holds) in histories {
        let mut bench = history();
        bench.enter(NEXT_RING, &[1]);
        get_vote(&mut bench);
        assert_eq!(bench.poll(Wish::Cast), Some(true));
        bench.notify(Quorate::Yes);
        renew(&mut bench);
        assert_eq!(has_proof_at(40_000, &mut bench), holds);
    }
}

/// A reload forms no ring. A node that returns to the list may have served while it was out of it.
#[test]
fn proof_follows_node_list() {
    let mut bench = keeper(&[1, 2]);
    for (nodes, holds) in [(3, false), (2, true), (3, false)] {
        bench.configure_nodes(nodes, Some(5));
        bench.guard.on_node_list(&bench.local);
        assert_eq!(has_proof_at(0, &mut bench), holds);
    }
}

/// Returns whether a node gets a proof if it is now left alone, gets the vote, and renews it for
/// 30 s.
fn gets_proof_alone(bench: &mut Bench) -> bool {
    if bench.local.absent_nodes() == 0 {
        bench.enter(NEXT_RING, &[1]);
    }
    let start = bench.now.as_millis();
    for millis in [0, 10_000, 20_000, 30_000] {
        get_vote(bench.at(start + millis));
        assert_eq!(bench.poll(Wish::Cast), Some(true));
        bench.notify(Quorate::Yes);
    }
    has_proof_at(start + 40_000, bench)
}

/// Returns a node that has kept its vote beyond the lease in the ring of all nodes, and has a new
/// grant for that ring.
fn after_gap() -> Bench {
    let mut bench = together(1);
    assert_eq!(bench.at(25_000).poll(Wish::Cast), Some(true));
    assert!(!bench.guard.probe_ring(bench.now, &bench.local));
    get_vote(&mut bench);
    assert_eq!(bench.poll(Wish::Cast), Some(true));
    bench
}

/// The other node may have left the ring and served during the gap.
#[test]
fn proof_needs_probe_after_gap_in_leases() {
    assert!(gets_proof_alone(&mut together(1)));
    assert!(!gets_proof_alone(&mut after_gap()));
    for is_delivered in [false, true] {
        let mut bench = after_gap();
        assert!(bench.guard.probe_ring(bench.now, &bench.local));
        assert!(!bench.guard.probe_ring(bench.now, &bench.local));
        if is_delivered {
            bench.guard.on_probe_delivered();
        }
        assert_eq!(gets_proof_alone(&mut bench), is_delivered);
    }
}

#[test]
fn probe_ends_with_its_ring_or_its_leases() {
    let ends: [fn(&mut Bench); 2] = [
        |bench| bench.enter(OTHER_RING, &[1, 2]),
        |bench| {
            bench.at(40_000).poll(Wish::Cast);
            get_vote(bench);
        },
    ];
    for end in ends {
        let mut bench = after_gap();
        assert!(bench.guard.probe_ring(bench.now, &bench.local));
        end(&mut bench);
        bench.guard.on_probe_delivered();
        assert!(!gets_proof_alone(&mut bench));
    }
}

/// The node has reconnected and waits for the decision, so it withdraws nothing.
#[test]
fn gap_in_forming_ring_rules_out_proof() {
    for (decided_at, is_proved) in [(11_199, true), (11_200, false)] {
        let mut bench = together(1);
        bench.enter(OTHER_RING, &[1]);
        bench.at(5_000).connect(0, Known(5));
        bench.guard.on_report_answered(0);
        assert_eq!(bench.at(decided_at).poll(Wish::NoPoll), None);
        assert_eq!(gets_proof_alone(&mut bench), is_proved);
    }
}

/// The confirmation ends the grant at the server, although the node still waits under it.
#[test]
fn nack_for_old_ring_rules_out_proof() {
    let mut bench = together(1);
    bench.enter(OTHER_RING, &[1]);
    let _report = bench.report(0);
    assert!(bench.guard.on_push(0, Vote::Nack, RING, 7).is_some());
    assert!(!gets_proof_alone(&mut bench));
}

/// A C node may have its old quorum for that long, and would keep a vote that it got meanwhile.
#[test]
fn beside_c_node_only_long_service_ends_wait() {
    let length = (u64::from(config().ring_time.0) + 30_000) * 102 / 100;
    for (algorithm, served_until, ends_wait) in [
        (Algorithm::Lms, length - 1, false),
        (Algorithm::Lms, length, true),
        (Algorithm::TwoNodeLms, length - 1, false),
        (Algorithm::FfSplit, 30_000, true),
    ] {
        let mut bench = together(1);
        bench.local.config.strategy = Strategy::of(algorithm);
        bench.local.set_agreed(Some(Agreed {
            with_all_nodes: false,
            all_wait_for_all: false,
            ..AGREED
        }));
        bench.enter(OTHER_RING, &[1]);
        get_vote(&mut bench);
        bench.poll(Wish::Cast);
        bench.notify(Quorate::Yes);
        renew(&mut bench);
        get_vote(bench.at(served_until));
        assert_eq!(bench.poll(Wish::Cast), Some(true));
        assert_eq!(bench.poll(Wish::Withdraw), Some(false));
        bench.notify(Quorate::No);
        get_vote(bench.at(60_000));
        assert_eq!(bench.poll(Wish::Cast), Some(true));
        assert_eq!(may_end_wait(&bench), ends_wait, "{algorithm:?}");
    }
}
