//! Plain messages with which a node asks for a certificate. They have no body.
//!
//! They are not a [`MsgType`](super::MsgType), so the lists of supported messages stay as in the C
//! programs. A server without support replies with [`ServerError`](super::ServerError).

use hex::FromHex;
use serde::{Deserialize, Serialize};

/// A message before the TLS handshake of an enrolment.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum JoinMessage {
    /// The node asks to join. Must be its first message.
    Request,
    /// The TLS handshake of the enrolment follows.
    Start,
    /// The server has no open token.
    NoToken,
    /// Too many nodes are joining. The node can try again.
    Busy,
}

impl JoinMessage {
    /// Returns the number on the wire.
    pub const fn number(self) -> u16 {
        match self {
            Self::Request => 0x8000,
            Self::Start => 0x8001,
            Self::NoToken => 0x8002,
            Self::Busy => 0x8003,
        }
    }

    /// Returns the message with this number. `None` if it is another message.
    pub fn from_number(number: u16) -> Option<Self> {
        let all = [Self::Request, Self::Start, Self::NoToken, Self::Busy];
        all.into_iter().find(|message| message.number() == number)
    }

    /// Encodes the message.
    pub const fn frame(self) -> [u8; 6] {
        let [high, low] = self.number().to_be_bytes();
        [high, low, 0, 0, 0, 0]
    }
}

/// First line that a joining node sends over TLS: the id of its token, and a proof that it knows
/// the token.
///
/// The server parses this line before the node is authenticated.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Hello {
    pub id: [u8; 8],
    /// Proof that the node knows the token.
    pub proof: [u8; 32],
}

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct HelloText {
    id: String,
    proof: String,
}

impl Hello {
    /// Parses the line. `None` if it is invalid.
    pub fn parse(line: &[u8]) -> Option<Self> {
        let HelloText { id, proof } = serde_json::from_slice(line).ok()?;
        Some(Self {
            id: FromHex::from_hex(id).ok()?,
            proof: FromHex::from_hex(proof).ok()?,
        })
    }

    /// Formats the line.
    #[expect(clippy::missing_panics_doc, reason = "cannot panic")]
    pub fn line(&self) -> Vec<u8> {
        let text = HelloText {
            id: hex::encode(self.id),
            proof: hex::encode(self.proof),
        };
        serde_json::to_vec(&text).expect("the line consists of two texts")
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::wire::{Deframer, Malformed, MsgType};

    #[test]
    fn other_servers_see_an_unknown_message() {
        let frame = JoinMessage::Request.frame();
        let mut deframer = Deframer::new(100);
        let unknown = Err(Malformed::UnknownType(0x8000));
        assert_eq!(deframer.next_frame(&mut &frame[..]), Some(unknown));
        assert_eq!(MsgType::from_number(0x8000), None);
        let number = JoinMessage::Busy.number();
        assert_eq!(JoinMessage::from_number(number), Some(JoinMessage::Busy));
    }

    #[test]
    fn hello_has_exact_lengths() {
        let hello = Hello {
            id: [7; 8],
            proof: [0xab; 32],
        };
        assert_eq!(Hello::parse(&hello.line()), Some(hello));
        let text = String::from_utf8(hello.line()).unwrap();
        for wrong in [
            text.replace("ab", "a"),
            text.replace("ab", "+b"),
            text.replace("07", "é"),
            text.replace('}', ",\"more\":1}"),
            String::new(),
        ] {
            assert_eq!(Hello::parse(wrong.as_bytes()), None, "{wrong}");
        }
    }
}
