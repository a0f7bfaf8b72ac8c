//! Tests `lms` and `2nodelms`, which keep one partition quorate, however small it is.
//!
//! With the C qnetd, the tests expect other results. It decides about a node only when that node
//! sends a message, so some nodes do not get the vote.

use crate::clock::Moment;
use crate::cluster::{Cluster, EVENT_TIMEOUT, Place};
use crate::conf::{Conf, Device};
use crate::interrupt;
use crate::program::Side;
use crate::quorum_status::Flag;
use crate::scenario::{Outcome, Scenario, Stage, Tier};
use anyhow::Result;
use libqdevice::base::{Algorithm, NodeId, TieBreaker};

pub(super) fn scenarios() -> Vec<Scenario> {
    let ties = [
        ("highest", TieBreaker::Highest, [2, 4], [1, 3]),
        ("node2", TieBreaker::Node(NodeId(2)), [2, 3], [1, 4]),
    ];
    let mut scenarios = vec![
        Scenario::new(
            "lms3-die",
            "three nodes fail one after another: the last one is quorate alone",
            die_one_after_another,
        )
        .with_c_nodes(Tier::Quick),
    ];
    scenarios.extend(ties.map(|(name, tie_breaker, winner, loser)| {
        Scenario::new(
            format!("lms4-{name}"),
            "four nodes split into halves under lms, and join again",
            move |stage| halves(stage, tie_breaker, winner, loser),
        )
    }));
    scenarios.push(Scenario::new(
        "lms2-split",
        "two nodes split under 2nodelms, then the one with the vote is killed: the other waits, with our programs for a limited time",
        split_and_survive,
    ));
    scenarios.push(
        Scenario::new(
            "lms2-power",
            "under 2nodelms the preferred node loses power: the other is quorate alone",
            lose_power,
        )
        .with_c_arbiter(Tier::Ci),
    );
    scenarios
}

fn conf(nodes: u32, algorithm: Algorithm, tie_breaker: TieBreaker) -> Conf {
    let device = Device {
        algorithm,
        tie_breaker,
        ..Device::default()
    };
    Conf::of_nodes(nodes, device)
}

/// Kills node 1, then isolates node 2. Node 3 must stay quorate alone, whatever the tie-breaker
/// says.
fn die_one_after_another(stage: &Stage<'_>) -> Result<Outcome> {
    let conf = conf(3, Algorithm::Lms, TieBreaker::Lowest);
    stage.with_cluster(conf, |cluster, outcome| {
        cluster.boot()?;
        let killed = cluster.kill_node(1)?;
        outcome.add(
            "two in",
            wait_for_quorum(cluster, &[2, 3], &[2, 3], &[])?.since(killed),
        );
        let lost = cluster.isolate(Place::Node(2))?;
        outcome.add(
            "last man in",
            wait_for_quorum(cluster, &[3], &[3], &[2])?.since(lost),
        );
        let healed = cluster.heal()?;
        outcome.add(
            "healed",
            wait_for_quorum(cluster, &[2, 3], &[2, 3], &[])?.since(healed),
        );
        Ok(())
    })
}

/// Splits four nodes into halves. Both halves can reach qnetd, so the tie-breaker decides.
fn halves(
    stage: &Stage<'_>,
    tie_breaker: TieBreaker,
    winner: [u32; 2],
    loser: [u32; 2],
) -> Result<Outcome> {
    let conf = conf(4, Algorithm::Lms, tie_breaker);
    stage.with_cluster(conf, |cluster, outcome| {
        cluster.boot()?;
        let cut = cluster.cut(&winner.map(Place::Node), &loser.map(Place::Node))?;
        let won = match (cluster.pairing().qnetd, tie_breaker) {
            // The C qnetd gives the vote only to the tie-breaker node itself, not to the rest of
            // its partition.
            (Side::C, TieBreaker::Node(NodeId(named))) => {
                let (with, without): (Vec<u32>, Vec<u32>) =
                    cluster.ids().into_iter().partition(|&id| id == named);
                wait_for_quorum(cluster, &winner, &with, &without)?
            }
            (Side::C, TieBreaker::Lowest | TieBreaker::Highest) | (Side::Ours, _) => {
                wait_for_quorum(cluster, &winner, &winner, &loser)?
            }
        };
        outcome.add("winner in", won.since(cut));
        let healed = cluster.heal()?;
        outcome.add("healed", cluster.wait_for_all_votes()?.since(healed));
        Ok(())
    })
}

