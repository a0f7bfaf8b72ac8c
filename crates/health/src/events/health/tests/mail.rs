//! The mails of n1, n2 and the arbiter, judged by the codes in their JSON.

use super::mailbox::{Mailbox, no_troubles, records, wall};
use super::sight::{ARBITER, N1, N2, RING};
use super::world::{APPEARED, HEALTHY_CLUSTER, World, node_report, of_cluster, troubles};
use crate::events::{
    ClusterHealth, Delivery, Errand, Event, EventKind, Mail, NodeHealth, Outbox, Receipt, Record,
    Source, StoredAlarms,
};
use crate::times::utc;
use libqdevice::base::{ClusterName, NodeId, NodeName, Time};
use libqdevice::report::{ConfiguredNode, ConnectionState, Moment};
use serde_json::{Value, json};

const NONE: [&str; 3] = [""; 3];
const MISSING: &str = "degraded node-missing";
const STOPPED: &str = "degraded node-stopped";
const RESTART: &str = "unplanned-restart";
const DAY: u64 = 86_400;

fn set_servers(world: &mut World, delivery: Delivery) {
    for mailbox in &mut world.mailboxes {
        mailbox.server.0 = delivery;
    }
}

pub(super) fn last_record(world: &World, host: usize) -> Value {
    records(world.mailboxes[host].mails.last().unwrap()).remove(0)
}

fn at(second: u64) -> Time {
    Time::from_millis(second * 1_000)
}

#[test]
fn undelivered_alarm_survives_restarts() {
    for failure in [Delivery::Deferred, Delivery::Rejected] {
        let mut world = World::healthy();
        set_servers(&mut world, failure);
        world.is_off[N1] = true;
        for host in [N2, ARBITER] {
            world.run(60);
            world.start(host);
        }
        world.run(DAY + 600);
        set_servers(&mut world, Delivery::Accepted);
        world.run(310);
        assert_eq!(world.mails(), ["", MISSING, MISSING]);
    }
}

#[test]
fn incident_during_mail_outage_is_still_reported() {
    let mut world = World::healthy();
    set_servers(&mut world, Delivery::Deferred);
    world.flap(&[RING], 60, 60);
    set_servers(&mut world, Delivery::Accepted);
    world.run(40);
    let alarm = world.events[N2][0].summary.clone().unwrap();
    assert!(world.mailboxes[N2].mails[0].text.contains(&alarm));
    assert_eq!(world.mails(), ["ok"; 3]);
}

#[test]
fn only_open_problems_outlast_a_silence() {
    for (is_repaired, expected) in [(true, NONE), (false, ["", MISSING, MISSING])] {
        let mut world = World::healthy();
        set_servers(&mut world, Delivery::Disabled);
        world.is_off[N1] = true;
        world.run(60);
        if is_repaired {
            world.start(N1);
        }
        world.run(60);
        set_servers(&mut world, Delivery::Accepted);
        world.run(70);
        assert_eq!(world.mails(), expected);
    }
}

#[test]
fn long_names_fit_into_a_line() {
    let mut report = node_report(N1);
    report.configured = (1..=4)
        .map(|id| ConfiguredNode {
            id: NodeId(id),
            name: Some(NodeName::from(format!("{}{id}", "n".repeat(29)))),
            data_center: 0,
        })
        .collect();
    (report.membership, report.quorate) = (vec![NodeId(1)], false);
    report.link.state = ConnectionState::Connecting;
    report.reaching.clear();
    let (mut health, mut mailbox) = (NodeHealth::default(), Mailbox::new(Source::Qdevice));
    health.update(at(0), &report);
    let event = health.update(at(120), &report).unwrap();
    mailbox.note(at(120), of_cluster(event.clone()));
    mailbox.send(at(120), &|| troubles(at(120), &health, &report));
    let record: Value = serde_json::from_str(&mailbox.mails[0].records[0]).unwrap();
    assert_eq!(record["text"].as_str(), event.text.as_deref());
    assert!(mailbox.mails[0].text.contains(&event.text.unwrap()));
    assert_eq!(
        mailbox.take_codes(),
        "inquorate arbiter-lost no-quorum node-missing"
    );
}

