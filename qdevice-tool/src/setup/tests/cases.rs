//! Single situations: nodes that are down, and votes that a restart would end.

use super::world::{Machine, SbdModel, World};
use super::{Run, cluster, conf, join, run};
use crate::setup::plan::plan;
use crate::setup::result::check_no_namesake;
use crate::setup::step::Step;
use crate::setup::wish::{Address, Answers, Host, Join, SetArbiters, Wish};
use crate::site::{Process, Sbd, Site, TWO_NODE, Watchdog};
use libqdevice::base::{Algorithm, NodeId};
use libqdevice::corosync_conf::{CorosyncConf, Remedy};
use libqdevice::report::{ConnectionState, FailureCause, LinkFailure};

pub(super) fn whole(world: &mut World, node: usize, wish: &Wish) -> Result<Run, String> {
    run(world, node, wish, usize::MAX, &mut |_, _| {})
}

pub(super) fn judge(site: &Site, steps: &[Step]) -> anyhow::Result<Vec<String>> {
    crate::setup::judge::judge(site, &Answers::default(), steps)
}

pub(super) fn joined(nodes: usize, algorithm: Algorithm) -> World {
    let mut world = cluster(nodes, "", None);
    for node in 0..nodes {
        whole(&mut world, node, &join("a", algorithm)).unwrap();
    }
    world
}

pub(super) fn set(host: &str) -> Wish {
    Wish::SetArbiters(SetArbiters {
        hosts: vec![host.to_owned()],
        port: None,
        take_over: false,
    })
}

/// Returns three nodes without quorum: the first has joined with lms, and the third is down.
fn half_joined() -> World {
    let mut world = cluster(3, "", None);
    whole(&mut world, 0, &join("a", Algorithm::Lms)).unwrap();
    world.nodes[2].switch_off();
    assert!(!world.is_quorate(0, &[0, 1], true));
    world
}

#[test]
fn join_with_lms_asks_while_corosync_is_stopped() {
    for (nodes, algorithm, asks) in [(5, Algorithm::Lms, true), (4, Algorithm::FfSplit, false)] {
        let mut world = cluster(nodes, "", None);
        world.nodes[0].switch_off();
        let questions = whole(&mut world, 0, &join("a", algorithm))
            .unwrap()
            .questions;
        assert_eq!(questions.contains("cannot see the other nodes"), asks);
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
            plan.doubts.concat().contains("stop the whole cluster"),
            warns
        );
    }
}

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
            ["net_nss_db_dir", "without delay"].map(|text| notes.contains(text)),
            [warns; 2]
        );
    }
}

