//! The verdict and the worst finding, as `status` shows them.

use super::*;
use crate::site::{PacemakerSettings, QuorumPolicy};
use libqdevice::report::HeuristicsMode;
use qdevice_health::fix::by_hand;

#[test]
fn verdict_includes_reboot_and_reset() {
    let node = Node::new(&conf());
    let healthy = node.running(|_, _| {});
    assert_eq!(
        status(&healthy),
        "The cluster keeps its quorum after any single failure.\n"
    );

    let mut disabled = healthy.clone();
    disabled.site.daemon.start = Ok(Start::ByHand);
    assert!(status(&disabled).starts_with("After a reboot, this node will get NO VOTE"));

    let conflict = Node::new(&conf().replace("quorum {", "quorum {\n two_node: 1"));
    assert!(
        status(&conflict.running(|_, _| {})).starts_with("After a reboot, corosync will NOT START")
    );

    let replaced = Node::new(&conf().replace("device {", "two_node: 1\nother {"));
    let text = status(&replaced.running(|_, _| {}));
    assert!(
        text.starts_with("After a reboot, this node will have NO DEVICE"),
        "{text}"
    );
    assert!(
        text.contains("Fix: copy corosync.conf from east2"),
        "{text}"
    );

    node.enable_sbd("SBD_WATCHDOG_TIMEOUT=5");
    assert!(status(&node.running(|_, _| {})).starts_with("SBD can RESET this node"));
}

#[test]
fn masked_unit_and_unloaded_edit_end_the_verdict() {
    let healthy = Node::new(&conf()).running(|_, _| {});
    let mut masked = healthy.clone();
    masked.machine.is_daemon_masked = true;
    assert!(status(&masked).starts_with("After a reboot, this node will get NO VOTE"));
    masked.site.daemon.process = Process::Stopped;
    assert!(status(&masked).contains("Fix: run systemctl unmask corosync-qdevice"));
    masked.site.is_corosync_masked = true;
    assert!(status(&masked).starts_with("After a reboot, corosync will NOT START"));
    for (from, to) in [
        ("192.0.2.2", "192.0.2.9"),
        ("version: 2", "version: 2\nsecauth: on"),
        ("version: 2", "version: 2\ntransport: udpu"),
        ("version: 2", "version: 2\nip_version: ipv6"),
    ] {
        let mut edited = healthy.clone();
        edited.file = Ok(CorosyncConf::parse(conf().replace(from, to).as_bytes()));
        let text = status(&edited);
        assert!(
            text.starts_with("It is unknown") && text.contains("Fix: undo"),
            "{text}"
        );
    }
}

#[test]
fn own_address_of_arbiter_is_a_shared_machine() {
    let mut situation = Node::new(&conf()).running(|_, _| {});
    situation.look_up_names();
    // A tunnel may begin at a loopback address.
    assert_eq!(diagnose(&situation).verdict.survives, Some(true));
    situation.network.own_addresses.push([127, 0, 0, 1].into());
    let text = status(&situation);
    assert!(
        text.starts_with("The cluster does NOT survive the failure of east1."),
        "{text}"
    );
    assert!(text.contains("runs on a node of this cluster"), "{text}");
}

#[test]
fn name_of_other_node_can_lead_to_the_arbiter() {
    let named = conf().replace("nodeid: 2", "nodeid: 2\nname: east2");
    let mut situation = Node::new(&named).running(|_, _| {});
    for name in ["127.0.0.1", "east2"] {
        let found = Ok(vec![[198, 51, 100, 2].into()]);
        situation.network.addresses.insert(name.to_owned(), found);
    }
    let text = status(&situation);
    assert!(text.contains("NOT survive the failure of east2."), "{text}");
}

#[test]
fn own_ring_name_must_not_lead_to_loopback() {
    let named = conf()
        .replace("ring0_addr: 192.0.2.1", "ring0_addr: east1")
        .replace("ring0_addr: 192.0.2.2", "ring0_addr: east2");
    let (debian, real) = ([127, 0, 1, 1], [192, 0, 2, 9]);
    for (own, other, is_found) in [
        (debian, real, true),
        (real, debian, false),
        (debian, debian, false),
    ] {
        let mut situation = Node::new(&named).running(|_, _| {});
        for (name, address) in [("east1", own), ("east2", other)] {
            let found = Ok(vec![address.into()]);
            situation.network.addresses.insert(name.to_owned(), found);
        }
        let first = diagnose(&situation).findings.remove(0).text;
        let words = "ring address east1 resolves to the loopback address 127.0.1.1";
        assert_eq!(first.contains(words), is_found, "{first}");
    }
}

