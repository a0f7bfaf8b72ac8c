//! The share of worlds that a campaign may excuse. A larger share means that a check or the product
//! has become worse.

use crate::campaign::Findings;
use crate::difference::Difference;
use crate::limit::Limit;
use crate::skip::Skip;
use crate::world::Outcome;
use std::collections::BTreeMap;
use std::fmt;

const BUDGETS: &str = include_str!("../budgets.txt");

/// A reason why a world passes without a full check.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Exception {
    /// A limit has allowed a broken rule.
    Limit(Limit),
    /// The check of the right partition has not run.
    Skip(Skip),
    /// Only the C programs serve in the end, by a listed difference.
    Difference(Difference),
    /// Only the C programs serve in the end, by chance.
    Chance,
}

impl Exception {
    /// Returns the exceptions that a world has needed.
    pub fn all_of(outcome: &Outcome) -> impl Iterator<Item = Self> {
        let limits = outcome.limits.iter().copied().map(Self::Limit);
        limits
            .chain(outcome.skipped.map(Self::Skip))
            .chain(outcome.end.difference.map(Self::Difference))
            .chain(outcome.end.is_unlucky.then_some(Self::Chance))
    }

    /// Returns every exception that exists.
    pub fn all() -> impl Iterator<Item = Self> {
        let limits = Limit::ALL.into_iter().map(Self::Limit);
        limits
            .chain(Skip::ALL.map(Self::Skip))
            .chain(Difference::ALL.map(Self::Difference))
            .chain([Self::Chance])
    }
}

impl fmt::Display for Exception {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Limit(limit) => write!(f, "limit:{}", limit.name()),
            Self::Skip(skip) => write!(f, "skip:{}", skip.name()),
            Self::Difference(difference) => write!(f, "difference:{}", difference.number()),
            Self::Chance => write!(f, "chance"),
        }
    }
}

/// One column of `budgets.txt`: for each exception, the number of worlds in 100,000 that may need
/// it.
#[derive(Debug, Clone)]
pub struct Budgets(BTreeMap<Exception, u64>);

impl Budgets {
    /// Returns the budgets of a campaign. `None` if the file has no such column.
    ///
    /// # Panics
    ///
    /// The file has an unknown exception, or a malformed number.
    #[must_use]
    pub fn of(campaign: &str) -> Option<Self> {
        let mut rows = BUDGETS
            .lines()
            .filter(|line| !line.is_empty() && !line.starts_with('#'))
            .map(|line| line.split_whitespace().collect::<Vec<_>>());
        let column = rows.next()?.iter().position(|name| *name == campaign)?;
        let budgets = rows.map(|row| {
            let exception = Exception::all().find(|known| known.to_string() == row[0]);
            let budget = row[column].parse().expect("a number in budgets.txt");
            (exception.expect("a known name in budgets.txt"), budget)
        });
        Some(Self(budgets.collect()))
    }

    /// Returns a text for each exception that too many of `worlds` have needed.
    #[must_use]
    pub fn exceeded_by(&self, findings: &Findings, worlds: u64) -> Vec<String> {
        let mut texts = Vec::new();
        for (&exception, seeds) in &findings.exceptions {
            let allowed = self.allowed(exception, worlds);
            if seeds.len() as u64 > allowed {
                let count = seeds.len();
                texts.push(format!(
                    "{exception} exceeds its budget: {count} worlds instead of {allowed}"
                ));
            }
        }
        texts
    }

    /// Returns how many of `worlds` may need an exception.
    ///
    /// The seeds are a sample, so this adds three standard deviations. An exception without a
    /// budget may never occur.
    fn allowed(&self, exception: Exception, worlds: u64) -> u64 {
        let budget = self.0.get(&exception).copied().unwrap_or(0);
        let expected = (budget * worlds).div_ceil(100_000);
        expected + 3 * expected.isqrt()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn budget_grows_with_worlds() {
        let budgets = Budgets([(Exception::Chance, 1_000)].into());
        assert_eq!(budgets.allowed(Exception::Chance, 10_000), 130);
        assert_eq!(budgets.allowed(Exception::Chance, 1_000_000), 10_300);
        assert_eq!(budgets.allowed(Exception::Skip(Skip::CServer), 10_000), 0);
    }

    #[test]
    fn one_world_too_many_exceeds_budget() {
        let budgets = Budgets([(Exception::Chance, 1_000)].into());
        for (count, texts) in [(130, 0), (131, 1)] {
            let findings = Findings {
                exceptions: [(Exception::Chance, (0..count).collect())].into(),
                ..Findings::default()
            };
            assert_eq!(budgets.exceeded_by(&findings, 10_000).len(), texts);
        }
    }
}
