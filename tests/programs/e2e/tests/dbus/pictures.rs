//! Checks that the Cockpit pages reach each of their main states, and leaves a picture of each in
//! `target/pictures`. docs/reference/cockpit.md shows some of them.
//!
//! `cargo xtask test --test dbus pictures -- --ignored --nocapture`
//!
//! `COCKPIT_CLUSTERS` is the number of clusters in the last picture. The time until the page shows
//! them is printed.

use crate::browser::Browser;
use crate::bus::{has_owner, start, start_bus, wait_for};
use crate::clusters::Clusters;
use crate::cockpit_host::{gain_access, is_inside, open, set_members, start_nodes};
use crate::{QNETD, testbed};
use bed::process::Process;
use e2e::authority::create_database;
use libqdevice::base::RingId;
use qdevice_pki::certs::{
    Authority, CertifiedName, Credential, Key, KeyKind, Request, SERVER_NAME, generate_key,
};
use qdevice_pki::tls::Connector;
use qdevice_system::clock::wall_millis;
use serde_json::json;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, UNIX_EPOCH};
use std::{env, fs};

/// Returns the directory for the pictures, if this process runs in the test's namespaces.
fn folder(test: &str) -> Option<PathBuf> {
    let folder = bed::bus::top("target/pictures");
    fs::create_dir_all(&folder).unwrap();
    is_inside(&format!("pictures::{test}")).then_some(folder)
}

/// CA of the arbiter, with its database in `/run/nssdb`.
struct Certificates(Authority);

impl Certificates {
    fn new() -> Self {
        Self(create_database(Path::new("/run/nssdb")).unwrap())
    }

    /// Issues a certificate for the nodes of a cluster.
    fn connector(&self, cluster: &str) -> Connector {
        let (name, key) = (CertifiedName::parse(cluster.as_bytes()).unwrap(), key());
        let request = Request::new(&name, &key).unwrap();
        let certificate = self.0.certify_cluster(
            &request,
            (UNIX_EPOCH + Duration::from_millis(wall_millis()))
                .try_into()
                .unwrap(),
        );
        let own = Credential {
            certificate: certificate.unwrap(),
            key,
        };
        let root = self.0.certificate().to_owned();
        Connector::new(
            Some(&own),
            &qdevice_pki::certs::Anchors::of(&root),
            SERVER_NAME,
        )
        .unwrap()
    }
}

fn key() -> Key {
    generate_key(KeyKind::P256).unwrap()
}

fn arbiter() -> Process {
    let mut command = Command::new(env!("CARGO_BIN_EXE_loopback-demo"));
    command.args(["qnetd", "-f", "-s", "on", "-c", "on"]);
    fs::create_dir("/run/corosync-qnetd").unwrap();
    // The tool finds the history with this option.
    let options = "COROSYNC_QNETD_OPTIONS=\"-S state_file=/run/state\"\n";
    fs::write("/etc/default/corosync-qnetd", options).unwrap();
    for setting in ["nss_db_dir=/run/nssdb", "state_file=/run/state"] {
        command.args(["-S", setting]);
    }
    let arbiter = start(&mut command);
    wait_for("the name", || has_owner(QNETD));
    arbiter
}

/// Switches Cockpit's style to `dark` or `light`.
fn style(browser: &mut Browser, style: &str) {
    browser.run(&format!(
        "localStorage.setItem('shell:style', '{style}'); dispatchEvent(new Event('cockpit-style'))"
    ));
}

const WIDE: (u32, u32) = (1080, 720);
const LOW: (u32, u32) = (1080, 520);
const PHONE: (u32, u32) = (390, 760);

