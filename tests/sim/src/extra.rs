//! Kinds of faults that a campaign adds to its random plans.

use crate::plan::{Fault, FaultKind, Plan, RENAMED};
use crate::rng::Rng;

/// Kind of faults that a campaign can add.
#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub enum Extra {
    /// Administrators change the list of servers on each node at any time. In the end all nodes
    /// have the same one.
    Lists,
    /// One server after the other is added, replaced or renamed, on one node after the other.
    Steps,
    /// Administrators tell servers to take over, although the earlier one may still run.
    TakeOvers,
    /// `quorum.device.timeout` differs between the nodes.
    Timeouts,
    /// The network between the nodes flaps.
    Flaps,
    /// Parts of the network form smaller memberships first.
    Ragged,
    /// Nodes number their rings themselves, and may lose the number.
    Rings,
    /// Some nodes run the C qdevice.
    CNodes,
    /// Some servers are C ones.
    CServers,
    /// `wait_for_all` is on.
    WaitForAll,
    /// The network splits for good, and most other faults happen a few seconds before or after
    /// that.
    Burst,
    /// The port of a node goes down, comes up for a moment, and goes down again.
    Bounces,
}

impl Extra {
    /// Kinds under which every rule holds.
    pub const USUAL: [Self; 5] = [
        Self::Flaps,
        Self::Ragged,
        Self::Rings,
        Self::CNodes,
        Self::WaitForAll,
    ];
}

impl Plan {
    /// Adds faults of these kinds. The seed of the plan determines them.
    #[must_use]
    pub fn with(mut self, extras: &[Extra]) -> Self {
        for &extra in extras {
            let mut rng = self.rng_for(extra);
            self.add(extra, &mut rng);
        }
        self.faults.sort_by_key(|fault| fault.at);
        self
    }

    /// Adds faults of some of these kinds.
    #[must_use]
    pub fn with_some_of(self, extras: &[Extra]) -> Self {
        let is_chosen = |extra: &Extra| self.rng_for(*extra).chance(20);
        let chosen: Vec<Extra> = extras.iter().copied().filter(is_chosen).collect();
        self.with(&chosen)
    }

    fn rng_for(&self, extra: Extra) -> Rng {
        let seed = self.seed.wrapping_mul(0xd134_2543_de82_ef95);
        Rng::new(seed ^ extra as u64)
    }

    fn add(&mut self, extra: Extra, rng: &mut Rng) {
        match extra {
            Extra::Lists => self.add_lists(rng),
            Extra::Steps => self.add_steps(rng),
            Extra::TakeOvers => {
                for _ in 0..=rng.below(3) {
                    let server = rng.index(self.servers + self.spare_servers);
                    self.add_fault(rng, 4_000, 1, FaultKind::TakeOver(server));
                }
            }
            Extra::Timeouts => {
                for _ in 0..=rng.below(3) {
                    // A C qdevice needs a restart for another timeout.
                    let node = self.c_nodes + rng.index(self.nodes - self.c_nodes);
                    let millis = rng.between(5, 50) * 1_000;
                    let kind = FaultKind::TimeoutOf { node, millis };
                    if node < self.nodes {
                        self.add_fault(rng, 1_000, u64::MAX, kind);
                    }
                }
            }
            Extra::Flaps => {
                for _ in 0..=rng.below(3) {
                    let kind = FaultKind::Flap(rng.between(100, 6_000));
                    let duration = rng.between(1_000, 40_000);
                    self.add_fault(rng, 4_000, duration, kind);
                }
            }
            Extra::Bounces => self.add_bounces(rng),
            Extra::Ragged => self.ragged = true,
            Extra::Rings => self.local_rings = true,
            Extra::CNodes if self.servers == 1 && self.spare_servers == 0 => {
                self.c_nodes = self.c_nodes.max(1 + rng.index(self.nodes));
                // With a longer timeout, a C qdevice needs a restart.
                self.faults
                    .retain(|fault| fault.kind != FaultKind::Timeout(12_000));
            }
            Extra::CNodes => {}
            Extra::CServers => {
                let servers = 0..self.servers + self.spare_servers;
                self.c_servers = servers.filter(|_| rng.chance(40)).collect();
            }
            Extra::WaitForAll => self.wait_for_all = true,
            Extra::Burst => {
                let split = rng.between(10_000, 20_000);
                for fault in &mut self.faults {
                    if rng.chance(80) {
                        fault.at = rng.between(split - 4_000, split + 16_000);
                    }
                }
                let parts = (0..self.nodes).map(|_| u8::from(rng.chance(50)));
                let kind = FaultKind::Partition(parts.collect());
                let duration = u64::MAX;
                self.faults.push(Fault {
                    at: split,
                    duration,
                    kind,
                });
            }
        }
    }

