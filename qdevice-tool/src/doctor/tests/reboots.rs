//! Whether the verdict allows a reboot, and what it makes of checks that could not run.

use super::*;
use crate::site::{PacemakerSettings, QuorumPolicy, Unknown, Watchdog};
use libqdevice::report::HeuristicsMode;
use qdevice_health::fix::by_hand;

fn healthy() -> Situation {
    Node::new(&conf()).running(|_, _| {})
}

/// Returns the output of `wait --safe`.
fn reasons(situation: &Situation) -> String {
    diagnose(situation).reasons_against_reboot().join("\n")
}

fn with_pacemaker(mut situation: Situation, policy: QuorumPolicy, standby: &[u32]) -> Situation {
    situation.machine.pacemaker = Ok(Pacemaker::Running(PacemakerSettings {
        policy,
        has_fencing: false,
        has_watchdog_timeout: false,
        standby: standby.iter().copied().map(NodeId).collect(),
    }));
    situation
}

fn with_sbd(watchdog: Result<Watchdog, Unknown>) -> Situation {
    let mut situation = healthy();
    situation.site.sbd = Some(Sbd {
        has_crmsh: false,
        file: "/etc/default/sbd".into(),
        running: Some(watchdog.clone()),
        is_file_newer: false,
        delay: None,
        configured: watchdog,
    });
    situation
}

#[test]
fn too_many_expected_votes_forbid_a_reboot() {
    assert_eq!(reasons(&healthy()), "");
    let node = Node::new(&conf().replace("quorum {", "quorum {\n expected_votes: 4"));
    let situation = node.running(|view, _| (view.expected_votes, view.quorum) = (4, 3));
    let text = reasons(&situation);
    assert!(
        text.contains("does NOT survive") && text.contains("expects 4 votes"),
        "{text}"
    );
}

#[test]
fn reboot_needs_quorum() {
    let situation =
        Node::new(&conf()).running(|view, report| (view.quorate, report.quorate) = (false, false));
    assert!(reasons(&situation).starts_with("This node has no quorum"));
    assert_ne!(reasons(&Node::new(&conf()).stopped()), "");
}

#[test]
fn restarted_arbiter_delays_a_reboot() {
    let situation = Node::new(&conf()).running(|_, report| {
        report.link.waits_until_ms = Some(Moment(report.heading.at_ms.0 + 3_000));
    });
    assert_eq!(
        reasons(&situation),
        "Arbiter 127.0.0.1 has restarted and is waiting for about 3 s"
    );
}

#[test]
fn late_check_delays_only_a_reboot() {
    let mut situation = healthy();
    situation.late = Some(Finding::warning(
        Code::CheckFailed,
        "A disk is late",
        by_hand("wait"),
    ));
    let verdict = diagnose(&situation).verdict;
    assert_eq!(
        (verdict.survives, verdict.can_spare_host),
        (Some(true), None)
    );
    assert_eq!(reasons(&situation), "A disk is late");
}

#[test]
fn stalled_corosync_is_not_restarted() {
    let mut situation = Node::new(&conf()).running(|_, report| report.ring_stalled = true);
    situation.site.corosync = Err(Unknown("corosync is not responding".to_owned()));
    let findings = diagnose(&situation).findings;
    let codes: Vec<Code> = findings.iter().map(|finding| finding.code).collect();
    assert!(
        codes.contains(&Code::Split) && !codes.contains(&Code::CheckFailed),
        "{findings:?}"
    );
}

#[test]
fn missing_right_is_only_named() {
    let mut situation = with_sbd(Err(Unknown("the disk cannot be opened".to_owned())));
    situation.machine.is_root = false;
    let verdict = diagnose(&situation).verdict;
    assert_eq!(
        (verdict.survives, verdict.can_spare_host),
        (Some(true), Some(true))
    );
    assert_eq!(
        verdict.unchecked,
        ["Cannot check the SBD watchdog timeout: permission denied"]
    );
}

