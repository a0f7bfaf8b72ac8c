//! Asks `status`, its JSON, `wait --safe`, the doctor, the metrics and Nagios in the same states.
//! They must agree.

use super::machines::{Machines, PRIVATE_ETC};
use super::status::{
    Answer, NAGIOS, SURVIVES, all_say, cure, lose_first_node, until_printed, with_device,
};
use crate::cluster::QNETD_NAME;
use crate::conf::{Conf, Device, QNETD};
use crate::program::Side;
use crate::scenario::steps::commands::{STOP, start_without_device};
use crate::scenario::{Outcome, Scenario, Stage, only_ours};
use anyhow::{Result, ensure};
use libqdevice::base::Algorithm;
use libqdevice::report::Code;

pub(super) fn scenarios() -> Vec<Scenario> {
    vec![
        Scenario::new(
            "outlets",
            "all outlets agree: too many votes, a slow name server, a user without rights, lost hosts",
            only_ours(|stage| {
                with_device(stage, |machines| {
                    too_many_votes(machines)?;
                    slow_name_server(machines)?;
                    other_user(machines)?;
                    lost_hosts(machines)
                })
            }),
        ),
        Scenario::new(
            "verdict-healthy",
            "all outlets are content with two to four nodes, a C arbiter, a C node, and no device",
            only_ours(healthy_clusters),
        )
        .release_only(),
    ]
}

/// A removed node has left its vote in `expected_votes`.
fn too_many_votes(machines: Machines<'_>) -> Result<()> {
    machines.run("nodes", "add provider: expected_votes: 4")?;
    machines.run("n1", "corosync-cfgtool -R")?;
    let reasons = [
        "does NOT survive the failure of n1",
        "it expects 4 votes, but has only 3",
    ];
    all_say(machines, "n2", Answer::AT_RISK, &reasons)?;
    lose_first_node(machines.0, &[])?;
    cure(machines, "n2", Code::NoRedundancy, &[])
}

/// Answers each question after 2 s. It has only the IPv4 address in its argument.
const NAME_SERVER: &str = r#"
import socket, sys, threading
server = socket.socket(type=socket.SOCK_DGRAM)
server.bind(("127.0.0.1", 53))
open("/run/name-server", "w").close()
while True:
    question, client = server.recvfrom(512)
    end = question.index(0, 12) + 5
    is_ipv4 = question[end - 3] == 1 and question[13:20] == b"arbiter"
    record = bytes.fromhex("c00c00010001000000000004") + socket.inet_aton(sys.argv[1])
    header = question[:2] + bytes([0x81, 0x80, 0, 1, 0, is_ipv4, 0, 0, 0, 0])
    threading.Timer(2, server.sendto, [header + question[12:end] + record * is_ipv4, client]).start()
"#;

fn slow_name_server(machines: Machines<'_>) -> Result<()> {
    machines.run("n1", &format!(
        "python3 -c '{NAME_SERVER}' {QNETD} >/dev/null 2>&1 </dev/null & echo $! >/run/name-server.pid
        until [ -e /run/name-server ]; do sleep 0.1; done
        echo nameserver 127.0.0.1 >resolv.conf; echo hosts: dns >nsswitch.conf"
    ))?;
    let late = "the following timed out";
    let tool = "corosync-qdevice-tool";
    until_printed(machines, "n1", &format!("{tool} status"), &[SURVIVES, late])?;
    until_printed(
        machines,
        "n1",
        &format!("{tool} metrics"),
        &["survives_failure 1"],
    )?;
    until_printed(machines, "n1", NAGIOS, &["OK: ", "Not checked", late])?;
    for command in [
        format!("{NAGIOS} --timeout 30"),
        format!("{tool} wait --safe 30 2>&1"),
    ] {
        let text = machines.run("n1", &command)?;
        ensure!(!text.contains(late), "{command}: {text}");
    }
    machines
        .run(
            "n1",
            "echo hosts: files >nsswitch.conf; kill $(cat /run/name-server.pid)",
        )
        .map(drop)
}

/// The user of Nagios may use the socket of the daemon, but not the disk of SBD.
fn other_user(machines: Machines<'_>) -> Result<()> {
    let units = "/etc/systemd/system/corosync.service.requires";
    machines.run("n1", PRIVATE_ETC)?;
    // That user may not reach the build folder.
    machines.run("n1", &format!(
        "mkdir -p {units} /run/copy; ln -sf unit {units}/sbd.service; echo SBD_DEVICE=/run/disk >/etc/default/sbd
        printf '#!/bin/sh\\necho Opening device failed >&2; exit 1\\n' | install /dev/stdin /run/copy/sbd
        cp {NAGIOS} $(command -v corosync-qdevice-tool) /run/copy; chmod -R a+rwX /run/corosync-qdevice"
    ))?;
    let user = "setpriv --reuid=nobody --regid=65534 --clear-groups env PATH=/run/copy:/run/bin:/usr/sbin:/usr/bin";
    let words = ["OK: ", "Not checked: Cannot check the SBD watchdog timeout"];
    until_printed(
        machines,
        "n1",
        &format!("{user} check_corosync_qdevice --timeout 30"),
        &words,
    )?;
    machines
        .run("n1", &format!("rm -r {units}/sbd.service /run/copy"))
        .map(drop)
}

fn lost_hosts(machines: Machines<'_>) -> Result<()> {
    machines.run("n2", STOP)?;
    let reasons = [
        "does NOT survive the failure of n1 or arbiter",
        "n2 is down",
    ];
    all_say(machines, "n1", Answer::AT_RISK, &reasons)?;
    machines.run("server", "systemctl stop corosync-qnetd")?;
    let stopped = Answer {
        survives: None,
        can_spare_host: false,
        nagios: "CRITICAL",
    };
    all_say(machines, "n1", stopped, &["not connected to arbiter"])
}

fn healthy_clusters(stage: &Stage<'_>) -> Result<Outcome> {
    for (nodes, algorithm, second_node, arbiter) in [
        (2, Algorithm::FfSplit, Side::Ours, Side::C),
        (2, Algorithm::FfSplit, Side::C, Side::Ours),
        (2, Algorithm::Lms, Side::C, Side::C),
        (3, Algorithm::FfSplit, Side::Ours, Side::Ours),
        (3, Algorithm::Lms, Side::C, Side::Ours),
        (4, Algorithm::FfSplit, Side::Ours, Side::Ours),
    ] {
        let device = Device {
            algorithm,
            ..Device::default()
        };
        stage.with_cluster(Conf::of_nodes(nodes, device), |cluster, _| {
            let _arbiter = cluster.run_qnetd(arbiter, QNETD_NAME, &[])?;
            cluster.node_mut(2)?.set_side(second_node);
            cluster.start_cluster()?;
            all_say(Machines(cluster), "n1", Answer::SAFE, &[])?;
            // The checks at the end of a scenario expect our daemon on every running node.
            cluster.stop_node(2)
        })?;
    }
    stage.with_cluster(Conf::of_nodes(3, Device::default()), |cluster, _| {
        start_without_device(cluster, "")?;
        Machines(cluster)
            .run("n1", "corosync-qdevice-tool wait --safe 20")
            .map(drop)
    })
}
