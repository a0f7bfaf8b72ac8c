//! Breadth-first search through all states. It finds a shortest path to a bad state.

use std::collections::{BTreeSet, VecDeque};
use std::fmt::Debug;
use std::hash::{DefaultHasher, Hash, Hasher};

/// A system with a finite number of states.
pub trait System {
    /// State of the system. It determines all later steps.
    type State: Clone + Hash;
    /// A transition between states.
    type Step: Copy + Debug;

    /// Returns the initial state.
    fn first(&self) -> Self::State;
    /// Returns the possible steps from a state.
    fn steps(&self, state: &Self::State) -> Vec<Self::Step>;
    /// Returns the state after a step.
    ///
    /// # Errors
    ///
    /// The step breaks a rule.
    fn take(&self, state: &Self::State, step: Self::Step) -> Result<Self::State, String>;
    /// Checks a state from which no further step is possible.
    ///
    /// # Errors
    ///
    /// The state breaks a rule.
    fn check_end(&self, state: &Self::State) -> Result<(), String>;
}

/// Result of a search.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Search {
    /// Number of different states.
    pub states: usize,
    /// Number of steps, including steps to states that were already visited.
    pub steps: usize,
    /// Number of states without further steps.
    pub ends: usize,
    /// Distance of the farthest state from the initial one, in steps.
    pub depth: usize,
    /// Whether all states were visited.
    pub complete: bool,
    /// The broken rule and the steps that lead to it.
    pub counterexample: Option<(String, Vec<String>)>,
}

/// Visits every state. Stops after `limit` states or at the first broken rule.
pub fn search<S: System>(system: &S, limit: usize) -> Search {
    let mut search = Search {
        states: 1,
        steps: 0,
        ends: 0,
        depth: 0,
        complete: true,
        counterexample: None,
    };
    let first = system.first();
    let mut seen = BTreeSet::from([fingerprint(&first)]);
    // For each state: the index of its predecessor and the step from there.
    let mut predecessors: Vec<(usize, Option<S::Step>)> = vec![(0, None)];
    let mut open = VecDeque::from([(first, 0, 0)]);
    while let Some((state, index, depth)) = open.pop_front() {
        search.depth = search.depth.max(depth);
        let steps = system.steps(&state);
        if steps.is_empty() {
            search.ends += 1;
            if let Err(how) = system.check_end(&state) {
                search.counterexample = Some((how, path_to(&predecessors, index, None)));
                return search;
            }
        }
        for step in steps {
            search.steps += 1;
            let next = match system.take(&state, step) {
                Ok(next) => next,
                Err(how) => {
                    search.counterexample = Some((how, path_to(&predecessors, index, Some(step))));
                    return search;
                }
            };
            if !seen.insert(fingerprint(&next)) {
                continue;
            }
            search.states += 1;
            predecessors.push((index, Some(step)));
            if search.states >= limit {
                search.complete = false;
                return search;
            }
            open.push_back((next, predecessors.len() - 1, depth + 1));
        }
    }
    search
}

/// Returns a 128-bit hash, so that different states practically never have the same one.
///
/// The chance of a collision among a hundred million states is below 10^-20.
pub(crate) fn fingerprint(state: &impl Hash) -> u128 {
    let mut bytes = Bytes(Vec::with_capacity(16 * 1024));
    state.hash(&mut bytes);
    let half = |salt: u64| {
        let mut hasher = DefaultHasher::new();
        (salt, bytes.finish()).hash(&mut hasher);
        hasher.write(&bytes.0);
        u128::from(hasher.finish())
    };
    (half(1) << 64) | half(2)
}

/// Collects the bytes of a state. Hashing them in one piece is much faster than field by field.
struct Bytes(Vec<u8>);

impl Hasher for Bytes {
    fn write(&mut self, bytes: &[u8]) {
        self.0.extend_from_slice(bytes);
    }

    /// Returns the number of bytes.
    fn finish(&self) -> u64 {
        self.0.len() as u64
    }
}

fn path_to<T: Copy + Debug>(
    predecessors: &[(usize, Option<T>)],
    end: usize,
    last: Option<T>,
) -> Vec<String> {
    let mut steps: Vec<String> = last.iter().map(|step| format!("{step:?}")).collect();
    let mut at = end;
    while let (before, Some(step)) = predecessors[at] {
        steps.push(format!("{step:?}"));
        at = before;
    }
    steps.reverse();
    steps
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Test system that counts in steps of one or two up to a limit. Reaching seven breaks its
    /// rule.
    struct Counter(u32);

    impl System for Counter {
        type State = u32;
        type Step = u32;

        fn first(&self) -> u32 {
            0
        }

        fn steps(&self, state: &u32) -> Vec<u32> {
            [1, 2]
                .into_iter()
                .filter(|step| state + step <= self.0)
                .collect()
        }

        fn take(&self, state: &u32, step: u32) -> Result<u32, String> {
            let next = state + step;
            if next == 7 {
                Err("seven".into())
            } else {
                Ok(next)
            }
        }

        fn check_end(&self, _: &u32) -> Result<(), String> {
            Ok(())
        }
    }

    #[test]
    fn visits_every_state_once() {
        let search = search(&Counter(6), usize::MAX);
        assert_eq!((search.states, search.ends, search.complete), (7, 1, true));
        assert_eq!(search.counterexample, None);
    }

    #[test]
    fn counterexample_is_shortest_path() {
        let (how, path) = search(&Counter(9), usize::MAX).counterexample.unwrap();
        assert_eq!((how.as_str(), path.len()), ("seven", 4));
    }
}
