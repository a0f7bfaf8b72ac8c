//! Tests that the last node keeps its quorum after the name server has failed, or the CA of the
//! arbiter has changed.

#![expect(clippy::unwrap_used, reason = "a test fails by panicking")]

use bed::namespaces::{IsolatedTest, empty};
use e2e::authority::{TLS, new_authority};
use e2e::stage::{LEFT, Programs, Signal, TOGETHER, Testbed};
use libqdevice::base::{Millis, RingId};
use qdevice_system::clock;
use std::fs;
use std::net::UdpSocket;
use std::path::PathBuf;
use std::process::Command;
use std::time::Duration;

#[test]
fn dead_name_server_leaves_last_address() {
    if !is_inside("dead_name_server_leaves_last_address") {
        return;
    }
    let _silent = UdpSocket::bind("127.0.0.1:53").unwrap();
    let mut testbed = testbed(arbiter(""));
    let entry = format!("{} arbiter.test\n", testbed.address().ip());
    fs::write("/run/hosts", entry).unwrap();
    fs::write(
        "/run/resolv.conf",
        "nameserver 127.0.0.1\noptions timeout:30\n",
    )
    .unwrap();
    run("mount --bind /run/hosts /etc/hosts; mount --bind /run/resolv.conf /etc/resolv.conf");
    testbed.start_arbiter().unwrap();
    for id in [1, 2] {
        let host = ["--set", "quorum.device.net.host=arbiter.test"];
        testbed.start_node(id, &[1, 2], &host).unwrap();
        testbed.send_event(id, "ring 1/4 sees 1 2").unwrap();
    }
    testbed.until_cast(&[1, 2], TOGETHER, true).unwrap();
    stop_node_2(&mut testbed);

    fs::write("/run/hosts", "").unwrap();
    testbed.update_arbiter(arbiter("")).unwrap();
    expect_new_vote(&mut testbed, 12);

    // Now lookups fail at once.
    fs::write("/run/resolv.conf", "nameserver 127.0.0.2\n").unwrap();
    testbed.update_arbiter(arbiter("")).unwrap();
    expect_new_vote(&mut testbed, 16);
}

#[test]
fn forced_ip_version_asks_for_one_family() {
    if !is_inside("forced_ip_version_asks_for_one_family") {
        return;
    }
    let name_server = UdpSocket::bind("127.0.0.1:53").unwrap();
    fs::write(
        "/run/resolv.conf",
        "nameserver 127.0.0.1\noptions timeout:1\n",
    )
    .unwrap();
    run("mount --bind /run/resolv.conf /etc/resolv.conf");
    let mut testbed = testbed(arbiter(""));
    let keys = [
        ["--set", "quorum.device.net.host=arbiter.test"],
        ["--set", "quorum.device.net.force_ip_version=4"],
    ];
    testbed.start_node(1, &[1, 2], &keys.concat()).unwrap();
    testbed.send_event(1, "ring 1/4 sees 1 2").unwrap();
    let limit = Some(Duration::from_secs(30));
    name_server.set_read_timeout(limit).unwrap();
    // A resolver that asks for both families sends both questions before it repeats one.
    for _ in 0..2 {
        let mut question = [0; 512];
        let length = name_server.recv(&mut question).unwrap();
        assert!(question[..length].ends_with(&TYPE_A_CLASS_IN));
    }
}

/// End of a DNS question for an IPv4 address.
const TYPE_A_CLASS_IN: [u8; 4] = [0, 1, 0, 1];

#[test]
fn nodes_follow_new_authority_of_running_server() {
    if !is_inside("nodes_follow_new_authority_of_running_server") {
        return;
    }
    let mut testbed = with_authority();
    let new = new_authority().unwrap();
    wait_for(&mut testbed, "the new identity", |testbed| {
        [1, 2].iter().all(|node| counts_only(testbed, *node, new))
    });
    stop_node_2(&mut testbed);
    testbed.update_arbiter(arbiter(TLS)).unwrap();
    expect_new_vote(&mut testbed, 12);
}

