//! Steps of a test case: messages to send and replies to expect.
//!
//! `ffsplit.rs` adds steps for whole clusters.

use crate::ffsplit::PeerState;
use bed::servers::Release;
use libqdevice::base::{ClusterName, NodeId, RingId, TlsSupport};
use libqdevice::wire::{
    Echo, Init, InitReply, Message, MsgType, OptType, PreInit, PreInitReply, ServerError,
};
use std::collections::BTreeMap;
use std::time::Duration;

/// Server implementation under test. The expected replies depend on it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Dialect {
    /// The C server of this release.
    Theirs(Release),
    /// Our server.
    Ours,
}

impl Dialect {
    /// Returns the command line options that the server needs for all cases.
    ///
    /// Our server must give the vote to another partition as early as the C server. By default it
    /// first waits until the vote of a disconnected client has expired.
    #[must_use]
    pub const fn options(self) -> &'static [&'static str] {
        match self {
            Self::Theirs(_) => &[],
            Self::Ours => &["-S", "vote_handover=c"],
        }
    }
}

/// Client connection of a script, named by a letter.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Peer(pub char);

/// Maximum length of a message in bytes.
const LIMIT: usize = 70_000;

/// Action on a connection.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Action {
    Connect,
    Send(Vec<u8>),
    /// Sends bytes that do not restart the server's dead peer detection timer.
    SendUncounted(Vec<u8>),
    Receive(Vec<u8>),
    /// The server closes the connection between `after` and `until`, counted from the client's last
    /// sign of life.
    Ends {
        after: Duration,
        until: Duration,
    },
    /// The server sends nothing before the reply to an echo with this sequence number.
    Quiet(u32),
    /// The server sends nothing for this long.
    Silence(Duration),
    HalfClose,
    /// Closes the sending side and waits until the server closes the connection.
    Close,
}

/// One step of a script.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Step {
    pub(crate) peer: Peer,
    pub(crate) action: Action,
}

/// Steps of a test case.
#[derive(Debug, Clone)]
pub struct Script {
    pub(crate) steps: Vec<Step>,
    pub(crate) dialect: Dialect,
    pub(crate) cluster: ClusterName,
    pub(crate) peer_states: BTreeMap<Peer, PeerState>,
    differences: Vec<&'static str>,
}

/// Timeout for a reply.
pub(crate) const TIMEOUT: Duration = Duration::from_secs(5);

impl Script {
    pub(crate) fn new(cluster: &str, dialect: Dialect) -> Self {
        Self {
            steps: Vec::new(),
            dialect,
            cluster: cluster.into(),
            peer_states: BTreeMap::new(),
            differences: Vec::new(),
        }
    }

    /// Returns the names of the known differences between both servers that affect this script.
    #[must_use]
    pub fn differences(&self) -> &[&'static str] {
        &self.differences
    }

    /// Whether a step depends on a timer of the server, so that a busy machine can make it fail.
    #[must_use]
    pub fn is_timed(&self) -> bool {
        self.steps.iter().any(|step| match step.action {
            Action::Silence(_) => true,
            Action::Ends { after, .. } => !after.is_zero(),
            Action::Connect
            | Action::Send(_)
            | Action::SendUncounted(_)
            | Action::Receive(_)
            | Action::Quiet(_)
            | Action::HalfClose
            | Action::Close => false,
        })
    }

    /// Returns the cluster name, which is also the name of the case.
    #[must_use]
    pub const fn cluster(&self) -> &ClusterName {
        &self.cluster
    }

    pub(crate) fn step(&mut self, peer: Peer, action: Action) {
        self.steps.push(Step { peer, action });
    }

    /// Adds steps for a known difference: `theirs` for the C server, `ours` for our server.
    pub fn differs(
        &mut self,
        difference: &'static str,
        theirs: fn(&mut Self),
        ours: fn(&mut Self),
    ) {
        if !self.differences.contains(&difference) {
            self.differences.push(difference);
        }
        match self.dialect {
            Dialect::Theirs(_) => theirs(self),
            Dialect::Ours => ours(self),
        }
    }

