//! `remove`, and the edits that its reload could load.

use super::{joined, set, whole};
use crate::setup::plan::plan;
use crate::setup::step::Step;
use crate::setup::tests::world::World;
use crate::setup::tests::{cluster, conf, join, run};
use crate::setup::wish::{Answers, Wish};
use crate::site::TWO_NODE;
use libqdevice::base::Algorithm;
use qdevice_health::remedy::Remedy;
use qdevice_system::corosync_conf::CorosyncConf;

#[test]
fn unfinished_join_gives_two_node_back() {
    let mut world = cluster(2, "two_node: 1\n", None);
    whole(&mut world, 0, &join("a", Algorithm::FfSplit)).unwrap();
    whole(&mut world, 0, &Wish::Remove).unwrap();
    assert!(world.nodes[0].file.is_set(TWO_NODE));
}

#[test]
fn remove_lists_own_settings() {
    let listed = |world: &World| {
        let plan = plan(&world.site(0), &Wish::Remove, &Answers::default()).unwrap();
        let warnings = plan.warnings.join("\n");
        let lines = warnings.lines().filter_map(|line| line.strip_prefix("  "));
        lines.map(str::to_owned).collect::<Vec<_>>()
    };
    let mut world = joined(2, Algorithm::FfSplit);
    assert_eq!(listed(&world), [""; 0]);
    let device = "device {\nmodel: net\nvotes: 1\nnet {\nhost: a\ntie_breaker: 2\n}\nheuristics {\nexec_a: /bin/a -b\n}\n}\n";
    world.nodes[0].file = conf(2, device);
    world.nodes[0].boot();
    let expected = [
        "quorum.device.net.tie_breaker: 2",
        "quorum.device.heuristics.exec_a: /bin/a -b",
    ];
    assert_eq!(listed(&world), expected);
    let site = joined(2, Algorithm::Lms).site(0);
    let plan = plan(&site, &Wish::Remove, &Answers::default()).unwrap();
    assert!(plan.notes.concat().contains("--algorithm lms"));
}

#[test]
fn remove_asks_about_the_time_between() {
    let asks = |world: World| {
        let plan = plan(&world.site(0), &Wish::Remove, &Answers::default()).unwrap();
        let mut questions = plan.questions.iter();
        questions.any(|text| text.contains("Until this command has finished on the last node"))
    };
    assert!(asks(joined(3, Algorithm::FfSplit)));
    assert!(asks(joined(3, Algorithm::Lms)));
    let mut with_two_node = cluster(2, " two_node: 1\n", None);
    whole(&mut with_two_node, 0, &join("a", Algorithm::FfSplit)).unwrap();
    assert!(asks(with_two_node));
    // These nodes need each other afterwards too, and another question says so.
    assert!(!asks(joined(2, Algorithm::FfSplit)));
}

#[test]
fn single_node_keeps_its_quorum_during_remove() {
    for (expected, is_running) in [
        ("", true),
        ("expected_votes: 2\n", false),
        ("expected_votes: 3\n", true),
    ] {
        let mut world = joined(2, Algorithm::FfSplit);
        let device = "device {\nmodel: net\nvotes: 1\nnet {\nhost: a\n}\n}\n";
        world.nodes.pop();
        world.nodes[0].file = conf(1, &format!("{expected}{device}"));
        world.nodes[0].boot();
        assert_eq!(world.is_quorate(0, &[0], true), is_running);
        run(&mut world, 0, &Wish::Remove, usize::MAX, &mut |world, _| {
            let has_rule_of_device = world.nodes[0]
                .loaded
                .as_ref()
                .is_some_and(CorosyncConf::has_device);
            assert!(!has_rule_of_device || world.can_vote(0));
        })
        .unwrap();
        world.nodes[0].boot();
        assert_eq!(world.nodes[0].file.bytes(), conf(1, "").bytes());
        assert!(world.is_quorate(0, &[0], false));
    }
}

