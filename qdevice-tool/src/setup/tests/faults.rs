//! Finds what is wrong with a world, without the judge.

use super::world::{Machine, World};
use qdevice_system::corosync_conf::CorosyncConf;
use std::collections::BTreeSet;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Fault {
    NoStart,
    NoQuorum,
    Reset,
    ResetIfDiskHangs,
    ResetOfSurvivorWithVote,
    /// Both halves of a split are quorate without a device.
    SplitBrain,
    SplitBrainWithVote,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum When {
    Now,
    /// After all nodes have booted, also those that are off.
    AfterReboot,
}

pub(super) type Faults = BTreeSet<(Fault, When)>;

/// Whether one of these questions tells the administrator of a fault.
pub(super) fn is_announced((fault, when): (Fault, When), questions: &str) -> bool {
    let words: &[&str] = match (fault, when) {
        (Fault::NoStart | Fault::Reset | Fault::ResetOfSurvivorWithVote, _) => &[],
        (Fault::NoQuorum, When::Now) => &["no quorum until", "no vote until"],
        (Fault::NoQuorum, When::AfterReboot) => &["no quorum after a reboot"],
        (Fault::ResetIfDiskHangs, _) => &["hangs"],
        (Fault::SplitBrain, _) | (Fault::SplitBrainWithVote, When::Now) => {
            &["both nodes are quorate"]
        }
        (Fault::SplitBrainWithVote, When::AfterReboot) => &[
            "both nodes are quorate",
            "must be powered off",
            "Continue only if",
        ],
    };
    words.iter().any(|words| questions.contains(words))
}

pub(super) fn faults(world: &World) -> Faults {
    let mut rebooted = world.clone();
    rebooted.nodes.iter_mut().for_each(Machine::boot);
    rebooted.settle();
    let mut faults = Faults::new();
    if rebooted.up().len() < world.nodes.len() {
        faults.insert((Fault::NoStart, When::AfterReboot));
    }
    for (world, when) in [(world, When::Now), (&rebooted, When::AfterReboot)] {
        let found = of_votes(world).into_iter().chain(of_sbd(world));
        faults.extend(found.map(|fault| (fault, when)));
    }
    faults
}

fn of_sbd(world: &World) -> Vec<Fault> {
    let of_node = |node: &Machine| {
        let has_device = node.loaded.as_ref().is_some_and(CorosyncConf::has_device);
        match (node.is_distrusted(2), node.sbd?.has_disk) {
            (true, false) => Some(Fault::Reset),
            (true, true) => Some(Fault::ResetIfDiskHangs),
            (false, _) => {
                (has_device && node.is_distrusted(1)).then_some(Fault::ResetOfSurvivorWithVote)
            }
        }
    };
    world.nodes.iter().filter_map(of_node).collect()
}

/// Looks at the nodes that are up, together and in every split.
fn of_votes(world: &World) -> Vec<Fault> {
    let (up, votes) = (world.up(), world.votequorum());
    let mut faults = Vec::new();
    if !up.iter().any(|node| votes.is_quorate(*node, &up, true)) {
        faults.push(Fault::NoQuorum);
    }
    let is_quorate = |side: &[usize], is_chosen| {
        let mut nodes = side.iter();
        nodes.any(|node| votes.is_quorate(*node, side, is_chosen))
    };
    for mask in 0..1 << world.nodes.len() {
        let (chosen, others): (Vec<usize>, Vec<usize>) =
            up.iter().partition(|node| mask >> **node & 1 == 1);
        if is_quorate(&chosen, true) && is_quorate(&others, false) {
            faults.push(if is_quorate(&chosen, false) {
                Fault::SplitBrain
            } else {
                Fault::SplitBrainWithVote
            });
        }
    }
    faults
}
