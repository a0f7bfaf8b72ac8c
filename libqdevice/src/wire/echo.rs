use super::option::OptType;
use super::option::{Body, Field};
use super::tlv::Writer;

/// Heartbeat or the reply to one.
///
/// The reply has the same body as the request, including unknown options, so the body is kept as
/// received.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct Echo {
    seq: Option<u32>,
    body: Vec<u8>,
}

impl Echo {
    /// Creates a heartbeat with a sequence number.
    pub fn new(seq: u32) -> Self {
        let mut body = vec![0, 0, 0, 4];
        body.extend_from_slice(&seq.to_be_bytes());
        Self::received(Some(seq), body)
    }

    /// Creates an echo from a received body and the sequence number in it.
    pub const fn received(seq: Option<u32>, body: Vec<u8>) -> Self {
        Self { seq, body }
    }

    /// Returns the sequence number, if the body has one.
    pub const fn seq(&self) -> Option<u32> {
        self.seq
    }

    /// Returns the message without its header.
    pub fn body(&self) -> &[u8] {
        &self.body
    }

    pub(super) fn read(body: &Body<'_>) -> Self {
        Self::received(
            Field::read(OptType::MsgSeqNumber, body),
            body.bytes.to_vec(),
        )
    }

    pub(super) fn write(&self, writer: &mut Writer) {
        writer.raw(&self.body);
    }
}
