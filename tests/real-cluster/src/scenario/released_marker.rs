//! Starts a node with the marker that `join` of a release has left.

use super::{Outcome, Scenario, Stage, only_ours};
use crate::cluster::EVENT_TIMEOUT;
use crate::conf::{Conf, Device};
use crate::interrupt;
use crate::quorum_status::Flag;
use anyhow::{Result, ensure};
use std::time::Duration;

pub(super) fn scenarios() -> Vec<Scenario> {
    vec![Scenario::new(
        "released-marker",
        "a node that has joined with 4.0.0-rc.3 casts no vote until the other node has the device",
        only_ours(wait_for_other_node),
    )]
}

const MARKER: &str = include_str!("../../../released/files/ad34e399/qdevice-joining");
const PLACE: &str = "/var/lib/corosync/qdevice-joining";

fn wait_for_other_node(stage: &Stage<'_>) -> Result<Outcome> {
    stage.with_cluster(Conf::of_nodes(2, Device::default()), |cluster, _| {
        cluster.node(1)?.host().write(PLACE, MARKER)?;
        cluster.start_qnetd(&[])?;
        cluster.start_corosync()?;
        cluster.start_qdevice(1)?;
        cluster.votes().settle("a device", EVENT_TIMEOUT, |now| {
            now.node(1).has(Flag::Registered)
        })?;
        interrupt::pause(Duration::from_secs(3))?;
        let cast_at = cluster.votes().last(1, |status| status.has(Flag::Cast));
        ensure!(cast_at.is_none(), "node 1 has not waited for node 2");
        cluster.start_qdevice(2)?;
        cluster.wait_for_all_votes()?;
        let marker = cluster.node(1)?.host().outside(PLACE)?;
        interrupt::until("removal of the marker", EVENT_TIMEOUT, || {
            Ok((!marker.exists()).then_some(()))
        })
    })
}
