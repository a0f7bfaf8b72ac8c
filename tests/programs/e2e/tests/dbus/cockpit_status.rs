//! Compares the open Cockpit pages with the tools while the state of a cluster changes.

use crate::browser::{Browser, has_texts, shows};
use crate::cockpit_host::{
    Access, arbiter_with, gain_access, hang_corosync, is_inside, open, output_of, run_nodes,
    set_members, start_nodes, url, wait_until_known,
};
use e2e::stage::{Signal, TOGETHER, Testbed};
use libqdevice::base::RingId;
use qdevice_health::events::{Event, EventKind, Source};
use qdevice_system::history::HistoryFile;
use serde_json::{Value, json};

fn json_of(tool: &str, args: &[&str]) -> Value {
    serde_json::from_str(&output_of(tool, &[args, &["--json"]].concat())).unwrap()
}

fn list(value: &Value) -> &[Value] {
    value.as_array().unwrap()
}

fn text(value: &Value) -> &str {
    value.as_str().unwrap()
}

/// Returns the text of a finding on a page.
fn problem(finding: &Value) -> String {
    format!(
        "{}Fix: {}",
        text(&finding["text"]),
        text(&finding["remedy"]).replace("run this command again", "check again")
    )
}

/// Returns a script that tests what a page says about the user's access and about its daemon.
fn frame(access: Access, is_running: bool) -> String {
    let is_limited = access == Access::Limited;
    format!(
        "{} === {is_limited} && {} === {} && !/as root|Only root|permission/i.test({})",
        shows("#limited", "With limited access"),
        shows("#daemon", "version"),
        is_running,
        "document.body.innerText"
    )
}

/// Waits until the arbiter's page contains `state`, and agrees with the tool.
fn compare_arbiter(browser: &mut Browser, access: Access, state: &str) {
    browser.until_shown("body", state);
    browser.until_current(|| {
        let status = json_of("qnetd-tool", &["status"]);
        let is_running = !status["listen"].is_null();
        let mut tests = vec![
            frame(access, is_running),
            format!("start.hidden === {is_running} && stale.hidden"),
        ];
        if let [cluster] = list(&status["clusters"]) {
            let explanation = json!(output_of("qnetd-tool", &["explain"]));
            tests.extend([
                format!("{explanation}.split('\\n').includes(why.textContent)"),
                format!(
                    "nodes.rows.length === {}",
                    list(&cluster["connected"]).len()
                ),
                format!(
                    "!!picture.querySelector('.link.vote') === {}",
                    cluster["has_vote"]
                ),
                format!(
                    "{} === {}",
                    shows("#picture", "quorate"),
                    cluster["quorate"]
                ),
            ]);
        } else {
            let lost = list(&status["lost_clusters"]).iter();
            let names: Vec<&str> = lost.map(|cluster| text(&cluster["name"])).collect();
            tests.push(has_texts("#clusters b", &names));
            tests.push(has_texts("#picture svg, #nodes tr", &[""; 0]));
        }
        if access == Access::Administrative {
            // The page shows the only cluster, so its problems precede those of the arbiter.
            let mut findings = list(&status["findings"]).to_vec();
            findings.sort_by_key(|finding| finding["cluster"].is_null());
            let problems: Vec<String> = findings.iter().map(problem).collect();
            let clusters = list(&status["clusters"]).iter();
            let sentences: Vec<&str> = clusters.map(|one| text(&one["sentence"])).collect();
            tests.push(has_texts("#verdict p", &sentences));
            tests.push(has_texts("#summary p", list(&status["sentences"])));
            tests.push(has_texts(
                "#problems > li:not(.more)",
                &problems[..problems.len().min(2)],
            ));
        }
        tests.join(" && ")
    });
}

