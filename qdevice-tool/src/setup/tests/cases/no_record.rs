//! Nodes without a stored agreement on their arbiters.

use super::{joined, judge, set, whole};
use crate::setup::plan::plan;
use crate::setup::step::Step;
use crate::setup::tests::world::World;
use crate::setup::tests::{join, run};
use crate::setup::wait::{State, nodes_to_join, own_health, state_of_daemon};
use crate::setup::wish::{Address, Join, Wish};
use crate::site::{Process, Site, TWO_NODE};
use libqdevice::base::{Algorithm, NodeId, Vote};
use libqdevice::report::{ApartNode, AwaitedFor, AwaitedNode, Moment};

fn without_records() -> World {
    World {
        has_records: false,
        ..joined(2, Algorithm::FfSplit)
    }
}

#[test]
fn change_without_agreement_waits() {
    let take_over = Wish::Join(Join {
        arbiter: Some(Address::new("other", 5403)),
        take_over: true,
        ..Join::default()
    });
    let other_ca = join("other", Algorithm::FfSplit);
    for wish in [other_ca, take_over, set("copy")] {
        for has_agreement in [false, true] {
            let mut world = joined(2, Algorithm::FfSplit);
            world.has_agreements = has_agreement;
            let run = whole(&mut world, 0, &wish).unwrap();
            assert_eq!(run.steps.iter().any(Step::begins_wait), !has_agreement);
        }
    }
}

#[test]
fn take_over_ends_the_wait_of_a_change() {
    let mut world = joined(2, Algorithm::FfSplit);
    world.nodes[1].switch_off();
    world.arbiters.remove("a");
    let Wish::SetArbiters(mut wish) = set("copy") else {
        unreachable!()
    };
    for take_over in [false, false, true] {
        wish.take_over = take_over;
        let run = whole(&mut world, 0, &Wish::SetArbiters(wish.clone())).unwrap();
        assert_eq!(world.can_vote(0), take_over);
        assert!(!take_over || run.questions.is_empty(), "{run:?}");
    }
}

/// An interrupted command may have left the marker beside a daemon that works.
#[test]
fn waiting_daemon_inherits_no_vote() {
    let mut world = joined(2, Algorithm::FfSplit);
    world.nodes[1].switch_off();
    for (has_agreement, has_marker) in [(true, true), (false, false), (false, true)] {
        let mut site = world.site(0);
        site.daemon.has_agreement = has_agreement;
        site.daemon.has_joining_file = has_marker;
        let asks = |site: &Site, step| judge(site, &[step]).unwrap().concat().contains("no quorum");
        assert_eq!(
            asks(&site, Step::RestartDaemon),
            has_marker && !has_agreement
        );
        // votequorum still counts the vote of a killed daemon.
        site.daemon.process = Process::Stopped;
        assert_eq!(asks(&site, Step::StartDaemon), has_marker && !has_agreement);
    }
}

#[test]
fn second_look_finds_an_unread_wait() {
    for (has_marker, has_worked) in [(true, false), (false, true)] {
        let mut site = joined(2, Algorithm::FfSplit).site(0);
        site.daemon.has_joining_file = has_marker;
        let failed = Step::first_without_effect(&[Step::HoldVoteBack, Step::StartDaemon], &site);
        assert_eq!(failed.is_none(), has_worked);
    }
}

#[test]
fn new_arbiter_waits_without_corosync() {
    // An editor may have written "a".
    for (host, has_records, waits) in [
        ("copy", false, true),
        ("a", false, true),
        ("copy", true, true),
        ("a", true, false),
    ] {
        let mut world = joined(2, Algorithm::FfSplit);
        world.has_records = has_records;
        world.nodes[0].switch_off();
        let run = whole(&mut world, 0, &set(host)).unwrap();
        assert_eq!(run.steps.iter().any(Step::begins_wait), waits);
    }
}

/// The daemon writes the file of its record even if it reaches no arbiter.
#[test]
fn stopped_daemon_needs_a_record() {
    for has_records in [false, true] {
        let mut world = joined(2, Algorithm::FfSplit);
        (world.has_records, world.nodes[0].daemon) = (has_records, None);
        let run = whole(&mut world, 0, &Wish::Join(Join::default())).unwrap();
        assert_eq!(run.steps.iter().any(Step::begins_wait), !has_records);
    }
}

#[test]
fn arbiter_of_an_editor_waits() {
    for wish in [
        Wish::Join(Join::default()),
        join("copy", Algorithm::FfSplit),
    ] {
        let mut world = without_records();
        world.nodes[1].switch_off();
        world.arbiters.remove("a");
        world.nodes[0].file.set_arbiters(&["copy".to_owned()], None);
        whole(&mut world, 0, &wish).unwrap();
        assert!(!world.can_vote(0));
    }
}

#[test]
fn starting_daemon_waits_before_enrolment() {
    let mut world = without_records();
    (world.nodes[0].ca, world.nodes[0].daemon) = (None, None);
    world.nodes[0].has_voted = false;
    let (mut site, wish) = (world.site(0), join("a", Algorithm::FfSplit));
    site.daemon.process = Process::Starting;
    let plan = plan(&site, &wish, &world.answers(0, &site, &wish)).unwrap();
    let is_first = matches!(plan.steps[..], [Step::HoldVoteBack, Step::Enrol { .. }, ..]);
    assert!(is_first, "{:?}", plan.steps);
}