fn split_and_survive(stage: &Stage<'_>) -> Result<Outcome> {
    let conf = conf(2, Algorithm::TwoNodeLms, TieBreaker::Highest);
    stage.with_cluster(conf, |cluster, outcome| {
        cluster.boot()?;
        let cut = cluster.cut(&[Place::Node(1)], &[Place::Node(2)])?;
        outcome.add(
            "favourite in",
            wait_for_quorum(cluster, &[2], &[2], &[1])?.since(cut),
        );
        // The server must assume that the killed node may still cast its vote: a C client keeps it
        // until the membership changes.
        let killed = cluster.kill_node(2)?;
        wait_for_no_vote(cluster, 1)?;
        if cluster.pairing().qnetd == Side::Ours && cluster.pairing().qdevice == Side::Ours {
            outcome.add(
                "survivor in",
                wait_for_quorum(cluster, &[1], &[1], &[])?.since(killed),
            );
        }
        Ok(())
    })
}

fn lose_power(stage: &Stage<'_>) -> Result<Outcome> {
    let conf = conf(2, Algorithm::TwoNodeLms, TieBreaker::Lowest);
    stage.with_cluster(conf, |cluster, outcome| {
        cluster.boot()?;
        let lost = cluster.isolate(Place::Node(1))?;
        survive(cluster, 2, lost, outcome)?;
        let healed = cluster.heal()?;
        outcome.add("healed", cluster.wait_for_all_votes()?.since(healed));
        Ok(())
    })
}

/// Checks that the last node connected to qnetd becomes quorate alone.
///
/// The C qnetd does not give it the vote, because no message triggers a new decision.
fn survive(cluster: &Cluster, survivor: u32, since: Moment, outcome: &mut Outcome) -> Result<()> {
    interrupt::until("qnetd lists a single node", EVENT_TIMEOUT, || {
        let shown = cluster.qnetd_tool(cluster.pairing().qnetd, &["-l"])?.stdout;
        let votes = shown
            .lines()
            .filter(|line| line.trim().starts_with("Vote:"));
        Ok((votes.count() == 1).then_some(()))
    })?;
    match cluster.pairing().qnetd {
        Side::Ours => outcome.add(
            "survivor in",
            wait_for_quorum(cluster, &[survivor], &[survivor], &[])?.since(since),
        ),
        Side::C => wait_for_no_vote(cluster, survivor)?,
    }
    Ok(())
}

fn wait_for_no_vote(cluster: &Cluster, id: u32) -> Result<()> {
    let goal = format!("node {id} does not get the vote");
    cluster.votes().settle(&goal, EVENT_TIMEOUT, |now| {
        let left = now.node(id);
        !left.has(Flag::Quorate) && !left.syncing && left.total == 1
    })?;
    Ok(())
}

/// Waits until `winners` are quorate with the device's votes, and `losers` are not quorate.
///
/// `members` is the whole partition of the winners. Returns the time at which this state began.
fn wait_for_quorum(
    cluster: &Cluster,
    members: &[u32],
    winners: &[u32],
    losers: &[u32],
) -> Result<Moment> {
    let device = cluster.conf().device_votes();
    let members: Vec<NodeId> = members.iter().copied().map(NodeId).collect();
    let votes = members.iter().map(|_| 1).sum::<u32>() + device;
    let goal = format!("{winners:?} are quorate with {votes} votes, {losers:?} are not quorate");
    cluster.votes().settle(&goal, EVENT_TIMEOUT, |now| {
        now.all(winners, |s| {
            s.in_service() && s.members == members && s.total == votes
        }) && now.all(losers, |s| !s.has(Flag::Quorate) && !s.syncing)
    })
}
