//! Applies the steps of the model checker to the state of a cluster.

use crate::world::{Item, Node, Path, START, Size, State, Step};
use libqdevice::base::{RingId, Time};
use libqdevice::client::{
    self, Action, ClientConfig, Corosync, Event as ClientEvent, LastServers, Link,
};
use libqdevice::wire::Message;
use sim::invariants::{Checked, ClientWatch, Violation, majority_decided, no_deadline_expired};
use sim::{client_config, driver, form_at_once, started};
use votequorum::{Notification, Votequorum, ring};

impl State {
    /// Creates a state in which the servers run and every node has entered the first membership.
    pub(crate) fn initial(size: &Size) -> Self {
        let file = size.plan().file();
        let mut votequorums: Vec<Votequorum> = file
            .nodes
            .keys()
            .map(|&id| started(id, &file, RingId::new(id, 1)))
            .collect();
        for node in 0..size.count() {
            let (ring, members) = size.ring(0, node);
            if votequorums[node].ring() != ring {
                let in_ring = votequorums
                    .iter_mut()
                    .filter(|one| members.contains(&one.id()));
                form_at_once(&mut in_ring.collect::<Vec<_>>(), ring);
            }
        }
        let node = |votequorum| Node {
            client: None,
            stored: LastServers::default(),
            votequorum,
            at: 0,
            is_stopped: false,
            paths: vec![Path::default(); size.servers],
        };
        let nodes = votequorums.into_iter().map(node).collect();
        Self {
            now: START,
            servers: (0..size.servers).map(|_| size.server()).collect(),
            nodes,
            remaining_faults: size.faults,
            peers: 0,
        }
    }

    pub(crate) fn apply(&mut self, size: &Size, step: Step) -> Checked {
        match step {
            Step::Enter(node) => self.enter(size, node),
            Step::Up(node, server) => self.up(node, server),
            Step::Down(node, server) => self.down(node, server),
            Step::Wait => self.wait(),
            Step::Reset(node, server) => self.reset(node, server),
            Step::Cut(node, server) => {
                self.remaining_faults.cuts -= 1;
                self.nodes[node].paths[server].is_cut = true;
                Ok(())
            }
            Step::Kill(node) => {
                self.remaining_faults.kills -= 1;
                self.nodes[node].client = None;
                for server in 0..self.servers.len() {
                    self.close_link(node, server);
                }
                Ok(())
            }
            Step::Start(node) => self.start(size, node),
            Step::Stop(node) => {
                self.remaining_faults.stops -= 1;
                self.nodes[node].is_stopped = true;
                Ok(())
            }
            Step::Force(node) => {
                self.remaining_faults.forces -= 1;
                self.handle_client_event(node, ClientEvent::ForceQuorum)
            }
            Step::Restart(server) => {
                self.restart(size, server);
                Ok(())
            }
        }
    }

    pub(crate) fn start(&mut self, size: &Size, node: usize) -> Checked {
        let hosts: Vec<String> = (0..size.servers)
            .map(|one| format!("192.0.2.{}", 100 + one))
            .collect();
        let config = ClientConfig {
            host: hosts.join(","),
            has_several_servers: size.servers > 1,
            ..client_config(&size.plan(), node)
        };
        self.nodes[node]
            .votequorum
            .register()
            .expect("no old message cancels a registration");
        self.pass_token(node)?;
        let node_state = &mut self.nodes[node];
        let (start, stored) = (
            driver::start_facts(&node_state.votequorum),
            &node_state.stored,
        );
        let mut client =
            client::Node::new(config, start, |host| stored.id(host), 7).map_err(|_| Violation {
                rule: sim::invariants::Rule::NoPanic,
                how: "the client does not start".into(),
            })?;
        // A node of Proxmox VE has the shortest wait before it confirms a NACK.
        client.set_proxmox(true);
        let agreement = node_state.stored.agreement.clone().unwrap_or_default();
        node_state.client = Some(client.agreeing(agreement, self.now));
        for path in &mut node_state.paths {
            path.watch = ClientWatch::default();
        }
        let notifications = node_state.votequorum.track().into();
        self.notify(node, notifications)
    }