    /// Adds a fault that begins at `from` or later.
    fn add_fault(&mut self, rng: &mut Rng, from: u64, duration: u64, kind: FaultKind) {
        let at = rng.between(from, self.faults_end - 1);
        self.faults.push(Fault { at, duration, kind });
    }

    fn add_bounces(&mut self, rng: &mut Rng) {
        let node = rng.index(self.nodes);
        let mut at = rng.between(10_000, self.faults_end.max(10_000));
        for _ in 0..2 + rng.below(2) {
            let duration = rng.between(3_000, 14_000);
            self.add_port_down(node, at, duration);
            at += duration + rng.between(200, 2_000);
        }
        self.faults_end = self.faults_end.max(at);
    }

    /// Cuts a node off from all other nodes and all servers.
    pub fn add_port_down(&mut self, node: usize, at: u64, duration: u64) {
        let parts = (0..self.nodes).map(|other| u8::from(other == node));
        let (up, down) = (true, true);
        for kind in [
            FaultKind::Partition(parts.collect()),
            FaultKind::Cut { node, up, down },
        ] {
            self.faults.push(Fault { at, duration, kind });
        }
    }

    fn add_list(&mut self, at: u64, node: usize, list: &[usize]) {
        let (duration, list) = (u64::MAX, list.to_vec());
        let kind = FaultKind::List { node, list };
        self.faults.push(Fault { at, duration, kind });
    }

    /// Prepares a plan in which the lists of servers change. `spare` is the number of further
    /// servers.
    fn allow_lists(&mut self, spare: usize) {
        // A C qdevice can use only one server.
        self.c_nodes = 0;
        self.spare_servers = self.spare_servers.max(spare);
        // The new list must not consist of lost servers.
        let is_loss = |fault: &Fault| *fault.kind.of_one() == FaultKind::LoseServer;
        self.faults.retain(|fault| !is_loss(fault));
    }

    fn add_lists(&mut self, rng: &mut Rng) {
        self.allow_lists(3);
        let servers = self.servers + self.spare_servers;
        let random_list = |rng: &mut Rng| {
            let name =
                |rng: &mut Rng| rng.index(servers) + if rng.chance(10) { RENAMED } else { 0 };
            let mut list: Vec<usize> = (0..=rng.below(4)).map(|_| name(rng)).collect();
            list.sort_unstable_by_key(|name| name % RENAMED);
            list.dedup_by_key(|name| *name % RENAMED);
            list
        };
        let end = self.faults_end - 1_500;
        for _ in 0..2 + rng.below(6) {
            // Nodes can agree only after they have used the same server.
            let (at, node) = (rng.between(8_000, end), rng.index(self.nodes));
            let list = random_list(rng);
            self.add_list(at, node, &list);
        }
        let list = random_list(rng);
        for node in 0..self.nodes {
            self.add_list(end, node, &list);
        }
    }

    fn add_steps(&mut self, rng: &mut Rng) {
        self.allow_lists(2);
        let (second, third) = (self.servers, self.servers + 1);
        let mut list: Vec<usize> = (0..self.servers).collect();
        let mut at = rng.between(8_000, 40_000);
        for _ in 0..=rng.below(3) {
            let slot = rng.index(list.len());
            match rng.below(4) {
                0 if list.len() == 1 => list.extend([second, third]),
                0 if list.len() > 1 => drop(list.remove(slot)),
                1 | 2 => list[slot] = second,
                _ => list[slot] = (list[slot] + RENAMED) % (2 * RENAMED),
            }
            list.sort_unstable_by_key(|name| name % RENAMED);
            list.dedup_by_key(|name| *name % RENAMED);
            for node in 0..self.nodes {
                self.add_list(at, node, &list);
                at += rng.between(200, 25_000);
            }
        }
        self.faults_end = self.faults_end.max(at + 1_000);
    }
}
