//! Random settings of votequorum, and the steps with which administrators change them.
//!
//! Faults happen between the steps, and some procedures stay unfinished. The settings never let two
//! partitions be quorate without any vote of the device, because no device can prevent that.

use crate::extra::Extra;
use crate::file::{Key, OldQuorum};
use crate::invariants::may_keep;
use crate::plain::RING_TIMES;
use crate::plan::{Fault, FaultKind, Plan, SecondAddress};
use crate::rng::Rng;
use libqdevice::base::{Algorithm, TieBreaker, TlsSupport};
use votequorum::Conf;

const FOR_GOOD: u64 = u64::MAX;
/// Time within which new nodes agree on their arbiter, in milliseconds.
const FIRST_AGREEMENT: u64 = 10_000;

impl Plan {
    /// Returns the plan of a seed with random settings, programs and faults, nodes that boot while
    /// they are cut off, and changes by administrators. A fifth of the plans are
    /// [plain](Self::is_plain).
    #[must_use]
    pub fn with_administration(seed: u64) -> Self {
        let mut rng = Rng::new(seed.wrapping_mul(0xa076_1d64_78bd_642f) ^ 0x6262);
        let algorithm = match rng.below(10) {
            0..5 => Algorithm::Lms,
            5 => Algorithm::TwoNodeLms,
            _ => Algorithm::FfSplit,
        };
        let mut plan = match rng.below(10) {
            0 => Self::of(seed, algorithm).with_more_servers(2),
            1 | 2 => Self::of(seed, algorithm).with_more_servers(3),
            _ => Self::of(seed, algorithm),
        };
        plan.wait_for_all = rng.chance(40);
        // Some faults show only if nothing disturbs a procedure and the split after it.
        if rng.chance(40) {
            plan.faults.clear();
        }
        plan = plan.with_some_of(&[Extra::Flaps, Extra::Ragged, Extra::Rings]);
        if rng.chance(30) {
            plan = plan.with(&[Extra::Burst]);
        }
        if rng.chance(20) {
            plan = plan.with(&[Extra::CServers]);
        }
        if rng.chance(25) {
            plan.token = RING_TIMES[rng.index(RING_TIMES.len())];
        }
        if seed % 19 == 18 {
            plan = plan.with(&[Extra::Bounces]);
        }
        let is_plain = rng.chance(20);
        let mut script = Script { plan, rng, at: 0 };
        let begin = script.rng.between(5_000, 50_000);
        script.at = begin;
        if !is_plain {
            script.draw_votes();
            script.add_procedure();
        }
        let end = script.at;
        if script.rng.chance(35) {
            script.add_settled_split(end);
        } else {
            for _ in 0..=script.rng.below(2) {
                script.add_isolation(begin, end);
            }
        }
        if script.rng.chance(25) {
            script.add_second_fault(end);
        }
        script.spare_new_arbiter();
        let Script {
            mut plan, mut rng, ..
        } = script;
        if is_plain {
            plan.make_plain();
        } else {
            plan.draw_settings(&mut rng);
        }
        if rng.chance(30) {
            plan.let_faults_last(&mut rng);
        }
        if plan.servers > 1 && rng.chance(30) {
            // A whole handshake must fit into the connect timeout.
            plan.distance = rng.below(plan.timeout.min(5_000) / 16);
        }
        plan.faults.sort_by_key(|fault| fault.at);
        plan
    }
}

/// A plan that is being drawn.
struct Script {
    plan: Plan,
    rng: Rng,
    /// Time of the administrator's last step.
    at: u64,
}

impl Script {
    fn draw_votes(&mut self) {
        let is_free = self.plan.algorithm != Algorithm::FfSplit;
        let mut votes = self.plan.usual_votes();
        if is_free && self.rng.chance(60) {
            if self.rng.chance(30) {
                votes.nodes.fill_with(|| self.number(1, 3));
            }
            votes.device = Some(self.device_votes(votes.nodes.iter().sum()));
        }
        if let (Some(device), true) = (votes.device, self.rng.chance(30)) {
            votes.expected = Some(self.expected_votes(votes.nodes.iter().sum(), device));
        }
        self.plan.votes = Some(votes);
    }

