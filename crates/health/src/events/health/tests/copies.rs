//! The arbiter's alarm about a refused copy of a cluster, beside the rejections of other clients.

use super::mail::last_record;
use super::sight::{ARBITER, N2};
use super::world::World;
use crate::judgement::COPY_FIX;
use libqdevice::base::RejectReason;
use libqdevice::report::{ClusterAddresses, RefusedCopy};
use serde_json::json;

fn refuse_copy(world: &mut World) {
    let at = |host: &str| ClusterAddresses {
        hosts: [host.to_owned()].into(),
        ..ClusterAddresses::default()
    };
    world.copy = Some(RefusedCopy {
        connected: at("192.0.2.1"),
        refused: at("192.0.2.51"),
    });
    world.reject(N2, RejectReason::Refused.word(), 5);
}

#[test]
fn copy_raises_alarm_after_other_rejections() {
    let mut world = World::healthy();
    world.reject(N2, RejectReason::TlsFailed.word(), 5);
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
    assert_eq!(
        last_record(&world, ARBITER)["problems"],
        json!(["name-shared"])
    );
    world.is_cut[N2] = true;
    world.reject(N2, RejectReason::Revoked.word(), 5);
    let expected = json!(["client-rejected", "name-shared", "node-apart"]);
    assert_eq!(last_record(&world, ARBITER)["problems"], expected);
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

#[test]
fn mail_about_a_large_copy_ends_with_its_fix() {
    let addresses = |network: u32, count: u32| {
        let address = |node| format!("2001:db8:{network}:1111:2222:3333:4444:{node}");
        (10..10 + count).map(address).collect()
    };
    let mut world = World::healthy();
    world.copy = Some(RefusedCopy {
        connected: ClusterAddresses {
            hosts: addresses(1, 32),
            ..ClusterAddresses::default()
        },
        refused: ClusterAddresses {
            hosts: addresses(2, 1),
            local: addresses(3, 32),
        },
    });
    world.reject(N2, RejectReason::Refused.word(), 5);
    let text = &world.mailboxes[ARBITER].mails[0].text;
    assert_eq!(text.matches("2001:db8:").count(), 6, "{text}");
    for words in [
        ":12 and 29 more are",
        ":11 and 30 more) are",
        &COPY_FIX[1..],
    ] {
        assert!(text.contains(words), "{text}");
    }
}
