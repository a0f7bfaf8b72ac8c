//! Plays the scenarios that have a name. `cargo run -p sim -- --scenario NAME --log` shows one.

use sim::{Flaw, World, scenarios};

/// Scenarios that still cause split brain, or too long a loss of quorum.
const OPEN: [&str; 1] = ["arbiter-cloned"];

/// Returns the longest time for which nobody may serve, in milliseconds.
fn longest_outage(scenario: &str) -> u64 {
    match scenario {
        // The administrator takes over 10 s after the change of the list. The node then waits 12 s
        // for the longest lease.
        "arbiter-returns" => 23_000,
        // The other half waits for the lease of a node with a timeout of 30 s.
        "timeouts-differ" => 34_000,
        // The server waits 26.4 s for a silent C node. That node withdraws its vote 16 s after its
        // last answered echo.
        "c-node-cut-off-and-killed" => 10_500,
        _ => 5_000,
    }
}

#[test]
fn one_half_serves_in_solved_scenarios() {
    // In most scenarios a node dies first. With the normal heartbeat, that failover alone takes
    // 12 s.
    for (settings, failover) in [("net_adaptive_heartbeat_interval=2000", 0), ("", 12_000)] {
        let mut failing = Vec::new();
        for mut one in scenarios() {
            one.plan.settings = format!("{settings} {}", one.plan.settings);
            let outcome = World::new(&one.plan, Flaw::None).measuring().run();
            let times = outcome.times;
            if times.two_serve > 0
                || times.nobody_serves > longest_outage(one.name) + failover
                || outcome.violation.is_some()
            {
                failing.push(one.name);
            }
        }
        assert_eq!(failing, OPEN, "remove solved scenarios from OPEN");
    }
}
