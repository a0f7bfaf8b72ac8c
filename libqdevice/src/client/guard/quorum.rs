//! Joint quorum of servers.
//!
//! Each server backs only one partition, so two partitions never have a majority of the same set. The servers do not know of
//! each other, and C servers work as well.

/// The servers that count. The vote needs more than half of each set.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Default)]
pub struct Quorum {
    sets: Vec<Set>,
    /// Pairs of links that are known to lead to one server.
    other_names: Vec<(usize, usize)>,
}

/// The arbiters of one set, as indexes of links. `None` if no link leads to the arbiter.
type Set = Vec<Option<usize>>;

impl Quorum {
    /// Creates the quorum of these sets. A link that stands twice in a set counts once.
    pub fn new(mut sets: Vec<Set>, other_names: Vec<(usize, usize)>) -> Self {
        for set in &mut sets {
            for index in 0..set.len() {
                if set[..index].contains(&set[index]) {
                    set[index] = None;
                }
            }
        }
        Self { sets, other_names }
    }

    /// Whether the matching servers are enough for the vote.
    pub fn suffice(&self, matches: impl Fn(usize) -> bool) -> bool {
        let (matching, all) = self.tally(matches);
        matching > all / 2
    }

    /// Returns how many servers match, and how many count. During a change, for the set that has the fewest to spare.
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

    /// Whether one set contains all these servers.
    pub fn counts(&self, servers: &[usize]) -> bool {
        self.sets
            .iter()
            .any(|set| servers.iter().all(|server| set.contains(&Some(*server))))
    }

    /// Returns each link whose server is connected under another name, with the link that has the connection.
    pub(super) fn other_names(&self) -> &[(usize, usize)] {
        &self.other_names
    }

    /// Whether two links count together, and are not known to lead to one server.
    pub(super) fn are_different_servers(&self, first: usize, second: usize) -> bool {
        self.counts(&[first, second]) && !self.are_one_server(first, second)
    }

    pub(super) fn are_one_server(&self, first: usize, second: usize) -> bool {
        self.other_names.contains(&(first, second)) || self.other_names.contains(&(second, first))
    }
}