#[test]
fn reset_does_not_turn_a_shutdown_into_a_failure() {
    let mut world = World::healthy();
    world.shut_down(N1);
    for _ in 0..5 {
        world.run(60);
        world.disconnect(N2, "closed");
    }
    world.run(900);
    assert_eq!(world.mails(), ["", STOPPED, STOPPED]);
}

#[test]
fn clean_reboots_are_not_unstable() {
    for host in [N1, ARBITER] {
        let mut world = World::healthy();
        for _ in 0..6 {
            world.shut_down(host);
            world.run(40);
            world.start(host);
            world.run(40);
            assert_eq!(world.unstable(), [false; 3]);
        }
    }
}

#[test]
fn shutdown_of_a_cluster_differs_from_a_crash() {
    let (mut planned, mut crashed) = (World::healthy(), World::healthy());
    planned.shut_down(N1);
    planned.shut_down(N2);
    crashed.is_off = [true, true, false];
    let [planned, crashed] = [planned, crashed].map(|mut world| {
        world.run(60);
        world.start(ARBITER);
        world.run(920);
        assert_eq!(world.mailboxes[ARBITER].mails.len(), 1);
        last_record(&world, ARBITER)
    });
    let fields = |record: &Value| json!([record["new"], record["reason"], record["planned"]]);
    assert_eq!(fields(&planned), json!(["gone", "cluster-stopped", true]));
    assert_eq!(fields(&crashed), json!(["gone", "node-missing", false]));
    assert_ne!(planned["summary"], crashed["summary"]);
}

#[test]
fn unplanned_restart_is_reported_once() {
    let mut world = World::healthy();
    world.is_off = [true; 3];
    for expected in [[RESTART; 3], NONE] {
        for host in [N1, N2, ARBITER] {
            world.run(20);
            world.start(host);
        }
        world.run(600);
        assert_eq!(world.mails(), expected);
    }
    world.is_off[N1] = true;
    world.run(5);
    world.start(N1);
    world.run(600);
    assert_eq!(world.mails(), [RESTART, "", ""]);
}

#[test]
fn unplanned_restart_is_explained_with_its_time() {
    // The clock of the world starts at 08:00:00 UTC, a minute before the cluster is healthy.
    let mut world = World::healthy();
    world.is_off[N1] = true;
    world.run(5);
    world.start(N1);
    world.run(40);
    let mail = &world.mailboxes[N1].mails[0];
    assert_eq!(
        mail.subject,
        "restarted without a clean stop (unplanned-restart)"
    );
    assert!(
        mail.text
            .starts_with("2027-01-15 08:01:05 UTC: This daemon"),
        "{mail:?}"
    );
}

#[test]
fn deferred_recipient_has_its_own_queue() {
    let mut outbox = Outbox::new(Source::Qnetd, at(0), wall(at(0)), utc);
    outbox.poll(at(0), wall(at(0)), no_troubles);
    outbox.on_delivery(at(0), Delivery::Accepted);
    let send = |outbox: &mut Outbox, now, deferred: &[&str]| -> Mail {
        let event = EventKind::ForceChanged.into();
        outbox.note(now, &Record::new(Source::Qnetd, 1, wall(now).0, event));
        let Some(Errand::Send(mail)) = outbox.poll(now, wall(now), no_troubles) else {
            panic!("no mail is due");
        };
        let deferred = deferred.iter().map(|to| (*to).to_owned()).collect();
        outbox.on_receipt(now, Receipt::Partial(mail.clone(), deferred));
        assert_eq!(outbox.poll(now, wall(now), no_troubles), None);
        mail
    };
    let retry = |to: &str, delivery| Receipt::Retry(to.to_owned(), delivery);
    let first = send(&mut outbox, at(1), &["busy", "stalled"]);
    assert_eq!(outbox.retries(at(1)).len(), 2);
    outbox.on_receipt(at(1), retry("busy", Delivery::Deferred));
    assert_eq!(outbox.next_deadline(), Some(at(2)));
    assert_eq!(outbox.retries(at(2)), [("busy".to_owned(), first.clone())]);

    // Both retries are still running.
    let second = send(&mut outbox, at(3), &["busy"]);
    assert_eq!(outbox.retries(at(3)), []);
    outbox.on_receipt(at(3), retry("stalled", Delivery::Rejected));
    assert_eq!(outbox.retries(at(302)), []);
    assert_eq!(outbox.retries(at(303)).len(), 1);
    outbox.on_receipt(at(303), retry("stalled", Delivery::Accepted));
    assert_eq!(outbox.deferred_recipients(), ["busy"]);

    let file = serde_json::to_vec(&outbox.stored(at(3), json!({}))).unwrap();
    let mut outbox = Outbox::new(Source::Qnetd, at(600), wall(at(600)), utc);
    outbox.restore(at(600), StoredAlarms::<Value>::from_text(&file).unwrap());
    for (mail, age) in [(first, "9 min 59 s"), (second, "9 min 57 s")] {
        let text = format!("The following was written {age} ago:\n{}", mail.text);
        let late = Mail { text, ..mail };
        assert_eq!(outbox.retries(at(600)), [("busy".to_owned(), late)]);
        outbox.on_receipt(at(600), retry("busy", Delivery::Accepted));
    }
    assert!(outbox.deferred_recipients().is_empty());
}