    fn device_votes(&mut self, of_nodes: u32) -> u32 {
        match self.rng.below(3) {
            0 => 1,
            1 => of_nodes - 1,
            _ => self.number(1, of_nodes),
        }
    }

    fn expected_votes(&mut self, of_nodes: u32, of_device: u32) -> u32 {
        let all = of_nodes + of_device;
        if self.rng.chance(70) {
            return all;
        }
        self.number(of_nodes.max(of_device + 2), all)
    }

    fn add_procedure(&mut self) {
        let may_resize = self.plan.algorithm != Algorithm::TwoNodeLms;
        let has_one_server = self.plan.servers == 1;
        match self.rng.below(16) {
            0..3 => self.change_key(),
            3 | 4 if may_resize => self.add_node(),
            5 if may_resize && self.plan.nodes > 2 => self.remove_node(),
            6 | 7 if has_one_server => self.take_over(),
            8 => self.add_device(),
            9 => self.remove_device(),
            10 | 11 => self.move_server(),
            12 if has_one_server => self.add_second_address(),
            _ => return,
        }
        // These faults change cmap on single nodes, and so would apply half of a procedure.
        let reloads =
            |kind: &FaultKind| matches!(kind, FaultKind::AddNode(_) | FaultKind::Timeout(_));
        self.plan.faults.retain(|fault| !reloads(&fault.kind));
        self.plan.faults_end = self.plan.faults_end.max(self.at + 20_000);
    }

    /// Changes a key on all nodes. A reload and restarts may follow.
    fn change_key(&mut self) {
        let file = self.plan.file();
        let key = loop {
            let key = self.draw_key(&file);
            let mut changed = file.clone();
            key.apply(&mut changed);
            let expects_all_nodes = changed
                .expected_votes
                .is_none_or(|it| it >= changed.node_votes());
            if changed != file && changed.conflict().is_none() && expects_all_nodes {
                break key;
            }
        };
        self.step(FOR_GOOD, FaultKind::Edit(key));
        self.apply_file();
    }

    /// Reloads the file and restarts some programs, or forgets that.
    fn apply_file(&mut self) {
        if self.rng.chance(80) {
            self.reload();
        }
        let usual = self.rng.below(3);
        for node in 0..self.plan.nodes {
            let restart = if self.rng.chance(80) {
                usual
            } else {
                self.rng.below(3)
            };
            match restart {
                0 => self.step(1, FaultKind::RestartDevice(node)),
                1 => {
                    self.step(1_000, FaultKind::EndDevice(node));
                    self.add(self.at + 500, 2_000, FaultKind::Crash(node));
                }
                _ => {}
            }
        }
    }

    fn draw_key(&mut self, file: &Conf) -> Key {
        let (of_nodes, of_device) = (file.node_votes(), file.device_votes().unwrap_or(1));
        // With other votes, a qdevice with ffsplit does not run.
        let is_free = self.plan.algorithm != Algorithm::FfSplit;
        match self.rng.below(8) {
            0 if is_free => Key::DeviceVotes(None),
            1 if is_free => Key::DeviceVotes(Some(self.device_votes(of_nodes))),
            2 if is_free => {
                // Majorities of the old and the new file still overlap after a change by one vote.
                let node = self.rng.index(self.plan.nodes);
                let votes = file.nodes.values().nth(node).copied().unwrap_or(1);
                Key::NodeVotes(node, self.number((votes - 1).max(1), votes + 1))
            }
            3 => Key::ExpectedVotes(None),
            4 => Key::ExpectedVotes(Some(self.expected_votes(of_nodes, of_device))),
            _ => Key::WaitForAll(!self.plan.wait_for_all),
        }
    }

