//! Finds phrases in a text, together with the nodes and arbiters that they name.

use super::truth::Set;
use crate::config::name_of;

/// A text as lower-case words. Each list of nodes or arbiters is one word, and verbs are singular.
#[derive(Debug)]
pub(super) struct Text(Vec<Word>);

#[derive(Debug, PartialEq, Eq)]
enum Word {
    Plain(String),
    Nodes(Set),
    Arbiters(Set),
}

/// The first list of nodes and the first list of arbiters in a phrase.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(super) struct Named {
    pub(super) nodes: Option<Set>,
    pub(super) arbiters: Option<Set>,
}

impl Text {
    /// Splits a text. `own` is the node that "this node" refers to.
    pub(super) fn new(text: &str, own: Option<usize>) -> Self {
        let mut words = Vec::new();
        for spelled in text.to_lowercase().split_whitespace() {
            let word = spelled.trim_matches(|c| ".,;:()".contains(c));
            push(&mut words, word, own);
            if spelled.ends_with(['.', ';', ':']) {
                words.push(Word::Plain(".".to_owned()));
            }
        }
        Self(words)
    }

    /// Returns each occurrence of a phrase, in which `{n}` stands for nodes and `{a}` for arbiters.
    pub(super) fn find(&self, phrase: &str) -> Vec<Named> {
        let starts = 0..self.0.len();
        starts.filter_map(|at| self.match_at(at, phrase)).collect()
    }

    /// Returns the position of the first advice. `None` if the text has no fix.
    pub(super) fn start_of_fix(&self) -> Option<usize> {
        let label = (0..self.0.len()).find(|at| self.match_at(*at, "fix .").is_some());
        label.map(|at| at + 2)
    }

    pub(super) fn match_at(&self, start: usize, phrase: &str) -> Option<Named> {
        let (mut named, mut words) = (Named::default(), self.0[start..].iter());
        for expected in phrase.split(' ') {
            match (expected, words.next()?) {
                ("{n}", Word::Nodes(set)) => named.nodes = named.nodes.or(Some(*set)),
                ("{a}", Word::Arbiters(set)) => named.arbiters = named.arbiters.or(Some(*set)),
                (_, Word::Plain(word)) if word == expected => {}
                _ => return None,
            }
        }
        Some(named)
    }

    pub(super) fn names_node(&self, node: usize) -> bool {
        let mut words = self.0.iter();
        words.any(|word| matches!(word, Word::Nodes(set) if set.has(node)))
    }

    pub(super) fn names_arbiter(&self, arbiter: usize) -> bool {
        let mut words = self.0.iter();
        words.any(|word| matches!(word, Word::Arbiters(set) if set.has(arbiter)))
    }
}

fn push(words: &mut Vec<Word>, word: &str, own: Option<usize>) {
    let follows = |words: &[Word], one: &str| matches!(words, [.., Word::Plain(it)] if it == one);
    let id = word.parse::<usize>().ok().filter(|id| (1..=8).contains(id));
    let node = match (word, id) {
        ("node", _) if own.is_some() && follows(words, "this") => {
            words.pop();
            return words.push(Word::Nodes(own.into_iter().collect()));
        }
        // The number in "and 2 others" is not a node id, but such a list has all nodes anyway.
        ("others", _) if matches!(words[..], [.., Word::Nodes(_)]) => return,
        (_, Some(id)) => id - 1,
        // The addresses of the nodes are below 100.
        _ if word
            .strip_prefix("192.0.2.")
            .is_some_and(|it| it.len() == 3) =>
        {
            let earlier = match words.last() {
                Some(&Word::Arbiters(set)) => words.pop().map(|_| set),
                _ => None,
            };
            let all = earlier.into_iter().flat_map(Set::iter);
            return words.push(Word::Arbiters(all.chain([name_of(word)]).collect()));
        }
        ("are", _) => return words.push(Word::Plain("is".to_owned())),
        ("have", _) => return words.push(Word::Plain("has".to_owned())),
        ("keep", _) => return words.push(Word::Plain("keeps".to_owned())),
        _ => return words.push(Word::Plain(word.to_owned())),
    };
    let is_node = follows(words, "node") || follows(words, "nodes");
    if is_node {
        words.pop();
    }
    if matches!(&words[..], [.., Word::Nodes(_), Word::Plain(it)] if it == "and") {
        words.pop();
    }
    match words.last_mut() {
        Some(Word::Nodes(set)) => *set = set.iter().chain([node]).collect(),
        _ if is_node => words.push(Word::Nodes([node].into_iter().collect())),
        _ => words.push(Word::Plain(word.to_owned())),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn subjects(text: &str, phrase: &str) -> Vec<Vec<usize>> {
        let found = Text::new(text, Some(3)).find(phrase).into_iter();
        let sets = found.filter_map(|named| named.arbiters.or(named.nodes));
        sets.map(|set| set.iter().collect()).collect()
    }

    #[test]
    fn finds_subjects_of_each_sentence() {
        let text = "Nodes 1, 2 and 3 are down. Start node 1. Node 2 and node 3 are down";
        assert_eq!(subjects(text, "{n} is down"), [&[0, 1, 2][..], &[1, 2]]);
        assert_eq!(subjects("This node has 2 votes", "{n} has 2 votes"), [[3]]);
        let text = "No reply from 192.0.2.100, 192.0.2.102: timeout";
        assert_eq!(subjects(text, "from {a}"), [[0, 2]]);
        assert!(subjects(text, "to {a}").is_empty());
    }
}
