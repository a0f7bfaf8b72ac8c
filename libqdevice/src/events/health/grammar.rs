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

/// Joins subjects and a predicate, which is given in the singular, as in `has no quorum`.
pub(super) fn clause(subjects: &[String], predicate: &str) -> String {
    let who = list(subjects);
    match predicate.split_once(' ') {
        Some(("is", rest)) if subjects.len() > 1 => format!("{who} are {rest}"),
        Some(("has", rest)) if subjects.len() > 1 => format!("{who} have {rest}"),
        Some(("keeps", rest)) if subjects.len() > 1 => format!("{who} keep {rest}"),
        Some(_) | None => format!("{who} {predicate}"),
    }
}

/// Capitalises a text for the start of a sentence, unless it begins with the name of a node.
pub(super) fn opening(mut text: String) -> String {
    if matches!(text.split(' ').next(), Some("node" | "this" | "the")) {
        text[..1].make_ascii_uppercase();
    }
    text
}
