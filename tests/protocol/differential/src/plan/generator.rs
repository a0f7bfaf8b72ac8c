use super::ScenarioOptions;
use super::cluster::{Cluster, Report};
use super::malform;
use super::random::Random;
use super::traffic;
use crate::trace::{Frame, ServerConfig, Slot, Step, Which};

/// Generates the random steps of a scenario and tracks the state of its clusters.
#[derive(Debug)]
pub(super) struct ScenarioGenerator {
    pub(super) clusters: Vec<Cluster>,
    seq: u32,
}

impl ScenarioGenerator {
    pub(super) fn new(random: &mut Random, options: ScenarioOptions) -> Self {
        let count = 1 + random.below(4) / 2;
        let mut room = 10;
        let mut clusters = Vec::new();
        for index in 0..count {
            let drawn = match random.below(10) {
                0 => 1,
                1..=3 => 2,
                4 => 3,
                5..=7 => 4,
                8 => 5,
                _ => 5 + random.below(4),
            };
            let size = drawn.min(room);
            if size == 0 {
                break;
            }
            room -= size;
            let letter = char::from(b'A' + u8::try_from(index).unwrap_or(0));
            clusters.push(Cluster::new(random, letter, size, options));
        }
        Self { clusters, seq: 0 }
    }

    pub(super) fn cluster_name(&self, random: &mut Random) -> String {
        random.pick(&self.clusters).name.clone()
    }

    /// Returns steps that connect most nodes and send their first reports.
    pub(super) fn initial_steps(&mut self, random: &mut Random) -> Vec<Step> {
        let mut steps = Vec::new();
        for at in 0..self.clusters.len() {
            for node in 0..self.clusters[at].nodes.len() {
                if random.chance(85) {
                    steps.extend(self.connect_node(random, at, node));
                    while random.chance(85)
                        && !self.clusters[at].nodes[node].pending_reports.is_empty()
                    {
                        steps.extend(self.send_report(random, at, node));
                    }
                }
            }
        }
        steps
    }

    /// Returns steps that send all outstanding reports, so that the servers can decide.
    pub(super) fn final_steps(&mut self, random: &mut Random) -> Vec<Step> {
        let mut steps = Vec::new();
        for at in 0..self.clusters.len() {
            for node in self.clusters[at]
                .nodes
                .iter_mut()
                .filter(|node| node.connected)
            {
                node.pending_reports
                    .retain(|report| matches!(report, Report::Config { .. }));
                node.pending_reports.push(Report::Membership);
            }
            steps.extend(self.all_reports(random, at));
        }
        steps
    }

    /// Returns the steps of a random event in one cluster.
    pub(super) fn random_event(&mut self, random: &mut Random) -> Vec<Step> {
        let at = random.index(self.clusters.len());
        let node = random.index(self.clusters[at].nodes.len());
        if !self.clusters[at].nodes[node].connected {
            return if random.chance(50) {
                self.connect_node(random, at, node)
            } else {
                Vec::new()
            };
        }
        let slot = self.clusters[at].nodes[node].slot.clone();
        if random.chance(8) {
            let mut steps = self.split_and_report(random, at);
            if random.chance(50) {
                steps.push(Step::Settle);
            }
            // An event right after a decision shows best how the servers count nodes.
            if self.clusters[at].nodes[node].connected {
                steps.extend(match random.below(4) {
                    0 => self.leave(random, at, node),
                    1 => self.change_heuristics(random, at, node),
                    _ => Vec::new(),
                });
            }
            return steps;
        }
        match random.below(100) {
            0..28 => self.send_report(random, at, node),
            28..40 => {
                self.clusters[at].split(random);
                Vec::new()
            }
            40..66 => vec![Step::Confirm(
                slot,
                if random.chance(85) {
                    Which::Oldest
                } else {
                    Which::Newest
                },
            )],
            66..74 => self.change_heuristics(random, at, node),
            74..79 => self.leave(random, at, node),
            79..83 => self.reconfigure(random, at),
            83..86 => vec![self.send(&slot, traffic::echo)],
            86..89 => self.set_options(random, at, node),
            89..91 => vec![self.send(&slot, traffic::ask)],
            91..93 => {
                let old = random.below(6);
                vec![Step::send(&slot, traffic::confirmation(old))]
            }
            93..96 => self.second_connection(random, at, node),
            96..98 => self.merged(random, at, node),
            _ => self.invalid_membership(random, at, node),
        }
    }

