//! Runs of the heuristics. All links share their results.
//!
//! [C: qdevice-heuristics.c, qdevice-net-heuristics.c]

use crate::base::{Heuristics, Millis, Time};
use crate::client::call::context::Turn;
use crate::client::call::timers::Timer;
use crate::client::config::HeuristicsPlan;
use crate::client::diagnostics::notice::Notice;
use crate::client::event::Action;
use crate::report::{HeuristicsMode, HeuristicsReport};
use std::collections::{BTreeMap, BTreeSet};

/// Reason for a run. A run can have several.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(in crate::client) enum Purpose {
    /// corosync is forming a new membership.
    Membership,
    /// The regular interval is over, or an administrator requested the run.
    Regular,
    /// A server has accepted this node.
    Connect,
}

/// Result of a run. It also serves all links that wait for their first one.
#[derive(Debug, Clone, Copy)]
pub(in crate::client) struct Outcome {
    pub(in crate::client) result: Heuristics,
    pub(in crate::client) of_membership: bool,
    pub(in crate::client) is_regular: bool,
}

/// The current run and the last results.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Default)]
pub(in crate::client) struct Runs {
    /// Number of the last run. Results of older runs are ignored.
    run: u32,
    /// Purposes of the current run; empty if none is running.
    awaited: BTreeSet<Purpose>,
    /// Start of the current or last run.
    started_at: Time,
    /// Whether the last run failed only after its timeout, usually because a command did not end.
    is_slow: bool,
    latest: Heuristics,
    results: BTreeMap<Purpose, Heuristics>,
}

impl Runs {
    /// Requests a result. A new membership cancels an active run, which then serves its purposes
    /// too.
    ///
    /// Other requests wait for an active run. Otherwise a server that keeps disconnecting could
    /// prevent any result.
    ///
    /// Returns the result if it is known at once: heuristics are off, or the last regular run was
    /// slow. Waiting again would only delay the vote, so the run counts as failed. If the commands
    /// have recovered, that is the result of a regular run.
    pub(in crate::client) fn request(
        &mut self,
        purpose: Purpose,
        turn: &mut Turn<'_>,
    ) -> Option<Outcome> {
        let plan = &turn.local.config.heuristics;
        let is_idle = self.awaited.is_empty();
        if self.run == 0 {
            let limit = Millis(plan.sync_timeout.0.saturating_mul(2));
            turn.timers
                .set(Timer::FirstHeuristics, turn.now.after(limit));
        }
        self.awaited.insert(purpose);
        if purpose == Purpose::Membership {
            turn.timers.stop(Timer::RegularHeuristics);
        }
        if is_idle || purpose == Purpose::Membership {
            self.start(turn);
        }
        if plan.mode == HeuristicsMode::Off {
            return self.on_result(self.run, Heuristics::Undefined, turn);
        }
        if !self.is_slow || plan.mode != HeuristicsMode::On || purpose == Purpose::Regular {
            return None;
        }
        let mut purposes = std::mem::replace(&mut self.awaited, [Purpose::Regular].into());
        purposes.remove(&Purpose::Regular);
        Some(self.finish(&purposes, Heuristics::Fail, turn))
    }

    /// Returns the result of the last run. `None` before the first one, and while a membership
    /// waits for a new one.
    pub(in crate::client) fn last_outcome(&self) -> Option<Outcome> {
        if self.results.is_empty() || self.awaited.contains(&Purpose::Membership) {
            return None;
        }
        Some(Outcome {
            result: self.latest,
            of_membership: false,
            is_regular: false,
        })
    }

    fn start(&mut self, turn: &mut Turn<'_>) {
        let plan = &turn.local.config.heuristics;
        self.run = self.run.wrapping_add(1);
        self.started_at = turn.now;
        if plan.mode != HeuristicsMode::Off {
            let timeout = if turn.local.membership.forming {
                plan.sync_timeout
            } else {
                plan.timeout
            };
            turn.act(Action::RunHeuristics {
                run: self.run,
                timeout,
            });
        }
    }

