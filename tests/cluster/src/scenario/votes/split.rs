//! Tests which half gets the vote when four nodes split into halves.

use crate::clock::Moment;
use crate::cluster::{Cluster, EVENT_TIMEOUT, Place};
use crate::conf::{Conf, Device};
use crate::interrupt;
use crate::program::Side;
use crate::quorum_status::Flag;
use crate::scenario::{Outcome, Scenario, Stage};
use anyhow::Result;
use libqdevice::base::KeepActivePartition::{self, Disabled, Enabled};
use libqdevice::base::{NodeId, TieBreaker};

/// Tie-breaker, with the half that it prefers and the other half.
#[derive(Debug, Clone, Copy)]
struct Tie {
    name: &'static str,
    breaker: TieBreaker,
    keep_active: KeepActivePartition,
    favourite: [u32; 2],
    other: [u32; 2],
}

/// Tie-breakers to test. The last one prefers a half without the lowest and the highest node id.
const TIES: [Tie; 3] = [
    Tie {
        name: "lowest-kap",
        breaker: TieBreaker::Lowest,
        keep_active: Enabled,
        favourite: [1, 3],
        other: [2, 4],
    },
    Tie {
        name: "highest",
        breaker: TieBreaker::Highest,
        keep_active: Disabled,
        favourite: [2, 4],
        other: [1, 3],
    },
    Tie {
        name: "node2-kap",
        breaker: TieBreaker::Node(NodeId(2)),
        keep_active: Enabled,
        favourite: [2, 3],
        other: [1, 4],
    },
];

pub(super) fn scenarios() -> Vec<Scenario> {
    let scenarios = TIES.map(|tie| {
        Scenario::new(
            format!("split4-{}", tie.name),
            "four nodes split into halves, and an unreachable half comes back",
            move |stage| split(stage, tie),
        )
    });
    scenarios.into()
}

fn split(stage: &Stage<'_>, tie: Tie) -> Result<Outcome> {
    let device = Device {
        tie_breaker: tie.breaker,
        keep_active: Some(tie.keep_active),
        ..Device::default()
    };
    stage.with_cluster(Conf::of_nodes(4, device), |cluster, outcome| {
        cluster.boot()?;
        break_evenly(cluster, tie, outcome)?;
        let healed = cluster.heal()?;
        outcome.add("healed", cluster.wait_for_all_votes()?.since(healed));
        come_back(cluster, tie, outcome)?;
        let healed = cluster.heal()?;
        outcome.add("healed", cluster.wait_for_all_votes()?.since(healed));
        Ok(())
    })
}

/// Splits the nodes into halves. Both halves can reach qnetd, so the tie-breaker decides.
fn break_evenly(cluster: &Cluster, tie: Tie, outcome: &mut Outcome) -> Result<()> {
    let cut = cluster.cut(&places(tie.favourite), &places(tie.other))?;
    let won = wait_for_winner(cluster, tie.favourite, tie.other)?;
    outcome.add("favourite in", won.since(cut));
    check_text(cluster, tie.favourite, tie.other)
}

/// Checks the line about the vote in `corosync-quorumtool`, unless this corosync is too old to show
/// one.
fn check_text(cluster: &Cluster, winner: [u32; 2], loser: [u32; 2]) -> Result<()> {
    // The exit code is not 0 on a node without quorum.
    let tool = |node, option| -> Result<String> {
        let host = cluster.node(node)?.host();
        Ok(host.run("corosync-quorumtool", &[option])?.stdout)
    };
    if cluster.pairing().qdevice == Side::C || !tool(winner[0], "-h")?.contains("extra info") {
        return Ok(());
    }
    let [first, second] = loser;
    let text =
        format!("[no vote for nodes {first}, {second}: that is the arbiter's decision] (local)");
    // Programs that read this output expect `(local)` after the name on a quorate node.
    interrupt::until("only the loser shows a text", EVENT_TIMEOUT, || {
        let is_right = tool(first, "-s")?.contains(&text) && !tool(winner[0], "-s")?.contains('[');
        Ok(is_right.then_some(()))
    })
}

/// Disconnects the half that the tie-breaker prefers from qnetd and from the other half. Then
/// reconnects it to qnetd only.
///
/// The other half gets the vote meanwhile. With `keep_active`, it must keep the vote. Otherwise the
/// preferred half must get it.
fn come_back(cluster: &Cluster, tie: Tie, outcome: &mut Outcome) -> Result<()> {
    let (favourite, other) = (places(tie.favourite), places(tie.other));
    cluster.cut(&favourite, &[Place::Qnetd])?;
    let cut = cluster.cut(&favourite, &other)?;
    let won = wait_for_winner(cluster, tie.other, tie.favourite)?;
    outcome.add("other in", won.since(cut));
    let back = match cluster.pairing().qnetd {
        Side::Ours => cluster.join(&favourite, &[Place::Qnetd])?,
        // If the second node connects before the first has confirmed its NACK, the C arbiter never
        // sends the first one its ACK (Q19 in tests/differences.md).
        Side::C => {
            cluster.join(&favourite[..1], &[Place::Qnetd])?;
            wait_until_listed(cluster, 3)?;
            cluster.join(&favourite[1..], &[Place::Qnetd])?
        }
    };
    wait_until_listed(cluster, 4)?;
    let known = Moment::now();
    match tie.keep_active {
        Enabled => {
            wait_for_winner(cluster, tie.other, tie.favourite)?;
            outcome.add("favourite back", known.since(back));
        }
        Disabled => {
            let won = wait_for_winner(cluster, tie.favourite, tie.other)?;
            outcome.add("favourite in", won.since(back));
        }
    }
    Ok(())
}

/// Waits until qnetd has sent an ACK or a NACK to this number of nodes.
fn wait_until_listed(cluster: &Cluster, nodes: usize) -> Result<()> {
    interrupt::until(&format!("qnetd lists {nodes} votes"), EVENT_TIMEOUT, || {
        let shown = cluster.qnetd_tool(cluster.pairing().qnetd, &["-l"])?.stdout;
        let votes = shown
            .lines()
            .filter(|line| line.trim().starts_with("Vote:") && line.contains("ACK"));
        Ok((votes.count() == nodes).then_some(()))
    })
}

/// Waits until one half is quorate with the device's vote and the other is not. Returns the time at
/// which that began.
fn wait_for_winner(cluster: &Cluster, winner: [u32; 2], loser: [u32; 2]) -> Result<Moment> {
    let goal = format!("nodes {winner:?} are quorate with three votes, nodes {loser:?} are not");
    cluster.votes().settle(&goal, EVENT_TIMEOUT, |now| {
        now.all(&winner, |s| s.in_service() && s.total == 3)
            && now.all(&loser, |s| {
                !s.has(Flag::Quorate) && !s.syncing && s.total == 2
            })
    })
}

fn places(nodes: [u32; 2]) -> [Place; 2] {
    nodes.map(Place::Node)
}
