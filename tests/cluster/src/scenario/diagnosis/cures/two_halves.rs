//! Verdicts that warn of split brain: the split that they name, the fix, and the same split after
//! the fix.

use super::follow::Reader;
use super::list::Line;
use super::machines::{Machines, printed_command};
use super::status::{SURVIVES, cure, expect_content, first_fix, hand, says};
use crate::clock::Moment;
use crate::cluster::{Cluster, EVENT_TIMEOUT};
use crate::conf::{CLUSTER, Conf, Device, QNETD};
use crate::overlap::overlaps;
use crate::scenario::steps::administrator::edit;
use crate::scenario::steps::commands::{STOP, heal, places, reboot, start_without_device};
use crate::scenario::steps::partitions::wait_for_winner;
use crate::scenario::{
    Outcome, Scenario, Stage, TOLERANCE, judge_overlaps, only_ours, total_overlap,
};
use anyhow::{Context as _, Result, ensure};
use libqdevice::report::Code;
use qdevice_health::remedy::Remedy;
use qdevice_system::corosync_conf::CorosyncConf;
use std::time::Duration;

pub(super) fn scenarios() -> Vec<Scenario> {
    let scenario = |name, about, play: fn(&Cluster) -> Result<()>| {
        let play = move |stage: &Stage<'_>| -> Result<Outcome> {
            // The split brain is the result that the verdict predicts.
            let conf = Conf::of_nodes(2, Device::default());
            stage.with_cluster_tolerating(Duration::MAX, conf, |cluster, _| play(cluster))
        };
        Scenario::new(name, about, only_ours(play)).release_only()
    };
    vec![
        scenario(
            "verdict-two-node",
            "two nodes with two_node are both quorate after a split",
            two_node,
        ),
        scenario(
            "verdict-configured",
            "an editor has replaced two_node in the file, but corosync still runs with it",
            configured,
        ),
        scenario(
            "verdict-template",
            "a template puts two_node back on node 2, which then reboots",
            template,
        ),
        scenario(
            "verdict-template-loaded",
            "the same, but a reload on node 1 loads that file",
            loaded_template,
        ),
        scenario(
            "verdict-template-all",
            "a template puts two_node back on all nodes, so no file has the device",
            template_on_all_nodes,
        ),
        scenario(
            "verdict-early-handover",
            "the server has vote_handover=c, and the device with the vote is killed in a split",
            early_handover,
        ),
    ]
}

const BOTH: &str = "After a split, both nodes are quorate";
const OF_PEER: &str = "If corosync uses two_node there, both nodes are quorate after a split";

/// Splits the cluster until both nodes are quorate alone.
fn split_brain(cluster: &Cluster) -> Result<()> {
    cluster.cut(&places(&[1]), &places(&[2]))?;
    cluster
        .votes()
        .settle("two quorate halves", EVENT_TIMEOUT, |now| {
            now.all(&[1, 2], |node| node.in_service() && node.members.len() == 1)
        })?;
    heal(cluster)
}

/// Splits the cluster again. Now only node 1 may serve.
fn safe_split(cluster: &Cluster) -> Result<()> {
    let cut = cluster.cut(&places(&[1]), &places(&[2]))?;
    cluster
        .votes()
        .settle("one quorate half", EVENT_TIMEOUT, |now| {
            now.all(&[1, 2], |node| node.members.len() == 1 && !node.syncing)
                && now.node(1).in_service()
        })?;
    let loser = cluster.votes().present().node(2);
    ensure!(!loser.in_service(), "node 2 serves beside node 1");
    let mut found = overlaps(&cluster.votes().entries(), Moment::now());
    found.retain(|overlap| overlap.from >= cut);
    judge_overlaps(cluster, found, TOLERANCE)
}

fn start_with_two_node(cluster: &Cluster) -> Result<Machines<'_>> {
    start_without_device(cluster, " two_node: 1\n")?;
    for id in cluster.ids() {
        let host = cluster.node(id)?.host();
        host.set_names(&format!("{QNETD} arbiter\n"))?;
    }
    let machines = Machines(cluster);
    machines.run(
        "server",
        "mkdir -p qnetd && corosync-qnetd-certutil -i --key-type p256",
    )?;
    Ok(machines)
}

fn two_node(cluster: &Cluster) -> Result<()> {
    let machines = start_with_two_node(cluster)?;
    says(machines, "n1", &[BOTH])?;
    split_brain(cluster)?;
    let hint = machines.run("n1", &format!("! corosync-qdevice-tool join {QNETD} 2>&1"))?;
    ensure!(
        hint.contains("corosync-qnetd-tool token CLUSTER on the arbiter host"),
        "{hint}"
    );
    cure(machines, "n1", Code::NoDevice, &[])?;
    safe_split(cluster)
}

fn configured(cluster: &Cluster) -> Result<()> {
    let machines = start_with_two_node(cluster)?;
    // The server has one address, and no default route.
    let printed = machines.run("server", &format!("corosync-qnetd-tool token {CLUSTER}"))?;
    let token = printed_command(&printed)?.replace("corosync-qdevice-tool join ", "");
    ensure!(token.starts_with(&format!("{QNETD}/")), "{printed}");
    machines.run(
        "nodes",
        &format!("corosync-qdevice-net-certutil --join {token}"),
    )?;
    for id in cluster.ids() {
        edit(cluster, id, |text| {
            let mut conf = CorosyncConf::parse(text.as_bytes());
            // The next check fails if the device is missing.
            let _ = conf.add_device(&QNETD.to_string(), 5403);
            String::from_utf8_lossy(&conf.bytes()).into_owned()
        })?;
    }
    says(machines, "n1", &[BOTH])?;
    split_brain(cluster)?;
    cure(machines, "n1", Code::ConfConflict, &[])?;
    safe_split(cluster)
}

