//! Tests the forced vote on the bus.

use crate::bus::{Monitor, has_owner, property, shown, start_bus, wait_for};
use crate::inside::is_inside;
use crate::{QDEVICE, testbed};
use libqdevice::base::RingId;
use rustix::process::Signal;
use std::process::Command;

const ROOT: &str = "/org/corosync/Qdevice1";
const NET: &str = "org.corosync.Qdevice1.Net";

#[test]
fn only_administrator_forces_vote() {
    if !is_inside("forced::only_administrator_forces_vote") {
        return;
    }
    let _bus = start_bus();
    let mut testbed = testbed();
    testbed.start_node(1, &[1, 2], &[]).unwrap();
    testbed.send_event(1, "ring 1/8 sees 1").unwrap();
    wait_for("the name", || has_owner(QDEVICE));
    let mut signals = Monitor::start(QDEVICE);
    let forced = || property(QDEVICE, ROOT, NET, "Forced");

    let by_nobody = Command::new("setpriv")
        .args(["--reuid=nobody", "--regid=nogroup", "--clear-groups"])
        .args(["dbus-send", "--system", "--print-reply"])
        .args([&format!("--dest={QDEVICE}"), ROOT])
        .arg(format!("{NET}.ForceQuorum"))
        .output()
        .unwrap();
    let refusal = String::from_utf8_lossy(&by_nobody.stderr);
    assert!(refusal.contains("polkit is not responding"), "{refusal}");
    assert_eq!(forced(), "s \"off\"");

    shown(&["call", QDEVICE, ROOT, NET, "ForceQuorum"]);
    assert_eq!(forced(), "s \"pending\"");
    testbed.until_cast(&[1], RingId::new(1, 8), true).unwrap();
    assert_eq!(forced(), "s \"cast\"");
    assert_eq!(property(QDEVICE, ROOT, NET, "Reason"), "s \"forced\"");

    testbed.send_event(1, "ring 1/12 sees 1 2").unwrap();
    signals.until("the end of the forced vote", |seen| {
        let mut lines = seen.iter().map(|signal| signal.line(5));
        lines.any(|line| line == "ForceChanged loopback 1 cast off ring-changed")
    });
}

#[test]
fn rejecting_arbiter_prevents_forced_vote() {
    if !is_inside("forced::rejecting_arbiter_prevents_forced_vote") {
        return;
    }
    let _bus = start_bus();
    let mut testbed = testbed();
    // Node 1 is the first on the bus, but node 2 is the first at the arbiter.
    let other_rule = ["--set", "quorum.device.net.tie_breaker=highest"];
    testbed.start_node(1, &[1, 2], &other_rule).unwrap();
    testbed.send_event(1, "ring 1/8 sees 1").unwrap();
    wait_for("the name", || has_owner(QDEVICE));
    testbed.signal(1, Signal::STOP).unwrap();
    testbed.start_arbiter().unwrap();
    testbed.start_node(2, &[1, 2], &[]).unwrap();
    testbed.send_event(2, "ring 2/8 sees 2").unwrap();
    testbed.until_cast(&[2], RingId::new(2, 8), true).unwrap();
    testbed.signal(1, Signal::CONT).unwrap();
    let call = ["call", QDEVICE, ROOT, NET, "ForceQuorum"];

    let refused = Command::new("busctl").args(call).output().unwrap();
    let refusal = String::from_utf8_lossy(&refused.stderr);
    assert!(refusal.contains("still responding at 127."), "{refusal}");
    assert_eq!(property(QDEVICE, ROOT, NET, "Forced"), "s \"off\"");

    testbed.kill_arbiter().unwrap();
    shown(&call);
    assert_eq!(property(QDEVICE, ROOT, NET, "Forced"), "s \"pending\"");
}
