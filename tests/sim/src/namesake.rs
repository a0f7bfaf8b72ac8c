//! Nodes of other clusters that have the same name.
//!
//! They run the same programs as the other nodes, but their corosync never changes its ring, and
//! their network never fails. No rule is checked for their own cluster.

use crate::c_model::CDevice;
use crate::config::{cmap_of, config_from, set_hosts, settings};
use crate::corosync::{form_at_once, started};
use crate::driver::{events, start_facts};
use crate::node_file::{RingFile, Spelling};
use crate::plan::Plan;
use crate::program::{DeviceActions, DeviceProgram};
use crate::world::{Event, World};
use libqdevice::base::{Algorithm, RingId, Time};
use libqdevice::client::{self, Action, Link, LinkFault, Node};
use libqdevice::server::{Event as ServerEvent, PeerId};
use std::collections::BTreeMap;
use votequorum::Votequorum;

/// Latency of every message, in milliseconds.
const LATENCY: u64 = 3;

/// One node of another cluster with the same name and as many nodes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Namesake {
    /// Number of the node in its cluster, from 0.
    pub node: usize,
    /// Whether it has a copy of the certificate and `tls: on`. Otherwise it has `tls: off`.
    pub is_copy: bool,
    /// Whether it has the first ring addresses of the real cluster, as a clone behind a NAT has.
    pub has_same_addresses: bool,
    /// How its corosync.conf gives them. Host names are always those of the real cluster.
    pub spelling: Spelling,
    /// Whether it runs the C qdevice.
    pub is_c: bool,
    /// Decision algorithm of its cluster.
    pub algorithm: Algorithm,
}

/// The running namesakes of a world.
#[derive(Debug, Default)]
pub(crate) struct Namesakes {
    /// Processes, by the number of the fault that has started them.
    processes: BTreeMap<usize, Process>,
    /// Every connection so far.
    connections: BTreeMap<PeerId, Connection>,
}

#[derive(Debug)]
struct Process {
    program: DeviceProgram,
    /// Open connection to each server.
    peers: BTreeMap<usize, PeerId>,
    wakeup: Option<u64>,
}

#[derive(Debug, Clone, Copy)]
struct Connection {
    fault: usize,
    server: usize,
    /// Whether the server's end is open.
    is_open: bool,
}

/// An event that concerns a namesake.
#[derive(Debug, Clone)]
pub(crate) enum NamesakeEvent {
    Due(usize),
    Up(PeerId, Box<ServerEvent>),
    Down(PeerId, Box<Link>),
}

impl Namesakes {
    /// Returns the number of the fault whose namesake has this connection.
    pub(crate) fn fault_of(&self, peer: PeerId) -> Option<usize> {
        Some(self.connections.get(&peer)?.fault)
    }
}

impl Namesake {
    /// Returns a node that runs our qdevice, without a certificate and with other ring addresses.
    #[must_use]
    pub const fn plain(node: usize, algorithm: Algorithm) -> Self {
        Self {
            node,
            is_copy: false,
            has_same_addresses: false,
            spelling: Spelling::Address,
            is_c: false,
            algorithm,
        }
    }

    /// Returns the program and the first notifications of corosync. `None` if it cannot start.
    fn start(self, real: &Plan) -> Option<(DeviceProgram, Vec<client::Corosync>)> {
        let mut plan = Plan::quiet(real.seed, self.algorithm, real.nodes);
        plan.tie_breaker = real.tie_breaker;
        let file = plan.file();
        let mut cmap = cmap_of(&plan, &file, self.node);
        let servers = if self.is_c { 1 } else { real.servers };
        set_hosts(&mut cmap, &plan, &(0..servers).collect::<Vec<_>>());
        let own_network = 200 + u8::from(self.is_copy);
        let addresses = RingFile {
            spelling: self.spelling,
            network: if self.has_same_addresses {
                0
            } else {
                own_network
            },
            ..RingFile::default()
        };
        addresses.write(&mut cmap, &file);
        if self.is_copy {
            cmap.set("quorum.device.net.tls", "on".into());
        }
        let config = config_from(&plan, &cmap);

        let start = |&id: &u32| started(id, &file, RingId::new(id, 1));
        let mut ring: Vec<Votequorum> = file.nodes.keys().map(start).collect();
        // The real rings have multiples of four.
        let own_ring = RingId::new(1, 2 + u64::from(self.is_copy));
        form_at_once(&mut ring.iter_mut().collect::<Vec<_>>(), own_ring);
        let votequorum = &mut ring[self.node];
        votequorum.register().ok()?;

        let program = if self.is_c {
            DeviceProgram::C(Box::new(CDevice::new(config, &settings(&plan))?))
        } else {
            let seed = real.seed.wrapping_add(self.node as u64);
            let node = Node::new(config, start_facts(votequorum), |_| None, seed).ok()?;
            DeviceProgram::Ours(Box::new(node))
        };
        Some((program, events(votequorum, votequorum.track().into())))
    }
}

impl World {
    pub(crate) fn start_namesake(&mut self, fault: usize, namesake: Namesake) {
        let (program, changes) = namesake.start(&self.plan).expect("default settings");
        let process = Process {
            program,
            peers: BTreeMap::new(),
            wakeup: None,
        };
        self.namesakes.processes.insert(fault, process);
        for change in changes {
            let event = client::Event::Corosync(change);
            self.run_namesake(fault, |program, now| program.handle(now, event));
        }
    }

    pub(crate) fn stop_namesake(&mut self, fault: usize) {
        let event = client::Event::Shutdown;
        self.run_namesake(fault, |program, now| program.handle(now, event));
        self.end_namesake(fault);
    }

