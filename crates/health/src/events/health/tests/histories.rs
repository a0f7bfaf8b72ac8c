//! Properties of random histories of faults and restarts. The world checks that each mail is true
//! when it is sent.
//!
//! `HEALTH_SEEDS=FIRST..END` selects other seeds.

use super::mailbox::records;
use super::sight::{ARBITER, N1, N2, RING};
use super::world::World;
use crate::events::Delivery;
use libqdevice::base::SplitMix64;

/// Sets of links that fail together: each single link, and the port of each host.
const LINKS: [&[usize]; 6] = [&[N1], &[N2], &[RING], &[N1, RING], &[N2, RING], &[N1, N2]];

/// Seconds after which the rate limit holds back no mail, and the mail server has been retried.
const LONGEST_HOLD: u64 = 3_600 + 600;

/// Seconds from the repair of all links to the level `ok`: four minutes after the reconnect.
const LONGEST_RECOVERY: u64 = 240 + 5;

/// By default, there is one seed for each period from 2 to 119 s.
fn seeds() -> std::ops::Range<u64> {
    let Ok(range) = std::env::var("HEALTH_SEEDS") else {
        return 0..118;
    };
    let (first, end) = range.split_once("..").unwrap_or(("0", &range));
    first.parse().unwrap()..end.parse().unwrap()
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

/// Checks that the last event of each running host names every fault that it can see, or is an
/// all-clear if there is none.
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
                &[
                    "is not connected to",
                    "had no connection",
                    "stopped corosync-qdevice",
                ]
            } else {
                &[
                    "stopped responding",
                    "stopped corosync-qdevice and left",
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
                    says(1 - world.winner, &["is separated", "has no"]),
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
    // In the last history, the end of the grace period makes a failure due.
    for seed in seeds().chain([5002]) {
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
        world.run(LONGEST_RECOVERY);
        assert_eq!(world.unstable(), [false; 3], "seed {seed}");
        check_last_events(&world, seed);
    }
}

#[test]
fn hour_of_flapping_costs_few_events() {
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
        world.run(LONGEST_RECOVERY);
        check_last_events(&world, seed);
        let most = world.events.iter().map(Vec::len).max().unwrap();
        // A port carries two links, and each of its first four outages can raise an alarm for both.
        if most > if links.len() > 1 { 10 } else { 6 } {
            floods.push((context, world.subjects()));
        }
    }
    assert!(floods.is_empty(), "{floods:#?}");
}

/// Checks that the last mail about the health of each running host is an all-clear exactly if its
/// last event is one.
fn check_last_mails(world: &World, context: &str) {
    for host in [N1, N2, ARBITER] {
        if !world.is_off[host] {
            let (mailed, current) = (mailed_level(world, host), last_event(world, host).0);
            assert_eq!(mailed == "ok", current == "ok", "{context}, host {host}");
        }
    }
}

fn mailed_level(world: &World, host: usize) -> String {
    let mut mailed = world.mailboxes[host].mails.iter().flat_map(records);
    let last = mailed.rfind(|record| record["event"] == "health-changed");
    last.map_or_else(
        || "ok".to_owned(),
        |it| it["new"].as_str().unwrap().to_owned(),
    )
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
            world.run(LONGEST_HOLD);
            check_last_events(&world, seed);
            check_last_mails(&world, &format!("seed {seed}"));
        }
    }
}

#[test]
fn loss_of_quorum_is_mailed_at_once() {
    for seed in seeds().step_by(6) {
        let (mut world, mut dice) = (World::healthy(), SplitMix64::new(seed));
        for _ in 0..40 {
            take_random_step(&mut world, &mut dice);
            // The arbiter first waits for the news of other clusters.
            for node in [N1, N2].into_iter().filter(|node| !world.is_off[*node]) {
                if last_event(&world, node).0 == "inquorate" {
                    assert_eq!(mailed_level(&world, node), "inquorate", "seed {seed}");
                }
            }
        }
    }
}

/// Reboots hosts or restarts their daemons, one at a time. Each takes less than 15 minutes.
fn do_planned_work(world: &mut World, dice: &mut SplitMix64) {
    for _ in 0..dice.below(12) {
        let host = dice.below(3) as usize;
        if dice.below(4) > 0 {
            world.shut_down(host);
            let longest = [30, 200, 880][dice.below(3) as usize];
            world.run(1 + u64::from(dice.below(longest)));
        }
        world.start(host);
        let longest = [10, 200][dice.below(2) as usize];
        world.run(5 + u64::from(dice.below(longest)));
    }
}

#[test]
fn planned_work_is_quiet_and_delays_no_alarm() {
    for seed in seeds() {
        let (mut world, mut dice) = (World::healthy(), SplitMix64::new(seed));
        do_planned_work(&mut world, &mut dice);
        let (host, mut observers) = (dice.below(3) as usize, vec![N1, N2, ARBITER]);
        if dice.below(3) == 0 {
            // The problem begins while another host is being rebooted.
            let stopped = observers.remove((host + 1) % 3);
            world.shut_down(stopped);
            world.run(1 + u64::from(dice.below(800)));
        }
        let mails = world.mailboxes.iter().flat_map(|mailbox| &mailbox.mails);
        let texts: Vec<_> = mails.map(|mail| &mail.text).collect();
        assert!(texts.is_empty(), "seed {seed}: {texts:?}");
        world.is_off[observers.remove(observers.binary_search(&host).unwrap())] = true;
        world.run(60);
        for observer in observers {
            let level = mailed_level(&world, observer);
            assert_ne!(level, "ok", "seed {seed}, host {observer}");
        }
    }
}

/// Outages and pauses are shorter than 15 minutes, so only the first four outages are mailed.
#[test]
fn day_of_short_outages_costs_few_mails() {
    let mut most = 0;
    for seed in seeds().step_by(12) {
        let (mut world, mut dice) = (World::healthy(), SplitMix64::new(seed));
        let longest = [400, 800][dice.below(2) as usize];
        let period = 2 + dice.below(longest);
        let down = 1 + dice.below(period - 1);
        let links = LINKS[dice.below(6) as usize];
        world.ring_timeout = [7, 7, 11, 66][dice.below(4) as usize];
        for mailbox in &mut world.mailboxes {
            mailbox.server.1 = [0, 60][dice.below(2) as usize];
        }
        let is_regular = dice.below(2) == 0;
        for _ in 0..86_400 / period {
            let down = if is_regular {
                down
            } else {
                1 + dice.below(period - 1)
            };
            world.flap(links, down.into(), (period - down).into());
        }
        world.run(LONGEST_HOLD);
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