    /// Returns steps that send a malformed message.
    pub(super) fn malformed_message(
        &mut self,
        random: &mut Random,
        server_config: ServerConfig,
    ) -> Vec<Step> {
        let at = random.index(self.clusters.len());
        let node = random.index(self.clusters[at].nodes.len());
        let seq = self.next_seq();
        let own = self.clusters[at].nodes[node].slot.clone();
        let slot = if random.chance(30) {
            Slot::new("S")
        } else {
            own
        };
        let report = *random.pick(&[
            Report::Config { initial: true },
            Report::Membership,
            Report::Quorum,
        ]);
        let sample = match random.below(8) {
            0 => traffic::preinit(seq, &self.clusters[at].name),
            1 => traffic::init(seq, &self.clusters[at].admission(random, node)),
            2..=4 => self.clusters[at].report(random, node, report, seq),
            5 => traffic::heuristics(seq, 1),
            6 => traffic::options(seq, Some(80_000), Some(1)),
            _ => traffic::echo(seq),
        };
        let mut steps = vec![Step::Connect(slot.clone())];
        steps.push(malform::damage(random, &slot, sample, server_config));
        steps
    }

    pub(super) fn next_seq(&mut self) -> u32 {
        self.seq += 1;
        self.seq
    }

    pub(super) fn send(&mut self, slot: &Slot, frame: impl FnOnce(u32) -> Frame) -> Step {
        Step::send(slot, frame(self.next_seq()))
    }

    fn connect_node(&mut self, random: &mut Random, at: usize, node: usize) -> Vec<Step> {
        let (first, second) = (self.next_seq(), self.next_seq());
        let cluster = &mut self.clusters[at];
        let preinit = traffic::preinit(first, &cluster.name);
        let init = traffic::init(second, &cluster.admission(random, node));
        let active = cluster.kap == 1 || (cluster.kap == 2 && random.chance(50));
        let node = &mut cluster.nodes[node];
        node.connected = true;
        node.pending_reports = vec![
            Report::Config { initial: true },
            Report::Membership,
            Report::Quorum,
        ];
        if random.chance(8) {
            node.pending_reports.swap(0, 1);
        }
        let slot = node.slot.clone();
        let mut steps = vec![Step::Connect(slot.clone())];
        if random.chance(15) {
            steps.push(Step::Send {
                from: slot.clone(),
                frames: vec![preinit, init],
                cuts: malform::cuts(random),
            });
        } else {
            steps.extend([Step::send(&slot, preinit), Step::send(&slot, init)]);
        }
        if active {
            steps.push(self.send(&slot, |seq| traffic::options(seq, None, Some(1))));
        }
        steps
    }

    /// Sends the next outstanding report of a node. If there is none, sometimes sends a random
    /// report.
    fn send_report(&mut self, random: &mut Random, at: usize, node: usize) -> Vec<Step> {
        let seq = self.next_seq();
        let cluster = &mut self.clusters[at];
        let report = match cluster.nodes[node].pending_reports.is_empty() {
            false => cluster.nodes[node].pending_reports.remove(0),
            true if random.chance(30) => *random.pick(&[
                Report::Membership,
                Report::Quorum,
                Report::Config { initial: false },
            ]),
            true => return Vec::new(),
        };
        let frame = cluster.report(random, node, report, seq);
        let cuts = if random.chance(10) {
            malform::cuts(random)
        } else {
            Vec::new()
        };
        vec![Step::Send {
            from: cluster.nodes[node].slot.clone(),
            frames: vec![frame],
            cuts,
        }]
    }

    /// Splits or heals a cluster and sends all reports in random order.
    fn split_and_report(&mut self, random: &mut Random, at: usize) -> Vec<Step> {
        if random.chance(80) {
            self.clusters[at].split(random);
        }
        self.all_reports(random, at)
    }

    /// Sends all outstanding reports of a cluster in random order.
    fn all_reports(&mut self, random: &mut Random, at: usize) -> Vec<Step> {
        let mut steps = Vec::new();
        let connected = |cluster: &Cluster| -> Vec<usize> {
            cluster
                .nodes
                .iter()
                .enumerate()
                .filter(|(_, node)| node.connected && !node.pending_reports.is_empty())
                .map(|(at, _)| at)
                .collect()
        };
        loop {
            let reporters = connected(&self.clusters[at]);
            if reporters.is_empty() {
                return steps;
            }
            let node = *random.pick(&reporters);
            steps.extend(self.send_report(random, at, node));
            if random.chance(30) {
                steps.push(Step::Confirm(
                    self.clusters[at].nodes[node].slot.clone(),
                    Which::Oldest,
                ));
            }
        }
    }
}
