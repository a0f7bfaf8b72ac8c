//! Sample reports for tests.

use libqdevice::report::{DeviceReport, HeuristicsRun};
use serde_json::json;

/// Returns the status of a node that casts its vote.
pub(crate) fn device() -> DeviceReport {
    read(
        json!({"schema": 1, "report": "qdevice-status", "version": "1",
        "at_ms": 1_764_072_184_525_u64, "node": 1, "cluster": "hospital-east", "timeout_ms": 10000,
        "sync_timeout_ms": 30000, "configuration_version": 3,
        "configured": [{"id": 1, "name": "east1", "data_center": 0},
            {"id": 2, "name": "east2", "data_center": 0}],
        "ring": {"node": 1, "seq": 44}, "membership": [1], "quorate": true,
        "quorum_nodes": [{"id": 1, "state": "member"}, {"id": 2, "state": "dead"}],
        "expected_votes": 3, "expected_votes_at_start": 3, "keeps_vote": false, "reaching": [1],
        "server": {"host": "qnetd.example.org", "port": 5403, "tls": "required",
            "algorithm": "ffsplit", "tie_breaker": {"rule": "node", "node": 1},
            "keep_active_partition": false, "connect_timeout_ms": 8000, "heartbeat_ms": 8000},
        "link": {"state": "connected", "protection": "verified",
            "connected_at_ms": 1_764_072_000_000_u64, "echo_reply_at_ms": 1_764_072_184_125_u64,
            "lease_ends_at_ms": null, "connects": 2},
        "cast": {"vote": "ack", "active": true, "interval_ms": 5000,
            "last_poll_at_ms": 1_764_072_182_525_u64, "last_poll_for": true},
        "heuristics": {"mode": "on", "latest": "pass", "regular": "pass", "membership": "pass",
            "connect": "undefined", "sync_timeout_ms": 0},
        "certificates": [], "history": []}),
    )
}

/// Returns a heuristics run with a failed command.
pub(crate) fn run() -> HeuristicsRun {
    let command = |name: &str, status: i32, stderr: &[&str]| {
        json!({"name": name, "pass": status == 0, "end": "exited", "status": status, "signal": null,
               "error": null, "took_ms": 12, "stderr": stderr})
    };
    read(
        json!({"schema": 1, "report": "qdevice-heuristics", "version": "1", "at_ms": 1, "run": 4,
        "ended_at_ms": 1_764_072_184_125_u64, "result": "fail",
        "commands": [command("disk", 0, &[]), command("ping", 1, &["no route to host"])]}),
    )
}

fn read<T: serde::de::DeserializeOwned>(report: serde_json::Value) -> T {
    serde_json::from_value(report).expect("the sample matches the report type")
}
