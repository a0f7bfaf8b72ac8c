//! Random events other than the regular reports of nodes.

use super::cluster::Report;
use super::generator::ScenarioGenerator;
use super::malform;
use super::random::Random;
use super::traffic;
use crate::trace::{Ending, Slot, Step};

impl ScenarioGenerator {
    pub(super) fn change_heuristics(
        &mut self,
        random: &mut Random,
        at: usize,
        node: usize,
    ) -> Vec<Step> {
        if self.clusters[at].heuristics == 0 {
            return Vec::new();
        }
        let slot = self.clusters[at].nodes[node].slot.clone();
        let result = 1 + u8::from(random.chance(50));
        vec![self.send(&slot, |seq| traffic::heuristics(seq, result))]
    }

    pub(super) fn leave(&mut self, random: &mut Random, at: usize, node: usize) -> Vec<Step> {
        let node = &mut self.clusters[at].nodes[node];
        node.connected = false;
        node.pending_reports.clear();
        let how = match random.below(6) {
            0 => Ending::Reset,
            1 => Ending::Cut,
            _ => Ending::Closed,
        };
        vec![Step::End(node.slot.clone(), how)]
    }

    /// Adds or removes a configured node. Every connected node reports the change later.
    pub(super) fn reconfigure(&mut self, random: &mut Random, at: usize) -> Vec<Step> {
        let cluster = &mut self.clusters[at];
        cluster.version += 1;
        match cluster.config.len() {
            len if len > 1 && random.chance(40) => {
                cluster.config.remove(random.index(len));
            }
            _ => {
                let new = cluster
                    .config
                    .iter()
                    .copied()
                    .max()
                    .unwrap_or(0)
                    .saturating_add(1);
                cluster.config.push(new);
            }
        }
        for node in cluster.nodes.iter_mut().filter(|node| node.connected) {
            node.pending_reports
                .insert(0, Report::Config { initial: false });
        }
        Vec::new()
    }

    pub(super) fn set_options(&mut self, random: &mut Random, at: usize, node: usize) -> Vec<Step> {
        let slot = self.clusters[at].nodes[node].slot.clone();
        let heartbeat = random
            .chance(50)
            .then(|| *random.pick(&[90_000, 120_000, 60_000, 120_001, 999]));
        let kap = random.chance(60).then(|| u8::from(random.chance(60)));
        vec![self.send(&slot, |seq| traffic::options(seq, heartbeat, kap))]
    }

    /// Opens a second connection for a node, possibly with a conflicting tie-breaker, algorithm or
    /// heartbeat.
    pub(super) fn second_connection(
        &mut self,
        random: &mut Random,
        at: usize,
        node: usize,
    ) -> Vec<Step> {
        let (first, second) = (self.next_seq(), self.next_seq());
        let cluster = &self.clusters[at];
        let slot = Slot::new(format!("{}x", cluster.nodes[node].slot));
        let mut admission = cluster.admission(random, node);
        match random.below(4) {
            0 => admission.tie = vec![3, 0, 0, 0, 77],
            1 => admission.algorithm = (admission.algorithm + 1) % 4,
            2 => admission.heartbeat = 5,
            _ => {}
        }
        let mut steps = vec![
            Step::Connect(slot.clone()),
            Step::send(&slot, traffic::preinit(first, &cluster.name)),
            Step::send(&slot, traffic::init(second, &admission)),
        ];
        if random.chance(50) {
            steps.push(self.send(&slot, traffic::echo));
        }
        if random.chance(70) {
            steps.push(Step::End(slot, Ending::Closed));
        }
        steps
    }

    /// Sends several messages at once, sometimes split into segments at random offsets.
    pub(super) fn merged(&mut self, random: &mut Random, at: usize, node: usize) -> Vec<Step> {
        let mut frames = Vec::new();
        for _ in 0..2 + random.below(3) {
            let seq = self.next_seq();
            let cluster = &mut self.clusters[at];
            frames.push(match random.below(4) {
                0 => cluster.report(random, node, Report::Config { initial: false }, seq),
                1 => cluster.report(random, node, Report::Membership, seq),
                2 => traffic::options(seq, None, Some(1)),
                _ => traffic::echo(seq),
            });
        }
        vec![Step::Send {
            from: self.clusters[at].nodes[node].slot.clone(),
            frames,
            cuts: if random.chance(50) {
                malform::cuts(random)
            } else {
                Vec::new()
            },
        }]
    }

    /// Sends a membership that corosync would not form.
    pub(super) fn invalid_membership(
        &mut self,
        random: &mut Random,
        at: usize,
        node: usize,
    ) -> Vec<Step> {
        let seq = self.next_seq();
        let cluster = &self.clusters[at];
        let own = &cluster.nodes[node];
        let mut sees: Vec<u32> = cluster
            .config
            .iter()
            .copied()
            .filter(|_| random.chance(50))
            .collect();
        if random.chance(80) && !sees.contains(&own.id) {
            sees.push(own.id);
        }
        match random.below(6) {
            0 => sees.push(77),
            1 => sees.extend(sees.first().copied()),
            _ => {}
        }
        let ring = (own.id, cluster.ring_seq + u64::from(random.below(2)));
        vec![Step::send(
            &own.slot,
            traffic::membership(seq, ring, &sees, 0),
        )]
    }
}
