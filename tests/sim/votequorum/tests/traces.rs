//! Replays the traces of real corosync in `tests/sim/votequorum/traces`.

use std::fs;
use std::path::{Path, PathBuf};
use votequorum::replay;

fn folder() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("traces")
}

#[test]
fn model_agrees_with_every_trace() {
    let mut steps = 0;
    for entry in fs::read_dir(folder()).unwrap() {
        let path = entry.unwrap().path();
        if path.extension().is_some_and(|it| it == "txt") {
            let comparison = replay(&fs::read_to_string(&path).unwrap())
                .unwrap_or_else(|why| panic!("{}: {why}", path.display()));
            steps += comparison.steps;
        }
    }
    assert!(steps > 0, "no trace was found");
}

#[test]
fn changed_trace_disagrees() {
    let trace = fs::read_to_string(folder().join("split-restarts-timer.txt")).unwrap();
    let changes = [
        ("quorum=2", "quorum=1"),
        (" alive", ""),
        (" | expected 3", ""),
        (r#""sync_timeout":5500"#, r#""sync_timeout":3500"#),
    ];
    for (real, wrong) in changes {
        assert!(replay(&trace.replace(real, wrong)).is_err(), "{real}");
    }
}