    /// Ends the process of a namesake. Nothing restarts it.
    fn end_namesake(&mut self, fault: usize) {
        if let Some(process) = self.namesakes.processes.remove(&fault) {
            for peer in process.peers.into_values() {
                self.send_from_namesake(peer, ServerEvent::Gone { peer });
            }
        }
    }

    pub(crate) fn handle_namesake_event(&mut self, event: NamesakeEvent) {
        match event {
            NamesakeEvent::Due(fault) => {
                if let Some(process) = self.namesakes.processes.get_mut(&fault) {
                    process.wakeup.take_if(|at| *at <= self.now);
                }
                self.run_namesake(fault, DeviceProgram::handle_timeout);
            }
            NamesakeEvent::Up(peer, event) => self.arrive_from_namesake(peer, *event),
            NamesakeEvent::Down(peer, link) => self.arrive_at_namesake(peer, *link),
        }
    }

    fn arrive_from_namesake(&mut self, peer: PeerId, event: ServerEvent) {
        let Some(connection) = self.namesakes.connections.get_mut(&peer) else {
            return;
        };
        if connection.is_open {
            connection.is_open = !matches!(event, ServerEvent::Gone { .. });
            let server = connection.server;
            self.deliver_to_server(server, event);
        }
    }

    fn arrive_at_namesake(&mut self, peer: PeerId, link: Link) {
        let Connection { fault, server, .. } = self.namesakes.connections[&peer];
        let Some(process) = self.namesakes.processes.get_mut(&fault) else {
            return;
        };
        if process.peers.get(&server) != Some(&peer) {
            return;
        }
        match link {
            Link::TlsUp { .. } => self.send_from_namesake(peer, self.tls_up(peer)),
            Link::Down(_) => drop(process.peers.remove(&server)),
            _ => {}
        }
        self.run_namesake(fault, |program, now| program.handle_link(now, server, link));
    }

    /// Passes something to the program of a namesake, and performs its actions.
    fn run_namesake(
        &mut self,
        fault: usize,
        call: impl FnOnce(&mut DeviceProgram, Time) -> DeviceActions,
    ) {
        let Some(process) = self.namesakes.processes.get_mut(&fault) else {
            return;
        };
        let actions = call(&mut process.program, Time::from_millis(self.now));
        if let Some(due) = process.program.next_deadline().map(Time::as_millis) {
            if process.wakeup.is_none_or(|wakeup| due < wakeup) {
                process.wakeup = Some(due);
                self.schedule_at(due, Event::Namesake(NamesakeEvent::Due(fault)));
            }
        }
        for (server, action) in actions {
            self.perform_for_namesake(fault, server, action);
        }
    }

    fn perform_for_namesake(&mut self, fault: usize, server: usize, action: Action) {
        let Some(process) = self.namesakes.processes.get_mut(&fault) else {
            return;
        };
        match (action, process.peers.get(&server).copied()) {
            (Action::Connect, _) => self.connect_namesake(fault, server),
            (
                Action::Send(message)
                | Action::Confirm(message)
                | Action::SendLast(message)
                | Action::SendGoodbye(message),
                Some(peer),
            ) => {
                let message = Ok(message);
                self.send_from_namesake(peer, ServerEvent::Received { peer, message });
            }
            (Action::Disconnect, Some(peer)) => {
                process.peers.remove(&server);
                self.send_from_namesake(peer, ServerEvent::Gone { peer });
            }
            (Action::Exit { .. }, _) => self.end_namesake(fault),
            _ => {}
        }
    }

    fn connect_namesake(&mut self, fault: usize, server: usize) {
        self.attempts += 1;
        let peer = PeerId(self.attempts);
        let is_open = self.arbiters[server].runs();
        let connection = Connection {
            fault,
            server,
            is_open,
        };
        self.namesakes.connections.insert(peer, connection);
        if let Some(process) = self.namesakes.processes.get_mut(&fault) {
            process.peers.insert(server, peer);
        }
        if is_open {
            self.log(|| format!("the namesake of fault {fault} connects as {}", peer.0));
            let address = format!("198.51.100.{fault}:1");
            self.deliver_to_server(server, ServerEvent::Accepted { peer, address });
            self.send_to_namesake(peer, Link::Up);
        } else {
            self.send_to_namesake(peer, Link::Down(LinkFault::ConnectFailed("refused".into())));
        }
    }

    fn send_from_namesake(&mut self, peer: PeerId, event: ServerEvent) {
        let event = NamesakeEvent::Up(peer, Box::new(event));
        self.schedule_in(LATENCY, Event::Namesake(event));
    }

    /// Does nothing unless the connection is that of a namesake.
    pub(crate) fn send_to_namesake(&mut self, peer: PeerId, link: Link) {
        if let Some(connection) = self.namesakes.connections.get_mut(&peer) {
            connection.is_open &= !matches!(link, Link::Down(_));
            let event = NamesakeEvent::Down(peer, Box::new(link));
            self.schedule_in(LATENCY, Event::Namesake(event));
        }
    }

    /// Closes the connections of all namesakes to a server whose process has ended.
    pub(crate) fn disconnect_namesakes(&mut self, server: usize) {
        let connections = self.namesakes.connections.iter();
        let open = connections.filter(|(_, one)| one.server == server && one.is_open);
        for peer in open.map(|(peer, _)| *peer).collect::<Vec<_>>() {
            self.send_to_namesake(peer, Link::Down(LinkFault::Closed));
        }
    }
}