/// Gives a node the file from before `join`.
fn apply_template(cluster: &Cluster, id: u32) -> Result<()> {
    let conf = cluster.conf();
    let two_node = conf
        .to_string()
        .replace(&conf.device.to_string(), " two_node: 1\n");
    edit(cluster, id, |_| two_node.clone())
}

fn template(cluster: &Cluster) -> Result<()> {
    let machines = Machines::set_up(cluster)?;
    expect_content(machines)?;
    apply_template(cluster, 2)?;
    says(
        machines,
        "n2",
        &["After a reboot, this node will have NO DEVICE"],
    )?;
    let copy = hand(
        "copy corosync.conf from n1",
        "n2",
        r#"cp "$N1/corosync.conf" ."#,
    );
    cure(machines, "n2", Code::ConfNotLoaded, &[copy])?;

    apply_template(cluster, 2)?;
    machines.run("n2", &format!("{STOP} && systemctl start corosync"))?;
    says(machines, "n2", &[BOTH])?;
    says(machines, "n1", &[OF_PEER])?;
    split_brain(cluster)?;
    cure(machines, "n2", Code::NoDevice, &[])?;
    safe_split(cluster)
}

fn loaded_template(cluster: &Cluster) -> Result<()> {
    let machines = Machines::set_up(cluster)?;
    expect_content(machines)?;
    apply_template(cluster, 2)?;
    machines.run(
        "n1",
        "sed -i 's/host: arbiter/host: one/' corosync.conf; corosync-cfgtool -R; systemctl restart corosync-qdevice",
    )?;
    let fix = "run corosync-qdevice-tool doctor on n2";
    says(machines, "n1", &[OF_PEER, &format!("Fix: {fix}")])?;
    split_brain(cluster)?;
    Reader {
        machines,
        here: "n1",
        lines: &[Line::Word("--add", "--add --host one")],
    }
    .follow(fix)?;
    expect_content(machines)?;
    safe_split(cluster)
}

fn template_on_all_nodes(cluster: &Cluster) -> Result<()> {
    let machines = Machines::set_up(cluster)?;
    expect_content(machines)?;
    for id in cluster.ids() {
        apply_template(cluster, id)?;
    }
    for node in ["n1", "n2"] {
        says(
            machines,
            node,
            &["After a reboot, this node will have NO DEVICE"],
        )?;
    }
    let fix = first_fix(machines, "n1", Code::ConfNotLoaded)?;
    let (_, rest) = fix
        .split_once("If the device is missing from that file too, run ")
        .context("no alternative")?;
    let (command, _) = rest
        .split_once(", and put exactly the keys that it shows in the quorum section on every node")
        .context("no edit")?;
    let running = machines.run("n1", command)?;
    for id in cluster.ids() {
        edit(cluster, id, |text| with_quorum_keys(&text, &running))?;
    }
    expect_content(machines)?;
    for id in cluster.ids() {
        reboot(cluster, id)?;
        heal(cluster)?;
    }
    expect_content(machines)?;
    safe_split(cluster)
}

/// Replaces the keys of section `quorum` by those that `corosync-cmapctl` has printed.
fn with_quorum_keys(text: &str, printed: &str) -> String {
    let mut conf = CorosyncConf::parse(text.as_bytes());
    let old: Vec<String> = conf.keys().map(|key| key.name).collect();
    for key in old.into_iter().filter(|key| key.starts_with("quorum.")) {
        conf.apply(&Remedy::Remove(key.leak()));
    }
    for line in printed.lines() {
        if let (Some((key, _)), Some((_, value))) = (line.split_once(" ("), line.split_once(") = "))
        {
            conf.apply(&Remedy::Set(key.to_owned().leak(), value.to_owned()));
        }
    }
    String::from_utf8_lossy(&conf.bytes()).into_owned()
}

/// Splits the cluster, and kills the device that has the vote. Returns for how long both nodes were
/// quorate.
fn kill_holder(machines: Machines<'_>) -> Result<Duration> {
    let cluster = machines.0;
    let before = total_overlap(cluster);
    cluster.cut(&places(&[1]), &places(&[2]))?;
    wait_for_winner(cluster, 1, 2)?;
    let kill = "kill -KILL $(cat /run/corosync-qdevice/corosync-qdevice.pid)";
    machines.run("n1", kill)?;
    let goal = "node 2 serves, and node 1 does not";
    cluster.votes().settle(goal, EVENT_TIMEOUT, |now| {
        now.node(2).in_service() && !now.node(1).in_service()
    })?;
    let overlap = total_overlap(cluster).saturating_sub(before);
    machines.run("n1", "systemctl start corosync-qdevice")?;
    heal(cluster)?;
    Ok(overlap)
}

fn early_handover(cluster: &Cluster) -> Result<()> {
    let machines = Machines::set_up(cluster)?;
    let restart = "options -s req -S vote_handover=c; systemctl restart corosync-qnetd";
    machines.run("server", restart)?;
    let warning = "both halves can be quorate for a few seconds";
    says(machines, "n1", &[SURVIVES, warning])?;
    let overlap = kill_holder(machines)?;
    ensure!(
        overlap > Duration::from_secs(1),
        "both for only {overlap:?}"
    );

    expect_content(machines)?;
    let remove = hand("remove vote_handover=c", "server", "options -s req");
    cure(machines, "server", Code::EarlyHandover, &[remove])?;
    let text = says(machines, "n1", &[SURVIVES])?;
    ensure!(!text.contains(warning), "{text}");
    let overlap = kill_holder(machines)?;
    ensure!(overlap < TOLERANCE, "both for {overlap:?}");
    Ok(())
}
