//! Conclusions of the guard from corosync.conf and votequorum.

use super::{AGREED, Bench, NEXT_RING};
use crate::base::{Millis, Quorate};
use crate::client::guard::Agreed;
use crate::vote::WaitForAll;

#[test]
fn wait_for_all_needs_every_condition() {
    let changes: [fn(&mut Bench); 5] = [
        |bench| bench.local.membership.running.wait_for_all = WaitForAll::No,
        |bench| bench.local.config.wait_for_all = WaitForAll::No,
        |bench| bench.local.config.sync_timeout = Millis(30_001),
        |bench| bench.configure_nodes(2, None),
        |bench| bench.local.membership.running.expected_votes = 2,
    ];
    for change in changes {
        let mut bench = Bench::with_servers(1);
        bench.wait_for_all();
        assert!(bench.local.waits_for_all());
        change(&mut bench);
        assert!(!bench.local.waits_for_all());
    }
}

#[test]
fn only_lms_with_wait_for_all_may_keep_vote() {
    let mut bench = Bench::with_servers(1);
    assert!(!bench.local.may_keep_vote());
    bench.wait_for_all();
    assert!(bench.local.may_keep_vote());
}

#[test]
fn absent_node_may_be_c_unless_it_has_agreed() {
    let mut local = Bench::new(1).local;
    for (with_all_nodes, longest) in [(true, 15_000), (false, 26_400)] {
        local.set_agreed(Some(Agreed {
            with_all_nodes,
            ..AGREED
        }));
        assert_eq!(local.longest_vote(), Millis(longest));
    }
}

#[test]
fn only_complete_ring_needs_no_decision() {
    let mut bench = Bench::with_servers(1);
    assert!(bench.local.is_quorate_without_device());
    bench.notify(Quorate::No);
    assert!(!bench.local.is_quorate_without_device());
    bench.notify(Quorate::Yes);
    bench.enter(NEXT_RING, &[1, 2]);
    assert!(bench.local.needs_no_decision());
    assert!(!bench.local.is_quorate_without_device());
    bench.configure_nodes(3, None);
    assert!(!bench.local.needs_no_decision());
}

#[test]
fn waiting_node_needs_all_votes() {
    let mut bench = Bench::serving(1);
    bench.notify(Quorate::No);
    bench.local.membership.running.wait_for_all = WaitForAll::Yes;
    // This ring has served, so it would end its wait. The next one has not.
    assert!(bench.guard.can_use_vote(&bench.local));
    bench.enter(NEXT_RING, &[1]);
    bench.notify(Quorate::No);
    bench.local.membership.running.wait_for_all = WaitForAll::No;
    assert!(bench.guard.can_use_vote(&bench.local));
    bench.local.membership.running.wait_for_all = WaitForAll::Yes;
    assert!(!bench.guard.can_use_vote(&bench.local));
    bench.local.set_waiting_for_all(false);
    assert!(bench.guard.can_use_vote(&bench.local));
    bench.enter(NEXT_RING, &[1]);
    assert!(!bench.guard.can_use_vote(&bench.local));
    bench.enter(NEXT_RING, &[1, 2]);
    assert!(bench.guard.can_use_vote(&bench.local));
}

#[test]
fn quorum_is_majority_of_expected_votes() {
    let mut local = Bench::serving(1).local;
    local.membership.running.expected_votes = 6;
    assert_eq!(local.membership.votes_and_quorum(&local.votes), (2, 4));
}
