//! Records of the clients of a server, and the reasons for which it must refuse a namesake.

use crate::arbiter::STORE_DELAY;
use crate::machine_grants::{Machine, MachineGrants};
use libqdevice::base::{Algorithm, NodeId, RingId};
use libqdevice::server::PeerId;
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

/// The clients of a server, and what the server must remember about the real cluster.
#[derive(Debug, Default)]
#[expect(clippy::struct_excessive_bools, reason = "they are independent facts")]
pub(crate) struct Owners {
    pub(crate) clients: BTreeMap<PeerId, Client>,
    /// Connection of the last event, if that was an INIT.
    pub(crate) asking: Option<PeerId>,
    /// Last admitted client of each node id, and whether the server remembers it.
    pub(super) known: BTreeMap<NodeId, (Client, Fact)>,
    pub(super) grants: MachineGrants,
    /// Ids that a C node with `2nodelms` has had. Later clients inherit its endless grant.
    pub(super) endless: BTreeSet<NodeId>,
    /// Real nodes that have been refused or displaced for lack of a certificate since they were
    /// last admitted.
    pub(crate) without_certificate: BTreeSet<NodeId>,
    /// Real nodes that have had to wait since they were last admitted.
    pub(crate) waiting: BTreeSet<NodeId>,
    /// Ring in which each real node was last refused or displaced without an exception.
    pub(crate) excluded_in: BTreeMap<NodeId, RingId>,
    /// Whether verified nodes have reported `tls: required` while all nodes were connected.
    pub(super) requires_tls: Fact,
    /// Whether the last event was a node list or a profile.
    pub(super) has_new_report: bool,
    /// First time that a client had to wait since a real node has left.
    pub(super) challenged_at: Option<u64>,
    /// Whether the last event has displaced a verified client.
    pub(super) has_displaced_verified: bool,
    pub(super) started_at: u64,
    pub(super) has_crashed: bool,
    /// Whether the server certainly has a record of the cluster.
    pub(super) has_entry: bool,
    /// Every ring that a client has reported.
    pub(super) rings: BTreeSet<RingId>,
    /// Last time at which a client had the vote or left, or the server was started.
    pub(super) busy_at: u64,
}

#[derive(Debug, Clone, Default)]
#[expect(clippy::struct_excessive_bools, reason = "independent facts")]
pub(crate) struct Client {
    /// Number of the fault that has started it, if it is a namesake.
    pub(super) namesake: Option<usize>,
    pub(crate) is_verified: bool,
    pub(crate) is_admitted: bool,
    /// Whether its INIT had the id of a ring that has been reported before.
    pub(super) has_known_ring: bool,
    pub(super) host: Option<IpAddr>,
    pub(super) heard_at: u64,
    /// The following are the client's latest statements.
    pub(super) local: Option<IpAddr>,
    pub(crate) process: Option<u64>,
    pub(crate) heard: Vec<u64>,
    pub(super) algorithm: Option<Algorithm>,
    pub(super) heartbeat: u64,
    pub(super) has_reported_required: bool,
    /// Whether it will keep its vote without the server.
    pub(super) has_reported_keeping: bool,
    pub(crate) node: Option<NodeId>,
    pub(crate) ring: RingId,
    pub(crate) members: Vec<NodeId>,
}

impl Client {
    pub(crate) const fn is_namesake(&self) -> bool {
        self.namesake.is_some()
    }

    pub(crate) const fn is_c(&self) -> bool {
        self.process.is_none()
    }

    /// Whether it is a C node whose vote may outlast its connection.
    pub(super) fn may_keep_vote(&self) -> bool {
        self.is_c() && self.algorithm != Some(Algorithm::FfSplit)
    }

    /// Whether it is a C node with `2nodelms`, whose grant never expires.
    pub(crate) fn keeps_vote(&self) -> bool {
        self.is_c() && self.algorithm == Some(Algorithm::TwoNodeLms)
    }

