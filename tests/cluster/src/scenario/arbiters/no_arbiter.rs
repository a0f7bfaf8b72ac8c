//! Tests clusters without an arbiter: it is unreachable, or another server has its address.
//!
//! The nodes see each other and stay quorate. Their attempts to reconnect must not delay a
//! membership change or flood the log.

use crate::clock::Moment;
use crate::cluster::{Cluster, EVENT_TIMEOUT, Place};
use crate::conf::{CLUSTER, Conf, Device, QNETD};
use crate::fake_server::{BEHAVIOUR_FILE, FakeServer};
use crate::interrupt;
use crate::program::Side;
use crate::quorum_status::Flag;
use crate::scenario::{Outcome, Scenario, Stage};
use anyhow::{Result, ensure};
use libqdevice::base::NodeId;
use std::fs;
use std::time::Duration;

pub(super) fn scenarios() -> Vec<Scenario> {
    vec![
        Scenario::new(
            "qnetd-unknown",
            "the host name of qnetd is unknown, then its port is closed, then qnetd starts",
            unknown,
        ),
        Scenario::new(
            "fake-qnetd",
            "a server in place of qnetd closes connections, sends garbage or never replies; then qnetd starts",
            fake_qnetd,
        ),
    ]
}

const NAME: &str = "qnetd.test";

fn unknown(stage: &Stage<'_>) -> Result<Outcome> {
    let device = Device {
        host: NAME.into(),
        ..Device::default()
    };
    stage.with_cluster(Conf::of_nodes(2, device), |cluster, outcome| {
        for id in cluster.ids() {
            cluster.node(id)?.host().set_names("")?;
        }
        cluster.start_cluster()?;
        wait_for_quorum_without_vote(cluster)?;
        split_and_join(cluster, "unknown", 12, outcome)?;
        for id in cluster.ids() {
            let host = cluster.node(id)?.host();
            host.set_names(&format!("{QNETD} {NAME}\n"))?;
        }
        split_and_join(cluster, "not there", 12, outcome)?;
        let started = Moment::now();
        cluster.start_qnetd(&[])?;
        outcome.add("all votes", cluster.wait_for_all_votes()?.since(started));
        Ok(())
    })
}

fn fake_qnetd(stage: &Stage<'_>) -> Result<Outcome> {
    stage.with_cluster(Conf::of_nodes(2, Device::default()), |cluster, outcome| {
        cluster.start_fake_server(FakeServer::Closed)?;
        cluster.start_cluster()?;
        wait_for_quorum_without_vote(cluster)?;
        for (fake_server, max_lines) in [
            (FakeServer::Closed, 4),
            (FakeServer::Garbage, 4),
            (FakeServer::Mute, 6),
        ] {
            // The daemon logs its health only after this time. Lines about the last step must not
            // count for the next.
            interrupt::pause(cluster.conf().device.timeout + AT_ONCE)?;
            // The gap of a restart would add errors of other kinds to the log.
            cluster
                .qnetd_host()
                .write(BEHAVIOUR_FILE, &fake_server.to_string())?;
            split_and_join(cluster, &fake_server.to_string(), max_lines, outcome)?;
        }
        cluster.take_qnetd()?.kill()?;
        let started = Moment::now();
        cluster.start_qnetd(&[])?;
        outcome.add("all votes", cluster.wait_for_all_votes()?.since(started));
        Ok(())
    })
}

fn wait_for_quorum_without_vote(cluster: &Cluster) -> Result<Moment> {
    cluster
        .votes()
        .settle("quorum without qnetd", EVENT_TIMEOUT, |now| {
            now.all(&[1, 2], |s| {
                s.members.len() == 2
                    && s.in_service()
                    && s.total == 2
                    && s.has(Flag::Registered)
                    && !s.has(Flag::Cast)
            })
        })
}