#[test]
fn restart_time_follows_corrected_clock() {
    let at = |seconds: u64| Time::from_millis(seconds * 1_000);
    let behind = Moment(wall(at(0)).0 - 3_000_000);
    let mut outbox = Outbox::new(Source::Qnetd, at(0), behind, utc);
    outbox.poll(at(0), behind, no_troubles);
    outbox.on_delivery(at(0), Delivery::Accepted);
    let event = EventKind::UnplannedRestart.into();
    outbox.note(at(0), &Record::new(Source::Qnetd, 1, behind.0, event));
    let Some(Errand::Send(mail)) = outbox.poll(at(30), wall(at(30)), no_troubles) else {
        panic!("no mail is due");
    };
    assert!(
        mail.text.starts_with("2027-01-15 08:00:00 UTC: "),
        "{mail:?}"
    );
}

#[test]
fn crash_loop_is_mailed_less_and_less_often() {
    let mut world = World::healthy();
    for _ in 0..DAY / 120 {
        world.is_off[N1] = true;
        world.start(N1);
        world.run(120);
    }
    assert_eq!(world.mailboxes[N1].mails.len(), 9);
}

#[test]
fn clean_boot_and_short_outage_send_nothing() {
    let mut world = World::healthy();
    for host in [N1, N2, ARBITER] {
        world.shut_down(host);
    }
    for host in [ARBITER, N1, N2] {
        world.start(host);
        world.run(40);
    }
    world.flap(&[N1, N2, RING], 5, 600);
    assert_eq!(world.mails(), NONE);
}

#[test]
fn lost_clusters_share_their_mails() {
    for clusters in [41, 5_000] {
        let (mut health, mut mailbox) = (ClusterHealth::default(), Mailbox::new(Source::Qnetd));
        for second in 0..300 {
            // The clusters appear, vanish and return, each time within 12 s.
            let (now, is_gone) = (at(second), second / 100 == 1);
            let has_changed = |number: u64| number % 12 <= second % 100;
            for number in (0..clusters).filter(|number| number % 12 == second % 100) {
                let cluster = Some(ClusterName::new(number.to_string()));
                let kind = if is_gone {
                    EventKind::ClusterGone
                } else {
                    APPEARED
                };
                health.note(
                    now,
                    &Event {
                        cluster,
                        ..kind.into()
                    },
                );
            }
            let report_of = |name: &ClusterName| {
                let was_gone = second / 100 == 2;
                let has_changed = has_changed(name.to_string().parse().unwrap());
                let is_gone = if has_changed { is_gone } else { was_gone };
                (!is_gone).then(|| HEALTHY_CLUSTER.clone())
            };
            while health.next_deadline().is_some_and(|at| at <= now) {
                if let Some(event) = health.check_next(now, report_of) {
                    mailbox.note(now, event);
                }
            }
            mailbox.send(now, &|| health.troubles(now, report_of));
        }
        let [alarm, all_clear] = &mailbox.mails[..] else {
            panic!("{} mails", mailbox.mails.len())
        };
        assert!(
            alarm
                .subject
                .starts_with(&format!("{clusters} clusters lost at once"))
        );
        assert_eq!(records(alarm)[0]["problems"], json!(["cluster-lost"]));
        assert_eq!(records(all_clear)[0]["new"], "ok");
        // Linux limits an environment variable to 128 KiB.
        assert!(alarm.text.len() < 100_000);
    }
}

