//! Applies the rules to the report of a node.

use super::case::{Case, Words};
use super::rules::{RULES, Raises, Rule};
use crate::checks::Finding;
use crate::judgement::Health;
use crate::problem::Problem;
use libqdevice::base::{Vote, is_unprintable};
use libqdevice::report::{DeviceReport, HealthLevel, HealthState, QuorumView, Severity};
use std::collections::BTreeSet;

/// The rules that apply to a node, the most urgent one first.
pub(crate) struct Diagnosis<'a> {
    case: Case<'a>,
    matches: Vec<Match>,
}

struct Match {
    rule: &'static Rule,
    severity: Severity,
}

impl Match {
    fn is_fault(&self) -> bool {
        self.rule.raises == Raises::Wait
            || self.rule.raises == Raises::Fault && self.severity == Severity::Error
    }
}

impl<'a> Diagnosis<'a> {
    pub(crate) fn of(report: &'a DeviceReport, votequorum: Option<&'a QuorumView>) -> Self {
        let case = Case::new(report, votequorum);
        let matches = RULES
            .iter()
            .filter_map(|rule| (rule.severity)(&case).map(|severity| Match { rule, severity }))
            .collect();
        Self { case, matches }
    }

    /// Returns all problems that are present. A report cannot show a clean shutdown, so every
    /// absent node is missing.
    pub(crate) fn problems(&self) -> BTreeSet<Problem> {
        let matches = self.matches.iter();
        matches.flat_map(|found| self.raised_by(found)).collect()
    }

    pub(crate) fn level(&self) -> HealthLevel {
        self.shown()
            .flat_map(|found| self.raised_by(found))
            .map(|problem| problem.level())
            .max()
            .unwrap_or(HealthLevel::Ok)
    }

    /// Describes the most urgent problem.
    pub(crate) fn health(&self) -> Health {
        let Some(first) = self.shown().next() else {
            let text = format!(
                "This node has the vote of {}",
                self.case.hosts(|one| one.counts && one.vote == Vote::Ack)
            );
            return Health {
                state: HealthState::Healthy,
                finding: Finding::ok(text.replace(is_unprintable, " ")),
            };
        };
        Health {
            state: first.rule.state,
            finding: self.finding(first),
        }
    }

    /// Describes one problem as `status` would. `None` if it is not present.
    pub(crate) fn describe(&self, problem: &Problem) -> Option<Finding> {
        let found = self
            .shown()
            .find(|found| self.raised_by(found).contains(problem))?;
        Some(self.finding(found))
    }

    /// Whether this node reaches neither another node nor an arbiter.
    pub(crate) fn is_cut_off(&self) -> bool {
        self.case.is_cut_off()
    }

    /// Whether the fault may be in the network connection of this node.
    pub(crate) fn hears_no_host(&self) -> bool {
        self.case.hears_no_host()
    }

    fn shown(&self) -> impl Iterator<Item = &Match> {
        self.matches
            .iter()
            .filter(|found| found.severity != Severity::Ok)
    }

    fn finding(&self, found: &Match) -> Finding {
        let Words { code, text, remedy } = (found.rule.words)(&self.case);
        // Parts of the text may come from the server.
        let text = text.replace(is_unprintable, " ");
        if found.severity == Severity::Error || !self.case.report.quorate {
            Finding::error(code, text, remedy)
        } else {
            Finding::warning(code, text, remedy)
        }
    }

    fn raised_by(&self, found: &Match) -> Vec<Problem> {
        let case = &self.case;
        let report = self.case.report;
        match found.rule.raises {
            Raises::Fault | Raises::Wait if found.is_fault() => {
                vec![Problem::Fault(found.rule.state)]
            }
            Raises::Quorum => vec![Problem::NoQuorum],
            Raises::Vote if !self.explains_missing_vote() => vec![Problem::NoVote(report.node)],
            Raises::Arbiters => case
                .servers
                .iter()
                .filter(|one| !one.is_connected() && (one.counts || !case.reaches_agreed()))
                .map(|one| Problem::ArbiterLost(one.host.clone()))
                .collect(),
            Raises::AbsentNodes => case
                .absent
                .iter()
                .copied()
                .map(Problem::NodeMissing)
                .collect(),
            // A member may well use the arbiters that this node has lost.
            Raises::ApartNodes if report.joining.is_none() && case.reaches_agreed() => report
                .apart
                .iter()
                .map(|one| Problem::NodeApart(one.node))
                .collect(),
            Raises::Nothing | Raises::Fault | Raises::Wait | Raises::Vote | Raises::ApartNodes => {
                Vec::new()
            }
        }
    }

    fn explains_missing_vote(&self) -> bool {
        self.matches.iter().any(|found| {
            found.is_fault()
                || matches!(
                    found.rule.state,
                    HealthState::NoArbiter | HealthState::NoQuorum
                )
        })
    }
}
