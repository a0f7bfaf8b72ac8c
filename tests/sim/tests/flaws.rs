//! Checks that each injected bug breaks its rule. Otherwise the invariants would not detect real
//! bugs.

use libqdevice::base::Algorithm;
use sim::invariants::Rule;
use sim::{Fault, FaultKind, Flaw, Plan, World, simulate};

/// Returns whether a flaw breaks a rule in a simulation that is correct without the flaw.
fn breaks(flaw: Flaw, rule: Rule) -> bool {
    breaks_in(Plan::of_seed, 0, flaw, rule)
}

/// Searches from the seed `first` on.
fn breaks_in(plan: fn(u64) -> Plan, first: u64, flaw: Flaw, rule: Rule) -> bool {
    (first..first + 600).any(|seed| {
        let plan = plan(seed);
        let broken = simulate(&plan, flaw).violation;
        broken.is_some_and(|(_, violation)| violation.rule == rule)
            && simulate(&plan, Flaw::None).violation.is_none()
    })
}

#[test]
fn detects_ack_before_nacks_are_confirmed() {
    assert!(breaks(Flaw::SkippedRound, Rule::LosersFirst));
}

#[test]
fn detects_vote_for_another_ring() {
    assert!(breaks(Flaw::IgnoredRing, Rule::OwnRing));
}

#[test]
fn detects_too_long_lease() {
    assert!(breaks(Flaw::LongLease, Rule::OnePartition));
}

#[test]
fn detects_vote_that_is_not_withdrawn() {
    assert!(breaks(Flaw::KeptVote, Rule::OnePartition));
}

#[test]
fn detects_lost_ack() {
    assert!(breaks(Flaw::LostVote, Rule::Liveness));
}

#[test]
fn detects_server_that_disconnects_too_early() {
    assert!(breaks(Flaw::EarlyTimeout, Rule::OnePartition));
}

#[test]
fn detects_forgotten_grant() {
    assert!(breaks(Flaw::ForgottenGrant, Rule::OnePartition));
}

#[test]
fn detects_nodes_that_talk_only_through_servers() {
    let mut plan = Plan::quiet(0, Algorithm::FfSplit, 2);
    let (node, list) = (1, vec![1]);
    let steps = [
        (0, FaultKind::List { node, list }),
        (60_000, FaultKind::Partition(vec![0, 1])),
    ];
    let duration = u64::MAX;
    plan.faults = steps.map(|(at, kind)| Fault { at, duration, kind }).into();
    (plan.spare_servers, plan.faults_end) = (1, 60_001);
    let rule = |flaw| Some(simulate(&plan, flaw).violation?.1.rule);
    assert_eq!(rule(Flaw::None), None);
    assert_eq!(rule(Flaw::SilentGroup), Some(Rule::OnePartition));
}

#[test]
fn detects_stored_state_that_never_counts() {
    // Few simulations show this flaw, so the search begins near the first one.
    assert!(breaks_in(
        Plan::with_stored_state,
        81,
        Flaw::SilentGroup,
        Rule::StoredState
    ));
}

#[test]
fn detects_vote_in_forming_ring() {
    assert!(breaks(Flaw::LongLease, Rule::FormingClaim));
}

#[test]
fn detects_handover_to_waiting_partition() {
    let (plan, flaw) = (Plan::with_administration, Flaw::WaitForAllUnnoticed);
    assert!(breaks_in(plan, 0, flaw, Rule::UselessHandover));
}

#[test]
fn same_seed_gives_same_run() {
    for seed in 0..5 {
        let plan = Plan::of_seed(seed);
        let once = World::new(&plan, Flaw::None).traced().run();
        assert_eq!(once, World::new(&plan, Flaw::None).traced().run());
        assert!(once.steps > 100);
    }
}
