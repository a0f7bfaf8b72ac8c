//! Tests a node that reaches another server than its partner does. The two servers must not both
//! back a partition.

use crate::arbiters::{self, Arbiters, addresses};
use crate::clock::Moment;
use crate::cluster::Cluster;
use crate::conf::{CLUSTER, Tls};
use crate::interrupt;
use crate::keys::enrol;
use crate::process::Finished;
use crate::program::Side;
use crate::scenario::steps::administrator::shell;
use crate::scenario::steps::arbiters::{CERTIFICATES, NEW, OLD, boot, reload, with_arbiter};
use crate::scenario::steps::partitions::{
    outlast_handover, split, wait_for_no_quorum, wait_for_service, wait_for_status,
};
use crate::scenario::{Outcome, Scenario, Stage, only_ours};
use anyhow::{Result, ensure};
use libqdevice::base::Algorithm;
use libqdevice::vote::WaitForAll;
use std::fs;
use std::time::Duration;

pub(super) fn scenarios() -> Vec<Scenario> {
    vec![
        Scenario::new(
            "other-address",
            "a server without TLS runs at the second address of the arbiter's name; node 2 stalls, then the nodes split",
            only_ours(second_address),
        ),
        Scenario::new(
            "other-take-over-node",
            "node 2 serves until the old arbiter stops; take-over on node 1, which was long cut off, waits for its lease",
            only_ours(|stage| take_over(stage, ask_node)),
        ),
        Scenario::new(
            "other-take-over-server",
            "the same with take-over on the new server",
            only_ours(|stage| take_over(stage, ask_server)),
        ),
        Scenario::new(
            "other-take-over-wait-for-all",
            "take-over names the step that ends wait_for_all; a force-quorum that is interrupted beside it casts nothing",
            only_ours(take_over_with_wait_for_all),
        )
        .release_only(),
    ]
}

const NAME: &str = "arbiter.test";

fn second_address(stage: &Stage<'_>) -> Result<Outcome> {
    let mut conf = with_arbiter(OLD, Tls::On);
    NAME.clone_into(&mut conf.device.host);
    stage.with_cluster(conf, |cluster, _| {
        let [first, second] = [OLD, NEW].map(|index| addresses(2)[index].to_string());
        enrol(cluster, CERTIFICATES)?;
        for id in cluster.ids() {
            let names = format!("{first} {NAME}\n{second} {NAME}\n");
            cluster.node(id)?.host().set_names(&names)?;
        }
        let mut arbiters = Arbiters::start(cluster, 2)?;
        arbiters.kill(NEW)?;
        cluster.remove_qnetd_state(&second)?;
        cluster.start_cluster()?;
        cluster.wait_for_all_votes()?;
        for id in cluster.ids() {
            wait_for_status(cluster, id, "has stored the arbiter", |status| {
                status["agreement"]["is_configured"] == true
            })?;
        }
        let _other = cluster.run_qnetd(Side::Ours, &second, &["-l", &second, "-s", "off"])?;

        arbiters.cut(cluster, 2, OLD)?;
        interrupt::pause(STALL)?;
        cluster.heal()?;
        let log = fs::read_to_string(cluster.node(2)?.qdevice()?.output())?;
        ensure!(
            log.contains("has used this arbiter with TLS before"),
            "node 2 has not tried and refused the other address"
        );
        split(cluster, &[1], &[2])?;
        wait_for_service(cluster, &[1])?;
        outlast_handover(cluster)
    })
}

/// Long enough for a node to try the other address, and shorter than its lease.
const STALL: Duration = Duration::from_secs(4);

/// Node 1 lost the old arbiter long ago. But node 2 keeps the vote of that arbiter for a whole
/// lease after its end.
fn take_over(stage: &Stage<'_>, ask: fn(&Cluster) -> Result<Finished>) -> Result<Outcome> {
    stage.with_cluster(with_arbiter(OLD, Tls::Off), |cluster, outcome| {
        let mut arbiters = Arbiters::start(cluster, 2)?;
        boot(cluster)?;
        arbiters.cut(cluster, 1, OLD)?;
        split(cluster, &[1], &[2])?;
        wait_for_no_quorum(cluster, &[1])?;
        wait_for_service(cluster, &[2])?;
        cluster.node(1)?.configure(&with_arbiter(NEW, Tls::Off))?;
        reload(cluster, 1)?;
        interrupt::pause(Duration::from_secs(1))?;
        cluster.restart_qdevice(1, Duration::ZERO)?;
        outlast_handover(cluster)?;

        arbiters.kill(OLD)?;
        let asked = Moment::now();
        ask(cluster)?.success("take-over")?;
        outcome.add("node 1 in", wait_for_service(cluster, &[1])?.since(asked));
        wait_for_no_quorum(cluster, &[2]).map(drop)
    })
}

fn take_over_with_wait_for_all(stage: &Stage<'_>) -> Result<Outcome> {
    let conf = |arbiter| {
        let mut conf = with_arbiter(arbiter, Tls::Off);
        // With the key `votes` of ffsplit, the change would lower the expected votes, which ends
        // the wait.
        conf.device.algorithm = Algorithm::Lms;
        conf.wait_for_all = WaitForAll::Yes;
        conf
    };
    stage.with_cluster(conf(OLD), |cluster, _| {
        let mut arbiters = Arbiters::start(cluster, 2)?;
        boot(cluster)?;
        arbiters.kill(OLD)?;
        cluster.kill_node(2)?;
        wait_for_no_quorum(cluster, &[1])?;
        cluster.node(1)?.configure(&conf(NEW))?;
        let load = format!("corosync-cmapctl -s quorum.device.net.host str {}", addresses(2)[NEW]);
        shell(cluster, cluster.node(1)?.host(), &load)?;
        interrupt::pause(Duration::from_secs(1))?;
        cluster.restart_qdevice(1, Duration::ZERO)?;
        wait_for_status(cluster, 1, "reaches the new arbiter", |now| {
            now["servers"][0]["link"]["state"] == "connected"
        })?;

        let both = "timeout -s INT 3 corosync-qdevice-tool force-quorum --yes 2>&1 & sleep 1; corosync-qdevice-tool take-over --yes 2>&1; wait";
        let output = shell(cluster, cluster.node(1)?.host(), both)?;
        let fix = "corosync-cmapctl -s quorum.cancel_wait_for_all u8 1";
        ensure!(output.contains("to be sure that the leases") && output.contains(fix), "{output}");
        shell(cluster, cluster.node(1)?.host(), fix)?;
        wait_for_service(cluster, &[1])?;
        wait_for_status(cluster, 1, "has never been forced", |now| {
            now["forced"].is_null() && !now["history"].to_string().contains("forced")
        })
        .map(drop)
    })
}

fn ask_node(cluster: &Cluster) -> Result<Finished> {
    let asked = cluster.qdevice_tool(1, Side::Ours, &["take-over", "--yes"])?;
    ensure!(asked.stdout.contains("causes split brain"), "{asked:?}");
    Ok(asked)
}

fn ask_server(cluster: &Cluster) -> Result<Finished> {
    let socket = arbiters::socket(NEW);
    cluster.qnetd_tool(Side::Ours, &["take-over", CLUSTER, "--yes", "-p", &socket])
}
