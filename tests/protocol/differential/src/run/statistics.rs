use std::collections::BTreeMap;

/// Statistics of a run.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Statistics {
    /// Executed steps.
    pub steps: u64,
    /// Skipped steps.
    pub skipped: u64,
    /// Compared messages.
    pub messages: u64,
    /// Clusters whose votes were checked.
    pub checked: u64,
    /// Occurrences of each known difference.
    pub differences: BTreeMap<&'static str, u64>,
}

impl Statistics {
    /// Adds the numbers of another run.
    pub fn add(&mut self, other: &Self) {
        self.steps += other.steps;
        self.skipped += other.skipped;
        self.messages += other.messages;
        self.checked += other.checked;
        for (name, count) in &other.differences {
            *self.differences.entry(name).or_default() += count;
        }
    }

    pub(super) fn count(&mut self, name: &'static str) {
        *self.differences.entry(name).or_default() += 1;
    }
}
