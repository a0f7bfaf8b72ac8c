//! Runs libqdevice/src/server/tests/admission.txt, which explains its own format.

use super::clients::{Client, ON, Program, restart, server};
use super::*;
use crate::server::{Cause, Refusal};
use std::collections::{BTreeMap, VecDeque};

const TABLE: &str = include_str!("admission.txt");

#[test]
fn every_line_has_its_result() {
    let lines = TABLE.lines().filter(|line| line.contains(" | "));
    let mut wrong = Vec::new();
    for line in lines.clone() {
        let columns: Vec<&str> = line.split('|').map(str::trim).collect();
        let mut table = Table::new();
        for step in columns[0].split("; ") {
            table.take(step, line);
        }
        let mut result = table.ask(columns[1]);
        if columns[2].contains(" then ") {
            let ids: Vec<String> = table.acked.iter().map(u32::to_string).collect();
            let ids = if ids.is_empty() {
                "none"
            } else {
                &ids.join(" ")
            };
            result = format!("{result} then {ids}");
        }
        if result != columns[2] {
            wrong.push(format!("{line}, but {result}"));
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
    assert!(lines.count() > 80);
}

struct Table {
    bench: Bench,
    /// Connection of each admitted node.
    peers: BTreeMap<u32, u64>,
    last_peer: u64,
    /// Nodes that have received an ACK since the last client has asked.
    acked: BTreeSet<u32>,
}

impl Table {
    fn new() -> Self {
        Self {
            bench: server(),
            peers: BTreeMap::new(),
            last_peer: 0,
            acked: BTreeSet::new(),
        }
    }

    fn take(&mut self, step: &str, line: &str) {
        let (verb, rest) = step.split_once(' ').unwrap_or((step, ""));
        match verb {
            "both" => {
                for node in [1, 2] {
                    self.take(&format!("{node} sees=1,2 {rest}"), line);
                }
            }
            "try" => assert!(!self.ask(rest).starts_with("admitted"), "{line}"),
            "stop" | "lose" => {
                let peer = self.peers.remove(&rest.parse().unwrap()).unwrap();
                if verb == "stop" {
                    self.bench.send(peer, goodbye());
                }
                let actions = self.bench.handle(Event::Lost { peer: PeerId(peer) });
                self.answer(actions);
            }
            "wait" => (0..rest.parse().unwrap()).for_each(|_: u32| self.pass_second()),
            "crash" | "restart" => {
                self.bench = restart(&mut self.bench, server());
                self.bench.server.restore(Time::default(), None);
                self.bench.now = if verb == "crash" { 0 } else { 60_000 };
                self.peers.clear();
            }
            _ => assert!(self.ask(step).starts_with("admitted"), "{step} in {line}"),
        }
    }

    fn pass_second(&mut self) {
        for &peer in self.peers.values() {
            self.bench.send(peer, Message::EchoRequest(Echo::new(9)));
        }
        let actions = self.bench.advance(1_000);
        self.answer(actions);
    }

    /// Lets a client ask, and report its ring if it is admitted. Returns the result in words.
    fn ask(&mut self, words: &str) -> String {
        let (node, client, members) = parse(words);
        self.last_peer += 1;
        self.acked.clear();
        let peer = self.last_peer;
        let init = client.greet(&mut self.bench, peer, node);
        let mut displaced = String::new();
        for notice in self.bench.notices_after(peer, init) {
            if let Notice::Refused(client, reason)
            | Notice::Dropped(client, Cause::Excluded(reason)) = notice
            {
                if client.address.ends_with(&format!(":{peer}")) {
                    return word(reason);
                }
                let NodeId(id) = client.node.unwrap();
                self.peers.remove(&id);
                displaced = format!("{displaced} {id}");
            }
        }
        assert!(self.bench.server.cluster_number(PeerId(peer)).is_some());
        self.peers.insert(node, peer);
        // With two configured nodes, a single one can get the vote with every algorithm.
        for report in [config(&[1, node.max(2)]), membership(client.ring, &members)] {
            let actions = self.bench.send(peer, report);
            self.answer(actions);
        }
        let mut report = NodeListReport::new(5, NodeListKind::Quorum, NodeList::of_ids(members));
        if words.contains("keeps") {
            (report.quorate, report.lease) = (Some(Quorate::Yes), Some(LeaseUpdate::Kept));
            self.bench.send(peer, Message::NodeList(report));
        } else if words.contains("inquorate") {
            report.quorate = Some(Quorate::No);
            let actions = self.bench.send(peer, Message::NodeList(report));
            self.answer(actions);
        }
        if displaced.is_empty() {
            "admitted".to_owned()
        } else {
            format!("admitted displaces{displaced}")
        }
    }

    /// Confirms the votes that the server has pushed, and any further ones that follow.
    fn answer(&mut self, actions: Vec<Action>) {
        let mut actions = VecDeque::from(actions);
        while let Some(action) = actions.pop_front() {
            let Action::Send {
                peer: PeerId(peer),
                message: Message::VoteInfo(info),
            } = action
            else {
                continue;
            };
            if info.vote == Some(Vote::Ack) {
                let node = self.peers.iter().find(|(_, own)| **own == peer);
                self.acked.extend(node.map(|(node, _)| node));
            }
            actions.extend(self.bench.send(peer, confirmation(info.seq.unwrap())));
        }
    }
}

/// Returns the node id, the client and the members of its ring.
fn parse(words: &str) -> (u32, Client, Vec<u32>) {
    let mut words = words.split_whitespace();
    let id: u8 = words.next().unwrap().parse().unwrap();
    let mut client = ON.on_machine(id);
    let mut members = vec![id.into()];
    for word in words {
        let (key, value) = word.split_once('=').unwrap_or((word, ""));
        match key {
            "off" => client.tls = TlsSupport::Unsupported,
            "required" => client.tls = TlsSupport::Required,
            "c" => client.program = Program::C,
            "old" => client.program = Program::WithoutProof,
            "lms" => client.algorithm = Algorithm::Lms,
            "2nodelms" => client.algorithm = Algorithm::TwoNodeLms,
            "keeps" | "inquorate" => {}
            "clone" => client = client.on_machine(50 + id),
            "at" => client.host = value.parse().unwrap(),
            "local" => client.local = value.parse().unwrap(),
            "run" => client.process = value.parse().unwrap(),
            "hears" => client.heard = Some(value.parse().unwrap()),
            "ring" => client.ring = RingId::new(1, value.parse().unwrap()),
            "sees" => members = value.split(',').map(|id| id.parse().unwrap()).collect(),
            _ => panic!("unknown word {word}"),
        }
    }
    (id.into(), client, members)
}

fn word(refusal: Refusal) -> String {
    let words = [
        (Refusal::ClusterRequiresTls, "requires-tls"),
        (Refusal::CertificateInUse, "no-certificate"),
        (Refusal::VoteOfKnownNode, "vote-held"),
        (Refusal::KnownNodesFirst, "head-start"),
        (Refusal::DuplicateNodeId, "duplicate"),
        (Refusal::AlgorithmDiffers, "algorithm-differs"),
    ];
    let known = words.into_iter().find(|(one, _)| *one == refusal);
    known.map_or_else(|| refusal.to_string(), |(_, word)| word.to_owned())
}
