//! Every key and setting is either drawn by the random worlds, or listed here with the reason why
//! not.

use libqdevice::client::QdeviceSettings;
use libqdevice::server::QnetdSettings;
use libqdevice::settings::Settings;
use sim::{Plan, first_cmap, server_settings, settings};
use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::Path;

/// Keys that votequorum of corosync 3.1 reads. [C: votequorum.c]
const OF_VOTEQUORUM: [&str; 16] = [
    "nodelist.node.quorum_votes",
    "quorum.allow_downscale",
    "quorum.auto_tie_breaker",
    "quorum.auto_tie_breaker_node",
    "quorum.cancel_wait_for_all",
    "quorum.device.model",
    "quorum.device.sync_timeout",
    "quorum.device.timeout",
    "quorum.device.votes",
    "quorum.expected_votes",
    "quorum.expected_votes_tracking",
    "quorum.last_man_standing",
    "quorum.last_man_standing_window",
    "quorum.two_node",
    "quorum.votes",
    "quorum.wait_for_all",
];

/// Keys that no world draws. A name that ends with a dot or an underscore stands for all that begin
/// with it.
const KEYS_NOT_DRAWN: &[(&str, &[&str])] = &[
    (
        "corosync refuses the device with these, as with two_node",
        &[
            "quorum.allow_downscale",
            "quorum.last_man_standing",
            "quorum.last_man_standing_window",
        ],
    ),
    (
        "an administrator overrules the votes with it, which is a limit",
        &["quorum.cancel_wait_for_all"],
    ),
    (
        "the model of votequorum lacks it; a node then assumes the fewest expected votes",
        &["quorum.expected_votes_tracking"],
    ),
    (
        "quorum_votes in the node list overrides it",
        &["quorum.votes"],
    ),
    (
        "they name nodes, cluster or port, and any values behave alike",
        &[
            "quorum.device.net.port",
            "runtime.members.ip",
            "runtime.votequorum.this_node_id",
            "totem.clear_node_high_bit",
            "totem.cluster_name",
        ],
    ),
    (
        "the fault AddNode changes it while a world runs",
        &["totem.config_version"],
    ),
    (
        "it only matters for one-way faults that keep interrupting rings, which the scenarios one-way-… cover",
        &["totem.transport"],
    ),
    ("they affect only the log", &["logging."]),
    ("corosync signals a reload with them", &["config."]),
    (
        "it is no setting, and the model of votequorum reports it",
        &["runtime.votequorum.wait_for_all_status"],
    ),
];

const NODE_SETTINGS_NOT_DRAWN: &[(&str, &[&str])] = &[
    (
        "the state machine does not see files, local sockets, hooks or D-Bus",
        &[
            "lock_file",
            "local_socket_",
            "ipc_",
            "dbus",
            "event_hook",
            "event_hook_",
            "net_nss_",
        ],
    ),
    (
        "the fault FullDisk has the same effect as no file",
        &["server_file"],
    ),
    (
        "they concern only the start of the daemon",
        &["max_cs_try_again", "votequorum_device_name"],
    ),
    (
        "they only limit the values of keys that are drawn",
        &[
            "heuristics_min_",
            "heuristics_max_",
            "net_min_connect_timeout",
            "net_max_connect_timeout",
            "net_test_algorithm_enabled",
        ],
    ),
    (
        "they concern how heuristics are run, and any result is drawn",
        &[
            "heuristics_ipc_",
            "heuristics_use_execvp",
            "heuristics_kill_list_interval",
        ],
    ),
    (
        "a message beyond these limits ends the connection, which is drawn",
        &[
            "net_initial_msg_",
            "net_min_msg_send_size",
            "net_max_msg_receive_size",
            "net_max_send_buffers",
        ],
    ),
];

const SERVER_SETTINGS_NOT_DRAWN: &[(&str, &[&str])] = &[
    (
        "the state machine does not see files, local sockets, hooks or D-Bus",
        &[
            "lock_file",
            "local_socket_",
            "ipc_",
            "dbus",
            "event_hook",
            "event_hook_",
            "nss_db_dir",
            "cert_nickname",
        ],
    ),
    (
        "the fault KillServer has the same effect as no file",
        &["state_file"],
    ),
    (
        "beyond these limits messages are delayed or the connection ends, which is drawn",
        &["listen_backlog", "max_"],
    ),
];

fn plans() -> impl Iterator<Item = Plan> {
    (0..2_000).map(Plan::with_administration)
}