    /// Adds steps that depend on the release of the C server.
    ///
    /// A C server older than `release` gets the steps in `before`. All other servers get the steps
    /// in `since`.
    pub fn since(
        &mut self,
        release: Release,
        before: impl FnOnce(&mut Self),
        since: impl FnOnce(&mut Self),
    ) {
        match self.dialect {
            Dialect::Theirs(theirs) if theirs < release => before(self),
            Dialect::Theirs(_) | Dialect::Ours => since(self),
        }
    }

    /// Opens a connection.
    pub fn connect(&mut self, peer: Peer) {
        self.peer_states.insert(peer, PeerState::default());
        self.step(peer, Action::Connect);
    }

    /// Sends raw bytes.
    pub fn send_bytes(&mut self, peer: Peer, bytes: impl Into<Vec<u8>>) {
        self.step(peer, Action::Send(bytes.into()));
    }

    /// Sends bytes that do not restart the server's dead peer detection timer.
    pub fn send_uncounted(&mut self, peer: Peer, bytes: impl Into<Vec<u8>>) {
        self.step(peer, Action::SendUncounted(bytes.into()));
    }

    /// Sends a message.
    pub fn send(&mut self, peer: Peer, message: Message) {
        self.send_bytes(peer, bytes_of(&message));
    }

    /// Expects a message of exactly these bytes next.
    pub fn expect_bytes(&mut self, peer: Peer, bytes: impl Into<Vec<u8>>) {
        self.step(peer, Action::Receive(bytes.into()));
    }

    /// Expects this message next.
    pub fn expect_message(&mut self, peer: Peer, message: Message) {
        self.expect_bytes(peer, bytes_of(&message));
    }

    /// Expects a server error with this code and optional sequence number.
    pub fn expect_error(&mut self, peer: Peer, seq: impl Into<Option<u32>>, code: u16) {
        let error = ServerError {
            seq: seq.into(),
            error: Some(code),
        };
        self.expect_message(peer, Message::ServerError(error));
    }

    /// Expects the server to close the connection at once.
    pub fn expect_disconnect(&mut self, peer: Peer) {
        self.step(
            peer,
            Action::Ends {
                after: Duration::ZERO,
                until: TIMEOUT,
            },
        );
    }

    /// Expects the server to disconnect between `after` and `until` milliseconds after the client's
    /// last sign of life.
    pub fn expect_disconnect_between(&mut self, peer: Peer, after: u64, until: u64) {
        let (after, until) = (Duration::from_millis(after), Duration::from_millis(until));
        self.step(peer, Action::Ends { after, until });
    }

    /// Sends an echo request and expects no other message before the reply.
    pub fn expect_nothing(&mut self, peer: Peer) {
        let number = 0x0051_0000 + u32::try_from(self.steps.len()).unwrap_or(0);
        self.step(peer, Action::Quiet(number));
    }

    /// Expects no message for `millis` milliseconds.
    pub fn expect_nothing_for(&mut self, peer: Peer, millis: u64) {
        self.step(peer, Action::Silence(Duration::from_millis(millis)));
    }

    /// Closes the sending side of a connection.
    pub fn half_close(&mut self, peer: Peer) {
        self.step(peer, Action::HalfClose);
    }

    /// Closes the sending side and waits until the server closes the connection.
    pub fn close(&mut self, peer: Peer) {
        self.step(peer, Action::Close);
    }

    /// Connects and completes PREINIT.
    pub fn connect_and_preinit(&mut self, peer: Peer) {
        self.connect(peer);
        self.preinit(peer, 1, self.cluster.clone());
        self.expect_message(peer, preinit_reply(1));
    }