    /// Adds a node. It starts before or after the others reload their files, or they forget that.
    fn add_node(&mut self) {
        let node = self.plan.nodes;
        self.plan.nodes += 1;
        self.plan.rates.insert(node, 10_000);
        for fault in &mut self.plan.faults {
            if let FaultKind::Partition(parts) = &mut fault.kind {
                parts.push(u8::from(self.rng.chance(50)));
            }
        }
        self.step(FOR_GOOD, FaultKind::Edit(Key::AddNode(node)));
        let reloads_first = self.rng.chance(40);
        if reloads_first {
            self.reload();
        }
        self.step(FOR_GOOD, FaultKind::Install(node));
        if !reloads_first && self.rng.chance(60) {
            self.reload();
        }
    }

    /// Removes the node with the highest id.
    fn remove_node(&mut self) {
        let node = self.plan.nodes - 1;
        let mut file = self.plan.file();
        Key::RemoveNode(node).apply(&mut file);
        if file.conflict().is_some() || file.node_votes() + 1 < self.plan.file().node_votes() {
            return;
        }
        self.plan.tie_breaker = TieBreaker::Lowest;
        let begin = self.at;
        self.step(1_000, FaultKind::EndDevice(node));
        self.add(self.at + 500, FOR_GOOD, FaultKind::Uninstall(node));
        self.at += 500;
        self.step(FOR_GOOD, FaultKind::Edit(Key::RemoveNode(node)));
        self.reload();
        if self.rng.chance(40) {
            // The qdevice of another node misses all of that, and its node is switched off later.
            let other = self.rng.index(node);
            self.step(FOR_GOOD, FaultKind::Crash(other));
            self.add(begin, self.at + 1 - begin, FaultKind::EndDevice(other));
        }
    }

    /// Adds the device to a cluster that has decided in another way.
    fn add_device(&mut self) {
        let file = self.plan.file();
        let key = Key::AddDevice(file.device.and_then(|it| it.votes), file.expected_votes);
        self.plan.old_quorum = Some(self.draw_old_quorum());
        if self.plan.c_nodes == 0 && self.rng.chance(50) {
            return self.join_each_node();
        }
        self.step(FOR_GOOD, FaultKind::Edit(key));
        self.apply_file();
    }

    fn join_each_node(&mut self) {
        self.plan.votes = None;
        let servers: Vec<usize> = (0..self.plan.servers).collect();
        for node in 0..self.plan.nodes {
            self.step(FOR_GOOD, FaultKind::Join(node, servers.clone()));
        }
    }

    fn remove_device(&mut self) {
        let old = self.draw_old_quorum();
        self.step(FOR_GOOD, FaultKind::Edit(Key::RemoveDevice(old)));
        self.apply_file();
    }

    fn draw_old_quorum(&mut self) -> OldQuorum {
        match self.rng.below(4) {
            0 | 1 if self.plan.nodes == 2 => OldQuorum::TwoNode,
            0 => OldQuorum::AutoTieBreaker(votequorum::TieBreaker::Highest),
            2 => OldQuorum::AutoTieBreaker(votequorum::TieBreaker::Lowest),
            _ => OldQuorum::Majority,
        }
    }

    /// Moves an arbiter to another machine, or restores it there from a backup.
    fn move_server(&mut self) {
        let kind = if self.rng.chance(50) {
            FaultKind::MoveServer
        } else {
            FaultKind::RestoreServer
        };
        let server = self.rng.index(self.plan.servers);
        let longest = if self.rng.chance(60) { 3_000 } else { 60_000 };
        let duration = self.rng.between(200, longest);
        self.step(duration, FaultKind::Only(vec![server], Box::new(kind)));
    }