#[test]
fn account_replaces_the_times_of_an_all_clear() {
    let mut world = World::healthy();
    world.flap(&[N2], 60, 60);
    let mut mail = world.mailboxes[N2].mails.pop().unwrap();
    assert!(mail.text.starts_with("The problem began at"), "{mail:?}");
    mail.add_account(&mail.cleared[0].clone(), "The account.");
    assert!(mail.text.starts_with("Cluster K is ok"), "{mail:?}");
    assert!(mail.text.ends_with("\n\nThe account."), "{mail:?}");
}

#[test]
fn reminder_follows_after_a_day_and_then_weekly() {
    let mut world = World::healthy();
    world.shut_down(N1);
    world.run(890);
    assert_eq!(world.mails(), NONE);
    let expect_age = |world: &World, age: &str| {
        for host in [N2, ARBITER] {
            let text = &world.mailboxes[host].mails[0].text;
            let start = format!("The problem began at 2027-01-15 08:01:01 UTC ({age} ");
            assert!(text.starts_with(&start), "{text}");
        }
    };
    for (days, age) in [(1, "15 min"), (7, "24 h")] {
        world.run(120);
        expect_age(&world, age);
        assert_eq!(world.mails(), ["", STOPPED, STOPPED]);
        world.start(N2);
        world.run(days * DAY - 120);
        assert_eq!(world.mails(), NONE);
    }
    world.run(120);
    expect_age(&world, "8 days");
    assert_eq!(world.mails(), ["", STOPPED, STOPPED]);
    assert_eq!(world.events.map(|events| events.len()), [0, 1, 1]);
}

/// Returns the first line of each mail of a host, without the date.
fn times(world: &World, host: usize) -> Vec<String> {
    let mails = world.mailboxes[host].mails.iter();
    let lines = mails.map(|mail| mail.text.lines().next().unwrap());
    lines.map(|it| it.replace("2027-01-15 ", "")).collect()
}

#[test]
fn each_problem_has_its_own_start() {
    let mut world = World::healthy();
    world.is_off[N1] = true;
    world.run(600);
    world.flap(&[N2], 60, 0);
    assert_eq!(
        times(&world, N2),
        [
            "The problem began at 08:01:08 UTC (10 s ago).",
            "The oldest open problem began at 08:01:08 UTC (10 min 5 s ago), and the newest at \
             08:11:13 UTC (0 s ago)."
        ]
    );
}

#[test]
fn dead_node_outlasts_the_loss_of_its_cluster() {
    let mut world = World::healthy();
    world.is_off[N2] = true;
    world.run(60);
    world.flap(&[N1], 120, 120);
    let last = times(&world, ARBITER).pop().unwrap();
    assert!(
        last.ends_with("ago).") && !last.contains("lasted"),
        "{last}"
    );
}

#[test]
fn all_clear_gives_the_length_despite_a_restart() {
    let mut world = World::healthy();
    world.flap(&[N2], 300, 0);
    world.is_cut[N2] = true;
    world.start(N2);
    world.flap(&[N2], 300, 60);
    assert_eq!(
        times(&world, N2),
        [
            "The problem began at 08:01:13 UTC (10 s ago).",
            "The problem began at 08:01:13 UTC and lasted 9 min 51 s, until 08:11:04 UTC."
        ]
    );

    world.mails();
    world.run(3_600);
    world.flap(&[N2], 60, 60);
    assert_eq!(
        times(&world, N2)[1],
        "The problem began at 09:12:13 UTC and lasted 51 s, until 09:13:04 UTC."
    );
}

#[test]
fn start_stored_by_rc10_is_kept() {
    let mut world = World::healthy();
    world.is_off[N2] = true;
    world.run(60);
    world.shut_down(N1);
    world.mails();
    let file = &mut world.mailboxes[N1].file;
    let mut stored: Value = serde_json::from_slice(file).unwrap();
    let topic = stored["outbox"]["topics"]["K"].as_object_mut().unwrap();
    topic.remove("outages").unwrap();
    topic.insert("began_by".to_owned(), json!(1_800_000_000_000_u64));
    *file = serde_json::to_vec(&stored).unwrap();
    world.start(N1);
    world.run(600);
    world.start(N2);
    world.run(60);
    assert_eq!(
        times(&world, N1),
        ["The problem began at 08:00:00 UTC and lasted 12 min 3 s, until 08:12:03 UTC."]
    );
}

