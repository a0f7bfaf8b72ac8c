//! Problems that keep returning: the level follows them, and their mails are limited.

use super::mailbox::records;
use super::sight::{ARBITER, N1, N2, RING};
use super::world::World;
use crate::events::Delivery;
use serde_json::{Value, from_slice, json, to_vec};

const HOUR: u64 = 3_600;
const LOST: &str = "degraded arbiter-lost";
const MISSING: &str = "degraded node-missing";

fn level(world: &World, host: usize) -> &str {
    world.events[host].last().unwrap().change.unwrap().new
}

/// Returns a world in which n2 has lost its arbiter for the fourth time, six minutes ago.
fn limited_world() -> World {
    let mut world = World::healthy();
    for _ in 0..4 {
        world.flap(&[N2], 60, 300);
    }
    for mailbox in &world.mailboxes {
        let warns = mailbox
            .mails
            .iter()
            .map(|it| it.text.contains("after one hour"));
        assert!(warns.eq([false; 6].into_iter().chain([true])));
    }
    assert_eq!(world.mails()[N2], [LOST; 4].join(" | ok | "));
    world
}

#[test]
fn failure_after_the_drill_is_an_ordinary_one() {
    for minutes in [3, 47] {
        let mut world = World::healthy();
        world.shut_down(ARBITER);
        world.run(60);
        world.start(ARBITER);
        world.run(60);
        assert_eq!(world.mails(), [""; 3]);
        world.is_off[N1] = true;
        world.run(60);
        world.start(N1);
        world.run(60);
        let both = format!("{MISSING} | ok");
        assert_eq!(world.mails(), ["unplanned-restart", &both, &both]);
        world.flap(&[RING], 60, 60 * minutes);
        assert!(world.mails().iter().all(|mails| mails.ends_with("| ok")));
        world.subjects();

        world.is_off[N1] = true;
        world.run(40);
        assert_eq!(world.mails(), ["", MISSING, MISSING]);
        assert_eq!(world.subjects()[N2], "n1 stopped responding");
        world.start(N1);
        world.run(140);
        assert_eq!(world.mails(), ["unplanned-restart", "ok", "ok"]);
    }
}

#[test]
fn level_follows_slow_repeats() {
    let mut world = World::healthy();
    for _ in 0..10 {
        world.flap(&[RING], 30, 0);
        assert_eq!(level(&world, N2), "inquorate");
        world.run(15);
        assert_eq!([N1, N2, ARBITER].map(|it| level(&world, it)), ["ok"; 3]);
        world.run(240);
    }
    assert!(world.subjects().iter().all(|all| !all.contains("keeps")));
}

#[test]
fn row_of_failures_survives_restarts() {
    let mut world = World::healthy();
    for _ in 0..4 {
        assert_eq!(world.unstable(), [false; 3]);
        world.flap(&[N2], 40, 30);
        world.start(N2);
        world.run(30);
    }
    assert_eq!(world.unstable(), [true; 3]);
}

#[test]
fn all_clear_follows_one_quiet_hour() {
    let mut world = limited_world();
    world.start(N2);
    world.start(ARBITER);
    world.run(54 * 60);
    assert_eq!(world.mails(), [""; 3]);
    world.run(120);
    assert_eq!(world.mails(), ["ok"; 3]);

    // The last mail must not be an all-clear during an outage.
    world.flap(&[N2], 60, 300);
    assert_eq!(world.mails()[N2], LOST);
    for _ in 0..7 {
        world.flap(&[N2], 60, HOUR - 60);
    }
    assert_eq!(world.mails(), [""; 3]);
    world.run(120);
    let text = &world.mailboxes[N2].mails[0].text;
    assert!(text.contains("7 h ago: n2 has no connection"), "{text}");
    assert_eq!(world.mails(), ["ok"; 3]);

    world.run(24 * HOUR);
    world.flap(&[N2], 60, 60);
    assert_eq!(world.mails()[N2], format!("{LOST} | ok"));
}

#[test]
fn every_outage_of_fifteen_minutes_is_mailed() {
    let mut world = limited_world();
    for _ in 0..10 {
        world.flap(&[N2], 14 * 60, 300);
        assert_eq!(world.mails(), [""; 3]);
        world.flap(&[N2], 16 * 60, 300);
        assert_eq!(world.mails()[N2], LOST);
    }
}

/// The shorter pauses make the problem unstable, so its last outage is announced late.
#[test]
fn death_after_flaps_is_mailed_within_16_minutes() {
    for pause in [35, 150, 360, 1_200, HOUR + 300, 4 * HOUR] {
        let mut world = World::healthy();
        for up in [360; 4].into_iter().chain([pause; 5]).chain([35]) {
            world.flap(&[RING], 35, up);
        }
        world.mails();
        world.is_off[N2] = true;
        world.run(16 * 60);
        let mails = world.mails();
        for host in [N1, ARBITER] {
            assert!(
                mails[host].ends_with("node-missing"),
                "{pause} s: {mails:?}"
            );
        }
    }
}

