//! The parts from which the sentences of an alarm are built.

use libqdevice::base::phrases::joined;
use libqdevice::base::{NodeId, NodeNames};

/// Joins subjects with "and". A long list is cut, so that it fits into the subject line of a mail.
pub(super) fn list(subjects: &[String]) -> String {
    match subjects {
        [first, second, _, _, ..] => format!("{first}, {second} and {} others", subjects.len() - 2),
        _ => joined(subjects),
    }
}

/// Returns the [`list`] of these nodes.
pub(super) fn node_list(names: &NodeNames, nodes: impl IntoIterator<Item = NodeId>) -> String {
    let subjects: Vec<_> = nodes.into_iter().map(|node| names.phrase(node)).collect();
    list(&subjects)
}

/// The part of a sentence after its subject.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Predicate {
    /// `None` if `rest` includes the verb.
    verb: Option<Verb>,
    rest: String,
    /// Details, which a summary leaves out.
    remark: Option<String>,
}

/// A verb that depends on the number of subjects.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Verb {
    singular: &'static str,
    plural: &'static str,
}

pub(super) fn is(rest: impl Into<String>) -> Predicate {
    Predicate::with_verb("is", "are", rest)
}

pub(super) fn has(rest: impl Into<String>) -> Predicate {
    Predicate::with_verb("has", "have", rest)
}

pub(super) fn keeps(rest: impl Into<String>) -> Predicate {
    Predicate::with_verb("keeps", "keep", rest)
}

/// Returns a predicate that needs no plural, because it is in the past tense or only applies to
/// the host that speaks.
pub(super) fn plain(text: impl Into<String>) -> Predicate {
    Predicate {
        verb: None,
        rest: text.into(),
        remark: None,
    }
}

impl Predicate {
    fn with_verb(singular: &'static str, plural: &'static str, rest: impl Into<String>) -> Self {
        Self {
            verb: Some(Verb { singular, plural }),
            ..plain(rest)
        }
    }

    pub(super) fn with_remark(self, remark: impl Into<String>) -> Self {
        Self {
            remark: Some(remark.into()),
            ..self
        }
    }

    /// Returns the clause about these subjects, without the remark.
    pub(super) fn summary(&self, subjects: &[String]) -> String {
        let who = list(subjects);
        match self.verb {
            Some(verb) if subjects.len() > 1 => format!("{who} {} {}", verb.plural, self.rest),
            Some(verb) => format!("{who} {} {}", verb.singular, self.rest),
            None => format!("{who} {}", self.rest),
        }
    }

    pub(super) fn clause(&self, subjects: &[String]) -> String {
        let summary = self.summary(subjects);
        match &self.remark {
            Some(remark) => format!("{summary} ({remark})"),
            None => summary,
        }
    }
}
