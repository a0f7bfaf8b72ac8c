//! Tests that the buttons of the Cockpit pages act on what the user chose, and their errors.

use crate::browser::{Browser, shows};
use crate::bus::{has_owner, start_bus, wait_for};
use crate::cockpit_host::{
    arbiter_with, gain_access, is_inside, open, run_nodes, set_heuristics, start_nodes, url,
};
use crate::polkit::start_polkit;
use crate::testbed;
use bed::bus::POLKITD;
use bed::script::install;
use e2e::stage::{Signal, Testbed};
use rustix::process::{Pid, kill_process};
use serde_json::json;
use std::fs;
use std::path::Path;

fn disconnections(testbed: &Testbed) -> usize {
    testbed.logs().matches("An administrator requested").count()
}

/// Moves the focus to an element, and presses Enter.
fn activate(browser: &mut Browser, selector: &str) {
    browser.until_shown(selector, "");
    browser.run(&format!("document.querySelector({selector:?}).focus()"));
    browser.press("Enter");
}

const NO_ERROR: &str = "![...document.querySelectorAll('.failure')].some(it => !it.hidden)";
const NO_DIALOG: &str = "!document.querySelector('dialog').open";

#[test]
fn disconnect_hits_the_chosen_node() {
    if !is_inside("cockpit_actions::disconnect_hits_the_chosen_node") {
        return;
    }
    let (_bus, testbed, clusters) = arbiter_with(&[("prod", 2), ("shop", 2)]);
    let (mut browser, _cockpit) = open("qnetd", "");
    let _root = gain_access(&mut browser);
    browser.until_shown("#name", "prod");
    browser.run("document.querySelector('#nodes button').focus()");
    clusters.split("shop", &[&[1], &[2]]);
    browser.until_shown("#clusters a.rank2", "shop");
    browser.press("Enter");
    browser.until_shown("#question", "Disconnect db1 (node 1) of cluster \"prod\"?");
    // A key that repeats reaches Cancel.
    browser.press("Enter");
    browser.until(NO_DIALOG);

    // The question ends with the connection that it concerns.
    activate(&mut browser, "[data-key='disconnect 2 of prod']");
    browser.until_shown("#question", "db2 (node 2)");
    clusters.split("prod", &[&[1]]);
    browser.until(NO_DIALOG);

    activate(&mut browser, "[data-key='disconnect 1 of prod']");
    browser.click("#disconnect", 2);
    assert_eq!(browser.run(&shows("#question", "db1")), json!(true));
    browser.click("#disconnect", 1);
    browser.until(NO_DIALOG);
    browser.until_shown("#events", "db1 of cluster prod at");
    wait_for("the request", || disconnections(&testbed) > 0);
    assert_eq!(disconnections(&testbed), 1);
    let other = shows("#events", "of cluster shop at");
    assert_eq!(browser.run(&other), json!(false));
}

#[test]
fn refused_disconnect_leaves_no_error() {
    if !is_inside("cockpit_actions::refused_disconnect_leaves_no_error") {
        return;
    }
    let (_bus, testbed, _clusters) = arbiter_with(&[("prod", 2), ("shop", 2)]);
    let (mut browser, _cockpit) = open("qnetd", "?cluster=prod");
    browser.resize(390, 500);
    let fail = |browser: &mut Browser| {
        activate(browser, "#nodes button");
        browser.click("#disconnect", 1);
        browser.until_shown("dialog .failure", "You may need administrative access");
    };
    fail(&mut browser);
    let [_, y] = browser.centre("dialog .failure");
    assert!((0.0..500.0).contains(&y), "{y}");
    browser.press("Escape");
    browser.until(NO_ERROR);

    fail(&mut browser);
    browser.run("location.hash = '#/?cluster=shop'");
    browser.until_shown("#name", "shop");
    browser.until(&format!("{NO_DIALOG} && {NO_ERROR}"));

    fail(&mut browser);
    let _root = gain_access(&mut browser);
    browser.until(NO_ERROR);
    assert_eq!(disconnections(&testbed), 0);
}

