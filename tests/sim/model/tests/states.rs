//! Checks the smallest clusters. `cargo run --profile campaign -p model` checks all of them.

use libqdevice::base::{Algorithm, Handover};
use model::{agreement, killed, search, worlds};
use std::process::Command;

const LIMIT: usize = 2_000_000;

#[test]
fn smallest_clusters_keep_every_rule() {
    for algorithm in Algorithm::ALL {
        let quick = worlds(algorithm).into_iter().filter(|small| small.is_quick);
        assert_ne!(quick.clone().count(), 0, "{algorithm:?}");
        for small in quick {
            let search = search(&small.size, LIMIT);
            println!("{algorithm:?}, {}: {} states", small.name, search.states);
            assert_eq!(search.counterexample, None, "{algorithm:?}, {}", small.name);
            assert!(search.complete, "{algorithm:?}, {}", small.name);
        }
    }
}

#[test]
fn three_nodes_change_arbiters_safely() {
    for bounds in agreement::QUICK {
        let search = bounds.search(LIMIT);
        println!("{}: {} states", bounds.name, search.states);
        assert_eq!(search.counterexample, None, "{}", bounds.name);
        assert!(search.complete, "{}", bounds.name);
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
fn program_fails_if_arguments_select_nothing() {
    let cases = [
        (&["10", "9 nodes"][..], 1, "No cluster has '9 nodes'"),
        (&["3 nodes"], 2, "error: invalid value '3 nodes'"),
        (&["200_000"], 2, "error: invalid value '200_000'"),
        (&["10", "2 nodes", "3"], 2, "error: unexpected argument '3'"),
    ];
    for (args, code, message) in cases {
        let mut model = Command::new(env!("CARGO_BIN_EXE_model"));
        let output = model.args(args).output().unwrap();
        assert_eq!(output.status.code(), Some(code), "{args:?}");
        let error = String::from_utf8_lossy(&output.stderr);
        assert!(error.starts_with(message), "{error}");
    }
}
