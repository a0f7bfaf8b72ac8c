//! Tests the layout and the controls of the Cockpit pages in a browser.

use crate::browser::{has_texts, shows};
use crate::cockpit_host::{arbiter_with, gain_access, is_inside, open, start_nodes, url};
use rustix::process::{Pid, Signal, kill_process};
use serde_json::json;

#[test]
fn split_appears_within_a_second() {
    if !is_inside("cockpit::split_appears_within_a_second") {
        return;
    }
    let names: Vec<String> = (0..300).map(|number| format!("c{number:03}")).collect();
    let mut clusters: Vec<(&str, u32)> = names.iter().map(|name| (name.as_str(), 2)).collect();
    let markup = "<img src=x onerror=alert(1)>";
    clusters.extend([("prod", 4), (markup, 2)]);
    let (_bus, mut testbed, clusters) = arbiter_with(&clusters);
    let (mut browser, _cockpit) = open("qnetd", "");
    let all_are_fine =
        "document.querySelectorAll('#clusters a:not(.rank0, .rank1)').length === 302";
    browser.until(all_are_fine);
    browser.until_shown("#clusters", markup);
    assert_eq!(browser.run("document.images.length"), json!(0));
    browser.click("#clusters [data-key=prod]", 1);
    let worst = "document.querySelector('#clusters b').textContent";

    browser.run("window.isSamePage = true");
    let mut times = Vec::new();
    // The machine may be busy: one of five splits must be shown in time.
    while times.len() < 5 && times.iter().all(|time| *time >= 1000) {
        clusters.split("prod", &[&[1, 2], &[3, 4]]);
        let why = "The partition of db1 and db2 wins, because the partitions are tied";
        times.push(browser.until_shown("#why", why));
        assert_eq!(browser.run(worst), json!("prod"));
        clusters.split("prod", &[&[1, 2, 3, 4]]);
        browser.until(all_are_fine);
        browser.until("document.querySelectorAll('.rank2').length === 0");
    }
    assert!(times.iter().any(|time| *time < 1000), "{times:?} ms");

    testbed.kill_arbiter().unwrap();
    browser.until("document.getElementById('daemon').textContent.includes('not running')");
    testbed.start_arbiter().unwrap();
    browser.until(all_are_fine);
    assert_eq!(browser.run("window.isSamePage"), json!(true));
}

#[test]
fn limited_access_can_simulate() {
    if !is_inside("cockpit::limited_access_can_simulate") {
        return;
    }
    let (_bus, _testbed, _clusters) = arbiter_with(&[("prod", 4)]);
    let (mut browser, _cockpit) = open("qnetd", "");
    browser.until(&why("The partition of db1, db2, db3 and db4 wins"));
    browser.run("document.getElementById('what-if').focus()");
    browser.press("Enter");
    browser.until(&why("db1, db2, db3 and db4 would have the vote"));
    browser.press("Tab");
    browser.press("ArrowRight");
    browser.until(&why("db2, db3 and db4 would have the vote"));
    browser.press("Tab");
    browser.press("ArrowRight");
    browser.until(&why("db1 and db2 would have the vote"));
    // Node 2 still has the focus.
    browser.press("ArrowUp");
    browser.until("document.querySelector('.node.apart text')?.textContent === '2'");
}

/// Returns a script that tests whether the page's explanation of the vote starts with `text`.
fn why(text: &str) -> String {
    format!("document.getElementById('why').textContent.startsWith('{text}')")
}

#[test]
fn node_can_be_dragged_past_either_end() {
    if !is_inside("cockpit::node_can_be_dragged_past_either_end") {
        return;
    }
    let (_bus, _testbed, _clusters) = arbiter_with(&[("prod", 4)]);
    let (mut browser, _cockpit) = open("qnetd", "");
    browser.until(&why("The partition of db1, db2, db3 and db4 wins"));
    browser.click("#what-if", 1);
    browser.until(&why("db1, db2, db3 and db4 would have the vote"));
    for (node, distance, result) in [
        ("[data-key='node 3']", -350.0, "db1, db2 and db4 would have"),
        ("[data-key='node 4']", 200.0, "db1 and db2 would have"),
    ] {
        let [x, y] = browser.centre(node);
        browser.drag([x, y], [x + distance, y]);
        browser.until(&why(result));
    }
    browser.until_shown("[aria-label^='db3, partition 1 of 3']", "db3");
    browser.until_shown("[aria-label^='db4, partition 3 of 3']", "db4");
    browser.until_shown("#why", "(db3 | db4) are too small");
}

