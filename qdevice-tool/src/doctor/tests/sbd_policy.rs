//! The value of `no-quorum-policy` and the start delay that the doctor proposes beside SBD.

use super::*;
use crate::site::{PacemakerSettings, QuorumPolicy, Unknown, Watchdog};
use std::collections::BTreeSet;

/// Returns a healthy cluster that Pacemaker fences with diskless SBD.
fn cluster(nodes: u32, policy: QuorumPolicy) -> Situation {
    let node = |id| format!("\n node {{\n ring0_addr: 192.0.2.{id}\n nodeid: {id}\n }}");
    let more: String = (3..=nodes).map(node).collect();
    let node = Node::new(&conf().replace("nodelist {", &format!("nodelist {{{more}")));
    node.enable_sbd("SBD_WATCHDOG_TIMEOUT=35");
    let mut situation = node.running(|view, report| {
        let flags: &[&str] = &["registered", "alive", "cast-vote"];
        let members: Vec<_> = (0..nodes).map(|_| (NodeState::Member, flags)).collect();
        *view = QuorumView::example(&members);
        for id in 3..=nodes {
            report.membership.push(NodeId(id));
            let node = from_value(json!({"id": id, "data_center": 0})).unwrap();
            report.configured.push(node);
        }
    });
    situation.machine.pacemaker = Ok(Pacemaker::Running(PacemakerSettings {
        policy,
        has_fencing: true,
        has_watchdog_timeout: true,
        standby: BTreeSet::new(),
    }));
    situation
}

/// Returns the code of each finding that changes the policy, and the value that it sets.
fn advice(situation: &Situation) -> String {
    let findings = diagnose(situation).findings;
    let advice = findings.iter().filter_map(|finding| {
        let fix = finding.remedy.as_ref()?;
        let (_, value) = fix.split_once("no-quorum-policy --update ")?;
        Some(format!("{}: {value}", finding.code.word()))
    });
    advice.collect::<Vec<_>>().join(", ")
}

#[test]
fn three_nodes_with_diskless_sbd_need_suicide() {
    for (nodes, policy, expected) in [
        (2, QuorumPolicy::Stop, ""),
        (2, QuorumPolicy::Ignore, "quorum-ignored: stop"),
        (3, QuorumPolicy::Stop, "sbd-policy: suicide"),
        (4, QuorumPolicy::Freeze, "sbd-policy: suicide"),
        (3, QuorumPolicy::Ignore, "quorum-ignored: suicide"),
        (3, QuorumPolicy::Fence, ""),
    ] {
        assert_eq!(
            advice(&cluster(nodes, policy)),
            expected,
            "{nodes} {policy:?}"
        );
    }
}

#[test]
fn other_fencing_needs_no_suicide() {
    let with_disk = Watchdog {
        seconds: 35,
        disk: Some("/dev/disk".to_owned()),
        msgwait: None,
        may_be_newer: false,
    };
    for configured in [Ok(with_disk), Err(Unknown("the disk hangs".to_owned()))] {
        let mut situation = cluster(4, QuorumPolicy::Stop);
        situation.site.sbd.as_mut().unwrap().configured = configured;
        assert_eq!(advice(&situation), "");
        situation.site.sbd = None;
        assert_eq!(advice(&situation), "");
    }
    for (has_fencing, has_watchdog_timeout) in [(false, true), (true, false)] {
        let mut situation = cluster(4, QuorumPolicy::Stop);
        situation.machine.pacemaker = Ok(Pacemaker::Running(PacemakerSettings {
            policy: QuorumPolicy::Stop,
            has_fencing,
            has_watchdog_timeout,
            standby: BTreeSet::new(),
        }));
        assert_eq!(advice(&situation), "");
    }
}

#[test]
fn warning_does_not_forbid_a_reboot() {
    let situation = cluster(4, QuorumPolicy::Stop);
    let (text, verdict) = (status(&situation), diagnose(&situation).verdict);
    assert!(text.contains("can make a service run twice"), "{text}");
    assert_eq!(verdict.can_spare_host, Some(true), "{text}");
}

