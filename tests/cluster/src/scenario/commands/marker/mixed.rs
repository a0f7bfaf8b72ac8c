//! Changes the arbiter of nodes that have no agreement, because one of the programs is C.

use super::{beside_c_arbiter, with_c_arbiter_and_ours};
use crate::arbiters::addresses;
use crate::cluster::{Cluster, EVENT_TIMEOUT, QNETD_NAME};
use crate::conf::{CLUSTER, Conf, Device, QNETD};
use crate::daemon::Daemon;
use crate::host::Host;
use crate::interrupt;
use crate::keys::NODE_DB;
use crate::program::{Program, Side};
use crate::scenario::steps::administrator::{edit, run_tool, stop_arbiter};
use crate::scenario::steps::commands::{
    STOP, both_join, conf_of, expect_no_change, expect_partitions, expect_refusal, expect_state,
    expect_waiting, on_node, places, second_server, split, type_on, with_nodes,
};
use crate::scenario::steps::partitions::wait_for_status;
use crate::scenario::{Outcome, Scenario, Stage, only_ours};
use anyhow::{Result, ensure};

pub(super) fn scenarios() -> Vec<Scenario> {
    let scenario = |name, about, play| Scenario::new(name, about, only_ours(play)).against_c();
    vec![
        scenario(
            "mixed-take-over",
            "the nodes split, and a C arbiter refuses node 2; its take-over needs the end of that arbiter, also in a second run",
            (|stage| beside_c_arbiter(stage, take_over_in_split)) as fn(&Stage<'_>) -> Result<Outcome>,
        ),
        scenario(
            "mixed-new-address",
            "node 2 is off; node 1 refuses another arbiter, and is quorate with a second address of its C arbiter",
            |stage| new_address(stage, Side::C, Side::Ours),
        ),
        scenario(
            "mixed-new-address-c-node",
            "the same with our arbiter and a C node; the second address needs --take-over, for which that arbiter may run",
            |stage| new_address(stage, Side::Ours, Side::C),
        )
        .release_only(),
        scenario(
            "mixed-take-over-c-daemon",
            "the nodes split; the take-over fails on the node that still runs the C program, while the arbiter answers",
            take_over_beside_c_daemon,
        )
        .release_only(),
        scenario(
            "mixed-take-over-by-hand",
            "node 2 has left a running C arbiter in a split, with an editor; take-over and force-quorum refuse",
            |stage| beside_c_arbiter(stage, take_over_by_hand),
        )
        .release_only(),
        scenario(
            "mixed-take-over-other-ca",
            "node 2 gives up the CA of a running arbiter in a split; no take-over takes that arbiter for lost",
            take_over_with_other_ca,
        )
        .release_only(),
        scenario(
            "mixed-take-over-later",
            "a C arbiter and node 2 are lost; take-over ends the wait that arbiters set has begun",
            |stage| beside_c_arbiter(stage, take_over_later),
        )
        .release_only(),
        scenario(
            "mixed-take-over-on-arbiter",
            "a C arbiter and node 2 are lost; the new arbiter refuses its own take-over, and proposes that of node 1",
            |stage| with_c_arbiter_and_ours(stage, take_over_on_arbiter),
        ),
        scenario(
            "mixed-take-over-done",
            "the same after an edit by hand; the arbiter's take-over returns only when node 1 has the vote",
            |stage| with_c_arbiter_and_ours(stage, take_over_waits_for_vote),
        ),
        scenario(
            "mixed-take-over-more",
            "a C arbiter refuses node 2 in a split; two more arbiters do not outvote it by a take-over",
            |stage| beside_c_arbiter(stage, take_over_with_more),
        )
        .release_only(),
        scenario(
            "mixed-revoked",
            "the arbiter rejects node 2 in a split; force-quorum and a take-over with another CA change nothing",
            revoked,
        )
        .release_only(),
        scenario(
            "mixed-template",
            "a template replaces a C arbiter by ours; join asks nothing",
            |stage| beside_c_arbiter(stage, template),
        )
        .release_only(),
        scenario(
            "mixed-claim",
            "node 1 changes from one C arbiter to another one, and does not claim that the C node has followed",
            claim,
        )
        .release_only(),
    ]
}

const ANSWERS: &str = "The previous arbiter is still responding";

/// Runs two nodes with these programs. The arbiter listens on all addresses of its host.
fn with_programs(
    stage: &Stage<'_>,
    (arbiter, second_node): (Side, Side),
    play: impl FnOnce(&mut Cluster) -> Result<()>,
) -> Result<Outcome> {
    stage.with_cluster(Conf::of_nodes(2, Device::default()), |cluster, _| {
        let _arbiter = cluster.run_qnetd(arbiter, QNETD_NAME, &[])?;
        type_on(cluster, 1, "systemctl start corosync-qdevice")?;
        type_on(cluster, 2, "systemctl start corosync")?;
        cluster.node_mut(2)?.set_side(second_node);
        cluster.start_qdevice(2)?;
        cluster.wait_for_all_votes()?;
        play(cluster)?;
        // The last checks of a scenario expect our daemon.
        stop_second_daemon(cluster)
    })
}

fn stop_second_daemon(cluster: &mut Cluster) -> Result<()> {
    let daemon = cluster.node_mut(2)?.take_qdevice()?;
    daemon.terminate()?;
    daemon.wait(EVENT_TIMEOUT).map(drop)
}

/// Gives a node the second arbiter, as a template or an editor does.
fn write_second_arbiter(cluster: &Cluster, id: u32) -> Result<()> {
    let (old, new) = (QNETD.to_string(), addresses(2)[1].to_string());
    edit(cluster, id, |text| text.replace(&old, &new))
}

fn take_over_in_split(cluster: &Cluster, arbiter: Daemon, set: &str) -> Result<()> {
    split(cluster, &[1], &[2], &[1])?;
    let take_over = format!("{set} --take-over");
    expect_no_change(cluster, 2, &take_over, ANSWERS)?;
    expect_refusal(cluster, 2, set, "again with --take-over")?;
    for command in [&*take_over, "join --take-over --yes"] {
        expect_no_change(cluster, 2, command, ANSWERS)?;
    }
    arbiter.kill()?;
    expect_state(&on_node(cluster, 2, &take_over)?, "voting")?;
    expect_partitions(cluster, &[1], &[2], &[2])
}

fn take_over_beside_c_daemon(stage: &Stage<'_>) -> Result<Outcome> {
    with_programs(stage, (Side::C, Side::C), |cluster| {
        let _second = second_server(cluster)?;
        split(cluster, &[1], &[2], &[1])?;
        let take_over = format!("arbiters set {} --take-over --yes", addresses(2)[1]);
        expect_no_change(cluster, 2, &take_over, ANSWERS)?;
        expect_partitions(cluster, &[1], &[2], &[1])
    })
}

/// Connects a node to the second arbiter without our commands.
fn change_by_hand(cluster: &Cluster, id: u32) -> Result<()> {
    write_second_arbiter(cluster, id)?;
    type_on(
        cluster,
        id,
        "corosync-cfgtool -R && systemctl restart corosync-qdevice",
    )?;
    interrupt::until("a connection to the new arbiter", EVENT_TIMEOUT, || {
        let status = type_on(cluster, id, "corosync-qdevice-tool -s --json || true")?;
        Ok(status.contains("replaces_server").then_some(()))
    })
}

fn take_over_waits_for_vote(cluster: &Cluster, arbiter: Daemon, second: &Host) -> Result<()> {
    arbiter.kill()?;
    type_on(cluster, 2, STOP)?;
    change_by_hand(cluster, 1)?;
    expect_partitions(cluster, &[1], &[], &[])?;
    let commands = "corosync-qnetd-tool take-over test --yes && corosync-qnetd-tool status";
    let output = run_tool(cluster, second, commands)?;
    ensure!(
        output.contains("done ") && output.contains("granted"),
        "{output}"
    );
    expect_partitions(cluster, &[1], &[], &[1])
}

fn take_over_by_hand(cluster: &Cluster, arbiter: Daemon, _: &str) -> Result<()> {
    split(cluster, &[1], &[2], &[1])?;
    change_by_hand(cluster, 2)?;
    expect_refusal(cluster, 2, "take-over --yes", ANSWERS)?;
    expect_refusal(cluster, 2, "force-quorum --yes", "responding")?;
    arbiter.kill()?;
    on_node(cluster, 2, "take-over --yes")?;
    expect_partitions(cluster, &[1], &[2], &[2])
}

fn take_over_with_more(cluster: &Cluster, arbiter: Daemon, _: &str) -> Result<()> {
    let [first, second, third] = [0, 1, 2].map(|index| addresses(3)[index]);
    let host = cluster.add_host("third", third)?;
    let _third = start_c_arbiter(cluster, &host)?;
    split(cluster, &[1], &[2], &[1])?;
    let set = format!("arbiters set {first} {second} {third} --yes");
    expect_refusal(cluster, 2, &set, "--take-over")?;
    expect_refusal(cluster, 2, &format!("{set} --take-over"), ANSWERS)?;
    expect_partitions(cluster, &[1], &[2], &[1])?;
    arbiter.kill()
}

fn revoked(stage: &Stage<'_>) -> Result<Outcome> {
    with_nodes(stage, 2, "", |cluster, join| {
        both_join(cluster, join)?;
        let (_second, join) = second_server(cluster)?;
        let revoke = format!("corosync-qnetd-tool certs revoke {CLUSTER} --node n2 --yes");
        run_tool(cluster, cluster.qnetd_host(), &revoke)?;
        wait_for_status(cluster, 2, "is rejected", |status| {
            status["link"]["state"] != "connected"
        })?;
        split(cluster, &[1], &[2], &[1])?;
        let certificates = || type_on(cluster, 2, &format!("cksum {NODE_DB}/cert9.db"));
        let before = certificates()?;
        for command in ["force-quorum --yes", &format!("{join} --take-over --yes")] {
            expect_no_change(cluster, 2, command, ANSWERS)?;
        }
        ensure!(certificates()? == before, "node 2 has other certificates");
        expect_partitions(cluster, &[1], &[2], &[1])
    })
}

fn take_over_later(cluster: &Cluster, arbiter: Daemon, set: &str) -> Result<()> {
    arbiter.kill()?;
    type_on(cluster, 2, STOP)?;
    expect_partitions(cluster, &[1], &[], &[])?;
    expect_refusal(cluster, 1, set, "previous arbiters are off")?;
    expect_no_change(cluster, 1, "take-over", "requires confirmation")?;
    type_on(cluster, 1, "corosync-qdevice-tool take-over --yes")?;
    expect_partitions(cluster, &[1], &[], &[1])
}

fn take_over_on_arbiter(cluster: &Cluster, arbiter: Daemon, second: &Host) -> Result<()> {
    arbiter.kill()?;
    type_on(cluster, 2, STOP)?;
    expect_partitions(cluster, &[1], &[], &[])?;
    let set = format!("arbiters set {}", addresses(2)[1]);
    expect_refusal(cluster, 1, &set, "previous arbiters are off")?;
    let proposed = "corosync-qdevice-tool take-over";
    for command in [
        "corosync-qnetd-tool status --json",
        "! corosync-qnetd-tool doctor --json",
        "! corosync-qnetd-tool take-over test --dry-run 2>&1",
        "! corosync-qnetd-tool take-over test --yes 2>&1",
    ] {
        let output = run_tool(cluster, second, command)?;
        ensure!(
            output.contains(&format!("run {proposed} on")) && !output.contains("done "),
            "{command}: {output}"
        );
    }
    type_on(cluster, 1, &format!("{proposed} --yes"))?;
    expect_partitions(cluster, &[1], &[], &[1])
}

fn take_over_with_other_ca(stage: &Stage<'_>) -> Result<Outcome> {
    with_nodes(stage, 2, "", |cluster, join| {
        both_join(cluster, join)?;
        let (_second, join) = second_server(cluster)?;
        split(cluster, &[1], &[2], &[1])?;
        let take_over = format!("{join} --take-over --yes");
        expect_no_change(cluster, 2, &take_over, ANSWERS)?;
        expect_refusal(
            cluster,
            2,
            &format!("{join} --yes"),
            "again with --take-over",
        )?;
        for command in [&*take_over, "take-over --yes", "force-quorum --yes"] {
            expect_refusal(cluster, 2, command, ANSWERS)?;
        }
        stop_arbiter(cluster)?;
        expect_state(&on_node(cluster, 2, &take_over)?, "voting")?;
        expect_partitions(cluster, &[1], &[2], &[2])
    })
}

fn new_address(stage: &Stage<'_>, arbiter: Side, second_node: Side) -> Result<Outcome> {
    with_programs(stage, (arbiter, second_node), |cluster| {
        let [other_c, same] = [addresses(3)[1], addresses(3)[2]];
        let _other = other_c_arbiter(cluster)?;
        let add = ["address", "add", &format!("{same}/24"), "dev", "eth0"];
        cluster.qnetd_host().succeed("ip", &add)?;
        stop_second_daemon(cluster)?;
        type_on(cluster, 2, STOP)?;
        expect_partitions(cluster, &[1], &[], &[1])?;

        let set = format!("arbiters set {other_c} --yes");
        expect_no_change(cluster, 1, &set, "would lose its quorum")?;
        let mut set = format!("arbiters set {same} --yes");
        if arbiter == Side::Ours {
            expect_no_change(cluster, 1, &set, "would lose its quorum")?;
            set.push_str(" --take-over");
        }
        expect_state(&on_node(cluster, 1, &set)?, "voting")?;
        ensure!(conf_of(cluster, 1)?.contains(&same.to_string()));
        expect_partitions(cluster, &[1], &[], &[1])?;

        // Node 2 still has the first address, which leads to the same arbiter.
        cluster.cut(&places(&[1]), &places(&[2]))?;
        type_on(cluster, 2, "systemctl start corosync")?;
        cluster.start_qdevice(2)?;
        expect_partitions(cluster, &[1], &[2], &[1])
    })
}

/// Starts a C arbiter on a second host.
fn other_c_arbiter(cluster: &Cluster) -> Result<(Host, Daemon)> {
    let host = cluster.add_host("second", addresses(2)[1])?;
    let daemon = start_c_arbiter(cluster, &host)?;
    Ok((host, daemon))
}

fn start_c_arbiter(cluster: &Cluster, host: &Host) -> Result<Daemon> {
    let program = cluster.programs().path(Side::C, Program::Qnetd);
    host.succeed("mkdir", &["-p", "/run/corosync-qnetd"])?;
    let daemon = Daemon::start(
        host,
        &program.map_err(anyhow::Error::msg)?,
        &["-f", "-s", "off"],
    )?;
    interrupt::until("the port of the C arbiter", EVENT_TIMEOUT, || {
        let sockets = host.succeed("ss", &["-Htln"])?;
        Ok(sockets.contains(":5403").then_some(()))
    })?;
    Ok(daemon)
}

fn template(cluster: &Cluster, arbiter: Daemon, _: &str) -> Result<()> {
    for id in cluster.ids() {
        write_second_arbiter(cluster, id)?;
    }
    type_on(cluster, 1, "corosync-cfgtool -R")?;
    expect_waiting(&on_node(cluster, 1, "join")?, &[2])?;
    expect_state(&on_node(cluster, 2, "join")?, "voting")?;
    arbiter.kill()?;
    split(cluster, &[1], &[2], &[1])
}

fn claim(stage: &Stage<'_>) -> Result<Outcome> {
    with_programs(stage, (Side::C, Side::C), |cluster| {
        let _other = other_c_arbiter(cluster)?;
        let set = format!("arbiters set {} --yes", addresses(2)[1]);
        let notes = on_node(cluster, 1, &set)?["notes"].to_string();
        ensure!(
            notes.contains("this node has the vote") && notes.contains("Give n2 the same arbiter"),
            "{notes}"
        );
        write_second_arbiter(cluster, 2)?;
        // The C daemon can hang if it is stopped while it handles a reload.
        stop_second_daemon(cluster)?;
        type_on(cluster, 2, "corosync-cfgtool -R")?;
        cluster.start_qdevice(2)?;
        cluster.wait_for_all_votes()?;
        split(cluster, &[1], &[2], &[1])
    })
}
