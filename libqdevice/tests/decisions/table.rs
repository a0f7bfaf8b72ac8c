//! The parser of the decision tables, which the package `conformance` uses too.

use libqdevice::base::{
    Heuristics, KeepActivePartition, NodeId, NodeList, Quorate, RingId, TieBreaker, Vote,
};
use libqdevice::wire::{LeaseUpdate, NodeListKind, NodeListReport};

/// The word for each vote in the results.
pub(crate) const VOTES: [(&str, Vote); 5] = [
    ("ack", Vote::Ack),
    ("nack", Vote::Nack),
    ("ask-later", Vote::AskLater),
    ("wait", Vote::WaitForReply),
    ("no-change", Vote::NoChange),
];

#[derive(Debug)]
pub(crate) struct Case<'a> {
    /// The rest of the line `case`, with its comment.
    pub(crate) heading: &'a str,
    pub(crate) cluster: Cluster,
    pub(crate) lines: Vec<Line<'a>>,
}

/// The line `cluster`, with which each case starts.
#[derive(Debug, Clone)]
pub(crate) struct Cluster {
    pub(crate) nodes: Vec<u32>,
    pub(crate) tie_breaker: TieBreaker,
    pub(crate) keep: KeepActivePartition,
}

#[derive(Debug)]
pub(crate) struct Line<'a> {
    pub(crate) step: Step,
    /// The text after `->`.
    pub(crate) results: Option<&'a str>,
}

#[derive(Debug)]
pub(crate) enum Step {
    Together(RingId),
    Join(Vec<u32>),
    /// A request of the node with this id.
    Node(u32, Request),
    Crash,
    Wait(u64),
    Granted,
}

#[derive(Debug)]
pub(crate) enum Request {
    Keep(KeepActivePartition),
    /// A node list of any kind. Its sequence number is left to the reader.
    List(NodeListReport),
    Heuristics(Heuristics),
    Ask,
    /// Confirms the vote that was pushed this many votes before the last one.
    Confirm(u32),
    Leave,
    HangUp,
}

/// Returns the cases of a table. Panics if it is malformed.
pub(crate) fn parse(table: &str) -> Vec<Case<'_>> {
    let mut parts = table.split("\ncase ");
    let mut introduction = parts.next().into_iter().flat_map(str::lines);
    assert!(
        introduction.all(|line| without_comment(line).is_empty()),
        "a table starts with a comment, which its first case follows"
    );
    parts.map(case).collect()
}

pub(crate) fn without_comment(line: &str) -> &str {
    line.split_once('#').map_or(line, |(text, _)| text).trim()
}

impl Cluster {
    /// Returns the list of configured nodes that each node sends first.
    pub(crate) fn config(&self) -> Request {
        Request::List(list(NodeListKind::InitialConfig, self.nodes.clone()))
    }

    /// Returns the report of a ring with all nodes.
    pub(crate) fn whole_ring(&self, ring: RingId) -> Request {
        Request::List(NodeListReport {
            ring: Some(ring),
            ..list(NodeListKind::Membership, self.nodes.clone())
        })
    }
}

fn case(text: &str) -> Case<'_> {
    let (heading, rest) = text.split_once('\n').expect("a case has steps");
    let mut lines = rest
        .lines()
        .map(without_comment)
        .filter(|line| !line.is_empty());
    let first = lines.next().and_then(|line| line.strip_prefix("cluster "));
    let cluster = cluster(first.expect("a case starts with its cluster"));
    let lines = lines.map(|line| match line.split_once("->") {
        Some((text, results)) => Line {
            step: step(text, &cluster),
            results: Some(results.trim()),
        },
        None => Line {
            step: step(line, &cluster),
            results: None,
        },
    });
    Case {
        heading,
        lines: lines.collect(),
        cluster,
    }
}

