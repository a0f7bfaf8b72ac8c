//! Checks the smallest clusters. `cargo run --profile campaign -p model` checks all of them.

use libqdevice::base::{Algorithm, Handover};
use model::{c_rules, killed, search, worlds};
use std::process::Command;

const LIMIT: usize = 2_000_000;

#[test]
fn smallest_clusters_keep_every_rule() {
    for algorithm in Algorithm::ALL {
        let quick = worlds(algorithm).into_iter().filter(|small| small.is_quick);
        for small in quick {
            let search = search(&small.size, LIMIT);
            println!("{algorithm:?}, {}: {} states", small.name, search.states);
            assert_eq!(search.counterexample, None, "{algorithm:?}, {}", small.name);
            assert!(search.complete, "{algorithm:?}, {}", small.name);
        }
    }
}

#[test]
fn c_handover_allows_two_quorate_partitions() {
    let small = killed(Algorithm::FfSplit, Handover::AtOnce);
    let (how, path) = search(&small.size, LIMIT)
        .counterexample
        .expect("an overlap");
    assert!(how.starts_with("OnePartition"), "{how}");
    assert!(path.iter().any(|step| step.starts_with("Kill")), "{path:?}");
}

#[test]
fn c_timeouts_allow_two_partitions_with_vote() {
    let found = search(&c_rules::C_PROGRAMS, LIMIT).counterexample;
    assert!(found.is_some_and(|(how, _)| how.starts_with("both partitions have the vote")));
}

/// With `lms`, the C server gives the vote only to the tie-breaker node, not to the rest of its
/// partition.
#[test]
fn c_lms_tie_breaker_divides_partition() {
    assert_eq!(
        c_rules::c_lms_tie_breaker(4, 1),
        Some(vec![(1, true), (2, false)])
    );
}

#[test]
fn program_fails_if_arguments_select_nothing() {
    let cases = [
        (&["10", "9 nodes"][..], "No cluster has '9 nodes'"),
        (&["3 nodes"], "The limit of states is not a number"),
    ];
    for (args, message) in cases {
        let mut model = Command::new(env!("CARGO_BIN_EXE_model"));
        let output = model.args(args).output().unwrap();
        assert_eq!(output.status.code(), Some(1), "{args:?}");
        let error = String::from_utf8_lossy(&output.stderr);
        assert!(error.starts_with(message), "{error}");
    }
}
