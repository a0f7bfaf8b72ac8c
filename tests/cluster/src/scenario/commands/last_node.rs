//! Runs `arbiters set` on the last node, while its quorum depends on something that a load or a
//! restart would end.

use crate::arbiters::addresses;
use crate::cluster::Cluster;
use crate::conf::{Conf, Device, QNETD};
use crate::scenario::steps::administrator::{edit, run_tool, shell, stop_arbiter};
use crate::scenario::steps::commands::{
    STOP, back_up_arbiter, expect_partitions, expect_refusal, expect_warning, start_joined,
};
use crate::scenario::{Outcome, Scenario, Stage, only_ours};
use anyhow::Result;

pub(super) fn scenarios() -> Vec<Scenario> {
    vec![
        Scenario::new(
            "command-running-state",
            "arbiters set asks before it ends raised votes or a connection that cannot return, and warns of other edits",
            only_ours(running_state),
        )
        .release_only(),
        Scenario::new(
            "command-unforeseen",
            "arbiters set fails if the restart costs the quorum for a reason that appears only then",
            only_ours(unforeseen),
        )
        .release_only(),
    ]
}

fn running_state(stage: &Stage<'_>) -> Result<Outcome> {
    with_last_node(stage, |cluster, set| {
        let host = cluster.node(1)?.host();
        shell(cluster, cluster.qnetd_host(), &refuse_connections("-I"))?;
        expect_refusal(cluster, 1, set, "then have no quorum")?;
        shell(cluster, cluster.qnetd_host(), &refuse_connections("-D"))?;

        let (plain, edited) = ("net {\n", "net {\ntie_breaker: highest\n");
        edit(cluster, 1, |text| text.replace(plain, edited))?;
        shell(cluster, host, "corosync-cfgtool -R")?;
        expect_warning(cluster, 1, set, "instead of the highest node id")?;
        edit(cluster, 1, |text| text.replace(edited, plain))?;
        shell(cluster, host, "corosync-cfgtool -R")?;

        shell(cluster, host, "corosync-quorumtool -v 3")?;
        stop_arbiter(cluster)?;
        expect_warning(cluster, 1, set, "corosync-quorumtool -e or -v")?;
        expect_refusal(cluster, 1, set, "then have no quorum")?;
        expect_partitions(cluster, &[1], &[], &[1])
    })
}

fn unforeseen(stage: &Stage<'_>) -> Result<Outcome> {
    with_last_node(stage, |cluster, set| {
        // The command calls this program after it has asked the arbiters, and before the restart.
        let wrapper = format!(
            "#!/bin/sh\n[ \"$1\" != -s ] || iptables -w -I OUTPUT -d {QNETD} -p tcp --syn -j REJECT\n\
             PATH=${{PATH#/run/bin:}} exec corosync-cmapctl \"$@\"\n"
        );
        let host = cluster.node(1)?.host();
        host.write("/var/lib/corosync/wrapper", &wrapper)?;
        shell(
            cluster,
            host,
            "install /var/lib/corosync/wrapper /run/bin/corosync-cmapctl",
        )?;
        expect_refusal(cluster, 1, set, "as a result this node has lost its quorum")
    })
}

/// Returns the command that inserts or deletes a rule against new connections.
fn refuse_connections(action: &str) -> String {
    format!("iptables -w {action} INPUT -p tcp --syn -j REJECT")
}

/// Stops node 2 of two joined nodes. `body` gets the arguments that name a copy of the arbiter.
fn with_last_node(stage: &Stage<'_>, body: fn(&Cluster, &str) -> Result<()>) -> Result<Outcome> {
    stage.with_cluster(Conf::of_nodes(2, Device::default()), |cluster, _| {
        start_joined(cluster)?;
        let second = cluster.add_host("second", addresses(2)[1])?;
        let restore = back_up_arbiter(cluster)?;
        let start = format!("mkdir -p qnetd && {restore} && systemctl start corosync-qnetd");
        run_tool(cluster, &second, &start)?;
        run_tool(cluster, cluster.node(2)?.host(), STOP)?;
        expect_partitions(cluster, &[1], &[], &[1])?;
        body(cluster, &format!("arbiters set {}", addresses(2)[1]))
    })
}
