//! All commands agree about the clusters that the arbiter knows, also after a restore.

use crate::arbiter::Arbiter;
use crate::host::OURS;
use crate::settings::{FILE, with_backup_of, with_hooks};
use serde_json::{Value, json};
use std::fs;

const HEALTH: &str = "lib/corosync-qnetd/state.health";

/// Returns the names and states in a list of a command's JSON.
fn states_in(output: &str, list: &str) -> Value {
    let report: Value = serde_json::from_str(output).unwrap();
    let clusters = report[list].as_array().unwrap().iter();
    clusters
        .map(|one| json!([one["name"], one["state"]]))
        .collect()
}

#[test]
fn commands_know_a_restored_cluster() {
    let Some(original) = with_hooks("") else {
        return;
    };
    original.run_ok(OURS.server, &["--bundle", "-n", "lab"]);
    original.run_ok(OURS.server, &["--backup", FILE]);
    let host = with_backup_of(&original);
    host.run_ok(OURS.server, &["--restore", FILE]);
    let arbiter = Arbiter::run_on(host);
    let host = &arbiter.host;
    assert_eq!(
        states_in(&host.tool_ok(&["clusters", "--json"]), "clusters"),
        json!([["lab", "enrolled"]])
    );
    for command in ["history", "forget"] {
        host.tool_ok(&[command, "lab"]);
        let other = host.tool(&[command, "other"]);
        assert!(other.err.contains("Cluster other is unknown"), "{other:?}");
    }
}

#[test]
fn status_and_clusters_show_the_same_states() {
    let Some(host) = with_hooks("") else {
        return;
    };
    host.run_ok(OURS.server, &["--bundle", "-n", "out"]);
    host.tool_ok(&["certs", "revoke", "out", "--yes"]);
    let others = [("dead", false), ("off", true), ("out", false)].map(|(name, shut_down)| {
        json!({"name": name, "lost_since_ms": u64::from(u32::MAX) << 10, "shut_down": shut_down})
    });
    let health = json!({"version": 1, "healthy": [], "others": others});
    fs::write(host.path(HEALTH), health.to_string()).unwrap();
    let arbiter = Arbiter::run_on(host);
    let host = &arbiter.host;
    let expected = json!([["dead", "lost"], ["off", "shut-down"], ["out", "revoked"]]);
    assert_eq!(
        states_in(&host.tool_ok(&["clusters", "--json"]), "clusters"),
        expected
    );
    let status = host.tool_ok(&["status", "--timeout", "30", "--json"]);
    assert_eq!(states_in(&status, "lost_clusters"), expected);
    let status = host.tool_ok(&["status", "--timeout", "30"]);
    let headline = "This arbiter has LOST cluster \"dead\".\nCluster \"off\" is shut down.\n\
                    Cluster \"out\" is revoked.\n";
    assert!(status.starts_with(headline), "{status}");
}
