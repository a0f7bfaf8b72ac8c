//! Tests that the Cockpit pages never show a state that is no longer true.

use crate::QDEVICE;
use crate::browser::{has_texts, shows};
use crate::bus::{has_owner, start, wait_for};
use crate::cockpit_host::{
    Access, arbiter_with, configure_node, gain_access, is_inside, open, output_of, run,
    set_heuristics, set_members, set_votequorum, start_nodes, url,
};
use bed::process::Process;
use e2e::stage::{Signal, TOGETHER};
use qdevice_system::clock;
use serde_json::json;
use std::fs;
use std::process::Command;

const IS_GREEN: &str = "document.querySelector('#quorum.good') !== null";

fn cut_network(access: Access) {
    let (_bus, mut testbed, _clusters) = arbiter_with(&[]);
    start_nodes(&mut testbed);
    let (mut browser, _cockpit) = open("qnetd", "?cluster=loopback");
    let _root = access.gain(&mut browser);
    let arbiter_page = browser.window.clone();
    browser.open_window(&url("qdevice", ""));
    let (mut of_arbiter, mut of_node) = (shows("#picture", "has the vote"), IS_GREEN.to_owned());
    if access == Access::Administrative {
        of_arbiter = format!("{of_arbiter} && {}", shows("#summary", "is quorate"));
        of_node = format!("{of_node} && {}", shows("#findings", "checks passed"));
    }
    let pages = [
        (arbiter_page, of_arbiter),
        (browser.window.clone(), of_node),
    ];
    for (page, is_healthy) in &pages {
        browser.window = page.clone();
        browser.until(is_healthy);
    }

    // The connection stays open, as it does when a cable is pulled.
    let rules = "add table inet cut
        add chain inet cut input { type filter hook input priority 0; }
        add rule inet cut input tcp dport 9090 drop
        add rule inet cut input tcp sport 9090 drop";
    run("nft", &[rules]);
    let cut_at = clock::now();
    for (page, _) in &pages {
        browser.window = page.clone();
        browser.until_shown("header", "is unknown");
    }
    let took = clock::now().since(cut_at);
    println!("Both pages say \"unknown\" after {took} ms");
    assert!(took <= 15_000, "{took} ms");
    for (page, _) in &pages {
        browser.window = page.clone();
        browser.until_shown("#stale", "the host is not responding");
        let claims = "/quorate|has the vote|keeps its quorum|passed/i
            .exec(document.body.innerText)?.input ?? false";
        assert_eq!(browser.run(claims), json!(false));
    }
    browser.until_shown("#quorum", "Quorum unknown");

    run("nft", &["delete table inet cut"]);
    for (page, is_healthy) in &pages {
        browser.window = page.clone();
        browser.until(&format!("{is_healthy} && stale.hidden"));
    }
}

#[test]
fn cut_network_is_unknown_with_access() {
    if is_inside("cockpit_freshness::cut_network_is_unknown_with_access") {
        cut_network(Access::Administrative);
    }
}

#[test]
fn cut_network_is_unknown_without_access() {
    if is_inside("cockpit_freshness::cut_network_is_unknown_without_access") {
        cut_network(Access::Limited);
    }
}

fn reload_heuristics(access: Access) {
    let (_bus, mut testbed, _clusters) = arbiter_with(&[]);
    start_nodes(&mut testbed);
    let (mut browser, _cockpit) = open("qdevice", "");
    let _root = access.gain(&mut browser);
    let line = |text| has_texts("#facts div:last-child dd", &[text]);
    browser.until(&format!("{} && run.hidden && {IS_GREEN}", line("off")));
    browser.watch_for("/Heuristics\\s+off[^]*heuristics are failing/");

    set_heuristics(&mut testbed, "on", "/bin/false");
    browser.until_shown("#findings", "The heuristics are failing");
    browser.until(&format!(
        "{} && !run.hidden && !({IS_GREEN})",
        line("failed")
    ));

    set_heuristics(&mut testbed, "off", "/bin/false");
    browser.until(&format!("{} && run.hidden && {IS_GREEN}", line("off")));
    browser.until_absent("heuristics are failing");
    browser.assert_never_matched();
    assert_eq!(
        output_of("qdevice-tool", &["heuristics"]),
        "No heuristics have run.\n"
    );

    set_heuristics(&mut testbed, "sync", "/bin/false");
    browser.until(&format!("{} && !run.hidden", line("not run yet")));
}

#[test]
fn heuristics_follow_reload_with_access() {
    if is_inside("cockpit_freshness::heuristics_follow_reload_with_access") {
        reload_heuristics(Access::Administrative);
    }
}

