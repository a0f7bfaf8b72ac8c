//! Test support for the server core.

use super::{
    Action, ClientCertificate, Event, Notice, PeerId, QnetdSettings, Server, ServerConfig,
};
use crate::base::{Fingerprint, NodeId, NodeList, RingId, Time, Vote};
use crate::settings::Settings;
use crate::wire::{
    Init, LeaseUpdate, Message, NodeListKind, NodeListReport, OptType, Options, Plain, PreInit,
    SendFault, ServerError,
};

/// A server with a simulated clock.
pub(super) struct Bench {
    pub(super) server: Server,
    pub(super) now: u64,
}

impl Bench {
    pub(super) fn new() -> Self {
        Self::with(ServerConfig::default())
    }

    pub(super) fn with(config: ServerConfig) -> Self {
        Self {
            server: Server::new(config),
            now: 0,
        }
    }

    /// Creates a server with the settings of a `-S` argument.
    pub(super) fn with_settings(settings: &str) -> Self {
        let mut all = QnetdSettings::default();
        all.apply(settings).unwrap();
        Self::with(ServerConfig {
            settings: all,
            ..ServerConfig::default()
        })
    }

    /// Handles an event. Returns the actions without log notices.
    pub(super) fn handle(&mut self, event: Event) -> Vec<Action> {
        let mut out = Vec::new();
        self.server
            .handle(Time::from_millis(self.now), event, &mut out);
        without_log(out)
    }

    /// Handles an event. Returns the log notices.
    pub(super) fn notices(&mut self, event: Event) -> Vec<Notice> {
        let now = Time::from_millis(self.now);
        let mut out = Vec::new();
        self.server.handle(now, event, &mut out);
        let notice = |action| {
            let Action::Tell(notice) = action else {
                return None;
            };
            Some(notice)
        };
        out.into_iter().filter_map(notice).collect()
    }

    /// Handles a message. Returns the log notices.
    pub(super) fn notices_after(&mut self, peer: u64, message: Message) -> Vec<Notice> {
        self.notices(Event::Received {
            peer: PeerId(peer),
            message: Ok(message),
        })
    }

    /// Advances the clock, then handles expired deadlines. Returns the actions without log notices.
    pub(super) fn advance(&mut self, millis: u64) -> Vec<Action> {
        let mut out = Vec::new();
        self.now += millis;
        self.server
            .handle_timeout(Time::from_millis(self.now), &mut out);
        without_log(out)
    }

    /// Returns the nodes of cluster `K` that may cast the vote.
    pub(super) fn granted(&self) -> Vec<u32> {
        let grants = self.server.grants(&"K".into());
        grants.iter().map(|(id, _)| id.0).collect()
    }

    pub(super) fn connect(&mut self, peer: u64) -> Vec<Action> {
        let address = format!("192.0.2.1:{peer}");
        self.handle(Event::Accepted {
            peer: PeerId(peer),
            address,
        })
    }

    pub(super) fn send(&mut self, peer: u64, message: Message) -> Vec<Action> {
        self.handle(Event::Received {
            peer: PeerId(peer),
            message: Ok(message),
        })
    }

    pub(super) fn send_failed(&mut self, peer: u64) -> Vec<Action> {
        self.handle(Event::SendFailed {
            peer: PeerId(peer),
            fault: SendFault::QueueFull,
        })
    }

    /// Connects a client and sends PREINIT with the cluster name.
    pub(super) fn connect_named(&mut self, peer: u64, cluster: &str) {
        self.connect(peer);
        assert_eq!(self.send(peer, preinit(cluster)).len(), 1);
    }

    /// Connects a client and has it admitted as `node`.
    pub(super) fn admit(&mut self, peer: u64, cluster: &str, node: u32) {
        self.admit_with(peer, cluster, init(node));
    }

    /// Connects these nodes to cluster `K`, in one ring and with confirmed votes.
    ///
    /// Node ids are also used as connection numbers.
    pub(super) fn with_nodes(mut self, nodes: &[u32]) -> Self {
        for &node in nodes {
            self.admit(node.into(), "K", node);
            self.send(node.into(), config(nodes));
        }
        for &node in nodes {
            self.send(node.into(), membership(RingId::new(1, 8), nodes));
        }
        for &node in nodes {
            self.send(node.into(), confirmation(1));
        }
        self
    }

    pub(super) fn admit_with(&mut self, peer: u64, cluster: &str, init: Init) {
        self.connect_named(peer, cluster);
        let reply = self.send(peer, Message::Init(init));
        assert_eq!(error_of(&reply), Some(0));
    }
}

/// Returns the identity from a certificate with these names. Its fingerprint is all zeros.
pub(super) fn identity_of(names: &[&[u8]]) -> ClientCertificate {
    ClientCertificate {
        names: names.iter().map(|name| name.to_vec()).collect(),
        certificate: Fingerprint([0; 32]),
    }
}

fn without_log(out: Vec<Action>) -> Vec<Action> {
    out.into_iter()
        .filter(|action| !matches!(action, Action::Tell(_)))
        .collect()
}

pub(super) fn preinit(cluster: &str) -> Message {
    Message::PreInit(PreInit::new(1, cluster))
}

/// Returns an INIT with default values.
pub(super) fn init(node: u32) -> Init {
    Init::ffsplit(2, NodeId(node), RingId::new(1, 4))
}

pub(super) fn config(ids: &[u32]) -> Message {
    let nodes = NodeList::of_ids(ids.iter().copied());
    Message::NodeList(NodeListReport::new(3, NodeListKind::InitialConfig, nodes))
}

pub(super) fn membership(ring: RingId, ids: &[u32]) -> Message {
    let nodes = NodeList::of_ids(ids.iter().copied());
    Message::NodeList(NodeListReport::membership(4, ring, nodes))
}

/// Returns the votes pushed by these actions, with their recipients.
pub(super) fn announced(actions: &[Action]) -> Vec<(u64, Option<Vote>)> {
    let vote = |action: &Action| match action {
        Action::Send {
            peer,
            message: Message::VoteInfo(info),
        } => Some((peer.0, info.vote)),
        Action::Send { .. } | Action::StartTls { .. } | Action::Close { .. } | Action::Tell(_) => {
            None
        }
    };
    actions.iter().filter_map(vote).collect()
}

/// Returns an INIT of a client that supports leases.
pub(super) fn leased(node: u32) -> Init {
    Init {
        supported_options: Some((0..=23).chain([OptType::Lease.number()]).collect()),
        ..init(node)
    }
}

pub(super) fn goodbye() -> Message {
    Message::SetOption(Options {
        seq: Some(9),
        lease: Some(LeaseUpdate::Goodbye),
        ..Options::default()
    })
}

pub(super) fn confirmation(seq: u32) -> Message {
    Message::VoteInfoReply(Plain { seq: Some(seq) })
}

/// Returns the error code if the only action sends a server error or an INIT reply.
pub(super) fn error_of(actions: &[Action]) -> Option<u16> {
    match actions {
        [
            Action::Send {
                message: Message::ServerError(error),
                ..
            },
        ] => error.error,
        [
            Action::Send {
                message: Message::InitReply(reply),
                ..
            },
        ] => reply.error,
        _ => None,
    }
}

/// Returns the expected actions for a server error.
pub(super) fn error(peer: u64, seq: Option<u32>, code: u16) -> Vec<Action> {
    let message = Message::ServerError(ServerError {
        seq,
        error: Some(code),
    });
    vec![Action::Send {
        peer: PeerId(peer),
        message,
    }]
}
