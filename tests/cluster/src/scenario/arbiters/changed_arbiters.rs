//! Changes the list of arbiters while the cluster is not whole. There must be no split brain.

use crate::arbiters::{Arbiters, addresses, socket, wait_for_client};
use crate::clock::Moment;
use crate::cluster::{Cluster, EVENT_TIMEOUT, Place};
use crate::conf::{Conf, Device, Tls};
use crate::interrupt;
use crate::keys::{CertificateSource, enrol};
use crate::overlap::time_without_service;
use crate::program::Side;
use crate::scenario::steps::arbiters::{reload, with_hosts};
use crate::scenario::steps::doctor::wait_until_both_are_apart;
use crate::scenario::{Outcome, Scenario, Stage, only_ours, total_overlap};
use crate::votes::Present;
use anyhow::Result;
use qdevice_pki::certs::KeyKind;
use std::time::Duration;

pub(super) fn scenarios() -> Vec<Scenario> {
    vec![
        Scenario::new(
            "list-shrinks",
            "split; the node with the vote keeps one of three arbiters in its list",
            list_shrinks,
        )
        .release_only(),
        Scenario::new(
            "arbiter-returns",
            "node 2 and the arbiter are lost, node 1 gets a new one; both return with the old one, then the network splits",
            arbiter_returns,
        )
        .release_only(),
        Scenario::new(
            "list-grows-from-c",
            "split; the node with the vote adds two arbiters of ours to a C one",
            |stage| match stage.pairing.qdevice {
                Side::Ours => list_grows(stage),
                // The C qdevice knows only one arbiter.
                Side::C => Ok(Outcome::LEFT_OUT),
            },
        )
        .against_c()
        .release_only(),
        Scenario::new(
            "arbiter-cloned",
            "the name of the arbiter leads node 2 to a copy of its machine: both nodes say so while all is well",
            only_ours(arbiter_cloned),
        ),
    ]
}

fn list_shrinks(stage: &Stage<'_>) -> Result<Outcome> {
    stage.with_cluster(with_hosts(Arbiters::host_names(3)), |cluster, _| {
        let _arbiters = Arbiters::start(cluster, 3)?;
        cluster.start_cluster()?;
        cluster.wait_for_all_votes()?;
        cluster.cut(&[Place::Node(1)], &[Place::Node(2)])?;
        wait_for_node_1(cluster)?;
        load(cluster, 1, &with_hosts(Arbiters::host_names(1)))?;
        interrupt::pause(OBSERVED)?;
        wait_for_node_1(cluster)
    })
}

fn list_grows(stage: &Stage<'_>) -> Result<Outcome> {
    stage.with_cluster(with_hosts(Arbiters::host_names(1)), |cluster, outcome| {
        let sides = vec![Side::C, Side::Ours, Side::Ours];
        let _arbiters = Arbiters::start_mixed(cluster, sides)?;
        cluster.start_cluster()?;
        cluster.wait_for_all_votes()?;
        cluster.cut(&[Place::Node(1)], &[Place::Node(2)])?;
        wait_for_node_1(cluster)?;
        let began = Moment::now();
        load(cluster, 1, &with_hosts(Arbiters::host_names(3)))?;
        interrupt::pause(OBSERVED)?;
        outcome.add("both for", total_overlap(cluster));
        let nobody = time_without_service(&cluster.votes().entries(), began, Moment::now());
        outcome.add("nobody for", nobody);
        Ok(())
    })
}

fn arbiter_returns(stage: &Stage<'_>) -> Result<Outcome> {
    stage.with_cluster(with_hosts(Arbiters::host_names(1)), |cluster, _| {
        let arbiters = Arbiters::start(cluster, 2)?;
        cluster.start_cluster()?;
        cluster.wait_for_all_votes()?;
        cluster.isolate(Place::Node(2))?;
        arbiters.cut(cluster, 1, 0)?;
        let both = Arbiters::host_names(2);
        let second = both.rsplit(", ").next().unwrap_or_default();
        load(cluster, 1, &with_hosts(second.to_owned()))?;
        let socket = socket(1);
        interrupt::until("the new arbiter to take over", EVENT_TIMEOUT, || {
            let options = ["take-over", "test", "--yes", "-p", &socket];
            let done = cluster.qnetd_tool(Side::Ours, &options)?;
            Ok((done.code == Some(0)).then_some(()))
        })?;
        wait_for_node_1(cluster)?;
        // If node 2 reached the old arbiter first, it would serve: the limit `other-agreement`.
        cluster.reconnect(Place::Node(1))?;
        cluster.reconnect(Place::Qnetd)?;
        wait_for_client(cluster, 0, 1)?;
        cluster.heal()?;
        interrupt::pause(OBSERVED)?;
        cluster.cut(&[Place::Node(1)], &[Place::Node(2)])?;
        interrupt::pause(OBSERVED)?;
        wait_for_node_1(cluster)
    })
}

fn arbiter_cloned(stage: &Stage<'_>) -> Result<Outcome> {
    let device = Device {
        host: "qnetd".to_owned(),
        tls: Tls::Required,
        ..Device::default()
    };
    stage.with_cluster(Conf::of_nodes(2, device), |cluster, outcome| {
        enrol(cluster, CertificateSource::Library(KeyKind::P256))?;
        let [original, copy] = [0, 1].map(|index| format!("{} qnetd\n", addresses(2)[index]));
        for id in [1, 2] {
            cluster.node(id)?.host().set_names(&original)?;
        }
        let arbiters = Arbiters::start(cluster, 2)?;
        cluster.start_cluster()?;
        cluster.wait_for_all_votes()?;
        cluster.node(2)?.host().set_names(&copy)?;
        arbiters.cut(cluster, 2, 0)?;
        let cut = Moment::now();
        wait_until_both_are_apart(cluster)?;
        outcome.add("found", Moment::now().since(cut));
        Ok(())
    })
}

/// Writes a new corosync.conf on one node, and restarts its qdevice.
fn load(cluster: &mut Cluster, node: u32, conf: &Conf) -> Result<()> {
    cluster.node(node)?.configure(conf)?;
    reload(cluster, node)?;
    interrupt::pause(Duration::from_secs(1))?;
    cluster.restart_qdevice(node, Duration::from_millis(200))
}

fn wait_for_node_1(cluster: &Cluster) -> Result<()> {
    let goal = "only node 1 serves";
    let alone = |now: &Present| now.node(1).in_service() && !now.node(2).in_service();
    cluster
        .votes()
        .settle(goal, EVENT_TIMEOUT, alone)
        .map(|_| ())
}

/// Longer than every lease.
const OBSERVED: Duration = Duration::from_secs(30);