/// The file is a copy from a node that has joined, or an editor has added the device.
#[test]
fn join_asks_before_first_start_with_device() {
    for (connected, asks) in [(vec![], true), (vec![NodeId(2)], false)] {
        let mut world = cluster(5, "", None);
        world.nodes[0].switch_off();
        world.nodes[0].file = joined(5, Algorithm::Lms).nodes[0].file.clone();
        let Wish::Join(mut wish) = join("a", Algorithm::Lms) else {
            unreachable!()
        };
        wish.terms.connected = connected;
        let run = whole(&mut world, 0, &Wish::Join(wish)).unwrap();
        assert_eq!(run.questions.contains("cannot see the other nodes"), asks);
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
    assert!(asked.contains("n3 must be switched off"), "{asked}");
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
fn unfinished_join_gives_two_node_back() {
    let mut world = cluster(2, "two_node: 1\n", None);
    whole(&mut world, 0, &join("a", Algorithm::FfSplit)).unwrap();
    whole(&mut world, 0, &Wish::Remove).unwrap();
    assert!(world.nodes[0].file.is_set(TWO_NODE));
}

#[test]
fn remove_asks_about_the_time_between() {
    let asks = |world: World| {
        let plan = plan(&world.site(0), &Wish::Remove, &Answers::default()).unwrap();
        let mut questions = plan.questions.iter();
        questions.any(|text| text.contains("Until the last node has finished"))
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

#[test]
fn one_reinstalled_arbiter_of_three_is_refused() {
    let mut world = joined(2, Algorithm::FfSplit);
    world.nodes[0]
        .file
        .set_arbiters(&["a", "copy", "other"].map(str::to_owned), None);
    let refusal = whole(&mut world, 0, &join("other", Algorithm::FfSplit)).unwrap_err();
    assert!(refusal.contains("corosync-qnetd-tool restore"), "{refusal}");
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
    assert!(refusal.contains("SBD resets this node"), "{refusal}");
    let mut world = beside_sbd(35);
    whole(&mut world, 0, &configure).unwrap();
    assert!(world.nodes[0].is_joining);
    assert_eq!(world.nodes[0].file.text(TWO_NODE).as_deref(), Some("0"));
}

#[test]
fn leaving_plain_arbiter_needs_all_nodes() {
    let wish = Wish::Configure(vec!["copy".to_owned()], 5403);
    let planned = |world: &World| {
        let mut site = world.site(0);
        site.daemon.has_agreement = true;
        let mut answers = world.answers(0, &site, &wish);
        answers.only_without_tls = Some(Address::new("a", 5403));
        plan(&site, &wish, &answers)
    };
    let mut world = joined(2, Algorithm::FfSplit);
    let notes = planned(&world).unwrap().notes.concat();
    assert!(notes.contains("requires TLS"), "{notes}");
    world.nodes[1].switch_off();
    let refusal = planned(&world).unwrap_err().to_string();
    assert!(refusal.contains("Fix: start"), "{refusal}");
}

#[test]
fn start_of_corosync_checks_sbd() {
    let mut world = joined(2, Algorithm::FfSplit);
    world.nodes[0].switch_off();
    let mut site = world.site(0);
    site.sbd = Some(Sbd {
        file: "/etc/default/sbd".into(),
        running: None,
        configured: Ok(Watchdog {
            seconds: 5,
            disk: None,
            may_be_newer: false,
        }),
    });
    let refusal = judge(&site, &[Step::StartCorosync])
        .unwrap_err()
        .to_string();
    assert!(refusal.contains("SBD resets this node"), "{refusal}");
}

#[test]
fn configure_refuses_three_nodes() {
    let configure = |host: &str| Wish::Configure(vec![host.to_owned()], 5403);
    let refusal = whole(&mut cluster(3, "", None), 0, &configure("a")).unwrap_err();
    assert!(refusal.contains("--algorithm"), "{refusal}");
    whole(&mut cluster(4, "", None), 0, &configure("a")).unwrap();
    whole(&mut joined(3, Algorithm::Lms), 0, &configure("copy")).unwrap();
}

/// The checks compare with the arbiters that corosync has loaded.
#[test]
fn edited_arbiters_are_checked_too() {
    let mut world = joined(2, Algorithm::FfSplit);
    let set = set("other");
    for (host, port, wish, reason) in [
        ("other", None, &set, "another CA"),
        ("other", None, &Wish::Join(Join::default()), "another CA"),
        ("a", Some(7), &Wish::Join(Join::default()), "still answers"),
    ] {
        world.nodes[0].file.set_arbiters(&[host.to_owned()], port);
        let refusal = whole(&mut world, 0, wish).unwrap_err();
        assert!(refusal.contains(reason), "{refusal}");
    }
}

#[test]
fn new_machine_has_no_quorum_to_lose() {
    let mut world = joined(2, Algorithm::FfSplit);
    let mut site = world.site(0);
    let of_debian = String::from_utf8(conf(1, "").bytes())
        .unwrap()
        .replace("name: c", "name: debian");
    world.nodes.pop();
    world.nodes[0].file = CorosyncConf::parse(of_debian.as_bytes());
    world.nodes[0].boot();
    site.corosync = world.site(0).corosync;
    assert!(site.node().unwrap().unwrap().view().unwrap().quorate);
    assert_eq!(judge(&site, &[Step::RestartCorosync]).unwrap(), [""; 0]);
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

#[test]
fn stop_asks_only_if_the_quorum_needs_the_vote() {
    let mut world = joined(2, Algorithm::FfSplit);
    let asked = |world: &World| judge(&world.site(0), &[Step::StopDaemon]).unwrap().concat();
    assert_eq!(asked(&world), "");
    world.nodes[1].switch_off();
    assert!(asked(&world).contains("no quorum until"));
}

#[test]
fn disable_asks_only_if_a_reboot_needs_the_vote() {
    for (expected, asks) in [(3, false), (4, true)] {
        let mut world = joined(2, Algorithm::FfSplit);
        for node in &mut world.nodes {
            node.file
                .apply(&Remedy::Set("quorum.expected_votes", expected.to_string()));
            node.boot();
        }
        let asked = judge(&world.site(0), &[Step::Disable]).unwrap().concat();
        assert_eq!(asked.contains("no quorum after a reboot"), asks);
        world.nodes[0].is_enabled = false;
        world.nodes[0].boot();
        assert_eq!(world.is_quorate(0, &[0, 1], true), !asks);
    }
}

/// A template has added the device on node 1 only.
#[test]
fn arbiters_set_holds_a_first_vote_back() {
    let mut world = cluster(2, "two_node: 1\n", None);
    let template = joined(2, Algorithm::FfSplit).nodes.remove(0);
    (world.nodes[0].file, world.nodes[0].ca) = (template.file, template.ca);
    whole(&mut world, 0, &set("copy")).unwrap();
    assert!(world.nodes[0].daemon.is_some() && !world.can_vote(0));
}

/// A cluster tool has removed the device, but not the stored arbiters. Then a template has added it on node 1 only.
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
        let said = [plan.doubts, plan.questions].map(|texts| texts.concat().contains("another CA"));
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

#[test]
fn join_warns_of_cold_start_with_wait_for_all() {
    for (quorum, expected) in [("wait_for_all: 1\n", [true, false]), ("", [false, false])] {
        let (mut world, wish) = (cluster(2, quorum, None), join("a", Algorithm::FfSplit));
        let warns = [0, 1].map(|node| {
            let site = world.site(node);
            let plan = plan(&site, &wish, &world.answers(node, &site, &wish)).unwrap();
            whole(&mut world, node, &wish).unwrap();
            plan.notes.concat().contains("Do not restart the cluster")
        });
        assert_eq!(warns, expected, "{quorum}");
    }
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

#[test]
fn commands_refuse_an_unloaded_node() {
    let mut world = joined(2, Algorithm::FfSplit);
    world.nodes[0].file = joined(4, Algorithm::FfSplit).nodes.remove(0).file;
    for wish in [set("copy"), Wish::Remove] {
        let refusal = whole(&mut world, 0, &wish).unwrap_err();
        assert!(refusal.contains("nodelist.node.2.nodeid"), "{refusal}");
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
    assert!(refusal.contains("two_node beside"), "{refusal}");
    whole(&mut world, 0, &Wish::Join(Join::default())).unwrap();
    whole(&mut world, 0, &set("copy")).unwrap();
    assert!(world.can_vote(0) && !world.nodes[0].file.is_set(TWO_NODE));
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

/// The nodes of the model have no agreement, like those with a C arbiter.
#[test]
fn join_asks_about_edited_arbiters() {
    let mut world = joined(2, Algorithm::FfSplit);
    world.nodes[0].file.set_arbiters(&["copy".to_owned()], None);
    let run = whole(&mut world, 0, &Wish::Join(Join::default())).unwrap();
    assert!(run.questions.contains("two quorate halves"), "{run:?}");
}

#[test]
fn change_without_agreement_is_asked_unseen() {
    let configure = Wish::Configure(vec!["copy".to_owned()], 5403);
    for wish in [set("copy"), configure] {
        for (has_agreement, is_old_up) in [(false, true), (false, false), (true, true)] {
            let mut world = joined(2, Algorithm::FfSplit);
            world.nodes[0].switch_off();
            if !is_old_up {
                world.arbiters.remove("a");
            }
            let mut site = world.site(0);
            site.daemon.has_agreement = has_agreement;
            let plan = plan(&site, &wish, &world.answers(0, &site, &wish)).unwrap();
            let said = [plan.questions, plan.doubts]
                .map(|texts| texts.concat().contains("two quorate halves"));
            assert_eq!(said, [!has_agreement && is_old_up, !is_old_up]);
        }
    }
}

#[test]
fn vote_of_peer_shows_that_old_arbiter_works() {
    let (world, wish) = (joined(2, Algorithm::FfSplit), set("copy"));
    let mut site = world.site(0);
    let Process::Running(report) = &mut site.daemon.process else {
        panic!("no daemon");
    };
    report.link.state = ConnectionState::ConnectFailed;
    let plan = plan(&site, &wish, &world.answers(0, &site, &wish)).unwrap();
    assert!(plan.questions.concat().contains("two quorate halves"));
}

#[test]
fn one_name_must_lead_to_one_server() {
    let (world, wish) = (joined(2, Algorithm::FfSplit), set("copy"));
    let site = world.site(0);
    for (processes, is_refused) in [(&[7][..], false), (&[7, 8], true)] {
        let mut answers = world.answers(0, &site, &wish);
        let host = Host {
            processes: processes.iter().copied().collect(),
            ..Host::default()
        };
        answers.hosts.insert("copy".to_owned(), host);
        assert_eq!(plan(&site, &wish, &answers).is_err(), is_refused);
    }
}

#[test]
fn silent_second_address_is_asked_about() {
    for (world, wish) in [
        (joined(2, Algorithm::FfSplit), set("copy")),
        (cluster(2, "", None), join("copy", Algorithm::FfSplit)),
    ] {
        for (silent, questions) in [("192.0.2.2", 1), ("2001:db8::2", 0)] {
            let (site, silent) = (world.site(0), silent.parse().unwrap());
            let mut answers = world.answers(0, &site, &wish);
            let host = Host {
                addresses: vec!["192.0.2.1".parse().unwrap(), silent],
                silent: vec![silent],
                ..Host::default()
            };
            answers.hosts.insert("copy".to_owned(), host);
            let plan = plan(&site, &wish, &answers).unwrap();
            let asked = plan
                .questions
                .iter()
                .filter(|text| text.contains("several addresses"));
            assert_eq!(asked.count(), questions, "{plan:?}");
        }
    }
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

#[test]
fn arbiter_with_a_namesake_is_no_success() {
    for (state, cause, is_success) in [
        (
            ConnectionState::ConnectFailed,
            Some(FailureCause::DuplicateNodeId),
            false,
        ),
        (
            ConnectionState::Connected,
            Some(FailureCause::DuplicateNodeId),
            true,
        ),
        (ConnectionState::ConnectFailed, None, true),
    ] {
        let mut report = crate::fixture::device();
        report.servers = vec![report.all_servers()[0].clone(); 3];
        let link = &mut report.servers[2].link;
        link.state = state;
        link.last_failure = Some(LinkFailure {
            at_ms: link.connected_at_ms.unwrap(),
            text: String::new(),
            cause,
        });
        assert_eq!(check_no_namesake(&report).is_ok(), is_success, "{state:?}");
    }
}
