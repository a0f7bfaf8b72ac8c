//! Encoding and decoding of messages. No input causes a panic or an allocation beyond the given
//! limit.
//!
//! [`server`](crate::server) and [`client`](crate::client) define what the messages mean.
//!
//! A message has a header (type u16, body length u32) and a body of options (number u16, length
//! u16, value). All numbers are big endian. `option.rs` lists the options, `message.rs` those of
//! each message.
//!
//! Decoding does not check for required options. The receiver handles a missing one.

mod announcement;
mod code;
mod echo;
mod error;
mod frame;
mod join;
mod message;
mod option;
#[cfg(test)]
mod tests;
mod tlv;
mod value;

pub use announcement::{
    Agreement, Announcement, Arbiter, GroupText, MAX_TEXT, is_same, is_same_host,
};
pub use code::{LeaseUpdate, NodeListKind, ReplyErrorCode};
pub use echo::Echo;
pub use error::{DecodeError, Malformed, SendFault};
pub use frame::Deframer;
pub use join::{Hello, JoinMessage};
pub use message::{
    HeuristicsReply, HeuristicsReport, Init, InitReply, Message, MsgType, NodeListReply,
    NodeListReport, Options, Plain, PreInit, PreInitReply, Relay, ServerError, VoteReply, decode,
};
pub use option::{DecodeFault, OptType};
pub use tlv::TooLong;

use crate::base::{Algorithm, TlsSupport};
use code::Numbered;

/// Returns the algorithm with this number on the wire. `None` if it is unknown.
pub fn algorithm_of(number: u16) -> Option<Algorithm> {
    Algorithm::of_number(number)
}

/// Returns the number of a TLS setting on the wire.
pub fn tls_number(support: TlsSupport) -> u8 {
    support.to_number()
}

/// Returns the number of an algorithm on the wire.
pub fn algorithm_number(algorithm: Algorithm) -> u16 {
    algorithm.to_number()
}
