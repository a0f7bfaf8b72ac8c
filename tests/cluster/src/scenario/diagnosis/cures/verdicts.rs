//! Situations in which `status` has been wrong: its verdict, the failure that the verdict names,
//! and the fix.

use super::follow::Reader;
use super::list::Line;
use super::machines::{Machines, printed_command};
use super::server::lose_first_node_beside_vote;
use super::status::{
    Answer, NAGIOS, SURVIVES, all_say, cure, expect_content, first_fix, lose_first_node, says,
    until_printed, with_device,
};
use crate::arbiters::addresses;
use crate::cluster::Cluster;
use crate::conf::{CLUSTER, Conf, Device, QNETD, address_of};
use crate::host::Host;
use crate::pacemaker::service::{Resource, Service};
use crate::scenario::steps::administrator::{edit, run_tool};
use crate::scenario::steps::commands::{
    STOP, expect_partitions, expect_state, heal, on_node, quick_token, reboot, start_without_device,
};
use crate::scenario::{Outcome, Scenario, Stage, only_ours};
use anyhow::{Context as _, Result, ensure};
use libqdevice::base::NodeId;
use libqdevice::report::Code;

pub(super) fn scenarios() -> Vec<Scenario> {
    let scenario = |name, about, play: fn(&Stage<'_>) -> Result<Outcome>| {
        Scenario::new(name, about, only_ours(play)).release_only()
    };
    vec![
        scenario("verdict-no-device", "two nodes without a device", |stage| {
            without_device(stage, &[1, 1])
        }),
        scenario(
            "verdict-votes-2-1",
            "the same with 2 votes on node 1",
            |stage| without_device(stage, &[2, 1]),
        ),
        scenario(
            "verdict-votes-1-1-0",
            "the same with a third node without a vote",
            |stage| without_device(stage, &[1, 1, 0]),
        ),
        scenario(
            "verdict-arbiter-on-node",
            "the arbiter runs on node 1, at an address that corosync does not use",
            arbiter_on_node,
        ),
        scenario(
            "verdict-gateway",
            "the route of node 2 to the arbiter has node 1 as its gateway",
            node_as_gateway,
        ),
        scenario(
            "verdict-reboot",
            "the unit of the device is disabled",
            disabled_unit,
        ),
        scenario(
            "verdict-replaced",
            "node 2 returns after a take-over with another CA",
            replaced_arbiter,
        ),
        scenario(
            "verdict-reinstalled",
            "node 2 is down, and the arbiter has a new CA",
            reinstalled_arbiter,
        ),
        scenario(
            "verdict-power-cut",
            "one node boots after a power cut, and the arbiter is gone",
            power_cut,
        ),
        scenario(
            "verdict-last-arbiter",
            "the last of three arbiters is lost",
            last_arbiter,
        ),
        scenario(
            "verdict-pacemaker",
            "corosync runs without its Pacemaker",
            stopped_pacemaker,
        ),
    ]
}

fn without_device(stage: &Stage<'_>, votes: &[u32]) -> Result<Outcome> {
    let conf = Conf::of_nodes(votes.len().try_into()?, Device::default());
    stage.with_cluster(conf, |cluster, _| {
        let machines = Machines(cluster);
        start_without_device(cluster, "")?;
        machines.run("nodes", STOP)?;
        for id in cluster.ids() {
            cluster
                .node(id)?
                .host()
                .set_names(&format!("{QNETD} arbiter\n"))?;
            for (node, votes) in (1..).zip(votes).filter(|(_, votes)| **votes != 1) {
                let line = format!("nodeid: {node}\n");
                edit(cluster, id, |text| {
                    text.replace(&line, &format!("{line}  quorum_votes: {votes}\n"))
                })?;
            }
        }
        machines.run("nodes", "systemctl start corosync")?;
        machines.run(
            "server",
            "mkdir -p qnetd && corosync-qnetd-certutil -i --key-type p256",
        )?;
        heal(cluster)?;
        says(
            machines,
            "n2",
            &["does NOT survive the failure of n1", "Code: no-device"],
        )?;
        lose_first_node(cluster, &[])?;
        cure(machines, "n2", Code::NoDevice, &[])?;
        lose_first_node(cluster, &cluster.ids()[1..])
    })
}

