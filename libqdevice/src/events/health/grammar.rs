//! The parts from which the sentences of an alarm are built.

use crate::base::{NodeId, NodeNames};

/// Joins subjects with "and". A long list is cut, so that it fits into the subject line of a mail.
pub(super) fn list(subjects: &[String]) -> String {
    match subjects {
        [] => String::new(),
        [only] => only.clone(),
        [first, second, _, _, ..] => format!("{first}, {second} and {} others", subjects.len() - 2),
        [some @ .., last] => format!("{} and {last}", some.join(", ")),
    }
}

/// Returns the [`list`] of these nodes.
pub(super) fn node_list(names: &NodeNames, nodes: impl IntoIterator<Item = NodeId>) -> String {
    let subjects: Vec<_> = nodes.into_iter().map(|node| names.phrase(node)).collect();
    list(&subjects)
}

/// Capitalises a text for the start of a sentence, unless it begins with the name of a node.
pub(super) fn opening(mut text: String) -> String {
    if matches!(text.split(' ').next(), Some("node" | "this" | "the")) {
        text[..1].make_ascii_uppercase();
    }
    text
}

/// The part of a sentence that follows its subject.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Predicate {
    /// Singular and plural.
    verb: [&'static str; 2],
    rest: String,
    /// A remark with its parentheses, which the summary omits. It is empty if there is none.
    detail: String,
}

impl Predicate {
    fn new(verb: [&'static str; 2], rest: impl Into<String>) -> Self {
        let (rest, detail) = (rest.into(), String::new());
        Self { verb, rest, detail }
    }

    pub(super) fn with_detail(mut self, detail: &str) -> Self {
        self.detail = format!(" ({detail})");
        self
    }

    /// Returns the sentence about these subjects, without the remark.
    pub(super) fn short(&self, subjects: &[String]) -> String {
        let verb = self.verb[usize::from(subjects.len() > 1)];
        format!("{} {verb} {}", list(subjects), self.rest)
    }

    pub(super) fn full(&self, subjects: &[String]) -> String {
        self.short(subjects) + &self.detail
    }
}

pub(super) fn is(rest: impl Into<String>) -> Predicate {
    Predicate::new(["is", "are"], rest)
}

pub(super) fn has(rest: impl Into<String>) -> Predicate {
    Predicate::new(["has", "have"], rest)
}

pub(super) fn keeps(rest: impl Into<String>) -> Predicate {
    Predicate::new(["keeps", "keep"], rest)
}

/// Returns a predicate whose verb needs no plural.
pub(super) fn plain(verb: &'static str, rest: impl Into<String>) -> Predicate {
    Predicate::new([verb; 2], rest)
}