#[test]
fn certificate_warning_is_paced_like_a_reminder() {
    let mut mailbox = Mailbox::new(Source::Qdevice);
    let warning = EventKind::CertificateExpiring {
        subject: "CN=K".to_owned(),
        not_after: 1_800_000_000 + 20 * 86_400,
    };
    let mut mailed = Vec::new();
    for day in 0..21 {
        mailbox.note(at(day * DAY), warning.clone().into());
        mailbox.send(at(day * DAY), &no_troubles);
        mailed.extend(mailbox.mails.pop().map(|_| day));
    }
    assert_eq!(mailed, [0, 1, 8, 15, 20]);
}

#[test]
fn rejection_needs_a_missing_node() {
    let mut world = World::healthy();
    world.reject(N1, "tls-failed", 5);
    assert_eq!(world.mails(), NONE);
    world.is_cut = [true, true, false];
    world.run(60);
    world.reject(N1, "tls-failed", 2);
    assert_eq!(world.mails()[ARBITER], "gone cluster-lost");
    world.reject(N1, "tls-failed", 1);
    assert_eq!(last_record(&world, ARBITER)["reason"], "client-rejected");
    assert!(world.server.lost(world.now(), world.wall())[0].rejected);
    world.is_cut = [false; 3];
    world.run(60);
    assert_eq!(
        world.mails()[ARBITER],
        "gone client-rejected cluster-lost | ok"
    );
}

#[test]
fn removal_of_the_device_closes_its_alarm() {
    let (mut health, mut report) = (NodeHealth::default(), node_report(N1));
    let mut mailbox = Mailbox::new(Source::Qdevice);
    report.membership = vec![NodeId(1)];
    health.update(at(0), &report);
    mailbox.note(
        at(120),
        of_cluster(health.update(at(120), &report).unwrap()),
    );
    mailbox.send(at(120), &|| troubles(at(120), &health, &report));
    mailbox.note(at(121), of_cluster(health.retire()));
    for now in [at(121), at(2 * DAY)] {
        mailbox.send(now, &|| troubles(now, &health, &report));
    }
    let reasons: Vec<_> = mailbox
        .mails
        .iter()
        .flat_map(records)
        .map(|record| record["reason"].clone())
        .collect();
    assert_eq!(reasons, ["node-missing", "removed"]);
    assert_eq!(json!(health.stored())["open"], Value::Null);
}

#[test]
fn rejection_ends_although_a_node_stays_down() {
    for reconnects in [true, false] {
        let mut world = World::healthy();
        world.shut_down(N2);
        world.run(20);
        world.is_cut[N1] = true;
        world.reject(N1, "revoked", 5);
        assert_eq!(last_record(&world, ARBITER)["reason"], "client-rejected");
        world.is_cut[N1] = !reconnects;
        world.run(330);
        let remaining = if reconnects {
            "node-stopped"
        } else {
            "cluster-lost"
        };
        assert_eq!(last_record(&world, ARBITER)["problems"], json!([remaining]));
    }
}

#[test]
fn rejection_outlasts_return_of_other_node() {
    let mut world = World::healthy();
    world.is_cut = [true, true, false];
    world.run(60);
    world.reject(N2, "tls-failed", 3);
    let is_open = |world: &World| {
        let record = last_record(world, ARBITER);
        let problems = record["problems"].as_array().unwrap();
        problems.contains(&json!("client-rejected"))
    };
    world.is_cut[N1] = false;
    world.run(200);
    assert!(is_open(&world));
    world.run(200);
    assert!(!is_open(&world));
}

#[test]
fn node_that_is_off_is_not_called_rejected() {
    let mut world = World::healthy();
    world.is_off[N2] = true;
    world.run(30);
    world.reject(N2, "tls-failed", 5);
    assert_eq!(world.mails()[ARBITER], MISSING);
}

#[test]
fn clean_stop_does_not_hide_a_death() {
    let mut world = World::healthy();
    world.is_off[N1] = true;
    world.run(15);
    world.shut_down(N2);
    world.run(45);
    assert_eq!(world.mails()[ARBITER], "gone cluster-lost");
}

