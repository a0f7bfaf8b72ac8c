//! Properties of random histories of faults and restarts. `HEALTH_SEEDS` sets their number.

use super::mailbox::{codes, records};
use super::world::{ARBITER, N1, N2, RING, World};
use crate::base::SplitMix64;
use crate::events::Delivery;
use crate::report::HealthLevel;
use serde_json::{Value, json};

/// Sets of links that fail together: each single link, and the port of each host.
const LINKS: [&[usize]; 6] = [&[N1], &[N2], &[RING], &[N1, RING], &[N2, RING], &[N1, N2]];

/// By default, there is one seed for each period from 2 to 119 s.
fn seeds() -> std::ops::Range<u64> {
    0..std::env::var("HEALTH_SEEDS").map_or(118, |number| number.parse().unwrap())
}

/// Returns the level and the text of the last event of a host.
fn last_event(world: &World, host: usize) -> (&str, &str) {
    world.events[host].last().map_or(("ok", ""), |event| {
        (event.change.unwrap().new, event.text.as_deref().unwrap())
    })
}

fn take_random_step(world: &mut World, dice: &mut SplitMix64) {
    let index = dice.below(3) as usize;
    match dice.below(8) {
        0 => world.is_off[index] = true,
        1 => world.shut_down(index),
        2..=4 => world.start(index),
        5 => world.is_cut[index] = true,
        6 => world.is_cut[index] = false,
        _ => {
            let links = LINKS[dice.below(6) as usize];
            for _ in 0..dice.below(8) {
                world.flap(links, dice.below(40).into(), dice.below(40).into());
            }
        }
    }
    let longest = [5, 30, 200][dice.below(3) as usize];
    world.run(dice.below(longest).into());
}

/// Checks that the last event of each running host names every fault that it can see, or is an all-clear if there is none.
fn check_last_events(world: &World, seed: u64) {
    let works = [N1, N2, RING].map(|link| world.works(link));
    for host in [N1, N2, ARBITER] {
        if world.is_off[host] {
            continue;
        }
        let (level, text) = last_event(world, host);
        let context = format!("seed {seed}, host {host}, links {works:?}: {level}: {text}");
        assert_eq!(level == "ok", works == [true; 3], "{context}");
        assert_eq!(level != "ok", text.contains("Fix: "), "{context}");
        let says = |node: usize, phrases: &[&str]| {
            let name = ["n1", "n2"][node];
            phrases
                .iter()
                .any(|it| text.contains(&format!("{name} {it}")))
        };
        let check_missing = |node: usize| {
            let phrases: &[&str] = if works[RING] {
                &["is in the cluster, but"]
            } else {
                &[
                    "stopped responding",
                    "shut down",
                    "is down",
                    "is unreachable",
                ]
            };
            assert!(says(node, phrases), "{context}");
        };
        if host == ARBITER {
            assert_eq!(level == "gone", !works[N1] && !works[N2], "{context}");
            match works {
                [false, true, _] => check_missing(N1),
                [true, false, _] => check_missing(N2),
                [true, true, false] => assert!(
                    says(1 - world.winner, &["is cut off", "has no"]),
                    "{context}"
                ),
                _ => {}
            }
            continue;
        }
        assert_eq!(
            says(host, &["has no connection"]),
            !works[host],
            "{context}"
        );
        let is_quorate = works[RING] || works[host] && host == world.winner;
        assert_eq!(level != "inquorate", is_quorate, "{context}");
        if !works[RING] || works[host] && !works[1 - host] {
            check_missing(1 - host);
        }
    }
}

#[test]
fn lasting_problems_are_announced_and_cleared() {
    for seed in seeds() {
        let (mut world, mut dice) = (World::healthy(), SplitMix64::new(seed));
        for _ in 0..4 {
            for _ in 0..dice.below(10) {
                take_random_step(&mut world, &mut dice);
            }
            world.run(300);
            check_last_events(&world, seed);
        }
        world.is_cut = [false; 3];
        for host in [N1, N2, ARBITER] {
            if world.is_off[host] {
                world.start(host);
            }
        }
        world.run(300);
        check_last_events(&world, seed);
        assert_eq!(world.unstable(), [false; 3], "seed {seed}");
    }
}

