//! Tests the start script of the container without a container engine.

use crate::host::{Host, OURS};
use bed::daemon::Daemon;
use bed::servers::{free_address, ours};
use bed::{script, skip};

const START: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../dist/container/start");

#[test]
fn arguments_add_to_required_tls() {
    if skip::without(&["setpriv"]) {
        return;
    }
    let Some(host) = Host::new() else {
        return;
    };
    host.run_ok(OURS.server, &["-i"]);
    // The script must not create /data on this machine.
    script::install(&host.path("mkdir"), 0o755, "#!/bin/sh\n");
    let tini = "#!/bin/sh\nshift 2\nexec \"$@\"\n";
    script::install(&host.path("tini"), 0o755, tini);
    let tool = ours("corosync-qnetd-tool");
    let programs = tool.parent().unwrap().display();
    let path = format!("PATH=/etc/corosync:{programs}:/usr/bin:/bin");
    for (options, expected) in [
        (&["-d"][..], "Required"),
        (&["-s", "on"], "Supported"),
        (&["-ds", "off"], "Unsupported"),
    ] {
        let address = free_address().unwrap();
        let (ip, port) = (address.ip().to_string(), address.port().to_string());
        let args = [&[&path, START, "-l", &ip, "-p", &port], options].concat();
        let daemon = Daemon::start(host.command("env", &args), host.etc()).unwrap();
        let status = host.run_ok(tool.to_str().unwrap(), &["-s"]);
        let line = format!("TLS:\t\t\t\t{expected}");
        assert!(status.contains(&line), "{options:?}: {status}");
        daemon.signal("TERM");
        assert_eq!(daemon.wait().0, Some(0));
    }
}
