//! Tests the cases in which the C programs leave both halves quorate, or none.
//!
//! Uses corosync's default timeouts. `cargo xtask cluster run ::overlap- --repeat 5`
//! measures all pairings.

use super::lease::{self, Failure};
use super::{isolation, restart};
use crate::conf::Device;
use crate::scenario::{Outcome, Scenario, Stage, Tier};
use anyhow::Result;
use libqdevice::base::Algorithm;

pub(super) fn scenarios() -> Vec<Scenario> {
    let quick = [
        Scenario::new(
            "restart-lms",
            "qnetd is killed and restarted in a split under lms and wait_for_all",
            |stage| restart::under_wait_for_all(stage, Device::default()),
        ),
        Scenario::new(
            "restart-keep",
            "two of four nodes are active, qnetd is killed and restarted: they stay active",
            |stage| restart::of_an_active_half(stage, Device::default()),
        ),
    ];
    let long = [
        long_and_mixed(
            "overlap-cut",
            "ffsplit, in a split: the node with the vote loses qnetd",
            |stage| {
                isolation::steady_split(stage, Algorithm::FfSplit, Device::with_default_times())
            },
        ),
        long_and_mixed(
            "overlap-killed",
            "ffsplit, in a split: the qdevice of the node with the vote is killed",
            |stage| lease::holder(stage, Failure::Killed, Device::with_default_times()),
        ),
        long_and_mixed(
            "overlap-frozen",
            "ffsplit, in a split: the qdevice of the node with the vote hangs",
            |stage| lease::holder(stage, Failure::Frozen, Device::with_default_times()),
        ),
        long_and_mixed(
            "overlap-isolated",
            "ffsplit: node 1 loses node 2 and qnetd at once",
            isolation::isolate,
        ),
        long_and_mixed(
            "overlap-lms",
            "lms, in a split: the node with the vote loses qnetd",
            |stage| isolation::steady_split(stage, Algorithm::Lms, Device::with_default_times()),
        ),
        long_and_mixed(
            "overlap-lms-wfa",
            "lms with wait_for_all, in a split: qnetd is killed and restarted",
            |stage| restart::under_wait_for_all(stage, Device::with_default_times()),
        ),
        long_and_mixed(
            "overlap-keep",
            "the half of node 3 is active: qnetd is killed and restarted",
            |stage| restart::of_an_active_half(stage, Device::with_default_times()),
        ),
    ];
    quick.into_iter().chain(long).collect()
}

fn long_and_mixed(
    name: &str,
    about: &'static str,
    play: impl Fn(&Stage<'_>) -> Result<Outcome> + Send + Sync + 'static,
) -> Scenario {
    Scenario::new(name, about, play)
        .release_only()
        .with_c_nodes(Tier::Release)
        .with_c_arbiter(Tier::Release)
}