/// Returns the finding about the start of sbd, with its fix.
fn start_warning(situation: &Situation) -> Option<String> {
    let diagnosis = diagnose(situation);
    assert_eq!(diagnosis.verdict.can_spare_host, Some(true));
    let finding = diagnosis.problems().find(|it| it.code == Code::Timeouts)?;
    assert_eq!(finding.severity, Severity::Warning);
    Some(doctor::with_fix(finding))
}

#[test]
fn delay_must_outlast_fencing_and_fit_the_unit() {
    let unit = include_str!("../../../../dist/sbd-start-limit.conf");
    assert!(unit.ends_with("\nTimeoutStartSec=150\n"), "{unit}");
    let of_guide = "TimeoutStartSec=150 in a drop-in for sbd.service and SBD_DELAY_START=120 in";
    for (delay, limit, words) in [
        (0, Some(90), &["fencing can take 107 s", of_guide][..]),
        (
            107,
            None,
            &["fencing can take 107 s", "set SBD_DELAY_START=120"],
        ),
        (0, Some(150), &["set SBD_DELAY_START=120"]),
        (70, Some(45), &["systemd only waits 45 s", of_guide]),
        (200, Some(200), &["Sec=250", "SBD_DELAY_START=200"]),
        (108, None, &[]),
        (120, Some(150), &[]),
    ] {
        let mut situation = cluster(2, QuorumPolicy::Stop);
        situation.site.sbd.as_mut().unwrap().delay = Some(delay);
        situation.machine.sbd_start_limit = limit;
        let warning = start_warning(&situation);
        assert_eq!(warning.is_none(), words.is_empty(), "{delay}: {warning:?}");
        for word in words {
            assert!(warning.as_ref().unwrap().contains(word), "{warning:?}");
        }
    }
}

/// crmsh sets 76 s and a limit of 91 s on a virtual machine, and no delay on a physical one.
#[test]
fn crmsh_needs_delay_in_pacemaker_unit() {
    let of_guide =
        "put ExecStartPre=/bin/sleep 120 and TimeoutStartSec=180 in a drop-in for pacemaker";
    for (delay, of_unit, words) in [
        (
            76,
            0,
            &["by 76 s, but fencing can take 107 s", of_guide][..],
        ),
        (0, 0, &[of_guide]),
        (0, 60, &["Pacemaker is delayed by 60 s", of_guide]),
        (120, 0, &["only waits 91 s", "SBD_DELAY_START=no", of_guide]),
        (76, 120, &[]),
        (0, 120, &[]),
    ] {
        let mut situation = cluster(2, QuorumPolicy::Stop);
        let sbd = situation.site.sbd.as_mut().unwrap();
        (sbd.delay, sbd.has_crmsh) = (Some(delay), true);
        situation.machine.sbd_start_limit = Some(91);
        situation.machine.pacemaker_delay = of_unit;
        let warning = start_warning(&situation);
        assert_eq!(warning.is_none(), words.is_empty(), "{delay}: {warning:?}");
        for word in words {
            assert!(warning.as_ref().unwrap().contains(word), "{warning:?}");
        }
    }
}

#[test]
fn longer_token_needs_longer_delay() {
    let mut situation = cluster(2, QuorumPolicy::Stop);
    situation.site.sbd.as_mut().unwrap().delay = Some(120);
    let corosync = situation.site.corosync.as_mut().unwrap();
    let view = &mut corosync.as_mut().unwrap().view;
    (view.token_ms, view.consensus_ms) = (Some(30_000), Some(36_000));
    let warning = start_warning(&situation).unwrap();
    assert!(warning.contains("SBD_DELAY_START=180"), "{warning}");
}

#[test]
fn sbd_that_does_not_fence_needs_no_delay() {
    for (has_fencing, has_watchdog_timeout, disk, warns) in [
        (true, false, Some("/dev/disk"), true),
        (true, false, None, false),
        (false, true, None, false),
    ] {
        let mut situation = cluster(2, QuorumPolicy::Stop);
        let sbd = situation.site.sbd.as_mut().unwrap();
        sbd.configured.as_mut().unwrap().disk = disk.map(str::to_owned);
        situation.machine.pacemaker = Ok(Pacemaker::Running(PacemakerSettings {
            policy: QuorumPolicy::Stop,
            has_fencing,
            has_watchdog_timeout,
            standby: BTreeSet::new(),
        }));
        assert_eq!(start_warning(&situation).is_some(), warns);
    }
}
