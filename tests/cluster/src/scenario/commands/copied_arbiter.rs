//! Runs the commands while the name of the arbiter leads one node to a copy of the server, as with
//! an outdated /etc/hosts.

use crate::arbiters::addresses;
use crate::cluster::Cluster;
use crate::conf::QNETD;
use crate::host::Host;
use crate::scenario::steps::administrator::{run_tool, watch_for_split_brain};
use crate::scenario::steps::commands::{
    both_join, expect_refusal, expect_state, expect_waiting, expect_warning, heal, on_node, places,
    reboot, split, type_on, with_nodes,
};
use crate::scenario::{Outcome, Scenario, Stage, only_ours};
use anyhow::Result;

pub(super) fn scenarios() -> Vec<Scenario> {
    let scenario = |name, about, play| Scenario::new(name, about, only_ours(play)).release_only();
    vec![
        scenario(
            "copy-arbiters-set",
            "a new name leads node 2 to a copy of the server; the nodes keep the old name until that is corrected",
            new_name as fn(&Stage<'_>) -> Result<Outcome>,
        ),
        scenario(
            "copy-join",
            "the name in the token leads node 2 to a copy of the server; no node votes until that is corrected",
            first_join,
        ),
        scenario(
            "copy-two-addresses",
            "one name has the addresses of the server and its copy; the commands refuse, or warn while the copy is off",
            two_addresses,
        ),
        scenario(
            "copy-later-join",
            "node 2 joins a cluster that has agreed, but reaches a copy of the server; it casts no vote, also after a reboot",
            later_join,
        ),
    ]
}

/// Starts a copy of the server. The name `arbiter` leads node 1 to the original, and node 2 to the
/// copy.
fn start_copy(cluster: &Cluster) -> Result<Host> {
    let (original, address) = (cluster.qnetd_host(), addresses(2)[1]);
    let copy = cluster.add_host("second", address)?;
    // The tokens are behind a link to the state directory.
    run_tool(cluster, original, "cp -aL qnetd copied")?;
    let keys = original.outside("/etc/corosync/copied")?;
    let start = format!(
        "cp -aT '{}' qnetd && systemctl start corosync-qnetd",
        keys.display()
    );
    run_tool(cluster, &copy, &start)?;
    name_original(cluster, 1)?;
    let names = format!("{address} arbiter\n");
    cluster.node(2)?.host().set_names(&names)?;
    Ok(copy)
}

fn name_original(cluster: &Cluster, id: u32) -> Result<()> {
    let names = format!("{QNETD} arbiter\n");
    cluster.node(id)?.host().set_names(&names)
}

/// Splits the nodes, which both reach both servers. Fails if both are quorate.
fn split_safely(cluster: &Cluster) -> Result<()> {
    cluster.cut(&places(&[1]), &places(&[2]))?;
    watch_for_split_brain(cluster)?;
    heal(cluster)
}

/// Follows the fix in the message, and repeats the command.
fn correct_name(cluster: &Cluster, command: &str) -> Result<()> {
    name_original(cluster, 2)?;
    type_on(cluster, 2, "systemctl restart corosync-qdevice")?;
    expect_state(&on_node(cluster, 2, command)?, "voting")?;
    split(cluster, &[1], &[2], &[1])
}

const DIFFERENT: &str = "resolves to different arbiters on this node and on n1";

fn new_name(stage: &Stage<'_>) -> Result<Outcome> {
    with_nodes(stage, 2, "", |cluster, join| {
        both_join(cluster, join)?;
        let _copy = start_copy(cluster)?;
        let set = "arbiters set arbiter";
        expect_waiting(&on_node(cluster, 1, set)?, &[2])?;
        let refusal = expect_refusal(cluster, 2, set, DIFFERENT);
        split_safely(cluster)?;
        refusal?;
        reboot(cluster, 2)?;
        heal(cluster)?;
        type_on(
            cluster,
            1,
            "corosync-qdevice-tool doctor | grep 'resolves to the same machine'",
        )?;
        split(cluster, &[1], &[2], &[1])?;
        heal(cluster)?;
        correct_name(cluster, set)
    })
}

fn first_join(stage: &Stage<'_>) -> Result<Outcome> {
    with_nodes(stage, 2, "", |cluster, join| {
        let _copy = start_copy(cluster)?;
        let join = join.replace(&QNETD.to_string(), "arbiter");
        expect_waiting(&on_node(cluster, 1, &join)?, &[2])?;
        let refusal = expect_refusal(cluster, 2, &join, DIFFERENT);
        split_safely(cluster)?;
        refusal?;
        correct_name(cluster, &join)
    })
}

fn two_addresses(stage: &Stage<'_>) -> Result<Outcome> {
    with_nodes(stage, 2, "", |cluster, join| {
        let copy = start_copy(cluster)?;
        let names = format!("{QNETD} both\n{} both\n", addresses(2)[1]);
        cluster.node(1)?.host().set_names(&names)?;
        let guards = |command: &str| {
            let agreed = format!("{command} --yes");
            expect_refusal(cluster, 1, &agreed, "belong to different arbiters")?;
            run_tool(cluster, &copy, "systemctl stop corosync-qnetd")?;
            expect_warning(cluster, 1, command, "all of them belong to one machine")?;
            run_tool(cluster, &copy, "systemctl start corosync-qnetd")
        };
        guards(&join.replace(&QNETD.to_string(), "both"))?;
        both_join(cluster, join)?;
        guards("arbiters set both").map(drop)
    })
}

fn later_join(stage: &Stage<'_>) -> Result<Outcome> {
    with_nodes(stage, 2, "", |cluster, join| {
        name_original(cluster, 1)?;
        name_original(cluster, 2)?;
        both_join(cluster, &join.replace(&QNETD.to_string(), "arbiter"))?;
        let forget = "systemctl disable corosync-qdevice && systemctl stop corosync-qdevice && rm /var/lib/corosync/qdevice-*";
        type_on(cluster, 2, forget)?;
        let _copy = start_copy(cluster)?;
        let refusal = expect_refusal(cluster, 2, "join", DIFFERENT);
        reboot(cluster, 2)?;
        heal(cluster)?;
        split_safely(cluster)?;
        refusal?;
        reboot(cluster, 1)?;
        heal(cluster)?;
        expect_refusal(cluster, 2, "join", DIFFERENT)?;
        correct_name(cluster, "join")
    })
}
