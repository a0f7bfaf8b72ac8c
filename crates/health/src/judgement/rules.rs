//! The table of everything that can be wrong with a node. `status`, the log and the alarms are all
//! derived from it.

use super::case::{Case, Words, denies_vote, is_missing, is_slow};
use libqdevice::base::Heuristics;
use libqdevice::report::{AwaitedFor, Code, HealthState, Severity};

pub(super) struct Rule {
    pub(super) state: HealthState,
    /// Returns `None` unless the rule applies, and `Severity::Ok` if the problem is too recent for
    /// `status` to show it.
    pub(super) severity: fn(&Case<'_>) -> Option<Severity>,
    pub(super) raises: Raises,
    pub(super) words: fn(&Case<'_>) -> Words,
}

/// The alarms that a rule raises.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Raises {
    Nothing,
    /// An alarm about the state of the rule, if it is an error.
    Fault,
    /// An alarm about the state of the rule, although it is only a warning.
    Wait,
    Quorum,
    /// An alarm about the missing vote, unless another alarm explains it.
    Vote,
    /// One alarm for each arbiter that is not connected.
    Arbiters,
    AbsentNodes,
    ApartNodes,
}

/// The most urgent rule comes first.
pub(super) const RULES: &[Rule] = &[
    Rule {
        state: HealthState::Forced,
        severity: |case| error_if(case.report.forced.is_some()),
        raises: Raises::Fault,
        words: |case| case.forced(),
    },
    Rule {
        state: HealthState::RingStalled,
        severity: |case| error_if(case.report.ring_stalled),
        raises: Raises::Fault,
        words: |_| Case::ring_stalled(),
    },
    Rule {
        state: HealthState::OtherName,
        severity: |case| {
            error_if(!case.report.yields_to.is_empty() || !case.report.other_name.is_empty())
        },
        raises: Raises::Fault,
        words: |case| case.other_name(),
    },
    Rule {
        state: HealthState::NamedTwice,
        severity: |case| error_if(case.duplicate_names().is_some()),
        raises: Raises::Fault,
        words: |case| case.named_twice(),
    },
    Rule {
        state: HealthState::Waiting,
        severity: joining,
        raises: Raises::Wait,
        words: |case| case.joining(),
    },
    Rule {
        state: HealthState::UnsafeVotes,
        severity: |case| error_if(case.report.needed_expected_votes.is_some()),
        raises: Raises::Fault,
        words: |case| case.unsafe_votes(),
    },
    Rule {
        state: HealthState::CannotStore,
        severity: cannot_store,
        raises: Raises::Fault,
        words: |case| case.cannot_store(),
    },
    Rule {
        state: HealthState::VoteNotCounted,
        severity: vote_not_counted,
        raises: Raises::Fault,
        words: |case| case.unfinished(Code::VoteNotCounted),
    },
    Rule {
        state: HealthState::NoArbiter,
        severity: missed_change,
        raises: Raises::Fault,
        words: |case| case.missed_change(),
    },
    Rule {
        state: HealthState::NoArbiter,
        severity: no_arbiter,
        raises: Raises::Arbiters,
        words: |case| case.no_arbiter(),
    },
    Rule {
        state: HealthState::SlowLink,
        severity: slow_link,
        raises: Raises::Fault,
        words: |case| case.slow_link(),
    },
    Rule {
        state: HealthState::Waiting,
        severity: earlier_server,
        raises: Raises::Fault,
        words: |case| case.earlier_server(),
    },
    Rule {
        state: HealthState::NotChosen,
        severity: |case| error_if(!case.has_vote() && case.servers.iter().any(denies_vote)),
        raises: Raises::Vote,
        words: |case| case.not_chosen(),
    },
    Rule {
        state: HealthState::Waiting,
        severity: |case| warning_if(!case.has_vote()),
        raises: Raises::Vote,
        words: |case| case.undecided(),
    },
    Rule {
        state: HealthState::NoQuorum,
        severity: |case| error_if(!case.report.quorate),
        raises: Raises::Quorum,
        words: |case| case.no_quorum(),
    },
    Rule {
        state: HealthState::NodeApart,
        severity: node_apart,
        raises: Raises::ApartNodes,
        words: |case| case.node_apart(),
    },
    Rule {
        state: HealthState::ChangingArbiters,
        severity: changing_arbiters,
        raises: Raises::Fault,
        words: |case| case.unfinished(Code::ChangingArbiters),
    },
    Rule {
        state: HealthState::NodeMissing,
        severity: |case| warning_if(!case.absent.is_empty()),
        raises: Raises::AbsentNodes,
        words: |case| case.node_missing(),
    },
    Rule {
        state: HealthState::ChangingArbiters,
        severity: |case| warning_if(!case.report.other_host_names.is_empty()),
        raises: Raises::Nothing,
        words: |case| case.other_host_names(),
    },
    Rule {
        state: HealthState::ArbiterMissing,
        severity: |case| warning_if(case.servers.iter().any(is_missing)),
        raises: Raises::Arbiters,
        words: |case| case.lost(Code::ArbiterMissing, is_missing),
    },
    Rule {
        state: HealthState::HeuristicsFail,
        severity: |case| warning_if(case.report.heuristics.latest == Heuristics::Fail),
        raises: Raises::Nothing,
        words: |_| Case::heuristics_fail(),
    },
    Rule {
        state: HealthState::RestartCorosync,
        severity: |case| warning_if(!case.report.awaits_corosync_restart.is_empty()),
        raises: Raises::Nothing,
        words: |case| case.restart_corosync(),
    },
    Rule {
        state: HealthState::Unstable,
        severity: |case| warning_if(case.report.unstable.is_some()),
        raises: Raises::Nothing,
        words: |case| case.unstable(),
    },
];

fn error_if(applies: bool) -> Option<Severity> {
    applies.then_some(Severity::Error)
}

fn warning_if(applies: bool) -> Option<Severity> {
    applies.then_some(Severity::Warning)
}

/// Once all nodes have joined, a full disk or a lost arbiter is left to its own rule.
fn joining(case: &Case<'_>) -> Option<Severity> {
    let has_other_cause = case.report.storage.is_some() || !case.reaches_agreed();
    warning_if(case.report.joining.is_some() && (case.waits_for_join() || !has_other_cause))
}

/// A full disk is reported only if a change or the first vote waits for it, or if everything else
/// works.
fn cannot_store(case: &Case<'_>) -> Option<Severity> {
    if case.report.storage.as_ref()?.failing.is_empty() {
        return None;
    }
    let blocks_vote = case.report.joining.is_some() || !case.has_vote() && case.is_backed();
    if blocks_vote || case.change.is_some() {
        return Some(Severity::Error);
    }
    warning_if(case.report.quorate && case.has_vote() && case.absent.is_empty())
}

fn vote_not_counted(case: &Case<'_>) -> Option<Severity> {
    error_if(case.report.reaches_configured() && !case.reaches_agreed() && !case.has_vote())
}

fn missed_change(case: &Case<'_>) -> Option<Severity> {
    let do_others_differ = case
        .change?
        .awaited
        .iter()
        .any(|one| one.reason == AwaitedFor::Configuration);
    let do_others_reach_agreed = !case.report.reaching.is_empty();
    let reaches_none = !case.reaches_agreed() && !case.report.reaches_configured();
    error_if(do_others_differ && do_others_reach_agreed && reaches_none)
}

fn no_arbiter(case: &Case<'_>) -> Option<Severity> {
    let is_one_lost = case
        .servers
        .iter()
        .any(|one| case.is_needed(one) && !one.is_connected());
    error_if(is_one_lost && !case.reaches_agreed())
}

fn slow_link(case: &Case<'_>) -> Option<Severity> {
    if !case.servers.iter().any(is_slow) {
        return None;
    }
    let active = case.servers.iter().filter(|one| one.counts);
    let fast = active
        .clone()
        .filter(|one| one.is_connected() && !is_slow(one));
    if fast.count() * 2 <= active.count() {
        return Some(Severity::Error);
    }
    // The other arbiters suffice, so a missing vote or quorum has another cause.
    warning_if(case.has_vote() && case.report.quorate)
}

fn earlier_server(case: &Case<'_>) -> Option<Severity> {
    let is_replacing = case.servers.iter().any(|one| one.link.replaces_server);
    error_if(is_replacing && !case.absent.is_empty() && !case.has_vote())
}

fn node_apart(case: &Case<'_>) -> Option<Severity> {
    if case.report.apart.is_empty() {
        None
    } else if case.report.long_apart().is_empty() {
        Some(Severity::Ok)
    } else if case.has_vote_from_elsewhere() {
        Some(Severity::Error)
    } else {
        Some(Severity::Warning)
    }
}

/// The agreed arbiters still work, so this is an error only on a node that has not done its part.
fn changing_arbiters(case: &Case<'_>) -> Option<Severity> {
    if case
        .change?
        .awaited
        .iter()
        .any(|one| one.node == case.report.node)
    {
        Some(Severity::Error)
    } else {
        Some(Severity::Warning)
    }
}