    fn enter(&mut self, size: &Size, node: usize) -> Checked {
        let node_state = &mut self.nodes[node];
        node_state.at += 1;
        let (ring, members) = size.ring(node_state.at, node);
        node_state.votequorum.enter_ring(ring, members, self.now);
        node_state.votequorum.announce();
        self.pass_token(node)?;
        self.forward_notifications(node)
    }

    /// Delivers the messages of votequorum in the ring of a node, and ends its membership change if
    /// nothing waits.
    ///
    /// Nodes that are still in a formed ring receive its messages, so no message arrives in a later
    /// ring. The token always starts at the lowest id. The simulator tries the other cases.
    fn pass_token(&mut self, node: usize) -> Checked {
        let own = &self.nodes[node].votequorum;
        let (id, size, is_syncing) = (own.ring(), own.members().len(), own.is_syncing());
        let mut present: Vec<&mut Votequorum> = self
            .nodes
            .iter_mut()
            .map(|one| &mut one.votequorum)
            .filter(|one| one.ring() == id)
            .collect();
        if is_syncing && present.len() < size {
            return Ok(());
        }
        ring::settle(&mut present, &mut |_| 0);
        (0..self.nodes.len()).try_for_each(|index| self.forward_notifications(index))
    }

    fn forward_notifications(&mut self, node: usize) -> Checked {
        let notifications = self.nodes[node].votequorum.take_notifications();
        self.notify(node, notifications)
    }

    fn notify(&mut self, node: usize, notifications: Vec<Notification>) -> Checked {
        for event in driver::events(&self.nodes[node].votequorum, notifications) {
            self.handle_client_event(node, ClientEvent::Corosync(event))?;
        }
        Ok(())
    }

    pub(crate) fn handle_client_event(&mut self, node: usize, event: ClientEvent) -> Checked {
        let now = self.time();
        let node_state = &mut self.nodes[node];
        if node_state.is_stopped {
            return Ok(());
        }
        let Some(client) = &mut node_state.client else {
            return Ok(());
        };
        let mut out = Vec::new();
        client.handle(now, event, &mut out);
        self.run_client_actions(node, out)
    }

    pub(crate) fn handle_link(&mut self, node: usize, server: usize, link: Link) -> Checked {
        let now = self.time();
        let node_state = &mut self.nodes[node];
        let Some(client) = &mut node_state.client else {
            return Ok(());
        };
        if node_state.is_stopped {
            return Ok(());
        }
        let event = ClientEvent::Link(link.clone());
        node_state.paths[server].watch.observe(&event);
        let mut out = Vec::new();
        client.handle_link(now, server, link, &mut out);
        self.run_client_actions(node, out)
    }

