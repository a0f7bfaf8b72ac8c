//! The parts from which the sentences of an alarm are built.

use crate::base::{NodeId, NodeNames};

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Subject {
    /// The name of a node, which keeps its case at the start of a sentence.
    Name(String),
    Number(NodeId),
    ThisArbiter,
    LastNode,
}

impl Subject {
    pub(super) fn node(names: &NodeNames, node: NodeId) -> Self {
        match names.unique(node) {
            Some(_) => Self::Name(names.phrase(node)),
            None => Self::Number(node),
        }
    }

    fn text(&self) -> String {
        match self {
            Self::Name(name) => name.clone(),
            Self::Number(node) => format!("node {node}"),
            Self::ThisArbiter => "this arbiter".to_owned(),
            Self::LastNode => "the last node".to_owned(),
        }
    }
}

/// Joins subjects with "and". A long list is cut, so that it fits into the subject line of a mail.
pub(super) fn list(subjects: &[Subject]) -> String {
    let names: Vec<String> = subjects.iter().map(Subject::text).collect();
    match &names[..] {
        [] => String::new(),
        [only] => only.clone(),
        [first, second, _, _, ..] => format!("{first}, {second} and {} others", names.len() - 2),
        [some @ .., last] => format!("{} and {last}", some.join(", ")),
    }
}

/// Returns the [`list`] for the start of a sentence.
pub(super) fn opening(subjects: &[Subject]) -> String {
    let mut text = list(subjects);
    if !matches!(subjects.first(), Some(Subject::Name(_)) | None) {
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
    detail: Option<String>,
}

impl Predicate {
    fn new(verb: [&'static str; 2], rest: impl Into<String>) -> Self {
        Self {
            verb,
            rest: rest.into(),
            detail: None,
        }
    }

    /// Adds a remark in parentheses, which the summary omits.
    pub(super) fn with_detail(self, detail: impl Into<String>) -> Self {
        Self {
            detail: Some(detail.into()),
            ..self
        }
    }

    pub(super) fn short(&self, subjects: usize) -> String {
        format!("{} {}", self.verb[usize::from(subjects > 1)], self.rest)
    }

    pub(super) fn full(&self, subjects: usize) -> String {
        match &self.detail {
            Some(detail) => format!("{} ({detail})", self.short(subjects)),
            None => self.short(subjects),
        }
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
