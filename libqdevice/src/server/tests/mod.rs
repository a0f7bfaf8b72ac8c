//! Tests that drive the whole server.

mod admission;
mod admission_table;
mod clients;
mod copies;
mod events;
mod namesakes;
mod notices;
mod other_server;
mod outage;
mod protection;
mod rare_events;
mod relay;
mod reported_facts;
mod requests;
mod returning_node;
mod tls_options;
mod vote_expiry;
mod without_token;

use super::fixture::{
    Bench, announced, config, confirmation, error, error_of, goodbye, identity_of, init, leased,
    membership, preinit,
};
use super::{Action, ClientCertificate, Event, NoTakeOver, Notice, PeerId, ServerConfig};
use crate::base::{
    Algorithm, Fingerprint, Heuristics, KeepActivePartition, Level, Millis, NodeId, NodeList,
    Quorate, RingId, TieBreaker, Time, TlsSupport, Vote,
};
use crate::vote::Member;
use crate::wire::{
    Agreement, Announcement, Arbiter, DecodeError, DecodeFault, Echo, HeuristicsReply,
    HeuristicsReport, Init, InitReply, LeaseUpdate, MAX_TEXT, Malformed, Message, MsgType,
    NodeListKind, NodeListReply, NodeListReport, OptType, Options, Plain, PreInit, PreInitReply,
    Relay, VoteReply, algorithm_number,
};
use std::collections::BTreeSet;

fn start_tls(seq: u32) -> Message {
    Message::StartTls(Plain { seq: Some(seq) })
}

fn with_tls(tls: TlsSupport) -> Bench {
    Bench::with(ServerConfig {
        tls,
        client_cert_required: true,
        ..ServerConfig::default()
    })
}

fn tls_up(peer: u64, shown: Option<&str>) -> Event {
    let identity = shown.map(|name| identity_of(&[name.as_bytes()]));
    Event::TlsUp {
        peer: PeerId(peer),
        identity,
    }
}
