//! Connections between the nodes and the servers.

use crate::world::{Item, Link, Size, State};
use libqdevice::base::NodeId;
use libqdevice::client::{self, LinkFault};
use libqdevice::server::{self, Event as ServerEvent, PeerId};
use libqdevice::wire::Message;
use sim::admission::{Expected, node_rejects, server_isolates};
use sim::invariants::Checked;
use std::collections::VecDeque;

impl State {
    pub(crate) fn connect(&mut self, node: usize, server: usize) -> Checked {
        if self.nodes[node].paths[server].is_cut {
            return Ok(());
        }
        self.peers += 1;
        let peer = PeerId(self.peers);
        self.nodes[node].paths[server].link = Some(Link {
            peer,
            up: VecDeque::new(),
            down: VecDeque::new(),
            server_open: true,
        });
        let address = String::new();
        self.handle_server_event(server, ServerEvent::Accepted { peer, address })?;
        self.handle_link(node, server, client::Link::Up)?;
        self.check_admission(node, server, peer)
    }

    /// Checks that neither end of a new connection obeys a message of any type.
    fn check_admission(&self, node: usize, server: usize, peer: PeerId) -> Checked {
        let (now, node) = (self.time(), &self.nodes[node]);
        let expected = Expected {
            seq: 1,
            cluster: "sim".into(),
            node: NodeId(2),
            ring: node.votequorum.ring(),
        };
        for message in expected.all_messages() {
            server_isolates(&self.servers[server].server, now, peer, &message)?;
            // As in C, these two may end the daemon while it has no vote.
            if matches!(message, Message::PreInitReply(_) | Message::ServerError(_)) {
                continue;
            }
            if let Some(client) = &node.client {
                node_rejects(client, now, server, &message)?;
            }
        }
        Ok(())
    }

    /// Closes a node's end of its connection. The server is notified later, unless the path is cut.
    pub(crate) fn close_link(&mut self, node: usize, server: usize) {
        let path = &mut self.nodes[node].paths[server];
        let Some(mut link) = path.link.take() else {
            return;
        };
        link.down.clear();
        link.up.push_back(Item::End);
        if link.server_open {
            path.orphans.push_back(link);
        }
    }

    pub(crate) fn reset(&mut self, node: usize, server: usize) -> Checked {
        self.remaining_faults.resets -= 1;
        self.close_link(node, server);
        self.handle_link(node, server, client::Link::Down(LinkFault::Closed))
    }

    pub(crate) fn restart(&mut self, size: &Size, server: usize) {
        self.remaining_faults.restarts -= 1;
        self.servers[server] = size.server();
        let now = self.time();
        self.servers[server].server.restore(now, None);
        for path in self.nodes.iter_mut().map(|node| &mut node.paths[server]) {
            path.orphans.clear();
            if let Some(link) = &mut path.link {
                link.up.clear();
                link.server_open = false;
                link.down.push_back(Item::End);
            }
        }
    }

    pub(crate) fn up(&mut self, node: usize, server: usize) -> Checked {
        let path = &mut self.nodes[node].paths[server];
        // Data of older connections arrives first.
        let (link, is_orphan) = match path.orphans.front_mut() {
            Some(link) => (link, true),
            None => match &mut path.link {
                Some(link) => (link, false),
                None => return Ok(()),
            },
        };
        let peer = link.peer;
        match link.up.pop_front() {
            Some(Item::Message(message)) => {
                let message = Ok(message);
                self.handle_server_event(server, ServerEvent::Received { peer, message })
            }
            Some(Item::End) => {
                if is_orphan {
                    path.orphans.pop_front();
                }
                self.handle_server_event(server, ServerEvent::Gone { peer })
            }
            None => Ok(()),
        }
    }

    pub(crate) fn down(&mut self, node: usize, server: usize) -> Checked {
        let path = &mut self.nodes[node].paths[server];
        let Some(link) = &mut path.link else {
            return Ok(());
        };
        match link.down.pop_front() {
            Some(Item::Message(message)) => {
                self.handle_link(node, server, client::Link::Received(Ok(message)))
            }
            Some(Item::End) => {
                path.link = None;
                self.handle_link(node, server, client::Link::Down(LinkFault::Closed))
            }
            None => Ok(()),
        }
    }

    pub(crate) fn handle_server_event(&mut self, server: usize, event: ServerEvent) -> Checked {
        let now = self.time();
        let arbiter = &mut self.servers[server];
        arbiter.watch.observe(&event);
        let mut out = Vec::new();
        arbiter.server.handle(now, event, &mut out);
        self.run_server_actions(server, out)
    }

    pub(crate) fn run_server_actions(
        &mut self,
        server: usize,
        actions: Vec<server::Action>,
    ) -> Checked {
        self.servers[server].watch.check_actions(&actions)?;
        for action in actions {
            match action {
                server::Action::Send { peer, message } => {
                    if let Some(link) = self.link_of(peer) {
                        link.down.push_back(Item::Message(message));
                    }
                }
                server::Action::Close { peer } => {
                    for node_state in &mut self.nodes {
                        let orphans = &mut node_state.paths[server].orphans;
                        orphans.retain(|link| link.peer != peer);
                    }
                    if let Some(link) = self.link_of(peer) {
                        link.server_open = false;
                        link.up.clear();
                        link.down.push_back(Item::End);
                    }
                }
                server::Action::StartTls { .. } | server::Action::Tell(_) => {}
            }
        }
        Ok(())
    }

    pub(crate) fn link_of(&mut self, peer: PeerId) -> Option<&mut Link> {
        self.nodes
            .iter_mut()
            .flat_map(|node| &mut node.paths)
            .filter_map(|path| path.link.as_mut())
            .find(|link| link.peer == peer)
    }
}
