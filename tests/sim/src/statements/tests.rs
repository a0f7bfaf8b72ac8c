//! Pairs of cases on both sides of the bounds of the facts.

use super::claim::{Allowance, Channel, Claim, Setting, Speaker};
use super::phrases;
use super::sentence::Named;
use super::tap::Tap;
use super::truth::{Daemon, History, Truth};
use crate::flaw::Flaw;
use crate::namesake::Namesake;
use crate::plan::{Fault, FaultKind, Plan};
use crate::world::World;
use libqdevice::base::{Algorithm, RingId, Vote};
use libqdevice::client::{Event, Link};
use libqdevice::wire::{Message, VoteReply};

const NODE: Speaker = Speaker::Node(0);

/// Returns a cluster of two nodes that has had the vote for some seconds.
fn world() -> World {
    let plan = Plan::with_quiet_servers(1, Algorithm::FfSplit, 2, 1);
    let mut world = World::new(&plan, Flaw::None);
    world.tap = Some(Tap::default());
    while world.now < 20_000 {
        world.step(20_000);
    }
    world
}

fn truth(world: &World) -> Truth {
    Truth::of(world, world.tap.as_ref().unwrap())
}

/// Whether `status` may use a phrase about the first node and the first arbiter in this state.
fn holds(phrase: &str, speaker: Speaker, truth: &Truth) -> bool {
    let claim = phrases::all().into_iter().find(|it| it.phrase == phrase);
    is_true(claim.unwrap(), speaker, truth)
}

fn is_true(claim: Claim, speaker: Speaker, truth: &Truth) -> bool {
    let mut history = History::default();
    history.record(0, truth.clone());
    let setting = Setting {
        history: &history,
        allowance: Allowance::of(&Plan::with_outages(0)),
        now: 0,
        speaker,
        channel: Channel::Shown,
    };
    claim.holds(Named::default(), &setting)
}

#[test]
fn tls_switch_needs_both_settings() {
    let mut truth = truth(&world());
    for (with, without) in [(true, true), (true, false), (false, true)] {
        truth.arbiters[0].has_run_with_tls = with;
        truth.arbiters[0].has_run_without_tls = without;
        let phrase = "it has a new ca or has turned tls on or off";
        assert_eq!(holds(phrase, NODE, &truth), with && without);
    }
}

#[test]
fn only_displaced_node_may_blame_working_link() {
    let phrase = "start corosync-qnetd on {a} or repair";
    let mut truth = truth(&world());
    truth.nodes[0].paths[0].lacks_certificate = true;
    assert!(!holds(phrase, NODE, &truth));
    truth.nodes[0].paths[0].is_being_displaced = true;
    assert!(holds(phrase, NODE, &truth));
}

#[test]
fn refusal_needs_a_route_and_an_arbiter() {
    let phrase = "{n} cannot use {a} because";
    let mut truth = truth(&world());
    truth.nodes[0].paths[0].lacks_certificate = true;
    truth.nodes[0].paths[0].is_open = false;
    assert!(holds(phrase, NODE, &truth));
    let mut stopped = truth.clone();
    stopped.arbiters[0].daemon = Daemon::Stopped;
    assert!(!holds(phrase, NODE, &stopped));
    truth.nodes[0].paths[0].has_route = false;
    assert!(!holds(phrase, NODE, &truth));
}

#[test]
fn namesake_is_a_reason_for_five_minutes() {
    let mut world = world();
    world.plan.faults = vec![Fault {
        at: 30_000,
        duration: 10_000,
        kind: FaultKind::Namesake(Namesake {
            is_copy: true,
            ..Namesake::plain(0, Algorithm::FfSplit)
        }),
    }];
    for (now, expected) in [(29_999, false), (339_999, true), (340_000, false)] {
        world.now = now;
        let phrase = "the client is not recognised as a node";
        assert_eq!(holds(phrase, Speaker::Arbiter(0), &truth(&world)), expected);
    }
}

#[test]
fn only_namesake_with_certificate_is_a_problem() {
    for is_copy in [false, true] {
        let mut world = world();
        world.plan.faults = vec![Fault {
            at: 0,
            duration: u64::MAX,
            kind: FaultKind::Namesake(Namesake {
                is_copy,
                ..Namesake::plain(0, Algorithm::FfSplit)
            }),
        }];
        let phrase = "is refusing a second cluster";
        assert_eq!(holds(phrase, Speaker::Arbiter(0), &truth(&world)), is_copy);
    }
}

#[test]
fn denial_ends_when_daemon_hears_of_next_ring() {
    let phrase = "was denied the vote by {a}";
    let mut world = world();
    let current = world.tap.as_ref().unwrap().rings[&0];
    let earlier = RingId { seq: 0, ..current };
    let nack = Message::VoteInfo(VoteReply {
        seq: Some(1),
        vote: Some(Vote::Nack),
        ring: Some(earlier),
        server_id: None,
    });
    let watch = world.nodes[0].device.watches.get_mut(&0).unwrap();
    watch.observe(&Event::Link(Link::Received(Ok(nack))));
    assert!(!holds(phrase, NODE, &truth(&world)));
    world.tap.as_mut().unwrap().rings.insert(0, earlier);
    assert!(holds(phrase, NODE, &truth(&world)));
}

#[test]
fn own_network_is_suspect_only_without_any_reply() {
    let mut claims = super::advice::claims().into_iter();
    let claim = claims.find(|it| it.phrase == "check this node's network first");
    let claim = claim.unwrap();
    let mut truth = truth(&world());
    truth.arbiters[0].daemon = Daemon::Stalled;
    assert!(!is_true(claim, NODE, &truth));
    truth.nodes[1].is_up = false;
    assert!(is_true(claim, NODE, &truth));
    truth.arbiters[0].daemon = Daemon::Stopped;
    assert!(!is_true(claim, NODE, &truth));
}