#[test]
fn hour_of_flapping_costs_at_most_six_events() {
    let mut floods = Vec::new();
    for seed in seeds() {
        let (mut world, mut dice) = (World::healthy(), SplitMix64::new(seed));
        let period = 2 + u32::try_from(seed % 118).unwrap();
        let down = 1 + dice.below(period - 1);
        let links = LINKS[dice.below(6) as usize];
        world.ring_timeout = [7, 7, 11, 66][dice.below(4) as usize];
        for _ in 0..3_600 / period {
            world.flap(links, down.into(), (period - down).into());
        }
        let context = format!("seed {seed}: {links:?} down for {down} of {period} s");
        let timeout = if links == [RING] {
            world.ring_timeout
        } else {
            12
        };
        if u64::from(down) > timeout + 1 {
            for host in [N1, N2, ARBITER] {
                assert_ne!(last_event(&world, host).0, "ok", "{context}, host {host}");
            }
        }
        world.run(300);
        check_last_events(&world, seed);
        let most = world.events.iter().map(Vec::len).max().unwrap();
        if most > 6 {
            floods.push((context, world.subjects()));
        }
    }
    assert!(floods.is_empty(), "{floods:#?}");
}

fn last_mailed(world: &World, host: usize) -> Option<Value> {
    world.mailboxes[host]
        .mails
        .iter()
        .flat_map(records)
        .rfind(|record| record["event"] == "health-changed")
}

/// Checks that the last mail about the health of each running host has the same problems as its last event.
fn check_last_mails(world: &World, context: &str) {
    for host in [N1, N2, ARBITER] {
        if world.is_off[host] {
            continue;
        }
        let mailed = last_mailed(world, host);
        let current = world.events[host].last().map(|event| json!(event));
        let [mailed, current] =
            [mailed, current].map(|record| record.as_ref().map_or_else(|| "ok".to_owned(), codes));
        assert_eq!(mailed, current, "{context}, host {host}");
    }
}

#[test]
fn last_mail_matches_state_despite_failures() {
    let answers = [
        Delivery::Accepted,
        Delivery::Accepted,
        Delivery::Deferred,
        Delivery::Rejected,
        Delivery::Disabled,
    ];
    for seed in seeds().step_by(3) {
        let (mut world, mut dice) = (World::healthy(), SplitMix64::new(seed));
        for _ in 0..2 {
            for _ in 0..dice.below(20) {
                let seconds = [0, 5, 120][dice.below(3) as usize];
                world.mailboxes[dice.below(3) as usize].server =
                    (answers[dice.below(5) as usize], seconds);
                take_random_step(&mut world, &mut dice);
            }
            for mailbox in &mut world.mailboxes {
                mailbox.server = (Delivery::Accepted, 1);
            }
            // No change is held back for longer than four hours.
            world.run(4 * 3_600 + 600);
            check_last_events(&world, seed);
            check_last_mails(&world, &format!("seed {seed}"));
        }
    }
}

#[test]
fn last_mail_never_understates_the_level() {
    let rank = |word: &str| {
        HealthLevel::ALL
            .iter()
            .position(|level| level.word() == word)
    };
    for seed in seeds().step_by(6) {
        let (mut world, mut dice) = (World::healthy(), SplitMix64::new(seed));
        for _ in 0..40 {
            take_random_step(&mut world, &mut dice);
            world.run(2);
            // The arbiter first waits for the news of other clusters.
            for node in [N1, N2].into_iter().filter(|node| !world.is_off[*node]) {
                let mailed = last_mailed(&world, node);
                let mailed = mailed
                    .as_ref()
                    .map_or("ok", |record| record["new"].as_str().unwrap());
                assert!(
                    rank(mailed) >= rank(last_event(&world, node).0),
                    "seed {seed}, node {node}"
                );
            }
        }
    }
}

#[test]
fn day_of_flapping_costs_at_most_twenty_mails() {
    let mut most = 0;
    for seed in seeds().step_by(12) {
        let (mut world, mut dice) = (World::healthy(), SplitMix64::new(seed));
        let longest = [400, 1_798][dice.below(2) as usize];
        let period = 2 + dice.below(longest);
        let down = 1 + dice.below(period - 1);
        let links = LINKS[dice.below(6) as usize];
        world.ring_timeout = [7, 7, 11, 66][dice.below(4) as usize];
        for mailbox in &mut world.mailboxes {
            mailbox.server.1 = [0, 60][dice.below(2) as usize];
        }
        for _ in 0..86_400 / period {
            world.flap(links, down.into(), (period - down).into());
        }
        world.run(3_900);
        let context = format!("seed {seed}: {links:?} down for {down} of {period} s");
        check_last_mails(&world, &context);
        most = world
            .mailboxes
            .iter()
            .map(|mailbox| mailbox.mails.len())
            .fold(most, usize::max);
        assert!(most <= 20, "{context}: {:#?}", world.mails());
    }
    println!("Most mails of one host: {most}");
}