/// A template has given node 2 its old file back.
#[test]
fn no_command_loads_two_node_from_a_template() {
    let old = conf(2, "two_node: 1\n");
    for (node, wish) in [(0, set("copy")), (0, Wish::Remove), (1, Wish::Remove)] {
        let mut world = joined(2, Algorithm::FfSplit);
        world.nodes[1].file = old.clone();
        run(&mut world, node, &wish, usize::MAX, &mut |world, _| {
            assert!(!world.nodes[1].loaded.as_ref().unwrap().is_set(TWO_NODE));
        })
        .unwrap();
    }
}

/// corosync ignores the key beside a device, also if a reload has brought it into cmap.
#[test]
fn remove_wakes_no_two_node() {
    let mut world = joined(2, Algorithm::FfSplit);
    for node in &mut world.nodes {
        node.file.apply(&Remedy::Set(TWO_NODE, "1".to_owned()));
        node.loaded = Some(node.file.clone());
    }
    for node in [0, 1] {
        let asked = whole(&mut world, node, &Wish::Remove).unwrap().questions;
        assert!(asked.contains("depend on each other"), "{asked}");
        assert!(!world.nodes[node].file.is_set(TWO_NODE));
    }
}

#[test]
fn remove_names_two_node_that_stays() {
    let mut world = cluster(2, "two_node: 1\n", None);
    world.nodes[0].file = joined(2, Algorithm::FfSplit).nodes.remove(0).file;
    world.nodes[0]
        .file
        .apply(&Remedy::Set(TWO_NODE, "1".to_owned()));
    let asked = whole(&mut world, 0, &Wish::Remove).unwrap().questions;
    assert!(asked.contains("keeps two_node"), "{asked}");
    assert!(world.nodes[0].file.is_set(TWO_NODE));
}

#[test]
fn commands_refuse_an_unloaded_node() {
    let mut world = joined(2, Algorithm::FfSplit);
    world.nodes[0].file = joined(4, Algorithm::FfSplit).nodes.remove(0).file;
    for wish in [set("copy"), Wish::Remove] {
        let refusal = whole(&mut world, 0, &wish).unwrap_err();
        assert!(refusal.contains("nodelist.node.2.nodeid"), "{refusal}");
    }
}

#[test]
fn remove_only_warns_of_an_unloaded_token() {
    let mut world = joined(2, Algorithm::FfSplit);
    let text = String::from_utf8(world.nodes[0].file.bytes()).unwrap();
    let edited = text.replace("totem {", "totem {\ntoken: 5000");
    world.nodes[0].file = CorosyncConf::parse(edited.as_bytes());
    let run = whole(&mut world, 0, &Wish::Remove).unwrap();
    assert!(run.warnings.contains("edits to totem.token"), "{run:?}");
}

#[test]
fn repeated_remove_ends_stale_votes() {
    let world = cluster(3, "", None);
    for (votes, steps) in [(0, &[][..]), (1, &[Step::Reload])] {
        let mut site = world.site(0);
        let corosync = site.corosync.as_mut().unwrap().as_mut().unwrap();
        corosync.view.device_votes = votes;
        let plan = plan(&site, &Wish::Remove, &Answers::default()).unwrap();
        assert_eq!(plan.steps, steps);
    }
}

/// With four nodes and `ffsplit`, the vote of the device does not raise the quorum.
#[test]
fn remove_asks_if_tracked_votes_raise_the_quorum() {
    for (nodes, algorithm, tracked, asks) in [
        (3, Algorithm::Lms, "5", true),
        (3, Algorithm::FfSplit, "4", true),
        (4, Algorithm::FfSplit, "5", false),
    ] {
        let mut site = joined(nodes, algorithm).site(0);
        let corosync = site.corosync.as_mut().unwrap().as_mut().unwrap();
        let key = "runtime.votequorum.ev_tracking_barrier".to_owned();
        corosync.loaded.insert(key, tracked.to_owned());
        let plan = plan(&site, &Wish::Remove, &Answers::default()).unwrap();
        assert_eq!(plan.questions.concat().contains("ev_tracking"), asks);
    }
}

/// Deletes the device from all files, without a reload.
fn edited(mut world: World) -> World {
    world
        .nodes
        .iter_mut()
        .for_each(|node| node.file.remove_device());
    world
}

