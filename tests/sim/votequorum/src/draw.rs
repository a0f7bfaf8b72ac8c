//! Chooses random settings and steps for the comparison with real corosync.

use crate::cluster::Cluster;
use crate::conf::{Conf, Device, TieBreaker};
use crate::node::Votequorum;
use crate::step::{Call, Step};
use crate::trace::Comparison;
use libqdevice::base::SplitMix64;
use std::collections::VecDeque;

/// Times of the one device that may time out, in milliseconds. The others have an hour.
const SHORT_TIMES: (u64, u64) = (3_500, 5_500);
const HOUR: u64 = 3_600_000;
/// Id of a node that some files list, but that never starts.
const ABSENT: u32 = 9;

/// Source of the steps of one sequence.
#[derive(Debug)]
pub struct Draw {
    rng: SplitMix64,
    ids: Vec<u32>,
    /// Node whose device has [`SHORT_TIMES`].
    hasty: Option<u32>,
    planned: VecDeque<Step>,
    /// Whether the last step was taken while a short timer ran.
    has_used_timer: bool,
}

impl Draw {
    /// Draws the nodes and their first file.
    #[must_use]
    pub fn new(seed: u64) -> Self {
        let mut draw = Self {
            rng: SplitMix64::new(seed),
            ids: Vec::new(),
            hasty: None,
            planned: VecDeque::new(),
            has_used_timer: false,
        };
        draw.ids = (1..=draw.pick(&[2, 2, 2, 3, 3, 3, 4, 4, 5])).collect();
        let ids = draw.ids.clone();
        draw.hasty = draw.chance(40).then(|| draw.pick(&ids));
        let mut conf = Conf::of_nodes(ids.iter().map(|_| 1).sum(), None);
        for _ in 0..draw.rng.below(6) {
            let changed = draw.change_key(&conf);
            if changed.conflict().is_none() {
                conf = changed;
            }
        }
        if draw.chance(30) {
            conf.wait_for_all = Some(true);
        }
        draw.plan_edit(&ids, &conf);
        draw
    }

    /// Returns a step that is possible after those of `comparison`.
    pub fn next(&mut self, comparison: &Comparison) -> Step {
        let cluster = comparison.state();
        if let Some(step) = self.step_for_timer(cluster) {
            return step;
        }
        loop {
            if let Some(step) = self.planned.pop_front() {
                return step;
            }
            if let Some(step) = self.try_step(cluster) {
                return step;
            }
        }
    }

    /// Lets a short timer expire, at once or after one split.
    fn step_for_timer(&mut self, cluster: &Cluster) -> Option<Step> {
        // A node whose files never had a device has the default times.
        let mut alive = cluster.nodes.values().filter(|node| node.flags().alive);
        let node = alive.find(|node| node.timer().is_some_and(|due| due < HOUR))?;
        self.planned.retain(|step| matches!(step, Step::Edit(..)));
        let may_split = !std::mem::take(&mut self.has_used_timer) && self.chance(60);
        self.has_used_timer = may_split && node.members().len() > 1;
        if self.has_used_timer {
            return Some(self.split(node));
        }
        Some(Step::Silence(node.id()))
    }

    fn try_step(&mut self, cluster: &Cluster) -> Option<Step> {
        let waiting = cluster.nodes.values().find(|node| node.awaits_poll());
        if let (Some(node), true) = (waiting, self.chance(70)) {
            return Some(Step::Call(node.id(), Call::Poll(self.chance(50))));
        }
        let id = self.pick(&self.ids.clone());
        let Some(node) = cluster.nodes.get(&id) else {
            if cluster.files[&id].conflict().is_some() && self.chance(70) {
                self.change_files(cluster, id);
                return None;
            }
            return Some(Step::Start(id));
        };
        let is_formed = !node.is_syncing();
        match self.rng.below(100) {
            0..22 => {
                let other = self.pick(&self.ids.clone());
                let is_apart = cluster.nodes.get(&other)?.ring() != node.ring();
                is_apart.then_some(Step::Merge(id, other))
            }
            22..34 if node.members().len() > 1 => Some(self.split(node)),
            34..38 => Some(Step::Stop(id)),
            38..50 if is_formed => {
                self.change_files(cluster, id);
                if self.chance(80) {
                    self.planned.push_back(Step::Reload(id));
                }
                None
            }
            50..52 if is_formed => Some(Step::Reload(id)),
            52..54 if is_formed => Some(Step::CancelWaitForAll(id)),
            54..56 if is_formed => Some(Step::Expect(id, 1 + self.rng.below(7))),
            56..86 if node.conf().device.is_none() && self.chance(85) => None,
            56..90 if !node.flags().registered && self.chance(90) => {
                if self.chance(70) {
                    let vote = self.chance(70);
                    self.planned.push_back(Step::Call(id, Call::Poll(vote)));
                }
                Some(Step::Call(id, Call::Register))
            }
            56..78 => Some(Step::Call(id, Call::Poll(!node.flags().cast))),
            78..86 => {
                let calls = [
                    Call::Register,
                    Call::Unregister,
                    Call::Unregister,
                    Call::Poll(true),
                    Call::PollOldRing,
                    Call::MasterWins(true),
                    Call::MasterWins(true),
                    Call::MasterWins(false),
                ];
                Some(Step::Call(id, self.pick(&calls)))
            }
            _ => None,
        }
    }