    /// Sends a PREINIT for a cluster.
    pub fn preinit(&mut self, peer: Peer, seq: u32, cluster: ClusterName) {
        let preinit = PreInit {
            seq: Some(seq),
            cluster: Some(cluster),
            ..PreInit::default()
        };
        self.send(peer, Message::PreInit(preinit));
    }

    /// Connects and completes PREINIT and INIT.
    pub fn connect_and_init(&mut self, peer: Peer, init: Init) {
        self.connect_and_preinit(peer);
        let seq = init.seq;
        self.set_ring(peer, init.ring.unwrap_or_default());
        self.send(peer, Message::Init(init));
        self.expect_init_reply(peer, seq, 0);
    }

    /// Connects as a node of a ffsplit cluster with tie-breaker lowest.
    pub fn connect_member(&mut self, peer: Peer, node: u32) {
        self.connect_and_init(peer, init(node));
    }

    /// Expects the reply to an INIT that did not request the supported messages and options.
    pub fn expect_init_reply(&mut self, peer: Peer, seq: Option<u32>, code: u16) {
        let reply = self.init_reply_message(seq, code);
        self.expect_message(peer, Message::InitReply(reply));
    }

    /// Returns the reply to an INIT that did not request the supported messages and options.
    #[must_use]
    pub fn init_reply_message(&self, seq: Option<u32>, code: u16) -> InitReply {
        InitReply {
            seq,
            error: Some(code),
            max_request_size: Some(32768),
            max_reply_size: Some(32768),
            supported_algorithms: Some(vec![0, 1, 2, 3]),
            ..InitReply::default()
        }
    }
}

/// Algorithm number of `test`.
pub(crate) const TEST: u16 = 0;
/// Algorithm number of `ffsplit`.
pub(crate) const FFSPLIT: u16 = 1;

/// Returns the INIT of an ffsplit node, with sequence number 2 and tie-breaker `lowest`.
pub(crate) fn init(node: u32) -> Init {
    Init::ffsplit(2, NodeId(node), RingId::new(node, 4))
}

/// Returns the PREINIT reply of a server without TLS.
pub(crate) fn preinit_reply(seq: impl Into<Option<u32>>) -> Message {
    Message::PreInitReply(PreInitReply {
        seq: seq.into(),
        tls: Some(TlsSupport::Unsupported),
        client_cert_required: Some(1),
    })
}

/// Encodes a message with these options.
pub(crate) fn frame(msg_type: MsgType, options: &[Vec<u8>]) -> Vec<u8> {
    raw_frame(msg_type.number(), &options.concat())
}

/// Encodes a message of any type with a raw body.
pub(crate) fn raw_frame(number: u16, body: &[u8]) -> Vec<u8> {
    let length = u32::try_from(body.len()).expect("the body fits");
    [&number.to_be_bytes()[..], &length.to_be_bytes(), body].concat()
}

/// Encodes an option with any value.
pub(crate) fn option(opt: OptType, value: &[u8]) -> Vec<u8> {
    raw_option(opt.number(), value)
}

/// Encodes an option of any type.
pub(crate) fn raw_option(number: u16, value: &[u8]) -> Vec<u8> {
    let length = u16::try_from(value.len()).expect("the value fits");
    [&number.to_be_bytes()[..], &length.to_be_bytes(), value].concat()
}

/// Encodes a sequence number option.
pub(crate) fn seq(number: u32) -> Vec<u8> {
    option(OptType::MsgSeqNumber, &number.to_be_bytes())
}

/// Returns an echo request.
pub(crate) fn echo(number: u32) -> Message {
    Message::EchoRequest(Echo::new(number))
}

/// Returns the reply to [`echo`].
pub(crate) fn echo_reply(number: u32) -> Message {
    Message::EchoReply(Echo::new(number))
}

/// Encodes a message.
pub(crate) fn bytes_of(message: &Message) -> Vec<u8> {
    message.encode(LIMIT).expect("the message fits")
}
