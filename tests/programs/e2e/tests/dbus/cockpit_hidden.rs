//! Tests that the arbiter's Cockpit page hides no cluster and no problem.

use crate::browser::{Browser, has_texts, shows};
use crate::clusters::Clusters;
use crate::cockpit_host::{
    Access, arbiter_with, gain_access, is_inside, open, url, wait_until_known,
};
use bed::script::install;
use serde_json::json;
use std::path::Path;

fn filter(browser: &mut Browser, text: &str) {
    browser.run(&format!(
        "filter.value = '{text}'; filter.dispatchEvent(new Event('input'))"
    ));
}

fn list_absent_clusters(access: Access) {
    let (_bus, mut testbed, clusters) = arbiter_with(&[("away", 2), ("dead", 2)]);
    wait_until_known("away");
    wait_until_known("dead");
    let (mut browser, _cockpit) = open("qnetd", "");
    let _root = access.gain(&mut browser);
    clusters.split("dead", &[]);
    browser.until_shown("#clusters [data-key=dead]", "lost");
    filter(&mut browser, "lost");
    browser.until(&has_texts("#clusters b", &["dead"]));

    testbed.ask_arbiter("shutdown").unwrap();
    browser.until_shown("#daemon", "not running");
    clusters.split("away", &[]);
    testbed.kill_arbiter().unwrap();
    testbed.start_arbiter().unwrap();
    browser.open_window(&url("qnetd", ""));
    browser.until_shown("#daemon", "version");
    browser.watch_for("/0 clusters|tool token/");
    assert_eq!(
        browser.run(&shows("#daemon", "2 clusters, 0 nodes")),
        json!(true)
    );
    browser.until(&has_texts(
        "#clusters b, #clusters .state",
        &["dead", "lost", "away", "not connected"],
    ));
    if access == Access::Administrative {
        browser.until_shown("#summary", "LOST");
    }
    clusters.split("away", &[&[1, 2]]);
    browser.until_shown("#clusters [data-key=away]", "2 nodes");
    browser.assert_never_matched();
}

#[test]
fn absent_clusters_are_listed_with_access() {
    if is_inside("cockpit_hidden::absent_clusters_are_listed_with_access") {
        list_absent_clusters(Access::Administrative);
    }
}

#[test]
fn absent_clusters_are_listed_without_access() {
    if is_inside("cockpit_hidden::absent_clusters_are_listed_without_access") {
        list_absent_clusters(Access::Limited);
    }
}

#[test]
fn access_adds_enrolled_clusters() {
    if !is_inside("cockpit_hidden::access_adds_enrolled_clusters") {
        return;
    }
    let (_bus, _testbed, _clusters) = arbiter_with(&[]);
    // Only this command knows about certificates.
    let report = json!({"clusters": [{"name": "new", "state": "enrolled"}]});
    let tool = format!(
        "#!/bin/sh\n[ \"$1\" = clusters ] && echo '{report}' && exit\n\
         exec /run/tools qnetd-tool \"$@\"\n"
    );
    install(Path::new("/run/corosync-qnetd-tool"), 0o755, &tool);
    let (mut browser, _cockpit) = open("qnetd", "");
    browser.until_shown("#first", "tool token");
    let _root = gain_access(&mut browser);
    browser.until_shown("#clusters [data-key=new]", "enrolled");
    browser.until_absent("tool token");
}

#[test]
fn own_problem_precedes_count_of_others() {
    if !is_inside("cockpit_hidden::own_problem_precedes_count_of_others") {
        return;
    }
    let names = ["alpha", "beta", "gamma", "delta", "omega"];
    let (_bus, _testbed, clusters) = arbiter_with(&names.map(|name| (name, 2)));
    let (mut browser, _cockpit) = open("qnetd", "");
    let _root = gain_access(&mut browser);
    wait_until_known("omega");
    clusters.split("omega", &[]);
    for name in &names[..4] {
        clusters.split(name, &[&[1], &[2]]);
    }
    browser.until_shown("#problems .more", "3 more problems");
    browser.click("#problems summary", 1);
    for name in names {
        browser.click(&format!("#clusters [data-key={name}]"), 1);
        browser.until_shown("#problems > li", &format!("\"{name}\""));
    }
    let visible = "[...document.querySelectorAll('#problems .fix')]
        .filter(it => it.checkVisibility()).length";
    browser.until(&format!("{visible} === 5"));
}

#[test]
fn refused_nodes_are_counted_without_access() {
    if !is_inside("cockpit_hidden::refused_nodes_are_counted_without_access") {
        return;
    }
    let names = ["alpha", "beta", "gamma"];
    let (_bus, testbed, _clusters) = arbiter_with(&names.map(|name| (name, 1)));
    let (mut browser, _cockpit) = open("qnetd", "?cluster=gamma");
    browser.until_shown("#daemon", "3 nodes");
    let mut namesakes = Clusters::new(testbed.address());
    for name in names {
        namesakes.add(name, 1);
    }
    browser.until_shown("#problems > li", "of cluster gamma was rejected");
    browser.until_shown("#problems .more", "1 more problem");
}
