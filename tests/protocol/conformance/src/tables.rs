//! Plays the decision tables of `libqdevice/tests/decisions` to real servers.
//!
//! Tables about a handover are left out. They depend on times, and the C server hands a vote over
//! at once.

#[path = "../../../../libqdevice/tests/decisions/table.rs"]
mod table;

use crate::script::{Dialect, Peer, Script, init};
use libqdevice::base::{KeepActivePartition, RingId, Vote};
use libqdevice::wire::{Init, Message, Plain};
use std::collections::BTreeSet;
use table::{Case, Cluster, Request, Step, VOTES};

const TABLES: [&str; 3] = [
    include_str!("../../../../libqdevice/tests/decisions/ffsplit-choice.txt"),
    include_str!("../../../../libqdevice/tests/decisions/ffsplit-reports.txt"),
    include_str!("../../../../libqdevice/tests/decisions/ffsplit-rounds.txt"),
];

/// A case of a decision table.
#[derive(Debug)]
pub struct TableCase {
    /// Its title; also the name of its cluster.
    pub title: &'static str,
    /// Whether the C server decides differently.
    pub is_unlike_c: bool,
    case: Case<'static>,
}

/// Returns the cases of all tables.
#[must_use]
pub fn table_cases() -> Vec<TableCase> {
    TABLES
        .into_iter()
        .flat_map(table::parse)
        .map(|case| TableCase {
            title: table::without_comment(case.heading),
            is_unlike_c: case.heading.contains("# unlike C"),
            case,
        })
        .collect()
}

impl TableCase {
    /// Returns the steps of the case.
    #[must_use]
    pub fn script(&self, dialect: Dialect) -> Script {
        let mut table = Table {
            script: Script::new(self.title, dialect),
            cluster: &self.case.cluster,
            connected: BTreeSet::new(),
        };
        for line in &self.case.lines {
            table.play(&line.step, line.results.unwrap_or(""));
        }
        table.script
    }
}

/// Translates the lines of a case into steps of a script.
struct Table<'a> {
    script: Script,
    cluster: &'a Cluster,
    connected: BTreeSet<Peer>,
}

impl Table<'_> {
    fn play(&mut self, step: &Step, results: &str) {
        match step {
            Step::Together(ring) => self.together(*ring),
            Step::Join(ids) => {
                for &id in ids {
                    self.join(id);
                }
            }
            Step::Node(id, request) => self.exchange(*id, request, results),
            // Only our server could list them.
            Step::Granted => {}
            Step::Crash => panic!("a script cannot restart its server"),
            Step::Wait(millis) => panic!("a script cannot let {millis} ms pass"),
        }
    }

    /// Sends a request, and expects exactly these results.
    fn exchange(&mut self, id: u32, request: &Request, results: &str) {
        self.send(peer(id), request);
        for result in results.split("; ") {
            self.expect(peer(id), result);
        }
        for &peer in &self.connected {
            self.script.expect_nothing(peer);
        }
    }

    /// Puts all nodes into one ring and lets them confirm their votes.
    fn together(&mut self, ring: RingId) {
        let ids = &self.cluster.nodes;
        for &id in ids {
            self.join(id);
            self.exchange(id, &self.cluster.config(), "ask-later");
        }
        let acks: Vec<String> = ids.iter().map(|id| format!("{id} ack")).collect();
        let votes = format!("tell {}; no-change", acks.join(", "));
        for (at, &id) in ids.iter().enumerate() {
            let results = if at + 1 == ids.len() { &votes } else { "wait" };
            self.exchange(id, &self.cluster.whole_ring(ring), results);
        }
        for &id in ids {
            self.exchange(id, &Request::Confirm(0), "nothing");
        }
    }

    fn join(&mut self, id: u32) {
        let (peer, keep) = (peer(id), self.cluster.keep);
        let tie_breaker = Some(self.cluster.tie_breaker);
        self.script.connect_and_init(
            peer,
            Init {
                tie_breaker,
                ..init(id)
            },
        );
        self.connected.insert(peer);
        if keep == KeepActivePartition::Enabled {
            self.script.set_keep_active_partition(peer, keep);
        }
    }

    fn send(&mut self, peer: Peer, request: &Request) {
        let script = &mut self.script;
        match request {
            Request::Keep(keep) => script.set_keep_active_partition(peer, *keep),
            Request::List(report) => {
                if let Some(ring) = report.ring {
                    script.set_ring(peer, ring);
                }
                let kind = report.kind.expect("the parser sets it");
                script.report(peer, kind, report.clone());
            }
            Request::Heuristics(result) => script.heuristics(peer, *result),
            Request::Ask => script.ask_for_vote(peer),
            Request::Confirm(ago) => {
                let seq = Some(script.last_vote_seq(peer) - ago);
                script.send(peer, Message::VoteInfoReply(Plain { seq }));
            }
            Request::Leave => {
                script.close(peer);
                self.connected.remove(&peer);
            }
            Request::HangUp => panic!("the result of a lost connection depends on times"),
        }
    }

    fn expect(&mut self, sender: Peer, result: &str) {
        if let Some(votes) = result.strip_prefix("tell ") {
            for vote in votes.split(", ") {
                let (id, vote) = vote.split_once(' ').expect("a node and its vote");
                let id = id.parse().expect("a node id");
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
    let found = VOTES.iter().find(|(one, _)| *one == word);
    found.unwrap_or_else(|| panic!("unknown vote {word}")).1
}

/// The connection of a node has the first digit of its id as name.
fn peer(id: u32) -> Peer {
    Peer(id.to_string().chars().next().expect("a node id"))
}
