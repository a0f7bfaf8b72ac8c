//! `join`, also while nodes are down or have joined only in part.

use super::{joined, set, whole};
use crate::setup::plan::plan;
use crate::setup::step::{Step, Stored};
use crate::setup::tests::world::{Machine, World};
use crate::setup::tests::{cluster, conf, join};
use crate::setup::wait::{State, state_of_daemon};
use crate::setup::wish::{Address, Answer, Join, Wish};
use crate::site::{Process, TWO_NODE};
use libqdevice::base::{Algorithm, NodeId, Vote};
use libqdevice::report::{AwaitedFor, AwaitedNode};
use qdevice_health::remedy::Remedy;
use qdevice_system::corosync_conf::CorosyncConf;

/// Returns three nodes without quorum: the first has joined with lms, and the third is down.
fn half_joined() -> World {
    let mut world = cluster(3, "", None);
    whole(&mut world, 0, &join("a", Algorithm::Lms)).unwrap();
    world.nodes[2].switch_off();
    assert!(!world.is_quorate(0, &[0, 1], true));
    world
}

#[test]
fn join_with_lms_warns_while_corosync_is_stopped() {
    for (nodes, algorithm, warns) in [(5, Algorithm::Lms, true), (4, Algorithm::FfSplit, false)] {
        let mut world = cluster(nodes, "", None);
        world.nodes[0].switch_off();
        let run = whole(&mut world, 0, &join("a", algorithm)).unwrap();
        assert_eq!(run.warnings.contains("cannot see the other nodes"), warns);
        assert_eq!(run.questions, "");
    }
}

#[test]
fn stopped_node_warns_of_mixed_keys() {
    for (quorum, warns) in [
        ("auto_tie_breaker: 1\n", true),
        ("last_man_standing: 1\n", true),
        ("", false),
    ] {
        let mut world = cluster(4, quorum, None);
        world.nodes[0].switch_off();
        let (site, wish) = (world.site(0), join("a", Algorithm::FfSplit));
        let plan = plan(&site, &wish, &world.answers(0, &site, &wish)).unwrap();
        assert_eq!(
            ["Stop the whole cluster", "fewer failures"]
                .map(|text| plan.warnings.concat().contains(text)),
            [warns; 2]
        );
    }
}

/// The file is a copy from a node that has joined, or an editor has added the device.
#[test]
fn join_warns_before_first_start_with_device() {
    for (connected, warns) in [(vec![], true), (vec![NodeId(2)], false)] {
        let mut world = cluster(5, "", None);
        world.nodes[0].switch_off();
        world.nodes[0].file = joined(5, Algorithm::Lms).nodes[0].file.clone();
        let Wish::Join(mut wish) = join("a", Algorithm::Lms) else {
            unreachable!()
        };
        wish.terms.connected = connected;
        let run = whole(&mut world, 0, &Wish::Join(wish)).unwrap();
        assert_eq!(run.warnings.contains("cannot see the other nodes"), warns);
    }
}

#[test]
fn first_join_needs_all_nodes() {
    let mut world = cluster(3, "", None);
    world.nodes[2].switch_off();
    let refusal = whole(&mut world, 0, &join("a", Algorithm::Lms)).unwrap_err();
    assert!(refusal.contains("All nodes must be up"), "{refusal}");
}

#[test]
fn half_joined_cluster_can_finish_without_a_node() {
    let mut world = half_joined();
    let take_over = Wish::Join(Join {
        take_over: true,
        ..Join::default()
    });
    assert_eq!(whole(&mut world, 0, &take_over).unwrap().steps, []);
    whole(&mut world, 1, &join("a", Algorithm::Lms)).unwrap();
    let run = whole(&mut world, 0, &take_over).unwrap();
    // The daemon reads the marker only when it starts.
    assert_eq!(run.steps, [Step::ReleaseVote, Step::RestartDaemon]);
    let asked = run.questions;
    assert!(asked.contains("n3 must be powered off"), "{asked}");
    assert!(world.is_quorate(0, &[0, 1], true) && world.is_quorate(1, &[0, 1], true));
}

