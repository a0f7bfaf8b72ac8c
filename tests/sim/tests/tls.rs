//! Simulates changes of the TLS settings, and other clusters with the same name.
//!
//! The clusters have two nodes and ffsplit.

use libqdevice::base::Algorithm;
use libqdevice::base::TlsSupport::{self, Required, Supported, Unsupported};
use sim::FaultKind::{
    Crash, CrashServer, CutFirstAddress, EditNode, EndDevice, Forget, NodeTls, Only, Renumber,
    RestartServer, ServerTls,
};
use sim::{
    Budgets, Fault, FaultKind, Flaw, Namesake, NodeEdit, Outcome, Plan, SecondAddress, Skip,
    Spelling, World, simulate_all,
};

const FOR_GOOD: u64 = u64::MAX;

/// Start, duration and kind of a fault.
type Step = (u64, u64, FaultKind);

fn plan(tls: &str, server_tls: TlsSupport, steps: &[Step]) -> Plan {
    let fault = |(at, duration, kind): Step| Fault { at, duration, kind };
    Plan {
        keys: vec![("net.tls", tls.to_owned())],
        server_tls,
        faults_end: 150_000,
        faults: steps.iter().cloned().map(fault).collect(),
        ..Plan::quiet(1, Algorithm::FfSplit, 2)
    }
}

/// Adds both nodes of another cluster, which run from 10 s on.
fn with_namesakes(mut plan: Plan, is_copy: bool, is_c: bool) -> Plan {
    for node in 0..2 {
        let namesake = Namesake {
            is_copy,
            is_c,
            ..Namesake::plain(node, plan.algorithm)
        };
        plan.faults.push(Fault {
            at: 10_000,
            duration: FOR_GOOD,
            kind: FaultKind::Namesake(namesake),
        });
    }
    plan
}

/// Runs a plan that must break no rule.
fn run(plan: &Plan) -> Outcome {
    let outcome = World::new(plan, Flaw::None).traced().run();
    assert_eq!(outcome.violation, None, "{plan}");
    outcome
}

/// Runs a plan at whose end the check of the right partition must find these nodes quorate.
fn recovers(plan: &Plan, quorate: &[u32]) -> Outcome {
    let outcome = run(plan);
    assert_eq!(outcome.skipped, None, "{plan}");
    assert_eq!(outcome.end.quorate, quorate, "{plan}");
    outcome
}

fn logs(outcome: &Outcome, text: &str) -> bool {
    outcome.trace.iter().any(|line| line.contains(text))
}

fn has_admitted_namesake(outcome: &Outcome) -> bool {
    logs(outcome, "New client 198.51.100.")
}

#[test]
fn random_tls_worlds_keep_every_rule() {
    let findings = simulate_all(0..300, 2, Plan::with_tls);
    assert!(findings.failures.is_empty(), "{:?}", findings.failures);
    let budgets = Budgets::of("tls").unwrap();
    assert_eq!(budgets.exceeded_by(&findings, 300), [""; 0]);
}

#[test]
fn random_edits_keep_every_rule() {
    let findings = simulate_all(0..300, 2, Plan::with_edits);
    assert!(findings.failures.is_empty(), "{:?}", findings.failures);
    let budgets = Budgets::of("edits").unwrap();
    assert_eq!(budgets.exceeded_by(&findings, 300), [""; 0]);
}

/// Node 1 reboots with another setting, and then node 2 is switched off.
#[test]
fn cluster_with_and_without_tls_keeps_quorum() {
    for (old, new) in [("on", Unsupported), ("off", Supported)] {
        let steps = [
            (20_000, FOR_GOOD, EditNode(0, NodeEdit::Tls(new))),
            (20_000, 30_000, Crash(0)),
            (70_000, 500, RestartServer),
            (100_000, FOR_GOOD, Crash(1)),
        ];
        for c_nodes in 0..=2 {
            let mut plan = plan(old, Supported, &steps);
            plan.c_nodes = c_nodes;
            let outcome = recovers(&plan, &[1]);
            // Node 1 may be refused while it is still alone in its ring.
            let trace = outcome.trace.iter();
            let later = trace.skip_while(|line| !line.contains("RestartServer"));
            let later: String = later.map(String::as_str).collect();
            assert!(later.contains("node_id 1) is admitted"), "{plan}");
            assert!(!later.contains("has no certificate"), "{plan}");
        }
    }
}

