//! Which grants allow a poll in favour.

use super::*;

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
