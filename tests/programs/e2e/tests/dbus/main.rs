//! Tests both daemons on a private system bus with our policy files and, if installed, polkit.

#![expect(clippy::unwrap_used, reason = "a test fails by panicking")]

mod answers;
mod audit;
mod browser;
mod bus;
mod clusters;
mod cockpit;
mod cockpit_actions;
mod cockpit_changes;
mod cockpit_freshness;
mod cockpit_hidden;
mod cockpit_host;
mod cockpit_mute;
mod cockpit_status;
mod flood;
mod forced;
mod inside;
mod introspection;
mod libraries;
mod pictures;
mod polkit;
mod signals;

use bus::{Heard, Monitor, has_owner, property, shown, start, start_bus, wait_for};
use e2e::authority::create_database;
use e2e::stage::{Programs, Testbed};
use inside::{is_inside, is_inside_with};
use serde_json::{Value, json};
use std::path::Path;
use std::process::Command;

const QNETD: &str = "org.corosync.Qnetd1";
const QDEVICE: &str = "org.corosync.Qdevice1";
const ROOT: &str = "/org/corosync/Qnetd1";

fn testbed() -> Testbed {
    Testbed::new(Programs {
        arbiter: vec![env!("CARGO_BIN_EXE_loopback-demo").into(), "qnetd".into()],
        node: vec![env!("CARGO_BIN_EXE_fake-node").into()],
        timeout: Some(4_000),
    })
    .unwrap()
}

/// Starts an arbiter and two nodes that have the vote.
fn boot(testbed: &mut Testbed) {
    testbed.start_arbiter().unwrap();
    testbed.start_two().unwrap();
}

#[test]
fn partition_signals_have_order_and_reason() {
    if !is_inside("partition_signals_have_order_and_reason") {
        return;
    }
    let _bus = start_bus();
    let mut testbed = testbed();
    boot(&mut testbed);
    wait_for("the names", || has_owner(QNETD) && has_owner(QDEVICE));
    let mut server = Monitor::start(QNETD);
    let mut device = Monitor::start(QDEVICE);
    let node = |node: u32| format!("{ROOT}/cluster/loopback/node/{node}");
    let of_node = |id, name| property(QNETD, &node(id), "org.corosync.Qnetd1.Node", name);
    // Node 1 first waits for node 2, so that its vote changes.
    testbed.send_event(1, "ring 1/8 sees 1").unwrap();
    let tree = || shown(&["tree", "--list", QNETD]);
    wait_for("its object", || tree().lines().any(|line| line == node(1)));
    wait_for("its ring", || of_node(1, "Ring") == "(ut) 1 8");
    testbed.split_two().unwrap();

    let vote = |node, vote: &str, ring: &str, reasons: &'static [&str]| {
        let (node, vote) = (json!(node), json!(vote));
        let ring: Value = ring.parse().unwrap();
        move |signal: &Heard| {
            signal.member == "VoteChanged"
                && signal.arguments[1] == node
                && signal.arguments[3..5] == [vote.clone(), ring.clone()]
                && reasons.iter().any(|reason| signal.arguments[5] == *reason)
        }
    };
    // The server decides again after later reports. Its reason then is "active" instead of
    // "tie-breaker".
    let won = vote(1, "ack", "[1,8]", &["tie-breaker", "active"]);
    let lost = vote(2, "nack", "[2,8]", &["tie-breaker"]);
    let seen = server.until("the vote of node 1", |seen| seen.iter().any(&won));
    assert!(
        seen.iter().take_while(|signal| !won(signal)).any(lost),
        "{seen:#?}"
    );
    let signals = |member| seen.iter().filter(move |signal| signal.member == member);
    // The daemon may register on the bus so late that the monitor still sees the first decision.
    let before = "PartitionChosen loopback [1,2] majority";
    let chosen = signals("PartitionChosen").map(|signal| signal.line(3));
    let split = chosen.into_iter().find(|line| line != before);
    let expected = "PartitionChosen loopback [1] tie-breaker";
    assert_eq!(split.as_deref(), Some(expected));
    let sequences: Vec<u64> = seen
        .iter()
        .filter_map(|signal| signal.arguments.iter().rev().nth(1)?.as_u64())
        .collect();
    assert!(sequences.is_sorted(), "{sequences:?}");

    // Both nodes use the same bus name, and either may own it.
    let won = vote(1, "ack", "[1,8]", &["server-decision"]);
    let lost = vote(2, "nack", "[2,8]", &["server-decision"]);
    device.until("the vote of a node", |seen| {
        seen.iter().any(&won) || seen.iter().any(&lost)
    });

    assert!(tree().lines().any(|line| line == node(2)));
    assert_eq!(of_node(1, "Vote"), "s \"ack\"");
    assert_eq!(of_node(2, "Vote"), "s \"nack\"");
    assert_eq!(of_node(2, "Ring"), "(ut) 2 8");
    assert_eq!(of_node(2, "Membership"), "au 1 2");
    assert_eq!(of_node(2, "Configured"), "au 2 1 2");
    assert_eq!(of_node(2, "Protection"), "s \"plain\"");
    assert_eq!(of_node(1, "Quorate"), "b true");
    wait_for("the lost quorum", || of_node(2, "Quorate") == "b false");
    let of_server = |name| property(QNETD, ROOT, "org.corosync.Qnetd1.Manager", name);
    assert_eq!(of_server("ConnectedNodes"), "u 2");

    server.forget();
    testbed.ask(2, "shutdown").unwrap();
    testbed.end_of(2).unwrap();
    let seen = server.until("the end of node 2", |seen| {
        seen.iter()
            .any(|signal| signal.member == "NodeDisconnected")
    });
    let lines: Vec<String> = seen.iter().map(|signal| signal.line(2)).collect();
    let at = |start: &str| {
        let found = lines.iter().position(|line| line.starts_with(start));
        found.unwrap_or_else(|| panic!("{start} is not in {lines:#?}"))
    };
    at("InterfacesRemoved");
    assert!(
        at("VoteChanged loopback 2") < at("NodeDisconnected loopback 2"),
        "{lines:#?}"
    );
    assert_eq!(of_server("ConnectedNodes"), "u 1");
}