#[test]
fn heuristics_follow_reload_without_access() {
    if is_inside("cockpit_freshness::heuristics_follow_reload_without_access") {
        reload_heuristics(Access::Limited);
    }
}

#[test]
fn new_access_shows_no_reply_of_the_old() {
    if !is_inside("cockpit_freshness::new_access_shows_no_reply_of_the_old") {
        return;
    }
    let (_bus, mut testbed, _clusters) = arbiter_with(&[]);
    start_nodes(&mut testbed);
    let (mut browser, _cockpit) = open("qdevice", "");
    browser.until(IS_GREEN);
    // The page also runs `status` with limited access, but shows nothing when that has ended.
    browser.run("new Promise(done => setTimeout(done, 2500))");
    browser.watch_for("/Quorum unknown|unknown whether|permission denied|only root/i");
    let _root = gain_access(&mut browser);
    browser.until_shown("#findings", "checks passed");
    browser.assert_never_matched();
}

/// Starts another arbiter on the port of the first one.
fn start_arbiter_at(host: &str, port: u16) -> Process {
    let mut command = Command::new(env!("CARGO_BIN_EXE_loopback-demo"));
    command.args([
        "qnetd",
        "-f",
        "-s",
        "off",
        "-l",
        host,
        "-p",
        &port.to_string(),
        "-S",
        "dbus=off",
    ]);
    fs::create_dir(format!("/run/{host}")).unwrap();
    for setting in ["lock_file", "local_socket_file", "state_file"] {
        command.args(["-S", &format!("{setting}=/run/{host}/{setting}")]);
    }
    start(&mut command)
}

#[test]
fn dead_arbiter_is_one_current_warning() {
    if !is_inside("cockpit_freshness::dead_arbiter_is_one_current_warning") {
        return;
    }
    let (_bus, mut testbed, _clusters) = arbiter_with(&[]);
    let address = testbed.address();
    let [_second, third] =
        ["127.9.9.2", "127.9.9.3"].map(|host| start_arbiter_at(host, address.port()));
    let hosts = format!("{},127.9.9.2,127.9.9.3", address.ip());
    configure_node(&testbed, &hosts);
    set_members(&[1, 2], 1);
    let setting = format!("quorum.device.net.host={hosts}");
    for id in [1, 2] {
        testbed
            .start_node(id, &[1, 2], &["--set", &setting])
            .unwrap();
        testbed.send_event(id, "ring 1/4 sees 1 2").unwrap();
        wait_for("the name", || has_owner(QDEVICE));
    }
    testbed.until_cast(&[1, 2], TOGETHER, true).unwrap();
    let (mut browser, _cockpit) = open("qdevice", "");
    browser.until(IS_GREEN);

    drop(third);
    let is_amber = has_texts("#quorum.warn", &["Quorate"]);
    browser.until_shown("#findings", "not connected to 127.9.9.3");
    assert_eq!(browser.run(&is_amber), json!(true));
    let _root = gain_access(&mut browser);
    let has_reason = |reason| {
        format!(
            "{} && {}",
            shows("#findings", "checks passed"),
            shows("#findings .warning", reason)
        )
    };
    browser.until(&has_reason("Connection refused"));
    assert_eq!(browser.run(&is_amber), json!(true));
    let problems = "[...document.querySelectorAll('#findings > :is(.error, .warning)')]
        .filter(it => it.textContent.includes('127.9.9.3')).length";
    assert_eq!(browser.run(problems), json!(1));

    run(
        "ip",
        &["route", "add", "unreachable", "127.9.9.3", "table", "local"],
    );
    browser.until(&has_reason("No route to host"));
}

#[test]
fn daemon_that_waits_is_not_called_stopped() {
    if !is_inside("cockpit_freshness::daemon_that_waits_is_not_called_stopped") {
        return;
    }
    let (_bus, mut testbed, _clusters) = arbiter_with(&[]);
    start_nodes(&mut testbed);
    // These are the flags of a device whose daemon has not polled for its timeout.
    set_votequorum(&[1, 2], &["registered"]);
    let (mut browser, _cockpit) = open("qdevice", "");
    let _root = gain_access(&mut browser);
    let votes = |texts: [&str; 2]| has_texts("#members td:last-child", &texts);
    browser.until(&votes(["waiting", "waiting"]));
    assert_eq!(
        output_of("qdevice-tool", &["status"])
            .matches("  waiting")
            .count(),
        2
    );
    for (id, expected) in [(2, ["waiting", "stopped"]), (1, ["stopped", "stopped"])] {
        testbed.signal(id, Signal::KILL).unwrap();
        testbed.end_of(id).unwrap();
        browser.until(&votes(expected));
    }
}
