//! TLS settings that change while a world runs, and the checks of [`Rule::Fallback`] and
//! [`Rule::Mismatch`].

use crate::invariants::{Checked, Rule, broken};
use crate::link::Address;
use crate::node::Node;
use crate::plan::{FaultKind, Plan};
use crate::world::World;
use libqdevice::base::TlsSupport::{self, Required, Supported, Unsupported};
use libqdevice::base::{NodeId, ServerIdentity};
use libqdevice::server::{Action, PeerId};
use libqdevice::wire::{Agreement, Message};
use std::collections::BTreeSet;

/// TLS settings of a node, and its history with the servers.
#[derive(Debug, Default)]
pub(crate) struct NodeTls {
    /// `tls` in corosync.conf, if it differs from the key of the plan.
    pub(crate) configured: Option<TlsSupport>,
    /// Whether the qdevice has ever started. Before that, no setting keeps the node out.
    has_started: bool,
    /// Setting with which the qdevice has last started.
    pub(crate) running: TlsSupport,
    /// Servers that have admitted our qdevice over TLS since it last started with `tls: off`.
    verified: BTreeSet<usize>,
    /// Servers that the qdevice may have taken for its arbiter: the first that admitted it after a
    /// start, and those of its agreements.
    taken_for_arbiter: BTreeSet<usize>,
    /// Whether a server has admitted the qdevice since it last started.
    has_been_admitted: bool,
    /// Whether the last message that the qdevice has received shows that the settings do not fit.
    has_met_mismatch: bool,
}

impl NodeTls {
    pub(crate) fn on_start(&mut self, tls: TlsSupport) {
        (self.running, self.has_met_mismatch) = (tls, false);
        (self.has_started, self.has_been_admitted) = (true, false);
        if tls == Unsupported {
            self.forget_servers();
        }
    }

    pub(crate) fn forget_servers(&mut self) {
        self.verified.clear();
        self.taken_for_arbiter.clear();
    }

    /// Returns whether the node must not use a server with this option `-s`.
    fn is_mismatch(&self, server: usize, option: TlsSupport) -> bool {
        match (self.running, option) {
            (Unsupported, Required) | (Required, Unsupported) => true,
            (Supported, Unsupported) => self.verified.contains(&server),
            _ => false,
        }
    }
}

/// Returns the value of `quorum.device.net.tls`.
pub(crate) const fn key_value(tls: TlsSupport) -> &'static str {
    match tls {
        Unsupported => "off",
        Supported => "on",
        Required => "required",
    }
}

/// Returns the value of the option `-s`.
const fn option_value(tls: TlsSupport) -> &'static str {
    match tls {
        Unsupported => "off",
        Supported => "on",
        Required => "req",
    }
}

impl Plan {
    /// Returns whether a server has certificates only because a later option `-s` needs them.
    pub(crate) fn turns_tls_on(&self, server: usize) -> bool {
        self.faults.iter().any(|fault| {
            matches!(fault.kind.of_one(), FaultKind::ServerTls(tls) if *tls != Unsupported)
                && fault.kind.servers(self.all_servers()).contains(&server)
        })
    }
}

impl World {
    /// Returns whether a server verifies the certificates of the clients that use TLS.
    pub(crate) fn verifies(&self, server: usize) -> bool {
        self.arbiters[server].tls != Unsupported && self.plan.requires_certificate
    }

    pub(crate) fn is_verified_by(&self, node: &Node, server: usize) -> bool {
        node.tls.running != Unsupported && self.verifies(server)
    }

    pub(crate) fn has_mismatch(&self, node: &Node, server: usize) -> bool {
        node.tls.is_mismatch(server, self.arbiters[server].tls)
    }

    /// Returns whether the TLS settings keep a running node from a server. They do if they do not
    /// fit, or if the server insists on a certificate that the node lacks.
    pub(crate) fn is_kept_out(&self, node: &Node, server: usize) -> bool {
        let owners = &self.arbiters[server].owners;
        let needs_certificate = owners.wants_certificate_of(node.id)
            || self.verifies(server) && owners.may_require_tls();
        self.has_mismatch(node, server) || needs_certificate && !self.is_verified_by(node, server)
    }

