//! Outages of the whole network in larger clusters, whose corosync needs longer to merge its rings.

use crate::clock::Moment;
use crate::cluster::Place;
use crate::conf::Conf;
use crate::interrupt;
use crate::network::Link;
use crate::scenario::steps::timing::{pause_randomly, time_inquorate};
use crate::scenario::{Outcome, Scenario, Stage};
use anyhow::Result;
use std::time::Duration;

pub(super) fn scenarios() -> Vec<Scenario> {
    let scenario = |nodes| {
        Scenario::new(
            format!("benchmark-outage-{nodes}"),
            "default times: the whole network fails for 8.9 s; measures the longest time for which a node has no quorum",
            move |stage| outage(stage, nodes),
        ).manual()
    };
    [4, 6, 8].map(scenario).into()
}

fn outage(stage: &Stage<'_>, nodes: u32) -> Result<Outcome> {
    stage.with_cluster(Conf::with_default_times(nodes), |cluster, outcome| {
        cluster.watch_rarely()?;
        cluster.boot()?;
        pause_randomly(cluster)?;
        let places: Vec<Place> = (1..=nodes).map(Place::Node).collect();
        let began = Moment::now();
        cluster.set_links(&places, Link::Down)?;
        interrupt::pause((began + Duration::from_millis(8_900)).left())?;
        cluster.set_links(&places, Link::Up)?;
        // The separate rings may not even have formed yet.
        interrupt::pause(cluster.conf().token * 2)?;
        cluster.wait_for_all_votes()?;
        let losses = (1..=nodes).map(|node| time_inquorate(cluster, node, began));
        outcome.add("without quorum", losses.max().unwrap_or_default());
        Ok(())
    })
}