/// Returns a command that gives a server the keys of a machine's arbiter.
fn restore_from(cluster: &Cluster, from: &Host) -> Result<String> {
    run_tool(
        cluster,
        from,
        "rm -f keys.tar; corosync-qnetd-tool backup keys.tar",
    )?;
    let file = from.outside("/etc/corosync/keys.tar")?;
    Ok(format!(
        "mkdir -p qnetd && corosync-qnetd-tool restore '{}' --yes",
        file.display()
    ))
}

fn arbiter_on_node(stage: &Stage<'_>) -> Result<Outcome> {
    stage.with_cluster(Conf::of_nodes(2, Device::default()), |cluster, _| {
        let (machines, address) = (Machines(cluster), addresses(2)[1]);
        start_without_device(cluster, "")?;
        machines.run("n1", &format!(r#"ip address add {address}/24 dev "$(link)""#))?;
        let first = cluster.node(1)?.host();
        let token = quick_token(cluster, first, CLUSTER, &address.to_string())?;
        machines.run("nodes", &format!("corosync-qdevice-tool join {token} --yes"))?;
        says(machines, "n1", &["does NOT survive the failure of n1.", "Code: shared-machine"])?;
        let harm = ["can LOSE THE VOTE from this arbiter", "n1 of cluster \"test\" connects from the arbiter host itself"];
        until_printed(machines, "n1", "corosync-qnetd-tool status", &harm)?;
        until_printed(machines, "n1", &format!("{NAGIOS} --qnetd"), &["WARNING: ", harm[1]])?;
        until_printed(machines, "n1", "corosync-qnetd-tool metrics", &["keeps_vote{cluster=\"test\"} 0"])?;
        // The other node sees it only if the name of n1 leads to that address.
        cluster.node(2)?.host().set_names(&format!("{address} n1\n"))?;
        says(machines, "n2", &["does NOT survive the failure of n1.", "Code: shared-machine"])?;
        machines.run("n1", "systemctl stop corosync-qnetd")?;
        lose_first_node(cluster, &[])?;
        machines.run("n1", "systemctl start corosync-qnetd")?;
        let fix = first_fix(machines, "n1", Code::SharedMachine)?;

        // The package gives a new server keys of its own.
        machines.run("server", "mkdir -p qnetd && corosync-qnetd-certutil -i --key-type p256 && systemctl start corosync-qnetd")?;
        let refusal = machines.run("n1", &format!("! corosync-qdevice-tool arbiters set {QNETD} 2>&1"))?;
        let fixes: Vec<&str> = refusal.split("Fix: ").skip(1).collect();
        ensure!(matches!(fixes[..], [only] if only.starts_with("restore a backup")), "{refusal}");
        machines.run("server", &restore_from(cluster, first)?)?;

        let fix = fix.replace("HOST...", &QNETD.to_string());
        Reader { machines, here: "n1", lines: &[] }.follow(&fix)?;
        expect_content(machines)?;
        machines.run("n1", "systemctl stop corosync-qnetd")?;
        lose_first_node(cluster, &[2])
    })
}

fn node_as_gateway(stage: &Stage<'_>) -> Result<Outcome> {
    with_device(stage, |machines| {
        let forward = |value: u8| {
            // A redirect would show node 2 the direct route.
            let command = format!(
                "cd /proc/sys/net/ipv4 && echo 0 | tee conf/*/send_redirects && echo {value} >ip_forward"
            );
            machines.run("n1", &command)
        };
        forward(1)?;
        let route = format!("{QNETD} via {}", address_of(NodeId(1)));
        machines.run("n2", &format!("ip route add {route}"))?;
        let (harm, cause) = (
            "does NOT survive the failure of n1.",
            "uses n1 as its gateway",
        );
        says(machines, "n2", &[harm, cause, "Code: shared-machine"])?;
        until_printed(
            machines,
            "n2",
            "corosync-qdevice-tool forecast",
            &["  n2 stops", cause],
        )?;
        until_printed(
            machines,
            "n2",
            "corosync-qdevice-tool wait --safe 1",
            &[harm, cause],
        )?;
        first_fix(machines, "n2", Code::SharedMachine)?;
        forward(0)?;
        lose_first_node(machines.0, &[])?;

        machines.run("n2", &format!("ip route del {route}"))?;
        expect_content(machines)?;
        lose_first_node(machines.0, &[2])
    })
}

const METRICS: &str = "corosync-qdevice-tool metrics";

fn disabled_unit(stage: &Stage<'_>) -> Result<Outcome> {
    with_device(stage, |machines| {
        let cluster = machines.0;
        machines.run(
            "n2",
            "systemctl enable corosync; systemctl disable corosync-qdevice",
        )?;
        says(
            machines,
            "n2",
            &[
                "After a reboot, this node will get NO VOTE",
                "Code: not-enabled",
            ],
        )?;
        let forecast = machines.run("n2", "corosync-qdevice-tool forecast")?;
        ensure!(
            forecast.contains("After a reboot, this node will get NO VOTE"),
            "{forecast}"
        );
        until_printed(machines, "n2", NAGIOS, &["WARNING: After a reboot"])?;
        until_printed(
            machines,
            "n2",
            METRICS,
            &["\ncorosync_qdevice_survives_failure 0\n"],
        )?;
        reboot(cluster, 2)?;
        heal(cluster)?;
        lose_first_node(cluster, &[])?;
        machines.run("n2", "systemctl start corosync-qdevice")?;
        cure(machines, "n2", Code::NotEnabled, &[])?;
        reboot(cluster, 2)?;
        expect_content(machines)?;
        until_printed(machines, "n2", NAGIOS, &["OK: "])?;
        until_printed(
            machines,
            "n2",
            METRICS,
            &["\ncorosync_qdevice_survives_failure 1\n"],
        )?;
        lose_first_node(cluster, &[2])
    })
}

fn replaced_arbiter(stage: &Stage<'_>) -> Result<Outcome> {
    with_device(stage, |machines| {
        let (cluster, address) = (machines.0, addresses(2)[1]);
        machines.run("n2", STOP)?;
        machines.run("server", "systemctl stop corosync-qnetd")?;
        let second = cluster.add_host("second", address)?;
        let token = quick_token(cluster, &second, CLUSTER, &address.to_string())?;
        says(machines, "n1", &["NO QUORUM"])?;
        expect_state(
            &on_node(cluster, 1, &format!("join {token} --take-over --yes"))?,
            "voting",
        )?;
        reboot(cluster, 2)?;
        let leave_off = "If that is not arbiter, leave arbiter off";
        let text = says(
            machines,
            "n2",
            &["does NOT survive the failure of n1", leave_off],
        )?;
        let fix = first_fix(machines, "n2", Code::ServerUnreachable)?;
        ensure!(
            fix.contains(leave_off) && !(text + &fix).contains("start corosync-qnetd"),
            "{fix}"
        );
        for command in [
            NAGIOS,
            "corosync-qdevice-tool forecast",
            "corosync-qdevice-tool explain",
            "corosync-qdevice-net-certutil --check",
        ] {
            let text = machines.run("n2", &format!("{command} || true"))?;
            let is_safe =
                text.contains("leave arbiter off") || !text.contains("start corosync-qnetd");
            ensure!(!text.is_empty() && is_safe, "{command}: {text}");
        }
        lose_first_node(cluster, &[])?;
        says(machines, "n1", &[&address.to_string(), "granted"])?;
        let (_, command) = fix.split_once("off: run ").context("no command")?;
        let (command, _) = command.split_once(" on ").context("no place")?;
        let printed = run_tool(cluster, &second, command)?;
        machines.run("n2", printed_command(&printed)?)?;
        expect_content(machines)?;
        lose_first_node(cluster, &[2])
    })
}

fn reinstalled_arbiter(stage: &Stage<'_>) -> Result<Outcome> {
    with_device(stage, |machines| {
        machines.run("n2", STOP)?;
        let reinstall = "systemctl stop corosync-qnetd && rm -r qnetd/nssdb /var/lib/corosync/state.* \
                         && corosync-qnetd-certutil -i --key-type p256 && systemctl start corosync-qnetd";
        machines.run("server", reinstall)?;
        let advice = "If the arbiter was reinstalled";
        let text = says(machines, "n1", &["NO QUORUM", advice])?;
        ensure!(!text.contains("force-quorum"), "{text}");
        let refused = "corosync-qdevice-tool force-quorum --yes 2>&1 | grep 'is still responding'";
        machines.run("n1", refused)?;
        Reader {
            machines,
            here: "n1",
            lines: &[Line::Choose(advice)],
        }
        .follow(&text)?;
        expect_partitions(machines.0, &[1], &[], &[1])
    })
}

fn power_cut(stage: &Stage<'_>) -> Result<Outcome> {
    with_device(stage, |machines| {
        machines.run("nodes", STOP)?;
        machines.run("server", "systemctl stop corosync-qnetd")?;
        reboot(machines.0, 1)?;
        says(machines, "n1", &["NO QUORUM", "force-quorum"])?;
        let fix = first_fix(machines, "n1", Code::NoArbiter)?;
        let lines = [
            Line::Choose("If no arbiter is left"),
            Line::Word("force-quorum", "force-quorum --yes"),
        ];
        Reader {
            machines,
            here: "n1",
            lines: &lines,
        }
        .follow(&fix)?;
        expect_partitions(machines.0, &[1], &[], &[1])?;
        let text = says(
            machines,
            "n1",
            &["does NOT survive the failure of n1", "Code: forced"],
        )?;
        ensure!(
            !text.contains("granted") && !text.contains("still valid"),
            "{text}"
        );
        Ok(())
    })
}

fn last_arbiter(stage: &Stage<'_>) -> Result<Outcome> {
    with_device(stage, |machines| {
        let (cluster, all) = (machines.0, addresses(3));
        let restore = restore_from(cluster, cluster.qnetd_host())?;
        let others = [
            cluster.add_host("second", all[1])?,
            cluster.add_host("third", all[2])?,
        ];
        for host in &others {
            run_tool(
                cluster,
                host,
                &format!("{restore} && systemctl start corosync-qnetd"),
            )?;
        }
        machines.run(
            "nodes",
            &format!(
                "corosync-qdevice-tool arbiters set arbiter {} {}",
                all[1], all[2]
            ),
        )?;
        expect_content(machines)?;
        run_tool(cluster, &others[1], "systemctl stop corosync-qnetd")?;
        let text = says(machines, "n1", &[SURVIVES, "Code: arbiter-missing"])?;
        ensure!(text.matches("granted").count() == 2, "{text}");
        ensure!(text.contains("Do not reboot any host now"), "{text}");
        let degraded = Answer {
            survives: Some(true),
            ..Answer::AT_RISK
        };
        all_say(machines, "n1", degraded, &[&all[2].to_string()])?;
        until_printed(
            machines,
            "n1",
            "corosync-qdevice-tool doctor",
            &["Summary: no errors", "Code: arbiter-missing"],
        )?;
        // The API of Proxmox VE keeps the last line with each key.
        let text = machines.run("n1", "corosync-qdevice-tool -sv")?;
        let last = |key| {
            text.lines()
                .rfind(|line| line.starts_with(key))
                .unwrap_or_default()
        };
        let is_lost = last("QNetd host:").contains(&all[2].to_string());
        ensure!(
            last("State:").ends_with("\tConnected") && !is_lost,
            "{text}"
        );
        lose_first_node(cluster, &[2])?;

        // The last arbiter cannot know that its vote is too little.
        run_tool(cluster, &others[0], "systemctl stop corosync-qnetd")?;
        says(
            machines,
            "n1",
            &["does NOT survive the failure of n1 or n2"],
        )?;
        lose_first_node_beside_vote(machines)
    })
}

fn stopped_pacemaker(stage: &Stage<'_>) -> Result<Outcome> {
    stage.with_cluster(Conf::of_nodes(2, Device::default()), |cluster, _| {
        Machines::set_up(cluster)?;
        let mut service = Service::prepare(cluster, Resource::on(1))?;
        let machines = Machines(service.cluster());
        says(
            machines,
            "n1",
            &["It is unknown", "Fix: run systemctl start pacemaker"],
        )?;
        first_fix(machines, "n1", Code::PacemakerStopped)?;
        let unknown = Answer {
            survives: None,
            can_spare_host: false,
            nagios: "UNKNOWN",
        };
        all_say(machines, "n1", unknown, &["Pacemaker is not"])?;
        service.start()?;
        expect_content(Machines(service.cluster()))
    })
}
