//! Plays the decision tables of `libqdevice/tests/decisions` to real servers.
//!
//! Tables about a handover are left out. They depend on times, and the C server hands a vote over
//! at once.

use crate::script::{Dialect, Peer, Script, init};
use libqdevice::base::{
    Heuristics, KeepActivePartition, NodeId, Quorate, RingId, TieBreaker, Vote,
};
use libqdevice::wire::{Init, Message, Plain};
use std::collections::BTreeSet;

const TABLES: [&str; 3] = [
    include_str!("../../../../libqdevice/tests/decisions/ffsplit-choice.txt"),
    include_str!("../../../../libqdevice/tests/decisions/ffsplit-reports.txt"),
    include_str!("../../../../libqdevice/tests/decisions/ffsplit-rounds.txt"),
];

/// A case of a decision table.
#[derive(Debug, Clone, Copy)]
pub struct TableCase {
    /// Its title; also the name of its cluster.
    pub title: &'static str,
    /// Whether the C server decides differently.
    pub is_unlike_c: bool,
    lines: &'static str,
}

/// Returns the cases of all tables.
#[must_use]
pub fn table_cases() -> Vec<TableCase> {
    TABLES
        .into_iter()
        .flat_map(|table| table.split("\ncase ").skip(1))
        .map(|case| {
            let (title, lines) = case.split_once('\n').unwrap_or((case, ""));
            TableCase {
                title: without_comment(title),
                is_unlike_c: case.contains("# unlike C"),
                lines,
            }
        })
        .collect()
}

impl TableCase {
    /// Returns the steps of the case.
    #[must_use]
    pub fn script(&self, dialect: Dialect) -> Script {
        let mut table = Table {
            script: Script::new(self.title, dialect),
            configured: Vec::new(),
            tie_breaker: TieBreaker::Lowest,
            keep: KeepActivePartition::Disabled,
            connected: BTreeSet::new(),
        };
        let lines = self.lines.lines().map(without_comment);
        for line in lines.filter(|line| !line.is_empty()) {
            let (step, results) = line.split_once("->").unwrap_or((line, ""));
            table.play(step.trim(), results.trim());
        }
        table.script
    }
}