#[test]
fn remove_after_an_editor_keeps_the_guard_of_lms() {
    let mut world = edited(joined(3, Algorithm::Lms));
    for node in [0, 1] {
        let run = whole(&mut world, node, &Wish::Remove).unwrap();
        assert!(!run.steps.contains(&Step::Load), "{run:?}");
    }
    let last = whole(&mut world, 2, &Wish::Remove).unwrap();
    assert!(
        last.questions.contains("already run this command"),
        "{last:?}"
    );
}

#[test]
fn lost_section_still_gets_two_node() {
    let mut world = edited(joined(2, Algorithm::FfSplit));
    world.has_fence_devices = true;
    let asked = whole(&mut world, 0, &Wish::Remove).unwrap().questions;
    assert!(
        asked.contains("will use two_node") && world.nodes[0].file.is_set(TWO_NODE),
        "{asked}"
    );
}

#[test]
fn lost_section_leaves_no_expected_votes() {
    let mut world = edited(joined(3, Algorithm::Lms));
    let expected = Remedy::Set("quorum.expected_votes", "5".to_owned());
    for node in &mut world.nodes {
        node.file.apply(&expected);
        node.loaded.as_mut().unwrap().apply(&expected);
    }
    let refusal = whole(&mut world, 0, &Wish::Remove).unwrap_err();
    assert!(
        refusal.contains("Fix: remove quorum.expected_votes"),
        "{refusal}"
    );
    for node in &mut world.nodes {
        node.file.apply(&Remedy::Remove("quorum.expected_votes"));
    }
    for node in [0, 1, 2, 0, 1] {
        whole(&mut world, node, &Wish::Remove).unwrap();
    }
    assert!(
        world
            .nodes
            .iter()
            .all(|node| node.file.is_quorate(2, false))
    );
}

#[test]
fn commands_refuse_a_missing_file() {
    let mut site = joined(2, Algorithm::FfSplit).site(0);
    site.conf = Ok(None);
    for wish in [Wish::Remove, join("other", Algorithm::FfSplit)] {
        let refusal = plan(&site, &wish, &Answers::default()).unwrap_err();
        assert!(refusal.to_string().contains("is missing"), "{refusal}");
    }
}

#[test]
fn undo_wakes_no_ignored_two_node() {
    for (keys, returns) in [
        ("two_node: 1\n", true),
        ("two_node: 1\nauto_tie_breaker: 1\n", false),
    ] {
        let mut world = cluster(2, "two_node: 1\n", None);
        whole(&mut world, 0, &join("a", Algorithm::FfSplit)).unwrap();
        let mut site = world.site(0);
        site.conf.as_mut().unwrap().as_mut().unwrap().before_join = Some(conf(2, keys));
        let plan = plan(&site, &Wish::Remove, &Answers::default()).unwrap();
        assert_eq!(plan.questions.concat().contains("two_node again"), returns);
    }
}

#[test]
fn last_reload_names_two_node() {
    let mut world = joined(2, Algorithm::FfSplit);
    world.has_fence_devices = true;
    whole(&mut world, 1, &Wish::Remove).unwrap();
    // The command ends between the change of the file and the reload.
    run(&mut world, 0, &Wish::Remove, 4, &mut |_, _| {}).unwrap();
    let last = whole(&mut world, 1, &Wish::Remove).unwrap();
    assert_eq!(last.steps, [Step::Reload]);
    assert!(last.questions.contains("both nodes are quorate"));
}

/// The reload would leave the nodes with different ciphers.
#[test]
fn remove_refuses_an_unloaded_cipher() {
    let mut world = joined(2, Algorithm::FfSplit);
    let text = String::from_utf8(world.nodes[0].file.bytes()).unwrap();
    let edited = text.replace("totem {", "totem {\ncrypto_cipher: aes128");
    world.nodes[0].file = CorosyncConf::parse(edited.as_bytes());
    let refusal = whole(&mut world, 0, &Wish::Remove).unwrap_err();
    assert!(
        refusal.contains("not loaded: totem.crypto_cipher"),
        "{refusal}"
    );
}
