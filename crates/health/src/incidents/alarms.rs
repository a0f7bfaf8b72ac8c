//! The problems that only an alarm reveals, such as a wrong setting or the loss of one of three
//! arbiters.

use super::entry::Health;
use crate::Problem;
use libqdevice::base::NodeId;

/// The words of the problems in the last event about health.
#[derive(Debug, Default)]
pub(super) struct Alarms {
    open: Vec<String>,
    /// The open problems that no other event has shown.
    unexplained: Vec<String>,
}

/// The state that the other events have shown.
#[derive(Debug, Clone, Copy)]
pub(super) struct Seen {
    pub(super) lacks_arbiter: bool,
    pub(super) has_any_problem: bool,
}

impl Alarms {
    pub(super) fn is_clear(&self) -> bool {
        self.open.is_empty()
    }

    pub(super) fn has_unexplained(&self) -> bool {
        !self.unexplained.is_empty()
    }

    /// Whether all missing nodes have shut down cleanly.
    pub(super) fn blames_shutdown(&self) -> bool {
        let has = |problem: Problem| self.open.iter().any(|word| word == problem.word());
        has(Problem::NodeStopped(NodeId(0))) && !has(Problem::NodeMissing(NodeId(0)))
    }

    /// Handles an event about health. Returns whether it reveals a problem.
    ///
    /// An alarm follows its failure by some seconds and can outlast it by minutes, so the other
    /// events are the better source wherever they exist.
    pub(super) fn update(&mut self, health: &Health, seen: Seen) -> bool {
        let problems = health.problems.clone();
        self.unexplained.retain(|word| problems.contains(word));
        let known = self.unexplained.len();
        // An unstable problem need not be present.
        if !health.is_unstable {
            let is_news = |word: &&String| !self.open.contains(word) && !seen.explains(word);
            let news = problems.iter().filter(is_news);
            self.unexplained.extend(news.cloned());
        }
        self.open = problems;
        self.unexplained.len() > known
    }
}

impl Seen {
    fn explains(self, word: &str) -> bool {
        let node = NodeId(0);
        let visible = [
            Problem::ClusterLost,
            Problem::ClusterStopped,
            Problem::NoQuorum,
            Problem::NodeMissing(node),
            Problem::NodeApart(node),
            Problem::NoVote(node),
            Problem::NodeStopped(node),
        ];
        // The rejection has a note. It can last for days, in which the cluster itself is healthy.
        if word == Problem::NameShared.word() {
            return true;
        }
        if word == Problem::ArbiterLost(String::new()).word() {
            return self.lacks_arbiter;
        }
        self.has_any_problem && visible.iter().any(|problem| problem.word() == word)
    }
}