#[test]
fn polkit_rule_grants_the_actions() {
    if !is_inside("cockpit_actions::polkit_rule_grants_the_actions")
        || bed::skip::without(&[POLKITD])
    {
        return;
    }
    let (_bus, mut testbed, _clusters) = arbiter_with(&[]);
    start_nodes(&mut testbed);
    let actions = [
        "org.corosync.qnetd1.disconnect-node",
        "org.corosync.qdevice1.run-heuristics",
    ];
    let polkit = start_polkit("daemon", &actions);
    let (mut browser, _cockpit) = open("qnetd", "?cluster=loopback");
    activate(&mut browser, "[data-key='disconnect 2 of loopback']");
    browser.click("#disconnect", 1);
    browser.until(
        "document.querySelector('dialog .failure').textContent.startsWith('Not authorized')",
    );

    drop(polkit);
    wait_for("the end of polkit", || {
        !has_owner("org.freedesktop.PolicyKit1")
    });
    let _polkit = start_polkit("nobody", &actions);
    let arbiter = Pid::from_raw(testbed.arbiter_id().unwrap().try_into().unwrap()).unwrap();
    kill_process(arbiter, Signal::STOP).unwrap();
    browser.click("#disconnect", 1);
    browser.until_shown("#disconnect[aria-disabled]", "Disconnecting…");
    browser.click("#disconnect", 1);
    kill_process(arbiter, Signal::CONT).unwrap();
    browser.until_shown(
        "#disconnect-result",
        "Disconnected node2 (node 2) of cluster",
    );
    browser.until(NO_DIALOG);
    wait_for("the request", || disconnections(&testbed) > 0);
    assert_eq!(disconnections(&testbed), 1);

    // The command runs for as long as this file exists.
    let script = "#!/bin/sh\nwhile [ -e /run/busy ]; do sleep 0.1; done\n";
    install(Path::new("/run/check"), 0o755, script);
    set_heuristics(&mut testbed, "sync", "/run/check");
    browser.open_window(&url("qdevice", ""));
    // The second run has the same result as the first, so no signal announces its end.
    for _ in 0..2 {
        fs::write("/run/busy", "").unwrap();
        activate(&mut browser, "#run");
        browser.run("new Promise(done => setTimeout(done, 1500))");
        let is_running = shows("#run[aria-disabled]", "Running heuristics…");
        assert_eq!(browser.run(&is_running), json!(true));
        fs::remove_file("/run/busy").unwrap();
        browser.until_shown("#run-result", "The heuristics have finished: passed.");
        browser.until_shown("#run", "Run heuristics now");
    }
    browser.until_shown("#limited", "With limited access");
}

fn refuse_starts() {
    let systemctl = "#!/bin/sh\necho \"Not allowed: $*\" >&2\nexit 1\n";
    install(Path::new("/run/systemctl"), 0o755, systemctl);
}

#[test]
fn failed_start_of_arbiter_ends_with_its_cause() {
    if !is_inside("cockpit_actions::failed_start_of_arbiter_ends_with_its_cause") {
        return;
    }
    let _bus = start_bus();
    refuse_starts();
    let (mut browser, _cockpit) = open("qnetd", "");
    let remedy = "leave it off, or run this command again";
    let finding = json!({"code": "no-database", "text": "It has moved", "remedy": remedy});
    let report = json!({"findings": [finding]});
    let tool = format!("#!/bin/sh\necho '{report}'\nexit 3\n");
    install(Path::new("/run/corosync-qnetd-tool"), 0o755, &tool);
    browser.until_shown("#problems", "Fix: leave it off, or check again");
    activate(&mut browser, "#start");
    let refusal = "Not allowed: start corosync-qnetd.";
    browser.until_shown("#start + .failure", &format!("{refusal} You may need"));

    let _root = gain_access(&mut browser);
    browser.until(NO_ERROR);
    activate(&mut browser, "#start");
    browser.until_shown("#start + .failure", refusal);
    let error = browser.run("document.querySelector('#start + .failure').textContent");
    assert_eq!(error, json!(refusal));

    let mut testbed = testbed();
    testbed.start_arbiter().unwrap();
    browser.until_shown("#first", "tool token CLUSTER");
    browser.until(&format!(
        "document.getElementById('start').hidden && {NO_ERROR}"
    ));
}

#[test]
fn start_is_offered_only_with_a_device() {
    if !is_inside("cockpit_actions::start_is_offered_only_with_a_device") {
        return;
    }
    let (_bus, mut testbed, _clusters) = arbiter_with(&[]);
    start_nodes(&mut testbed);
    let stop = |testbed: &mut Testbed| {
        for id in [2, 1] {
            testbed.signal(id, Signal::TERM).unwrap();
            testbed.end_of(id).unwrap();
        }
    };
    stop(&mut testbed);
    refuse_starts();
    let (mut browser, _cockpit) = open("qdevice", "");
    activate(&mut browser, "#start");
    browser.until_shown("#start + .failure", "Not allowed: start corosync-qdevice");
    run_nodes(&mut testbed);
    browser.until(NO_ERROR);

    stop(&mut testbed);
    browser.until_shown("#start", "Start corosync-qdevice");
    assert_eq!(browser.run(NO_ERROR), json!(true));
    let file = "/etc/corosync/corosync.conf";
    let conf = fs::read_to_string(file).unwrap();
    let (before_device, _) = conf.split_once("device {").unwrap();
    fs::write(file, format!("{before_device}}}\n")).unwrap();
    browser.until_absent("Start corosync-qdevice");
    browser.until_shown("#daemon", "not running");
}