#[test]
fn half_joined_cluster_can_go_back() {
    let mut world = half_joined();
    let asked = whole(&mut world, 0, &Wish::Remove).unwrap().questions;
    assert!(asked.contains("n3 may have the device too"), "{asked}");
    assert!(world.is_quorate(0, &[0, 1], true));
}

#[test]
fn join_after_half_a_removal_waits() {
    let mut world = joined(3, Algorithm::Lms);
    for node in [0, 1, 2, 1] {
        whole(&mut world, node, &Wish::Remove).unwrap();
    }
    let asked = whole(&mut world.clone(), 0, &Wish::Remove)
        .unwrap()
        .questions;
    assert!(asked.contains("merely stopped"), "{asked}");
    whole(&mut world, 0, &Wish::Join(Join::default())).unwrap();
    assert!(!world.can_vote(0));
    for node in [1, 2] {
        whole(&mut world, node, &join("a", Algorithm::Lms)).unwrap();
    }
    assert!(world.can_vote(0));
}

#[test]
fn one_reinstalled_arbiter_of_three_is_refused() {
    let mut world = joined(2, Algorithm::FfSplit);
    world.nodes[0]
        .file
        .set_arbiters(&["a", "copy", "other"].map(str::to_owned), None);
    let refusal = whole(&mut world, 0, &join("other", Algorithm::FfSplit)).unwrap_err();
    assert!(refusal.contains("corosync-qnetd-tool restore"), "{refusal}");
}

/// A node that was removed must not get a new certificate.
#[test]
fn join_refuses_while_corosync_is_masked() {
    let mut world = joined(2, Algorithm::FfSplit);
    world.nodes[1].switch_off();
    let (mut site, wish) = (world.site(1), join("a", Algorithm::FfSplit));
    let answers = world.answers(1, &site, &wish);
    assert!(plan(&site, &wish, &answers).is_ok());
    site.is_corosync_masked = true;
    let refusal = plan(&site, &wish, &answers).err().unwrap().to_string();
    assert!(refusal.starts_with("corosync is masked"), "{refusal}");
}

/// A cluster tool has removed the device, but not the stored arbiters. Then a template has added it
/// on node 1 only.
#[test]
fn old_record_does_not_release_a_first_vote() {
    for (is_enabled, is_peer_up) in [(false, true), (true, true), (false, false)] {
        let mut world = joined(2, Algorithm::FfSplit);
        world.nodes[1] = cluster(2, "two_node: 1\n", None).nodes.remove(1);
        (world.nodes[0].daemon, world.nodes[0].is_enabled) = (None, is_enabled);
        if !is_peer_up {
            world.nodes[1].switch_off();
        }
        whole(&mut world, 0, &join("a", Algorithm::FfSplit)).unwrap();
        let is_held_back = world.nodes[0].daemon.is_some() && !world.can_vote(0);
        assert!(is_held_back, "{is_enabled} {is_peer_up}");
    }
}

#[test]
fn survivor_with_stopped_daemon_votes_again() {
    let mut world = joined(2, Algorithm::FfSplit);
    world.nodes[1].switch_off();
    world.nodes[0].daemon = None;
    whole(&mut world, 0, &Wish::Join(Join::default())).unwrap();
    assert!(world.can_vote(0));
}

#[test]
fn other_ca_asks_without_a_connection() {
    for (stops_arbiter, stops_daemon) in [(true, false), (false, true), (true, true)] {
        let mut world = joined(2, Algorithm::FfSplit);
        if stops_arbiter {
            world.arbiters.remove("a");
        }
        if stops_daemon {
            world.nodes[0].daemon = None;
        }
        let (site, wish) = (world.site(0), join("other", Algorithm::FfSplit));
        let plan = plan(&site, &wish, &world.answers(0, &site, &wish)).unwrap();
        // A script may replace only an arbiter that is lost.
        let said =
            [plan.warnings, plan.questions].map(|texts| texts.concat().contains("a different CA"));
        assert_eq!(said, [stops_arbiter, !stops_arbiter]);
    }
}

