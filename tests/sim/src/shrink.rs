//! Reduces a plan to the fewest faults and settings with which something still happens.

use crate::campaign::{judge, simulate};
use crate::flaw::Flaw;
use crate::plan::{FaultKind, Plan};
use crate::world::Outcome;

impl Plan {
    /// Returns a small plan with the same finding: a broken rule, a difference from the C programs,
    /// or else the limits.
    ///
    /// Without a finding, the small plan ends with the same quorate nodes.
    #[must_use]
    pub fn shrunk(&self) -> Self {
        let first = judge(self, Flaw::None);
        if let Some(without) = self.failing_without_cause() {
            return without.shrunk();
        }
        let rule = |outcome: &Outcome| outcome.violation.as_ref().map(|(_, broken)| broken.rule);
        shrink(self, |plan| {
            let outcome = judge(plan, Flaw::None);
            if rule(&outcome) != rule(&first) {
                false
            } else if rule(&first).is_some() {
                true
            } else if first.end.difference.is_some() || first.limits.is_empty() {
                outcome.end == first.end
            } else {
                outcome.limits.is_superset(&first.limits)
            }
        })
    }

    /// Returns the plan without the cause of a limit, if only that one breaks a rule.
    fn failing_without_cause(&self) -> Option<Self> {
        let outcome = simulate(self, Flaw::None);
        if outcome.violation.is_some() {
            return None;
        }
        let limits = outcome.limits.into_iter();
        limits
            .filter_map(|limit| limit.without_cause(self))
            .find(|without| without != self && judge(without, Flaw::None).violation.is_some())
    }
}

/// Removes faults and simplifies settings as long as `holds` accepts the plan. Returns the
/// resulting plan.
fn shrink(plan: &Plan, holds: impl Fn(&Plan) -> bool) -> Plan {
    let mut best = plan.clone();
    loop {
        let before = best.clone();
        for number in (0..best.faults.len()).rev() {
            let mut smaller = best.clone();
            let removed = smaller.faults.remove(number);
            // A take-over beside the old arbiter would break the rules for another reason.
            let is_needed =
                *removed.kind.of_one() == FaultKind::LoseServer && smaller.spare_servers > 0;
            if !is_needed && holds(&smaller) {
                best = smaller;
            }
        }
        let quiet = Plan::quiet(plan.seed, plan.algorithm, plan.nodes);
        for simplify in SIMPLIFICATIONS {
            let mut simpler = best.clone();
            simplify(&mut simpler, &quiet);
            if simpler != best && holds(&simpler) {
                best = simpler;
            }
        }
        if best == before {
            return best;
        }
    }
}

/// Changes that give a plan one setting of the plan with default settings.
const SIMPLIFICATIONS: [fn(&mut Plan, &Plan); 22] = [
    |plan, _| plan.rates.fill(10_000),
    |plan, quiet| plan.latency = quiet.latency,
    |plan, quiet| plan.distance = quiet.distance,
    |plan, quiet| plan.lag = quiet.lag,
    |plan, quiet| plan.token = quiet.token,
    |plan, quiet| plan.backoff = quiet.backoff,
    |plan, quiet| plan.ragged = quiet.ragged,
    |plan, quiet| plan.local_rings = quiet.local_rings,
    |plan, _| {
        plan.keys
            .retain(|(key, _)| *key != "net.connect_timeout" || plan.timeout < 5_000);
    },
    |plan, quiet| {
        plan.heuristics = quiet.heuristics;
        plan.keys.retain(|(key, _)| !key.starts_with("heuristics."));
    },
    |plan, quiet| plan.c_nodes = quiet.c_nodes,
    |plan, _| plan.c_servers.clear(),
    |plan, quiet| plan.master_wins = quiet.master_wins,
    |plan, quiet| plan.wait_for_all = quiet.wait_for_all,
    |plan, quiet| plan.keep_active_partition = quiet.keep_active_partition,
    |plan, quiet| plan.tie_breaker = quiet.tie_breaker,
    |plan, _| plan.settings.clear(),
    |plan, _| plan.server_settings.clear(),
    |plan, quiet| plan.sync_timeout = quiet.sync_timeout,
    |plan, quiet| {
        plan.server_tls = quiet.server_tls;
        plan.keys.retain(|(key, _)| *key != "net.tls");
    },
    |plan, quiet| {
        // Other settings depend on the timeout.
        if plan.settings.is_empty() && plan.server_settings.is_empty() {
            plan.timeout = quiet.timeout;
        }
    },
    |plan, _| {
        let ends = plan
            .faults
            .iter()
            .map(|fault| match fault.at.checked_add(fault.duration) {
                Some(end) if end <= plan.faults_end => end,
                Some(_) | None => fault.at + 1,
            });
        plan.faults_end = ends.fold(5_000, u64::max).min(plan.faults_end);
    },
];
