//! The mails of n1, n2 and the arbiter, judged by the codes in their JSON.

use super::mailbox::{Mailbox, records};
use super::world::{ARBITER, N1, N2, RING, World, node_report};
use crate::base::{ClusterName, NodeId, NodeName, Time};
use crate::events::{Delivery, Event, EventKind, NodeHealth, Record, Source};
use crate::report::{ConfiguredNode, ConnectionState};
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

fn last_record(world: &World, host: usize) -> Value {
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
    assert!(world.mailboxes[N2].mails[0].subject.contains(&alarm));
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
    let (mut health, mut mailbox) = (NodeHealth::default(), Mailbox::default());
    health.update(at(0), &report);
    let event = health.update(at(120), &report).unwrap();
    assert!(
        Record::new(Source::Qdevice, 1, 1, event.clone())
            .json()
            .len()
            > 998
    );
    mailbox.note(at(120), Source::Qdevice, event.clone());
    mailbox.step(at(120), None);
    assert!(mailbox.mails[0].records[0].len() <= 998);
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
    world.run(300);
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
        world.run(300);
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
    let mut world = World::healthy();
    world.flap(&[N1, N2], 60, 60);
    for clusters in [41, 5_000] {
        let mut mailbox = Mailbox::default();
        for (start, event) in [0, 100].into_iter().zip(&world.events[ARBITER]) {
            for second in 0..100 {
                for number in (0..clusters).filter(|number| number % 12 == second) {
                    let cluster = Some(ClusterName::new(number.to_string()));
                    mailbox.note(
                        at(start + second),
                        Source::Qnetd,
                        Event {
                            cluster,
                            ..event.clone()
                        },
                    );
                }
                mailbox.step(at(start + second), None);
            }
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
fn paced_flapping_hides_no_quorum_loss() {
    let mut world = World::healthy();
    for _ in 0..20 {
        world.flap(&[N2], 35, 175);
    }
    assert!(world.events[N2].len() >= 39);
    assert_eq!(
        world.mails()[N2],
        ["degraded arbiter-lost"; 3].join(" | ok | ")
    );
    world.flap(&[RING], 8, 0);
    assert_eq!(world.mails()[N2], "inquorate no-quorum node-missing");
}

#[test]
fn recurring_problem_that_stays_is_mailed() {
    let mut world = World::healthy();
    for _ in 0..5 {
        world.flap(&[N2], 35, 175);
    }
    world.mails();
    world.flap(&[N2], 400, 0);
    assert_eq!(world.mails()[N2], "degraded arbiter-lost");
}

#[test]
fn reminder_follows_after_a_day_and_then_weekly() {
    let mut world = World::healthy();
    world.shut_down(N1);
    for days in [1, 7] {
        world.run(120);
        assert_eq!(world.mails(), ["", STOPPED, STOPPED]);
        world.start(N2);
        world.run(days * DAY - 120);
        assert_eq!(world.mails(), NONE);
    }
    world.run(120);
    assert_eq!(world.mails(), ["", STOPPED, STOPPED]);
    assert_eq!(world.events.map(|events| events.len()), [0, 1, 1]);
}

#[test]
fn certificate_warning_is_paced_like_a_reminder() {
    let mut mailbox = Mailbox::default();
    let warning = EventKind::CertificateExpiring {
        subject: "CN=K".to_owned(),
        not_after: 1_800_000_000 + 20 * 86_400,
    };
    let mut mailed = Vec::new();
    for day in 0..21 {
        mailbox.note(at(day * DAY), Source::Qdevice, warning.clone().into());
        mailbox.step(at(day * DAY), None);
        mailed.extend(mailbox.mails.pop().map(|_| day));
    }
    assert_eq!(mailed, [0, 1, 8, 15, 20]);
}

#[test]
fn rejection_needs_a_missing_node() {
    let reject = |world: &mut World, times| {
        for _ in 0..times {
            world.note(
                N1,
                EventKind::ClientRejected {
                    address: "a".into(),
                },
                Some("tls-failed"),
            );
            world.run(30);
        }
    };
    let mut world = World::healthy();
    reject(&mut world, 5);
    assert_eq!(world.mails(), NONE);
    world.is_cut = [true, true, false];
    world.run(60);
    reject(&mut world, 2);
    assert_eq!(world.mails()[ARBITER], "gone cluster-lost");
    reject(&mut world, 1);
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
    let (mut health, mut mailbox, mut report) =
        (NodeHealth::default(), Mailbox::default(), node_report(N1));
    report.membership = vec![NodeId(1)];
    health.update(at(0), &report);
    for event in [health.update(at(120), &report).unwrap(), health.retire()] {
        mailbox.note(at(120), Source::Qdevice, event);
        mailbox.step(at(120), None);
    }
    mailbox.step(at(121), None);
    mailbox.step(at(2 * DAY), None);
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
        for _ in 0..5 {
            world.note(
                N1,
                EventKind::ClientRejected {
                    address: "a".into(),
                },
                Some("revoked"),
            );
            world.run(30);
        }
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
fn repeat_is_mailed_after_another_all_clear() {
    let mut world = World::healthy();
    for _ in 0..3 {
        world.flap(&[RING], 30, 400);
    }
    world.flap(&[N2], 40, 40);
    assert_eq!(last_record(&world, N2)["new"], "ok");
    world.flap(&[RING], 8, 0);
    assert_eq!(last_record(&world, N2)["new"], "inquorate");
}

#[test]
fn end_of_a_recurring_problem_is_named() {
    let mut world = World::healthy();
    for _ in 0..3 {
        world.flap(&[N2], 35, 175);
    }
    world.shut_down(N1);
    world.run(600);
    let recurring = world.events[N2][0].summary.as_ref().unwrap();
    let [.., shutdown, end] = &world.mailboxes[N2].mails[..] else {
        panic!("too few mails")
    };
    assert!(
        shutdown.text.contains(&format!("3 times: {recurring}")),
        "{shutdown:?}"
    );
    assert!(end.subject.contains(recurring), "{end:?}");
}