#[test]
fn real_nodes_take_their_ids_back_from_clone() {
    let steps = [(20_000, 30_000, Crash(1)), (70_000, 30_000, Crash(0))];
    for is_c in [false, true] {
        let mut plan = with_namesakes(plan("on", Supported, &steps), true, is_c);
        for fault in &mut plan.faults {
            if let FaultKind::Namesake(clone) = &mut fault.kind {
                clone.has_same_addresses = true;
            }
        }
        let outcome = run(&plan);
        let taken_back = |line: &&String| line.contains("is in the ring of the other nodes");
        assert_eq!(outcome.trace.iter().filter(taken_back).count(), 2, "{plan}");
    }
}

#[test]
fn namesake_does_not_replace_rebooting_node() {
    let steps = [(20_000, 40_000, Crash(1)), (90_000, FOR_GOOD, Crash(0))];
    for (is_copy, is_c) in [(false, false), (false, true), (true, false)] {
        let plan = with_namesakes(plan("on", Supported, &steps), is_copy, is_c);
        let outcome = recovers(&plan, &[2]);
        assert!(logs(&outcome, "client 198.51.100."), "{plan}");
        assert!(!has_admitted_namesake(&outcome), "{plan}");
    }
}

/// Both nodes and the arbiter lose their power, and only node 1 returns.
fn blackout(length: u64) -> [Step; 3] {
    [
        (20_000, 5_000, CrashServer),
        (20_000, length, Crash(0)),
        (20_000, FOR_GOOD, Crash(1)),
    ]
}

#[test]
fn required_tls_outlasts_blackout() {
    for is_c in [false, true] {
        let plan = with_namesakes(plan("required", Supported, &blackout(90_000)), false, is_c);
        assert!(!has_admitted_namesake(&recovers(&plan, &[1])), "{plan}");
    }
}

/// Node 1 must wait for the grant of the displaced node 2, which is 3.3 heartbeats for a C node.
#[test]
fn returning_node_displaces_namesakes() {
    for (is_c, wait) in [(false, 14_000), (true, 27_000)] {
        let mut plan = with_namesakes(plan("on", Supported, &blackout(90_000)), false, is_c);
        // The node needs up to 2 s to boot.
        plan.longest_outage = 90_000 + 2_000 + wait;
        assert!(has_admitted_namesake(&recovers(&plan, &[1])), "{plan}");
    }
}

#[test]
fn copy_wins_only_after_long_blackout() {
    let with_copy = |length| with_namesakes(plan("on", Required, &blackout(length)), true, false);
    assert!(!has_admitted_namesake(&recovers(&with_copy(30_000), &[1])));
    assert_eq!(run(&with_copy(50_000)).skipped, Some(Skip::NameTaken));
}

/// Gives the nodes and their namesakes the same host names.
fn with_same_names(steps: &[Step]) -> Plan {
    let rename = |node| {
        (
            0,
            FOR_GOOD,
            EditNode(node, NodeEdit::Spell(Spelling::ShortName)),
        )
    };
    let reload = |node| (1, 1, FaultKind::Reload(node));
    let steps = [&[rename(0), rename(1), reload(0), reload(1)], steps].concat();
    let mut plan = with_namesakes(plan("on", Required, &steps), true, false);
    for fault in &mut plan.faults {
        if let FaultKind::Namesake(clone) = &mut fault.kind {
            clone.spelling = Spelling::ShortName;
        }
    }
    plan
}

#[test]
fn copy_with_same_names_waits_for_real_grants() {
    for kind in [RestartServer, CrashServer] {
        for length in [500, 3_000] {
            let plan = with_same_names(&[(20_000, length, kind.clone())]);
            assert!(!has_admitted_namesake(&recovers(&plan, &[1, 2])), "{plan}");
        }
    }
    assert!(has_admitted_namesake(&run(&with_same_names(&blackout(
        30_000
    )))));
}

#[test]
fn copy_with_c_daemon_is_not_recognised() {
    let plan = plan("on", Required, &[(20_000, 40_000, Crash(1))]);
    let outcome = run(&with_namesakes(plan, true, true));
    assert_eq!(outcome.skipped, Some(Skip::MixedClusters));
}

