//! Compares our reader and editor of `corosync.conf` with a real corosync, in separate namespaces.
//!
//! Skipped with a message unless run by root with corosync installed. `RUNS=100` tries more files.

#![expect(clippy::unwrap_used, reason = "a test fails by panicking")]

mod namespaces;

use libqdevice::base::SplitMix64;
use namespaces::{hide_system_directories, is_inside, run, start_corosync, try_corosync};
use qdevice_health::remedy::Remedy;
use qdevice_system::corosync_conf::file::{self as conf_file, TestResult};
use qdevice_system::corosync_conf::{ConfKey, CorosyncConf, Refusal, ValueType};
use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::process::{Child, Command};

#[test]
fn reader_rejects_what_corosync_rejects() {
    if !is_inside("reader_rejects_what_corosync_rejects") {
        return;
    }
    hide_system_directories();
    let mut rejected = 0;
    for seed in 0..runs(200) {
        let text = random_lines(&mut SplitMix64::new(seed));
        let ours = CorosyncConf::parse(&text).fault().map(|fault| fault.line);
        let shown = String::from_utf8_lossy(&text);
        let lines = text.split_inclusive(|byte| *byte == b'\n').count();
        let theirs = match conf_file::test(&text) {
            // Other reasons concern the cluster: the file could be parsed.
            TestResult::Rejected(reason) => reason.strip_prefix("line ").map(|rest| {
                let number = rest.split(':').next().unwrap();
                // The test appends lines, so a missing end is found after them.
                number.parse::<usize>().unwrap().min(lines)
            }),
            TestResult::Accepted => None,
            TestResult::Unknown(why) => panic!("{why}"),
        };
        assert_eq!(ours, theirs, "seed {seed}:\n{shown}");
        rejected += usize::from(ours.is_some());
    }
    assert!(rejected > 20, "only {rejected} files with faults");
}

#[test]
fn keys_are_those_in_cmap() {
    if !is_inside("keys_are_those_in_cmap") {
        return;
    }
    hide_system_directories();
    for seed in 0..runs(6) {
        let text = cluster(&mut SplitMix64::new(seed));
        let Ok(mut corosync) = try_corosync(&text) else {
            continue;
        };
        let theirs = cmap();
        stop(&mut corosync);
        let conf = CorosyncConf::parse(text.as_bytes());
        let ours: BTreeMap<String, String> = conf.keys().map(shown).collect();
        let added = ["nodelist.local_node_pos", "totem.interface.0.bindnetaddr"];
        let theirs: BTreeMap<_, _> = theirs
            .into_iter()
            .filter(|(name, _)| !added.contains(&&**name))
            .collect();
        assert_eq!(ours, theirs, "seed {seed}:\n{text}");
    }
}

#[test]
fn corosync_starts_with_added_device() {
    if !is_inside("corosync_starts_with_added_device") {
        return;
    }
    hide_system_directories();
    let mut started = 0;
    for seed in 0..runs(16) {
        let old = cluster(&mut SplitMix64::new(seed));
        let mut conf = CorosyncConf::parse(old.as_bytes());
        let mut corosync = match try_corosync(&old) {
            Ok(corosync) => corosync,
            Err(log) => {
                let is_known = !conf.conflicts().is_empty();
                assert!(is_known, "seed {seed}: {log}\n{old}");
                continue;
            }
        };
        let mut before = cmap();
        stop(&mut corosync);
        started += 1;
        let changes = match conf.add_device("qnetd.example.org", 5403) {
            Ok(changes) => changes,
            Err(Refusal::Conflict { conflict })
                if matches!(conflict.remedy, Remedy::EvenVotes { .. }) =>
            {
                continue;
            }
            Err(refusal) => panic!("seed {seed}: {refusal}\n{old}"),
        };
        let new = String::from_utf8(conf.bytes()).unwrap();
        let mut corosync = start_corosync(&new);
        let after = cmap();
        stop(&mut corosync);
        assert_eq!(after["quorum.device.net.host"], "(str) = qnetd.example.org");
        // Only reported changes and the server differ.
        before.retain(|name, value| {
            let is_changed = |key: &str| {
                changes
                    .iter()
                    .any(|change| change.remedy.keys().contains(&key))
            };
            after.get(name) != Some(value)
                && !is_changed(name)
                && !name.starts_with("quorum.device.net.")
        });
        assert!(before.is_empty(), "seed {seed}: {before:?}\n{old}\n{new}");
    }
    assert!(started > 5, "only {started} files were useful");
}