#[test]
fn gateway_is_a_risk_only_on_another_node() {
    use crate::doctor::routes::FirstHop;
    let via = |last| Some(FirstHop::Gateway([192, 0, 2, last].into()));
    let named = conf()
        .replace("nodeid: 1", "nodeid: 1\nname: east1")
        .replace("nodeid: 2", "nodeid: 2\nname: east2");
    for (hops, survives) in [
        ([via(2), via(2)], false),
        ([None, via(2)], false),
        ([via(2), Some(FirstHop::Other)], true),
        ([via(1), None], true),
        ([via(9), None], true),
        ([via(254), None], true),
    ] {
        let mut situation = Node::new(&named).running(|_, _| {});
        let network = &mut situation.network;
        for (name, last) in [
            ("192.0.2.1", 1),
            ("192.0.2.2", 2),
            ("east1", 254),
            ("east2", 254),
        ] {
            let found = Ok(vec![[192, 0, 2, last].into()]);
            network.addresses.insert(name.to_owned(), found);
        }
        let arbiter = vec![[198, 51, 100, 1].into(), [203, 0, 113, 1].into()];
        for (address, hop) in arbiter.iter().zip(hops) {
            network.routes.extend(hop.map(|hop| (*address, hop)));
        }
        network
            .addresses
            .insert("127.0.0.1".to_owned(), Ok(arbiter));
        assert_eq!(
            diagnose(&situation).verdict.survives,
            Some(survives),
            "{hops:?}"
        );
    }
}

#[test]
fn any_error_ends_the_verdict() {
    let mut situation = Node::new(&conf()).running(|_, _| {});
    let found = Finding::warning(Code::Clock, "It is wrong", by_hand("set it"));
    situation.machine.file_tests.push(found);
    assert_eq!(diagnose(&situation).verdict.survives, Some(true));
    situation.machine.file_tests[0].severity = Severity::Error;
    assert_eq!(diagnose(&situation).verdict.survives, None);
}

#[test]
fn stopped_corosync_is_started_before_the_reload() {
    let node = Node::new(&conf().replace("quorum {", "quorum {\n two_node: 1"));
    fs::write(node.0.path().join("pve"), "").unwrap();
    let fix = node.findings().remove(0).remedy.unwrap();
    let expected =
        "in /etc/corosync/corosync.conf on every node. Then run systemctl start corosync,";
    assert!(fix.contains(expected), "{fix}");
}

#[test]
fn unloaded_removal_of_two_node_needs_no_edit() {
    let situation = Node::new(&conf()).running(|view, _| view.flags.push("two-node".to_owned()));
    let text = status(&situation);
    assert!(
        text.contains("Fix: run corosync-qdevice-tool join"),
        "{text}"
    );
}

#[test]
fn masked_node_gets_no_other_fix() {
    let mut situation = Node::new(&conf().replace("tls: off", "tls: required")).stopped();
    situation.site.is_corosync_masked = true;
    situation.site.daemon.has_certificates = false;
    let texts: Vec<String> = diagnose(&situation)
        .findings
        .into_iter()
        .map(|one| one.text)
        .collect();
    assert_eq!(texts, ["corosync is masked"]);
}

#[test]
fn stopped_pacemaker_is_not_called_safe() {
    let mut situation = Node::new(&conf()).running(|_, _| {});
    situation.machine.pacemaker = Ok(Pacemaker::Stopped);
    let text = status(&situation);
    assert!(
        text.starts_with("It is unknown") && text.contains("start pacemaker"),
        "{text}"
    );
}

#[test]
fn finds_unloaded_edit_without_a_device() {
    let third = "nodelist {\nnode {\nring0_addr: 192.0.2.3\nnodeid: 3\n}";
    let two = conf().replace("device {", "other {");
    let three = two.replace("nodelist {", third);
    let mut healthy = Node::new(&three).stopped();
    let view = QuorumView::example(&[(NodeState::Member, &[][..]); 3]);
    let view = QuorumView {
        expected_votes: 3,
        quorum: 2,
        device_votes: 0,
        ..view
    };
    healthy.site.corosync = Ok(Some(Corosync::with(view, healthy.file.as_ref().unwrap())));
    assert_eq!(
        status(&healthy),
        "The cluster keeps its quorum after any single failure.\n"
    );
    for file in [
        three.replace(
            "  node {\n    ring0_addr: 192.0.2.2\n    nodeid: 2\n  }\n",
            "",
        ),
        three.replace("nodeid: 3", "nodeid: 3\nquorum_votes: 3"),
        three.replace("quorum {", "quorum {\nauto_tie_breaker: 1"),
    ] {
        let mut edited = healthy.clone();
        edited.file = Ok(CorosyncConf::parse(file.as_bytes()));
        let text = status(&edited);
        assert!(
            text.starts_with("It is unknown") && text.contains("Fix: undo"),
            "{text}"
        );
    }
    healthy.site.is_corosync_masked = true;
    assert!(status(&healthy).starts_with("After a reboot, corosync will NOT START"));
}

