//! Clients with and without certificates and ring addresses, for the tests of admission.

use super::*;
use crate::base::{Algorithm, NodeProfile};
use crate::server::StoredRegistry;
use crate::wire::{ReplyErrorCode, algorithm_number};

pub(super) const REAL: &str = "10.0.0.1 10.0.0.2";
pub(super) const COPY: &str = "10.9.0.1 10.9.0.2";

/// A client of cluster `K`. It has a certificate unless its setting is `tls: off`.
#[derive(Clone, Copy)]
pub(super) struct Client {
    pub(super) tls: TlsSupport,
    /// `None` for a C node.
    pub(super) addresses: Option<&'static str>,
    pub(super) algorithm: Algorithm,
    /// Address from which it connects.
    pub(super) host: &'static str,
    pub(super) ring: RingId,
}

pub(super) const fn ours(tls: TlsSupport, addresses: &'static str) -> Client {
    Client {
        tls,
        addresses: Some(addresses),
        algorithm: Algorithm::FfSplit,
        host: "192.0.2.1",
        ring: RingId::new(1, 4),
    }
}

pub(super) const REQUIRED: Client = ours(TlsSupport::Required, REAL);
pub(super) const ON: Client = ours(TlsSupport::Supported, REAL);
pub(super) const OFF: Client = ours(TlsSupport::Unsupported, REAL);
pub(super) const STAGING: Client = ours(TlsSupport::Unsupported, COPY);
pub(super) const CLONE: Client = ours(TlsSupport::Required, COPY);
pub(super) const C_ON: Client = Client {
    addresses: None,
    ..ON
};
pub(super) const C_OFF: Client = Client {
    addresses: None,
    ..OFF
};

#[derive(Debug, PartialEq)]
pub(super) enum Outcome {
    Admitted,
    Refused(ReplyErrorCode),
    ClosedSilently,
}
use Outcome::{Admitted, ClosedSilently, Refused};

pub(super) const OTHER_ADDRESSES: Outcome = Refused(ReplyErrorCode::OtherAddresses);

impl Client {
    pub(super) const fn from(self, host: &'static str) -> Self {
        Self { host, ..self }
    }

    pub(super) const fn in_ring(self, ring: RingId) -> Self {
        Self { ring, ..self }
    }

    /// Connects as `node` of a cluster with the nodes 1 and 2, and reports the members of its ring.
    pub(super) fn join(self, bench: &mut Bench, peer: u64, node: u32, members: &[u32]) {
        assert_eq!(self.connect(bench, peer, node), Admitted);
        bench.send(peer, config(&[1, 2]));
        bench.send(peer, membership(self.ring, members));
    }

    pub(super) fn profile(self) -> Option<NodeProfile> {
        Some(NodeProfile::new(
            self.tls,
            self.addresses?.to_owned().into(),
        ))
    }

    /// Connects as `node`. Returns the actions that follow INIT.
    pub(super) fn init(self, bench: &mut Bench, peer: u64, node: u32) -> Vec<Action> {
        bench.handle(Event::Accepted {
            peer: PeerId(peer),
            address: format!("{}:{peer}", self.host),
        });
        bench.send(peer, preinit("K"));
        if self.tls != TlsSupport::Unsupported {
            bench.send(peer, start_tls(2));
            bench.handle(tls_up(peer, Some("K")));
        }
        let profile = self.profile();
        bench.send(
            peer,
            Message::Init(Init {
                profile,
                algorithm: Some(algorithm_number(self.algorithm)),
                ring: Some(self.ring),
                ..init(node)
            }),
        )
    }

    pub(super) fn connect(self, bench: &mut Bench, peer: u64, node: u32) -> Outcome {
        let actions = self.init(bench, peer, node);
        if actions == [Action::Close { peer: PeerId(peer) }] {
            return ClosedSilently;
        }
        match error_of(&actions[actions.len() - 1..]).unwrap() {
            0 => Admitted,
            code => Refused(ReplyErrorCode::from_number(code).unwrap()),
        }
    }

    /// Connects as the only node of its cluster, which is then complete.
    pub(super) fn connect_alone(self, bench: &mut Bench, peer: u64) {
        assert_eq!(self.connect(bench, peer, 1), Admitted);
        report_nodes(bench, peer, &[1]);
    }

    /// Reports the settings of this client after a reload of corosync.conf.
    pub(super) fn reload(self, bench: &mut Bench, peer: u64) {
        let profile = self.profile();
        bench.send(
            peer,
            Message::Relay(Relay {
                profile,
                ..Relay::default()
            }),
        );
    }
}

pub(super) fn report_nodes(bench: &mut Bench, peer: u64, nodes: &[u32]) {
    bench.send(peer, config(nodes));
    bench.send(peer, membership(RingId::new(1, 8), nodes));
}

pub(super) fn server() -> Bench {
    with_tls(TlsSupport::Supported)
}

pub(super) fn leave(bench: &mut Bench, peer: u64) {
    bench.handle(Event::Gone { peer: PeerId(peer) });
}

/// Returns `next` with the registry that `bench` would have saved.
pub(super) fn restart(bench: &mut Bench, mut next: Bench) -> Bench {
    assert!(bench.server.take_registry_changed());
    let text = serde_json::to_vec(&bench.server.registry()).unwrap();
    next.server
        .restore_registry(StoredRegistry::from_text(&text).unwrap());
    next
}