#[test]
fn return_during_a_silence_is_mailed_afterwards() {
    let mut world = World::healthy();
    world.flap(&[N2], 60, 0);
    world.mails();
    set_servers(&mut world, Delivery::Disabled);
    world.run(60);
    world.flap(&[N2], 60, 0);
    world.is_cut[N2] = true;
    set_servers(&mut world, Delivery::Accepted);
    world.run(60);
    assert_eq!(world.mails()[N2], "degraded arbiter-lost");
}

#[test]
fn failure_during_planned_work_mentions_the_stop() {
    let mut world = World::healthy();
    world.shut_down(ARBITER);
    world.run(100);
    world.is_off[N2] = true;
    world.run(10);
    let [mail] = &world.mailboxes[N1].mails[..] else {
        panic!("{:?}", world.mails())
    };
    assert_eq!(mail.subject, "cluster K: n1 has no quorum (inquorate)");
    assert!(mail.text.contains("(it closed the connection)"), "{mail:?}");
}

#[test]
fn stopped_arbiter_stays_planned_across_a_reboot() {
    let mut world = World::healthy();
    world.shut_down(ARBITER);
    world.run(100);
    world.start(N1);
    world.run(700);
    assert_eq!(world.mails(), NONE);
    world.run(300);
    assert_eq!(world.mails()[N2], "degraded arbiter-lost");
}

#[test]
fn boot_sends_no_reminder_before_it_has_looked() {
    let mut world = World::healthy();
    world.is_off[N2] = true;
    world.run(60);
    world.mails();
    world.shut_down(N1);
    world.shut_down(ARBITER);
    world.run(2 * DAY);
    for host in [N1, ARBITER, N2] {
        world.start(host);
        world.run(2);
    }
    world.run(60);
    assert_eq!(world.mails(), ["ok", RESTART, "ok"]);
}

#[test]
fn no_all_clear_is_sent_into_a_new_split() {
    let mut world = World::healthy();
    world.ring_timeout = 1;
    world.flap(&[N2], 40, 18);
    assert_eq!(
        world.subjects()[ARBITER].rsplit(" | ").next(),
        Some("all clear")
    );
    world.flap(&[RING], 40, 0);
    assert_eq!(
        world.mails()[ARBITER],
        "degraded node-apart | degraded no-vote"
    );
}

#[test]
fn problem_from_an_older_release_gets_reminders() {
    let mut world = World::healthy();
    world.is_off[N2] = true;
    world.run(60);
    world.is_off[N1] = true;
    world.mails();
    world.mailboxes[N1].file = br#"{"version":1,"cluster":"K","node":1,
        "open":{"level":"degraded","problems":[[{"node-missing":2},"lasting"]]}}"#
        .to_vec();
    world.start(N1);
    world.run(DAY + 60);
    let subjects = world.mailboxes[N1].mails.iter().map(|mail| &mail.subject);
    let down = "cluster K: n2 is down or cut off (degraded)";
    assert!(subjects.eq([down, &format!("reminder: {down}")]));
}

#[test]
fn nothing_is_kept_without_a_mail_hook() {
    let mut world = World::healthy();
    set_servers(&mut world, Delivery::Disabled);
    world.start(ARBITER);
    world.is_off = [true, true, false];
    world.run(200);
    let file: Value = serde_json::from_slice(&world.mailboxes[ARBITER].file).unwrap();
    assert_eq!(file["others"][0]["open"]["level"], "gone");
    assert_eq!(file["outbox"]["topics"], json!({}));
    assert_eq!(file["outbox"]["next_mail"], 0);
}

#[test]
fn times_in_a_damaged_file_cause_no_busy_loop() {
    for time in [0, u64::MAX] {
        let mut world = World::healthy();
        world.is_off[N2] = true;
        world.run(60);
        world.is_off[ARBITER] = true;
        let file = &mut world.mailboxes[ARBITER].file;
        let mut stored: Value = serde_json::from_slice(file).unwrap();
        stored["outbox"]["saved_at"] = json!(time);
        stored["outbox"]["topics"]["K"]["remind_at"] = json!(time);
        stored["outbox"]["next_mail"] = json!(time);
        *file = serde_json::to_vec(&stored).unwrap();
        world.start(ARBITER);
        world.run(600);
        assert!(
            world.mailboxes[ARBITER].mails.len() <= 3,
            "{:?}",
            world.mails()
        );
    }
}