fn without_comment(line: &'static str) -> &'static str {
    line.split_once('#').map_or(line, |(step, _)| step).trim()
}

/// Translates the lines of a case into steps of a script.
struct Table {
    script: Script,
    configured: Vec<u32>,
    tie_breaker: TieBreaker,
    keep: KeepActivePartition,
    connected: BTreeSet<Peer>,
}

impl Table {
    fn play(&mut self, step: &str, results: &str) {
        let words: Vec<&str> = step.split_whitespace().collect();
        let (word, rest) = words.split_first().expect("the line has a word");
        match (*word, rest) {
            ("cluster", options) => return self.set_up(options),
            ("together", [ring]) => return self.together(ring),
            ("join", ids) => {
                for id in ids {
                    self.join(number(id));
                }
                return;
            }
            // Only our server could list them.
            ("granted", []) => return,
            (_, [id, rest @ ..]) => self.send(word, peer(id), rest),
            _ => panic!("cannot read: {step}"),
        }
        let sender = peer(rest[0]);
        for result in results.split("; ") {
            self.expect(sender, result);
        }
        for &peer in &self.connected {
            self.script.expect_nothing(peer);
        }
    }

    fn set_up(&mut self, options: &[&str]) {
        let mut options = options.iter();
        while let Some(&option) = options.next() {
            match (option, number_of(option)) {
                (_, Some(id)) => self.configured.push(id),
                ("keep", _) => self.keep = KeepActivePartition::Enabled,
                _ => {
                    self.tie_breaker = match options.next() {
                        Some(&"lowest") => TieBreaker::Lowest,
                        Some(&"highest") => TieBreaker::Highest,
                        id => TieBreaker::Node(NodeId(number(id.expect("a tie-breaker")))),
                    }
                }
            }
        }
    }

    /// Puts all nodes into one ring and lets them confirm their votes.
    fn together(&mut self, ring: &str) {
        let ids: Vec<String> = self.configured.iter().map(ToString::to_string).collect();
        for id in &ids {
            self.join(number(id));
            self.play(&format!("config {id}"), "ask-later");
        }
        let acks: Vec<String> = ids.iter().map(|id| format!("{id} ack")).collect();
        let votes = format!("tell {}; no-change", acks.join(", "));
        for (at, id) in ids.iter().enumerate() {
            let results = if at + 1 == ids.len() { &votes } else { "wait" };
            let all = ids.join(" ");
            self.play(&format!("report {id} ring {ring} sees {all}"), results);
        }
        for id in &ids {
            self.play(&format!("confirm {id}"), "nothing");
        }
    }

    fn join(&mut self, id: u32) {
        let peer = peer(&id.to_string());
        let tie_breaker = Some(self.tie_breaker);
        self.script.connect_and_init(
            peer,
            Init {
                tie_breaker,
                ..init(id)
            },
        );
        self.connected.insert(peer);
        if self.keep == KeepActivePartition::Enabled {
            self.script.set_keep_active_partition(peer, self.keep);
        }
    }

    fn send(&mut self, word: &str, peer: Peer, rest: &[&str]) {
        let script = &mut self.script;
        match (word, rest) {
            ("keep", ["off"]) => {
                script.set_keep_active_partition(peer, KeepActivePartition::Disabled);
            }
            ("config", []) => script.config(peer, &self.configured),
            ("config", ids) => script.config(peer, &numbers(ids)),
            ("reconfig", ids) => script.changed_config(peer, &numbers(ids)),
            ("quorum", [ids @ .., "quorate"]) => script.quorum(peer, Quorate::Yes, &numbers(ids)),
            ("quorum", ids) => script.quorum(peer, Quorate::No, &numbers(ids)),
            ("report", ["ring", ring, "sees", ids @ .., "pass"]) => {
                script.membership_with(peer, ring_of(ring), &numbers(ids), Heuristics::Pass);
            }
            ("report", ["ring", ring, "sees", ids @ .., "fail"]) => {
                script.membership_with(peer, ring_of(ring), &numbers(ids), Heuristics::Fail);
            }
            ("report", ["ring", ring, "sees", ids @ ..]) => {
                script.membership(peer, ring_of(ring), &numbers(ids));
            }
            ("heuristics", ["pass"]) => script.heuristics(peer, Heuristics::Pass),
            ("heuristics", ["fail"]) => script.heuristics(peer, Heuristics::Fail),
            ("ask", []) => script.ask_for_vote(peer),
            ("confirm", age) => {
                let seq = script.last_vote_seq(peer) - u32::from(age == ["old"]);
                script.send(peer, Message::VoteInfoReply(Plain { seq: Some(seq) }));
            }
            ("leave", []) => {
                script.close(peer);
                self.connected.remove(&peer);
            }
            _ => panic!("cannot read: {word} {rest:?}"),
        }
    }

    fn expect(&mut self, sender: Peer, result: &str) {
        if let Some(votes) = result.strip_prefix("tell ") {
            for vote in votes.split(", ") {
                let (id, vote) = vote.split_once(' ').expect("a node and its vote");
                self.script.expect_vote(peer(id), vote_of(vote));
            }
        } else if let Some(code) = result.strip_prefix("error ") {
            let code = code.parse().expect("a code");
            self.script.expect_refusal(sender, code);
        } else if !result.starts_with("by ") && !["", "nothing"].contains(&result) {
            self.script.expect_reply(sender, vote_of(result));
        }
    }
}

fn vote_of(word: &str) -> Vote {
    match word {
        "ack" => Vote::Ack,
        "nack" => Vote::Nack,
        "wait" => Vote::WaitForReply,
        "no-change" => Vote::NoChange,
        "ask-later" => Vote::AskLater,
        _ => panic!("unknown vote {word}"),
    }
}

fn ring_of(text: &str) -> RingId {
    let (node, seq) = text.split_once('/').expect("a ring such as 1/8");
    RingId::new(number(node), number(seq).into())
}

fn number_of(word: &str) -> Option<u32> {
    word.parse().ok()
}

fn number(word: &str) -> u32 {
    number_of(word).unwrap_or_else(|| panic!("not a number: {word}"))
}

fn numbers(words: &[&str]) -> Vec<u32> {
    words.iter().map(|word| number(word)).collect()
}

/// The connection of a node has its id as name.
fn peer(id: &str) -> Peer {
    Peer(id.chars().next().expect("a node id"))
}
