//! Runs simulations with random faults. `cargo run --profile campaign -p sim -- --worlds 100000` runs more.

use sim::{Extra, Plan, simulate_all};

/// One short fault happens while the cluster needs the vote, or nodes die meanwhile.
#[test]
fn short_fault_costs_no_quorum() {
    let findings = simulate_all(0..300, 2, Plan::with_short_fault);
    assert!(findings.failures.is_empty(), "{:?}", findings.failures);
}

#[test]
fn random_faults_keep_every_rule() {
    let findings = simulate_all(0..300, 2, |seed| {
        Plan::of_seed(seed).with_some_of(&Extra::USUAL)
    });
    let failures: Vec<String> = findings
        .failures
        .iter()
        .map(|failure| format!("seed {}: {}", failure.plan.seed, failure.violation))
        .collect();
    assert!(
        failures.is_empty(),
        "to see the events, run cargo run -p sim -- --servers 1 --seed N:\n{}",
        failures.join("\n")
    );
}

#[test]
fn random_settings_and_changes_keep_every_rule() {
    let findings = simulate_all(0..300, 2, Plan::with_administration);
    assert!(findings.failures.is_empty(), "{:?}", findings.failures);
}

/// Two arbiters back different halves after the nodes have replaced their old arbiter.
#[test]
fn halves_return_votes_after_change_of_arbiters() {
    let plan = |seed| Plan::of_seed(seed).with(&[Extra::Steps]);
    let findings = simulate_all(1_025_994..1_025_995, 1, plan);
    assert!(findings.failures.is_empty(), "{:?}", findings.failures);
}

/// Each daemon was restarted at another time, so the nodes do not know since when their ring exists.
#[test]
fn nodes_return_votes_together_after_restarts() {
    let plan = |seed| Plan::with_servers(seed, 3).with(&[Extra::Steps]);
    let findings = simulate_all(5_037_329..5_037_330, 1, plan);
    assert!(findings.failures.is_empty(), "{:?}", findings.failures);
}

/// A node has given its vote back for want of servers. The others replace the arbiter meanwhile.
#[test]
fn node_without_servers_follows_others() {
    let plan = |seed| Plan::with_new_servers(seed, 1).with_some_of(&Extra::USUAL);
    let findings = simulate_all(107_000_241..107_000_242, 1, plan);
    assert!(findings.failures.is_empty(), "{:?}", findings.failures);
}

/// An old message restores the vote after the node has withdrawn it from a replaced arbiter.
#[test]
fn restored_vote_is_withdrawn_again() {
    let findings = simulate_all(2_000_800..2_000_801, 1, |seed| {
        Plan::with_new_servers(seed, 1)
    });
    assert!(findings.failures.is_empty(), "{:?}", findings.failures);
}

#[test]
fn vote_counts_whatever_nodes_had_stored() {
    let findings = simulate_all(0..60, 2, Plan::with_stored_state);
    assert!(findings.failures.is_empty(), "{:?}", findings.failures);
}

/// A node from a snapshot does not want the change that the others in its ring have begun.
#[test]
fn nodes_of_one_ring_count_the_same_arbiters() {
    let findings = simulate_all(113_100..113_101, 1, Plan::with_stored_state);
    assert!(findings.failures.is_empty(), "{:?}", findings.failures);
}
