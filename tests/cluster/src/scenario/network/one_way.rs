//! Faults in one direction, and the cut of the guide's drill, with corosync's default times.
//!
//! With udpu, a node that hears the other one without being heard keeps trying to merge, so each of
//! its rings is short-lived.

use crate::clock::Moment;
use crate::cluster::{Cluster, EVENT_TIMEOUT, Place};
use crate::conf::{Conf, Device, Heuristics, Transport};
use crate::interrupt;
use crate::overlap::{Ring, time_without_service};
use crate::quorum_status::QuorumStatus;
use crate::scenario::steps::administrator::{section, shell, steps};
use crate::scenario::steps::partitions::{wait_for_no_quorum, wait_for_service};
use crate::scenario::{Outcome, Scenario, Stage, only_ours, time_beside_service};
use anyhow::{Context as _, Result, ensure};
use std::time::Duration;

type Play = fn(&mut Cluster, &mut Outcome) -> Result<()>;

pub(super) fn scenarios() -> Vec<Scenario> {
    let cases: [(&str, &str, Play); 3] = [
        (
            "one-way-mute",
            "nothing that node 1 sends arrives; it gives up within one ring after its lease has ended",
            mute,
        ),
        (
            "one-way-unheard",
            "only node 2 does not hear node 1; node 1 wins and completes its rings",
            unheard,
        ),
        (
            "guide-drill",
            "node 2 cuts the link with the commands of the drill, and node 1 continues",
            drill,
        ),
    ];
    let mut scenarios = vec![Scenario::new(
        "held-token",
        "a new ring completes straight after a poll that changes nothing, although corosync holds the token",
        only_ours(held_token),
    )];
    for transport in Transport::ALL {
        let scenario = Scenario::new(
            format!("one-way-loser-{transport}"),
            "only node 1 does not hear node 2, which loses its quorum before node 1 serves",
            only_ours(move |stage| unheard_loser(stage, transport)),
        );
        scenarios.push(scenario.release_only());
    }
    for (name, about, play) in cases {
        for transport in Transport::ALL {
            let play = only_ours(move |stage| with_two_nodes(stage, transport, play));
            let mut scenario = Scenario::new(format!("{name}-{transport}"), about, play);
            // The short-lived rings last at most 0.6 s, so a daemon on an overloaded machine misses
            // some of them.
            if name.starts_with("one-way") {
                scenario = scenario.release_only();
            }
            scenarios.push(scenario);
        }
    }
    scenarios
}

fn held_token(stage: &Stage<'_>) -> Result<Outcome> {
    let conf = Conf {
        transport: Transport::Udpu,
        // corosync then holds an idle token for 5.7 s.
        token: Duration::from_secs(30),
        ..Conf::of_nodes(2, Device::with_default_times())
    };
    stage.with_cluster(conf, |cluster, outcome| {
        cluster.boot()?;
        cluster.node(1)?.qdevice()?.suspend()?;
        cluster.stop_node(2)?;
        cluster
            .votes()
            .settle("a ring that waits for the poll", EVENT_TIMEOUT, |now| {
                now.node(1).syncing
            })?;
        cluster.node(1)?.qdevice()?.resume()?;
        let resumed = Moment::now();
        let delay = wait_for_service(cluster, &[1])?.since(resumed);
        outcome.add("complete after", delay);
        ensure!(delay < Duration::from_secs(2), "the ring took {delay:?}");
        Ok(())
    })
}

fn with_two_nodes(stage: &Stage<'_>, transport: Transport, play: Play) -> Result<Outcome> {
    let conf = Conf {
        transport,
        token: Duration::from_secs(3),
        ..Conf::of_nodes(2, Device::with_default_times())
    };
    stage.with_cluster(conf, |cluster, outcome| {
        cluster.boot()?;
        play(cluster, outcome)?;
        cluster.heal()?;
        cluster.wait_for_all_votes().map(drop)
    })
}

const LEASE: Duration = Duration::from_millis(11_200);

/// Longest time from one short-lived ring to the next: `consensus` of 3.6 s, the next message of
/// the other node, and a margin.
const RING: Duration = Duration::from_secs(5);

fn mute(cluster: &mut Cluster, outcome: &mut Outcome) -> Result<()> {
    let cut = cluster.cut_one_way(&[Place::Node(1)], &[Place::Node(2), Place::Qnetd])?;
    outcome.add("node 2 in", wait_for_service(cluster, &[2])?.since(cut));
    interrupt::pause((cut + LEASE + RING * 2).left())?;
    let claimed = cluster.votes().last(1, QuorumStatus::claims_quorum);
    let out = claimed.context("node 1 never had quorum")?.since(cut);
    outcome.add("node 1 out", out);
    ensure!(out < LEASE + RING, "node 1 claimed quorum for {out:?}");
    Ok(())
}

fn unheard(cluster: &mut Cluster, outcome: &mut Outcome) -> Result<()> {
    let cut = cluster.cut_one_way(&[Place::Node(1)], &[Place::Node(2)])?;
    let decided = wait_for_no_quorum(cluster, &[2])?;
    outcome.add("node 2 out", decided.since(cut));
    interrupt::pause(RING * 5)?;
    let idle = time_without_service(&cluster.votes().entries(), decided, Moment::now());
    outcome.add("nobody served for", idle);
    // The first ring usually ends before the arbiter has replied.
    ensure!(idle < RING * 2, "nobody served for {idle:?}");
    Ok(())
}

/// The heuristics delay the NACK until an attempt to merge has interrupted the ring of node 2.
fn unheard_loser(stage: &Stage<'_>, transport: Transport) -> Result<Outcome> {
    let mut conf = Conf::with_default_times(2);
    conf.transport = transport;
    conf.token = Duration::from_secs(10);
    conf.device.heuristics = Some(Heuristics {
        mode: "sync",
        timeout: Duration::from_secs(5),
        interval: Duration::from_secs(30),
        commands: vec!["/bin/sleep 2.5".to_owned()],
    });
    stage.with_cluster(conf, |cluster, outcome| {
        cluster.boot()?;
        // In about half of the attempts, that ring ends before votequorum has announced it.
        for _ in 0..3 {
            cluster.cut_one_way(&[Place::Node(2)], &[Place::Node(1)])?;
            wait_for_no_quorum(cluster, &[2])?;
            wait_for_service(cluster, &[1])?;
            cluster.heal()?;
            cluster.wait_for_all_votes()?;
        }
        let overlap = time_beside_service(cluster, Ring::Forming);
        outcome.add("overlap", overlap);
        ensure!(
            overlap < Duration::from_secs(1),
            "node 2 claimed quorum for {overlap:?} while node 1 served"
        );
        Ok(())
    })
}

fn drill(cluster: &mut Cluster, outcome: &mut Outcome) -> Result<()> {
    let steps = steps(&section("guide/drill.md", "Cut the link")?)?;
    let (undo, cutting) = steps.split_last().context("no commands")?;
    let host = cluster.node(2)?.host();
    for step in cutting {
        shell(cluster, host, &step.command)?;
    }
    let cut = Moment::now();
    outcome.add("node 2 out", wait_for_no_quorum(cluster, &[2])?.since(cut));
    wait_for_service(cluster, &[1])?;
    let since = cluster.votes().since(1, |status| status.notified);
    ensure!(
        since.is_some_and(|since| since < cut),
        "node 1 has lost its quorum"
    );
    shell(cluster, host, &undo.command).map(drop)
}