fn cluster(options: &str) -> Cluster {
    let mut cluster = Cluster {
        nodes: Vec::new(),
        tie_breaker: TieBreaker::Lowest,
        keep: KeepActivePartition::Disabled,
    };
    let mut words = options.split_whitespace();
    while let Some(word) = words.next() {
        match word {
            "keep" => cluster.keep = KeepActivePartition::Enabled,
            "tie" => {
                cluster.tie_breaker = match words.next().expect("a tie-breaker") {
                    "lowest" => TieBreaker::Lowest,
                    "highest" => TieBreaker::Highest,
                    id => TieBreaker::Node(NodeId(number(id))),
                };
            }
            id => cluster.nodes.push(number(id)),
        }
    }
    cluster
}

fn step(text: &str, cluster: &Cluster) -> Step {
    let words: Vec<&str> = text.split_whitespace().collect();
    match words[..] {
        ["together", ring] => Step::Together(ring_of(ring)),
        ["join", ref ids @ ..] => Step::Join(ids.iter().map(|id| number(id)).collect()),
        ["crash"] => Step::Crash,
        ["wait", millis] => Step::Wait(number(millis).into()),
        ["granted"] => Step::Granted,
        [verb, id, ref rest @ ..] => Step::Node(number(id), request(verb, rest, cluster)),
        _ => panic!("cannot read: {text}"),
    }
}

fn request(verb: &str, words: &[&str], cluster: &Cluster) -> Request {
    match (verb, words) {
        ("keep", ["on"]) => Request::Keep(KeepActivePartition::Enabled),
        ("keep", ["off"]) => Request::Keep(KeepActivePartition::Disabled),
        ("config", []) => cluster.config(),
        ("config", _) => Request::List(report(NodeListKind::InitialConfig, words)),
        ("reconfig", _) => Request::List(report(NodeListKind::ChangedConfig, words)),
        ("quorum", _) => Request::List(report(NodeListKind::Quorum, words)),
        ("report", ["ring", ring, "sees", rest @ ..]) => Request::List(NodeListReport {
            ring: Some(ring_of(ring)),
            ..report(NodeListKind::Membership, rest)
        }),
        ("heuristics", ["pass"]) => Request::Heuristics(Heuristics::Pass),
        ("heuristics", ["fail"]) => Request::Heuristics(Heuristics::Fail),
        ("ask", []) => Request::Ask,
        ("confirm", []) => Request::Confirm(0),
        ("confirm", ["old"]) => Request::Confirm(1),
        ("leave", []) => Request::Leave,
        ("hang-up", []) => Request::HangUp,
        _ => panic!("cannot read: {verb} {words:?}"),
    }
}

/// Reads node ids, followed by words that describe the sender.
fn report(kind: NodeListKind, words: &[&str]) -> NodeListReport {
    let ids: Vec<u32> = words.iter().map_while(|word| word.parse().ok()).collect();
    let flags = &words[ids.len()..];
    let mut report = list(kind, ids);
    for &flag in flags {
        match flag {
            "quorate" => report.quorate = Some(Quorate::Yes),
            "kept" => report.lease = Some(LeaseUpdate::Kept),
            "cannot-use" => report.lease = Some(LeaseUpdate::CannotUse),
            "pass" => report.heuristics = Heuristics::Pass,
            "fail" => report.heuristics = Heuristics::Fail,
            _ => panic!("cannot read: {flag}"),
        }
    }
    report
}

fn list(kind: NodeListKind, ids: Vec<u32>) -> NodeListReport {
    NodeListReport {
        kind: Some(kind),
        quorate: (kind == NodeListKind::Quorum).then_some(Quorate::No),
        nodes: NodeList::of_ids(ids),
        ..NodeListReport::default()
    }
}

fn ring_of(text: &str) -> RingId {
    let (node, seq) = text.split_once('/').expect("a ring such as 1/8");
    RingId::new(number(node), number(seq).into())
}

fn number(word: &str) -> u32 {
    word.parse()
        .unwrap_or_else(|_| panic!("not a number: {word}"))
}