#[test]
fn broken_hook_or_heuristics_allow_a_reboot() {
    for code in [Code::HookRefused, Code::HeuristicsCommand] {
        let mut situation = healthy();
        situation
            .machine
            .file_tests
            .push(Finding::error(code, "It fails", by_hand("repair it")));
        assert_eq!(reasons(&situation), "", "{code:?}");
    }
}

#[test]
fn short_watchdog_needs_a_disk_for_a_reboot() {
    for disk in [Some("/dev/disk".to_owned()), None] {
        let can_spare_host = Some(disk.is_some());
        let situation = with_sbd(Ok(Watchdog {
            seconds: 5,
            disk,
            msgwait: None,
            may_be_newer: false,
        }));
        let verdict = diagnose(&situation).verdict;
        assert_eq!(
            (verdict.survives, verdict.can_spare_host),
            (Some(false), can_spare_host)
        );
    }
}

#[test]
fn standby_is_mentioned_only_without_heuristics() {
    for (mode, is_mentioned) in [(HeuristicsMode::Off, true), (HeuristicsMode::Sync, false)] {
        let situation = Node::new(&conf()).running(|_, report| report.heuristics.mode = mode);
        let situation = with_pacemaker(situation, QuorumPolicy::Stop, &[1]);
        let diagnosis = diagnose(&situation);
        let has_finding = diagnosis
            .problems()
            .any(|one| one.code == Code::StandbyWins);
        assert_eq!(
            (diagnosis.verdict.survives, has_finding),
            (Some(true), is_mentioned)
        );
        assert_eq!(reasons(&situation), "");
    }
}

#[test]
fn finds_every_standby_half_with_tie_breaker() {
    let more_nodes = "nodelist {\n node {\n ring0_addr: 192.0.2.3\n nodeid: 3\n }\n node {\n ring0_addr: 192.0.2.4\n nodeid: 4\n }";
    for tie_breaker in 1..=4 {
        let conf = conf().replace("nodelist {", more_nodes).replace(
            "tls: off",
            &format!("tls: off\n tie_breaker: {tie_breaker}"),
        );
        let four_nodes = Node::new(&conf).running(|view, report| {
            let flags: &[&str] = &["registered", "alive", "cast-vote"];
            *view = QuorumView::example(&[(NodeState::Member, flags); 4]);
            report.heuristics.mode = HeuristicsMode::Off;
            for id in [3, 4] {
                report.membership.push(NodeId(id));
                let node = from_value(json!({"id": id, "data_center": 0})).unwrap();
                report.configured.push(node);
            }
        });
        for set in 0..16 {
            let standby: Vec<u32> = (1..=4).filter(|id| set & (1 << (id - 1)) != 0).collect();
            let situation = with_pacemaker(four_nodes.clone(), QuorumPolicy::Stop, &standby);
            assert_eq!(
                diagnose(&situation)
                    .problems()
                    .any(|one| one.code == Code::StandbyWins),
                standby.contains(&tie_breaker) && matches!(standby.len(), 2 | 3),
                "tie-breaker {tie_breaker}, standby {standby:?}"
            );
        }
    }
}

#[test]
fn defeated_vote_is_said_in_every_state() {
    let node = Node::new(&conf());
    let mut silent = healthy();
    silent.site.corosync = Err(Unknown("corosync is not responding".to_owned()));
    for situation in [
        healthy(),
        silent,
        node.running(|_, report| {
            (report.link.state, report.reaching) = (ConnectionState::ConnectFailed, Vec::new());
        }),
        node.running(|view, report| (view.quorate, report.quorate) = (false, false)),
    ] {
        let text = status(&with_pacemaker(situation, QuorumPolicy::Ignore, &[]));
        assert!(
            text.contains("does NOT STOP") && text.contains("has no fencing, so"),
            "{text}"
        );
    }
}