/// Splits the nodes and joins them again while their qdevices try to connect.
///
/// Our qdevice must vote in the new ring at once, and write at most `max_lines` log lines. The C
/// qdevice writes up to 20.
fn split_and_join(
    cluster: &Cluster,
    what: &str,
    max_lines: usize,
    outcome: &mut Outcome,
) -> Result<()> {
    let is_ours = cluster.pairing().qdevice == Side::Ours;
    // The C daemon logs a closed connection only at debug level, so its count can be zero.
    let before = interrupt::until("a log line with a known level", EVENT_TIMEOUT, || {
        Ok(Some(lines(cluster)?).filter(|&count| count > 0 || !is_ours))
    })?;
    let began = Moment::now();
    let (left, right) = ([Place::Node(1)], [Place::Node(2)]);
    cluster.cut(&left, &right)?;
    let goal = "both nodes are alone and not quorate";
    cluster.votes().settle(goal, EVENT_TIMEOUT, |now| {
        now.all(&[1, 2], |s| {
            s.members.len() == 1 && !s.syncing && !s.has(Flag::Quorate)
        })
    })?;
    let answered = answered(cluster, began);
    cluster.join(&left, &right)?;
    wait_for_quorum_without_vote(cluster)?;
    interrupt::pause((began + WINDOW).left())?;
    let written = lines(cluster)? - before;
    if is_ours {
        ensure!(answered < AT_ONCE, "{what}: answered after {answered:?}");
        ensure!(written <= max_lines, "{what}: {written} lines");
    }
    outcome.add(format!("{what}: ring answered"), answered);
    let lasted = Moment::now().since(began);
    outcome.add(format!("{written} lines in"), lasted);
    Ok(())
}

/// Maximum duration of a membership change that does not wait for the device.
const AT_ONCE: Duration = Duration::from_millis(1500);

/// Time during which log lines are counted. It is long enough for several connection attempts.
const WINDOW: Duration = Duration::from_secs(9);

/// Returns the longest time for which votequorum on a node waited for the device after the split.
fn answered(cluster: &Cluster, since: Moment) -> Duration {
    let entries = cluster.votes().entries();
    let mut longest = Duration::ZERO;
    for id in [NodeId(1), NodeId(2)] {
        let mut started = None;
        for entry in &entries {
            let alone = entry
                .quorum_status
                .as_ref()
                .is_some_and(|s| s.members == [id]);
            if entry.node != id || entry.at < since || !alone {
                continue;
            }
            let syncing = entry.quorum_status.as_ref().is_some_and(|s| s.syncing);
            match (started, syncing) {
                (None, true) => started = Some(entry.at),
                (Some(began), false) => {
                    longest = longest.max(entry.at.since(began));
                    break;
                }
                (None, false) | (Some(_), true) => {}
            }
        }
    }
    longest
}

/// Counts the log lines of both qdevices. Ignores debug messages, and the announcements of health,
/// which every split causes.
fn lines(cluster: &Cluster) -> Result<usize> {
    let mut count = 0;
    for id in cluster.ids() {
        let text = fs::read_to_string(cluster.node(id)?.qdevice()?.output())?;
        count += text.lines().filter(|line| is_counted(line)).count();
    }
    Ok(count)
}

fn is_counted(line: &str) -> bool {
    // Three words of time, then the level.
    let level = line.split_whitespace().nth(3);
    level.is_some_and(|level| LEVELS.contains(&level))
        && !line.contains(&format!("info    Cluster {CLUSTER}"))
}

const LEVELS: [&str; 7] = [
    "emerg", "alert", "crit", "error", "warning", "notice", "info",
];

#[cfg(test)]
mod tests {
    #[test]
    fn ignores_only_announcements_of_health() {
        let is_counted = |text| super::is_counted(&format!("Jan 01 03:00:51 {text}"));
        assert!(!is_counted(
            "info    Cluster test is degraded: n1 has quorum again"
        ));
        assert!(!is_counted("info    Cluster test: n1 has no quorum"));
        assert!(is_counted("warning Cluster test: n1 has no quorum"));
        assert!(is_counted("info    Vote changed from Ask later to NACK"));
    }
}
