//! Clients with and without certificates and process numbers, for the tests of admission.

use super::*;
use crate::base::{Algorithm, NodeProfile};
use crate::server::StoredRegistry;
use crate::wire::{ReplyErrorCode, algorithm_number};

/// A client of cluster `K`. It has a certificate unless its setting is `tls: off`.
#[derive(Clone, Copy)]
pub(super) struct Client {
    pub(super) tls: TlsSupport,
    pub(super) program: Program,
    pub(super) algorithm: Algorithm,
    /// Last byte of the address that the server sees.
    pub(super) host: u8,
    /// Last byte of its own address.
    pub(super) local: u8,
    pub(super) process: u64,
    /// Process of a peer that it has heard.
    pub(super) heard: Option<u64>,
    pub(super) ring: RingId,
}

#[derive(Clone, Copy, PartialEq)]
pub(super) enum Program {
    Ours,
    /// Our daemon, if it sends neither process numbers nor its address.
    WithoutProof,
    C,
}

pub(super) const ON: Client = Client {
    tls: TlsSupport::Supported,
    program: Program::Ours,
    algorithm: Algorithm::FfSplit,
    host: 1,
    local: 1,
    process: 1,
    heard: None,
    ring: RingId::new(1, 4),
};
pub(super) const REQUIRED: Client = Client {
    tls: TlsSupport::Required,
    ..ON
};
pub(super) const OFF: Client = Client {
    tls: TlsSupport::Unsupported,
    ..ON
};
pub(super) const STAGING: Client = OFF.on_machine(50);
pub(super) const CLONE: Client = REQUIRED.on_machine(50);
pub(super) const C_ON: Client = Client {
    program: Program::C,
    ..ON
};
pub(super) const C_OFF: Client = Client {
    program: Program::C,
    ..OFF
};

#[derive(Debug, PartialEq)]
pub(super) enum Outcome {
    Admitted,
    Refused(ReplyErrorCode),
    ClosedSilently,
}
use Outcome::{Admitted, ClosedSilently, Refused};

pub(super) const MUST_WAIT: Outcome = Refused(ReplyErrorCode::OtherAddresses);

impl Client {
    /// Gives the client this number as both addresses and as its process.
    pub(super) const fn on_machine(self, number: u8) -> Self {
        Self {
            host: number,
            local: number,
            process: number as u64,
            ..self
        }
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
        (self.program != Program::C).then(|| NodeProfile::new(self.tls))
    }

    /// Opens a connection, and returns the INIT with which the client asks to be `node`.
    pub(super) fn greet(self, bench: &mut Bench, peer: u64, node: u32) -> Message {
        bench.handle(Event::Accepted {
            peer: PeerId(peer),
            address: format!("192.0.2.{}:{peer}", self.host),
        });
        bench.send(peer, preinit("K"));
        if self.tls != TlsSupport::Unsupported {
            bench.send(peer, start_tls(2));
            bench.handle(tls_up(peer, Some("K")));
        }
        let mut request = match self.program {
            Program::C => init(node),
            Program::Ours | Program::WithoutProof => Init {
                supported_messages: Some(vec![MsgType::Relay.number()]),
                run: Some(self.process),
                ..leased(node)
            },
        };
        if self.program == Program::Ours {
            request.local_address = Some([192, 0, 2, self.local].into());
            request.peer_processes = Some(self.heard.into_iter().collect());
        }
        Message::Init(Init {
            profile: self.profile(),
            algorithm: Some(algorithm_number(self.algorithm)),
            ring: Some(self.ring),
            ..request
        })
    }

    /// Connects as `node`. Returns the actions that follow INIT, without those of the relay.
    pub(super) fn init(self, bench: &mut Bench, peer: u64, node: u32) -> Vec<Action> {
        let init = self.greet(bench, peer, node);
        let mut actions = bench.send(peer, init);
        actions.retain(|it| {
            !matches!(
                it,
                Action::Send {
                    message: Message::Relay(_),
                    ..
                }
            )
        });
        actions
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
