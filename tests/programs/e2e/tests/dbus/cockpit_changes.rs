//! Tests the Cockpit pages in the states between two settled ones, with limited access unless the
//! state concerns `status`.

use crate::browser::shows;
use crate::bus::{has_owner, start_bus, wait_for};
use crate::clusters::Clusters;
use crate::cockpit_host::{arbiter_with, gain_access, is_inside, open, start_nodes, url};
use crate::{QDEVICE, QNETD};
use serde_json::json;

/// Searches the whole page, except for the header of the totals, which has a column of that name.
const CLAIMS_NO_QUORUM: &str = "/no quorum/i.test(document.body.innerText\
    .replace(document.querySelector('#totals tr')?.innerText ?? '', ''))";

/// Returns a script that tests the ids of the drawn nodes, and the labels of their partitions.
fn draws(nodes: &str, fates: &str) -> String {
    let texts = |selector| {
        format!("[...document.querySelectorAll('{selector}')].map(it => it.textContent).join()")
    };
    format!(
        "{} === '{nodes}' && {} === '{fates}'",
        texts(".node circle + text"),
        texts("#picture .fate")
    )
}

#[test]
fn settling_split_draws_each_node_once() {
    if !is_inside("cockpit_changes::settling_split_draws_each_node_once") {
        return;
    }
    let (_bus, _testbed, clusters) = arbiter_with(&[("prod", 4)]);
    let (mut browser, _cockpit) = open("qnetd", "");
    browser.until(&draws("1,2,3,4", "has the vote"));
    clusters.delay("prod", &[1, 2]);
    clusters.split("prod", &[&[1, 2], &[3, 4]]);
    browser.until(&draws("1,2,3,4", "waiting,waiting"));
    clusters.delay("prod", &[]);
    browser.until(&draws("1,2,3,4", "has the vote,no vote"));

    clusters.split("prod", &[&[1], &[2], &[3], &[4]]);
    browser.until_shown("#clusters .state", "no quorum");
    assert_eq!(browser.run(CLAIMS_NO_QUORUM), json!(true));
    browser.run("filter.value = 'split'; filter.dispatchEvent(new Event('input'))");
    browser.run("new Promise(done => setTimeout(done, 300))");
    assert_eq!(browser.run(&shows("#clusters", "prod")), json!(true));
}

#[test]
fn handover_says_that_arbiter_waits() {
    if !is_inside("cockpit_changes::handover_says_that_arbiter_waits") {
        return;
    }
    let (_bus, _testbed, clusters) = arbiter_with(&[("prod", 2)]);
    let (mut browser, _cockpit) = open("qnetd", "");
    browser.until_shown("#why", "The partition of db1 and db2 wins");
    clusters.split("prod", &[&[1], &[2]]);
    browser.until_shown("#why", "The partition of db1 wins");
    browser.watch_for("/gets the vote/");
    clusters.split("prod", &[&[2]]);
    let waiting = "The arbiter is waiting before it gives the vote to the partition of db2, \
        because db1 is disconnected and may still be casting it.";
    browser.until_shown("#why", waiting);
    browser.until_shown("#history li", "partition db2 is chosen for the vote");
    browser.assert_never_matched();
}

#[test]
fn what_if_follows_heuristics() {
    if !is_inside("cockpit_changes::what_if_follows_heuristics") {
        return;
    }
    let (_bus, _testbed, clusters) = arbiter_with(&[("prod", 2)]);
    let (mut browser, _cockpit) = open("qnetd", "");
    browser.until_shown("#why", "The partition of db1 and db2 wins");
    browser.click("#what-if", 1);
    browser.until_shown("#why", "db1 and db2 would have the vote");
    browser.run("document.querySelector('.node').focus()");
    browser.press("ArrowRight");
    browser.until_shown("#why", "db1 would have the vote");
    clusters.fail_heuristics("prod", &[1]);
    browser.until(&draws("1,2", "has the vote,no vote"));
    browser.until_shown("#why", "db2 would have the vote");
}