/// Waits until the node's page contains `fact`, and agrees with the tool.
fn compare_node(browser: &mut Browser, access: Access, fact: &str) {
    browser.until_shown("body", fact);
    browser.until_current(|| {
        let status = json_of("qdevice-tool", &["status"]);
        let arbiters = list(&status["arbiters"]);
        let is_running = !arbiters.is_empty();
        // With limited access, only the daemon can tell.
        let is_known = is_running || access == Access::Administrative;
        let quorum = match status["quorate"].as_bool() {
            Some(true) if is_known => "Quorate",
            Some(false) if is_known => "No quorum",
            Some(_) | None => "Quorum unknown",
        };
        let mut tests = vec![frame(access, is_running), has_texts("#quorum", &[quorum])];
        if status["verdict"]["survives"] != true {
            tests.push("quorum.className !== 'good'".to_owned());
        }
        if access == Access::Limited {
            let state = |one: &Value| {
                let not = if one["state"] == "connected" {
                    ""
                } else {
                    "not "
                };
                format!("{}:{}, {not}connected", text(&one["host"]), one["port"])
            };
            let links: Vec<String> = arbiters.iter().map(state).collect();
            tests.push(has_texts("#facts div:nth-last-child(n + 3) dd", &links));
            if is_running {
                let cause = &json_of("qdevice-tool", &["-s"])["health"]["text"];
                let only = "[...findings.children].map(it => it.firstChild.textContent).join()";
                tests.push(format!("{only} === {cause}"));
            }
            return tests.join(" && ");
        }
        let state = |node: &Value| {
            if node["member"] == true {
                "member"
            } else {
                "missing"
            }
        };
        let members: Vec<&str> = list(&status["nodes"]).iter().map(state).collect();
        let votes: Vec<&str> = arbiters.iter().map(|one| text(&one["vote_text"])).collect();
        let doctor = json_of("qdevice-tool", &["doctor"]);
        let of_severity = |severity| {
            let findings = list(&doctor["findings"]).iter();
            let found = findings.filter(|finding| finding["severity"] == severity);
            found.map(problem).collect::<Vec<_>>()
        };
        tests.extend([
            has_texts("#verdict p", list(&status["sentences"])),
            has_texts("#members td:nth-child(2)", &members),
            has_texts("#arbiters td:last-child", &votes),
            has_texts("#findings > .error", &of_severity("error")),
            has_texts("#findings > .warning", &of_severity("warning")),
        ]);
        tests.join(" && ")
    });
}

/// Waits until the page shows the latest entries of `history` with their times, newest first.
fn compare_history(browser: &mut Browser, tool: &str, args: &[&str]) {
    browser.until_current(|| {
        let history = json_of(tool, &[&["history", "-n", "10"], args].concat());
        let mut entries = Vec::new();
        for note in list(&history["notes"]) {
            let sentences = vec![text(&note["sentence"])];
            entries.push((note["at_ms"].as_u64(), &note["time"], sentences));
        }
        for incident in list(&history["incidents"]) {
            let sentences: Vec<&str> = list(&incident["sentences"]).iter().map(text).collect();
            let began = incident["began_ms"].as_u64();
            entries.push((began, &incident["time"], sentences));
        }
        entries.sort_by_key(|(at, ..)| *at);
        entries.reverse();
        let sentences: Vec<&str> = entries
            .iter()
            .flat_map(|(.., lines)| lines.clone())
            .collect();
        let totals = list(&history["totals_table"]).iter().skip(1);
        let incidents: Vec<&str> = totals.map(|row| text(&row[3])).collect();
        format!(
            "{} && {} && document.querySelector('#history time').textContent === {}",
            has_texts("#totals td:nth-child(4)", &incidents),
            has_texts("#history p", &sentences),
            entries[0].1
        )
    });
}

fn stop_node(testbed: &mut Testbed, id: u32) {
    testbed.ask(id, "shutdown").unwrap();
    testbed.end_of(id).unwrap();
}