#[test]
fn new_authority_waits_for_missing_node() {
    if !is_inside("new_authority_waits_for_missing_node") {
        return;
    }
    let mut testbed = with_authority();
    stop_node_2(&mut testbed);
    let new = new_authority().unwrap();
    wait_for(&mut testbed, "the reload", |testbed| {
        testbed.logs().contains("Certificates reloaded")
    });
    pause(&mut testbed, Millis(2_000));
    expect_new_vote(&mut testbed, 12);
    testbed.signal(1, Signal::KILL).unwrap();
    testbed.end_of(1).unwrap();
    testbed.start_node(1, &[1, 2], &[]).unwrap();
    expect_new_vote(&mut testbed, 16);

    testbed.start_node(2, &[1, 2], &[]).unwrap();
    for node in [1, 2] {
        testbed.send_event(node, "ring 1/20 sees 1 2").unwrap();
    }
    wait_for(&mut testbed, "the new identity", |testbed| {
        [1, 2].iter().all(|node| counts_only(testbed, *node, new))
    });
}

/// Starts an arbiter with certificates, and two nodes that have agreed on it.
fn with_authority() -> Testbed {
    let old = new_authority().unwrap();
    let mut testbed = testbed(arbiter(TLS));
    testbed.start_arbiter().unwrap();
    testbed.start_two().unwrap();
    wait_for(&mut testbed, "the agreement", |testbed| {
        [1, 2].iter().all(|node| counts_only(testbed, *node, old))
    });
    testbed
}

/// Whether a node has stored an agreement on just this identity.
fn counts_only(testbed: &Testbed, node: u32, identity: u64) -> bool {
    let file = testbed.node_socket(node).with_file_name("servers.json");
    let Ok(text) = fs::read(file) else {
        return false;
    };
    let stored: serde_json::Value = serde_json::from_slice(&text).unwrap();
    let sets = stored["agreement"]["agreement"]["sets"].as_array();
    sets.is_some_and(|sets| sets.len() == 1 && sets[0][0]["id"] == identity)
}

fn stop_node_2(testbed: &mut Testbed) {
    testbed.ask(2, "shutdown").unwrap();
    testbed.end_of(2).unwrap();
    testbed.send_event(1, "ring 1/8 sees 1").unwrap();
    testbed.until_cast(&[1], LEFT, true).unwrap();
}

/// Gives node 1 a new ring, for which only the arbiter can give the vote, and waits for that vote.
fn expect_new_vote(testbed: &mut Testbed, seq: u64) {
    testbed
        .send_event(1, &format!("ring 1/{seq} sees 1"))
        .unwrap();
    testbed.until_cast(&[1], RingId::new(1, seq), true).unwrap();
}

/// Waits up to 30 seconds for a condition that no event of the testbed announces.
fn wait_for(testbed: &mut Testbed, what: &str, is_so: impl Fn(&Testbed) -> bool) {
    for _ in 0..300 {
        if is_so(testbed) {
            return;
        }
        pause(testbed, Millis(100));
    }
    panic!("timed out waiting for {what}");
}

fn pause(testbed: &mut Testbed, time: Millis) {
    let end = clock::now().after(time);
    while testbed.follow(end).unwrap().is_some() {}
}

/// Returns the command of an arbiter whose last options are these.
fn arbiter(options: &str) -> Vec<PathBuf> {
    let script = format!("exec \"$0\" qnetd \"$@\" {options}");
    let words = ["sh", "-c", &script, env!("CARGO_BIN_EXE_loopback-demo")];
    words.map(PathBuf::from).to_vec()
}

fn testbed(arbiter: Vec<PathBuf>) -> Testbed {
    let node = vec![env!("CARGO_BIN_EXE_fake-node").into()];
    let timeout = Some(4_000);
    Testbed::new(Programs {
        arbiter,
        node,
        timeout,
    })
    .unwrap()
}

fn is_inside(name: &str) -> bool {
    let isolated = IsolatedTest {
        options: &["--net"],
        programs: &["ip", "mount"],
    };
    let is_inside = isolated.is_inside(name);
    if is_inside {
        empty(&["/run"]);
        run("ip link set lo up");
    }
    is_inside
}

fn run(script: &str) {
    let status = Command::new("sh").args(["-ec", script]).status();
    assert!(status.unwrap().success(), "{script}");
}
