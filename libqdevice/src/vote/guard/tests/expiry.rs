//! When the grant of a disconnected node expires.

use super::*;
use crate::base::{Change, vote_times};
use crate::vote::guard::VoteExpiry;

/// Time of the disconnect. The last message has arrived at time 0.
const NOW: Time = at(1_000);

const CONTACT: Contact = Contact {
    heartbeat: HEARTBEAT,
    last_heard: at(0),
};

fn millis(until: Option<Until>) -> Option<(u64, u64)> {
    until.map(|until| (until.moved.as_millis(), until.apart.as_millis()))
}

/// Returns the expiries `moved` and `apart` of a quorate client.
fn until(expiry: VoteExpiry, end: ConnectionEnd) -> Option<(u64, u64)> {
    millis(expiry.after_disconnect(NOW, end, CONTACT, Some(Quorate::Yes)))
}

/// Returns a client with a lease in a ring of this size. Its corosync may need 3.3 s to count a
/// withdrawal.
fn leased_in_ring(size: usize) -> VoteExpiry {
    let mut expiry = VoteExpiry::new(ClientKind::Leased, HEARTBEAT);
    expiry.on_ring(size, Some(Millis(3_000)));
    expiry.on_ring(size, None);
    expiry
}

#[test]
fn depends_on_client_and_end_of_connection() {
    let never = 1_000 + u64::from(u32::MAX);
    for (kind, closed, broken) in [
        (ClientKind::Leased, (1_000, 12_000), (12_000, 12_000)),
        (ClientKind::C, (1_000, 11_400), (18_400, 26_400)),
        (ClientKind::CWithTwoNodeLms, (1_000, never), (1_000, never)),
    ] {
        let expiry = VoteExpiry::new(kind, HEARTBEAT);
        assert_eq!(until(expiry, ConnectionEnd::Closed), Some(closed));
        assert_eq!(until(expiry, ConnectionEnd::Broken), Some(broken));
    }
}

#[test]
fn close_counts_only_after_announcement() {
    let mut expiry = leased_in_ring(2);
    assert_eq!(until(expiry, ConnectionEnd::Closed), Some((12_000, 15_300)));
    expiry.on_farewell(Farewell::Ending);
    assert_eq!(until(expiry, ConnectionEnd::Broken), Some((1_000, 15_300)));
}

#[test]
fn goodbye_waits_only_for_token_of_quorate_ring() {
    for (size, quorate, expected) in [
        (2, Quorate::Yes, Some((1_000, 4_300))),
        (2, Quorate::No, None),
        (1, Quorate::Yes, None),
    ] {
        let mut expiry = leased_in_ring(size);
        expiry.on_farewell(Farewell::Goodbye);
        expiry.on_farewell(Farewell::Ending);
        let until = expiry.after_disconnect(NOW, ConnectionEnd::Closed, CONTACT, Some(quorate));
        assert_eq!(millis(until), expected);
        assert_eq!(expiry.after_stop(NOW, CONTACT), None);
    }
}

#[test]
fn stop_allows_for_a_last_reply() {
    let leased = leased_in_ring(2).after_stop(NOW, CONTACT);
    assert_eq!(millis(leased), Some((12_000, 16_300)));
    let c_node = VoteExpiry::new(ClientKind::C, HEARTBEAT).after_stop(NOW, CONTACT);
    assert_eq!(millis(c_node), Some((18_400, 27_400)));
}

#[test]
fn shorter_heartbeat_does_not_shorten_cast_vote() {
    // The node may keep the old lease under another name of this server, so the wait is 1.5 times
    // the old heartbeat.
    for (old, apart) in [(20_000, 31_000), (8_000, 13_000), (7_000, 12_000)] {
        let mut expiry = leased_in_ring(1);
        let change = Change {
            old: Millis(old),
            new: HEARTBEAT,
        };
        expiry.on_heartbeat_change(NOW, change);
        assert_eq!(until(expiry, ConnectionEnd::Broken), Some((12_000, apart)));
    }
}

#[test]
fn two_reductions_do_not_shorten_cast_vote() {
    let mut expiry = leased_in_ring(1);
    for (old, new) in [(8_000, 7_000), (7_000, 1_000)] {
        let change = Change {
            old: Millis(old),
            new: Millis(new),
        };
        expiry.on_heartbeat_change(NOW, change);
    }
    let contact = Contact {
        heartbeat: Millis(1_000),
        last_heard: NOW,
    };
    let until = expiry.after_disconnect(NOW, ConnectionEnd::Broken, contact, None);
    assert_eq!(millis(until), Some((2_500, 13_000)));
}

#[test]
fn reconnect_does_not_shorten_grant() {
    let mut known = Bench::new();
    known.form(&ring(8, &[1]));
    let expiry = known.guard.expiry_mut(NodeId(1)).unwrap();
    expiry.set_keeps_vote(true);
    known.grant(&ring(8, &[1]));
    let mut unknown = Bench::crashed();
    unknown.connect(1);
    unknown.act(|access| access.propose(None));
    for (mut bench, apart) in [(known, 32_000), (unknown, 15_000)] {
        bench.lose(1);
        assert!(bench.keep(1, &ring(8, &[1])));
        bench.lose(1);
        assert_eq!(bench.until(1), (12_000, apart));
    }
}

#[test]
fn outlasts_lease_and_sync_timeout() {
    for heartbeat in (1..2_000).chain((2_000..=200_000).step_by(97)).map(Millis) {
        let contact = Contact {
            heartbeat,
            last_heard: NOW,
        };
        for end in [ConnectionEnd::Closed, ConnectionEnd::Broken] {
            let mut expiry = VoteExpiry::new(ClientKind::Leased, heartbeat);
            let leased = expiry.after_disconnect(NOW, end, contact, None).unwrap();
            // The last answered message was sent before it arrived. Very short heartbeats leave no
            // margin.
            assert!(leased.apart.since(NOW) + 1 >= vote_times::lease(heartbeat).0.into());
            // The other nodes lose their quorum after `sync_timeout`, by default 3 timeouts or 3.75
            // heartbeats.
            expiry.set_keeps_vote(true);
            let kept = expiry.after_disconnect(NOW, end, contact, None).unwrap();
            assert!(kept.apart.since(NOW) >= u64::from(heartbeat.0) * 15 / 4);
        }
    }
}