#[test]
fn finds_member_with_older_file() {
    let mut situation = Node::new(&conf()).running(|_, _| {});
    situation.machine.last_versions = [(NodeId(1), 20), (NodeId(2), 20)].into();
    assert_eq!(diagnose(&situation).verdict.survives, Some(true));
    situation.machine.last_versions.insert(NodeId(2), 5);
    let text = status(&situation);
    assert!(
        text.contains("NOT START") && text.contains("from east1 to east2"),
        "{text}"
    );
}

#[test]
fn unloaded_conflict_needs_no_restart() {
    let edited = conf().replace("quorum {", "quorum {\nauto_tie_breaker: 1");
    let loaded = Node::new(&edited).running(|_, _| {});
    assert!(status(&loaded).contains("Fix: stop the cluster"));
    let mut unloaded = Node::new(&conf()).running(|_, _| {});
    unloaded.file = loaded.file;
    assert!(status(&unloaded).contains("Fix: remove quorum.auto_tie_breaker"));
}

#[test]
fn only_a_higher_version_is_not_undone() {
    let with = |lines: &str| conf().replace("version: 2", &format!("version: 2\n{lines}"));
    let mut situation = Node::new(&with("config_version: 5\nsecauth: on")).running(|_, _| {});
    for (lines, fix) in [
        ("config_version: 20\nsecauth: on", "Fix: give every node"),
        ("config_version: 4\nsecauth: on", "Fix: undo"),
        ("config_version: 20", "Fix: undo"),
    ] {
        situation.file = Ok(CorosyncConf::parse(with(lines).as_bytes()));
        assert!(status(&situation).contains(fix), "{lines}");
    }
}

#[test]
fn missing_key_file_is_not_a_wrong_line() {
    let mut situation = Node::new(&conf()).running(|_, _| {});
    let reason = "Could not open /etc/corosync/authkey: No such file or directory";
    situation.machine.corosync_test = TestResult::Rejected(reason.to_owned());
    assert!(status(&situation).contains("Fix: copy this key file"));
}

#[test]
fn edit_of_a_link_is_not_reloaded() {
    let with = |lines: &str| {
        let links = conf().replace("nodeid:", "ring1_addr: other\nnodeid:");
        links.replace(
            "version: 2",
            &format!("version: 2\ninterface {{\n{lines}\n}}"),
        )
    };
    for (loaded, edited, is_found) in [
        ("", "mcastport: 5415", true),
        ("mcastport: 5415", "", true),
        ("", "linknumber: 1\nknet_transport: sctp", true),
        ("", "linknumber: 1\nmcastport: 5405", true),
        ("", "linknumber: 1\nmcastport: 5406", false),
        ("", "linknumber: 2\nmcastport: 5415", false),
        ("", "knet_link_priority: 5", false),
    ] {
        let mut situation = Node::new(&with(loaded)).running(|_, _| {});
        situation.file = Ok(CorosyncConf::parse(with(edited).as_bytes()));
        let text = status(&situation);
        assert_eq!(text.contains("Fix: undo"), is_found, "{edited}: {text}");
        assert_eq!(text.starts_with("It is unknown"), is_found, "{text}");
        assert!(!text.contains("cfgtool"), "{text}");
    }
}

#[test]
fn unknown_watchdog_is_no_harm() {
    for (seconds, is_file_newer, survives) in [
        (35, true, Some(true)),
        (35, false, Some(true)),
        (5, true, Some(false)),
    ] {
        let node = Node::new(&conf());
        node.enable_sbd(&format!("SBD_WATCHDOG_TIMEOUT={seconds}"));
        let mut situation = node.running(|_, _| {});
        let sbd = situation.site.sbd.as_mut().unwrap();
        sbd.running = Some(Err(crate::site::Unknown("it cannot be read".to_owned())));
        sbd.is_file_newer = is_file_newer;
        let verdict = diagnose(&situation).verdict;
        assert_eq!(verdict.survives, survives, "{seconds} {is_file_newer}");
        let text = verdict.sentences.join(" ");
        let names_assumption = text.contains("assumes that sbd has been restarted");
        assert_eq!(names_assumption, is_file_newer && seconds == 35, "{text}");
        assert_eq!(verdict.unchecked.is_empty(), is_file_newer);
    }
}

