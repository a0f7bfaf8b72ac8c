//! A server may have seen the end of a connection that is still open for the node, and accept the
//! node under another name.

use super::*;

/// Returns a node that serves by server 0. At 100 ms, a link that does not count is accepted by a
/// server with this identity.
fn with_second_link(identity: ServerIdentity) -> Bench {
    let mut bench = Bench::serving(1);
    bench.guard.on_identity(0, Known(5), &bench.local);
    bench.guard.add_server(Unknown);
    bench.at(100).connect(1, identity);
    bench.guard.on_identity(1, identity, &bench.local);
    bench
}

/// Lets server 0 answer a request that is sent at this time.
fn echo(bench: &mut Bench, sent: u64) {
    let now = bench.at(sent).now;
    let request = bench.guard.request_echo(0, now).unwrap().into_action().1;
    let Action::Send(message) = request else {
        panic!("{request:?} is no message");
    };
    let seq = message.seq().unwrap();
    assert_eq!(bench.guard.on_echo_reply(0, seq, now), Some(0));
}

#[test]
fn confirmation_waits_for_other_name() {
    let mut bench = with_second_link(Known(5));
    bench.push_nack(1);
    assert_eq!(bench.settle(Wish::NoPoll), (None, Vec::new()));
    echo(&mut bench, 100);
    assert_eq!(bench.settle(Wish::NoPoll), (None, Vec::new()));
    echo(&mut bench, 101);
    assert_eq!(bench.settle(Wish::Cast), (Some(true), confirmed()));
}

/// The name of the grant may now lead to another server, which has not shown its identity yet.
#[test]
fn confirmation_waits_for_kept_grant() {
    let mut bench = with_second_link(Known(5));
    bench.at(200).connect(0, Known(5));
    bench.push_nack(1);
    assert_eq!(bench.settle(Wish::NoPoll), (None, Vec::new()));
    bench.guard.on_reply(0, Vote::Ack, OTHER_RING);
    assert_eq!(bench.settle(Wish::Cast), (Some(true), confirmed()));
}

#[test]
fn closed_name_withdraws_vote_first() {
    let mut bench = with_second_link(Known(5));
    bench.push_nack(1);
    assert_eq!(bench.settle(Wish::NoPoll), (None, Vec::new()));
    bench.guard.on_closed(0);
    assert_eq!(bench.settle(Wish::Cast), (Some(false), Vec::new()));
    bench.notify(Quorate::No);
    assert_eq!(bench.settle(Wish::Cast), (None, confirmed()));
}

#[test]
fn nack_for_old_ring_ends_grant_of_closed_name() {
    let mut bench = with_second_link(Known(5));
    bench.guard.on_closed(0);
    assert_eq!(bench.guard.on_push(1, Vote::Nack, RING, 7), None);
    assert_eq!(bench.settle(Wish::Cast), (Some(false), Vec::new()));
}

/// The ACK under the other name may still be on its way.
#[test]
fn release_waits_for_open_name_without_grant() {
    let mut bench = with_second_link(Known(5));
    bench.guard.give_up(0);
    assert_eq!(bench.poll(Wish::NoPoll), Some(false));
    bench.notify(Quorate::No);
    bench.push_nack(1);
    assert_eq!(bench.settle(Wish::NoPoll), (None, Vec::new()));
    assert_eq!(bench.guard.clone().say_goodbye(1, 8), None);
    bench.guard.on_closed(0);
    assert_eq!(bench.settle(Wish::NoPoll), (None, confirmed()));
}

/// The server may have loaded other certificates since it has given the grant.
#[test]
fn other_identity_does_not_end_the_wait() {
    let mut bench = with_second_link(Known(6));
    bench.guard.on_closed(0);
    bench.push_nack(1);
    assert_eq!(bench.settle(Wish::Cast), (Some(true), Vec::new()));
    assert_eq!(
        bench.at(11_200).settle(Wish::Cast),
        (Some(false), Vec::new())
    );
    bench.notify(Quorate::No);
    assert_eq!(bench.settle(Wish::Cast), (None, confirmed()));
}

#[test]
fn no_goodbye_before_other_name_answers() {
    for (sent, says_goodbye) in [(100, false), (101, true)] {
        let mut bench = with_second_link(Known(6));
        echo(&mut bench, sent);
        // The node records the end of a connection before it writes the last message.
        bench.guard.on_closed(1);
        assert_eq!(bench.guard.say_goodbye(1, 7).is_some(), says_goodbye);
        assert_eq!(bench.poll(Wish::Cast), Some(true));
    }
}

#[test]
fn links_of_one_set_are_different_servers() {
    for (other_names, says_goodbye) in [(vec![], true), (vec![(1, 0)], false)] {
        let mut bench = with_second_link(Known(5));
        bench.quorum = Quorum::new(vec![vec![Some(0), Some(1)]], other_names);
        bench.poll(Wish::NoPoll);
        assert_eq!(bench.guard.say_goodbye(1, 7).is_some(), says_goodbye);
    }
}

#[test]
fn old_nack_waits_for_failed_withdrawal() {
    let mut bench = with_second_link(Known(5));
    bench.guard.on_closed(0);
    bench.guard.give_up(0);
    assert_eq!(bench.poll(Wish::NoPoll), Some(false));
    bench.guard.on_busy(bench.now);
    assert_eq!(bench.guard.on_push(1, Vote::Nack, RING, 7), None);
    assert_eq!(bench.poll(Wish::NoPoll), Some(false));
}
