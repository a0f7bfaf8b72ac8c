//! `join` on a cluster that has `tls: off` or `tls: on`.

use super::{joined, whole};
use crate::setup::plan::plan;
use crate::setup::step::Step;
use crate::setup::tests::join;
use crate::setup::tests::world::World;
use crate::setup::wish::{Join, Wish};
use crate::site::{ConfFile, Process, Site};
use libqdevice::base::{Algorithm, NodeId, TlsSupport};
use libqdevice::report::{
    ConnectionState, DeviceReport, FailureCause, FailureKind, LinkFailure, Moment,
};
use qdevice_health::remedy::Remedy;

const TLS: &str = "quorum.device.net.tls";

/// Returns two working nodes with this value of `tls`.
fn with_tls(value: &str) -> World {
    let mut world = joined(2, Algorithm::FfSplit);
    for node in &mut world.nodes {
        node.file.apply(&Remedy::Set(TLS, value.to_owned()));
        node.loaded = Some(node.file.clone());
    }
    world
}

fn with_token() -> Join {
    let Wish::Join(join) = join("a", Algorithm::FfSplit) else {
        unreachable!()
    };
    join
}

fn report_of(site: &mut Site) -> &mut DeviceReport {
    let Process::Running(report) = &mut site.daemon.process else {
        unreachable!()
    };
    report
}

fn refuse_daemon(site: &mut Site, cause: FailureCause) {
    report_of(site).reaching.clear();
    let link = &mut report_of(site).link;
    link.state = ConnectionState::Disconnected;
    link.last_failure = Some(LinkFailure {
        at_ms: Moment(1),
        text: String::new(),
        kind: FailureKind::Other,
        cause: Some(cause),
    });
}

fn steps_at(world: &World, site: &Site, join: Join) -> Result<Vec<Step>, String> {
    let wish = Wish::Join(join);
    let plan = plan(site, &wish, &world.answers(0, site, &wish));
    plan.map(|it| it.steps).map_err(|it| it.to_string())
}

#[test]
fn token_turns_tls_on_without_a_question() {
    let mut world = with_tls("off");
    let run = whole(&mut world, 0, &Wish::Join(with_token())).unwrap();
    assert_eq!(world.nodes[0].file.text(TLS).unwrap(), "required");
    assert_eq!(run.steps[1..], [Step::Load, Step::RestartDaemon]);
    assert_eq!(run.questions + &run.warnings, "");
}

#[test]
fn keeps_tls_on_and_keeps_off_without_token() {
    for (value, join) in [("on", with_token()), ("off", Join::default())] {
        let run = whole(&mut with_tls(value), 0, &Wish::Join(join)).unwrap();
        assert_eq!(run.steps, []);
    }
}

/// Another node has changed the file that all nodes of Proxmox VE share.
#[test]
fn restarts_daemon_that_still_has_tls_off() {
    let world = with_tls("required");
    let mut site = world.site(0);
    site.conf.as_mut().unwrap().as_mut().unwrap().file = ConfFile::Shared;
    report_of(&mut site).server.tls = TlsSupport::Unsupported;
    let steps = steps_at(&world, &site, with_token());
    assert_eq!(steps.unwrap(), [Step::RestartDaemon]);
}

#[test]
fn refuses_while_a_node_is_down() {
    let mut world = with_tls("off");
    world.nodes[1].switch_off();
    for take_over in [false, true] {
        let join = Join {
            take_over,
            ..with_token()
        };
        let refusal = steps_at(&world, &world.site(0), join).unwrap_err();
        assert!(refusal.contains("must be up to turn on TLS"), "{refusal}");
    }
}

#[test]
fn node_without_vote_can_take_over() {
    let mut world = with_tls("off");
    world.nodes[1].switch_off();
    world.nodes[0].daemon = None;
    let mut join = with_token();
    let refusal = steps_at(&world, &world.site(0), join.clone()).unwrap_err();
    assert!(refusal.contains("add --take-over"), "{refusal}");
    join.take_over = true;
    whole(&mut world, 0, &Wish::Join(join)).unwrap();
    assert!(world.is_quorate(0, &[0], true));
}

#[test]
fn excluded_node_need_not_wait_for_others() {
    let mut world = with_tls("off");
    world.nodes[1].switch_off();
    let mut site = world.site(0);
    refuse_daemon(&mut site, FailureCause::ArbiterRequiresTls);
    let steps = steps_at(&world, &site, with_token()).unwrap();
    assert!(steps.contains(&Step::RestartDaemon), "{steps:?}");
}

#[test]
fn refused_copy_does_not_displace_the_original() {
    let world = with_tls("off");
    for cause in [FailureCause::OtherAddresses, FailureCause::DuplicateNodeId] {
        let mut site = world.site(0);
        refuse_daemon(&mut site, cause);
        let refusal = steps_at(&world, &site, with_token()).unwrap_err();
        assert!(refusal.contains("Another cluster with this"), "{refusal}");
    }
}

#[test]
fn new_node_keeps_tls_off_like_its_peers() {
    let mut world = with_tls("off");
    world.nodes[0].switch_off();
    let mut site = world.site(0);
    site.daemon.has_voted = false;
    let mut join = with_token();
    join.terms.connected = vec![NodeId(2)];
    let wish = Wish::Join(join);
    let plan = plan(&site, &wish, &world.answers(0, &site, &wish)).unwrap();
    assert!(
        !format!("{:?}", plan.steps).contains(TLS),
        "{:?}",
        plan.steps
    );
    assert!(
        plan.notes.concat().contains("To turn on TLS"),
        "{:?}",
        plan.notes
    );
}

#[test]
fn stopped_node_does_not_displace_a_running_one() {
    let mut world = with_tls("off");
    world.nodes[0].switch_off();
    let mut join = with_token();
    steps_at(&world, &world.site(0), join.clone()).unwrap();
    join.terms.connected = vec![NodeId(2)];
    let refusal = steps_at(&world, &world.site(0), join).unwrap_err();
    assert!(refusal.contains("systemctl start corosync"), "{refusal}");
}

#[test]
fn refuses_to_lose_an_arbiter() {
    let world = with_tls("off");
    let (site, wish) = (world.site(0), Wish::Join(with_token()));
    let mut answers = world.answers(0, &site, &wish);
    let fault = "it does not use TLS".to_owned();
    answers.lost_at_restart.insert("a".to_owned(), fault);
    let refusal = plan(&site, &wish, &answers).unwrap_err().to_string();
    assert!(refusal.contains("could not use a,"), "{refusal}");
}

#[test]
fn new_node_follows_peers_that_use_tls() {
    let world = with_tls("off");
    let mut site = world.site(0);
    site.daemon.has_voted = false;
    let mut join = with_token();
    join.terms.connected = vec![NodeId(2)];
    join.terms.with_tls = true;
    let steps = steps_at(&world, &site, join).unwrap();
    assert!(format!("{steps:?}").contains(TLS), "{steps:?}");
}