    pub(super) fn machine(&self) -> Machine {
        (self.node.unwrap_or_default(), self.namesake)
    }

    pub(super) fn looks_like(&self, other: &Self) -> bool {
        let has_same_local = self.local == other.local || self.is_c() || other.is_c();
        self.host == other.host && has_same_local || !self.is_c() && self.process == other.process
    }
}

/// A fact that a server stores on its disk.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Fact {
    pub(super) is_true: bool,
    pub(super) changed_at: Option<u64>,
    /// Whether a crash may have undone the last change.
    pub(super) is_unsure: bool,
}

impl Fact {
    pub(super) fn set(&mut self, is_true: bool, now: u64) {
        if self.is_true != is_true || self.is_unsure {
            (self.is_true, self.changed_at, self.is_unsure) = (is_true, Some(now), false);
        }
    }

    pub(super) fn on_crash(&mut self, now: u64) {
        self.is_unsure |= self.changed_at.is_some_and(|at| now < at + STORE_DELAY);
    }

    pub(super) const fn is_surely(self, is_true: bool) -> bool {
        self.is_true == is_true && !self.is_unsure
    }
}

impl Owners {
    pub(crate) const fn may_require_tls(&self) -> bool {
        !self.requires_tls.is_surely(false)
    }

    pub(crate) fn on_start(&mut self, now: u64) {
        self.clients.clear();
        self.without_certificate.clear();
        (self.challenged_at, self.busy_at, self.started_at) = (None, now, now);
    }

    pub(crate) fn on_lost_grants(&mut self) {
        self.has_crashed = true;
        self.grants.on_lost();
    }

    pub(crate) fn on_crash(&mut self, now: u64) {
        self.has_entry = false;
        self.requires_tls.on_crash(now);
        for (_, stored) in self.known.values_mut() {
            stored.on_crash(now);
        }
    }

    pub(crate) fn on_forget(&mut self, now: u64) {
        self.has_entry = false;
        self.requires_tls.set(false, now);
        for (_, stored) in self.known.values_mut() {
            stored.set(false, now);
        }
    }

    pub(super) fn on_left(&mut self, peer: PeerId, now: u64) {
        let Some(client) = self.clients.remove(&peer).filter(|it| it.is_admitted) else {
            return;
        };
        self.busy_at = now;
        let mut remembered = self.known.values().filter(|(_, it)| !it.is_surely(false));
        if client.is_verified || !remembered.any(|(one, it)| one.is_verified || it.is_unsure) {
            self.challenged_at = None;
        }
    }

    /// Whether a verified node is connected, and the server keeps this node out because of that.
    pub(crate) fn wants_certificate_of(&self, node: u32) -> bool {
        self.has_verified_node() && self.without_certificate.contains(&NodeId(node))
    }

    /// Returns the last client with a node id, if the server certainly remembers it.
    pub(crate) fn last_of(&self, node: NodeId) -> Option<&Client> {
        let (client, stored) = self.known.get(&node)?;
        stored.is_surely(true).then_some(client)
    }

    /// Whether the server certainly remembers the process or the addresses of a client.
    pub(super) fn remembers(&self, client: &Client) -> bool {
        let last = self.last_of(client.machine().0);
        last.is_some_and(|last| last.looks_like(client))
    }

    /// Whether the last client with this id may have had the certificate, and other addresses.
    pub(crate) fn has_lost_both(&self, client: &Client) -> bool {
        let last = self.known.get(&client.machine().0);
        last.is_some_and(|(last, stored)| {
            stored.is_unsure || last.is_verified && !last.looks_like(client)
        })
    }

    /// Whether a grant for the id of a client may have lasted beyond the time `since`.
    pub(crate) fn has_vote(&self, client: &Client, since: u64) -> bool {
        let mut held = self.grants.held(since);
        self.started_at >= since || held.any(|(machine, _)| machine.0 == client.machine().0)
    }

