//! Nodes of other clusters that have the same name.
//!
//! They run the same programs as the other nodes, but their corosync never changes its ring, and
//! their network never fails. No rule is checked for their own cluster.

use crate::c_model::CDevice;
use crate::config::{cmap_of, config_from, set_hosts, settings};
use crate::corosync::{form_at_once, started};
use crate::driver::{events, start_facts};
use crate::node_file::{NAT, RingFile};
use crate::plan::Plan;
use crate::program::{DeviceActions, DeviceProgram};
use crate::world::{Event, World};
use libqdevice::base::{Algorithm, NodeId, RingId, Time};
use libqdevice::client::{self, Action, Link, LinkFault, Node, PROCESS_GROUP, StoredAgreement};
use libqdevice::server::{Event as ServerEvent, PeerId};
use libqdevice::wire::Message;
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use votequorum::Votequorum;

/// Latency of every message, in milliseconds.
const LATENCY: u64 = 3;

/// One node of another cluster with the same name and as many nodes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[expect(clippy::struct_excessive_bools, reason = "independent facts")]
pub struct Namesake {
    /// Number of the node in its cluster, from 0.
    pub node: usize,
    /// Whether it has a copy of the certificate and `tls: on`. Otherwise it has `tls: off`.
    pub is_copy: bool,
    pub disguise: Disguise,
    /// Whether it is alone in its ring. Otherwise all nodes of its cluster are members.
    pub is_alone: bool,
    /// Whether it has the ring id that the real node has when the namesake starts.
    pub has_same_ring: bool,
    /// Whether it runs the C qdevice.
    pub is_c: bool,
    /// Decision algorithm of its cluster.
    pub algorithm: Algorithm,
}

/// The addresses that a namesake has in common with the real node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Disguise {
    /// Both of its addresses are its own.
    None,
    /// It connects through the NAT, but from an address of its own.
    SameNat,
    /// It has the first address of the real node, but connects through another NAT.
    SameLocal,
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
    namesake: Namesake,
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
    Group(usize, Box<client::Corosync>),
    Up(PeerId, Box<ServerEvent>),
    Down(PeerId, Box<Link>),
}

impl Namesakes {
    /// Returns the number of the fault whose namesake has this connection.
    pub(crate) fn fault_of(&self, peer: PeerId) -> Option<usize> {
        Some(self.connections.get(&peer)?.fault)
    }

    fn peers_of(&self, namesake: Namesake) -> impl Iterator<Item = (usize, Namesake)> {
        let all = self.processes.iter();
        all.map(|(&fault, process)| (fault, process.namesake))
            .filter(move |(_, other)| namesake.is_peer_of(*other))
    }
}

impl Namesake {
    /// Returns a node that runs our qdevice, without a certificate and with other addresses.
    #[must_use]
    pub const fn plain(node: usize, algorithm: Algorithm) -> Self {
        Self {
            node,
            is_copy: false,
            disguise: Disguise::None,
            is_alone: false,
            has_same_ring: false,
            is_c: false,
            algorithm,
        }
    }

    /// Whether both can hear each other in a process group.
    fn is_peer_of(self, other: Self) -> bool {
        let (node, is_c) = (other.node, false);
        !self.is_alone && other == Self { node, is_c, ..self }
    }

    /// Returns the address that a server sees, and the namesake's own one.
    fn addresses(self, fault: usize) -> (IpAddr, IpAddr) {
        let own = IpAddr::from([198, 51, 100, fault.to_be_bytes()[7]]);
        match self.disguise {
            Disguise::None => (own, own),
            Disguise::SameNat => (NAT.into(), own),
            Disguise::SameLocal => (own, RingFile::default().address(self.id().0)),
        }
    }

    fn id(self) -> NodeId {
        NodeId(u32::try_from(self.node + 1).expect("a small cluster"))
    }

