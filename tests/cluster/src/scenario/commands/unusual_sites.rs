//! Runs `join` and `remove` on clusters that are unusual, or that another command has left halfway.

mod fencing;

use crate::cluster::{Cluster, EVENT_TIMEOUT, QNETD_NAME};
use crate::conf::{CLUSTER, Conf, Device, PLACE, QNETD};
use crate::interrupt;
use crate::keys::NODE_DB;
use crate::program::Side;
use crate::scenario::steps::administrator::{edit, run_tool, shell, stop_arbiter};
use crate::scenario::steps::commands::{
    STOP, both_join, conf_of, expect_any_refusal, expect_partitions, expect_refusal, expect_state,
    expect_waiting, heal, on_node, quick_token, reboot, second_server, split, token, type_on,
    with_nodes,
};
use crate::scenario::{Outcome, Scenario, Stage, only_ours};
use anyhow::{Result, ensure};
use std::time::Duration;

pub(super) fn scenarios() -> Vec<Scenario> {
    let scenario = |name, about, play| Scenario::new(name, about, only_ours(play)).release_only();
    vec![
        scenario(
            "site-one-node",
            "two nodes shrink to one, which removes the device and reboots",
            (|stage| one_node(stage, "")) as fn(&Stage<'_>) -> Result<Outcome>,
        ),
        scenario(
            "site-one-node-expected",
            "the same with expected_votes, with which corosync does not start again",
            |stage| one_node(stage, " expected_votes: 2\n"),
        ),
        scenario(
            "site-one-node-alone",
            "node 2 and the arbiter are gone for good; node 1 forces its quorum, and follows the advice of remove",
            one_node_alone,
        ),
        scenario(
            "site-half-joined-forward",
            "node 1 of three has joined with lms, and node 3 stops; node 2 joins, and node 1 takes over",
            finish_half_joined,
        ),
        scenario(
            "site-half-joined-back",
            "the same, but node 1 removes the device",
            undo_half_joined,
        ),
        scenario(
            "site-undo-two-node",
            "node 1 of two with two_node joins; after remove on both, the files are as before",
            undo_two_node,
        ),
        scenario(
            "site-kept-vote",
            "lms and wait_for_all; a node and the arbiter are down; join asks before it ends the quorum, and --join refuses",
            kept_vote,
        ),
        scenario(
            "site-c-arbiter-all",
            "a C arbiter is lost; both nodes join a new one",
            |stage| after_c_arbiter(stage, both_join),
        )
        .against_c(),
        scenario(
            "site-c-arbiter-take-over",
            "a C arbiter and node 2 are lost; node 1 takes over",
            |stage| after_c_arbiter(stage, one_takes_over),
        )
        .against_c(),
        scenario(
            "site-c-arbiter-reinstalled",
            "a C arbiter is installed anew at its address; node 1 casts no vote before node 2 has joined too",
            reinstalled_c_arbiter,
        )
        .against_c(),
        scenario(
            "site-banned-fence-devices",
            "each fence device is banned from its target, and a pattern places other resources; remove gives both nodes two_node",
            fencing::banned_fence_devices,
        )
        .with_pacemaker(),
        scenario(
            "site-dry-run",
            "a dry run fails with another cluster's token, with a used-up one, and without the server",
            dry_run,
        ),
        scenario(
            "site-status-without-device",
            "status on two nodes without a device names the missing device, with and without two_node",
            status_without_device,
        ),
        scenario(
            "site-stopped-cluster",
            "both nodes join while the cluster is stopped; the first one is not told to take over",
            stopped_cluster,
        ),
        scenario(
            "site-host-names",
            "udpu with host names and without nodeid; both nodes join and remove",
            host_names,
        ),
        scenario(
            "site-refused-reload",
            "the file has changes that no reload takes; join and remove name them, and leave the file as it is",
            refused_reload,
        ),
    ]
}

const SECOND_NODE: &str = " node {\n  ring0_addr: 10.77.0.2\n  name: n2\n  nodeid: 2\n }\n";

fn one_node_alone(stage: &Stage<'_>) -> Result<Outcome> {
    with_nodes(stage, 2, "", |cluster, join| {
        both_join(cluster, join)?;
        type_on(cluster, 2, STOP)?;
        stop_arbiter(cluster)?;
        expect_partitions(cluster, &[1], &[], &[])?;
        on_node(cluster, 1, "force-quorum --yes")?;
        expect_refusal(cluster, 1, "remove --yes", "delete it from nodelist")?;
        edit(cluster, 1, |text| text.replace(SECOND_NODE, ""))?;
        type_on(cluster, 1, "corosync-cfgtool -R")?;
        expect_state(&on_node(cluster, 1, "remove --yes")?, "removed")?;
        expect_partitions(cluster, &[1], &[], &[1])
    })
}

fn one_node(stage: &Stage<'_>, quorum: &str) -> Result<Outcome> {
    with_nodes(stage, 2, quorum, |cluster, join| {
        both_join(cluster, join)?;
        type_on(cluster, 2, STOP)?;
        expect_partitions(cluster, &[1], &[], &[1])?;
        edit(cluster, 1, |text| {
            text.replace(SECOND_NODE, "")
                .replace("expected_votes: 3", "expected_votes: 2")
        })?;
        type_on(cluster, 1, "corosync-cfgtool -R")?;
        if !quorum.is_empty() {
            type_on(cluster, 1, STOP)?;
        }
        expect_state(&on_node(cluster, 1, "remove --yes")?, "removed")?;
        ensure!(
            !conf_of(cluster, 1)?.contains("device"),
            "the file still has the device"
        );
        type_on(cluster, 1, "systemctl start corosync")?;
        expect_partitions(cluster, &[1], &[], &[1])?;
        reboot(cluster, 1)?;
        expect_partitions(cluster, &[1], &[], &[1])
    })
}

/// Lets node 1 of three join, and stops node 3. `play` gets the arguments of `join`.
fn half_joined(
    stage: &Stage<'_>,
    play: impl FnOnce(&Cluster, &str) -> Result<()>,
) -> Result<Outcome> {
    with_nodes(stage, 3, "", |cluster, join| {
        let join = format!("{join} --algorithm lms");
        expect_waiting(&on_node(cluster, 1, &join)?, &[2, 3])?;
        type_on(cluster, 3, STOP)?;
        expect_partitions(cluster, &[1, 2], &[], &[])?;
        play(cluster, &join)
    })
}

fn finish_half_joined(stage: &Stage<'_>) -> Result<Outcome> {
    half_joined(stage, |cluster, join| {
        expect_waiting(&on_node(cluster, 2, join)?, &[3])?;
        expect_refusal(cluster, 1, "join --take-over", "must be powered off")?;
        expect_state(&on_node(cluster, 1, "join --take-over --yes")?, "voting")?;
        expect_partitions(cluster, &[1, 2], &[], &[1, 2])?;
        on_node(cluster, 3, join)?;
        heal(cluster)
    })
}

fn undo_half_joined(stage: &Stage<'_>) -> Result<Outcome> {
    half_joined(stage, |cluster, _| {
        expect_state(&on_node(cluster, 1, "remove --yes")?, "removed")?;
        ensure!(conf_of(cluster, 1)? == conf_of(cluster, 2)?);
        expect_partitions(cluster, &[1, 2], &[], &[1, 2])
    })
}

fn undo_two_node(stage: &Stage<'_>) -> Result<Outcome> {
    with_nodes(stage, 2, " two_node: 1\n", |cluster, join| {
        expect_waiting(&on_node(cluster, 1, join)?, &[2])?;
        on_node(cluster, 1, "remove --yes")?;
        on_node(cluster, 2, "remove --yes")?;
        ensure!(
            conf_of(cluster, 1)? == conf_of(cluster, 2)?,
            "the files differ"
        );
        type_on(cluster, 2, STOP)?;
        expect_partitions(cluster, &[1], &[], &[1])
    })
}

fn kept_vote(stage: &Stage<'_>) -> Result<Outcome> {
    with_nodes(stage, 2, " wait_for_all: 1\n", |cluster, join| {
        both_join(cluster, &format!("{join} --algorithm lms"))?;
        let (_second, join) = second_server(cluster)?;
        type_on(cluster, 2, STOP)?;
        expect_partitions(cluster, &[1], &[], &[1])?;
        interrupt::until("a vote without a lease", EVENT_TIMEOUT, || {
            let status = shell(
                cluster,
                cluster.node(1)?.host(),
                "corosync-qdevice-tool -s --json",
            )?;
            let report: serde_json::Value = serde_json::from_str(&status)?;
            Ok((report["keeps_vote"] == true).then_some(()))
        })?;
        stop_arbiter(cluster)?;
        let before = conf_of(cluster, 1)?;
        let enrol = format!("! corosync-qdevice-net-certutil --{join} 2>&1");
        let refusal = type_on(cluster, 1, &enrol)?;
        ensure!(refusal.contains("keeping its vote without"), "{refusal}");
        expect_refusal(
            cluster,
            1,
            &format!("{join} --yes"),
            "would lose its quorum",
        )?;
        let take_over = format!("{join} --take-over");
        let asked = expect_refusal(
            cluster,
            1,
            &take_over,
            "no quorum until it has seen n2 again",
        );
        ensure!(
            conf_of(cluster, 1)? == before,
            "the file has changed without consent"
        );
        expect_partitions(cluster, &[1], &[], &[1])?;
        asked
    })
}

/// Runs two nodes with a C arbiter, which then ends. `play` gets the arguments of `join` for a new
/// arbiter.
fn after_c_arbiter(stage: &Stage<'_>, play: fn(&Cluster, &str) -> Result<()>) -> Result<Outcome> {
    stage.with_cluster(Conf::of_nodes(2, Device::default()), |cluster, _| {
        let arbiter = cluster.run_qnetd(Side::C, QNETD_NAME, &[])?;
        for id in cluster.ids() {
            type_on(cluster, id, "systemctl start corosync-qdevice")?;
        }
        cluster.wait_for_all_votes()?;
        let (_second, join) = second_server(cluster)?;
        arbiter.kill()?;
        play(cluster, &format!("{join} --yes"))
    })
}

fn reinstalled_c_arbiter(stage: &Stage<'_>) -> Result<Outcome> {
    with_nodes(stage, 2, "", |cluster, join| {
        both_join(cluster, join)?;
        let host = cluster.qnetd_host();
        run_tool(cluster, host, "systemctl stop corosync-qnetd")?;
        let arbiter = cluster.run_qnetd(Side::C, QNETD_NAME, &["-s", "req"])?;
        // The nodes have only ever known the C arbiter.
        let forget = "systemctl stop corosync-qdevice; rm /var/lib/corosync/qdevice-servers.json";
        for command in [forget, "systemctl start corosync-qdevice"] {
            for id in cluster.ids() {
                type_on(cluster, id, command)?;
            }
        }
        cluster.wait_for_all_votes()?;
        arbiter.kill()?;
        run_tool(cluster, host, "rm -r qnetd/nssdb /var/lib/corosync/state.*")?;
        let token = quick_token(cluster, host, CLUSTER, &QNETD.to_string())?;
        let join = format!("join {token} --yes");
        expect_waiting(&on_node(cluster, 1, &join)?, &[2])?;
        split(cluster, &[1], &[2], &[])?;
        // A new arbiter gives its first vote only after some time.
        interrupt::pause(Duration::from_secs(20))?;
        expect_partitions(cluster, &[1], &[2], &[])?;
        heal(cluster)?;
        expect_state(&on_node(cluster, 2, &join)?, "voting")
    })
}

fn one_takes_over(cluster: &Cluster, join: &str) -> Result<()> {
    type_on(cluster, 2, STOP)?;
    expect_partitions(cluster, &[1], &[], &[])?;
    expect_state(
        &on_node(cluster, 1, &format!("{join} --take-over"))?,
        "voting",
    )?;
    expect_partitions(cluster, &[1], &[], &[1])
}

fn dry_run(stage: &Stage<'_>) -> Result<Outcome> {
    with_nodes(stage, 2, "", |cluster, join| {
        let other = token(cluster, cluster.qnetd_host(), "other", &QNETD.to_string())?;
        expect_refusal(
            cluster,
            1,
            &format!("join {other} --dry-run"),
            "The token is for cluster \"other\"",
        )?;
        on_node(cluster, 1, &format!("{join} --dry-run"))?;
        let for_one =
            format!("corosync-qnetd-tool token {CLUSTER} --host {QNETD} --uses 1 | tail -n 1");
        let for_one = run_tool(cluster, cluster.qnetd_host(), &for_one)?;
        let for_one = for_one.trim().trim_start_matches("corosync-qdevice-tool ");
        on_node(cluster, 1, for_one)?;
        expect_refusal(
            cluster,
            2,
            &format!("{for_one} --dry-run"),
            "The token is used up:",
        )?;
        stop_arbiter(cluster)?;
        expect_refusal(
            cluster,
            2,
            &format!("{join} --dry-run"),
            "Cannot join through",
        )
    })
}

fn status_without_device(stage: &Stage<'_>) -> Result<Outcome> {
    with_nodes(stage, 2, " two_node: 1\n", |cluster, _| {
        let says = |verdict: &str| -> Result<()> {
            let text = type_on(cluster, 1, "corosync-qdevice-tool status")?;
            ensure!(
                text.contains(verdict) && text.contains("has no quorum device"),
                "{text}"
            );
            Ok(())
        };
        says("After a split, both nodes are quorate")?;
        for id in cluster.ids() {
            edit(cluster, id, |text| text.replace(" two_node: 1\n", ""))?;
            reboot(cluster, id)?;
        }
        heal(cluster)?;
        says("does NOT survive the failure of n1 or n2, or a split")
    })
}

fn stopped_cluster(stage: &Stage<'_>) -> Result<Outcome> {
    with_nodes(stage, 2, "", |cluster, join| {
        for id in cluster.ids() {
            type_on(cluster, id, STOP)?;
        }
        let first = on_node(cluster, 1, join)?;
        expect_waiting(&first, &[2])?;
        ensure!(!first.to_string().contains("--take-over"), "{first}");
        expect_state(&on_node(cluster, 2, join)?, "voting")
    })
}

fn host_names(stage: &Stage<'_>) -> Result<Outcome> {
    stage.with_cluster(Conf::of_nodes(2, Device::default()), |cluster, _| {
        let node = |name| format!(" node {{\n  ring0_addr: {name}\n }}\n");
        let text = format!(
            "totem {{\n version: 2\n cluster_name: {CLUSTER}\n transport: udpu\n}}\nquorum {{\n provider: \
             corosync_votequorum\n}}\nnodelist {{\n{}{}}}\n",
            node("n1"),
            node("n2")
        );
        for id in cluster.ids() {
            let host = cluster.node(id)?.host();
            host.set_names("10.77.0.1 n1\n10.77.0.2 n2\n")?;
            host.write(PLACE, &text)?;
            type_on(cluster, id, &format!("hostname n{id} && systemctl start corosync"))?;
        }
        heal(cluster)?;
        let token = quick_token(cluster, cluster.qnetd_host(), CLUSTER, &QNETD.to_string())?;
        let join = format!("join {token}");
        expect_state(&on_node(cluster, 1, &join)?, "waiting")?;
        expect_state(&on_node(cluster, 2, &join)?, "voting")?;
        shell(cluster, cluster.node(1)?.host(), "corosync-qdevice-tool wait 10 && corosync-qdevice-tool doctor")?;
        on_node(cluster, 1, "remove --yes")?;
        expect_state(&on_node(cluster, 2, "remove --yes")?, "removed")
    })
}

fn refused_reload(stage: &Stage<'_>) -> Result<Outcome> {
    with_nodes(stage, 2, "", |cluster, join| {
        let refuses =
            |arguments: &str, (old, new): (&str, &str), reasons: &[&str]| -> Result<String> {
                let original = conf_of(cluster, 1)?;
                let edited = original.replace(old, new);
                cluster.node(1)?.host().write(PLACE, &edited)?;
                let refused = expect_any_refusal(cluster, 1, arguments, reasons);
                ensure!(
                    conf_of(cluster, 1)? == edited,
                    "{arguments} has changed the file"
                );
                cluster.node(1)?.host().write(PLACE, &original)?;
                refused
            };
        refuses(
            join,
            ("10.77.0.2\n", "10.77.0.22\n"),
            &["put 10.77.0.2 back"],
        )?;
        ensure!(!cluster.node(1)?.host().outside(NODE_DB)?.exists());
        both_join(cluster, join)?;
        on_node(cluster, 2, "remove --yes")?;
        // Only the reload of the last node shows this one.
        let transport = (
            " transport: knet\n",
            " transport: knet\n interface {\n  linknumber: 0\n  knet_transport: sctp\n }\n",
        );
        // corosync loses lines of its log during a reload. The command must quote a reason if it
        // has logged the request too.
        let lines = ["different knet transport", "Cannot configure new interface"];
        let has_reason = |text: &str| lines.iter().any(|line| text.contains(line));
        let error = refuses("remove --yes", transport, &["corosync refuses to load"])?;
        let log = cluster.node(1)?.corosync_log()?;
        let since = log.rsplit_once("Config reload requested");
        ensure!(
            has_reason(&error) || since.is_none_or(|(_, since)| !has_reason(since)),
            "the error lacks the reason that corosync has logged: {error}"
        );
        expect_state(&on_node(cluster, 2, join)?, "voting")?;
        cluster.wait_for_all_votes()?;
        split(cluster, &[1], &[2], &[1])
    })
}
