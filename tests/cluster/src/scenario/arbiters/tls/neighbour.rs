//! A node of another cluster that uses the same arbiter.

use super::wait_for;
use crate::clock::Moment;
use crate::cluster::{Cluster, EVENT_TIMEOUT};
use crate::conf::{Conf, PLACE, Tls, address_of};
use crate::host::Host;
use crate::interrupt;
use crate::keys::NODE_DB;
use crate::node::Node;
use crate::program::Side;
use crate::quorum_status::QuorumStatus;
use crate::scenario::steps::administrator::shell;
use crate::scenario::steps::doctor::wait_for_exclusion;
use crate::scenario::steps::partitions::wait_for_survivor;
use crate::scenario::steps::timing::time_inquorate;
use crate::votes::Votes;
use anyhow::{Result, ensure};
use libqdevice::base::NodeId;
use std::sync::Arc;
use std::time::Duration;

/// One node of another cluster with two nodes. It is quorate exactly while it has the vote.
#[derive(Debug)]
pub(super) struct Neighbour {
    pub(super) node: Node,
    pub(super) votes: Arc<Votes>,
}

impl Neighbour {
    /// Starts node 2 with `conf`, but adds `offset` to the ring addresses. It gets a copy of the
    /// certificates unless it has `tls: off`.
    pub(super) fn start(cluster: &Cluster, conf: &Conf, offset: u32, side: Side) -> Result<Self> {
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
            copy_certificates(cluster, &host)?;
        }
        Self::on(cluster, host, 2, side)
    }

    /// Starts the node `id` on a host that has its corosync.conf.
    pub(super) fn on(cluster: &Cluster, host: Host, id: u32, side: Side) -> Result<Self> {
        let votes = Arc::default();
        let mut node = Node::on(host, cluster.programs(), side, NodeId(id), &votes)?;
        node.start_corosync()?;
        votes.settle("corosync of the other cluster", EVENT_TIMEOUT, |now| {
            !now.node(id).members.is_empty()
        })?;
        let mut neighbour = Self { node, votes };
        neighbour.start_qdevice(cluster)?;
        Ok(neighbour)
    }

    pub(super) fn start_qdevice(&mut self, cluster: &Cluster) -> Result<()> {
        let options = ["-f".to_owned(), "-d".to_owned()];
        self.node.start_qdevice(cluster.programs(), &options)
    }

    pub(super) fn wait_for_vote(&self) -> Result<Moment> {
        let (goal, id) = ("quorum in the other cluster", self.node.id().0);
        self.votes
            .settle(goal, EVENT_TIMEOUT, |now| now.node(id).in_service())
    }

    /// Waits until both sides have named the rule that refuses this node.
    pub(super) fn expect_refusal(&self, cluster: &Cluster, refusal: &Refusal) -> Result<()> {
        wait_for(cluster.qnetd()?.output(), refusal.of_arbiter)?;
        if self.node.side() == Side::Ours {
            wait_for_exclusion(cluster, &self.node, refusal.code, refusal.of_node)?;
        }
        Ok(())
    }

    pub(super) fn ensure_never_quorate(&mut self) -> Result<()> {
        let last = self.votes.last(self.node.id().0, QuorumStatus::in_service);
        ensure!(last.is_none(), "the other cluster has had the vote");
        self.node.check()
    }
}

/// The words in which both sides name a rule.
pub(super) struct Refusal {
    pub(super) code: &'static str,
    pub(super) of_node: &'static [&'static str],
    pub(super) of_arbiter: &'static str,
}

fn copy_certificates(cluster: &Cluster, host: &Host) -> Result<()> {
    let database = cluster.node(2)?.host().outside(NODE_DB)?;
    let database = database.display();
    let copy = format!("mkdir -p {NODE_DB} && cp '{database}'/* {NODE_DB}");
    shell(cluster, host, &copy).map(drop)
}

/// Reboots the node whose place a neighbour is waiting for. The other node must stay quorate.
pub(super) fn reboot_beside(
    cluster: &mut Cluster,
    id: u32,
    neighbour: &Neighbour,
    refusal: &Refusal,
) -> Result<()> {
    reboot(cluster, id, |cluster| {
        neighbour.expect_refusal(cluster, refusal)?;
        // The neighbour tries again within this time.
        interrupt::pause(cluster.conf().device.timeout)
    })
}

/// Stops one of two nodes, runs `meanwhile`, and starts the node again. The other node must stay
/// quorate, and both must have the vote in the end.
pub(super) fn reboot(
    cluster: &mut Cluster,
    id: u32,
    meanwhile: impl FnOnce(&mut Cluster) -> Result<()>,
) -> Result<()> {
    let (began, other) = (Moment::now(), 3 - id);
    cluster.stop_node(id)?;
    wait_for_survivor(cluster, other)?;
    meanwhile(cluster)?;
    wait_for_survivor(cluster, other)?;
    cluster.start_node(id)?;
    cluster.wait_for_all_votes()?;
    let lost = time_inquorate(cluster, other, began);
    ensure!(lost.is_zero(), "node {other} had no quorum for {lost:?}");
    Ok(())
}

/// Returns corosync.conf with host names instead of ring addresses. Each name ends in `domain`.
pub(super) fn with_host_names(conf: &Conf, domain: &str) -> String {
    let mut text = conf.to_string();
    for &id in &conf.nodes {
        text = text.replace(
            &format!("{}\n", address_of(id)),
            &format!("n{id}{domain}\n"),
        );
    }
    text
}

/// Lets the short and the full names of two nodes lead to their addresses plus `offset`.
pub(super) fn set_host_names(host: &Host, offset: u32) -> Result<()> {
    let line = |id: u32| format!("{} n{id}.example n{id}\n", address_of(NodeId(id + offset)));
    host.set_names(&[1, 2].map(line).concat())
}

pub(super) fn stop_all(cluster: &mut Cluster) -> Result<()> {
    cluster.stop_node(2)?;
    cluster.stop_node(1)
}

pub(super) fn start_all(cluster: &mut Cluster) -> Result<()> {
    cluster.start_cluster()?;
    cluster.wait_for_all_votes().map(drop)
}

pub(super) const MAY_BE_COPY: Refusal = Refusal {
    code: "name-shared",
    of_node: &["does not recognise the node"],
    of_arbiter: "so it may be a copy",
};

/// Number that the addresses of a clone exceed those of the original by.
pub(super) const OFFSET: u32 = 50;

/// Creates the host of a clone's node, with a copy of the certificates.
pub(super) fn clone_host(cluster: &Cluster, id: u32) -> Result<Host> {
    let host = cluster.add_host(&format!("clone{id}"), address_of(NodeId(id + OFFSET)))?;
    copy_certificates(cluster, &host)?;
    Ok(host)
}

pub(super) fn arbiter_tool(cluster: &Cluster, command: &str) -> Result<String> {
    let words: Vec<&str> = command.split(' ').collect();
    Ok(cluster.qnetd_tool(Side::Ours, &words)?.stdout)
}

pub(super) fn wait_for_output(
    cluster: &Cluster,
    command: &str,
    parts: &[&str],
    limit: Duration,
) -> Result<()> {
    interrupt::until(&format!("{parts:?} in {command}"), limit, || {
        let output = arbiter_tool(cluster, command)?;
        if parts.iter().all(|part| output.contains(part)) {
            return Ok(Some(()));
        }
        interrupt::pause(Duration::from_secs(1)).map(|()| None)
    })
}