#[test]
fn wait_comes_before_new_ca() {
    let mut world = without_records();
    world.arbiters.insert("a", 2);
    world.nodes[1].switch_off();
    let mut has_voted = false;
    let mut observe = |world: &World, _: &str| has_voted |= world.can_vote(0);
    let wish = join("a", Algorithm::FfSplit);
    run(&mut world, 0, &wish, usize::MAX, &mut observe).unwrap();
    assert!(!has_voted);
    assert_eq!(world.nodes[0].ca, Some(2));
    assert!(world.nodes[0].daemon.is_some());
}

#[test]
fn new_ca_without_agreement_stops_the_daemon() {
    for (has_agreement, has_certificates) in [(true, true), (false, true), (false, false)] {
        let mut world = joined(2, Algorithm::FfSplit);
        world.arbiters.insert("a", 2);
        world.nodes[0].ca = has_certificates.then_some(1);
        let (mut site, wish) = (world.site(0), join("a", Algorithm::FfSplit));
        site.daemon.has_agreement = has_agreement;
        let plan = plan(&site, &wish, &world.answers(0, &site, &wish)).unwrap();
        let waits = plan
            .steps
            .starts_with(&[Step::HoldChangeBack, Step::StopDaemon]);
        assert_eq!(waits, !has_agreement, "{:?}", plan.steps);
        assert_eq!(
            plan.steps.ends_with(&[Step::StartDaemon]),
            !has_agreement,
            "{:?}",
            plan.steps
        );
    }
}

#[test]
fn way_back_leaves_no_wait() {
    let mut world = without_records();
    run(&mut world, 0, &set("copy"), 2, &mut |_, _| {}).unwrap();
    assert!(world.nodes[0].has_unread_wait);
    whole(&mut world, 0, &set("a")).unwrap();
    world.nodes[1].switch_off();
    world.nodes[0].boot();
    assert!(world.can_vote(0));
}

#[test]
fn remove_gives_both_nodes_two_node() {
    let mut world = without_records();
    world.has_fence_devices = true;
    world.arbiters.remove("a");
    // The first step is the enrolment.
    let wish = join("other", Algorithm::FfSplit);
    run(&mut world, 0, &wish, 2, &mut |_, _| {}).unwrap();
    let node = &mut world.nodes[0];
    node.before_join = Some(node.file.clone());
    node.boot();
    for node in 0..2 {
        whole(&mut world, node, &Wish::Remove).unwrap();
        assert!(world.nodes[node].file.is_set(TWO_NODE), "node {node}");
    }
}

/// The take-over on the node with a record must not wait for the other one, which waits for its
/// vote.
#[test]
fn waiting_peer_is_not_behind() {
    for is_apart in [false, true] {
        let mut world = joined(3, Algorithm::Lms);
        world.nodes[1].is_joining = true;
        world.nodes[2].switch_off();
        let site = world.site(0);
        let node = site.node().unwrap().unwrap();
        let mut view = node.view().unwrap().clone();
        view.nodes[0].device = vec!["registered".to_owned(), "alive".to_owned()];
        let mut report = site.daemon.report().unwrap().clone();
        report.link.replaces_server = true;
        report.apart.extend(is_apart.then_some(ApartNode {
            node: NodeId(2),
            since_ms: Moment(0),
        }));
        let expected = if is_apart {
            State::Behind(vec![NodeId(2)])
        } else {
            State::NeedsTakeOver(vec![NodeId(3)])
        };
        assert_eq!(state_of_daemon(node, &view, &report), Some(expected));
    }
}

/// A restarted daemon resumes the vote of the earlier arbiter until it has met the new one.
#[test]
fn resumed_vote_is_not_that_of_new_arbiter() {
    let mut world = joined(2, Algorithm::FfSplit);
    world.nodes[1].switch_off();
    let site = world.site(0);
    let node = site.node().unwrap().unwrap();
    let view = node.view().unwrap();
    let mut report = site.daemon.report().unwrap().clone();
    report.link.replaces_server = true;
    report.cast.vote = Vote::Ack;
    assert_eq!(state_of_daemon(node, view, &report), Some(State::Voting));

    report.cast.vote = Vote::Nack;
    let expected = State::NeedsTakeOver(vec![NodeId(2)]);
    assert_eq!(state_of_daemon(node, view, &report), Some(expected));
}

#[test]
fn working_c_node_hides_no_own_fault() {
    for is_connected in [true, false] {
        let mut world = joined(2, Algorithm::FfSplit);
        world.nodes[0].ca = is_connected.then_some(1);
        let site = world.site(0);
        let node = site.node().unwrap().unwrap();
        let mut report = site.daemon.report().unwrap().clone();
        report.joining = Some(vec![AwaitedNode {
            node: NodeId(2),
            reason: AwaitedFor::Connection,
        }]);
        let named = nodes_to_join(node, node.view().unwrap(), &report);
        assert_eq!(named.is_empty(), !is_connected);
        let health = own_health(report, node.view().unwrap()).to_string();
        assert_eq!(health.contains("not connected"), !is_connected, "{health}");
    }
}

#[test]
fn join_undoes_a_failed_enrolment() {
    let mut world = without_records();
    world.arbiters.insert("a", 2);
    let first = run(
        &mut world,
        0,
        &join("a", Algorithm::FfSplit),
        2,
        &mut |_, _| {},
    )
    .unwrap();
    assert_eq!(first.steps, [Step::HoldChangeBack, Step::StopDaemon]);
    world.arbiters.insert("a", 1);
    whole(&mut world, 0, &Wish::Join(Join::default())).unwrap();
    assert!(world.can_vote(0));
}
