//! Other clusters at the same arbiter: with a name of their own, with the same name, and clones.

use super::wait_for;
use crate::clock::Moment;
use crate::cluster::{Cluster, EVENT_TIMEOUT};
use crate::conf::{CLUSTER, Conf, PLACE, Tls, address_of};
use crate::interrupt;
use crate::keys::{NODE_DB, enrol};
use crate::node::Node;
use crate::program::Side;
use crate::quorum_status::QuorumStatus;
use crate::scenario::steps::administrator::shell;
use crate::scenario::steps::arbiters::{CERTIFICATES, OLD, boot, restart_arbiter, with_arbiter};
use crate::scenario::steps::doctor::wait_for_exclusion;
use crate::scenario::steps::partitions::wait_for_survivor;
use crate::scenario::steps::timing::time_inquorate;
use crate::scenario::{Outcome, Scenario, Stage, only_ours};
use crate::votes::Votes;
use anyhow::{Result, ensure};
use libqdevice::base::NodeId;
use std::sync::Arc;

pub(super) fn scenarios() -> Vec<Scenario> {
    vec![
        Scenario::new(
            "tls-namesake",
            "a cluster without certificates gets the vote, but not under the name of one with them",
            |stage| namesake(stage, stage.pairing.qdevice),
        ),
        Scenario::new(
            "tls-namesake-c",
            "like tls-namesake, but the clusters without certificates run the C version",
            only_ours(|stage| namesake(stage, Side::C)),
        )
        .against_c()
        .by_name_only(),
        Scenario::new(
            "tls-clone",
            "a clone with the certificate gets the vote only after the original has left for good",
            only_ours(clone),
        )
        .by_name_only(),
    ]
}

/// Node 2 of another cluster with two nodes. It is quorate exactly while it has the vote.
#[derive(Debug)]
struct Neighbour {
    node: Node,
    votes: Arc<Votes>,
}

impl Neighbour {
    /// Starts the node with `conf`, but adds `offset` to the ring addresses. It gets a copy of the
    /// certificates unless it has `tls: off`.
    fn start(cluster: &Cluster, conf: &Conf, offset: u32, side: Side) -> Result<Self> {
        let moved = |id: NodeId| address_of(NodeId(id.0 + offset));
        let mut text = conf.to_string();
        for &id in &conf.nodes {
            text = text.replace(
                &format!("{}\n", address_of(id)),
                &format!("{}\n", moved(id)),
            );
        }
        let host = cluster.add_host(&format!("neighbour{offset}"), moved(NodeId(2)))?;
        host.write(PLACE, &text)?;
        if conf.device.tls != Tls::Off {
            let database = cluster.node(2)?.host().outside(NODE_DB)?;
            let database = database.display();
            let copy = format!("mkdir -p {NODE_DB} && cp '{database}'/* {NODE_DB}");
            shell(cluster, &host, &copy)?;
        }
        let votes = Arc::default();
        let mut node = Node::on(host, cluster.programs(), side, NodeId(2), &votes)?;
        node.start_corosync()?;
        votes.settle("corosync of the other cluster", EVENT_TIMEOUT, |now| {
            now.node(2).members.len() == 1
        })?;
        node.start_qdevice(cluster.programs(), &["-f".to_owned(), "-d".to_owned()])?;
        Ok(Self { node, votes })
    }

    fn wait_for_vote(&self) -> Result<Moment> {
        let goal = "quorum in the other cluster";
        self.votes
            .settle(goal, EVENT_TIMEOUT, |now| now.node(2).in_service())
    }

    /// Waits until both sides have named the rule that refuses this node.
    fn expect_refusal(&self, cluster: &Cluster, refusal: &Refusal) -> Result<()> {
        wait_for(cluster.qnetd()?.output(), refusal.of_arbiter)?;
        if self.node.side() == Side::Ours {
            wait_for_exclusion(cluster, &self.node, refusal.code, refusal.of_node)?;
        }
        Ok(())
    }

    fn ensure_never_quorate(&mut self) -> Result<()> {
        let last = self.votes.last(2, QuorumStatus::in_service);
        ensure!(last.is_none(), "the other cluster has had the vote");
        self.node.check()
    }
}

/// The words in which both sides name a rule.
struct Refusal {
    code: &'static str,
    of_node: &'static [&'static str],
    of_arbiter: &'static str,
}

