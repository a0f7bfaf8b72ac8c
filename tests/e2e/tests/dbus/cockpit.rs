//! Tests the Cockpit pages in a browser, as a user without administrative access.

use crate::browser::Browser;
use crate::bus::{AuditedBus, has_owner, start, start_bus, wait_for};
use crate::clusters::Clusters;
use crate::inside::is_inside_with;
use crate::{QDEVICE, QNETD, boot, testbed};
use e2e::stage::Testbed;
use serde_json::json;
use std::fs;
use std::net::TcpStream;
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;
use std::process::Command;
use test_support::bus::top;
use test_support::process::Process;

/// Runs a test in namespaces with a network of its own. `name` starts with the module.
pub(crate) fn is_inside(name: &str) -> bool {
    let programs = ["chromium", "cockpit-bridge", "setpriv", "ip"];
    // The pages need a fixed port, so each test has a network of its own.
    let inside = is_inside_with(name, &["--net"], &programs);
    if inside {
        let up = Command::new("ip")
            .args(["link", "set", "lo", "up"])
            .status();
        assert!(up.unwrap().success());
    }
    inside
}

/// Starts Cockpit with the pages of a package, and opens its page.
pub(crate) fn open(package: &str, fragment: &str) -> (Browser, Process) {
    let folder = format!("/run/share/cockpit/{package}");
    fs::create_dir_all(&folder).unwrap();
    for source in ["shared", package] {
        for file in fs::read_dir(top("cockpit").join(source)).unwrap() {
            let file = file.unwrap();
            fs::copy(file.path(), Path::new(&folder).join(file.file_name())).unwrap();
        }
    }
    // Copied, because other users may not be able to reach the original.
    fs::copy(env!("CARGO_BIN_EXE_loopback-demo"), "/run/tools").unwrap();
    let tool = "#!/bin/sh\nexec /run/tools qdevice-tool \"$@\"\n";
    fs::write("/run/corosync-qdevice-tool", tool).unwrap();
    let executable = fs::Permissions::from_mode(0o755);
    fs::set_permissions("/run/corosync-qdevice-tool", executable).unwrap();
    let mut command = Command::new("setpriv");
    command
        .args(["--reuid=nobody", "--regid=nogroup", "--clear-groups"])
        .args([
            "/usr/lib/cockpit/cockpit-ws",
            "--no-tls",
            "--address=127.0.0.1",
            "--port=9090",
        ])
        .arg("--local-session=cockpit-bridge")
        .env("PATH", "/run:/usr/bin:/bin")
        .env("HOME", "/run/home")
        .env("XDG_DATA_HOME", "/run/share");
    let cockpit = start(&mut command);
    wait_for("Cockpit", || TcpStream::connect("127.0.0.1:9090").is_ok());
    let page = format!("http://127.0.0.1:9090/cockpit/@localhost/{package}/index.html#/{fragment}");
    (Browser::open(&page), cockpit)
}

/// Starts an arbiter with these clusters and their numbers of nodes.
fn arbiter_with(clusters: &[(&str, u32)]) -> (AuditedBus, Testbed, Clusters) {
    let bus = start_bus();
    let mut testbed = testbed();
    testbed.start_arbiter().unwrap();
    let mut all = Clusters::new(testbed.address());
    for (name, nodes) in clusters {
        all.add(name, *nodes);
    }
    wait_for("the name", || has_owner(QNETD));
    (bus, testbed, all)
}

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
    let worst = "document.getElementById('name').textContent";
    assert_eq!(browser.run(worst), json!(markup));
    assert_eq!(browser.run("document.images.length"), json!(0));

    browser.run("window.isSamePage = true");
    let mut times = Vec::new();
    // The machine may be busy: one of five splits must be shown in time.
    while times.len() < 5 && times.iter().all(|time| *time >= 1000) {
        clusters.split("prod", &[&[1, 2], &[3, 4]]);
        times.push(browser.until(&why("db1 and db2 have the vote: the partitions are equal")));
        assert_eq!(browser.run(worst), json!("prod"));
        clusters.split("prod", &[&[1, 2, 3, 4]]);
        browser.until(all_are_fine);
        browser.until("document.querySelectorAll('.rank2').length === 0");
    }
    assert!(times.iter().any(|time| *time < 1000), "{times:?} ms");
    assert_eq!(browser.run("window.isSamePage"), json!(true));

    testbed.kill_arbiter().unwrap();
    browser.until("document.getElementById('server').textContent.includes('not running')");
    testbed.start_arbiter().unwrap();
    browser.until(all_are_fine);
}

