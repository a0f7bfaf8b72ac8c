//! `--configure` of the certificate program.

use super::{joined, whole};
use crate::setup::plan::plan;
use crate::setup::step::Step;
use crate::setup::tests::cluster;
use crate::setup::tests::world::{SbdModel, World};
use crate::setup::wish::Wish;
use crate::site::TWO_NODE;
use corosync_net_certutil::{Rules, Terms};
use libqdevice::base::{Algorithm, NodeId, TieBreaker};

#[test]
fn configure_names_what_the_device_still_lacks() {
    let wish = Wish::Configure(vec!["a".to_owned()], 5403);
    for (world, warns) in [
        (cluster(2, "", None), true),
        (joined(2, Algorithm::FfSplit), false),
    ] {
        let site = world.site(0);
        let notes = plan(&site, &wish, &world.answers(0, &site, &wish))
            .unwrap()
            .notes
            .concat();
        assert_eq!(
            ["promptly", "same name"].map(|text| notes.contains(text)),
            [warns; 2]
        );
    }
}

#[test]
fn configure_has_the_guards_of_join() {
    let configure = Wish::Configure(vec!["a".to_owned()], 5403);
    let beside_sbd = |seconds| {
        let sbd = SbdModel {
            has_disk: false,
            running_seconds: seconds,
            configured_seconds: 35,
            two_node: true,
        };
        cluster(2, "two_node: 1\n", Some(sbd))
    };
    let refusal = whole(&mut beside_sbd(5), 0, &configure).unwrap_err();
    assert!(refusal.contains("SBD will reset this node"), "{refusal}");
    let mut world = beside_sbd(35);
    whole(&mut world, 0, &configure).unwrap();
    assert!(world.nodes[0].is_joining);
    assert_eq!(world.nodes[0].file.text(TWO_NODE).as_deref(), Some("0"));
}

#[test]
fn configure_warns_of_three_nodes() {
    for (mut world, host, warns) in [
        (cluster(3, "", None), "a", true),
        (cluster(4, "", None), "a", false),
        (joined(3, Algorithm::Lms), "copy", false),
    ] {
        let wish = Wish::Configure(vec![host.to_owned()], 5403);
        let run = whole(&mut world, 0, &wish).unwrap();
        assert_eq!(run.warnings.contains("--algorithm"), warns, "{run:?}");
    }
}

#[test]
fn configure_keeps_quorum_of_two_of_three() {
    let mut world = cluster(3, "", None);
    world.nodes[2].switch_off();
    let run = whole(&mut world, 0, &Wish::Configure(vec!["a".to_owned()], 5403)).unwrap();
    assert_eq!(run.questions, "");
    world.take(0, &Step::Reload);
    assert!(world.is_quorate(0, &[0, 1], false));
}

#[test]
fn configure_warns_of_a_shorter_list() {
    let wish = Wish::Configure(vec!["a".to_owned()], 5403);
    for (hosts, warns) in [(&["a", "copy", "third"][..], true), (&["copy"], false)] {
        let mut world = joined(2, Algorithm::FfSplit);
        let hosts: Vec<String> = hosts.iter().map(ToString::to_string).collect();
        world.nodes[0].file.set_arbiters(&hosts, None);
        let site = world.site(0);
        let plan = plan(&site, &wish, &world.answers(0, &site, &wish)).unwrap();
        assert_eq!(plan.notes.concat().contains("replaces all"), warns);
    }
}

#[test]
fn configure_compares_the_terms_of_its_token() {
    let wish = Wish::Configure(vec!["a".to_owned()], 5403);
    let outcome = |world: &World, terms: &Terms| {
        let site = world.site(0);
        let mut answers = world.answers(0, &site, &wish);
        answers.terms = Some(terms.clone());
        plan(&site, &wish, &answers).map_or_else(|it| it.to_string(), |it| it.warnings.concat())
    };
    let changed = |change: fn(&mut Terms)| {
        let mut terms = Terms::default();
        change(&mut terms);
        terms
    };
    let other_nodes = changed(|it| it.node_lists = [[NodeId(2), NodeId(3)].into()].into());
    let lms = changed(|it| {
        it.rules = Some(Rules {
            algorithm: Algorithm::Lms,
            tie_breaker: TieBreaker::Lowest,
        });
    });
    let mut world = cluster(2, "", None);
    assert_eq!(outcome(&world, &Terms::default()), "");
    for (terms, words) in [
        (&changed(|it| it.connected.push(NodeId(2))), "Both clusters"),
        (&changed(|it| it.is_node = true), "runs on a node"),
        (&other_nodes, "a different nodelist"),
        (&lms, "algorithm lms"),
    ] {
        assert!(outcome(&world, terms).contains(words), "{words}");
    }
    // The command leaves a finished file as it is.
    whole(&mut world, 0, &wish).unwrap();
    assert_eq!(outcome(&world, &other_nodes), "");
}