#[test]
fn reinstalled_only_arbiter_needs_no_consent() {
    let mut world = joined(2, Algorithm::FfSplit);
    world.arbiters.insert("a", 3);
    let run = whole(&mut world, 0, &join("a", Algorithm::FfSplit)).unwrap();
    assert_eq!(run.questions, "");
}

/// Each node starts alone, so it expects the fewest votes that the file allows.
#[test]
fn uneven_votes_need_no_expected_votes() {
    for votes in [2, 3, 9] {
        let text = String::from_utf8(conf(2, "").bytes())
            .unwrap()
            .replace("nodeid: 2", &format!("nodeid: 2\nquorum_votes: {votes}"));
        let mut world = cluster(2, "", None);
        world.nodes = vec![Machine::new(&CorosyncConf::parse(text.as_bytes()), None); 2];
        for node in [0, 1] {
            whole(&mut world, node, &join("a", Algorithm::Lms)).unwrap();
        }
        assert!(!world.nodes[0].file.is_set("quorum.expected_votes"));
        for node in [0, 1] {
            assert!(world.is_quorate(node, &[node], true), "{votes}");
            assert!(!world.is_quorate(node, &[node], false), "{votes}");
        }
    }
}

/// crmsh writes the key without a reload.
#[test]
fn join_ends_an_unloaded_two_node() {
    let key = Remedy::Set(TWO_NODE, "1".to_owned());
    let mut world = cluster(2, "", None);
    for node in [0, 1] {
        world.nodes[node].file.apply(&key);
        whole(&mut world, node, &join("a", Algorithm::FfSplit)).unwrap();
    }
    world.nodes[0].file.apply(&key);
    let refusal = whole(&mut world, 0, &set("copy")).unwrap_err();
    assert!(refusal.contains("both two_node and"), "{refusal}");
    whole(&mut world, 0, &Wish::Join(Join::default())).unwrap();
    whole(&mut world, 0, &set("copy")).unwrap();
    assert!(world.can_vote(0) && !world.nodes[0].file.is_set(TWO_NODE));
}

/// The nodes of the model have no agreement, like those with a C arbiter.
#[test]
fn join_waits_with_edited_arbiters() {
    let mut world = joined(2, Algorithm::FfSplit);
    world.nodes[0].file.set_arbiters(&["copy".to_owned()], None);
    let run = whole(&mut world, 0, &Wish::Join(Join::default())).unwrap();
    assert_eq!(run.steps[0], Step::HoldChangeBack);
}

#[test]
fn join_refuses_beside_another_node_list() {
    for (ids, is_refused) in [
        (&[1, 2][..], false),
        (&[2], true),
        (&[3, 4], true),
        (&[1, 2, 3], true),
    ] {
        let Wish::Join(mut wish) = join("a", Algorithm::FfSplit) else {
            unreachable!()
        };
        wish.terms.node_lists = [ids.iter().copied().map(NodeId).collect()].into();
        let wish = Wish::Join(wish);
        let run = whole(&mut cluster(2, "", None), 0, &wish);
        assert_eq!(run.is_err(), is_refused, "{run:?}");
        whole(&mut joined(2, Algorithm::FfSplit), 0, &wish).expect("a working node may renew");
    }
}

#[test]
fn join_refuses_an_id_that_is_connected() {
    for (id, has_second_joined, is_refused) in [(1, true, true), (2, false, true), (2, true, false)]
    {
        let (mut world, plain) = (cluster(2, "", None), join("a", Algorithm::FfSplit));
        if has_second_joined {
            whole(&mut world, 1, &plain).unwrap();
        }
        let Wish::Join(mut wish) = plain else {
            unreachable!()
        };
        wish.terms.connected.push(NodeId(id));
        let run = whole(&mut world, 0, &Wish::Join(wish));
        assert_eq!(run.is_err(), is_refused, "{run:?}");
    }
}

