//! Simulates changes of the TLS settings, and other clusters with the same name.
//!
//! The clusters have two nodes and ffsplit.

use libqdevice::base::TlsSupport::{self, Required, Supported, Unsupported};
use libqdevice::base::{Algorithm, TieBreaker};
use sim::FaultKind::{
    Crash, CrashServer, Cut, CutFirstAddress, EditNode, EndDevice, Forget, KillServer, Nat,
    NewUplink, NodeTls, Only, Partition, Renumber, Reset, RestartServer, ServerTls,
};
use sim::{
    Budgets, Disguise, Fault, FaultKind, Flaw, Namesake, NodeEdit, Outcome, Plan, SecondAddress,
    Skip, World, simulate_all,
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
    assert!(!has_admitted_namesake(&recovers(&with_copy(18_000), &[1])));
    assert_eq!(run(&with_copy(50_000)).skipped, Some(Skip::NameTaken));
}

/// Adds a clone of node 2 that is alone in its ring, and has the ring id of the original.
fn clone_at(at: u64, disguise: Disguise) -> Step {
    let clone = Namesake {
        is_copy: true,
        disguise,
        is_alone: true,
        has_same_ring: true,
        ..Namesake::plain(1, Algorithm::FfSplit)
    };
    (at, FOR_GOOD, FaultKind::Namesake(clone))
}

/// Node 2 serves in a split, and is the last to reconnect after a crash of the arbiter.
#[test]
fn clone_cannot_end_grant_after_crash() {
    for disguise in [Disguise::None, Disguise::SameNat, Disguise::SameLocal] {
        for cut in [2_000, 6_000, 9_000] {
            let (node, up, down) = (1, true, true);
            let steps = [
                (0, FOR_GOOD, Nat(0)),
                (0, FOR_GOOD, Nat(1)),
                (20_000, FOR_GOOD, Partition(vec![0, 1])),
                clone_at(50_000, disguise),
                (60_000, 300, KillServer),
                (60_000, cut, Cut { node, up, down }),
            ];
            let mut plan = plan("on", Supported, &steps);
            plan.tie_breaker = TieBreaker::Highest;
            let outcome = recovers(&plan, &[2]);
            assert!(logs(&outcome, "may be a copy") || cut < 6_000, "{plan}");
            assert!(!logs(&outcome, " last connected from "), "{plan}");
        }
    }
}

/// The verified clone displaces node 2, which serves in a split without a certificate.
#[test]
fn displaced_node_keeps_its_grant() {
    let steps = [
        (20_000, FOR_GOOD, Partition(vec![0, 1])),
        clone_at(70_000, Disguise::None),
    ];
    let mut plan = plan("off", Supported, &steps);
    plan.tie_breaker = TieBreaker::Highest;
    assert!(logs(&run(&plan), "may still hold it"));
}

/// Node 1 gets another address towards the arbiter, and then node 2 fails.
#[test]
fn node_with_new_address_keeps_quorum() {
    let reboot = || (20_000, 30_000, Crash(0));
    let tls_off = (20_000, FOR_GOOD, EditNode(0, NodeEdit::Tls(Unsupported)));
    for (c_nodes, change) in [
        (0, vec![reboot()]),
        (0, vec![tls_off, reboot()]),
        (0, vec![(20_000, FOR_GOOD, Nat(0)), reboot()]),
        (0, vec![(20_000, 1, Reset(0))]),
        (1, vec![reboot()]),
        (2, vec![reboot()]),
    ] {
        let steps = [
            (19_000, FOR_GOOD, NewUplink(0)),
            (70_000, FOR_GOOD, Crash(1)),
        ];
        let mut plan = plan(
            "on",
            Supported,
            &[&steps[..1], &change, &steps[1..]].concat(),
        );
        plan.c_nodes = c_nodes;
        let outcome = recovers(&plan, &[1]);
        let mut later = (outcome.trace.iter()).skip_while(|line| !line.contains("Crash(1)"));
        assert!(!later.any(|line| line.contains("quorate: false")), "{plan}");
    }
}

#[test]
fn copy_with_c_daemon_stays_out() {
    let plan = plan("on", Required, &[(20_000, 40_000, Crash(1))]);
    let outcome = recovers(&with_namesakes(plan, true, true), &[1, 2]);
    assert!(!has_admitted_namesake(&outcome));
}

#[test]
fn cluster_with_new_addresses_gets_vote_again() {
    let steps = [(20_000, 5_000, Renumber), (30_000, FOR_GOOD, Crash(1))];
    for tls in ["off", "required"] {
        let outcome = recovers(&plan(tls, Supported, &steps), &[1]);
        assert!(logs(&outcome, "is not recognised as a node"));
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
