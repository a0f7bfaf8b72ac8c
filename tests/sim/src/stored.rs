//! The stored state of the nodes, and what administrators do to it: they set up again, clone, roll
//! back, and let disks fill up.

use crate::config::host;
use crate::device::TIMEOUT;
use crate::invariants::{Checked, Rule, broken};
use crate::node::{DeviceInput, Node};
use crate::plan::{Fault, FaultKind, Plan};
use crate::rng::Rng;
use crate::world::{Event, World};
use libqdevice::client::{ConfigFault, Corosync, StoredAgreement};
use libqdevice::vote::VoteFacts;

/// Time within which the vote must count once the nodes are together, in milliseconds.
pub(crate) const SETTLING_TIME: u64 = 30_000;

impl Plan {
    /// Returns the plan of a seed in which administrators change lists and stored state, between
    /// the usual faults.
    ///
    /// Then all nodes are together, and finally they split. In a third of the plans, their lists
    /// still differ by then. In some others, the C program then replaces ours on some nodes, and
    /// perhaps on the server.
    #[must_use]
    pub fn with_stored_state(seed: u64) -> Self {
        let mut plan = Self::of_seed(seed);
        let mut rng = Rng::new(seed.wrapping_mul(0xc4ce_b9fe_1a85_ec53) ^ 0x4545);
        (plan.c_nodes, plan.spare_servers) = (0, if rng.chance(25) { 2 } else { 1 });
        let end = plan.faults_end.min(80_000);
        plan.faults.retain(|fault| fault.at < end);
        for fault in &mut plan.faults {
            fault.duration = fault.duration.min(end - fault.at);
        }
        let servers = 1 + plan.spare_servers;
        let list = |rng: &mut Rng| match rng.index(servers + 1) {
            3 => vec![0, 1, 2],
            server => vec![server % servers],
        };
        // The connections have recovered from the usual faults by then.
        let together_at = end + 2 * TIMEOUT;
        let lists_differ = rng.chance(33);
        let (nodes, mut faults) = (plan.nodes, Vec::new());
        let mut add = |at, duration, kind| faults.push(Fault { at, duration, kind });
        for _ in 0..2 + rng.below(5) {
            let at = rng.below(together_at - 5_000);
            let duration = rng.between(1_000, together_at - 3_000 - at);
            let (node, list) = (rng.index(nodes), list(&mut rng));
            match rng.below(8) {
                0 => add(at, 1, FaultKind::List { node, list }),
                1 | 2 => add(at, 1, FaultKind::SetUpAgain(list)),
                3 => add(at, duration.min(3_000), FaultKind::Clone(list)),
                4 | 5 => add(at, duration, FaultKind::RollBack(node)),
                6 if !lists_differ => add(at, 1, FaultKind::SwapServer(list[0])),
                _ => add(at, duration, FaultKind::FullDisk(node)),
            }
        }
        if !lists_differ {
            let list = list(&mut rng);
            for node in 0..nodes {
                let list = list.clone();
                add(together_at, 1, FaultKind::List { node, list });
            }
            // The C program knows only one server.
            if list.len() == 1 && seed % 4 == 3 {
                add(
                    together_at + 1,
                    1,
                    FaultKind::SwapNodes(1 + rng.index(nodes - 1)),
                );
                if rng.chance(50) {
                    add(together_at + 1, 1, FaultKind::SwapServer(list[0]));
                }
            }
        }
        let split_at = together_at + SETTLING_TIME + TIMEOUT;
        let parts = (0..nodes).map(|_| u8::from(rng.chance(50)));
        add(split_at, u64::MAX, FaultKind::Partition(parts.collect()));
        plan.faults.append(&mut faults);
        plan.faults.sort_by_key(|fault| fault.at);
        (plan.together_at, plan.faults_end) = (Some(together_at), split_at + 1);
        plan
    }
}

impl World {
    pub(crate) fn remember_server(&mut self, node: usize, server: usize, id: u64) {
        if self.nodes[node].full_disk == 0 {
            let device = &mut self.nodes[node].device;
            let names: Vec<String> = device
                .connections
                .iter()
                .map(|one| host(one.name))
                .collect();
            let hosts: Vec<&str> = names.iter().map(String::as_str).collect();
            device.last_servers.store(hosts[server], id, &hosts);
        }
    }

