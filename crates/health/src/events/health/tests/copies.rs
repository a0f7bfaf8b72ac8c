//! The arbiter's alarm about a refused copy of a cluster, beside the rejections of other clients.

use super::mailbox::records;
use super::sight::{ARBITER, N2};
use super::world::World;
use crate::events::EventKind;
use libqdevice::base::RejectReason;
use libqdevice::report::{ClusterAddresses, RefusedCopy};
use serde_json::{Value, json};

/// Lets a client try for two and a half minutes.
fn reject(world: &mut World, reason: RejectReason) {
    for _ in 0..5 {
        let address = "a".into();
        world.note(
            N2,
            EventKind::ClientRejected { address },
            Some(reason.word()),
        );
        world.run(30);
    }
}

fn refuse_copy(world: &mut World) {
    let at = |host: &str| ClusterAddresses {
        hosts: [host.to_owned()].into(),
        ..ClusterAddresses::default()
    };
    world.copy = Some(RefusedCopy {
        connected: at("192.0.2.1"),
        refused: at("192.0.2.51"),
    });
    reject(world, RejectReason::Refused);
}

fn mailed_problems(world: &World) -> Value {
    let mail = world.mailboxes[ARBITER].mails.last().unwrap();
    records(mail)[0]["problems"].clone()
}

#[test]
fn copy_raises_alarm_after_other_rejections() {
    let mut world = World::healthy();
    reject(&mut world, RejectReason::TlsFailed);
    assert_eq!(world.mails(), [""; 3]);
    refuse_copy(&mut world);
    let text = &world.mailboxes[ARBITER].mails[0].text;
    assert!(text.contains("192.0.2.51"), "{text}");
    assert_eq!(world.mails(), ["", "", "degraded name-shared"]);
}

#[test]
fn copy_does_not_hide_a_revoked_node() {
    let mut world = World::healthy();
    refuse_copy(&mut world);
    assert_eq!(mailed_problems(&world), json!(["name-shared"]));
    world.is_cut[N2] = true;
    reject(&mut world, RejectReason::Revoked);
    let expected = json!(["client-rejected", "name-shared", "node-apart"]);
    assert_eq!(mailed_problems(&world), expected);
}

#[test]
fn alarm_ends_when_the_copy_has_stopped() {
    let mut world = World::healthy();
    refuse_copy(&mut world);
    world.mails();
    world.copy = None;
    world.run(400);
    assert_eq!(world.mails(), ["", "", "ok"]);
}