    /// Returns whether a node may refuse a server with `-s off`, because it has verified another
    /// server at the second address of that name. A node remembers TLS by name, since a server
    /// without TLS can claim any identity.
    fn has_verified_second_address(&self, node: usize, name: usize) -> bool {
        let tls = &self.nodes[node].tls;
        let second = self.server_at(node, name, Address::Second);
        self.arbiters[self.nodes[node].arbiter(name)].tls == Unsupported
            && second.is_some_and(|server| {
                tls.verified.contains(&server) && tls.taken_for_arbiter.contains(&server)
            })
    }

    /// Returns whether a running node waits, because a server does not recognise it.
    pub(crate) fn has_waiting_node(&self) -> bool {
        let mut waiting = self.arbiters.iter().flat_map(|it| &it.owners.waiting);
        waiting.any(|&NodeId(id)| self.nodes.iter().any(|node| node.id == id && node.runs()))
    }

    pub(crate) fn keeps_node_out(&self) -> bool {
        let nodes = self.nodes.iter().enumerate();
        let mut running = nodes.filter(|(_, node)| node.runs() && node.tls.has_started);
        running.any(|(index, node)| {
            node.list.iter().any(|&name| {
                self.is_kept_out(node, node.arbiter(name))
                    || self.has_verified_second_address(index, name)
            })
        })
    }

    /// Records the servers of an agreement that our qdevice stores.
    pub(crate) fn note_agreed_servers(&mut self, node: usize, agreement: &Agreement) {
        for (server, arbiter) in self.arbiters.iter().enumerate() {
            let identity = arbiter.identity.map(ServerIdentity::Known);
            let mut agreed = agreement.sets.iter().flatten();
            if agreed.any(|agreed| Some(agreed.id) == identity) {
                self.nodes[node].tls.taken_for_arbiter.insert(server);
            }
        }
    }

    /// Records a message that our qdevice is about to handle.
    pub(crate) fn note_tls(&mut self, node: usize, number: u64, message: &Message) {
        let Some(link) = self.links.get(&number).filter(|_| !self.is_c_node(node)) else {
            return;
        };
        let can_store = self.nodes[node].full_disk == 0;
        let tls = &mut self.nodes[node].tls;
        tls.has_met_mismatch = false;
        match message {
            Message::PreInitReply(reply) => {
                tls.has_met_mismatch = tls.is_mismatch(link.server, reply.tls.unwrap_or_default());
            }
            Message::InitReply(reply) if reply.error == Some(0) => {
                if link.has_tls && can_store {
                    tls.verified.insert(link.server);
                }
                if !std::mem::replace(&mut tls.has_been_admitted, true) {
                    tls.taken_for_arbiter.insert(link.server);
                }
            }
            _ => {}
        }
    }

    /// Checks [`Rule::Fallback`] when a node sends INIT.
    pub(crate) fn check_fallback(&self, node: usize, number: u64) -> Checked {
        let node_state = &self.nodes[node];
        let is_plain = self.links.get(&number).is_some_and(|link| !link.has_tls);
        if is_plain && node_state.tls.has_met_mismatch {
            let how = format!("node {} uses its arbiter without TLS", node_state.id);
            return broken(Rule::Fallback, how);
        }
        Ok(())
    }

    /// Checks [`Rule::Mismatch`] when a qdevice exits with a failure.
    pub(crate) fn check_exit(&self, node: usize) -> Checked {
        if self.nodes[node].tls.has_met_mismatch {
            let how = format!("node {} exits instead of trying again", node + 1);
            return broken(Rule::Mismatch, how);
        }
        Ok(())
    }

    /// Checks [`Rule::Mismatch`] when our server has handled a PREINIT.
    pub(crate) fn check_mismatch_is_named(&self, peer: PeerId, actions: &[Action]) -> Checked {
        let Some(link) = self.links.get(&peer.0).filter(|link| link.client_open) else {
            return Ok(());
        };
        let node = &self.nodes[link.node];
        if self.is_c_node(link.node) || !self.has_mismatch(node, link.server) {
            return Ok(());
        }
        let key = format!("tls: {}", key_value(node.tls.running));
        let option = format!("-s {}", option_value(self.arbiters[link.server].tls));
        let names_both = |action: &Action| {
            let Action::Tell(notice) = action else {
                return false;
            };
            let text = notice.to_string();
            text.contains(&key) && text.contains(&option)
        };
        if actions.iter().any(names_both) {
            return Ok(());
        }
        let how = format!("the arbiter does not log that {key} conflicts with {option}");
        broken(Rule::Mismatch, how)
    }
}
