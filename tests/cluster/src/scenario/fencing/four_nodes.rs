//! Pacemaker on four nodes, of which the active one loses its network. The other three are quorate
//! without the vote.

use crate::clock::Moment;
use crate::cluster::{Cluster, Place};
use crate::conf::Conf;
use crate::network::Link;
use crate::pacemaker::service::{Resource, Service};
use crate::scenario::steps::timing::pause_randomly;
use crate::scenario::{Outcome, Scenario, Stage};
use anyhow::Result;
use std::time::Duration;

pub(super) fn scenarios() -> Vec<Scenario> {
    let mut scenarios = Vec::new();
    for token in [1_000, 3_000] {
        for (name, millis) in [
            ("7s", 7_000),
            ("8.5s", 8_500),
            ("9s", 9_000),
            ("isolated", 25_000),
        ] {
            let scenario = Scenario::new(
                format!("benchmark-one-of-four-{token}-{name}"),
                "the active node of four loses its network; measures the effect on Pacemaker's service",
                move |stage| outage(stage, token, Duration::from_millis(millis)),
            );
            scenarios.push(scenario.with_pacemaker().manual());
        }
    }
    scenarios
}

const ACTIVE: u32 = 4;

/// `token` is the value in corosync.conf, to which corosync adds 650 ms for each of the third and
/// the fourth node.
fn outage(stage: &Stage<'_>, token: u64, length: Duration) -> Result<Outcome> {
    let conf = Conf {
        token: Duration::from_millis(token + 1_300),
        ..Conf::with_default_times(4)
    };
    stage.with_cluster(conf, |cluster, outcome| {
        cluster.watch_rarely()?;
        let mut service = Service::prepare(cluster, Resource::on(ACTIVE))?;
        service.cluster().boot()?;
        service.start()?;
        pause_randomly(service.cluster())?;
        let (began, place) = (Moment::now(), [Place::Node(ACTIVE)]);
        service.cluster().set_links(&place, Link::Down)?;
        service.pause_until(began + length)?;
        if service.fenced().is_empty() {
            service.cluster().set_links(&place, Link::Up)?;
        }
        service.settle(Duration::from_secs(10))?;
        outcome.add("no service", service.writes()?.gaps(began).iter().sum());
        if let Some(resumed) = majority_resumed(service.cluster(), began) {
            outcome.add("the others resume without it", resumed.since(began));
        }
        Ok(())
    })
}

fn majority_resumed(cluster: &Cluster, since: Moment) -> Option<Moment> {
    let mut entries = cluster.votes().entries().into_iter();
    let first = entries.find(|entry| {
        let status = entry.quorum_status.as_ref();
        entry.at > since && status.is_some_and(|it| it.in_service() && it.members.len() == 3)
    });
    first.map(|entry| entry.at)
}