#[test]
fn missing_bus_does_not_affect_votes() {
    if !is_inside("missing_bus_does_not_affect_votes") {
        return;
    }
    let mut testbed = testbed();
    boot(&mut testbed);
    let bus = start_bus();
    wait_for("the name", || has_owner(QNETD));
    drop(bus);
    testbed.split_two().unwrap();
    let _bus = start_bus();
    wait_for("the name again", || has_owner(QNETD));
    let vote = |node| {
        let path = format!("{ROOT}/cluster/loopback/node/{node}");
        property(QNETD, &path, "org.corosync.Qnetd1.Node", "Vote")
    };
    assert_eq!(
        (vote(1), vote(2)),
        ("s \"ack\"".into(), "s \"nack\"".into())
    );
    let log = testbed.logs();
    let arbiter = log.split("--- node").next().unwrap();
    let errors = arbiter.matches("D-Bus: cannot register").count();
    assert!((1..=2).contains(&errors), "{arbiter}");
}

/// When a machine shuts down, its bus may stop before the daemons.
#[test]
fn end_of_bus_is_no_warning() {
    if !is_inside("end_of_bus_is_no_warning") {
        return;
    }
    let bus = start_bus();
    let mut testbed = testbed();
    testbed.start_arbiter().unwrap();
    wait_for("the registration", || {
        testbed.logs().contains("D-Bus: registered")
    });
    drop(bus);
    let fault = "D-Bus: cannot register";
    wait_for("the log line", || testbed.logs().contains(fault));
    let log = testbed.logs();
    let line = log.lines().find(|line| line.contains(fault)).unwrap();
    assert!(line.contains(" info "), "{line}");
}

#[test]
fn interface_files_match_daemons() {
    if !is_inside("interface_files_match_daemons") {
        return;
    }
    let _bus = start_bus();
    let mut testbed = testbed();
    boot(&mut testbed);
    wait_for("the names", || has_owner(QNETD) && has_owner(QDEVICE));
    let cluster = format!("{ROOT}/cluster/loopback");
    let node = format!("{cluster}/node/1");
    for path in [ROOT, &cluster, &node] {
        introspection::check_properties(QNETD, path);
    }
    introspection::check_properties(QDEVICE, "/org/corosync/Qdevice1");
    let clusters = format!("{ROOT}/cluster");
    for (path, child) in [("/", "org"), (ROOT, "cluster"), (&clusters, "loopback")] {
        introspection::check_children(QNETD, path, child);
    }
}

#[test]
fn answers_are_as_recorded() {
    if !is_inside("answers_are_as_recorded") {
        return;
    }
    let _bus = start_bus();
    let mut testbed = testbed();
    boot(&mut testbed);
    wait_for("the names", || has_owner(QNETD) && has_owner(QDEVICE));
    let cluster = format!("{ROOT}/cluster/loopback");
    let level = || {
        property(
            QNETD,
            &cluster,
            "org.corosync.Qnetd1.Cluster",
            "HealthLevel",
        )
    };
    wait_for("the first level", || level() == "s \"ok\"");
    answers::compare();
}

