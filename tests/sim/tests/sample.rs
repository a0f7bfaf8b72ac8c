//! A few random worlds of each kind, for `cargo xtask test`, which does not optimise. `worlds.rs`
//! runs the seeds below these.

use sim::{Extra, Plan, simulate_all};

fn check(plan_of_seed: fn(u64) -> Plan) {
    let findings = simulate_all(300..308, 1, plan_of_seed);
    assert!(findings.failures.is_empty(), "{:?}", findings.failures);
}

#[test]
fn sample_of_short_faults_keeps_quorum() {
    check(Plan::with_short_fault);
}

#[test]
fn sample_of_faults_keeps_every_rule() {
    check(|seed| Plan::of_seed(seed).with_some_of(&Extra::USUAL));
}

#[test]
fn sample_of_changes_keeps_every_rule() {
    check(Plan::with_administration);
}
