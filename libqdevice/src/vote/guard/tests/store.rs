//! Grants of clusters without a connection, and across a restart.

use super::*;
use crate::vote::guard::SavedGrant;
use crate::vote::guard::store::MAX_CLOSED;

/// Returns a cluster in which node 1 has the vote in a ring of its own.
fn serving() -> Bench {
    let mut bench = Bench::new();
    bench.form(&ring(8, &[1]));
    bench.grant(&ring(8, &[1]));
    bench
}

/// Returns the guard of a cluster without connections. The grant of node 1 expires at 12 s.
fn lost() -> Guard {
    let mut bench = serving();
    bench.lose(1);
    bench.guard
}

/// Returns until when node 2 waits if it is the first to connect.
fn wait_of_node_2(store: &mut GuardStore, now: u64, first: FirstNode) -> Option<u64> {
    let mut bench = Bench::open(store, now, first);
    bench.form(&ring(8, &[2]));
    bench.blocked_until(&ring(8, &[2]))
}

#[test]
fn returns_guard_once_and_until_it_expires() {
    for (now, is_kept) in [(11_999, true), (12_000, false)] {
        let mut store = new_store();
        store.close(at(0), name(), lost(), ids(&[1]));
        let (guard, active) = store.open(at(now), &name(), FIRST_NODE);
        assert_eq!(guard.holder(NodeId(1)).is_some(), is_kept);
        assert_eq!(active == ids(&[1]), is_kept);
        assert_eq!(store, new_store());
    }
}

#[test]
fn drops_guards_without_unexpired_grants() {
    let mut store = new_store();
    store.close(at(0), "empty".into(), Bench::new().guard, ids(&[1]));
    store.close(at(12_000), "expired".into(), lost(), ids(&[1]));
    assert_eq!(store, new_store());
    store.close(at(0), name(), lost(), ids(&[1]));
    store.close(at(11_999), "empty".into(), Bench::new().guard, ids(&[]));
    assert_ne!(store, new_store());
    store.close(at(12_000), "empty".into(), Bench::new().guard, ids(&[]));
    assert_eq!(store, new_store());
}

#[test]
fn grants_beyond_the_limit_count_as_unknown() {
    let mut store = new_store();
    let guard = lost();
    for number in 0..=MAX_CLOSED {
        if number == MAX_CLOSED {
            assert_eq!(wait_of_node_2(&mut store, 0, FIRST_NODE), None);
        }
        let name = number.to_string().as_str().into();
        store.close(at(0), name, guard.clone(), ids(&[]));
    }
    assert_eq!(wait_of_node_2(&mut store, 0, FIRST_NODE), Some(15_000));
}

#[test]
fn c_nodes_prolong_wait_after_crash() {
    let with_c_nodes = FirstNode {
        all_have_leases: false,
        ..FIRST_NODE
    };
    let wait = wait_of_node_2(&mut crashed_store(), 0, with_c_nodes);
    assert_eq!(wait, Some(18_400));
}

#[test]
fn recovery_ends_at_its_time() {
    for (now, has_ended) in [(14_999, false), (15_000, true)] {
        let bench = Bench::open(&mut crashed_store(), now, FIRST_NODE);
        assert_eq!(bench.guard == Bench::new().guard, has_ended);
    }
}

#[test]
fn only_take_over_restarts_recovery() {
    for (is_taken_over, wait) in [(false, 12_000), (true, 15_000)] {
        let mut store = crashed_store();
        store.close(at(0), name(), lost(), ids(&[]));
        if is_taken_over {
            store.on_take_over(at(0), name());
        }
        assert_eq!(wait_of_node_2(&mut store, 0, FIRST_NODE), Some(wait));
    }
}

