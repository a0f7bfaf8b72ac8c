//! Majorities of servers, including the joint majority that is needed while the arbiters change.
//!
//! Each server votes for only one partition, so two partitions can never both have a majority of
//! the same set. This needs no communication between the servers, and therefore works with C
//! servers too.

/// The sets of active arbiters. A node needs grants from a majority of each set to cast the vote.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Default)]
pub struct Quorum {
    sets: Vec<Set>,
    /// Pairs of links that are known to lead to the same server.
    aliases: Vec<(usize, usize)>,
}

/// One set of arbiters. Each entry is the index of the link to an arbiter, or `None` if no link
/// leads to that arbiter.
type Set = Vec<Option<usize>>;

impl Quorum {
    /// Creates a quorum from these sets, ignoring duplicate links within a set.
    pub fn new(mut sets: Vec<Set>, aliases: Vec<(usize, usize)>) -> Self {
        for set in &mut sets {
            for index in 0..set.len() {
                if set[..index].contains(&set[index]) {
                    set[index] = None;
                }
            }
        }
        Self { sets, aliases }
    }

    /// Whether the servers that satisfy `matches` form a majority of every set.
    pub fn suffice(&self, matches: impl Fn(usize) -> bool) -> bool {
        let (matching, all) = self.tally(matches);
        matching > all / 2
    }

    /// Returns how many servers in a set satisfy `matches`, and the size of that set.
    ///
    /// If there are several sets, the result describes the set with the fewest matches relative to
    /// the majority that it needs.
    pub fn tally(&self, matches: impl Fn(usize) -> bool) -> (usize, usize) {
        self.sets
            .iter()
            .map(|set| {
                let matching = set.iter().flatten().filter(|server| matches(**server));
                (matching.count(), set.len())
            })
            .min_by_key(|&(matching, all)| matching as i128 - (all / 2) as i128)
            .unwrap_or_default()
    }

    /// Whether all of these servers are active arbiters in the same set.
    pub fn counts(&self, servers: &[usize]) -> bool {
        self.sets
            .iter()
            .any(|set| servers.iter().all(|server| set.contains(&Some(*server))))
    }

    /// Returns the known aliases as `(alias, connected)` pairs. Both links lead to the same server,
    /// but only the second has the connection.
    pub(super) fn aliases(&self) -> &[(usize, usize)] {
        &self.aliases
    }

    /// Whether two links belong to the same set and are not known to be aliases of one server.
    pub(super) fn are_different_servers(&self, first: usize, second: usize) -> bool {
        self.counts(&[first, second]) && !self.are_one_server(first, second)
    }

    pub(super) fn are_one_server(&self, first: usize, second: usize) -> bool {
        self.aliases.contains(&(first, second)) || self.aliases.contains(&(second, first))
    }
}