    /// Returns the program and the first notifications of corosync. `None` if it cannot start.
    fn start(
        self,
        real: &Plan,
        fault: usize,
        real_ring: RingId,
    ) -> Option<(DeviceProgram, Vec<client::Corosync>)> {
        let mut plan = Plan::quiet(real.seed, self.algorithm, real.nodes);
        plan.tie_breaker = real.tie_breaker;
        let file = plan.file();
        let mut cmap = cmap_of(&plan, &file, self.node);
        let servers = if self.is_c { 1 } else { real.servers };
        set_hosts(&mut cmap, &plan, &(0..servers).collect::<Vec<_>>());
        if self.is_copy {
            cmap.set("quorum.device.net.tls", "on".into());
        }
        let config = config_from(&plan, &cmap);

        let start = |&id: &u32| started(id, &file, RingId::new(id, 1));
        let mut ring: Vec<Votequorum> = file.nodes.keys().map(start).collect();
        // The real rings have multiples of four.
        let own_ring = if self.has_same_ring {
            real_ring
        } else {
            RingId::new(1, 2 + u64::from(self.is_copy))
        };
        let members = ring.iter_mut().enumerate();
        let members = members.filter(|(node, _)| !self.is_alone || *node == self.node);
        form_at_once(&mut members.map(|(_, it)| it).collect::<Vec<_>>(), own_ring);
        let votequorum = &mut ring[self.node];
        votequorum.register().ok()?;

        let program = if self.is_c {
            DeviceProgram::C(Box::new(CDevice::new(config, &settings(&plan))?))
        } else {
            let seed = u64::MAX - fault as u64;
            let node = Node::new(config, start_facts(votequorum), |_| None, seed).ok()?;
            DeviceProgram::Ours(Box::new(node.agreeing(StoredAgreement::default(), 1)))
        };
        Some((program, events(votequorum, votequorum.track().into())))
    }
}

impl World {
    pub(crate) fn start_namesake(&mut self, fault: usize, namesake: Namesake) {
        let real_ring = self.nodes[namesake.node].votequorum.ring();
        let started = namesake.start(&self.plan, fault, real_ring);
        let (program, changes) = started.expect("default settings");
        let process = Process {
            namesake,
            program,
            peers: BTreeMap::new(),
            wakeup: None,
        };
        self.namesakes.processes.insert(fault, process);
        for change in changes {
            let event = client::Event::Corosync(change);
            self.run_namesake(fault, |program, now| program.handle(now, event));
        }
        let peers = self.namesakes.peers_of(namesake);
        let members: BTreeSet<NodeId> = peers.map(|(_, peer)| peer.id()).collect();
        self.tell_group(namesake, &client::Corosync::Group(members));
    }

    /// Delivers an event of the process group to a namesake and its peers.
    fn tell_group(&mut self, namesake: Namesake, event: &client::Corosync) {
        for (fault, _) in self.namesakes.peers_of(namesake).collect::<Vec<_>>() {
            let event = NamesakeEvent::Group(fault, Box::new(event.clone()));
            self.schedule_in(LATENCY, Event::Namesake(event));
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
            NamesakeEvent::Group(fault, event) => {
                let event = client::Event::Corosync(*event);
                self.run_namesake(fault, |program, now| program.handle(now, event));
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
            (Action::Confirm(Message::Relay(relay)), _) if server == PROCESS_GROUP => {
                let (namesake, text) = (process.namesake, relay.text.unwrap_or_default());
                let node = namesake.id();
                self.tell_group(namesake, &client::Corosync::Announced { node, text });
            }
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
        let Some(process) = self.namesakes.processes.get_mut(&fault) else {
            return;
        };
        process.peers.insert(server, peer);
        let (seen, local) = process.namesake.addresses(fault);
        if is_open {
            self.log(|| format!("the namesake of fault {fault} connects as {}", peer.0));
            let address = format!("{seen}:1");
            self.deliver_to_server(server, ServerEvent::Accepted { peer, address });
            self.send_to_namesake(peer, Link::Up);
            self.send_to_namesake(peer, Link::LocalAddress(local));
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
