//! Tests the forced vote on the bus.

use crate::bus::{Monitor, has_owner, property, shown, start_bus, wait_for};
use crate::inside::is_inside;
use crate::{QDEVICE, testbed};
use libqdevice::base::RingId;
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
    assert!(refusal.contains("polkit does not answer"), "{refusal}");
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