    /// Handles the end of a run. `None` if nobody waits for it.
    pub(in crate::client) fn on_result(
        &mut self,
        run: u32,
        result: Heuristics,
        turn: &mut Turn<'_>,
    ) -> Option<Outcome> {
        if run != self.run || self.awaited.is_empty() {
            return None;
        }
        let limit = u64::from(turn.local.config.heuristics.timeout.0);
        self.is_slow = result == Heuristics::Fail && turn.now.since(self.started_at) >= limit;
        let mut purposes = std::mem::take(&mut self.awaited);
        if turn.local.config.heuristics.mode == HeuristicsMode::Off {
            // Heuristics were disabled meanwhile.
            purposes.remove(&Purpose::Regular);
        }
        Some(self.finish(&purposes, result, turn))
    }

    fn finish(
        &mut self,
        purposes: &BTreeSet<Purpose>,
        result: Heuristics,
        turn: &mut Turn<'_>,
    ) -> Outcome {
        for &purpose in purposes {
            let from = std::mem::replace(&mut self.latest, result);
            if purpose == Purpose::Regular && from != result {
                turn.tell(Notice::HeuristicsChanged { from, to: result });
            }
            self.results.insert(purpose, result);
        }
        if turn.timers.is_running(Timer::FirstHeuristics) {
            turn.timers.stop(Timer::FirstHeuristics);
            turn.act(Action::Ready);
        }
        Self::schedule(turn);
        Outcome {
            result,
            of_membership: purposes.contains(&Purpose::Membership),
            is_regular: purposes.contains(&Purpose::Regular),
        }
    }

    /// Starts the regular run if it is due. If another run is active, schedules the next one
    /// instead.
    pub(in crate::client) fn on_timeout(&mut self, turn: &mut Turn<'_>) {
        if turn.timers.take_expired(Timer::RegularHeuristics, turn.now) && !self.start_regular(turn)
        {
            Self::schedule(turn);
        }
    }

    /// Starts a regular run. Returns false if heuristics are off, if a run is active, or before the
    /// first membership.
    pub(in crate::client) fn start_regular(&mut self, turn: &mut Turn<'_>) -> bool {
        let is_on = turn.local.config.heuristics.mode != HeuristicsMode::Off;
        let may_start = is_on && self.run > 0 && self.awaited.is_empty();
        if may_start {
            self.request(Purpose::Regular, turn);
        }
        may_start
    }

    /// Repeats the current run, because a reload has changed the commands. If heuristics are now
    /// off, forgets the earlier results and returns that of the current run.
    pub(in crate::client) fn on_new_commands(&mut self, turn: &mut Turn<'_>) -> Option<Outcome> {
        self.is_slow = false;
        let is_off = turn.local.config.heuristics.mode == HeuristicsMode::Off;
        if is_off {
            self.latest = Heuristics::Undefined;
            for result in self.results.values_mut() {
                *result = Heuristics::Undefined;
            }
        }
        let purpose = *self.awaited.first()?;
        self.start(turn);
        if is_off {
            self.request(purpose, turn)
        } else {
            None
        }
    }

    /// Schedules the next regular run, unless one is scheduled. Only the mode `on` has them.
    pub(in crate::client) fn schedule(turn: &mut Turn<'_>) {
        let plan = &turn.local.config.heuristics;
        if plan.mode != HeuristicsMode::On {
            turn.timers.stop(Timer::RegularHeuristics);
        } else if !turn.timers.is_running(Timer::RegularHeuristics) {
            turn.timers
                .set(Timer::RegularHeuristics, turn.now.after(plan.interval));
        }
    }

    fn result_of(&self, purpose: Purpose) -> Heuristics {
        self.results.get(&purpose).copied().unwrap_or_default()
    }

    /// Returns the last results.
    pub(in crate::client) fn report(&self, plan: &HeuristicsPlan) -> HeuristicsReport {
        HeuristicsReport {
            mode: plan.mode,
            latest: self.latest,
            regular: self.result_of(Purpose::Regular),
            membership: self.result_of(Purpose::Membership),
            connect: self.result_of(Purpose::Connect),
            sync_timeout_ms: plan.sync_timeout.0.into(),
        }
    }
}
