//! The invariant holds whatever policy asks for, with lost connections, late messages, crashes and restarts.

use super::world::{Step, World};
use super::*;
use crate::base::SplitMix64;
use std::hash::{DefaultHasher, Hash, Hasher};

fn choose<T: Copy>(dice: &mut SplitMix64, choices: &[T]) -> T {
    choices[dice.below(choices.len().try_into().unwrap()) as usize]
}

/// Returns the next steps of a random world. `faults` is their share in percent.
fn next_steps(dice: &mut SplitMix64, world: &World, size: usize, faults: u32) -> Vec<Step> {
    let node = choose(dice, &[0, 1, 2, 3][..size]);
    match dice.below(100) {
        roll if roll < faults => vec![choose(dice, &world.faults())],
        0..=29 => vec![choose(dice, &world.deliveries())],
        30..=44 => vec![choose(dice, &world.policy_steps())],
        45..=52 => vec![Step::Wait(choose(dice, &[1, 300, 3_000, 4_000, 11_199]))],
        // Single steps rarely move the vote. So these choices do what a sensible policy and a sound network would do.
        53..=58 => {
            let nacks = (0..size).filter(|other| !world.shares_ring(*other, node));
            let mut steps = vec![world.proposal_of(node)];
            steps.extend(nacks.map(Step::Nack));
            steps
        }
        59..=66 => vec![world.proposal_of(node), Step::Ack, Step::ToNode(node)],
        67..=74 => vec![Step::Ack, Step::ToNode(node)],
        _ => world.exchange_of(node),
    }
}

/// Plays a random world. Returns how often the vote has moved to another ring, or the steps after which two rings have it.
fn play(seed: u64, handover: Handover) -> Result<usize, Vec<Step>> {
    let mut dice = SplitMix64::new(seed);
    let size = choose(&mut dice, &[2, 3, 4]);
    let faults = choose(&mut dice, &[4, 10, 25]);
    let mut world = World::new(size, handover);
    let mut steps = Vec::new();
    let mut served = BTreeSet::new();
    while steps.len() < 600 {
        for step in next_steps(&mut dice, &world, size, faults) {
            world.apply(step);
            steps.push(step);
            let rings = world.rings_with_vote();
            if rings.len() > 1 {
                return Err(shrink(&World::new(size, handover), steps));
            }
            served.extend(rings);
        }
    }
    Ok(served.len().saturating_sub(1))
}

/// Removes the steps that are not needed for two rings with the vote.
fn shrink(start: &World, mut steps: Vec<Step>) -> Vec<Step> {
    for index in (0..steps.len()).rev() {
        let removed = steps.remove(index);
        let mut world = start.clone();
        let still_fails = steps.iter().any(|step| {
            world.apply(*step);
            world.rings_with_vote().len() > 1
        });
        if !still_fails {
            steps.insert(index, removed);
        }
    }
    steps
}

/// `GUARD_SEEDS` sets another number of worlds, and `GUARD_FROM` another first seed.
#[test]
fn random_policy_never_doubles_the_vote() {
    let seeds = std::env::var("GUARD_SEEDS").map_or(500, |seeds| seeds.parse().unwrap());
    let first = std::env::var("GUARD_FROM").map_or(0, |seed| seed.parse().unwrap());
    let mut moves = 0;
    for seed in first..first + seeds {
        match play(seed, Handover::Safe) {
            Ok(count) => moves += count as u64,
            Err(steps) => panic!("two rings have the vote with seed {seed}: {steps:?}"),
        }
    }
    println!("{seeds} worlds, in which the vote has moved {moves} times");
    assert!(moves > seeds, "the vote has moved only {moves} times");
}

#[test]
fn random_policy_finds_that_c_handover_is_unsafe() {
    assert!((0..500).any(|seed| play(seed, Handover::AtOnce).is_err()));
}

/// Returns two connected nodes in rings of their own. The first one has the vote.
fn split(handover: Handover) -> World {
    let mut world = World::new(2, handover);
    for node in 0..2 {
        world.apply(Step::Form(1 << node));
        world.apply(Step::Connect(node));
        world.apply(Step::ToServer(node));
    }
    for step in [world.proposal_of(0), Step::Ack, Step::ToNode(0)] {
        world.apply(step);
    }
    assert_eq!(world.rings_with_vote().len(), 1);
    world
}

/// Tries every sequence of `depth` steps. Returns the number of states, or one in which two rings have the vote.
fn search(start: World, depth: usize) -> Result<usize, Box<World>> {
    let mut seen = BTreeSet::new();
    let mut level = vec![start];
    for remaining in (0..depth).rev() {
        for world in std::mem::take(&mut level) {
            let waits = vec![Step::Wait(11_000), Step::Wait(4_000)];
            for step in [
                world.policy_steps(),
                world.deliveries(),
                world.faults(),
                waits,
            ]
            .concat()
            {
                let mut next = world.clone();
                next.apply(step);
                if next.rings_with_vote().len() > 1 {
                    return Err(Box::new(next));
                }
                let mut hasher = DefaultHasher::new();
                next.hash(&mut hasher);
                if seen.insert(hasher.finish()) && remaining > 0 {
                    level.push(next);
                }
            }
        }
    }
    Ok(seen.len())
}

/// Searches from states in which the second node waits for the vote of the first. `GUARD_DEPTH` sets another number of steps.
#[test]
fn no_sequence_of_calls_doubles_the_vote() {
    let depth = std::env::var("GUARD_DEPTH").map_or(3, |depth| depth.parse().unwrap());
    let split = split(Handover::Safe);
    let rival = split.proposal_of(1);
    for prefix in [
        &[rival][..],
        &[rival, Step::Nack(0), Step::ToNode(0)],
        &[Step::Connect(0), rival],
        &[Step::Crash, Step::Connect(1), Step::ToServer(1), rival],
        &[Step::Restart, Step::Connect(1), Step::ToServer(1), rival],
    ] {
        let mut start = split.clone();
        for step in prefix {
            start.apply(*step);
        }
        match search(start, depth) {
            Ok(states) => println!("{states} states after {prefix:?}"),
            Err(world) => panic!("two rings have the vote after {prefix:?}: {world:#?}"),
        }
    }
}

#[test]
fn search_finds_that_c_handover_is_unsafe() {
    let mut start = split(Handover::AtOnce);
    start.apply(start.proposal_of(1));
    assert!(search(start, 3).is_err());
}
