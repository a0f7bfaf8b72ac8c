//! Compares the model with what real nodes have shown, and keeps that as a trace.
//!
//! A trace has one line for each step: its time in milliseconds, and the step. Indented lines
//! follow, with the id of a node and what it shows. A node has no line if it shows the same as
//! before, and the word `down` if it has stopped.

use crate::cluster::Cluster;
use crate::step::{Observation, Step};
use std::fmt::Write as _;

/// Greatest difference between a real timeout and that of the model, in milliseconds.
const TIMER_TOLERANCE: u64 = 900;
const DOWN: &str = "down";

/// Comparison of one sequence of steps.
#[derive(Debug, Clone)]
pub struct Comparison {
    /// States of the model that agree with everything shown so far. Never empty.
    states: Vec<Cluster>,
    shown: Observation,
    trace: String,
    /// Number of steps that agreed.
    pub steps: usize,
    /// Number of steps after which the model allowed several observations, depending on the place
    /// of the token.
    pub open_steps: usize,
}

impl Default for Comparison {
    fn default() -> Self {
        Self {
            states: vec![Cluster::default()],
            shown: Observation::new(),
            trace: String::new(),
            steps: 0,
            open_steps: 0,
        }
    }
}

impl Comparison {
    /// Returns the observations that the model allows after a step.
    #[must_use]
    pub fn allowed(&self, step: &Step) -> Vec<Observation> {
        let mut allowed: Vec<Observation> = self
            .states
            .iter()
            .flat_map(|state| state.outcomes(step, 0))
            .map(|(_, shown)| shown)
            .collect();
        allowed.sort();
        allowed.dedup();
        allowed
    }

    /// Adds a step that took effect at the time `at`, and what the real nodes showed afterwards.
    ///
    /// # Errors
    ///
    /// The model disagrees. The text says what it allows.
    pub fn add(&mut self, at: u64, step: &Step, shown: &Observation) -> Result<(), String> {
        self.record(at, step, shown);
        if let Step::Silence(id) = step {
            let due = self.state().nodes[id].timer();
            if due.is_none_or(|due| due.abs_diff(at) > TIMER_TOLERANCE) {
                return Err(format!("the timer of the model expires at {due:?}"));
            }
        }
        let mut states = Vec::new();
        let mut is_open = false;
        for (state, allowed) in self.states.iter().flat_map(|one| one.outcomes(step, at)) {
            if allowed != *shown {
                is_open = true;
            } else if !states.contains(&state) {
                states.push(state);
            }
        }
        if states.is_empty() {
            return Err(self.differences(step, shown));
        }
        self.states = states;
        self.steps += 1;
        self.open_steps += usize::from(is_open);
        Ok(())
    }

    /// Returns the trace so far, including a step that did not agree.
    #[must_use]
    pub fn trace(&self) -> &str {
        &self.trace
    }

    /// Returns the time at which the next device times out, in milliseconds.
    #[must_use]
    pub fn next_timeout(&self) -> Option<u64> {
        let alive = self
            .state()
            .nodes
            .values()
            .filter(|node| node.flags().alive);
        alive.filter_map(crate::Votequorum::timer).min()
    }

    pub(crate) fn state(&self) -> &Cluster {
        &self.states[0]
    }

    fn record(&mut self, at: u64, step: &Step, shown: &Observation) {
        let step = serde_json::to_string(step).expect("a step has only numbers and words");
        // Writing to a string cannot fail.
        let _ = writeln!(self.trace, "{at} {step}");
        for id in self.shown.keys().filter(|id| !shown.contains_key(id)) {
            let _ = writeln!(self.trace, "  {id} {DOWN}");
        }
        for (id, line) in shown {
            if self.shown.get(id) != Some(line) {
                let _ = writeln!(self.trace, "  {id} {line}");
            }
        }
        self.shown.clone_from(shown);
    }

    fn differences(&self, step: &Step, shown: &Observation) -> String {
        let mut text = String::new();
        for allowed in self.allowed(step) {
            text.push_str("the model allows:\n");
            for id in self.state().files.keys() {
                if allowed.get(id) != shown.get(id) {
                    let line = allowed.get(id).map_or(DOWN, String::as_str);
                    let _ = writeln!(text, "  {id} {line}");
                }
            }
        }
        text
    }
}

/// Compares the model with a trace.
///
/// # Errors
///
/// The trace is malformed, or the model disagrees with it.
pub fn replay(trace: &str) -> Result<Comparison, String> {
    let mut comparison = Comparison::default();
    for (at, step, shown) in parse_trace(trace)? {
        comparison
            .add(at, &step, &shown)
            .map_err(|why| format!("after {at} {step:?}\n{why}"))?;
    }
    Ok(comparison)
}

/// Returns the time, the step and the observation of each step of a trace.
///
/// # Errors
///
/// The trace is malformed.
pub fn parse_trace(trace: &str) -> Result<Vec<(u64, Step, Observation)>, String> {
    let mut steps = Vec::new();
    let mut shown = Observation::new();
    let mut lines = trace.lines().peekable();
    while let Some(line) = lines.next() {
        let (at, step) = numbered(line)?;
        let step = serde_json::from_str(step).map_err(|error| format!("{line}: {error}"))?;
        while let Some(node_line) = lines.next_if(|next| next.starts_with(' ')) {
            match numbered(node_line)? {
                (id, DOWN) => shown.remove(&id),
                (id, text) => shown.insert(id, text.to_owned()),
            };
        }
        steps.push((at, step, shown.clone()));
    }
    Ok(steps)
}

/// Splits a line into its leading number and the rest.
fn numbered<N: std::str::FromStr>(line: &str) -> Result<(N, &str), String> {
    let parsed = line
        .trim_start()
        .split_once(' ')
        .and_then(|(number, rest)| Some((number.parse().ok()?, rest)));
    parsed.ok_or_else(|| format!("the line does not begin with a number: {line}"))
}
