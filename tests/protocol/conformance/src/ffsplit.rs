//! Script steps for ffsplit clusters.
//!
//! The script tracks sequence numbers and ring ids, so the cases need not state them.

use crate::script::{Peer, Script, init};
use libqdevice::base::{
    Heuristics, KeepActivePartition, NodeList, Quorate, RingId, TieBreaker, Vote,
};
use libqdevice::wire::{
    HeuristicsReply, HeuristicsReport, Init, Message, NodeListKind, NodeListReply, NodeListReport,
    Options, Plain, VoteReply,
};

/// Protocol state of one client.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct PeerState {
    /// Sequence number of the last request.
    seq: u32,
    /// Sequence number of the last vote the server pushed.
    last_vote_seq: u32,
    /// Ring id the server has stored for the client.
    ring: RingId,
    /// Ring id before the last membership report. Valid again if the server rejects that report.
    previous_ring: RingId,
    request: Request,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Request {
    List(NodeListKind),
    Heuristics(Heuristics),
}

impl Default for PeerState {
    fn default() -> Self {
        Self {
            // PREINIT and INIT use lower numbers.
            seq: 9,
            last_vote_seq: 0,
            ring: RingId::default(),
            previous_ring: RingId::default(),
            request: Request::List(NodeListKind::InitialConfig),
        }
    }
}

impl Script {
    fn peer_state(&mut self, peer: Peer) -> &mut PeerState {
        self.peer_states.entry(peer).or_default()
    }

    pub(crate) fn set_ring(&mut self, peer: Peer, ring: RingId) {
        let state = self.peer_state(peer);
        (state.previous_ring, state.ring) = (state.ring, ring);
    }

    fn next_seq(&mut self, peer: Peer) -> u32 {
        let state = self.peer_state(peer);
        state.seq += 1;
        state.seq
    }

    /// Connects a node and reports the configured nodes `ids`.
    pub fn connect_configured(&mut self, (peer, node): (Peer, u32), ids: &[u32], tie: TieBreaker) {
        self.connect_and_init(
            peer,
            Init {
                tie_breaker: Some(tie),
                ..init(node)
            },
        );
        self.config(peer, ids);
        self.expect_reply(peer, Vote::AskLater);
    }

    /// Reports the configured nodes for the first time.
    pub fn config(&mut self, peer: Peer, ids: &[u32]) {
        self.list(
            peer,
            NodeListKind::InitialConfig,
            NodeList::of_ids(ids.iter().copied()),
        );
    }

    /// Reports the configured nodes after a change.
    pub fn changed_config(&mut self, peer: Peer, ids: &[u32]) {
        self.list(
            peer,
            NodeListKind::ChangedConfig,
            NodeList::of_ids(ids.iter().copied()),
        );
    }

    /// Sends a node list of the given kind.
    pub fn list(&mut self, peer: Peer, kind: NodeListKind, nodes: NodeList) {
        self.report(
            peer,
            kind,
            NodeListReport {
                nodes,
                ..NodeListReport::default()
            },
        );
    }

    /// Reports a membership.
    pub fn membership(&mut self, peer: Peer, ring: RingId, ids: &[u32]) {
        self.membership_with(peer, ring, ids, Heuristics::Undefined);
    }

    /// Reports a membership with a heuristics result.
    pub fn membership_with(&mut self, peer: Peer, ring: RingId, ids: &[u32], result: Heuristics) {
        self.set_ring(peer, ring);
        let report = NodeListReport {
            ring: Some(ring),
            nodes: NodeList::of_ids(ids.iter().copied()),
            heuristics: result,
            ..NodeListReport::default()
        };
        self.report(peer, NodeListKind::Membership, report);
    }

    /// Reports a votequorum node list.
    pub fn quorum(&mut self, peer: Peer, quorate: Quorate, ids: &[u32]) {
        let nodes = NodeList::of_ids(ids.iter().copied());
        let report = NodeListReport {
            quorate: Some(quorate),
            nodes,
            ..NodeListReport::default()
        };
        self.report(peer, NodeListKind::Quorum, report);
    }