/// Takes both pages through a split, a dead and returning arbiter, a hung corosync and stopped
/// daemons.
fn follow_cluster(access: Access) {
    let is_limited = access == Access::Limited;
    let (_bus, mut testbed, _clusters) = arbiter_with(&[]);
    start_nodes(&mut testbed);
    let (mut browser, _cockpit) = open("qnetd", "?cluster=loopback");
    let _root = access.gain(&mut browser);
    let arbiter_page = browser.window.clone();
    browser.open_window(&url("qdevice", ""));
    let node_page = browser.window.clone();
    let mut compare = |state: &str, with_access: &str, without_access: &str| {
        browser.window = arbiter_page.clone();
        compare_arbiter(&mut browser, access, state);
        browser.window = node_page.clone();
        let fact = if is_limited {
            without_access
        } else {
            with_access
        };
        compare_node(&mut browser, access, fact);
    };
    compare("2 nodes", "3 of 3 votes", "This node has the vote of 127.");
    wait_until_known("loopback");

    testbed.split_two().unwrap();
    set_members(&[1], 1);
    compare("split", "2 of 3 votes", "node2");

    for id in [1, 2] {
        testbed.send_event(id, "ring 1/12 sees 1 2").unwrap();
    }
    testbed
        .until_cast(&[1, 2], RingId::new(1, 12), true)
        .unwrap();
    set_members(&[1, 2], 1);
    compare("2 nodes", "3 of 3 votes", "This node has the vote of 127.");

    testbed.kill_arbiter().unwrap();
    let healed = RingId::new(1, 12);
    testbed.until_cast(&[1, 2], healed, false).unwrap();
    set_members(&[1, 2], 0);
    compare("not running", "2 of 3 votes", "is not connected to 127.");
    testbed.start_arbiter().unwrap();
    testbed.until_cast(&[1, 2], healed, true).unwrap();
    set_members(&[1, 2], 1);
    compare("2 nodes", "3 of 3 votes", "This node has the vote of 127.");

    // Only the daemon of node 1 may have the name on the bus.
    stop_node(&mut testbed, 2);
    hang_corosync(&mut testbed);
    compare("loopback", "It is unknown whether", "cannot read the state");
    testbed.signal(1, Signal::KILL).unwrap();
    testbed.end_of(1).unwrap();
    run_nodes(&mut testbed);
    compare("2 nodes", "3 of 3 votes", "This node has the vote of 127.");
    browser.until_absent("cannot read the state");
    wait_until_known("loopback");

    stop_node(&mut testbed, 2);
    stop_node(&mut testbed, 1);
    set_members(&[1, 2], 0);
    compare_node(&mut browser, access, "not running");
    browser.until_shown("#start", "Start");
    if is_limited {
        browser.until_absent("History");
    } else {
        compare_history(&mut browser, "qdevice-tool", &[]);
    }
    browser.window = arbiter_page;
    compare_arbiter(&mut browser, access, "shut down");
    browser.until_shown("#why", "No node of this cluster is connected");
    browser.until_shown(
        "#events",
        "The last node of cluster loopback has disconnected",
    );
    if is_limited {
        browser.until_shown("#history", "is chosen for the vote");
        return;
    }
    compare_history(&mut browser, "qnetd-tool", &["loopback"]);
    testbed.ask_arbiter("shutdown").unwrap();
    browser.until_shown("#daemon", "not running");
    browser.until_shown("#history li", "the arbiter was stopped cleanly");
    browser.run("window.isOld = true; location.hash = '#/'; location.reload()");
    browser.until("!window.isOld");
    compare_history(&mut browser, "qnetd-tool", &[]);
}

#[test]
fn pages_follow_cluster_with_access() {
    if is_inside("cockpit_status::pages_follow_cluster_with_access") {
        follow_cluster(Access::Administrative);
    }
}

#[test]
fn pages_follow_cluster_without_access() {
    if is_inside("cockpit_status::pages_follow_cluster_without_access") {
        follow_cluster(Access::Limited);
    }
}

