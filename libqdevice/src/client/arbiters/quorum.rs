//! Joint quorum of servers.
//!
//! Each server backs only one partition, so two partitions never have a majority of the same set. The servers do not know of
//! each other, and C servers work as well.

/// The servers that count. The vote needs more than half of each set.
#[derive(Debug, Clone)]
pub(in crate::client) struct Quorum(Vec<Set>);

/// The arbiters of one set, as indexes of links. `None` if no link leads to the arbiter.
pub(super) type Set = Vec<Option<usize>>;

impl Quorum {
    pub(super) fn new(sets: Vec<Set>) -> Self {
        debug_assert!(
            sets.iter().all(has_each_link_once),
            "step 5: two majorities share a server only if no server counts twice"
        );
        Self(sets)
    }

    /// Whether the matching servers are enough for the vote.
    pub(in crate::client) fn suffice(&self, matches: impl Fn(usize) -> bool) -> bool {
        margin(self.tally(matches)) >= 0
    }

    /// Returns how many servers match, and how many count. During a change, for the set in which fewer match.
    pub(in crate::client) fn tally(&self, matches: impl Fn(usize) -> bool) -> (usize, usize) {
        let count = |set: &Set| set.iter().flatten().filter(|one| matches(**one)).count();
        let tallies = self.0.iter().map(|set| (count(set), set.len()));
        tallies.min_by_key(|one| margin(*one)).unwrap_or_default()
    }

    /// Whether one set contains all these servers.
    pub(in crate::client) fn counts(&self, servers: &[usize]) -> bool {
        let has_all = |set: &Set| servers.iter().all(|one| set.contains(&Some(*one)));
        self.0.iter().any(has_all)
    }
}

fn has_each_link_once(set: &Set) -> bool {
    let is_first =
        |(at, link): (usize, &Option<usize>)| link.is_none() || !set[..at].contains(link);
    set.iter().enumerate().all(is_first)
}

/// Returns how many more servers match than the vote needs. Negative if too few match.
fn margin((matching, all): (usize, usize)) -> isize {
    let signed = |count: usize| isize::try_from(count).unwrap_or(isize::MAX);
    signed(matching) - signed(all / 2 + 1)
}
