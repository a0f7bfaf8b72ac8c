//! Tests which users may make changes: root, and users that polkit allows.

use crate::bus::{has_owner, shown, start, start_bus, wait_for};
use crate::inside::is_inside;
use crate::{QNETD, ROOT, boot, testbed};
use bed::bus::{self, POLKITD};
use bed::process::Process;
use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::process::{Command, Output};

const MANAGER: &str = "org.corosync.Qnetd1.Manager";

/// Calls a method of the manager as another user. Arguments have the form `type:value`.
fn call_as(user: &str, method: &str, arguments: &[&str]) -> Output {
    Command::new("setpriv")
        .args([
            &format!("--reuid={user}"),
            "--regid=nogroup",
            "--clear-groups",
        ])
        .args(["dbus-send", "--system", "--print-reply"])
        .args([&format!("--dest={QNETD}"), ROOT])
        .arg(format!("{MANAGER}.{method}"))
        .args(arguments)
        .output()
        .unwrap()
}

fn error_output(output: &Output) -> String {
    assert!(!output.status.success());
    String::from_utf8_lossy(&output.stderr).into_owned()
}

#[test]
fn changes_need_root_or_polkit() {
    if !is_inside("polkit::changes_need_root_or_polkit") {
        return;
    }
    let _bus = start_bus();
    let mut testbed = testbed();
    boot(&mut testbed);
    wait_for("the name", || has_owner(QNETD));
    let dismiss = |user, node: u32| {
        let node = format!("uint32:{node}");
        call_as(user, "DisconnectNode", &["string:loopback", &node])
    };

    let read = call_as("nobody", "GetCluster", &["string:loopback"]);
    assert!(read.status.success(), "any user may read");
    let refused = error_output(&dismiss("nobody", 2));
    assert!(refused.contains("polkit is not responding"), "{refused}");

    if bed::skip::without(&[POLKITD]) {
        return;
    }
    let _polkit = start_polkit("daemon", &["org.corosync.qnetd1.disconnect-node"]);
    let refused = error_output(&dismiss("nobody", 2));
    assert!(refused.contains("not authorized by polkit"), "{refused}");
    let reload = error_output(&call_as("daemon", "ReloadCertificates", &[]));
    assert!(reload.contains("not authorized by polkit"), "{reload}");
    let done = dismiss("daemon", 2);
    assert!(
        done.status.success(),
        "{}",
        String::from_utf8_lossy(&done.stderr)
    );
    let unknown = error_output(&dismiss("daemon", 9));
    assert!(
        unknown.contains("node 9 of cluster loopback is not connected"),
        "{unknown}"
    );
    shown(&[
        "call",
        QNETD,
        ROOT,
        MANAGER,
        "DisconnectNode",
        "su",
        "loopback",
        "1",
    ]);
    wait_for("the end of both connections", || {
        let log = testbed.logs();
        log.matches("An administrator requested the disconnect")
            .count()
            == 2
    });
}

/// Starts polkit with our actions and a rule that allows a user some of them.
pub(crate) fn start_polkit(user: &str, actions: &[&str]) -> Process {
    for (name, text) in bus::actions().unwrap() {
        let target = format!("{}/{name}", bus::ACTIONS);
        fs::write(&target, text).unwrap();
        fs::set_permissions(&target, fs::Permissions::from_mode(0o644)).unwrap();
    }
    let rule = format!(
        "polkit.addRule(function(action, subject) {{
            if ({actions:?}.indexOf(action.id) >= 0 && subject.user == {user:?})
                return polkit.Result.YES;
        }});"
    );
    fs::write(format!("{}/50-test.rules", bus::RULES), rule).unwrap();
    let running = start(Command::new(POLKITD).arg("--no-debug"));
    wait_for("polkit", || has_owner("org.freedesktop.PolicyKit1"));
    running
}