#[test]
fn phone_opens_cluster_at_its_top() {
    if !is_inside("cockpit::phone_opens_cluster_at_its_top") {
        return;
    }
    let names: Vec<String> = (0..30).map(|number| format!("c{number:02}")).collect();
    let clusters: Vec<(&str, u32)> = names.iter().map(|name| (name.as_str(), 8)).collect();
    let (_bus, _testbed, _clusters) = arbiter_with(&clusters);
    let (mut browser, _cockpit) = open("qnetd", "?cluster=c00");
    browser.resize(390, 760);
    browser.until_shown("#name", "c00");
    browser.click("#back", 1);
    browser.until_shown("#clusters", "c29");
    let row = "#clusters [data-key=c22]";
    let top = format!("document.querySelector({row:?}).parentElement.getBoundingClientRect().top");
    // A reply of the tools can move the list, so one script measures and clicks.
    let place = browser.run(&format!(
        "(link => {{
            link.scrollIntoView({{block: 'center'}});
            const top = {top};
            link.dispatchEvent(new MouseEvent('click', {{bubbles: true, detail: 1}}));
            return top;
        }})(document.querySelector({row:?}))"
    ));
    browser.until_shown("#name", "c22");
    assert_eq!(browser.run("scrollY"), json!(0));
    browser.run("history.back()");
    browser.until_shown("#clusters", "c22");
    browser.until(&format!("scrollY > 500 && Math.abs({top} - {place}) < 2"));
    browser.click(row, 1);
    browser.until_shown("#name", "c22");

    let swipe = "getComputedStyle(document.querySelector('#picture svg')).touchAction";
    assert_eq!(browser.run(swipe), json!("auto"));
    browser.click("#what-if", 1);
    browser.until(&format!("{swipe} === 'none'"));
}

#[test]
fn chosen_cluster_comes_into_view() {
    if !is_inside("cockpit::chosen_cluster_comes_into_view") {
        return;
    }
    let (_bus, _testbed, _clusters) = arbiter_with(&[("prod", 8), ("shop", 8)]);
    let (mut browser, _cockpit) = open("qnetd", "?cluster=prod");
    browser.resize(1280, 400);
    browser.until_shown("#clusters", "shop");
    browser.until("scrollTo(0, document.body.scrollHeight), scrollY > 400");
    assert!(browser.centre("#name")[1] < 0.0);
    browser.click("#clusters [data-key=shop]", 1);
    browser.until_shown("#name", "shop");
    let [_, y] = browser.centre("#name");
    assert!((0.0..200.0).contains(&y), "{y}");
}

#[test]
fn long_names_and_ports_stay_whole() {
    if !is_inside("cockpit::long_names_and_ports_stay_whole") {
        return;
    }
    let (_bus, mut testbed, mut clusters) = arbiter_with(&[]);
    clusters.prefix = "frankfurt-hypervisor-0";
    clusters.add("prod", 2);
    start_nodes(&mut testbed);
    let (mut browser, _cockpit) = open("qnetd", "?cluster=prod");
    browser.resize(320, 760);
    let names = ["frankfurt-hypervisor-01", "frankfurt-hypervisor-02"];
    browser.until(&has_texts("#picture .name", &names));

    browser.open_window(&url("qdevice", ""));
    let _root = gain_access(&mut browser);
    let port = format!(":{}", testbed.address().port());
    browser.until_shown("#arbiters .port", &port);
    for width in (200..400).step_by(10) {
        browser.resize(width, 760);
        let lines = "document.querySelector('#arbiters .port').getClientRects().length";
        assert_eq!(browser.run(lines), json!(1), "{width}");
    }
    browser.until_shown("#totals", "loopback");
    let fits = "document.documentElement.scrollWidth <= innerWidth";
    assert_eq!(browser.run(fits), json!(true));
}

