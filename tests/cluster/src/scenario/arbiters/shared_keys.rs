//! Keys that must be the same on all arbiters, and keys that must differ between the nodes.

use crate::arbiters::addresses;
use crate::cluster::{Cluster, EVENT_TIMEOUT};
use crate::conf::{CLUSTER, Conf, Device, QNETD};
use crate::host::Host;
use crate::interrupt;
use crate::keys::NODE_DB;
use crate::scenario::steps::administrator::{run_tool, script, shell};
use crate::scenario::steps::commands::{
    back_up_arbiter, expect_state, on_node, start_joined, token,
};
use crate::scenario::{Outcome, Scenario, Stage, only_ours};
use anyhow::{Result, ensure};

pub(super) fn scenarios() -> Vec<Scenario> {
    vec![
        Scenario::new(
            "keys-reinstalled-arbiter",
            "one of three arbiters gets a new CA; the doctor advises a restore, and that brings it back",
            only_ours(reinstalled_arbiter),
        )
        .release_only(),
        Scenario::new(
            "keys-copied-to-node",
            "node 2 gets the database of node 1, as from crm cluster join; the doctor says so, and revoke refuses",
            only_ours(copied_to_node),
        )
        .release_only(),
    ]
}

fn reinstalled_arbiter(stage: &Stage<'_>) -> Result<Outcome> {
    stage.with_cluster(Conf::of_nodes(2, Device::default()), |cluster, _| {
        start_joined(cluster)?;
        let all = addresses(3);
        let others = [
            cluster.add_host("second", all[1])?,
            cluster.add_host("third", all[2])?,
        ];
        let restore = back_up_arbiter(cluster)?;
        for (host, address) in others.iter().zip(&all[1..]) {
            token(cluster, host, CLUSTER, &address.to_string())?;
            run_tool(cluster, host, &restore)?;
        }
        let set = format!("arbiters set {} {} {}", all[0], all[1], all[2]);
        on_node(cluster, 1, &set)?;
        expect_state(&on_node(cluster, 2, &set)?, "voting")?;

        let erase = "systemctl stop corosync-qnetd; rm -r qnetd/nssdb /var/lib/corosync/state.*";
        run_tool(cluster, &others[1], erase)?;
        token(cluster, &others[1], CLUSTER, &all[2].to_string())?;
        let node = cluster.node(1)?.host();
        let advice = output(cluster, node, "corosync-qdevice-tool doctor --json")?;
        let copy = format!(
            "backup qnetd.tar (on {QNETD}; then copy the file to {}",
            all[2]
        );
        ensure!(
            advice.contains(&copy) && !advice.contains("token test"),
            "{advice}"
        );
        run_tool(cluster, &others[1], &restore)?;
        interrupt::until("three votes", EVENT_TIMEOUT, || {
            let listed = shell(cluster, node, "corosync-qdevice-tool arbiters || true")?;
            Ok((listed.matches("grants its vote to this node").count() == 3).then_some(()))
        })
    })
}

fn copied_to_node(stage: &Stage<'_>) -> Result<Outcome> {
    stage.with_cluster(Conf::of_nodes(2, Device::default()), |cluster, _| {
        start_joined(cluster)?;
        let (server, second) = (cluster.qnetd_host(), cluster.node(2)?.host());
        let database = cluster.node(1)?.host().outside(NODE_DB)?;
        let copy = format!(
            "cp '{}'/* {NODE_DB} && systemctl restart corosync-qdevice",
            database.display()
        );
        run_tool(cluster, second, &copy)?;
        let is_shared = || -> Result<bool> {
            let findings = output(cluster, server, "corosync-qnetd-tool doctor --json")?;
            Ok(findings.contains("n1 and n2 share the key of n1"))
        };
        interrupt::until(
            "a warning",
            EVENT_TIMEOUT,
            || Ok(is_shared()?.then_some(())),
        )?;
        let revoke = format!("corosync-qnetd-tool certs revoke {CLUSTER} --node n2 --yes");
        let refusal = output(cluster, server, &revoke)?;
        ensure!(refusal.contains("n2 uses the key of n1"), "{refusal}");

        let renew = format!("corosync-qnetd-tool certs renew {CLUSTER} --host {QNETD} | tail -n 1");
        let join = run_tool(cluster, server, &renew)?;
        for id in cluster.ids() {
            let command = format!("{} && systemctl restart corosync-qdevice", join.trim());
            run_tool(cluster, cluster.node(id)?.host(), &command)?;
            expect_state(&on_node(cluster, id, "join")?, "voting")?;
        }
        ensure!(!is_shared()?);
        run_tool(cluster, server, &revoke)?;
        interrupt::until("the end of node 2's connection", EVENT_TIMEOUT, || {
            let nodes = output(cluster, server, "corosync-qnetd-tool -l")?;
            Ok((nodes.contains("Node ID 1") && !nodes.contains("Node ID 2")).then_some(()))
        })
    })
}

/// Returns both outputs of a command that may fail.
fn output(cluster: &Cluster, host: &Host, command: &str) -> Result<String> {
    let ended = host.run("sh", &["-c", &script(cluster, command)])?;
    Ok(ended.stdout + &ended.stderr)
}
