//! Start and configuration of a node's `corosync-qdevice`.

use crate::c_model::CDevice;
use crate::config::{cmap_of, config_from, name_of, set_hosts, settings};
use crate::driver::{events, start_facts, vote_facts};
use crate::file::Key;
use crate::link::Address;
use crate::node::Connection;
use crate::program::DeviceProgram;
use crate::tls::key_value;
use crate::world::{Event, World};
use libqdevice::client::{ClusterConfig, CmapSnapshot, CmapValue, Corosync, Node, StartFacts};
use votequorum::{Conf, Refusal};

impl World {
    /// Starts the qdevice process, as systemd does. The process registers and receives the current
    /// membership.
    pub(crate) fn start_device(&mut self, node: usize) {
        let node_state = &self.nodes[node];
        if !node_state.powered
            || node_state.device.kept_down > 0
            || node_state.device.client.is_some()
            || node_state.votequorum.conf().device.is_none()
        {
            return;
        }
        if self.nodes[node].suspended > 0 {
            return self.schedule_in(1_000, Event::StartDevice(node));
        }
        if !self.register(node) {
            let is_refused = self.has_token(node) && self.nodes[node].has_old_quorum();
            return self.schedule_in(
                if is_refused { 2_000 } else { 200 },
                Event::StartDevice(node),
            );
        }
        self.log(|| format!("node {}: qdevice starts", node + 1));
        self.set_up_connections(node);
        let Some(program) = self.new_program(node) else {
            // ffsplit does not start while votequorum has other votes than 1.
            return self.exited(node, false);
        };
        self.nodes[node].device.client = Some(program);
        self.add_connections(node);
        let node_state = &mut self.nodes[node];
        node_state.device.started_at = self.now;
        node_state.device.has_inherited = node_state.casts();
        node_state.device.has_old_vote = node_state.casts();
        node_state.device.incarnation += 1;
        node_state.device.forming_since = None;
        node_state.device.has_missed_claim =
            node_state.is_claiming() && !node_state.votequorum.is_quorate();
        if node_state.device.left_vote.take().is_none() {
            node_state.device.watches.clear();
        }
        node_state.device.wakeup = None;
        node_state.device.has_cast = false;
        node_state.device.known_wait = None;
        let master_wins = node_state.votequorum.set_master_wins(self.plan.master_wins);
        master_wins.expect("the device has just registered");
        let votequorum = &node_state.votequorum;
        for event in events(votequorum, votequorum.track().into()) {
            self.notify(node, event);
        }
        self.report_wait_status(node);
        self.request_token(node);
        self.update_group(node);
    }

    /// Returns `None` if the program refuses the configuration.
    fn new_program(&mut self, node: usize) -> Option<DeviceProgram> {
        let cmap = self.cmap(node);
        let config = config_from(&self.plan, &cmap);
        self.nodes[node].tls.on_start(config.tls);
        if self.is_c_node(node) {
            let device = CDevice::new(config, &settings(&self.plan))?;
            return Some(DeviceProgram::C(Box::new(device)));
        }
        let seed = self.rng.below(u64::from(u32::MAX));
        let node_state = &mut self.nodes[node];
        let device = &mut node_state.device;
        device.last_servers.bind(&cmap, config.node);
        device.last_servers.on_start(config.tls);
        let start = StartFacts {
            left_vote: device.left_vote.clone(),
            ..start_facts(&node_state.votequorum)
        };
        let client = Node::new(config, start, |host| device.last_servers.id(host), seed).ok()?;
        let agreement = device.last_servers.agreement.clone().unwrap_or_default();
        let mut client = client
            .agreeing(agreement, self.now)
            .with_verified_servers(device.last_servers.verified().clone());
        // Half of the worlds run Proxmox VE. The lowest bit already selects `more_hosts`.
        client.set_proxmox(self.plan.seed % 4 >= 2);
        if device.is_joining {
            client = client.joining();
        }
        if client.refuses_old_vote() {
            node_state.votequorum.unregister().ok()?;
            node_state.votequorum.register().ok()?;
        }
        Some(DeviceProgram::Ours(Box::new(client)))
    }

    /// Registers the device of a node. Returns false if votequorum refuses, or cannot reply for
    /// lack of the token.
    pub(crate) fn register(&mut self, node: usize) -> bool {
        let has_token = self.has_token(node);
        let votequorum = &mut self.nodes[node].votequorum;
        if !has_token && !votequorum.flags().registered {
            return false;
        }
        let mut result = votequorum.register();
        if result == Err(Refusal::OtherDevice) && has_token {
            votequorum.unregister_nameless();
            result = votequorum.register();
        }
        self.pass_token(node);
        result.is_ok() && self.nodes[node].votequorum.flags().registered
    }