/// Anybody can claim to be a C client with 2nodelms, and leave a grant that never ends.
#[test]
fn grant_of_other_algorithm_ends() {
    for (algorithm, longest_heartbeat, end) in [
        (Algorithm::FfSplit, 120_000, Some(396_000)),
        (Algorithm::Lms, 100_000, Some(350_000)),
        (Algorithm::TwoNodeLms, 120_000, Some(u32::MAX.into())),
        (Algorithm::Test, 120_000, None),
    ] {
        let mut bench = Bench::new();
        bench.form(&ring(8, &[1]));
        bench
            .guard
            .on_connect(NodeId(1), ClientKind::CWithTwoNodeLms, HEARTBEAT);
        bench.grant(&ring(8, &[1]));
        bench.lose(1);
        let mut store = GuardStore::new(Handover::Safe, Millis(longest_heartbeat));
        store.close(at(0), name(), bench.guard, ids(&[]));
        let first = FirstNode {
            algorithm,
            ..FIRST_NODE
        };
        assert_eq!(wait_of_node_2(&mut store, 0, first), end);
    }
}

#[test]
fn grant_stays_disowned_across_restart() {
    let mut guard = lost();
    guard.disown(NodeId(1));
    let mut store = new_store();
    store.close(at(0), name(), guard, ids(&[]));
    let saved = store.save(at(0), 1, std::iter::empty());

    let mut store = new_store();
    store.restore(at(0), 1, Some(saved));
    let mut bench = Bench::open(&mut store, 0, FIRST_NODE);
    bench.form(&ring(8, &[1]));
    assert_eq!(bench.blocked_until(&ring(8, &[1])), Some(12_000));
}

fn saved_cluster(name: ClusterName, moved: u32, apart: u32) -> SavedCluster {
    let grant = SavedGrant {
        node: NodeId(1),
        grant: ring(8, &[1]),
        moved: Millis(moved),
        apart: Millis(apart),
        is_disowned: false,
    };
    SavedCluster {
        name,
        active: ids(&[1]),
        grants: vec![grant],
    }
}

/// Returns the state of a stop at 2 s, with a grant of node 1 that lasts for another 10 s.
fn saved() -> Saved {
    Saved {
        at: at(2_000),
        identity: Some(IDENTITY),
        unknown_votes_age: None,
        clusters: vec![saved_cluster(name(), 10_000, 10_000)],
    }
}

#[test]
fn saves_connected_and_closed_clusters() {
    let mut store = crashed_store();
    store.close(at(0), name(), lost(), ids(&[1]));
    let contact = Contact {
        heartbeat: HEARTBEAT,
        last_heard: at(1_000),
    };
    let guard = serving().guard;
    let open = SavedCluster::of(at(2_000), &"open".into(), &guard, &ids(&[1]), |_| {
        Some(contact)
    });
    let mut expected = saved();
    expected.unknown_votes_age = Some(2_000);
    expected
        .clusters
        .insert(0, saved_cluster("open".into(), 11_000, 12_000));
    assert_eq!(store.save(at(2_000), IDENTITY, open.into_iter()), expected);
    let expired = store.save(at(12_000), IDENTITY, std::iter::empty());
    assert_eq!(expired.clusters, []);
}

#[test]
fn trusts_only_recent_state_of_own_identity() {
    for (now, identity, wait) in [
        (62_000, Some(IDENTITY), 10_000),
        (62_000, None, 10_000),
        (62_001, Some(IDENTITY), 15_000),
        (62_000, Some(IDENTITY + 1), 15_000),
    ] {
        let mut store = new_store();
        store.restore(
            at(now),
            IDENTITY,
            Some(Saved {
                identity,
                ..saved()
            }),
        );
        assert_eq!(
            wait_of_node_2(&mut store, now, FIRST_NODE),
            Some(now + wait)
        );
    }
}

#[test]
fn restart_passes_on_unknown_votes() {
    let mut store = new_store();
    let saved = Saved {
        unknown_votes_age: Some(1_000),
        ..saved()
    };
    store.restore(at(3_000), IDENTITY, Some(saved));
    assert_eq!(wait_of_node_2(&mut store, 3_000, FIRST_NODE), Some(17_000));
}

#[test]
fn c_handover_restores_nothing() {
    let empty = GuardStore::new(Handover::AtOnce, LONGEST_HEARTBEAT);
    let mut store = empty.clone();
    store.restore(at(2_000), IDENTITY, Some(saved()));
    assert_eq!(store, empty);
}
