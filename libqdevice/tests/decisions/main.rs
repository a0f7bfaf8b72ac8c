//! Runs the tables in this directory, which describe who gets the vote and when.
//!
//! `README.md` explains the format.
//!
//! Every step also checks the pushed votes. They are numbered from 1 on each connection, are for
//! the last ring that the recipient reported, and precede the reply.

#![expect(
    clippy::unwrap_used,
    clippy::wildcard_enum_match_arm,
    reason = "a test fails by panicking"
)]

mod table;

use libqdevice::base::{Algorithm, KeepActivePartition, Millis, NodeId, RingId, Time, Vote};
use libqdevice::server::{Action, Event, Notice, PeerId, Server, ServerConfig};
use libqdevice::vote::Finding;
use libqdevice::wire::{
    Echo, HeuristicsReport, Init, LeaseUpdate, Message, NodeListReport, Options, Plain, PreInit,
    algorithm_number,
};
use std::collections::BTreeMap;
use std::path::Path;
use table::{Cluster, Line, Request, Step, VOTES};

#[test]
fn decision_tables() {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/decisions");
    let mut cases = 0;
    let mut wrong = Vec::new();
    for entry in std::fs::read_dir(folder).unwrap() {
        let path = entry.unwrap().path();
        if path.extension().is_some_and(|extension| extension == "txt") {
            cases += run_table(&path, &mut wrong);
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
    assert!(cases > 40, "only {cases} cases found");
}

/// Returns the number of cases. Adds each line with another result to `wrong`.
fn run_table(path: &Path, wrong: &mut Vec<String>) -> usize {
    let name = path.file_stem().unwrap().to_str().unwrap();
    let key = name.split('-').next().unwrap();
    let algorithm = Algorithm::ALL
        .into_iter()
        .find(|one| one.word() == key)
        .unwrap();
    let text = std::fs::read_to_string(path).unwrap();
    let cases = table::parse(&text);
    for case in &cases {
        let mut table = Table::new(algorithm, case.cluster.clone());
        for (number, Line { step, results }) in (1..).zip(&case.lines) {
            let happened = table.step(step);
            let Some(expected) = *results else {
                continue;
            };
            // The reason of a decision is compared only if the table gives one.
            let happened = match happened.split_once("; by ") {
                Some((rest, _)) if !expected.contains("; by ") => rest,
                Some(_) | None => &happened,
            };
            if happened != expected {
                let place = format!("{name}.txt, case {}, step {number}", case.heading);
                wrong.push(format!("{place}: {expected}\n  but: {happened}"));
            }
        }
    }
    cases.len()
}

/// State of one case: a server and the nodes of one cluster, by node id.
struct Table {
    server: Server,
    algorithm: Algorithm,
    cluster: Cluster,
    nodes: BTreeMap<u32, Node>,
    connections: u64,
    now: u64,
}

/// Connection of one node.
struct Node {
    peer: PeerId,
    ring: RingId,
    /// Sequence number of the last pushed vote.
    sent: u32,
}

impl Table {
    fn new(algorithm: Algorithm, cluster: Cluster) -> Self {
        Self {
            server: Server::new(ServerConfig::default()),
            algorithm,
            cluster,
            nodes: BTreeMap::new(),
            connections: 0,
            now: 0,
        }
    }

    /// Performs one step of a table. Returns its effects in the format of the tables.
    fn step(&mut self, step: &Step) -> String {
        match step {
            Step::Together(ring) => self.together(*ring),
            Step::Join(ids) => {
                for &id in ids {
                    self.join(id);
                }
            }
            Step::Node(id, request) => return self.request(*id, request),
            Step::Crash => {
                self.nodes.clear();
                self.server = Server::new(ServerConfig::default());
                self.server.restore(Time::from_millis(self.now), None);
            }
            Step::Wait(millis) => return self.wait(*millis),
            Step::Granted => {
                let grants = self.server.grants(&"cluster".into());
                let ids: Vec<_> = grants.iter().map(|(id, _)| id.to_string()).collect();
                return or_nothing(ids.join(" "));
            }
        }
        String::new()
    }

    fn request(&mut self, id: u32, request: &Request) -> String {
        match *request {
            Request::Keep(keep) => {
                self.send(id, |seq| {
                    Message::SetOption(Options {
                        seq,
                        keep_active_partition: Some(keep),
                        ..Options::default()
                    })
                });
                String::new()
            }
            Request::List(ref report) => {
                if let Some(ring) = report.ring {
                    self.nodes.get_mut(&id).unwrap().ring = ring;
                }
                let report = report.clone();
                self.send(id, |seq| {
                    Message::NodeList(NodeListReport { seq, ..report })
                })
            }
            Request::Heuristics(heuristics) => self.send(id, |seq| {
                Message::HeuristicsChange(HeuristicsReport { seq, heuristics })
            }),
            Request::Ask => self.send(id, |seq| Message::AskForVote(Plain { seq })),
            Request::Confirm(ago) => {
                let seq = Some(self.nodes[&id].sent - ago);
                self.send(id, |_| Message::VoteInfoReply(Plain { seq }))
            }
            Request::Leave => {
                self.send(id, |seq| {
                    Message::SetOption(Options {
                        seq,
                        lease: Some(LeaseUpdate::Goodbye),
                        ..Options::default()
                    })
                });
                self.hang_up(id)
            }
            Request::HangUp => self.hang_up(id),
        }
    }

    /// Puts all nodes into one ring and lets them confirm their votes.
    fn together(&mut self, ring: RingId) {
        let cluster = self.cluster.clone();
        for &id in &cluster.nodes {
            self.join(id);
            self.request(id, &cluster.config());
        }
        for request in [cluster.whole_ring(ring), Request::Confirm(0)] {
            for &id in &cluster.nodes {
                self.request(id, &request);
            }
        }
    }

    fn join(&mut self, id: u32) {
        self.connections += 1;
        let peer = PeerId(self.connections);
        let ring = RingId::new(id, 1);
        self.nodes.insert(
            id,
            Node {
                peer,
                ring,
                sent: 0,
            },
        );
        self.handle(Event::Accepted {
            peer,
            address: String::new(),
        });
        let cluster = Some("cluster".into());
        self.send(id, |seq| {
            Message::PreInit(PreInit {
                seq,
                cluster,
                ..PreInit::default()
            })
        });
        let tie_breaker = Some(self.cluster.tie_breaker);
        let algorithm = algorithm_number(self.algorithm);
        let node = Some(NodeId(id));
        let admitted = self.send(id, |seq| {
            Message::Init(Init {
                seq,
                node,
                tie_breaker,
                algorithm: Some(algorithm),
                heartbeat: Some(Millis(8000)),
                ring: Some(ring),
                ..Init::default()
            })
        });
        assert_eq!(admitted, "admitted");
        if self.cluster.keep == KeepActivePartition::Enabled {
            self.request(id, &Request::Keep(self.cluster.keep));
        }
    }

    fn send(&mut self, id: u32, message: impl FnOnce(Option<u32>) -> Message) -> String {
        let peer = self.nodes[&id].peer;
        self.handle(Event::Received {
            peer,
            message: Ok(message(Some(100))),
        })
    }

    fn hang_up(&mut self, id: u32) -> String {
        let node = self.nodes.remove(&id).unwrap();
        self.handle(Event::Gone { peer: node.peer })
    }

    /// Advances the time. All connected nodes send a heartbeat.
    fn wait(&mut self, millis: u64) -> String {
        self.now += millis;
        let mut out = Vec::new();
        for node in self.nodes.values() {
            let message = Ok(Message::EchoRequest(Echo::new(1)));
            let peer = node.peer;
            let event = Event::Received { peer, message };
            self.server
                .handle(Time::from_millis(self.now), event, &mut out);
        }
        let echo = |action: &Action| {
            matches!(
                action,
                Action::Send {
                    message: Message::EchoReply(_),
                    ..
                }
            )
        };
        out.retain(|action| !echo(action));
        self.server
            .handle_timeout(Time::from_millis(self.now), &mut out);
        self.describe(out)
    }

    fn handle(&mut self, event: Event) -> String {
        let mut out = Vec::new();
        self.server
            .handle(Time::from_millis(self.now), event, &mut out);
        self.describe(out)
    }

    fn describe(&mut self, out: Vec<Action>) -> String {
        let (mut sent, mut answer, mut reason) = (Vec::new(), Vec::new(), Vec::new());
        for action in out {
            match action {
                Action::Send {
                    peer,
                    message: Message::VoteInfo(info),
                } => {
                    assert!(answer.is_empty(), "a vote is pushed before the answer");
                    let (&id, node) = self
                        .nodes
                        .iter_mut()
                        .find(|(_, node)| node.peer == peer)
                        .unwrap();
                    node.sent += 1;
                    assert_eq!(info.seq, Some(node.sent), "votes for {id} are numbered");
                    assert_eq!(info.ring, Some(node.ring), "a vote for {id} names its ring");
                    sent.push(format!("{id} {}", word(info.vote.unwrap())));
                }
                Action::Send { message, .. } => answer.extend(self.answer(message)),
                Action::Tell(Notice::Judged {
                    finding: Finding::Partition { reason: why, .. },
                    ..
                }) => {
                    reason.push(format!("by {}", kebab(&format!("{why:?}"))));
                }
                Action::Tell(_) => {}
                Action::Close { .. } | Action::StartTls { .. } => panic!("{action:?}"),
            }
        }
        let sent = if sent.is_empty() {
            None
        } else {
            Some(format!("tell {}", sent.join(", ")))
        };
        let parts: Vec<_> = sent.into_iter().chain(answer).chain(reason).collect();
        or_nothing(parts.join("; "))
    }

    /// Returns a reply as one word. Checks that its ring is the ring of a node.
    fn answer(&self, message: Message) -> Option<String> {
        let (vote, ring) = match message {
            Message::PreInitReply(_) | Message::SetOptionReply(_) => return None,
            Message::InitReply(reply) => {
                assert_eq!(reply.error, Some(0));
                return Some("admitted".to_owned());
            }
            Message::ServerError(error) => return Some(format!("error {}", error.error.unwrap())),
            Message::NodeListReply(reply) => (reply.vote, reply.ring),
            Message::HeuristicsChangeReply(reply) => (reply.vote, reply.ring),
            Message::AskForVoteReply(reply) => (reply.vote, reply.ring),
            other => panic!("{other:?}"),
        };
        assert!(
            self.nodes.values().any(|node| Some(node.ring) == ring),
            "{ring:?}"
        );
        Some(word(vote.unwrap()).to_owned())
    }
}

fn or_nothing(text: String) -> String {
    if text.is_empty() {
        "nothing".to_owned()
    } else {
        text
    }
}

/// Converts `TieBreaker` to `tie-breaker`.
fn kebab(name: &str) -> String {
    let dashed = name.replace(char::is_uppercase, "-");
    let letters = dashed.chars().zip(name.chars());
    let spread = letters.map(|(dash, letter)| {
        let letter = letter.to_ascii_lowercase();
        if dash == '-' {
            format!("-{letter}")
        } else {
            letter.to_string()
        }
    });
    spread
        .collect::<String>()
        .trim_start_matches('-')
        .to_owned()
}

fn word(vote: Vote) -> &'static str {
    VOTES.iter().find(|(_, one)| *one == vote).unwrap().0
}
