//! Single situations, by command.

mod arbiters;
mod join;
mod judge;
mod no_record;
mod remove;
mod take_over;
mod tls;

use super::world::World;
use super::{Run, cluster, join, run};
use crate::setup::step::Step;
use crate::setup::wish::{Answers, SetArbiters, Wish};
use crate::site::Site;
use libqdevice::base::Algorithm;

pub(super) fn whole(world: &mut World, node: usize, wish: &Wish) -> Result<Run, String> {
    run(world, node, wish, usize::MAX, &mut |_, _| {})
}

pub(super) fn judge(site: &Site, steps: &[Step]) -> anyhow::Result<Vec<String>> {
    Ok(crate::setup::judge::judge(site, &Answers::default(), steps)?.questions)
}

pub(super) fn warnings(site: &Site, steps: &[Step]) -> String {
    let dangers = crate::setup::judge::judge(site, &Answers::default(), steps);
    dangers.unwrap().warnings.concat()
}

pub(super) fn joined(nodes: usize, algorithm: Algorithm) -> World {
    let mut world = cluster(nodes, "", None);
    for node in 0..nodes {
        whole(&mut world, node, &join("a", algorithm)).unwrap();
    }
    world
}

pub(super) fn set(host: &str) -> Wish {
    Wish::SetArbiters(SetArbiters {
        hosts: vec![host.to_owned()],
        port: None,
        take_over: false,
    })
}