#[test]
fn answers_show_current_state() {
    if !is_inside("answers_show_current_state") {
        return;
    }
    let _bus = start_bus();
    let mut testbed = testbed();
    boot(&mut testbed);
    wait_for("the name", || has_owner(QNETD));
    let path = format!("{ROOT}/cluster/loopback/node/2");
    for seq in (12..52).step_by(4) {
        let event = format!("ring 1/{seq} sees 1 2");
        testbed.send_event(1, &event).unwrap();
        testbed.send_event(2, &event).unwrap();
        let has_ring = || {
            let reply = testbed.ask_arbiter("json list").unwrap();
            let list: Value = serde_json::from_str(&reply).unwrap();
            list["clusters"][0]["nodes"][1]["ring"] == json!({"node": 1, "seq": seq})
        };
        assert!((0..100_000).any(|_| has_ring()));
        let ring = property(QNETD, &path, "org.corosync.Qnetd1.Node", "Ring");
        assert_eq!(ring, format!("(ut) 1 {seq}"));
    }
}

#[test]
fn connection_times_are_not_broadcast() {
    if !is_inside("connection_times_are_not_broadcast") {
        return;
    }
    let _bus = start_bus();
    let mut testbed = testbed();
    boot(&mut testbed);
    wait_for("the name", || has_owner(QNETD));
    let mut server = Monitor::start(QNETD);
    let path = format!("{ROOT}/cluster/loopback/node/1");
    let moment = |name| -> u64 {
        let shown = property(QNETD, &path, "org.corosync.Qnetd1.Node", name);
        shown.strip_prefix("t ").unwrap().parse().unwrap()
    };
    let (since, heard) = (moment("ConnectedSince"), moment("LastHeard"));
    assert!(since <= heard);
    let list: Value = serde_json::from_str(&testbed.ask_arbiter("json list").unwrap()).unwrap();
    let json = list["clusters"][0]["nodes"][0]["connected_at_ms"].as_u64();
    assert!(
        json.unwrap().abs_diff(since / 1000) < 1000,
        "{since} {list}"
    );

    testbed.split_two().unwrap();
    wait_for("a later message", || moment("LastHeard") > heard);
    let seen = server.until("the vote change", |seen| {
        seen.iter().any(|signal| signal.member == "VoteChanged")
    });
    let signals = format!("{seen:?}");
    assert!(signals.contains("PropertiesChanged"), "{signals}");
    assert!(!signals.contains("LastHeard"), "{signals}");
    let objects = "org.freedesktop.DBus.ObjectManager";
    let all = shown(&["call", QNETD, ROOT, objects, "GetManagedObjects"]);
    assert!(
        all.contains("Membership") && !all.contains("LastHeard"),
        "{all}"
    );
    let get_all = [
        "org.freedesktop.DBus.Properties",
        "GetAll",
        "s",
        "org.corosync.Qnetd1.Node",
    ];
    let all = shown(&[&["call", QNETD, &path], &get_all[..]].concat());
    assert!(
        all.contains("ConnectedSince") && all.contains("LastHeard"),
        "{all}"
    );
}

#[test]
fn reload_announces_new_certificates() {
    let programs = ["dbus-daemon", "busctl"];
    if !is_inside_with("reload_announces_new_certificates", &["--net"], &programs) {
        return;
    }
    let _bus = start_bus();
    create_database(Path::new("/run/nssdb")).unwrap();
    let mut command = Command::new(env!("CARGO_BIN_EXE_loopback-demo"));
    command.args(["qnetd", "-f", "-s", "on"]);
    for setting in [
        "nss_db_dir=/run/nssdb",
        "lock_file=/run/lock",
        "local_socket_file=/run/socket",
    ] {
        command.args(["-S", setting]);
    }
    let _arbiter = start(command.args(["-S", "state_file=/run/state"]));
    wait_for("the name", || has_owner(QNETD));

    let manager = "org.corosync.Qnetd1.Manager";
    let mut monitor = Monitor::start(QNETD);
    let certificates = property(QNETD, ROOT, manager, "Certificates");
    assert!(certificates.starts_with("a(st) 2 "), "{certificates}");
    assert!(certificates.contains("Qnetd Server"), "{certificates}");
    shown(&["call", QNETD, ROOT, manager, "ReloadCertificates"]);
    monitor.until("changed certificates", |seen| {
        seen.iter().any(|signal| {
            signal.member == "PropertiesChanged" && signal.arguments[2] == json!(["Certificates"])
        })
    });
}