#[test]
fn limited_access_can_only_simulate() {
    if !is_inside("cockpit::limited_access_can_only_simulate") {
        return;
    }
    let (_bus, testbed, _clusters) = arbiter_with(&[("prod", 4)]);
    let (mut browser, _cockpit) = open("qnetd", "prod");
    browser.until(&why("db1, db2, db3 and db4 have the vote"));
    browser.run("document.querySelector('#nodes button').click()");
    browser.until("document.getElementById('error').textContent.includes('administrative access')");
    assert!(!testbed.logs().contains("An administrator requested"));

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
fn node_page_shows_vote_and_problems() {
    if !is_inside("cockpit::node_page_shows_vote_and_problems") {
        return;
    }
    let _bus = start_bus();
    let mut testbed = testbed();
    boot(&mut testbed);
    wait_for("the name", || has_owner(QDEVICE));
    let (mut browser, _cockpit) = open("qdevice", "");
    browser.until(&why("This node has the vote of 127."));
    browser.until("document.querySelector('#findings .fix') !== null");

    let arbiter = |host: &str, state: &str, vote: &str| json!({"host": host, "port": 5403, "vote": vote, "link": {"state": state}});
    let mut servers = json!([
        arbiter("one", "connected", "ack"),
        arbiter("two", "connected", "nack"),
        arbiter("three", "disconnected", "nack"),
    ]);
    servers[1]["counts"] = json!(false);
    let status = json!({"servers": servers, "findings": [], "heuristics": {"mode": "off"}});
    fs::write("/run/status", status.to_string()).unwrap();
    fs::write("/run/corosync-qdevice-tool", "#!/bin/sh\ncat /run/status\n").unwrap();
    testbed.kill_arbiter().unwrap();
    let text = "document.getElementById('arbiters').innerText";
    browser.until(&format!("{text}.includes('one:5403, vote granted')"));
    browser.until(&format!(
        "{text}.includes('two:5403, vote not granted, not active')"
    ));
    browser.until(&format!("{text}.includes('three:5403, not connected')"));
    browser.until(&why("This node is not connected to 127."));
    browser
        .until("document.getElementById('cure').innerText.startsWith('Fix: start corosync-qnetd')");
    browser.until("document.getElementById('run').hidden");

    // An administrator sees the verdict, and the fix of the doctor instead of the daemon's.
    let finding = json!({"severity": "error", "text": "It is replaced", "remedy": "leave it off"});
    let verdict = json!({"survives": false, "sentences": ["It does NOT survive."]});
    let servers = [arbiter("2001:db8::1", "connected", "ack")];
    let status =
        json!({"votes": {}, "verdict": verdict, "findings": [finding], "servers": servers});
    fs::write("/run/status", status.to_string()).unwrap();
    browser.run("document.getElementById('again').click()");
    browser.until("document.getElementById('verdict').innerText === 'It does NOT survive.'");
    browser.until("document.body.innerText.match(/Fix: .*/g).join() === 'Fix: leave it off'");
    browser.until(&format!("{text}.includes('[2001:db8::1]:5403')"));
}

#[test]
fn pages_start_services_and_first_cluster() {
    if !is_inside("cockpit::pages_start_services_and_first_cluster") {
        return;
    }
    let _bus = start_bus();
    let systemctl = "#!/bin/sh\necho \"Not allowed: $*\" >&2\nexit 1\n";
    test_support::script::install(Path::new("/run/systemctl"), 0o755, systemctl);
    let button = "document.getElementById('start')";
    let has_failed = |service: &str| {
        format!(
            "document.getElementById('error').textContent.startsWith('Not allowed: start {service}')"
        )
    };
    {
        let (mut browser, _cockpit) = open("qdevice", "");
        browser.until(&format!("!{button}.hidden"));
        browser.run(&format!("{button}.click()"));
        browser.until(&has_failed("corosync-qdevice"));
    }
    let moved = json!({"findings": [{"code": "no-database", "text": "It has moved", "remedy": "leave it off"}]});
    let tool = format!("#!/bin/sh\necho '{moved}'\nexit 3\n");
    test_support::script::install(Path::new("/run/corosync-qnetd-tool"), 0o755, &tool);
    let (mut browser, _cockpit) = open("qnetd", "");
    browser.until("document.getElementById('problems').innerText.endsWith('Fix: leave it off')");
    browser.until(&format!("!{button}.hidden"));
    browser.run(&format!("{button}.click()"));
    browser.until(&has_failed("corosync-qnetd"));
    let mut testbed = testbed();
    testbed.start_arbiter().unwrap();
    browser.until("document.getElementById('first').innerText.includes('tool token CLUSTER')");
    browser.until(&format!("{button}.hidden"));
}
