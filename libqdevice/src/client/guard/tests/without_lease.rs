//! The vote that the proof upholds.

use super::{Bench, HEARTBEAT};
use crate::base::ServerIdentity::Known;
use crate::base::{Algorithm, Millis, Quorate, Vote};
use crate::client::guard::{Agreed, Wish};
use crate::client::tests::harness::{OTHER_RING, config, running_votes};
use crate::vote::{Strategy, WaitForAll};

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
            longest_heartbeat: HEARTBEAT,
            on_servers,
            with_all_nodes: true,
            all_wait_for_all: false,
        }));
        bench.connect(0, Known(6));
        assert_eq!(bench.poll(Wish::Cast), Some(!on_servers));
    }
}

/// The proof holds from about 30 s after the ring on, even with a shorter `sync_timeout`: the absent node may have the usual one.
/// The process is suspended until 60 s.
#[test]
fn late_proof_upholds_no_lease() {
    for (renewed_at, sync_timeout, is_kept) in [
        (0, 30_000, false),
        (30_000, 30_000, true),
        (10_000, 10_000, false),
    ] {
        let mut bench = Bench::with_servers(3);
        bench.local.config.strategy = Strategy::of(Algorithm::Lms);
        bench.local.config.wait_for_all = WaitForAll::Yes;
        bench.local.config.sync_timeout = Millis(sync_timeout);
        bench.local.set_running(running_votes(WaitForAll::Yes));
        bench.local.set_agreed(Some(Agreed {
            longest_heartbeat: HEARTBEAT,
            on_servers: true,
            with_all_nodes: true,
            all_wait_for_all: true,
        }));
        bench.enter(OTHER_RING, &[1]);
        for server in 0..3 {
            bench.at(renewed_at).connect(server, Known(5));
            bench.guard.on_reply(server, Vote::Ack, OTHER_RING);
        }
        assert_eq!(bench.poll(Wish::Cast), Some(true));
        bench.notify(Quorate::Yes);
        assert_eq!(bench.at(60_000).poll(Wish::Cast), Some(is_kept));
    }
}
