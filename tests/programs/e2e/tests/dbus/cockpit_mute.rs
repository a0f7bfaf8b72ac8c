//! Tests that both Cockpit pages show a mute for as long as it lasts.

use crate::cockpit_host::{arbiter_with, gain_access, is_inside, open, start_nodes};

#[test]
fn arbiter_page_shows_a_mute() {
    if !is_inside("cockpit_mute::arbiter_page_shows_a_mute") {
        return;
    }
    let (_bus, testbed, _clusters) = arbiter_with(&[("db", 2)]);
    let (mut browser, _cockpit) = open("qnetd", "");
    let _root = gain_access(&mut browser);
    testbed.ask_arbiter("mute 3600000 cluster db").unwrap();
    browser.until_shown("#alerts", "email about cluster db is muted until 20");
    testbed.ask_arbiter("unmute cluster db").unwrap();
    browser.until_absent("muted until");
}

#[test]
fn node_page_shows_a_mute() {
    if !is_inside("cockpit_mute::node_page_shows_a_mute") {
        return;
    }
    let (_bus, mut testbed, _clusters) = arbiter_with(&[]);
    start_nodes(&mut testbed);
    let (mut browser, _cockpit) = open("qdevice", "");
    let _root = gain_access(&mut browser);
    testbed.ask(1, "mute 3600000").unwrap();
    browser.until_shown("#facts", "muted until 20");
    testbed.ask(1, "unmute").unwrap();
    browser.until_absent("muted until");
}