/// Returns lines that people could write in any order.
fn random_lines(rng: &mut SplitMix64) -> Vec<u8> {
    const LINES: [&str; 35] = [
        "totem {",
        "  quorum {",
        "\tdevice {",
        "nodelist {",
        "node {",
        "net{",
        "logging: {",
        "{",
        "totem { # main",
        "totem {}",
        "}",
        "  }\t",
        "}}",
        "} # end",
        "}",
        "}",
        "}",
        "# comment",
        "   # { comment }",
        "",
        " \t ",
        "version: 2",
        "version: 2 # old",
        "two_node: 1",
        "two_node: 300",
        "votes: -1",
        "votes: +1",
        "votes:",
        "host : qnetd : 5403",
        "exec_ping: /bin/sh -c \"ping; }\"",
        "exec_x: {",
        "my key: x",
        "key",
        "h\u{f6}st: x",
        "name: h\u{f6}st",
    ];
    let mut text = Vec::new();
    for _ in 0..rng.below(12) {
        let line = LINES[rng.below(35) as usize];
        text.extend(line.as_bytes());
        match rng.below(20) {
            0 => text.extend([b' '; 510]),
            1 => text.extend("#".repeat(505 - line.len()).as_bytes()),
            2 => text.push(0),
            3 => text.push(0xf6),
            _ => {}
        }
        text.extend([&b"\n"[..], b"\r\n", b"\n", b"\n"][rng.below(4) as usize]);
    }
    if rng.below(3) == 0 {
        text.pop();
    }
    text
}

/// Returns the configuration of a cluster with which corosync usually starts.
fn cluster(rng: &mut SplitMix64) -> String {
    let blank = ["  ", "\t", "    "][rng.below(3) as usize];
    let mut text = format!(
        "# generated\ntotem {{\n{blank}version: 2\n{blank}cluster_name:clinic \n{blank}transport: knet\n\n}}\nnodelist {{\n"
    );
    let nodes = 1 + rng.below(4);
    let has_votes = rng.below(3) == 0;
    for node in 1..=nodes {
        writeln!(
            text,
            "{blank}node {{\n ring0_addr: 127.0.0.{node}\n  name: node{node}\n nodeid: {node}"
        )
        .unwrap();
        if has_votes && rng.below(2) == 0 {
            writeln!(text, "quorum_votes: {}", 1 + rng.below(3)).unwrap();
        }
        writeln!(text, "{blank}}}").unwrap();
    }
    text += "}\nquorum {\n";
    if rng.below(5) != 0 {
        writeln!(text, "{blank}provider: corosync_votequorum").unwrap();
    }
    for (key, end) in [
        ("expected_votes", 6),
        ("two_node", 2),
        ("last_man_standing", 2),
        ("auto_tie_breaker", 2),
        ("allow_downscale", 2),
        ("wait_for_all", 2),
    ] {
        if rng.below(4) == 0 {
            writeln!(text, "{blank}{key}: {}", rng.below(end)).unwrap();
        }
    }
    match rng.below(4) {
        0 => text += "device {\n}\n",
        1 => {
            let algorithm = ["lms", "ffsplit", "2nodelms"][rng.below(3) as usize];
            writeln!(
                text,
                "device {{\nmodel: net\nnet {{\nhost: a\nalgorithm: {algorithm}\n}}"
            )
            .unwrap();
            if rng.below(2) == 0 {
                writeln!(text, "votes: {}", rng.below(4)).unwrap();
            }
            text += "}\n";
        }
        _ => {}
    }
    text += "}\nlogging {\nto_stderr: yes\nlogger_subsys {\nsubsys: QDEVICE\ndebug: off\n}\n}";
    text
}

/// Returns the keys of the running corosync that can come from the file, with types and values.
fn cmap() -> BTreeMap<String, String> {
    let output = Command::new("corosync-cmapctl").output().unwrap();
    let text = String::from_utf8(output.stdout).unwrap();
    let lines = text.lines().filter_map(|line| line.split_once(' '));
    let sections = ["totem.", "nodelist.", "quorum.", "logging."];
    lines
        .filter(|(name, _)| sections.iter().any(|section| name.starts_with(section)))
        .map(|(name, value)| (name.to_owned(), value.to_owned()))
        .collect()
}

/// Returns a key as `corosync-cmapctl` prints it.
fn shown(key: ConfKey<'_>) -> (String, String) {
    let value_type = match key.value_type {
        ValueType::Text => "str",
        ValueType::U8 => "u8",
        ValueType::U32 => "u32",
        ValueType::U64 => "u64",
    };
    let value = String::from_utf8_lossy(key.value);
    (key.name.clone(), format!("({value_type}) = {value}"))
}

fn stop(corosync: &mut Child) {
    corosync.kill().unwrap();
    corosync.wait().unwrap();
    // Files of a killed corosync prevent the next start.
    assert!(run("sh", &["-c", "rm -rf /dev/shm/* /run/corosync.pid"]));
}

fn runs(usual: u64) -> u64 {
    let wanted = std::env::var("RUNS").ok();
    wanted.map_or(usual, |runs| runs.parse().unwrap())
}
