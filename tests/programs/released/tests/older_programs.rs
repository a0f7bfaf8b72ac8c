//! Programs of the latest release beside today's.
//!
//! `reports/RELEASE` has replies of that release's daemons, which today's tools must understand.
//! The ignored tests need the programs themselves: `beside.sh` builds and runs them.

#![expect(clippy::unwrap_used, reason = "a test fails by panicking")]

use bed::schema::Schema;
use e2e::stage::{Signal, Testbed};
use libqdevice::base::Millis;
use libqdevice::report::DeviceReport;
use qdevice_health::judgement::judge;
use qdevice_system::clock;
use released::older::{Replies, old_programs, play, recorded, testbed};
use serde_json::Value;
use std::collections::BTreeMap;
use std::io::{BufRead as _, BufReader, Write as _};
use std::os::unix::net::UnixListener;
use std::path::Path;
use std::process::Command;
use std::{fs, thread};

/// Contains all of today's programs.
const TODAY: &str = env!("CARGO_BIN_EXE_released");

/// Name of the daemon and its tool, and the command lines to try.
const SERVER: (&str, &[&str]) = (
    "qnetd",
    &[
        "-s",
        "-s -v",
        "status --table",
        "-s --json",
        "-l",
        "-l -v",
        "nodes",
        "-l --json",
        "security",
        "history -c loopback",
        "history --table -c loopback",
        "history --json -c loopback",
        "explain -c loopback",
        "what-if 1/2 -c loopback",
        "what-if 1/2 --json -c loopback",
        "--metrics",
    ],
);
const NODE: (&str, &[&str]) = (
    "qdevice",
    &[
        "-s",
        "-s -v",
        "status --table",
        "-s --json",
        "history",
        "history --table",
        "history --json",
        "explain",
        "heuristics",
        "heuristics --table",
        "heuristics --json",
        "--metrics",
    ],
);

/// Runs a tool with each of the options. Returns the outputs by option.
fn run_tool(program: &Path, (name, options): (&str, &[&str]), socket: &Path) -> Replies {
    let run = |words: &&str| {
        let mut command = Command::new(program);
        command
            .arg(format!("{name}-tool"))
            .args(words.split(' '))
            .arg("-p")
            .arg(socket)
            .env("COLUMNS", "200");
        let output = command.output().unwrap();
        let text = String::from_utf8(output.stdout).unwrap();
        let error = String::from_utf8(output.stderr).unwrap();
        let context = format!("{} {name}-tool {words}: {error}{text}", program.display());
        assert!(output.status.success() && error.is_empty(), "{context}");
        if words.contains("--json") {
            let report = serde_json::from_str(&text).unwrap();
            assert_eq!(Schema::published().check(&report), Ok(()), "{context}");
        }
        if *words == "--metrics" {
            assert!(
                text.contains(&format!("\ncorosync_{name}_up 1\n")),
                "{context}"
            );
        }
        ((*words).to_owned(), text)
    };
    options.iter().map(run).collect()
}

/// Answers like a daemon of a release.
fn serve(socket: &Path, replies: Replies) {
    let listener = UnixListener::bind(socket).unwrap();
    thread::spawn(move || {
        for client in listener.incoming() {
            let mut client = client.unwrap();
            let mut request = String::new();
            BufReader::new(&client).read_line(&mut request).unwrap();
            if request.is_empty() {
                // The tool has only asked for the process of the daemon.
                continue;
            }
            let unknown = || format!("Error\nNo reply is recorded for '{}'\n", request.trim());
            let reply = replies
                .get(request.trim())
                .map_or_else(unknown, |text| format!("OK\n{text}"));
            client.write_all(reply.as_bytes()).unwrap();
        }
    });
}

#[test]
fn tools_understand_older_daemons() {
    let sockets = tempfile::tempdir().unwrap();
    let mut count = 0;
    for release in fs::read_dir(recorded()).unwrap() {
        for state in fs::read_dir(release.unwrap().path()).unwrap() {
            let state = state.unwrap().path();
            let text = fs::read_to_string(&state).unwrap();
            let mut daemons: BTreeMap<String, Replies> = serde_json::from_str(&text).unwrap();
            for tool in [SERVER, NODE] {
                let Some(replies) = daemons.remove(tool.0) else {
                    continue;
                };
                count += 1;
                let socket = sockets.path().join(count.to_string());
                serve(&socket, replies.clone());
                let shown = run_tool(Path::new(TODAY), tool, &socket);
                if tool == NODE {
                    assert_same_health(&replies["json status"], &shown);
                }
            }
        }
    }
    assert!(count >= 6, "only {count} daemons are recorded");
}

/// Checks that today's tool finds the problem that the daemon has reported.
fn assert_same_health(sent: &str, shown: &Replies) {
    let report: DeviceReport = serde_json::from_str(sent).unwrap();
    let today = judge(&report, None);
    assert_eq!(Some(today.state), report.health.map(|health| health.state));
    assert!(shown["explain"].starts_with(&today.finding.text));
}

#[test]
#[ignore = "needs programs of a release: beside.sh"]
fn works_beside_other_release() {
    let today = Path::new(TODAY);
    let todays_node = vec![today.into(), "node".into()];
    let (old, old_node) = old_programs().unwrap();
    for (server, node, server_tool, node_tool) in [
        (today, old_node, old.as_path(), today),
        (old.as_path(), todays_node, today, old.as_path()),
    ] {
        play(&mut testbed(server, node).unwrap(), |_, testbed, id| {
            run_tool(server_tool, SERVER, &testbed.arbiter_socket());
            run_tool(node_tool, NODE, &testbed.node_socket(id));
            Ok(())
        })
        .unwrap();
    }
}

/// One of two nodes is down, so the other one needs the server's vote.
#[test]
#[ignore = "needs programs of a release: beside.sh"]
fn server_update_beside_old_node() {
    let (old, old_node) = old_programs().unwrap();
    let mut testbed = testbed(&old, old_node).unwrap();
    testbed.start_arbiter().unwrap();
    testbed.start_two().unwrap();
    testbed.signal(2, Signal::KILL).unwrap();
    testbed.send_event(1, "ring 1/8 sees 1").unwrap();
    testbed.until_cast(&[1], e2e::stage::LEFT, true).unwrap();
    let start = clock::now();
    testbed
        .update_arbiter(vec![TODAY.into(), "qnetd".into()])
        .unwrap();
    let has_vote = |testbed: &Testbed| {
        let list: Value = serde_json::from_str(&testbed.ask_arbiter("json list").unwrap()).unwrap();
        list["clusters"][0]["nodes"][0]["may_cast"] == true
            && testbed.vote_state(1).cast == Some((e2e::stage::LEFT, true))
    };
    while !has_vote(&testbed) {
        testbed.follow(clock::now().after(Millis(100))).unwrap();
        let passed = clock::now().since(start);
        assert!(passed < 3_000, "no vote for {passed} ms");
    }
}