    pub(crate) fn remember_tls(&mut self, node: usize, server: usize) {
        if self.nodes[node].full_disk == 0 {
            let device = &mut self.nodes[node].device;
            let name = host(device.connections[server].name);
            device.last_servers.store_verified(&name);
        }
    }

    pub(crate) fn store_agreement(&mut self, node: usize, state: StoredAgreement) {
        self.note_agreed_servers(node, &state.agreement);
        let is_stored = self.nodes[node].full_disk == 0;
        let device = &mut self.nodes[node].device;
        if is_stored {
            device.last_servers.store_agreement(state);
        }
        let event = Event::AgreementStored(node, device.incarnation, is_stored);
        // The disk may be busy.
        let delay = self.rng.between(1, 500);
        self.schedule_in(delay, event);
    }

    /// Removes the device and sets it up with these servers. Some qdevices are stopped before
    /// corosync reloads.
    pub(crate) fn set_up_again(&mut self, list: &[usize]) {
        for node in 0..self.nodes.len() {
            self.nodes[node].list = list.to_vec();
            let removal = DeviceInput::Corosync(Corosync::Reloaded {
                config: Err(ConfigFault::NoModel),
                facts: VoteFacts::default(),
            });
            let is_stopped = self.rng.chance(70);
            self.deliver_to_device(
                node,
                if is_stopped {
                    DeviceInput::Shutdown
                } else {
                    removal
                },
            );
        }
    }

    /// Switches all nodes off. Their clones boot with other addresses and these servers.
    pub(crate) fn clone_nodes(&mut self, list: &[usize]) {
        for node in 0..self.nodes.len() {
            self.crash(node);
            self.nodes[node].list = list.to_vec();
            self.nodes[node].network += 1;
        }
    }

    /// Switches all nodes off. They boot with other addresses, also in corosync.conf.
    pub(crate) fn renumber(&mut self) {
        for node in 0..self.nodes.len() {
            self.crash(node);
            self.nodes[node].network += 1;
            self.nodes[node].ring_file.network += 1;
        }
    }

    pub(crate) fn take_snapshot(&mut self, node: usize) {
        let node_state = &mut self.nodes[node];
        let stored = node_state.device.last_servers.clone();
        node_state.snapshot = Some((node_state.list.clone(), stored));
    }

    pub(crate) fn roll_back(&mut self, node: usize) {
        if let Some((list, stored)) = self.nodes[node].snapshot.take() {
            self.crash(node);
            self.nodes[node].tls.forget_servers();
            (self.nodes[node].list, self.nodes[node].device.last_servers) = (list, stored);
            self.boot(node);
        }
    }

    /// Replaces our server by a C one, or the other way round.
    pub(crate) fn swap_server(&mut self, server: usize) {
        let c_servers = &mut self.plan.c_servers;
        match c_servers.iter().position(|one| *one == server) {
            Some(at) => drop(c_servers.remove(at)),
            None => c_servers.push(server),
        }
        self.lose_server(server, true);
        self.start_server(server);
    }

    /// Replaces our qdevice by the C one on the first nodes.
    pub(crate) fn swap_nodes(&mut self, count: usize) {
        for node in 0..count {
            self.deliver_to_device(node, DeviceInput::Shutdown);
        }
        self.plan.c_nodes = count;
    }

    /// Checks [`Rule::StoredState`].
    pub(crate) fn check_together(&self) -> Checked {
        let mut nodes = self.nodes.iter();
        if nodes.clone().any(|node| node.list != self.nodes[0].list) {
            return Ok(());
        }
        let counts_list = |node: &&Node| {
            let client = node.device.ours();
            let is_listed = |server: usize| server < node.list.len();
            client.is_none_or(|client| client.view().suffice(is_listed))
        };
        match nodes.find(|node| !node.casts() || !counts_list(node)) {
            Some(node) => {
                let how = format!("node {} does not cast the vote of its servers", node.id);
                broken(Rule::StoredState, how)
            }
            None => Ok(()),
        }
    }
}