#[test]
fn cluster_with_new_addresses_gets_vote_again() {
    let steps = [(20_000, 5_000, Renumber), (30_000, FOR_GOOD, Crash(1))];
    for tls in ["off", "required"] {
        let outcome = recovers(&plan(tls, Supported, &steps), &[1]);
        assert!(logs(&outcome, "shares no ring address"));
    }
}

/// Node 2 is off, and the arbiter restarts with another option `-s`.
fn restart_with(tls: TlsSupport, at: u64) -> [Step; 3] {
    [
        (20_000, FOR_GOOD, Crash(1)),
        (at, FOR_GOOD, ServerTls(tls)),
        (at, 500, RestartServer),
    ]
}

#[test]
fn lone_node_keeps_quorum_when_option_changes() {
    for (tls, old, new) in [
        ("on", Unsupported, Supported),
        ("off", Unsupported, Supported),
        ("off", Supported, Unsupported),
    ] {
        let plan = plan(tls, old, &restart_with(new, 60_000));
        let outcome = recovers(&plan, &[1]);
        let mut later = (outcome.trace.iter()).skip_while(|line| !line.contains("RestartServer"));
        assert!(!later.any(|line| line.contains("quorate: false")), "{plan}");
    }
}

#[test]
fn lone_node_waits_until_tls_returns() {
    for tls in ["on", "required"] {
        let mut steps = restart_with(Unsupported, 60_000).to_vec();
        steps.push((80_000, 1_000, Crash(0)));
        let outcome = run(&plan(tls, Supported, &steps));
        assert_eq!(outcome.skipped, Some(Skip::TlsDiffers));
        assert!(outcome.end.lacks_quorum);

        steps.extend(restart_with(Supported, 120_000));
        recovers(&plan(tls, Supported, &steps), &[1]);
    }
}

#[test]
fn rolling_change_of_tls_keeps_quorum() {
    for (old, new) in [("off", Required), ("required", Unsupported)] {
        let steps = [
            (20_000, FOR_GOOD, NodeTls(0, new)),
            (20_000, FOR_GOOD, NodeTls(1, new)),
            (25_000, 1_000, EndDevice(0)),
            (50_000, 1_000, EndDevice(1)),
        ];
        for c_nodes in 0..=2 {
            let mut plan = plan(old, Supported, &steps);
            (plan.c_nodes, plan.longest_outage) = (c_nodes, 0);
            recovers(&plan, &[1, 2]);
        }
    }
}

/// The nodes get `tls: off` while they are switched off, so they never report that.
#[test]
fn forget_ends_requirement_of_tls() {
    let mut steps = Vec::new();
    for node in 0..2 {
        steps.push((20_000, 10_000, Crash(node)));
        steps.push((25_000, FOR_GOOD, NodeTls(node, Unsupported)));
    }
    let outcome = run(&plan("required", Supported, &steps));
    assert_eq!(outcome.skipped, Some(Skip::TlsDiffers));
    assert!(logs(&outcome, "corosync-qnetd-tool forget"));

    steps.push((60_000, 1, Forget));
    recovers(&plan("required", Supported, &steps), &[1, 2]);
}

/// For a while, the name of an arbiter without TLS leads node 2 to another one that has TLS.
#[test]
fn tls_of_other_arbiter_is_not_remembered() {
    let plan = Plan {
        second_address: Some(SecondAddress::OtherServer(Supported)),
        ..plan("on", Unsupported, &[(20_000, 40_000, CutFirstAddress(1))])
    };
    assert!(logs(&recovers(&plan, &[1, 2]), "sends StartTls"));
}

/// Node 2 restarts while the name of an arbiter without TLS leads it to another one that has TLS,
/// or all nodes agree on that other arbiter.
#[test]
fn tls_is_remembered_for_all_addresses_of_a_name() {
    let restarts = vec![
        (20_000, 40_000, CutFirstAddress(1)),
        (40_000, 1_000, EndDevice(1)),
    ];
    let agrees = vec![
        (20_000, 10_000, Only(vec![0], Box::new(RestartServer))),
        (50_000, 1_000, EndDevice(1)),
    ];
    for steps in [restarts, agrees] {
        let plan = Plan {
            second_address: Some(SecondAddress::OtherServer(Supported)),
            ..plan("on", Unsupported, &steps)
        };
        let outcome = run(&plan);
        assert_eq!(outcome.skipped, Some(Skip::TlsDiffers), "{plan}");
        assert!(logs(&outcome, "has used this arbiter with TLS"), "{plan}");
    }
}
