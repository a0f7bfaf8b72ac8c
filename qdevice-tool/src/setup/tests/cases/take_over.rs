//! Changes of the arbiters while a node is down.

use super::{joined, set, whole};
use crate::setup::judge::judge;
use crate::setup::plan::{check_lost, plan};
use crate::setup::step::Step;
use crate::setup::tests::world::World;
use crate::setup::tests::{cluster, join, run};
use crate::setup::wish::{Address, Host, Join, SetArbiters, Wish};
use libqdevice::base::Algorithm;

fn without_node_2() -> World {
    let mut world = joined(2, Algorithm::FfSplit);
    world.nodes[1].switch_off();
    world
}

fn taking_over(mut wish: Wish) -> Wish {
    if let Wish::Join(Join { take_over, .. }) | Wish::SetArbiters(SetArbiters { take_over, .. }) =
        &mut wish
    {
        *take_over = true;
    }
    wish
}

#[test]
fn take_over_needs_a_lost_arbiter() {
    for wish in [set("copy"), join("other", Algorithm::FfSplit)].map(taking_over) {
        let mut world = without_node_2();
        let refusal = whole(&mut world, 0, &wish).unwrap_err();
        assert!(refusal.contains("is still responding at a,"), "{refusal}");
        world.arbiters.remove("a");
        whole(&mut world, 0, &wish).unwrap();
        assert!(world.can_vote(0));
    }
}

/// The daemon has the new arbiter already, so only the record or the copy of the file names the
/// earlier one.
#[test]
fn second_run_finds_the_earlier_arbiter() {
    for has_records in [true, false] {
        let mut world = without_node_2();
        world.has_records = has_records;
        world.arbiters.remove("a");
        whole(&mut world, 0, &set("copy")).unwrap();
        world.arbiters.insert("a", 1);
        if has_records {
            world.nodes[0].before_join = None;
        }
        let refusal = whole(&mut world, 0, &taking_over(set("copy"))).unwrap_err();
        assert!(refusal.contains("is still responding at a,"), "{refusal}");
    }
}

/// With the new certificate, the daemon could no longer reach the agreed arbiter, and would take it
/// for lost.
#[test]
fn new_ca_does_not_hide_the_agreed_arbiter() {
    let mut world = without_node_2();
    world.has_agreements = true;
    let wish = taking_over(join("other", Algorithm::FfSplit));
    assert!(
        whole(&mut world, 0, &wish)
            .unwrap_err()
            .contains("is still responding")
    );
    // With the same CA, the agreed arbiter keeps counting.
    whole(&mut world, 0, &taking_over(set("copy"))).unwrap();
}

#[test]
fn minority_of_arbiters_is_lost() {
    let list = ["a", "b", "c"].map(|host| Address::new(host, 5403));
    assert!(check_lost(&list, |one| one.host == "a", "n2").is_ok());
    assert!(check_lost(&list, |one| one.host != "a", "n2").is_err());
}

#[test]
fn change_does_not_end_the_quorum_in_vain() {
    for (has_agreements, wish, is_refused) in [
        (false, set("copy"), true),
        (true, set("copy"), false),
        (false, join("other", Algorithm::FfSplit), true),
        (true, join("other", Algorithm::FfSplit), true),
    ] {
        let mut world = without_node_2();
        world.has_agreements = has_agreements;
        let refusal = whole(&mut world, 0, &wish).err();
        let is_named = refusal.map(|text| text.contains("would lose its quorum"));
        assert_eq!(is_named, is_refused.then_some(true), "{wish:?}");
    }
}

#[test]
fn survivor_refuses_to_load_device() {
    let joined = without_node_2().nodes.remove(0);
    let mut world = cluster(2, "two_node: 1\n", None);
    (world.nodes[0].file, world.nodes[0].ca) = (joined.file.clone(), joined.ca);
    world.nodes[1].switch_off();
    let wish = join("a", Algorithm::FfSplit);

    let refusal = whole(&mut world, 0, &wish).unwrap_err();
    assert!(refusal.contains("would lose its quorum"), "{refusal}");
    assert!(world.is_quorate(0, &[0], true));
    whole(&mut world, 0, &taking_over(wish)).unwrap();
    assert!(world.is_quorate(0, &[0], true));
}

#[test]
fn new_name_needs_no_wait() {
    for wish in [set("copy"), taking_over(set("copy"))] {
        let world = without_node_2();
        let site = world.site(0);
        let mut answers = world.answers(0, &site, &wish);
        let host = Host {
            is_new_name: true,
            ..Host::default()
        };
        answers.hosts.insert("copy".to_owned(), host);
        let plan = plan(&site, &wish, &answers).unwrap();
        let dangers = judge(&site, &answers, &plan.steps).unwrap();
        assert!(!plan.steps.iter().any(Step::begins_wait), "{plan:?}");
        // A C arbiter gives no lease, so the vote ends during the restart.
        assert!(
            plan.questions.is_empty() && dangers.questions.concat().contains("no quorum until")
        );
    }
}

#[test]
fn take_over_of_a_first_vote_asks_first() {
    let (mut world, wish) = (cluster(3, "", None), join("a", Algorithm::Lms));
    whole(&mut world, 0, &wish).unwrap();
    world.nodes[2].switch_off();
    let first = run(&mut world, 1, &taking_over(wish), 0, &mut |_, _| {}).unwrap();
    assert!(
        first.questions.contains("n3 must be powered off"),
        "{first:?}"
    );
}

#[test]
fn arbiter_of_a_token_is_ours() {
    let mut world = joined(2, Algorithm::FfSplit);
    world.nodes[0].file.set_arbiters(&["copy".to_owned()], None);
    let run = whole(&mut world, 0, &join("copy", Algorithm::FfSplit)).unwrap();
    assert_eq!(run.questions, "");
}