    /// Splits the ring of a node, which must have two members or more.
    fn split(&mut self, node: &Votequorum) -> Step {
        let staying = self.pick(node.members());
        let mut leaving = node.members().to_vec();
        leaving.retain(|&id| id != staying);
        while leaving.len() > 1 && self.chance(50) {
            let also_staying = self.pick(&leaving);
            leaving.retain(|&id| id != also_staying);
        }
        let other_vote = Call::Poll(!node.flags().cast);
        let call = self.pick(&[other_vote, other_vote, Call::Unregister]);
        let calls = node.flags().registered && self.chance(45);
        Step::Split(leaving, calls.then_some((node.id(), call)))
    }

    /// Changes a key in the file of a node, and usually copies that file to all nodes.
    fn change_files(&mut self, cluster: &Cluster, id: u32) {
        let mut conf = self.change_key(&cluster.files[&id]);
        while conf.conflict().is_some() && self.chance(70) {
            conf = self.change_key(&conf);
        }
        let ids = if self.chance(80) {
            self.ids.clone()
        } else {
            vec![id]
        };
        self.plan_edit(&ids, &conf);
    }

    fn plan_edit(&mut self, ids: &[u32], conf: &Conf) {
        let (hasty, patient) = ids.iter().partition(|&&id| Some(id) == self.hasty);
        let groups: [(Vec<u32>, _); 2] = [(patient, (HOUR, HOUR)), (hasty, SHORT_TIMES)];
        for (ids, times) in groups.into_iter().filter(|(ids, _)| !ids.is_empty()) {
            let mut conf = conf.clone();
            if let Some(device) = &mut conf.device {
                (device.timeout, device.sync_timeout) = times;
            }
            self.planned.push_back(Step::Edit(ids, conf));
        }
    }

    fn change_key(&mut self, conf: &Conf) -> Conf {
        let mut conf = conf.clone();
        match self.rng.below(20) {
            0..5 => {
                let votes = self.pick(&[None, None, Some(0), Some(1), Some(1), Some(2), Some(3)]);
                conf.device.get_or_insert_default().votes = votes;
            }
            5..7 => conf.device = conf.device.xor(Some(Device::default())),
            7..10 => {
                let id = self.pick(&self.ids.clone());
                let votes = self.pick(&[0, 1, 1, 1, 2, 2, 2, 3, 3, 510]);
                conf.nodes.insert(id, votes);
            }
            10..12 if conf.expected_votes.is_some() => conf.expected_votes = None,
            10..12 => conf.expected_votes = Some(2 + self.rng.below(7)),
            12..14 => conf.wait_for_all = self.pick(&[None, Some(false), Some(true), Some(true)]),
            14..16 => conf.two_node = !conf.two_node,
            16..18 => {
                let node = self.pick(&[TieBreaker::Lowest, TieBreaker::Highest]);
                conf.auto_tie_breaker = conf.auto_tie_breaker.xor(Some(node));
            }
            _ => {
                if conf.nodes.remove(&ABSENT).is_none() {
                    conf.nodes.insert(ABSENT, 1);
                }
            }
        }
        let excludes_device = conf.two_node || conf.auto_tie_breaker.is_some();
        if excludes_device && self.chance(50) {
            conf.device = None;
        }
        conf
    }

    fn chance(&mut self, percent: u32) -> bool {
        self.rng.below(100) < percent
    }

    fn pick<T: Copy>(&mut self, items: &[T]) -> T {
        let count = u32::try_from(items.len()).expect("a short list");
        items[self.rng.below(count) as usize]
    }
}
