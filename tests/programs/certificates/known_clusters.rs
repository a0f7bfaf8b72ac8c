//! All commands agree about the clusters that the arbiter knows, also after a restore.

use crate::arbiter::{Arbiter, pause};
use crate::host::{Host, OURS};
use crate::settings::{FILE, with_backup_of, with_hooks};
use bed::servers::ours;
use libqdevice::base::{Millis, NodeId, RingId, Time};
use libqdevice::report::Moment;
use libqdevice::wire::{Init, Message, PreInit};
use qdevice_health::events::{ClusterHealth, KnownClusters, StoredAlarms};
use serde_json::{Value, json};
use std::fs;
use std::io::Write as _;
use std::net::TcpStream;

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

/// Connects a node of the C version, and waits until the arbiter lists its cluster.
fn connect(arbiter: &Arbiter, cluster: &str) -> TcpStream {
    let mut node = TcpStream::connect(arbiter.address).unwrap();
    let init = Init::ffsplit(2, NodeId(1), RingId::new(1, 4));
    for message in [
        Message::PreInit(PreInit::new(1, cluster)),
        Message::Init(init),
    ] {
        node.write_all(&message.encode(1 << 15).unwrap()).unwrap();
    }
    for _ in 0..200 {
        if arbiter.host.tool_ok(&["-l"]).contains(cluster) {
            return node;
        }
        pause();
    }
    panic!("{cluster} has not connected");
}

/// The daemon gives a cluster two minutes to boot, which pass here in simulated time.
#[test]
fn restored_arbiter_misses_a_connected_cluster() {
    let Some(original) = with_hooks("") else {
        return;
    };
    original.run_ok(OURS.server, &["--bundle", "-n", "unused"]);
    let original = Arbiter::start_on(original, &ours("corosync-qnetd"), "on");
    let _node = connect(&original, "lab");
    original.host.tool_ok(&["backup", FILE]);
    let own = json!({"version": 1, "healthy": ["own"], "others": []});
    for (health, expected) in [(None, &["lab"][..]), (Some(own), &["lab", "own"])] {
        let host = with_backup_of(&original.host);
        if let Some(health) = health {
            fs::write(host.path(HEALTH), health.to_string()).unwrap();
        }
        let output = host.run_ok(OURS.server, &["--restore", FILE]);
        assert!(
            output.contains("lost unless they connect: lab."),
            "{output}"
        );
        assert_eq!(alarms_after_boot(&host), expected);

        let arbiter = Arbiter::run_on(host);
        arbiter.host.tool_ok(&["forget", "lab"]);
        arbiter.daemon.signal("TERM");
        assert_eq!(arbiter.daemon.wait().0, Some(0));
        assert_eq!(alarms_after_boot(&arbiter.host), expected[1..]);
    }
}

/// Returns the clusters that a daemon with this host's health file announces and lists as lost if
/// no node connects.
fn alarms_after_boot(host: &Host) -> Vec<String> {
    let text = fs::read(host.path(HEALTH)).unwrap();
    let known = StoredAlarms::<KnownClusters>::from_text(&text).unwrap();
    let mut health = ClusterHealth::restored(Time::default(), Moment(0), known.problems);
    let end = Time::default().after(Millis(180_000));
    let mut announced = Vec::new();
    while let Some(now) = health.next_deadline().filter(|at| *at < end) {
        announced.extend(
            health
                .check_next(now, |_| None)
                .and_then(|event| event.cluster),
        );
    }
    announced.sort();
    assert!(health.lost_names().eq(&announced), "{announced:?}");
    announced.iter().map(ToString::to_string).collect()
}

#[test]
fn commands_leave_a_line_in_the_history() {
    let Some(mut arbiter) = Arbiter::start() else {
        return;
    };
    let token = arbiter.token(&["--uses", "3"]);
    let host = &arbiter.host;
    host.run_ok(OURS.server, &["--bundle", "-n", "c"]);
    for option in ["--dry-run", "--yes"] {
        host.tool_ok(&["forget", "c", option]);
        host.tool_ok(&["backup", FILE, option]);
    }
    host.tool_ok(&["backup", "/etc/corosync/moved.tar", "--move", "--yes"]);
    assert!(arbiter.daemon.child.wait().unwrap().success());
    host.run_ok(OURS.server, &["--restore", FILE]);
    assert!(!host.tool_ok(&["history", "c"]).contains("Wrote a backup"));
    let history = host.tool_ok(&["history"]);
    for sentence in [
        "Created a token for cluster c, valid until 2",
        " for up to 3 nodes\n",
        "Forgot cluster c on request\n",
        "Wrote a backup to /etc/corosync/arbiter.tar\n",
        "Wrote a backup to /etc/corosync/moved.tar, and stopped this arbiter permanently\n",
        "Restored a backup that was made on 2",
    ] {
        assert_eq!(
            history.matches(sentence).count(),
            1,
            "{sentence}: {history}"
        );
    }
    let stored = fs::read_to_string(host.path("lib/corosync-qnetd/state.history")).unwrap();
    assert!(!stored.contains(token.rsplit('/').next().unwrap()));
}