#[test]
fn stopped_node_refuses_its_connected_id() {
    for (connected, refuses) in [(1, true), (2, false)] {
        let mut world = cluster(2, "", None);
        world.nodes[0].switch_off();
        let Wish::Join(mut wish) = join("a", Algorithm::FfSplit) else {
            unreachable!()
        };
        wish.terms.connected = vec![NodeId(connected)];
        let (site, wish) = (world.site(0), Wish::Join(wish));
        let mut answers = world.answers(0, &site, &wish);
        answers.own_node = Some(NodeId(1));
        assert_eq!(plan(&site, &wish, &answers).is_err(), refuses);
    }
}

/// A template has written the old file, and nobody has loaded it.
#[test]
fn repair_beside_a_working_daemon_leaves_no_wait() {
    let wish = join("a", Algorithm::FfSplit);
    let mut world = joined(2, Algorithm::FfSplit);
    world.nodes[0].file = conf(2, "two_node: 1\n");
    whole(&mut world, 0, &wish).unwrap();
    world.nodes[1].switch_off();
    world.nodes[0].boot();
    assert!(world.can_vote(0));
}

/// Earlier releases have left such a file.
#[test]
fn join_deletes_a_wait_that_no_daemon_has_read() {
    let mut world = joined(2, Algorithm::FfSplit);
    world.nodes[0].has_unread_wait = true;
    let run = whole(&mut world.clone(), 0, &set("copy")).unwrap();
    assert_eq!(run.steps[0], Step::HoldChangeBack);
    let run = whole(&mut world, 0, &Wish::Join(Join::default())).unwrap();
    assert_eq!(run.steps, [Step::Delete(Stored::Joining)]);
}

#[test]
fn take_over_needs_agreeing_members() {
    let mut world = half_joined();
    whole(&mut world, 1, &join("a", Algorithm::Lms)).unwrap();
    let take_over = Wish::Join(Join {
        take_over: true,
        ..Join::default()
    });
    let is_refused = |world: &World, reason| {
        let mut site = world.site(0);
        let Process::Running(report) = &mut site.daemon.process else {
            panic!("no daemon");
        };
        let node = NodeId(2);
        let awaited = report.joining.as_mut().unwrap();
        awaited.push(AwaitedNode { node, reason });
        plan(&site, &take_over, &world.answers(0, &site, &take_over)).is_err()
    };
    assert!(is_refused(&world, AwaitedFor::Configuration));
    assert!(is_refused(&world, AwaitedFor::OtherServer));
    // Without the third node, no agreement can be made.
    assert!(!is_refused(&world, AwaitedFor::NewServers));
    world.nodes[1].is_joining = false;
    assert!(is_refused(&world, AwaitedFor::NewServers));
}

/// `join` has no options for timeouts, so administrators write them into the file first.
#[test]
fn join_warns_of_prepared_timeouts() {
    for (milliseconds, warns) in [(3_000, true), (10_000, false)] {
        let prepared = format!("device {{\nsync_timeout: {milliseconds}\n}}\n");
        let (world, wish) = (cluster(2, &prepared, None), join("a", Algorithm::FfSplit));
        let site = world.site(0);
        let plan = plan(&site, &wish, &world.answers(0, &site, &wish)).unwrap();
        assert_eq!(plan.warnings.concat().contains("sync_timeout"), warns);
    }
}

#[test]
fn rebuilt_node_warns_of_other_device_votes() {
    for (algorithm, warns) in [(Algorithm::Lms, true), (Algorithm::FfSplit, false)] {
        let mut world = cluster(4, "", None);
        world.nodes[0].switch_off();
        let Wish::Join(mut wish) = join("a", algorithm) else {
            unreachable!()
        };
        wish.terms.connected = vec![NodeId(2)];
        let (site, wish) = (world.site(0), Wish::Join(wish));
        let plan = plan(&site, &wish, &world.answers(0, &site, &wish)).unwrap();
        assert_eq!(plan.warnings.concat().contains("device 3 votes"), warns);
    }
}