    /// Gives the name of the arbiter a second address, and lets the first one fail for some nodes.
    fn add_second_address(&mut self) {
        self.plan.second_address = Some(match self.rng.below(4) {
            0 => SecondAddress::OtherServer(TlsSupport::Unsupported),
            1 => SecondAddress::OtherServer(TlsSupport::Supported),
            _ => SecondAddress::SameServer,
        });
        self.at = self.at.max(FIRST_AGREEMENT);
        for _ in 0..=self.rng.below(3) {
            let node = self.rng.index(self.plan.nodes);
            let duration = self.rng.between(1_000, 60_000);
            self.step(duration, FaultKind::CutFirstAddress(node));
        }
    }

    /// Replaces the arbiter. The old one is switched off before one node takes over, as the guide
    /// demands.
    fn take_over(&mut self) {
        // A C qdevice does not notice that it has another server.
        (self.plan.spare_servers, self.plan.c_nodes) = (1, 0);
        let first = self.rng.index(self.plan.nodes);
        let list = |node| FaultKind::List {
            node,
            list: vec![1],
        };
        let loss = FaultKind::Only(vec![0], Box::new(FaultKind::LoseServer));
        let mut steps = [list(first), loss];
        steps.rotate_left(self.rng.index(2));
        for kind in steps {
            self.step(FOR_GOOD, kind);
        }
        // A partition that keeps its vote without an arbiter would have to be off too.
        if !may_keep(self.plan.algorithm, self.plan.wait_for_all) {
            self.step(FOR_GOOD, FaultKind::TakeOverOn(first));
        }
        for node in (0..self.plan.nodes).filter(|&node| node != first) {
            self.step(FOR_GOOD, list(node));
        }
    }

    /// Limits most faults of the servers to the old arbiter, if there is another one.
    ///
    /// The nodes must also have agreed on the old one. `docs/design/split-brain.md` states the
    /// limit for nodes that have never met.
    fn spare_new_arbiter(&mut self) {
        let has_other = self.plan.all_servers() > self.plan.servers;
        if !has_other {
            return;
        }
        self.plan.faults_end += FIRST_AGREEMENT;
        for fault in &mut self.plan.faults {
            fault.at += FIRST_AGREEMENT;
            if fault.kind.is_of_server() && self.rng.chance(80) {
                fault.kind = FaultKind::Only(vec![0], Box::new(fault.kind.clone()));
            }
        }
    }

    /// Adds a split in which some nodes also lose the arbiter, or boot. It usually begins shortly
    /// before, during or after the procedure from `begin` to `end`.
    fn add_isolation(&mut self, begin: u64, end: u64) {
        let at = match self.rng.below(10) {
            0 => 0,
            1..4 => self.rng.between(begin.saturating_sub(30_000), begin),
            4..6 => self.rng.between(begin, end),
            _ => end + self.rng.below(20_000),
        };
        let length = self.rng.between(10_000, 150_000);
        self.plan.faults_end = self.plan.faults_end.max(at + length.min(100_000));
        let parts = self.draw_parts();
        for part in [0, 1] {
            let (loses_arbiter, boots) = (self.rng.chance(50), self.rng.chance(30));
            let delay = if self.rng.chance(50) {
                0
            } else {
                self.rng.below(length.min(30_000))
            };
            let lasting = if self.rng.chance(50) {
                length
            } else {
                self.rng.between(5_000, length)
            };
            let off = self.rng.between(1_000, 40_000);
            for node in (0..parts.len()).filter(|&node| parts[node] == part) {
                if loses_arbiter && self.rng.chance(90) {
                    let (up, down) = (true, true);
                    self.add(at + delay, lasting, FaultKind::Cut { node, up, down });
                }
                if boots && at > 0 {
                    self.add(at, off, FaultKind::Crash(node));
                }
            }
        }
        self.add(at, length, FaultKind::Partition(parts));
    }