/// Removes the numbers and placeholders from a key, such as the position in the node list.
fn without_numbers(key: &str) -> String {
    let is_name = |part: &&str| !part.starts_with(|c: char| c == '{' || c.is_ascii_digit());
    key.split('.').filter(is_name).collect::<Vec<_>>().join(".")
}

/// Adds the keys that the code below a folder names, without those in its tests.
fn add_keys_in(folder: &Path, keys: &mut BTreeSet<String>) -> std::io::Result<()> {
    for entry in fs::read_dir(folder)? {
        let path = entry?.path();
        if path.file_stem().is_some_and(|name| name == "tests") {
            continue;
        }
        if path.is_dir() {
            add_keys_in(&path, keys)?;
            continue;
        }
        let text = fs::read_to_string(&path)?;
        let code = text
            .split("#[cfg(test)]\nmod tests {")
            .next()
            .unwrap_or(&text);
        for literal in code.split('"') {
            let is_key_character = |c: char| c.is_ascii_alphanumeric() || "._{}".contains(c);
            if !literal.chars().all(is_key_character) || literal.ends_with(['.', '_', '}']) {
                continue;
            }
            match literal.split_once('.') {
                Some(("heuristics", _)) => keys.insert(format!("quorum.device.{literal}")),
                Some(("quorum" | "totem" | "nodelist" | "runtime" | "logging" | "config", _)) => {
                    keys.insert(without_numbers(literal))
                }
                Some(_) | None => false,
            };
        }
    }
    Ok(())
}

/// Checks that each name is either drawn or listed, and that the list has nothing else.
fn check(names: &BTreeSet<String>, drawn: &BTreeSet<String>, list: &[(&str, &[&str])]) {
    let entries = || list.iter().flat_map(|(_, entries)| entries.iter().copied());
    let covers = |entry: &str, name: &str| {
        name == entry || entry.ends_with(['.', '_']) && name.starts_with(entry)
    };
    let is_listed = |name: &str| entries().any(|entry| covers(entry, name));
    let wrong: Vec<&String> = names
        .iter()
        .filter(|name| drawn.contains(*name) == is_listed(name))
        .collect();
    assert!(
        wrong.is_empty(),
        "either draw these in random_settings.rs, or list them here: {wrong:?}"
    );
    let unused: Vec<&str> = entries()
        .filter(|entry| !names.iter().any(|name| covers(entry, name)))
        .collect();
    assert!(unused.is_empty(), "nothing reads these: {unused:?}");
}

fn check_settings<S: Settings>(of: fn(&Plan) -> S, list: &[(&str, &[&str])]) {
    let all: Vec<S> = plans().map(|plan| of(&plan)).collect();
    let (mut names, mut drawn) = (BTreeSet::new(), BTreeSet::new());
    for spec in S::TABLE {
        names.insert(spec.name.to_owned());
        if all
            .iter()
            .any(|one| (spec.show)(one) != (spec.show)(&all[0]))
        {
            drawn.insert(spec.name.to_owned());
        }
    }
    check(&names, &drawn, list);
}

#[test]
fn every_key_is_drawn_or_listed() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..");
    let mut keys: BTreeSet<String> = OF_VOTEQUORUM.map(String::from).into();
    for folder in [
        "libqdevice/src/client",
        "qdevice/src",
        "crates/corosync/src",
    ] {
        add_keys_in(&root.join(folder), &mut keys).unwrap();
    }
    // A section is not a key.
    keys.remove("quorum.device");
    let of_plan = |plan: Plan| {
        let mut values = BTreeMap::new();
        for (key, value) in first_cmap(&plan).starting_with("") {
            values.insert(without_numbers(key), format!("{value:?}"));
        }
        values
    };
    let all: Vec<BTreeMap<String, String>> = plans().map(of_plan).collect();
    let varies = |key: &&String| all.iter().any(|one| one.get(*key) != all[0].get(*key));
    let drawn = keys.iter().filter(varies).cloned().collect();
    check(&keys, &drawn, KEYS_NOT_DRAWN);
}

#[test]
fn every_setting_of_the_node_is_drawn_or_listed() {
    check_settings::<QdeviceSettings>(settings, NODE_SETTINGS_NOT_DRAWN);
}

#[test]
fn every_setting_of_the_server_is_drawn_or_listed() {
    check_settings::<QnetdSettings>(server_settings, SERVER_SETTINGS_NOT_DRAWN);
}