#[test]
fn pacemaker_can_defeat_the_vote() {
    for (policy, has_fencing, standby, survives, words) in [
        (
            QuorumPolicy::Ignore,
            false,
            &[][..],
            false,
            "both halves run",
        ),
        (
            QuorumPolicy::Ignore,
            true,
            &[],
            false,
            "can fence the other",
        ),
        (
            QuorumPolicy::Freeze,
            false,
            &[],
            false,
            "both halves can run",
        ),
        (QuorumPolicy::Freeze, true, &[], true, "keeps its quorum"),
        (QuorumPolicy::Stop, false, &[], true, "has no fencing"),
        (QuorumPolicy::Stop, true, &[1], true, "prefer-active"),
        (QuorumPolicy::Stop, true, &[2], true, "keeps its quorum"),
        (QuorumPolicy::Stop, true, &[1, 2], true, "keeps its quorum"),
    ] {
        let mut situation =
            Node::new(&conf()).running(|_, report| report.heuristics.mode = HeuristicsMode::Off);
        let standby = standby.iter().copied().map(NodeId).collect();
        situation.machine.pacemaker = Ok(Pacemaker::Running(PacemakerSettings {
            policy,
            has_fencing,
            has_watchdog_timeout: false,
            standby,
        }));
        let text = status(&situation);
        assert!(text.contains(words), "{words}: {text}");
        assert_eq!(
            diagnose(&situation).verdict.survives,
            Some(survives),
            "{text}"
        );
    }
}

#[test]
fn stranger_at_the_arbiter_ends_the_verdict() {
    let node = Node::new(&conf());
    let text = status(&node.running(|_, report| report.other_node_list = vec![NodeId(3)]));
    assert!(text.starts_with("It is unknown"), "{text}");
    assert!(text.contains("also sees node 3 using this"), "{text}");
}

#[test]
fn restart_waits_during_forced_vote() {
    let node = Node::new(&conf().replace("device {", "device {\nsync_timeout: 5000"));
    for is_alone in [true, false] {
        let situation = node.running(|view, report| {
            if is_alone {
                (view.nodes[1].state, view.total_votes) = (NodeState::Dead, 2);
                report.membership.pop();
            }
            report.forced = from_value(json!({"is_cast": true, "starts_at_ms": 1})).unwrap();
        });
        let findings = diagnose(&situation).findings;
        let found = findings.iter().find(|one| one.code == Code::Timeouts);
        let fix = found.unwrap().remedy.as_deref().unwrap();
        assert_eq!(fix.starts_with("start "), is_alone, "{fix}");
        assert!(fix.contains("restart corosync-qdevice"), "{fix}");
    }
}

/// Returns the situation of a node whose daemon is stopped. No other daemon runs either.
fn without_daemons(node: &Node, peer: NodeState, has_voted: bool) -> Situation {
    let mut situation = node.running(|view, _| {
        view.nodes.iter_mut().for_each(|voter| voter.device.clear());
        (view.nodes[1].state, view.quorate) = (peer, peer == NodeState::Member);
    });
    situation.silence = node.stopped().silence;
    let daemon = &mut situation.site.daemon;
    (daemon.process, daemon.has_voted) = (Process::Stopped, has_voted);
    situation
}

fn fix_of(situation: &Situation, code: Code) -> String {
    let mut findings = diagnose(situation).findings.into_iter();
    let found = findings.find(|one| one.code == code);
    found.unwrap().remedy.unwrap().into()
}

#[test]
fn plain_start_needs_a_used_device() {
    let node = Node::new(&conf());
    for (peer, has_voted, start) in [
        (NodeState::Member, false, "run corosync-qdevice-tool join"),
        (NodeState::Member, true, "if all nodes have run with"),
        // The C daemon may have run here.
        (NodeState::Dead, false, "if all nodes have run with"),
        (NodeState::Dead, true, "run systemctl start"),
    ] {
        let situation = without_daemons(&node, peer, has_voted);
        let fix = fix_of(&situation, Code::DaemonStopped);
        assert!(fix.starts_with(start), "{peer:?} {has_voted}: {fix}");
    }
}

#[test]
fn edit_of_new_device_starts_nothing() {
    let node = Node::new(&conf().replace("device {", "device {\nsync_timeout: 5000"));
    let mut situation = without_daemons(&node, NodeState::Member, false);
    let fix = fix_of(&situation, Code::Timeouts);
    assert!(
        fix.contains("cfgtool -R") && !fix.contains("restart"),
        "{fix}"
    );
    let old = conf().replace("device {", "other {");
    let view = situation.view().unwrap().clone();
    let corosync = Corosync::with(view, &CorosyncConf::parse(old.as_bytes()));
    situation.site.corosync = Ok(Some(corosync));
    let fix = fix_of(&situation, Code::Timeouts);
    assert!(
        fix.ends_with("every node. Then run this command again"),
        "{fix}"
    );
}

#[test]
fn two_node_stays_in_the_file_beside_sbd() {
    let node = Node::new(&conf().replace("device {", "two_node: 1\ndevice {"));
    node.enable_sbd("SBD_WATCHDOG_TIMEOUT=35");
    let fix = fix_of(&node.running(|_, _| {}), Code::ConfConflict);
    assert!(fix.starts_with("set quorum.two_node to 0"), "{fix}");
}