#[test]
fn peer_that_awaits_the_arbiter_is_not_behind() {
    for (vote, is_behind) in [(Vote::WaitForReply, false), (Vote::Ack, true)] {
        let site = joined(2, Algorithm::FfSplit).site(0);
        let node = site.node().unwrap().unwrap();
        let mut view = node.view().unwrap().clone();
        view.nodes[1].device = vec!["registered".to_owned()];
        let mut report = site.daemon.report().unwrap().clone();
        report.cast.vote = vote;
        let behind = Some(State::Behind(vec![NodeId(2)]));
        assert_eq!(state_of_daemon(node, &view, &report) == behind, is_behind);
    }
}

#[test]
fn join_checks_a_device_from_an_editor() {
    let planned = |key, value: &str| {
        let mut world = cluster(2, "", None);
        let template = joined(2, Algorithm::FfSplit).nodes.remove(0);
        (world.nodes[0].file, world.nodes[0].ca) = (template.file, template.ca);
        world.nodes[0]
            .file
            .apply(&Remedy::Set(key, value.to_owned()));
        let (site, wish) = (world.site(0), Wish::Join(Join::default()));
        plan(&site, &wish, &world.answers(0, &site, &wish))
    };
    let warnings = |hosts| {
        planned("quorum.device.net.host", hosts)
            .unwrap()
            .warnings
            .concat()
    };
    assert_eq!(warnings("a"), "");
    assert!(warnings("a,copy").contains("Two arbiters"));
    let refusal = planned("quorum.device.votes", "2").unwrap_err().to_string();
    assert!(refusal.contains("will not start"), "{refusal}");
}

#[test]
fn join_replaces_a_lost_device_by_no_other_one() {
    for wish in [join("copy", Algorithm::FfSplit), join("a", Algorithm::Lms)] {
        let mut world = joined(2, Algorithm::FfSplit);
        world.nodes[0].file = conf(2, "");
        let refusal = whole(&mut world, 0, &wish).unwrap_err();
        assert!(
            refusal.contains("no longer contains the quorum device"),
            "{refusal}"
        );
    }
}

#[test]
fn reload_does_not_hide_a_new_port() {
    let mut world = joined(2, Algorithm::FfSplit);
    for node in &mut world.nodes {
        node.file.set_arbiters(&["a".to_owned()], Some(5404));
        node.loaded = Some(node.file.clone());
    }
    for wish in [Wish::Join(Join::default()), set("a")] {
        let site = world.site(0);
        let mut answers = world.answers(0, &site, &wish);
        for port in [5403, 5404] {
            answers
                .arbiters
                .insert(Address::new("a", port), Answer::Accepts);
        }
        let refusal = plan(&site, &wish, &answers).unwrap_err().to_string();
        assert!(refusal.contains("is still responding"), "{refusal}");
    }
}

#[test]
fn arbiters_set_enables_a_new_device() {
    let mut world = cluster(2, "", None);
    let template = joined(2, Algorithm::FfSplit).nodes.remove(0);
    (world.nodes[0].file, world.nodes[0].ca) = (template.file, template.ca);
    whole(&mut world, 0, &set("copy")).unwrap();
    assert!(world.nodes[0].is_enabled);
}

#[test]
fn token_does_not_hide_edited_arbiters() {
    let mut world = joined(2, Algorithm::FfSplit);
    world.nodes[0].file.set_arbiters(&["copy".to_owned()], None);
    let run = whole(&mut world, 0, &join("copy", Algorithm::FfSplit)).unwrap();
    assert_eq!(run.steps[0], Step::HoldChangeBack);
}

#[test]
fn c_daemon_keeps_its_arbiter() {
    for (started_with, waits) in [("a", false), ("copy", true)] {
        let world = joined(2, Algorithm::FfSplit);
        let (mut site, wish) = (world.site(0), Wish::Join(Join::default()));
        site.daemon.process = Process::WithoutReport;
        site.daemon.arbiter_in_text = Some((started_with.to_owned(), 5403));
        let plan = plan(&site, &wish, &world.answers(0, &site, &wish)).unwrap();
        assert_eq!(plan.steps.contains(&Step::HoldChangeBack), waits);
    }
}