    fn run_client_actions(&mut self, node: usize, actions: Vec<(usize, Action)>) -> Checked {
        let (mut refused, mut is_storing) = (false, false);
        for (server, action) in actions {
            match action {
                Action::Connect => self.connect(node, server)?,
                Action::Confirm(_) if refused => {}
                Action::Send(message) | Action::Confirm(message) | Action::SendLast(message) => {
                    if let Some(link) = &mut self.nodes[node].paths[server].link {
                        link.up.push_back(Item::Message(message));
                    }
                }
                Action::SendGoodbye(message) => {
                    let link = &mut self.nodes[node].paths[server].link;
                    if let (Some(link), false) = (link, refused) {
                        link.up.push_back(Item::Message(message));
                    }
                }
                Action::Disconnect => self.close_link(node, server),
                Action::Cast { ring, vote } => {
                    let client = self.nodes[node].client.as_ref();
                    if vote && !client.is_some_and(|client| client.view().is_forced()) {
                        let paths = self.nodes[node].paths.iter();
                        majority_decided(paths.map(|path| &path.watch), ring)?;
                    }
                    match self.nodes[node].votequorum.poll(ring, vote, self.now) {
                        Ok(()) => self.pass_token(node)?,
                        Err(refusal) => {
                            refused = true;
                            let fault = Corosync::CastFailed(driver::cast_fault(refusal));
                            self.handle_client_event(node, ClientEvent::Corosync(fault))?;
                        }
                    }
                }
                Action::CancelWaitForAll => {
                    self.nodes[node].votequorum.cancel_wait_for_all();
                    self.pass_token(node)?;
                }
                Action::Exit { .. } => {
                    self.nodes[node].client = None;
                    // The daemon only logs a failure.
                    let _ = self.nodes[node].votequorum.unregister();
                    self.pass_token(node)?;
                }
                Action::RememberServer(id) => {
                    let Node { client, stored, .. } = &mut self.nodes[node];
                    let hosts: Vec<&str> = client.iter().flat_map(client::Node::hosts).collect();
                    stored.store(hosts[server], id, &hosts);
                }
                Action::StoreAgreement(state) => {
                    self.nodes[node].stored.agreement = Some(state);
                    is_storing = true;
                }
                Action::StartTls
                | Action::RememberTls
                | Action::LeaveVote(_)
                | Action::Limit { .. }
                | Action::RunHeuristics { .. }
                | Action::ForgetServers
                | Action::EndJoining
                | Action::ReadDevices
                | Action::Ready
                | Action::Tell(_) => {}
            }
        }
        if is_storing {
            self.handle_client_event(node, ClientEvent::AgreementStored(true))?;
        }
        Ok(())
    }

    /// Returns the earliest deadline of all processes.
    pub(crate) fn next_deadline(&self) -> Option<u64> {
        let awake = self
            .nodes
            .iter()
            .filter(|node_state| !node_state.is_stopped);
        let clients = awake.filter_map(|node_state| node_state.client.as_ref()?.next_deadline());
        let servers = self.servers.iter();
        let cores = clients.chain(servers.filter_map(|one| one.server.next_deadline()));
        let votequorums = self
            .nodes
            .iter()
            .filter_map(|node_state| node_state.votequorum.timer());
        cores.map(Time::as_millis).chain(votequorums).min()
    }

    fn wait(&mut self) -> Checked {
        let Some(due) = self.next_deadline() else {
            return Ok(());
        };
        self.now = self.now.max(due);
        let now = self.time();
        // For equal deadlines, this is the worst order: the server times out before a vote is
        // withdrawn.
        for index in 0..self.servers.len() {
            let mut out = Vec::new();
            let server = &mut self.servers[index].server;
            server.handle_timeout(now, &mut out);
            no_deadline_expired(now, server.next_deadline())?;
            self.run_server_actions(index, out)?;
        }
        for node in 0..self.nodes.len() {
            let node_state = &mut self.nodes[node];
            if let (Some(client), false) = (&mut node_state.client, node_state.is_stopped) {
                let mut out = Vec::new();
                client.handle_timeout(now, &mut out);
                no_deadline_expired(now, client.next_deadline())?;
                self.run_client_actions(node, out)?;
            }
            let votequorum = &mut self.nodes[node].votequorum;
            if votequorum.timer().is_some_and(|at| at <= self.now) {
                votequorum.time_out_device();
                self.pass_token(node)?;
            }
        }
        self.echo()
    }

    /// Delivers an echo request and its reply at once if no other message is in transit on the
    /// connection.
    fn echo(&mut self) -> Checked {
        let servers = self.servers.len();
        for (node, server) in (0..self.nodes.len() * servers).map(|n| (n / servers, n % servers)) {
            let path = &self.nodes[node].paths[server];
            if path.is_cut || self.nodes[node].is_stopped || !path.orphans.is_empty() {
                continue;
            }
            let alone = path.link.as_ref().is_some_and(|link| {
                let echo = |item: &Item| matches!(item, Item::Message(Message::EchoRequest(_)));
                link.down.is_empty() && link.up.len() == 1 && link.up.iter().all(echo)
            });
            if alone {
                self.up(node, server)?;
                self.down(node, server)?;
            }
        }
        Ok(())
    }
}