    pub(crate) fn admitted(&self) -> impl Iterator<Item = &Client> {
        self.clients.values().filter(|client| client.is_admitted)
    }

    pub(super) fn real_nodes(&self) -> impl Iterator<Item = &Client> {
        self.admitted().filter(|client| !client.is_namesake())
    }

    pub(super) fn namesakes(&self) -> impl Iterator<Item = &Client> {
        self.admitted().filter(|client| client.is_namesake())
    }

    pub(crate) fn has_verified_node(&self) -> bool {
        self.real_nodes().any(|real| real.is_verified)
    }

    pub(crate) fn has_namesake(&self) -> bool {
        self.namesakes().next().is_some()
    }

    /// Records the statements of an admitted client.
    pub(super) fn learn(&mut self, client: &Client, now: u64) {
        let is_reported = self.admitted().any(|one| one.has_reported_required);
        if !client.is_verified || !client.is_c() && !is_reported {
            self.requires_tls.set(false, now);
        }
    }

    /// Whether a client has the ring id of another one, and the server must take that as evidence.
    pub(super) fn passes_by_ring(&self, client: &Client) -> bool {
        let has_c_node = client.is_c() || self.known.values().any(|(one, _)| one.is_c());
        client.has_known_ring && (has_c_node || self.last_of(client.machine().0).is_none())
    }

    /// Whether a client has heard the process number of a node that the server may trust.
    pub(super) fn has_known_peer(&self, client: &Client) -> bool {
        self.known.values().any(|(one, stored)| {
            let is_trusted = one.is_verified || !self.has_verified_node();
            let is_heard = one.process.is_some_and(|it| client.heard.contains(&it));
            stored.is_true && is_trusted && is_heard
        })
    }

    /// Returns why a namesake must be refused. `verifies` says whether the server checks
    /// certificates. The exceptions are those of docs/reference/cluster-names.md.
    pub(super) fn objection(
        &self,
        namesake: &Client,
        verifies: bool,
        now: u64,
    ) -> Option<&'static str> {
        if !namesake.is_verified && verifies && self.requires_tls.is_surely(true) {
            return Some("the cluster requires TLS");
        }
        let node = namesake.machine().0;
        let last = self.last_of(node);
        let has_lost_certificate =
            verifies && !namesake.is_verified && last.is_some_and(|last| last.is_verified);
        let may_be_outdated = self.known.values().any(|(_, stored)| stored.is_unsure);
        let may_have_kept_vote =
            namesake.may_keep_vote() && (last.is_none_or(Client::is_c) || self.remembers(namesake));
        if may_be_outdated
            || self.has_known_peer(namesake)
            || self.remembers(namesake) && !has_lost_certificate
            || self.passes_by_ring(namesake)
            || may_have_kept_vote && namesake.keeps_vote()
        {
            return None;
        }
        let has_precedence =
            |real: &Client| !real.is_namesake() && (real.is_verified || !namesake.is_verified);
        let mut holders = self.grants.held(now).map(|(machine, _)| machine);
        let has_head_start =
            |real: &Client| !real.is_c() || !namesake.is_c() || has_lost_certificate;
        // The server's clock may be 1 % fast.
        let head_start = namesake.heartbeat * 198 / 100;
        if !namesake.is_verified && self.has_verified_node() {
            Some("a verified node is connected")
        } else if may_have_kept_vote
            || last.is_none()
            || self.remembers(namesake) && !namesake.is_c()
        {
            None
        } else if last.is_some_and(|last| has_precedence(last) && has_head_start(last))
            && self.challenged_at.is_none_or(|at| now < at + head_start)
        {
            Some("the real nodes have had no time to return")
        } else if holders.any(|(id, _)| self.last_of(id).is_some_and(has_precedence)) {
            Some("a real node has the vote")
        } else {
            None
        }
    }
}
