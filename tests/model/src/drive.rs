//! Applies the steps of the model checker to the state of a cluster.

use crate::world::{Item, Node, Path, START, Size, State, Step};
use libqdevice::base::{NodeId, NodeInfo, NodeList, NodeState, Quorate, Time};
use libqdevice::client::{
    self, Action, CastFault, ClientConfig, Corosync, Event as ClientEvent, LastServers, Link,
};
use libqdevice::wire::Message;
use sim::invariants::{Checked, ClientWatch, Violation, majority_decided, no_deadline_expired};
use sim::{PollResult, SYNC_TIMEOUT, TIMEOUT, Votequorum, client_config};

impl State {
    /// Creates a state in which the servers run and every node has entered the first membership.
    pub(crate) fn initial(size: &Size) -> Self {
        let nodes = (0..size.count())
            .map(|node| {
                let (ring, members) = size.ring(0, node);
                let (algorithm, count) = (size.algorithm, size.count());
                let mut votequorum =
                    Votequorum::booted(algorithm, count, size.wait_for_all, node, ring);
                votequorum.form(ring, members, 0);
                votequorum.syncing = false;
                Node {
                    client: None,
                    stored: LastServers::default(),
                    votequorum,
                    at: 0,
                    is_stopped: false,
                    paths: vec![Path::default(); size.servers],
                }
            })
            .collect();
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
        let node_state = &mut self.nodes[node];
        let (start, stored) = (node_state.votequorum.facts(), &node_state.stored);
        let client = client::Node::new(config, start, |host| stored.id(host), 7);
        let client = client.map_err(|_| Violation {
            rule: sim::invariants::Rule::NoPanic,
            how: "the client does not start".into(),
        })?;
        let agreement = node_state.stored.agreement.clone().unwrap_or_default();
        node_state.client = Some(client.agreeing(agreement, self.now));
        for path in &mut node_state.paths {
            path.watch = ClientWatch::default();
        }
        node_state.votequorum.register();
        let running = Corosync::Votequorum(node_state.votequorum.running_votes());
        self.handle_client_event(node, ClientEvent::Corosync(running))?;
        self.notify_membership(node)?;
        self.notify_quorum(node)
    }

    fn enter(&mut self, size: &Size, node: usize) -> Checked {
        self.nodes[node].at += 1;
        let (ring, members) = size.ring(self.nodes[node].at, node);
        let deadline = self.now + SYNC_TIMEOUT;
        self.nodes[node].votequorum.form(ring, members, deadline);
        self.notify_membership(node)?;
        self.activate_if_ready(node)
    }

    fn notify_membership(&mut self, node: usize) -> Checked {
        let votequorum = &self.nodes[node].votequorum;
        let ids = votequorum
            .members
            .iter()
            .zip(1..)
            .map(|(index, _)| id(*index));
        let event = Corosync::Membership {
            ring: votequorum.ring,
            nodes: ids.collect(),
        };
        self.handle_client_event(node, ClientEvent::Corosync(event))
    }

    fn notify_quorum(&mut self, node: usize) -> Checked {
        let votequorum = &self.nodes[node].votequorum;
        let quorate = if votequorum.quorate {
            Quorate::Yes
        } else {
            Quorate::No
        };
        let info = |index| NodeInfo {
            state: Some(if votequorum.members.contains(&index) {
                NodeState::Member
            } else {
                NodeState::Dead
            }),
            ..id(index).into()
        };
        let nodes = NodeList((0..self.nodes.len()).map(info).collect());
        self.handle_client_event(
            node,
            ClientEvent::Corosync(Corosync::Quorum { quorate, nodes }),
        )
    }

    /// Completes a membership change once every qdevice that votequorum waits for has polled.
    pub(crate) fn activate_if_ready(&mut self, node: usize) -> Checked {
        let (ring, members) = {
            let node_state = &self.nodes[node].votequorum;
            (node_state.ring, node_state.members.clone())
        };
        let ready = members.iter().all(|&index| {
            let other = &self.nodes[index].votequorum;
            other.ring == ring && !other.awaits_poll
        });
        if !ready {
            return Ok(());
        }
        for index in members {
            let votequorum = &mut self.nodes[index].votequorum;
            if std::mem::take(&mut votequorum.syncing) {
                votequorum.update_quorum(false);
                self.notify_quorum(index)?;
            }
        }
        Ok(())
    }

    pub(crate) fn update_quorum(&mut self, node: usize) -> Checked {
        if self.nodes[node].votequorum.update_quorum(false) {
            self.notify_quorum(node)?;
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
                Action::Send(message) | Action::Confirm(message) => {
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
                    if vote {
                        let paths = self.nodes[node].paths.iter();
                        majority_decided(paths.map(|path| &path.watch), ring)?;
                    }
                    let deadline = self.now + TIMEOUT;
                    match self.nodes[node].votequorum.poll(ring, vote, deadline) {
                        PollResult::Stored => {
                            self.activate_if_ready(node)?;
                            self.update_quorum(node)?;
                        }
                        PollResult::OldRing | PollResult::NotRegistered => {
                            refused = true;
                            let fault = Corosync::CastFailed(CastFault::OldRing);
                            self.handle_client_event(node, ClientEvent::Corosync(fault))?;
                        }
                    }
                }
                Action::Exit { .. } => {
                    self.nodes[node].client = None;
                    self.nodes[node].votequorum.unregister();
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
                | Action::LeaveVote(_)
                | Action::Limit { .. }
                | Action::RunHeuristics { .. }
                | Action::ForgetServers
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
            .filter_map(|node_state| node_state.votequorum.timer);
        cores.map(Time::as_millis).chain(votequorums).min()
    }

    fn wait(&mut self) -> Checked {
        let Some(due) = self.next_deadline() else {
            return Ok(());
        };
        self.now = self.now.max(due);
        let now = self.time();
        // For equal deadlines, this is the worst order: the server times out before a vote is withdrawn.
        for index in 0..self.servers.len() {
            let mut out = Vec::new();
            let server = &mut self.servers[index].server;
            server.handle_timeout(now, &mut out);
            no_deadline_expired(now, server.next_deadline())?;
            self.run_server_actions(index, out)?;
        }
        for node in 0..self.nodes.len() {
            let node_state = &mut self.nodes[node];
            if let Some(client) = node_state
                .client
                .as_mut()
                .filter(|_| !node_state.is_stopped)
            {
                let mut out = Vec::new();
                client.handle_timeout(now, &mut out);
                no_deadline_expired(now, client.next_deadline())?;
                self.run_client_actions(node, out)?;
            }
            let votequorum = &mut self.nodes[node].votequorum;
            if votequorum.timer.is_some_and(|at| at <= self.now) {
                votequorum.time_out_device();
                self.activate_if_ready(node)?;
                self.update_quorum(node)?;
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

fn id(index: usize) -> NodeId {
    NodeId(u32::try_from(index + 1).unwrap_or_default())
}