#[test]
fn wide_window_can_show_arbiters_history() {
    if !is_inside("cockpit::wide_window_can_show_arbiters_history") {
        return;
    }
    let (_bus, _testbed, _clusters) = arbiter_with(&[("prod", 2)]);
    let (mut browser, _cockpit) = open("qnetd", "");
    let _root = gain_access(&mut browser);
    browser.until_shown("#history-title", "History of prod");
    browser.until_shown("#own", "History of this arbiter");
    browser.click("#own", 1);
    browser.until_shown("#history-title", "History of this arbiter");
    browser.until_shown("#history", "This daemon has started");
    browser.until_shown("#clusters", "prod");
}

#[test]
fn phone_always_has_way_back_to_list() {
    if !is_inside("cockpit::phone_always_has_way_back_to_list") {
        return;
    }
    let (_bus, _testbed, clusters) = arbiter_with(&[("prod", 2), ("shop", 2)]);
    let (mut browser, _cockpit) = open("qnetd", "");
    browser.resize(390, 760);
    let shop = "#clusters [data-key=shop]";
    for is_connected in [true, false] {
        browser.until_shown(shop, "2 nodes");
        browser.click(shop, 1);
        browser.until("!document.getElementById('fleet').checkVisibility()");
        browser.until_shown("#name", "shop");
        if !is_connected {
            clusters.split("shop", &[]);
            browser.until_shown("#arbiter", "shop has disconnected");
            browser.until("!document.getElementById('picture').checkVisibility()");
        }
        browser.until_shown("#back", "All clusters");
        browser.click("#back", 1);
        browser.until_shown("#clusters", "prod");
    }
    browser.run("location.hash = '#/?cluster=unknown'");
    browser.until_shown("#unknown", "No node of this cluster is connected");
    browser.until_shown("#back", "All clusters");
}

#[test]
fn unusual_names_are_shown_like_others() {
    if !is_inside("cockpit::unusual_names_are_shown_like_others") {
        return;
    }
    let names = ["..", ".", "-a/b?c=d&e#f"];
    let (_bus, _testbed, mut clusters) = arbiter_with(&[]);
    clusters.prefix = "10.0.0.";
    for name in names {
        clusters.add(name, 2);
    }
    let (mut browser, _cockpit) = open("qnetd", "");
    let _root = gain_access(&mut browser);
    for name in names {
        let link = format!("#clusters [data-key='{name}']");
        browser.until_shown(&link, "2 nodes");
        browser.click(&link, 1);
        browser.until(&format!(
            "document.getElementById('name').textContent === '{name}'"
        ));
        browser.until_shown("#history-title", name);
        // The tool would fail if it had not understood the name.
        browser.until_shown("#history", "This daemon has started");
        browser.click("#what-if", 1);
        browser.until(&why("10.0.0.1 and 10.0.0.2 would have the vote"));
    }
    let labels = "[...document.querySelectorAll('#picture .name')].map(it => it.textContent)";
    assert_eq!(browser.run(labels), json!(["10.0.0.1", "10.0.0.2"]));
}

#[test]
fn slow_daemon_is_not_called_stopped() {
    if !is_inside("cockpit::slow_daemon_is_not_called_stopped") {
        return;
    }
    let (_bus, mut testbed, _clusters) = arbiter_with(&[]);
    start_nodes(&mut testbed);
    let arbiter = Pid::from_raw(testbed.arbiter_id().unwrap().try_into().unwrap()).unwrap();
    let signal_daemons = |signal| {
        kill_process(arbiter, signal).unwrap();
        testbed.signal(1, signal).unwrap();
    };
    signal_daemons(Signal::STOP);
    let (mut browser, cockpit) = open("qnetd", "");
    let arbiter_page = browser.window.clone();
    browser.open_window(&url("qdevice", ""));
    let pages = [
        (arbiter_page, "listening on"),
        (browser.window.clone(), "of cluster loopback"),
    ];
    for (page, _) in &pages {
        browser.window = page.clone();
        browser.until_shown("#stale", "This page cannot read the state");
        browser.until_shown("header", "is unknown");
        assert_eq!(browser.run(&shows("#start", "Start")), json!(false));
    }
    signal_daemons(Signal::CONT);
    for (page, header) in &pages {
        browser.window = page.clone();
        browser.until_shown("header", header);
        browser.until("document.getElementById('stale').hidden");
    }
    drop(cockpit);
    for (page, _) in pages {
        browser.window = page;
        browser.until_shown("#stale", "This page cannot read the state");
    }
}
