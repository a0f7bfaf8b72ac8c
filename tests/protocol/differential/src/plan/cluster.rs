//! Cluster of a scenario: its real state, and the reports its nodes still have to send.

use super::ScenarioOptions;
use super::random::Random;
use super::traffic::{self, Admission};
use crate::trace::{Frame, Slot};
use libqdevice::base::Algorithm;

#[derive(Debug)]
pub(super) struct Cluster {
    pub(super) name: String,
    pub(super) algorithm: u16,
    pub(super) tie: Vec<u8>,
    /// Whether nodes enable keep-active-partition: 0 never, 1 always, 2 at random.
    pub(super) kap: u32,
    /// Percentage of memberships with a heuristics result.
    pub(super) heuristics: u32,
    pub(super) heartbeat: u32,
    pub(super) version: u64,
    pub(super) config: Vec<u32>,
    pub(super) ring_seq: u64,
    pub(super) nodes: Vec<Node>,
}

#[derive(Debug)]
pub(super) struct Node {
    pub(super) slot: Slot,
    pub(super) id: u32,
    pub(super) data_center: u32,
    pub(super) connected: bool,
    pub(super) ring: (u32, u64),
    pub(super) sees: Vec<u32>,
    /// Reports that the node still has to send, in order.
    pub(super) pending_reports: Vec<Report>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Report {
    Config { initial: bool },
    Membership,
    Quorum,
}

impl Cluster {
    pub(super) fn new(
        random: &mut Random,
        letter: char,
        size: u32,
        options: ScenarioOptions,
    ) -> Self {
        let algorithm = if random.chance(92) {
            options.algorithm
        } else {
            *random.pick(&Algorithm::ALL)
        };
        let size = if algorithm == Algorithm::TwoNodeLms && random.chance(90) {
            2
        } else {
            size
        };
        let first = *random.pick(&[1, 1, 1, 7, 2_147_483_645, 3_000_000_000]);
        let ids: Vec<u32> = (first..).take(size as usize).collect();
        let nominated = *random.pick(&ids) + u32::from(random.chance(10)) * 50;
        let tie = match random.below(5) {
            0 | 1 => vec![1, 0, 0, 0, 0],
            2 | 3 => vec![2, 0, 0, 0, 0],
            _ => [vec![3], nominated.to_be_bytes().to_vec()].concat(),
        };
        let ring_seq = *random.pick(&[4, 4, 4, 0]);
        let nodes = ids
            .iter()
            .zip(1..)
            .map(|(&id, place)| Node {
                slot: Slot::new(format!("{letter}{place}")),
                id,
                data_center: u32::from(random.chance(10)),
                connected: false,
                ring: (first, ring_seq),
                sees: ids.clone(),
                pending_reports: Vec::new(),
            })
            .collect();
        Self {
            name: letter.to_string(),
            algorithm: libqdevice::wire::algorithm_number(algorithm),
            tie,
            kap: random.below(3),
            heuristics: *random.pick(&[0, 40, 70]),
            // Long enough that no lms timer of the C server expires during a scenario.
            heartbeat: 60_000 + random.below(60_000),
            version: 1,
            config: ids,
            ring_seq,
            nodes,
        }
    }

    pub(super) fn admission(&self, random: &mut Random, node: usize) -> Admission {
        let node = &self.nodes[node];
        Admission {
            node: node.id,
            algorithm: self.algorithm,
            heartbeat: self.heartbeat,
            tie: self.tie.clone(),
            ring: node.ring,
            wants_lists: random.chance(80),
        }
    }

    /// Splits or heals the network. The nodes form new rings.
    pub(super) fn split(&mut self, random: &mut Random) {
        let parts = match random.below(10) {
            0..4 => 1,
            4..9 => 2,
            _ => 3,
        };
        let halves = parts == 2 && random.chance(60);
        let size = u32::try_from(self.nodes.len()).unwrap_or(1);
        let part_of: Vec<u32> = (0..size)
            .map(|index| {
                if halves {
                    index * 2 / size
                } else {
                    random.below(parts)
                }
            })
            .collect();
        // Disconnected nodes may be down.
        let up: Vec<bool> = self
            .nodes
            .iter()
            .map(|node| node.connected || random.chance(50))
            .collect();
        self.ring_seq += 4;
        for part in 0..parts {
            let members: Vec<usize> = (0..self.nodes.len())
                .filter(|&index| part_of[index] == part && up[index])
                .collect();
            let sees: Vec<u32> = members.iter().map(|&index| self.nodes[index].id).collect();
            for index in members {
                let node = &mut self.nodes[index];
                node.ring = (sees[0], self.ring_seq);
                node.sees.clone_from(&sees);
                node.pending_reports
                    .retain(|report| matches!(report, Report::Config { .. }));
                if node.connected {
                    node.pending_reports
                        .extend([Report::Membership, Report::Quorum]);
                }
            }
        }
    }

    pub(super) fn report(
        &self,
        random: &mut Random,
        node: usize,
        report: Report,
        seq: u32,
    ) -> Frame {
        let node = &self.nodes[node];
        match report {
            Report::Config { initial } => {
                let entries = self
                    .config
                    .iter()
                    .map(|&id| traffic::entry(id, node.data_center, 0))
                    .collect();
                let version = random.chance(80).then_some(self.version);
                traffic::config(seq, u8::from(!initial), version, entries)
            }
            Report::Membership => {
                let tried = random.chance(self.heuristics);
                let result = if tried {
                    1 + u8::from(random.chance(40))
                } else {
                    0
                };
                traffic::membership(seq, node.ring, &node.sees, result)
            }
            Report::Quorum => {
                let states: Vec<(u32, u8)> = self
                    .config
                    .iter()
                    .map(|id| (*id, if node.sees.contains(id) { 1 } else { 2 }))
                    .collect();
                traffic::quorum(seq, u8::from(random.chance(50)), &states)
            }
        }
    }
}