#[test]
fn restarts_do_not_prolong_the_fifteen_minutes() {
    let mut world = limited_world();
    world.is_cut[N2] = true;
    for _ in 0..4 {
        world.run(60);
        world.start(N2);
        world.run(180);
    }
    assert_eq!(world.mails()[N2], LOST);
}

/// The outbox keeps only a few events, so those of the second problem displace that of the first.
#[test]
fn flaps_of_another_problem_delay_no_all_clear() {
    let mut world = World::healthy();
    for _ in 0..4 {
        world.flap(&[N1], 60, 300);
    }
    for link in [N2, N2, N2, N2, N2, N1] {
        world.flap(&[link], 60, 300);
    }
    world.mails();
    for _ in 0..9 {
        world.flap(&[N2], 60, 300);
    }
    assert_eq!(world.mails()[ARBITER], "");
    world.run(120);
    assert_eq!(world.mails()[ARBITER], "ok");
}

#[test]
fn limit_holds_back_no_other_problem() {
    let mut world = limited_world();
    world.is_off[N1] = true;
    world.run(40);
    assert_eq!(world.mails(), ["", MISSING, MISSING]);
    world.start(N1);
    world.run(40);
    assert_eq!(world.mails()[N2], "ok");
}

#[test]
fn other_problem_outlasts_repeats_in_mail_outage() {
    let mut world = limited_world();
    world.mailboxes[N2].server.0 = Delivery::Deferred;
    for link in [N2, N1, N2, N2] {
        world.flap(&[link], 60, 300);
    }
    world.mailboxes[N2].server.0 = Delivery::Accepted;
    world.run(40);
    assert_eq!(world.mails()[N2], "ok");
}

#[test]
fn limit_holds_back_no_worse_level() {
    let mut world = World::healthy();
    for _ in 0..4 {
        world.flap(&[RING], 30, 400);
    }
    world.flap(&[N1], 60, 0);
    assert!(world.mails()[N2].ends_with("| degraded node-apart"));
    world.run(2);
    world.flap(&[RING], 8, 0);
    assert!(world.mails()[N2].starts_with("inquorate"));
}

#[test]
fn forgotten_cluster_is_mailed_despite_the_limit() {
    let mut world = World::healthy();
    for up in [400, 400, 400, 0] {
        world.flap(&[N1, N2], 60, up);
    }
    world.is_off = [true, true, false];
    world.mails();
    let event = world.server.forget(&"K".into()).unwrap().unwrap();
    let now = world.now();
    world.mailboxes[ARBITER].note(now, event);
    world.run(10);
    assert_eq!(world.mails()[ARBITER], "health-changed");
}

#[test]
fn fencing_loop_is_mailed_only_at_first() {
    let mut world = World::healthy();
    for _ in 0..20 {
        world.flap(&[RING], 20, 0);
        world.is_off[N2] = true;
        world.run(60);
        world.start(N2);
        world.run(600);
    }
    let mails = world.mailboxes[N2].mails.iter().flat_map(records);
    let alarms = mails.filter(|record| record["event"] == "health-changed");
    assert_eq!(alarms.count(), 7);
}

#[test]
fn stored_time_in_the_future_holds_back_nothing() {
    let mut world = limited_world();
    world.is_off[N2] = true;
    let file = &mut world.mailboxes[N2].file;
    let mut stored: Value = from_slice(file).unwrap();
    stored["outbox"]["limits"]["K"]["alarms"][0][1] = json!(vec![u64::MAX; 4]);
    *file = to_vec(&stored).unwrap();
    world.start(N2);
    world.run(20);
    assert_eq!(world.mails()[N2], "unplanned-restart, ok");
}

/// 4.0.0-rc.9 has stored a hold for a slow recurrence, here one of 94 minutes.
#[test]
fn stored_hold_of_rc9_ends_within_four_minutes() {
    for is_repaired in [true, false] {
        let mut world = World::healthy();
        world.is_off = [true, !is_repaired, false];
        world.run(60);
        world.mailboxes[N1].file = br#"{"version":1,"cluster":"K","node":1,
            "open":{"level":"degraded","problems":[[{"node-missing":2},"unstable"]],"history":[
                [{"node-missing":2},{"in_a_row":0,"all_clears":2,"hold_ms":5640000,"longest_outage":60000}],
                ["no-quorum",{"in_a_row":0,"all_clears":1,"hold_ms":null,"longest_outage":0}]]}}"#
            .to_vec();
        world.start(N1);
        world.run(245);
        let expected = if is_repaired { "ok" } else { "degraded" };
        assert_eq!(level(&world, N1), expected);
        assert_eq!(world.events[N1][0].change.unwrap().old, "degraded");
    }
}
