//! Applies a step to the models of all nodes.

use crate::conf::Conf;
use crate::node::{Refusal, Votequorum};
use crate::ring;
use crate::step::{Call, Observation, Shown, Step};
use libqdevice::base::RingId;
use std::collections::BTreeMap;

/// A cluster in which every ring has its token.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(crate) struct Cluster {
    /// corosync.conf of each node.
    pub(crate) files: BTreeMap<u32, Conf>,
    /// Nodes on which corosync runs.
    pub(crate) nodes: BTreeMap<u32, Votequorum>,
    rings: u64,
}

type Choose<'a> = &'a mut dyn FnMut(usize) -> usize;

impl Cluster {
    /// Returns every state that a step at the time `now` can lead to, with what the nodes then
    /// show.
    pub(crate) fn outcomes(&self, step: &Step, now: u64) -> Vec<(Self, Observation)> {
        let mut outcomes = Vec::new();
        let mut untried = vec![Vec::new()];
        while let Some(mut choices) = untried.pop() {
            let mut used = 0;
            let mut cluster = self.clone();
            let refusal = cluster.apply(step, now, &mut |count| {
                if used == choices.len() {
                    untried.extend((1..count).map(|other| [&choices[..], &[other]].concat()));
                    choices.push(0);
                }
                used += 1;
                choices[used - 1]
            });
            let observation = cluster.observe(refusal);
            outcomes.push((cluster, observation));
        }
        outcomes
    }

    /// Takes a step. Returns the node whose call was refused, and why.
    fn apply(&mut self, step: &Step, now: u64, choose: Choose<'_>) -> Option<(u32, Refusal)> {
        let mut refusal = None;
        match step {
            Step::Edit(nodes, conf) => {
                let files = nodes.iter().map(|&id| (id, conf.clone()));
                self.files.extend(files);
            }
            Step::Start(id) => {
                let node = Votequorum::start(*id, &self.files[id]).ok()?;
                self.nodes.insert(*id, node);
                self.form(&[*id], now, choose);
                // No program can connect before the first ring is complete.
                self.node(*id).take_notifications();
            }
            Step::Stop(id) => {
                let others = self.others(&[*id]);
                self.nodes.remove(id);
                self.form(&others, now, choose);
            }
            Step::Split(leaving, meanwhile) => {
                let others = self.others(leaving);
                refusal = meanwhile.and_then(|(id, call)| self.call(id, call, now));
                self.form(leaving, now, choose);
                self.form(&others, now, choose);
            }
            Step::Merge(one, other) => {
                let mut members = [self.nodes[one].members(), self.nodes[other].members()].concat();
                members.sort_unstable();
                self.form(&members, now, choose);
            }
            Step::Reload(id) => {
                for member in self.nodes[id].members().to_vec() {
                    let file = self.files[&member].clone();
                    self.node(member).reload(&file);
                }
            }
            Step::Call(id, call) => refusal = self.call(*id, *call, now),
            Step::CancelWaitForAll(id) => self.node(*id).cancel_wait_for_all(),
            // The tool does not name the error. The expected votes show it.
            Step::Expect(id, votes) => drop(self.node(*id).set_expected_votes(*votes)),
            Step::Silence(id) => self.node(*id).time_out_device(),
        }
        for members in self.partitions() {
            ring::settle(&mut self.ring(&members), choose);
        }
        refusal
    }

    fn call(&mut self, id: u32, call: Call, now: u64) -> Option<(u32, Refusal)> {
        let node = self.node(id);
        let result = match call {
            Call::Register => node.register(),
            Call::Unregister => node.unregister(),
            Call::Poll(vote) => node.poll(node.ring(), vote, now),
            Call::PollOldRing => node.poll(RingId::default(), true, now),
            Call::MasterWins(is_on) => node.set_master_wins(is_on),
        };
        result.err().map(|refusal| (id, refusal))
    }

    fn form(&mut self, members: &[u32], now: u64, choose: Choose<'_>) {
        let Some(&leader) = members.first() else {
            return;
        };
        self.rings += 1;
        let id = RingId::new(leader, self.rings);
        let mut nodes = self.ring(members);
        for node in &mut nodes {
            node.enter_ring(id, members.to_vec(), now);
        }
        ring::announce(&mut nodes, choose);
        ring::settle(&mut nodes, choose);
    }

    fn observe(&mut self, refusal: Option<(u32, Refusal)>) -> Observation {
        let show = |(&id, node): (&u32, &mut Votequorum)| {
            let mut peers: BTreeMap<_, _> = node
                .members()
                .iter()
                .filter_map(|&member| Some((member, node.info(member)?)))
                .collect();
            let own_refusal = refusal.filter(|(caller, _)| *caller == id);
            let shown = Shown {
                own: peers.remove(&id).expect("a node is in its own ring"),
                peers,
                waits_for_all: node.waits_for_all() && !node.is_syncing(),
                refusal: own_refusal.map(|(_, refusal)| refusal.name()),
                notifications: node.take_notifications(),
            };
            (id, shown.to_string())
        };
        self.nodes.iter_mut().map(show).collect()
    }

    /// Returns the members of each ring.
    pub(crate) fn partitions(&self) -> Vec<Vec<u32>> {
        let leaders = self
            .nodes
            .values()
            .filter(|node| node.members()[0] == node.id());
        leaders.map(|node| node.members().to_vec()).collect()
    }

    /// Returns the other members of the ring that these nodes are in.
    fn others(&self, nodes: &[u32]) -> Vec<u32> {
        self.nodes[&nodes[0]]
            .members()
            .iter()
            .copied()
            .filter(|id| !nodes.contains(id))
            .collect()
    }

    fn ring(&mut self, members: &[u32]) -> Vec<&mut Votequorum> {
        self.nodes
            .values_mut()
            .filter(|node| members.contains(&node.id()))
            .collect()
    }

    fn node(&mut self, id: u32) -> &mut Votequorum {
        self.nodes
            .get_mut(&id)
            .expect("a step names only running nodes")
    }
}