#[test]
#[ignore = "takes minutes, and runs in the release check"]
fn of_the_server() {
    let Some(folder) = folder("of_the_server") else {
        return;
    };
    let _bus = start_bus();
    let (mut browser, _cockpit) = open("qnetd", "");
    let save = |browser: &mut Browser, name: &str, (width, height)| {
        browser.resize(width, height);
        browser.run("new Promise(done => setTimeout(done, 300))");
        browser.save(&folder.join(format!("{name}.png")));
    };
    browser.until("document.getElementById('start')?.hidden === false");
    save(&mut browser, "stopped", WIDE);

    let certificates = Certificates::new();
    let _arbiter = arbiter();
    browser.until("document.getElementById('first')?.checkVisibility() === true");
    save(&mut browser, "empty", WIDE);

    let mut clusters = Clusters::new("127.0.0.1:5403".parse().unwrap());
    for (name, nodes) in [
        ("analytics", 8),
        ("archive", 4),
        ("billing", 3),
        ("build", 6),
        ("mail", 2),
        ("prod-west", 4),
        ("shop", 2),
        ("web", 5),
        ("wiki", 2),
    ] {
        clusters.add_with(name, nodes, Some(&certificates.connector(name)));
    }
    browser.until("document.querySelectorAll('#clusters .rank5').length === 9");
    clusters.split("prod-west", &[&[1, 2], &[3, 4]]);
    clusters.split("shop", &[&[1], &[2]]);
    clusters.split("web", &[&[1, 2, 3, 5]]);
    browser.until("document.querySelectorAll('#clusters .rank2').length === 2");
    browser.until("document.querySelectorAll('#clusters .rank3').length === 1");
    browser.click("#clusters [data-key=prod-west]", 1);
    browser.until("document.getElementById('why').textContent.includes('tie-breaker')");
    browser.until("document.getElementById('problems').children.length === 0");
    save(&mut browser, "split", WIDE);
    style(&mut browser, "dark");
    save(&mut browser, "dark", WIDE);
    style(&mut browser, "light");
    browser.click("#back", 1);
    save(&mut browser, "phone-list", PHONE);
    browser.run("location.hash = '#/?cluster=prod-west'");
    save(&mut browser, "phone", PHONE);
    browser.run("location.hash = '#/?cluster=web'");
    save(&mut browser, "missing", WIDE);
    browser.run("location.hash = '#/?cluster=billing'");
    browser.run("document.getElementById('what-if').focus()");
    browser.press("Enter");
    browser.until("document.getElementById('why').textContent.includes('db3 would have')");
    browser.press("Tab");
    browser.press("ArrowRight");
    browser.until("document.getElementById('why').textContent.startsWith('db2 and db3 would')");
    browser.until_shown("#history", "is chosen for the vote");
    save(&mut browser, "what-if", WIDE);

    clusters.prefix = "frankfurt-hypervisor-0";
    clusters.add_with("far", 2, Some(&certificates.connector("far")));
    browser.until_shown("#clusters [data-key=far]", "2 nodes");
    clusters.split("far", &[&[1], &[2]]);
    browser.click("#clusters [data-key=far]", 1);
    let _root = gain_access(&mut browser);
    browser.until_shown("#problems .more", "more problems");
    browser.until_shown("#history p + p", "");
    save(&mut browser, "problems", (1080, 1200));
    save(&mut browser, "phone-problems", (390, 1600));

    let Some(many) = env::var_os("COCKPIT_CLUSTERS") else {
        return;
    };
    let many: u32 = many.to_string_lossy().parse().unwrap();
    for number in 10..many {
        clusters.add(&format!("c{number:04}"), 2);
    }
    let is_complete = format!("document.querySelectorAll('#clusters a').length === {many}");
    browser.until(&is_complete);
    browser.call("Page.reload", json!({}));
    browser.until("document.getElementById('arbiter')?.hidden !== false");
    let took = browser.until(&is_complete);
    println!("{many} clusters appear after {took} ms");
    save(&mut browser, "many", WIDE);
}

#[test]
#[ignore = "takes minutes, and runs in the release check"]
fn of_a_node() {
    let Some(folder) = folder("of_a_node") else {
        return;
    };
    let _bus = start_bus();
    let (mut browser, _cockpit) = open("qdevice", "");
    let save = |browser: &mut Browser, name: &str, (width, height)| {
        browser.resize(width, height);
        browser.run("new Promise(done => setTimeout(done, 300))");
        browser.save(&folder.join(format!("node-{name}.png")));
    };
    browser.until("document.getElementById('start')?.hidden === false");
    browser.until("!document.getElementById('findings').innerText.includes('Checking')");
    save(&mut browser, "stopped", LOW);

    let mut testbed = testbed();
    testbed.start_arbiter().unwrap();
    start_nodes(&mut testbed);
    let _root = gain_access(&mut browser);
    browser.until("document.querySelectorAll('#forecast li').length === 4");
    browser.until("document.querySelector('#findings .warning') !== null");
    browser.until_shown("#verdict", "3 of 3 votes");
    browser.until_shown("#findings", "checks passed");
    browser.until("!document.body.innerText.includes('timed out')");
    save(&mut browser, "fine", (1080, 720));
    style(&mut browser, "dark");
    save(&mut browser, "dark", LOW);
    style(&mut browser, "light");
    save(&mut browser, "phone", PHONE);

    testbed.kill_arbiter().unwrap();
    testbed
        .until_cast(&[1, 2], RingId::new(1, 4), false)
        .unwrap();
    testbed.send_event(1, "ring 1/12 sees 1").unwrap();
    testbed.send_event(2, "ring 2/12 sees 2").unwrap();
    set_members(&[1], 0);
    browser.until("document.getElementById('quorum').textContent === 'No quorum'");
    browser.until("document.querySelector('#findings .error') !== null");
    save(&mut browser, "blocked", LOW);
}