    /// Adds a split after the procedure. When it has settled, one part loses the arbiter for longer
    /// than any server waits. The other part may boot meanwhile.
    ///
    /// A wrong belief about the settings often shows only then, and [`Self::add_isolation`] rarely
    /// draws all of that.
    fn add_settled_split(&mut self, end: u64) {
        let split_at = end + self.rng.between(5_000, 15_000);
        let cut_at = split_at + self.rng.between(5_000, 20_000);
        let length = self.rng.between(50_000, 70_000);
        let parts = self.draw_parts();
        let cut_part = u8::from(self.rng.chance(35));
        let others_boot = self.rng.chance(40);
        let off = self.rng.between(1_000, 20_000);
        for (node, &part) in parts.iter().enumerate() {
            if part == cut_part {
                let (up, down) = (true, true);
                self.add(cut_at, length, FaultKind::Cut { node, up, down });
            } else if others_boot {
                self.add(cut_at, off, FaultKind::Crash(node));
            }
        }
        self.plan.faults_end = self.plan.faults_end.max(cut_at + length);
        let split_length = cut_at - split_at + length + self.rng.below(20_000);
        self.add(split_at, split_length, FaultKind::Partition(parts));
    }

    /// Adds a split into halves after the procedure, with a token timeout of real clusters. Then a
    /// node reboots, or the nodes of one half lose one another.
    fn add_second_fault(&mut self, end: u64) {
        self.plan.token = RING_TIMES[self.rng.index(RING_TIMES.len())];
        let nodes = self.plan.nodes;
        let halves: Vec<u8> = (0..nodes).map(|node| u8::from(node * 2 >= nodes)).collect();
        let split_at = end + self.plan.token + self.rng.between(5_000, 15_000);
        let fault_at = if self.rng.chance(30) {
            split_at
        } else {
            split_at + self.plan.token + self.rng.below(20_000)
        };
        let length = self.plan.token + self.rng.between(20_000, 60_000);
        self.plan.faults_end = self.plan.faults_end.max(fault_at + length);
        self.add(
            split_at,
            fault_at + length - split_at,
            FaultKind::Partition(halves.clone()),
        );
        let node = self.rng.index(nodes);
        match self.rng.below(3) {
            0 => {
                let off = self.rng.between(3_000, 15_000);
                self.add(fault_at, off, FaultKind::Crash(node));
            }
            1 => self.add(fault_at, length, FaultKind::Crash(node)),
            _ => {
                let (up, down) = (true, true);
                let mut parts = halves.clone();
                parts[node] = 2;
                self.add(fault_at + 1, length - 1, FaultKind::Partition(parts));
                for node in (0..nodes).filter(|other| halves[*other] == halves[node]) {
                    self.add(fault_at, length, FaultKind::Cut { node, up, down });
                }
            }
        }
    }

    /// Returns the part of each node in a split. Part 1 is usually the smaller one.
    fn draw_parts(&mut self) -> Vec<u8> {
        let nodes = self.plan.nodes;
        let apart = self.rng.index(nodes);
        let part_of = |node| u8::from(node == apart || self.rng.chance(25));
        (0..nodes).map(part_of).collect()
    }

    fn reload(&mut self) {
        let node = self.rng.index(self.plan.file().nodes.len() - 1);
        self.step(FOR_GOOD, FaultKind::Reload(node));
    }

    /// Adds the next step of the administrator, after a pause.
    fn step(&mut self, duration: u64, kind: FaultKind) {
        let longest = if self.rng.chance(60) { 3_000 } else { 30_000 };
        self.at += self.rng.between(200, longest);
        self.add(self.at, duration, kind);
    }

    fn add(&mut self, at: u64, duration: u64, kind: FaultKind) {
        self.plan.faults.push(Fault { at, duration, kind });
    }

    fn number(&mut self, low: u32, high: u32) -> u32 {
        let number = self.rng.between(low.into(), high.into());
        u32::try_from(number).unwrap_or(high)
    }
}