const CERTIFICATE_IN_USE: Refusal = Refusal {
    code: "certificate-required",
    of_node: &["a node that does is connected under the name"],
    of_arbiter: "a node with a certificate for this cluster is connected",
};

const REQUIRES_TLS: Refusal = Refusal {
    code: "certificate-required",
    of_node: &["have reported tls: required", FORGET],
    of_arbiter: "have reported tls: required",
};

const OTHER_ADDRESSES: Refusal = Refusal {
    code: "name-shared",
    of_node: &["shares no ring address"],
    of_arbiter: "shares no ring address",
};

const FORGET: &str = "corosync-qnetd-tool forget test";

/// `side` is the program of the clusters without certificates.
fn namesake(stage: &Stage<'_>, side: Side) -> Result<Outcome> {
    if stage.pairing.qnetd == Side::C {
        return Ok(Outcome::LEFT_OUT);
    }
    stage.with_cluster(with_arbiter(OLD, Tls::Required), |cluster, _| {
        enrol(cluster, CERTIFICATES)?;
        cluster.start_qnetd(&["-s", "on"])?;
        boot(cluster)?;
        let mut plain = with_arbiter(OLD, Tls::Off);
        plain.name = "staging";
        Neighbour::start(cluster, &plain, 60, side)?.wait_for_vote()?;

        plain.name = CLUSTER;
        let mut namesake = Neighbour::start(cluster, &plain, 50, side)?;
        reboot_beside(cluster, &namesake, &CERTIFICATE_IN_USE)?;
        namesake.ensure_never_quorate()?;

        stop_all(cluster)?;
        // C nodes do not tell the arbiter that they require TLS.
        if stage.pairing.qdevice == Side::Ours {
            restart_arbiter(cluster, &["-s", "on"])?;
            namesake.expect_refusal(cluster, &REQUIRES_TLS)?;
            namesake.ensure_never_quorate()?;
            shell(cluster, cluster.qnetd_host(), FORGET)?;
        }
        namesake.wait_for_vote()?;

        start_all(cluster)?;
        let goal = "no quorum in the displaced cluster";
        let votes = &namesake.votes;
        votes.settle(goal, EVENT_TIMEOUT, |now| !now.node(2).in_service())?;
        namesake.node.check()
    })
}

fn clone(stage: &Stage<'_>) -> Result<Outcome> {
    stage.with_cluster(with_arbiter(OLD, Tls::Required), |cluster, outcome| {
        enrol(cluster, CERTIFICATES)?;
        cluster.start_qnetd(&[])?;
        boot(cluster)?;
        let mut clone = Neighbour::start(cluster, cluster.conf(), 50, Side::Ours)?;
        reboot_beside(cluster, &clone, &OTHER_ADDRESSES)?;

        stop_all(cluster)?;
        restart_arbiter(cluster, &[])?;
        clone.expect_refusal(cluster, &OTHER_ADDRESSES)?;
        start_all(cluster)?;
        clone.ensure_never_quorate()?;

        // To the arbiter, this is a cluster that has changed all its addresses.
        stop_all(cluster)?;
        let left = Moment::now();
        outcome.add("vote at new addresses", clone.wait_for_vote()?.since(left));
        Ok(())
    })
}

/// Reboots node 2, whose place a neighbour is waiting for. Node 1 must stay quorate.
fn reboot_beside(cluster: &mut Cluster, neighbour: &Neighbour, refusal: &Refusal) -> Result<()> {
    let began = Moment::now();
    cluster.stop_node(2)?;
    wait_for_survivor(cluster, 1)?;
    neighbour.expect_refusal(cluster, refusal)?;
    // The neighbour tries again within this time.
    interrupt::pause(cluster.conf().device.timeout)?;
    wait_for_survivor(cluster, 1)?;
    cluster.start_node(2)?;
    cluster.wait_for_all_votes()?;
    let lost = time_inquorate(cluster, 1, began);
    ensure!(lost.is_zero(), "node 1 had no quorum for {lost:?}");
    Ok(())
}

fn stop_all(cluster: &mut Cluster) -> Result<()> {
    cluster.stop_node(2)?;
    cluster.stop_node(1)
}

fn start_all(cluster: &mut Cluster) -> Result<()> {
    cluster.start_cluster()?;
    cluster.wait_for_all_votes().map(drop)
}