#[test]
fn returning_cluster_is_not_called_inquorate() {
    if !is_inside("cockpit_changes::returning_cluster_is_not_called_inquorate") {
        return;
    }
    let (_bus, mut testbed, clusters) = arbiter_with(&[("prod", 2)]);
    let (mut browser, _cockpit) = open("qnetd", "");
    let _root = gain_access(&mut browser);
    browser.until_shown("#summary", "is quorate");
    clusters.delay("prod", &[1, 2]);
    testbed.kill_arbiter().unwrap();
    testbed.start_arbiter().unwrap();
    browser.until_shown("#clusters .state", "connecting");
    browser.until_shown("#summary", "has not reported its quorum yet");
    assert_eq!(browser.run(CLAIMS_NO_QUORUM), json!(false));
    clusters.delay("prod", &[]);
    browser.until_shown("#summary", "is quorate");
}

#[test]
fn pages_recover_from_restart_of_bus() {
    if !is_inside("cockpit_changes::pages_recover_from_restart_of_bus") {
        return;
    }
    let (bus, mut testbed, _clusters) = arbiter_with(&[]);
    start_nodes(&mut testbed);
    // Its daemon would compete for the name on the new bus.
    testbed.ask(2, "shutdown").unwrap();
    testbed.end_of(2).unwrap();
    let (mut browser, _cockpit) = open("qnetd", "");
    browser.until_shown("#clusters", "loopback");
    let arbiter_page = browser.window.clone();
    browser.open_window(&url("qdevice", ""));
    browser.until_shown("#quorum", "Quorate");

    drop(bus);
    browser.until_shown("#stale", "cannot read the state of corosync-qdevice");
    browser.until_shown("#quorum", "Quorum unknown");
    let _bus = start_bus();
    wait_for("the names", || has_owner(QNETD) && has_owner(QDEVICE));
    browser.until_shown("#quorum", "Quorate");
    browser.until_absent("cannot read");
    browser.window = arbiter_page;
    browser.until_shown("#daemon", "1 cluster, 1 node");
    testbed.ask(1, "shutdown").unwrap();
    browser.until_shown("#daemon", "0 nodes");
    browser.until_absent("cannot read");
}

#[test]
fn each_arbiter_has_its_own_state() {
    if !is_inside("cockpit_changes::each_arbiter_has_its_own_state") {
        return;
    }
    let (_bus, mut testbed, _clusters) = arbiter_with(&[]);
    let address = testbed.address();
    let hosts = format!(
        "quorum.device.net.host={},127.9.9.1,127.9.9.2",
        address.ip()
    );
    testbed.start_node(1, &[1, 2], &["--set", &hosts]).unwrap();
    testbed.send_event(1, "ring 1/4 sees 1 2").unwrap();
    let (mut browser, _cockpit) = open("qdevice", "");
    browser.until_shown("#facts", &format!("{address}, connected"));
    for dead in ["127.9.9.1", "127.9.9.2"] {
        let state = format!("{dead}:{}, not connected", address.port());
        browser.until_shown("#facts", &state);
    }
}

#[test]
fn refused_namesake_is_one_problem() {
    if !is_inside("cockpit_changes::refused_namesake_is_one_problem") {
        return;
    }
    let (_bus, testbed, clusters) = arbiter_with(&[("prod", 1)]);
    let (mut browser, _cockpit) = open("qnetd", "");
    browser.until_shown("#why", "wins");
    let mut namesake = Clusters::new(testbed.address());
    namesake.add("prod", 1);
    browser.until_shown("#problems", "of cluster prod was rejected");
    // The daemon signals one refusal in each second.
    browser.run("new Promise(done => setTimeout(done, 3500))");
    let counts = "[problems, events].map(it => it.textContent.split('was rejected').length - 1)";
    assert_eq!(browser.run(counts), json!([1, 1]));

    clusters.split("prod", &[]);
    browser.until("document.getElementById('problems').children.length === 0");
}
