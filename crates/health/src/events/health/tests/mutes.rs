//! Mutes: their end, restarts, and the mail that they leave alone.

use super::mailbox::{Mailbox, no_troubles, records, wall};
use super::sight::{ARBITER, N1, N2};
use super::world::{APPEARED, HEALTHY_CLUSTER, World, of_cluster};
use crate::events::{ClusterHealth, Event, EventKind, LONGEST_MUTE, Outbox, Source};
use crate::times::utc;
use libqdevice::base::{ClusterName, Millis, Time};
use libqdevice::report::Moment;

const NONE: [&str; 3] = [""; 3];
const MISSING: &str = "degraded node-missing";
const HOUR: u32 = 3_600;

/// Mutes the cluster on n2 and on the arbiter.
fn mute(world: &mut World, seconds: u32) {
    let wall = world.wall();
    for host in [N2, ARBITER] {
        let outbox = &mut world.mailboxes[host].outbox;
        outbox.mute(wall, &"K".into(), Millis(seconds * 1_000));
    }
}

#[test]
fn open_problem_is_mailed_when_the_mute_expires() {
    let mut world = World::healthy();
    mute(&mut world, HOUR);
    world.is_off[N1] = true;
    world.run(u64::from(HOUR) - 1);
    assert_eq!(world.mails(), NONE);
    assert_eq!(world.events[ARBITER].len(), 1);
    world.run(11);
    assert_eq!(world.mails(), ["", MISSING, MISSING]);
    let outbox = &world.mailboxes[ARBITER].outbox;
    assert_eq!(outbox.muted_clusters(world.wall()), []);
    world.start(N1);
    world.run(60);
    assert_eq!(world.mails()[N2..], ["ok", "ok"]);
}

#[test]
fn problem_that_ends_during_a_mute_is_not_mailed() {
    let mut world = World::healthy();
    mute(&mut world, HOUR);
    world.flap(&[N2], 60, 2 * u64::from(HOUR));
    assert_eq!(world.mails(), ["degraded node-apart | ok", "", ""]);
}

#[test]
fn all_clear_of_an_earlier_alarm_follows_unmute() {
    let mut world = World::healthy();
    world.flap(&[N2], 60, 0);
    world.mails();
    mute(&mut world, HOUR);
    world.run(60);
    assert_eq!(world.mails(), ["ok", "", ""]);
    // The removal of the device must not wait for that mail.
    assert!(!world.mailboxes[N2].outbox.is_unfinished());
    for host in [N2, ARBITER] {
        world.mailboxes[host].outbox.unmute(&"K".into());
    }
    world.run(10);
    assert_eq!(world.mails(), ["", "ok", "ok"]);
}

#[test]
fn mute_spans_restarts() {
    let mut world = World::healthy();
    mute(&mut world, HOUR);
    world.is_off[N1] = true;
    world.run(1_800);
    for host in [N2, ARBITER] {
        world.start(host);
    }
    world.run(1_799);
    assert_eq!(world.mails(), NONE);
    world.run(11);
    for host in [N2, ARBITER] {
        let text = &world.mailboxes[host].mails[0].text;
        assert!(text.contains("began at 2027-01-15 08:01:"), "{text}");
    }
    assert_eq!(world.mails(), ["", MISSING, MISSING]);
}

#[test]
fn only_notices_about_the_cluster_are_muted() {
    let mut world = World::healthy();
    mute(&mut world, HOUR);
    let (now, restart) = (world.now(), Event::from(EventKind::UnplannedRestart));
    world.mailboxes[N2].note(now, of_cluster(restart.clone()));
    world.mailboxes[ARBITER].note(now, restart);
    world.run(2 * u64::from(HOUR));
    assert_eq!(world.mails(), ["", "", "unplanned-restart"]);
}

#[test]
fn mail_about_another_cluster_is_unchanged() {
    // The clusters are lost after 100 s, and return after 200 s.
    let mails = |clusters: &[&str]| {
        let (mut health, mut mailbox) = (ClusterHealth::default(), Mailbox::new(Source::Qnetd));
        let start = wall(Time::default());
        mailbox.outbox.mute(start, &"muted".into(), LONGEST_MUTE);
        let mut sent_at = Vec::new();
        for second in 0..400 {
            let (now, is_gone) = (Time::from_millis(second * 1_000), second / 100 == 1);
            for name in clusters {
                let kind = match second {
                    0 | 200 => APPEARED,
                    100 => EventKind::ClusterGone,
                    _ => continue,
                };
                let event = Event {
                    cluster: Some((*name).into()),
                    ..kind.into()
                };
                health.note(now, &event);
            }
            let report_of = |_: &ClusterName| (!is_gone).then(|| HEALTHY_CLUSTER.clone());
            while health.next_deadline().is_some_and(|at| at <= now) {
                if let Some(event) = health.check_next(now, report_of) {
                    mailbox.note(now, event);
                }
            }
            let subject = mailbox.send(now, &|| health.troubles(now, report_of));
            sent_at.extend(subject.map(|_| second));
        }
        (mailbox.mails, sent_at)
    };
    let alone = mails(&["other"]);
    let levels = alone.0.iter().map(|mail| records(mail)[0]["new"].clone());
    assert_eq!(levels.collect::<Vec<_>>(), ["gone", "ok"]);
    assert_eq!(mails(&["muted", "other"]), alone);
}

#[test]
fn clock_set_back_does_not_prolong_a_mute() {
    let (now, cluster) = (Time::default(), ClusterName::from("K"));
    let mut outbox = Outbox::new(Source::Qnetd, now, wall(now), utc);
    outbox.mute(wall(now), &cluster, Millis(5_000));
    outbox.poll(now, Moment(0), no_troubles);
    assert_eq!(outbox.muted_until(Moment(0), &cluster), Some(Moment(5_000)));
}