    pub(crate) fn report(&mut self, peer: Peer, kind: NodeListKind, report: NodeListReport) {
        let seq = Some(self.next_seq(peer));
        self.peer_state(peer).request = Request::List(kind);
        self.send(
            peer,
            Message::NodeList(NodeListReport {
                seq,
                kind: Some(kind),
                ..report
            }),
        );
    }

    /// Reports a changed heuristics result.
    pub fn heuristics(&mut self, peer: Peer, result: Heuristics) {
        let seq = Some(self.next_seq(peer));
        self.peer_state(peer).request = Request::Heuristics(result);
        self.send(
            peer,
            Message::HeuristicsChange(HeuristicsReport {
                seq,
                heuristics: result,
            }),
        );
    }

    /// Asks for a vote.
    pub fn ask_for_vote(&mut self, peer: Peer) {
        let seq = Some(self.next_seq(peer));
        self.send(peer, Message::AskForVote(Plain { seq }));
    }

    /// Returns the sequence number of the last vote that the server has sent without a request.
    pub(crate) fn last_vote_seq(&mut self, peer: Peer) -> u32 {
        self.peer_state(peer).last_vote_seq
    }

    /// Sets the keep-active-partition option and expects the server's confirmation.
    pub fn set_keep_active_partition(&mut self, peer: Peer, keep: KeepActivePartition) {
        let seq = Some(self.next_seq(peer));
        let options = Options {
            seq,
            keep_active_partition: Some(keep),
            ..Options::default()
        };
        self.send(peer, Message::SetOption(options));
        self.expect_message(peer, Message::SetOptionReply(options));
    }

    /// Expects this vote in the reply to the client's last report.
    pub fn expect_reply(&mut self, peer: Peer, vote: Vote) {
        let state = self.peer_state(peer);
        let (seq, ring, vote) = (Some(state.seq), Some(state.ring), Some(vote));
        let reply = match state.request {
            Request::List(kind) => Message::NodeListReply(NodeListReply {
                seq,
                kind: Some(kind),
                ring,
                vote,
                delay: None,
            }),
            Request::Heuristics(heuristics) => Message::HeuristicsChangeReply(HeuristicsReply {
                seq,
                vote,
                ring,
                heuristics,
            }),
        };
        self.expect_message(peer, reply);
    }

    /// Expects the server to reject the last report and to keep the previous ring id.
    pub fn expect_refusal(&mut self, peer: Peer, code: u16) {
        let state = self.peer_state(peer);
        if state.request == Request::List(NodeListKind::Membership) {
            state.ring = state.previous_ring;
        }
        let seq = state.seq;
        self.expect_error(peer, seq, code);
    }

    /// Expects the server to send this vote for the client's ring without a request.
    pub fn expect_vote(&mut self, peer: Peer, vote: Vote) {
        let state = self.peer_state(peer);
        state.last_vote_seq += 1;
        let (seq, ring) = (Some(state.last_vote_seq), Some(state.ring));
        self.expect_message(
            peer,
            Message::VoteInfo(VoteReply {
                seq,
                vote: Some(vote),
                ring,
                server_id: None,
            }),
        );
    }

    /// Confirms the last pushed vote. The server does not reply.
    pub fn confirm(&mut self, peer: Peer) {
        let seq = self.peer_state(peer).last_vote_seq;
        self.confirm_seq(peer, seq);
    }

    /// Sends a vote confirmation with this sequence number, valid or not.
    pub fn confirm_seq(&mut self, peer: Peer, seq: u32) {
        self.send(peer, Message::VoteInfoReply(Plain { seq: Some(seq) }));
        // The server does not reply. Its echo reply proves that it has read the confirmation.
        self.expect_nothing(peer);
    }
}
