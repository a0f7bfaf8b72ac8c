//! Compares answers of the daemons, also to wrong calls, with recorded ones.

use crate::bus::busctl;
use crate::{QDEVICE, QNETD, ROOT};
use serde_json::{Value, json};
use std::fmt::Write as _;
use std::fs;
use std::path::Path;
use std::process::Command;

/// Calls every object of both daemons. With `UPDATE_GOLDEN` set, records the answers.
pub(crate) fn compare() {
    let file = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/dbus/answers.txt");
    let text = answers();
    if std::env::var_os("UPDATE_GOLDEN").is_some() {
        fs::write(&file, &text).unwrap();
    }
    let recorded = fs::read_to_string(&file).unwrap_or_default();
    let changed: Vec<&str> = text
        .lines()
        .filter(|line| !recorded.lines().any(|known| known == *line))
        .collect();
    assert!(text == recorded, "changed answers:\n{}", changed.join("\n"));
}

fn answers() -> String {
    let cluster = format!("{ROOT}/cluster/loopback");
    let node = format!("{cluster}/node");
    let device = "/org/corosync/Qdevice1";
    let objects = [
        (QNETD, "/", "org.corosync.None"),
        (QNETD, ROOT, MANAGER),
        (QNETD, &format!("{ROOT}/cluster"), "org.corosync.None"),
        (QNETD, &cluster, "org.corosync.Qnetd1.Cluster"),
        (QNETD, &node, "org.corosync.None"),
        (QNETD, &format!("{node}/2"), "org.corosync.Qnetd1.Node"),
        (QNETD, &format!("{node}/02"), "org.corosync.Qnetd1.Node"),
        (
            QNETD,
            &format!("{ROOT}/cluster/unknown"),
            "org.corosync.Qnetd1.Cluster",
        ),
        (QDEVICE, device, "org.corosync.Qdevice1.Manager"),
        (QDEVICE, device, "org.corosync.Qdevice1.Net"),
        (QDEVICE, device, HEURISTICS),
    ];
    let mut text = String::new();
    let mut ask = |name: &str, path: &str, interface: &str, member: &str, arguments: &[&str]| {
        let answer = answer(name, path, interface, member, arguments);
        writeln!(
            text,
            "{path} {interface}.{member} {arguments:?}\n    {answer}"
        )
        .unwrap();
    };
    for (name, path, interface) in objects {
        ask(name, path, PROPERTIES, "GetAll", &[interface]);
        ask(name, path, PROPERTIES, "Get", &[interface, "Vote"]);
        ask(name, path, PROPERTIES, "Get", &[interface]);
        ask(
            name,
            path,
            PROPERTIES,
            "Set",
            &[interface, "Vote", "variant:ack"],
        );
        let objects = "org.freedesktop.DBus.ObjectManager";
        ask(name, path, objects, "GetManagedObjects", &[]);
        ask(name, path, interface, "Missing", &[]);
    }
    for (member, arguments) in [
        ("GetCluster", &["loopback"][..]),
        ("GetCluster", &["none"]),
        ("GetCluster", &["loopback", "loopback"]),
        ("History", &["none"]),
        ("WhatIf", &["loopback", "1/7", ""]),
        ("WhatIf", &["loopback", "1,,2", ""]),
        ("WhatIf", &["none", "1/2", ""]),
        ("ReloadCertificates", &["loopback"]),
        ("DisconnectNode", &["loopback", "uint32:9"]),
    ] {
        ask(QNETD, ROOT, MANAGER, member, arguments);
    }
    ask(QDEVICE, device, HEURISTICS, "RunHeuristics", &[]);
    ask(QDEVICE, "/other", "org.freedesktop.DBus.Peer", "Ping", &[]);
    text
}

/// Calls a method. Arguments are strings, unless they start with another type.
fn answer(name: &str, path: &str, interface: &str, member: &str, arguments: &[&str]) -> String {
    let typed: Vec<String> = arguments
        .iter()
        .map(|argument| match argument.split_once(':') {
            Some(("variant", text)) => format!("variant:string:{text}"),
            Some(_) => (*argument).to_owned(),
            None => format!("string:{argument}"),
        })
        .collect();
    let mut command = Command::new("dbus-send");
    let output = command
        .args(["--system", "--print-reply"])
        .args([
            &format!("--dest={name}"),
            path,
            &format!("{interface}.{member}"),
        ])
        .args(typed)
        .output()
        .unwrap();
    if !output.status.success() {
        return String::from_utf8_lossy(&output.stderr).trim().to_owned();
    }
    let signature: String = arguments
        .iter()
        .map(|argument| {
            if argument.starts_with("uint32:") {
                'u'
            } else {
                's'
            }
        })
        .collect();
    let mut words = vec!["--json=short", "call", name, path, interface, member];
    if !arguments.is_empty() {
        words.push(&signature);
        words.extend(arguments);
    }
    let output = busctl(&words);
    let mut value: Value = serde_json::from_slice(&output.stdout).unwrap_or_default();
    hide_changing(&mut value);
    value.to_string()
}

/// Replaces values that differ in every run.
fn hide_changing(value: &mut Value) {
    match value {
        Value::Array(values) => {
            for value in values {
                hide_changing(value);
            }
        }
        Value::Object(members) => {
            for (name, value) in members {
                let is_changing = [
                    "Address",
                    "Arbiters",
                    "ConnectedSince",
                    "Health",
                    "Host",
                    "InstanceId",
                    "LastHeard",
                    "Listen",
                    "NodeId",
                    "NodeName",
                    "Port",
                    "Version",
                ];
                if is_changing.contains(&name.as_str()) {
                    value["data"] = json!("…");
                } else {
                    hide_changing(value);
                }
            }
        }
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => {}
    }
}

const HEURISTICS: &str = "org.corosync.Qdevice1.Heuristics";
const MANAGER: &str = "org.corosync.Qnetd1.Manager";
const PROPERTIES: &str = "org.freedesktop.DBus.Properties";
