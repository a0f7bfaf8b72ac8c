//! Checks everything that the daemons say about their cluster against the state of the world.
//!
//! ```text
//! audit       runs one world, and collects what its daemons show and send
//! daemons     builds their reports and health events
//! histories   the events that they store
//! accounts    the facts behind the incidents in those events
//! missed      the faults and recoveries that they must announce
//! verdict     the facts behind the verdict of `status`
//! phrases     the fact behind each phrase
//! advice      those behind the first advice of a fix
//! recoveries  those behind the good news in an event
//! exclusions  those about TLS settings and other clusters with the same name
//! claim       how far a statement may lag behind the world
//! sentence    finds phrases in a text
//! truth       the state of the world at each moment
//! tap         records what the daemons receive and do
//! plans       the worlds
//! ```
#![expect(
    clippy::redundant_closure_for_method_calls,
    reason = "a method of `Case` is bound to one lifetime, so it is not a `Fact`"
)]

mod accounts;
mod advice;
mod audit;
mod claim;
mod daemons;
mod exclusions;
mod histories;
mod missed;
mod phrases;
mod plans;
mod recoveries;
mod sentence;
mod tap;
#[cfg(test)]
mod tests;
mod truth;
mod verdict;

pub use audit::Audit;
pub(crate) use tap::Tap;

use crate::plan::Plan;
use crate::world::World;
use audit::Auditor;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

/// The results of many worlds.
#[derive(Debug, Default)]
pub struct Survey {
    /// The seeds of the worlds that have each kind of false statement or omission.
    pub wrong: BTreeMap<String, BTreeSet<u64>>,
    /// The phrases that some daemon has used.
    pub reached: BTreeSet<&'static str>,
}

impl Survey {
    /// Checks the worlds of these seeds on several threads.
    ///
    /// # Panics
    ///
    /// A world has panicked.
    #[must_use]
    pub fn of(seeds: Range<u64>, threads: usize, plan: impl Fn(u64) -> Plan + Sync) -> Self {
        let mut survey = Self::default();
        let (sender, receiver) = std::sync::mpsc::channel();
        std::thread::scope(|scope| {
            for first in 0..threads {
                let (seeds, sender, plan) = (seeds.clone(), sender.clone(), &plan);
                scope.spawn(move || {
                    for seed in seeds.skip(first).step_by(threads) {
                        // The receiver lives as long as this scope.
                        let _ = sender.send((seed, Audit::of(&plan(seed))));
                    }
                });
            }
            drop(sender);
            for (seed, audit) in receiver {
                survey.reached.extend(audit.reached);
                for kind in audit.wrong.into_keys() {
                    survey.wrong.entry(kind).or_default().insert(seed);
                }
            }
        });
        survey
    }

    /// Returns the phrases that no daemon has used.
    #[must_use]
    pub fn unreached(&self) -> BTreeSet<&'static str> {
        let tables = [phrases::all(), advice::claims(), recoveries::claims()];
        let claims = tables.into_iter().flatten().chain(verdict::CLAIMS);
        &claims.map(|claim| claim.phrase).collect::<BTreeSet<_>>() - &self.reached
    }
}

impl Audit {
    /// Runs one world.
    #[must_use]
    pub fn of(plan: &Plan) -> Self {
        Auditor::new(plan, |world| world).run()
    }

    /// Runs one world, and logs all events and statements.
    #[must_use]
    pub fn traced(plan: &Plan) -> Self {
        Auditor::new(plan, World::traced).run()
    }
}

impl Plan {
    /// Returns the plan with the fewest faults that still has this kind of false statement.
    #[must_use]
    pub fn shrunk_to_statement(&self, kind: &str) -> Self {
        let mut best = self.clone();
        for number in (0..best.faults.len()).rev() {
            let mut smaller = best.clone();
            smaller.faults.remove(number);
            if Audit::of(&smaller).wrong.contains_key(kind) {
                best = smaller;
            }
        }
        best
    }
}