#[test]
fn cut_history_can_show_older_entries() {
    if !is_inside("cockpit_status::cut_history_can_show_older_entries") {
        return;
    }
    let (_bus, testbed, _clusters) = arbiter_with(&[]);
    let state = testbed.arbiter_socket().with_file_name("arbiter.state");
    let file = HistoryFile::beside(state.to_str().unwrap(), Source::Qnetd).unwrap();
    for number in 0..12 {
        let event = Event {
            text: Some(format!("number {number}.")),
            ..EventKind::CertificateSigned.into()
        };
        file.add(&event).unwrap();
    }
    let (mut browser, _cockpit) = open("qnetd", "");
    let _root = gain_access(&mut browser);
    browser.until_shown("#cut", "Older entries are not shown");
    browser.until("document.querySelectorAll('#history li').length === 10");
    browser.click("#older", 1);
    browser.until_shown("#history", "Signed number 0.");
    browser.until("document.getElementById('cut').hidden");
}

#[test]
fn access_adds_missing_facts() {
    if !is_inside("cockpit_status::access_adds_missing_facts") {
        return;
    }
    let (_bus, mut testbed, _clusters) = arbiter_with(&[]);
    start_nodes(&mut testbed);
    let (mut browser, _cockpit) = open("qnetd", "");
    browser.until_shown("#history", "partition node1, node2 is chosen for the vote");
    let arbiter_page = browser.window.clone();
    browser.open_window(&url("qdevice", ""));
    compare_node(&mut browser, Access::Limited, "This node has the vote");

    let _root = gain_access(&mut browser);
    compare_node(&mut browser, Access::Administrative, "3 of 3 votes");
    browser.until("document.querySelectorAll('#forecast li').length === 4");
    compare_history(&mut browser, "qdevice-tool", &[]);
    browser.window = arbiter_page;
    compare_arbiter(&mut browser, Access::Administrative, "2 nodes");
    compare_history(&mut browser, "qnetd-tool", &["loopback"]);
}

#[test]
fn node_page_follows_two_failures() {
    if !is_inside("cockpit_status::node_page_follows_two_failures") {
        return;
    }
    let (_bus, mut testbed, _clusters) = arbiter_with(&[]);
    start_nodes(&mut testbed);
    let (mut browser, _cockpit) = open("qdevice", "");
    browser.until_shown("#findings", "This node has the vote of 127.");
    testbed.kill_arbiter().unwrap();
    testbed.until_cast(&[1, 2], TOGETHER, false).unwrap();
    set_members(&[1, 2], 0);
    compare_node(
        &mut browser,
        Access::Limited,
        "This node is not connected to 127.",
    );
    browser.until_shown("#findings", "Fix: start corosync-qnetd");
    let _root = gain_access(&mut browser);
    compare_node(&mut browser, Access::Administrative, "2 of 3 votes");
    browser.until_shown("#verdict.risk p + p", "does NOT survive");

    stop_node(&mut testbed, 2);
    testbed.send_event(1, "ring 1/8 sees 1").unwrap();
    set_members(&[1], 0);
    compare_node(&mut browser, Access::Administrative, "NO QUORUM");
}

#[test]
fn banner_and_reason_follow_the_vote() {
    if !is_inside("cockpit_status::banner_and_reason_follow_the_vote") {
        return;
    }
    let (_bus, _testbed, clusters) = arbiter_with(&[("prod", 4)]);
    let (mut browser, _cockpit) = open("qnetd", "?cluster=prod");
    let _root = gain_access(&mut browser);
    compare_arbiter(&mut browser, Access::Administrative, "4 nodes");
    let steps: [(&[&[u32]], &str); 3] = [
        (&[&[1, 2], &[3, 4]], "db1 and db2"),
        (&[&[1, 3], &[2, 4]], "db1 and db3"),
        (&[&[1, 2], &[3], &[4]], "db1 and db2"),
    ];
    for (partitions, winners) in steps {
        clusters.split("prod", partitions);
        browser.until_shown("#why", &format!("The partition of {winners} wins"));
        browser.until_shown("#problems", winners);
        compare_arbiter(&mut browser, Access::Administrative, "split");
    }
    let reason = "because the other connected partitions (db3 | db4) are too small to get the vote";
    browser.until_shown("#why", reason);
    assert!(output_of("qnetd-tool", &["explain"]).contains(reason));
}
