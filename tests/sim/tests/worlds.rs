//! Runs simulations with random faults. `cargo run --profile campaign -p sim -- --worlds 100000`
//! runs more.

use sim::{Budgets, Extra, Plan, simulate_all};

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
    let budgets = Budgets::of("worlds").unwrap();
    assert_eq!(budgets.exceeded_by(&findings, 300), [""; 0]);
}

#[test]
fn vote_counts_whatever_nodes_had_stored() {
    let findings = simulate_all(0..60, 2, Plan::with_stored_state);
    assert!(findings.failures.is_empty(), "{:?}", findings.failures);
}