    /// Creates a connection for each server in corosync.conf. Called before the process starts.
    fn set_up_connections(&mut self, node: usize) {
        let node_state = &mut self.nodes[node];
        let device = &mut node_state.device;
        let mut old = std::mem::take(&mut device.connections);
        let mut watches = std::mem::take(&mut device.watches);
        let connections = node_state.list.iter().map(|&name| {
            let arbiter = node_state.arbiter(name);
            let known = old
                .iter()
                .position(|one| one.name == name)
                .map(|at| old.swap_remove(at));
            // The name may lead to another server now, but a vote that the last process left is
            // from the old one.
            let watch = known.as_ref().and_then(|one| watches.get(&one.arbiter));
            if let Some(watch) = watch.cloned() {
                watches.entry(arbiter).or_insert(watch);
            }
            Connection {
                name,
                arbiter,
                address: Address::First,
                prefers_address: false,
                ..known.unwrap_or_default()
            }
        });
        let connections = connections.collect();
        node_state.device.connections = connections;
        node_state.device.watches = watches;
    }

    /// Adds a connection for each server on which the nodes have agreed, if corosync.conf does not
    /// contain it.
    pub(crate) fn add_connections(&mut self, node: usize) {
        let node_state = &mut self.nodes[node];
        let hosts = node_state.device.ours().into_iter().flat_map(Node::hosts);
        let names = hosts.skip(node_state.device.connections.len()).map(name_of);
        let connections: Vec<Connection> = names
            .map(|name| Connection {
                name,
                arbiter: node_state.arbiter(name),
                ..Connection::default()
            })
            .collect();
        node_state.device.connections.extend(connections);
    }

    /// Returns the cmap keys of a node, including the changes made by active faults.
    fn cmap(&self, node: usize) -> CmapSnapshot {
        let mut cmap = cmap_of(&self.plan, self.nodes[node].votequorum.conf(), node);
        let list = &self.nodes[node].list;
        // The C program has one server.
        let count = if self.is_c_node(node) { 1 } else { list.len() };
        set_hosts(&mut cmap, &self.plan, &list[..count]);
        let (id, network) = (self.nodes[node].id, self.nodes[node].network);
        let address = format!("r(0) ip(10.0.{network}.{id}) ");
        cmap.set(format!("runtime.members.{id}.ip"), address.as_str().into());
        let file = self.nodes[node].votequorum.conf();
        self.nodes[node].ring_file.write(&mut cmap, file);
        if let Some(tls) = self.nodes[node].tls.configured {
            cmap.set("quorum.device.net.tls", key_value(tls).into());
        }
        if self.nodes[node].added_nodes > 0 {
            cmap.set("totem.config_version", CmapValue::U64(2));
        }
        cmap
    }

    /// Returns corosync.conf of a node, including the changes made by active faults.
    pub(crate) fn file_of(&self, node: usize) -> Conf {
        let mut file = self.nodes[node].file.clone();
        if let Some(device) = &mut file.device {
            (device.timeout, device.sync_timeout) = (self.timeout_of(node), self.plan.sync_timeout);
        }
        if self.nodes[node].added_nodes > 0 {
            Key::AddNode(self.plan.nodes).apply(&mut file);
        }
        file
    }

    /// Runs `join` on a node: its file gets a device with these servers, and its qdevice waits for
    /// the others.
    pub(crate) fn join(&mut self, node: usize, list: Vec<usize>) {
        let votes = self.plan.usual_votes();
        let node_state = &mut self.nodes[node];
        (node_state.list, node_state.device.is_joining) = (list, true);
        Key::AddDevice(votes.device, votes.expected).apply(&mut node_state.file);
        self.reload_ring(node);
    }

    /// Reloads corosync.conf in the ring of a node, or tries again later. Does nothing if the node
    /// is off.
    pub(crate) fn reload_ring(&mut self, node: usize) {
        if !self.nodes[node].powered {
            return;
        }
        if !self.has_token(node) || self.nodes[node].votequorum.is_syncing() {
            return self.schedule_in(500, Event::Reload(node));
        }
        let listed = |world: &Self| -> Vec<usize> {
            let nodes = world.nodes.iter();
            nodes.map(|one| one.votequorum.conf().nodes.len()).collect()
        };
        let before = listed(self);
        for member in self.nodes[node].members().collect::<Vec<_>>() {
            self.reload(member);
        }
        self.pass_token(node);
        if listed(self) != before {
            self.topology_changed();
        }
    }

    /// Reloads corosync.conf on a node.
    pub(crate) fn reload(&mut self, node: usize) {
        self.load_edits(node);
        let file = self.file_of(node);
        if self.nodes[node].votequorum.conf().device.is_none() {
            // The administrator starts the service.
            let delay = self.rng.between(100, 10_000);
            self.schedule_in(delay, Event::StartDevice(node));
        }
        self.nodes[node].votequorum.reload(&file);
        self.request_token(node);
        let config = ClusterConfig::from_cmap(&self.cmap(node), &settings(&self.plan));
        let facts = vote_facts(&self.nodes[node].votequorum);
        self.notify(node, Corosync::Reloaded { config, facts });
    }

    /// Returns `quorum.device.timeout` of a node.
    pub(crate) fn timeout_of(&self, node: usize) -> u64 {
        self.nodes[node].timeout.unwrap_or(self.timeout)
    }
}
