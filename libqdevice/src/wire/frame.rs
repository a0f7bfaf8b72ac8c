//! Splits a byte stream into messages. [C: msgio.c]

use super::error::Malformed;
use super::message::{Message, MsgType, decode};
use super::tlv::HEADER_LEN;

/// Assembles messages from bytes as they arrive.
///
/// Messages of unknown type or over the limit are skipped without being stored. They are reported
/// once their last byte has arrived, and the next message can be read.
///
/// An unfinished message needs at most twice the memory of its received bytes, and never more than
/// the limit.
///
/// ```
/// use libqdevice::wire::{Deframer, Echo, Message};
///
/// let request = Message::EchoRequest(Echo::new(7)).encode(32768).expect("14 bytes");
/// let (early, late) = request.split_at(3);
/// let mut deframer = Deframer::new(32768);
///
/// let mut unread = early;
/// assert_eq!(deframer.next_frame(&mut unread), None);
/// let mut unread = late;
/// assert_eq!(deframer.next_frame(&mut unread), Some(Ok(Message::EchoRequest(Echo::new(7)))));
/// assert_eq!(deframer.next_frame(&mut unread), None);
/// ```
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct Deframer {
    limit: usize,
    part: Part,
}

/// Received part of the current message.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
enum Part {
    /// Incomplete header.
    Header { bytes: [u8; HEADER_LEN], len: usize },
    /// Complete header and the first bytes of a body of `len` bytes.
    Body {
        msg_type: MsgType,
        len: usize,
        bytes: Vec<u8>,
    },
    /// Complete header of a skipped message; `left` bytes of its body are missing.
    Skipped { left: u64, why: Malformed },
}

impl Part {
    const NOTHING: Self = Self::Header {
        bytes: [0; HEADER_LEN],
        len: 0,
    };
}

impl Deframer {
    /// Creates a deframer for messages of at most `limit` bytes, including the header.
    pub const fn new(limit: usize) -> Self {
        Self {
            limit,
            part: Part::NOTHING,
        }
    }

    /// Changes the limit. A message whose header is already complete keeps the old limit.
    pub const fn set_limit(&mut self, limit: usize) {
        self.limit = limit;
    }

    /// Consumes bytes from `unread`, up to the end of one message.
    ///
    /// `None` if the message is incomplete; all bytes are then consumed. Otherwise the bytes after
    /// the message stay in `unread`. After [`Message::StartTls`] they belong to TLS.
    pub fn next_frame(&mut self, unread: &mut &[u8]) -> Option<Result<Message, Malformed>> {
        self.take_header(unread);
        let frame = match &mut self.part {
            Part::Header { .. } => return None,
            Part::Body {
                msg_type,
                len,
                bytes,
            } => take_body(*msg_type, *len, bytes, unread)?,
            Part::Skipped { left, why } => Err(take_skipped(left, *why, unread)?),
        };
        self.part = Part::NOTHING;
        Some(frame)
    }

    /// Returns why the current message is being skipped, if it is.
    ///
    /// A client can disconnect at once instead of waiting for the end of the message.
    pub const fn skipping(&self) -> Option<Malformed> {
        match &self.part {
            Part::Skipped { why, .. } => Some(*why),
            Part::Header { .. } | Part::Body { .. } => None,
        }
    }

    /// Returns the body length of the message that is being received. 0 if its header is incomplete
    /// or the message is skipped.
    pub const fn arriving(&self) -> usize {
        match &self.part {
            Part::Body { len, .. } => *len,
            Part::Header { .. } | Part::Skipped { .. } => 0,
        }
    }

    /// Returns the bytes of memory used for the current message.
    pub fn held(&self) -> usize {
        match &self.part {
            Part::Body { bytes, .. } => bytes.capacity(),
            Part::Header { .. } | Part::Skipped { .. } => 0,
        }
    }

    fn take_header(&mut self, unread: &mut &[u8]) {
        if let Part::Header { bytes, len } = &mut self.part {
            let taken = take(unread, HEADER_LEN - *len);
            bytes[*len..*len + taken.len()].copy_from_slice(taken);
            *len += taken.len();
            if *len == HEADER_LEN {
                self.part = read_header(*bytes, self.limit);
            }
        }
    }
}

/// Reads the body of a message. The body has `len` bytes; `stored` contains those that arrived
/// earlier.
fn take_body(
    msg_type: MsgType,
    len: usize,
    stored: &mut Vec<u8>,
    unread: &mut &[u8],
) -> Option<Result<Message, Malformed>> {
    let missing = len - stored.len();
    let taken = take(unread, missing);
    let whole = taken.len() == missing;
    if whole && stored.is_empty() {
        return Some(decode(msg_type, taken).map_err(Malformed::from));
    }
    store(stored, taken, len);
    whole.then(|| decode(msg_type, stored).map_err(Malformed::from))
}

fn take_skipped(left: &mut u64, why: Malformed, unread: &mut &[u8]) -> Option<Malformed> {
    let skipped = take(unread, usize::try_from(*left).unwrap_or(usize::MAX));
    *left -= skipped.len() as u64;
    (*left == 0).then_some(why)
}

/// Decides from the header how to read the body. The type is checked before the length, so that a
/// long message of unknown type is reported as unknown.
fn read_header(header: [u8; HEADER_LEN], limit: usize) -> Part {
    let [t0, t1, length @ ..] = header;
    let number = u16::from_be_bytes([t0, t1]);
    let length = u32::from_be_bytes(length);
    let skipped = |why| Part::Skipped {
        left: length.into(),
        why,
    };
    let Some(msg_type) = MsgType::from_number(number) else {
        return skipped(Malformed::UnknownType(number));
    };
    let whole = usize::try_from(length)
        .ok()
        .and_then(|len| len.checked_add(HEADER_LEN));
    match whole {
        Some(whole) if whole <= limit => Part::Body {
            msg_type,
            len: whole - HEADER_LEN,
            bytes: Vec::new(),
        },
        _ => skipped(Malformed::TooLong(length)),
    }
}

fn take<'a>(unread: &mut &'a [u8], at_most: usize) -> &'a [u8] {
    let (taken, rest) = unread.split_at(at_most.min(unread.len()));
    *unread = rest;
    taken
}

/// Appends received bytes to a body of `len` bytes.
///
/// Memory is allocated only as the bytes arrive, and never more than `len`.
fn store(body: &mut Vec<u8>, arrived: &[u8], len: usize) {
    let needed = body.len() + arrived.len();
    if needed > body.capacity() {
        let roomy = needed.max(body.capacity().saturating_mul(2)).min(len);
        body.reserve_exact(roomy - body.len());
    }
    body.extend_from_slice(arrived);
}

#[cfg(test)]
mod tests {
    use super::super::tests::strategies::{ROOMY, message};
    use super::super::{Echo, Plain};
    use super::*;
    use proptest::collection::vec;
    use proptest::prelude::*;

    type Frame = Result<Message, Malformed>;

    /// Feeds all bytes and collects the results.
    fn feed(deframer: &mut Deframer, mut bytes: &[u8]) -> Vec<Frame> {
        std::iter::from_fn(|| deframer.next_frame(&mut bytes)).collect()
    }

    fn echo(seq: u32) -> Message {
        Message::EchoRequest(Echo::new(seq))
    }

    fn bytes_of(message: &Message) -> Vec<u8> {
        message.encode(ROOMY).unwrap()
    }

    /// A message with a body of zeros, which does not decode.
    fn zeros(number: u16, len: u32) -> Vec<u8> {
        let body = vec![0; usize::try_from(len).unwrap()];
        [&number.to_be_bytes()[..], &len.to_be_bytes(), &body].concat()
    }

    /// An echo message of `len` bytes, including the header. An unknown option fills the body.
    fn long_echo(len: usize) -> Vec<u8> {
        let value = vec![7; len - 10];
        let body = [
            &[0, 99][..],
            &u16::try_from(value.len()).unwrap().to_be_bytes(),
            &value,
        ]
        .concat();
        bytes_of(&Message::EchoRequest(Echo::received(None, body)))
    }

    #[test]
    fn message_may_be_as_long_as_the_limit() {
        assert_eq!(feed(&mut Deframer::new(50), &long_echo(50)).len(), 1);
        assert!(feed(&mut Deframer::new(50), &long_echo(50))[0].is_ok());
        assert_eq!(
            feed(&mut Deframer::new(50), &long_echo(51)),
            [Err(Malformed::TooLong(45))]
        );
    }

    #[test]
    fn skipped_message_is_reported_at_its_end() {
        let mut deframer = Deframer::new(50);
        for (bytes, why) in [
            (zeros(18, 3000), Malformed::UnknownType(18)),
            (zeros(8, 3000), Malformed::TooLong(3000)),
        ] {
            let (last, all_but_last) = bytes.split_last().unwrap();
            assert_eq!(feed(&mut deframer, all_but_last), []);
            assert_eq!(deframer.skipping(), Some(why));
            let rest = [&[*last][..], &bytes_of(&echo(1))].concat();
            assert_eq!(feed(&mut deframer, &rest), [Err(why), Ok(echo(1))]);
            assert_eq!(deframer.skipping(), None);
        }
    }

    #[test]
    fn unknown_type_is_checked_before_length() {
        assert_eq!(
            feed(&mut Deframer::new(50), &zeros(18, 51)),
            [Err(Malformed::UnknownType(18))]
        );
    }

    #[test]
    fn unknown_type_without_body_is_reported() {
        assert_eq!(
            feed(&mut Deframer::new(50), &zeros(0xffff, 0)),
            [Err(Malformed::UnknownType(0xffff))]
        );
    }

    #[test]
    fn message_without_body_ends_with_its_header() {
        let empty = Message::StartTls(Plain { seq: None });
        assert_eq!(feed(&mut Deframer::new(6), &zeros(2, 0)), [Ok(empty)]);
    }

    #[test]
    fn limit_below_header_rejects_every_message() {
        let mut deframer = Deframer::new(5);
        assert_eq!(
            feed(&mut deframer, &zeros(2, 0)),
            [Err(Malformed::TooLong(0))]
        );
        assert_eq!(
            feed(&mut deframer, &zeros(2, 1)),
            [Err(Malformed::TooLong(1))]
        );
    }

    #[test]
    fn bytes_after_a_message_stay_unread() {
        let starttls = Message::StartTls(Plain { seq: Some(3) });
        let bytes = [bytes_of(&starttls), vec![0x16, 3, 1, 0, 200]].concat();
        let mut deframer = Deframer::new(ROOMY);
        let mut unread = bytes.as_slice();
        assert_eq!(deframer.next_frame(&mut unread), Some(Ok(starttls)));
        assert_eq!(unread, [0x16, 3, 1, 0, 200]);
        assert_eq!(deframer, Deframer::new(ROOMY));
    }

    #[test]
    fn tls_client_hello_is_an_unknown_type() {
        let mut deframer = Deframer::new(ROOMY);
        assert_eq!(feed(&mut deframer, &[0x16, 3, 1, 2, 0, 1, 0, 1, 0xfc]), []);
        assert_eq!(deframer.skipping(), Some(Malformed::UnknownType(0x1603)));
    }

    #[test]
    fn new_limit_applies_from_the_next_header() {
        let mut deframer = Deframer::new(50);
        let bytes = long_echo(50);
        assert_eq!(feed(&mut deframer, &bytes[..6]), []);
        deframer.set_limit(20);
        assert!(feed(&mut deframer, &bytes[6..])[0].is_ok());
        assert_eq!(feed(&mut deframer, &bytes), [Err(Malformed::TooLong(44))]);
        deframer.set_limit(50);
        assert!(feed(&mut deframer, &bytes)[0].is_ok());
    }

    #[test]
    fn memory_is_allocated_for_received_bytes_only() {
        let mut deframer = Deframer::new(ROOMY);
        let bytes = long_echo(ROOMY);
        assert_eq!(feed(&mut deframer, &bytes[..6]), []);
        assert_eq!((deframer.held(), deframer.arriving()), (0, ROOMY - 6));
        for (arrived, byte) in bytes[6..bytes.len() - 1].iter().enumerate() {
            assert_eq!(feed(&mut deframer, &[*byte]), []);
            assert!(deframer.held() <= 2 * (arrived + 1) && deframer.held() <= ROOMY - 6);
        }
        assert_eq!(feed(&mut deframer, &bytes[bytes.len() - 1..]).len(), 1);
        assert_eq!((deframer.held(), deframer.arriving()), (0, 0));
    }

    #[test]
    fn skipped_message_uses_no_memory() {
        let mut deframer = Deframer::new(ROOMY);
        let bytes = zeros(8, 100_000);
        for piece in bytes[..100_000].chunks(1000) {
            assert_eq!(feed(&mut deframer, piece), []);
            assert_eq!(deframer.held(), 0);
        }
    }

    /// A stream of valid, unknown, long and invalid messages.
    fn stream() -> impl Strategy<Value = Vec<u8>> {
        let piece = prop_oneof![
            6 => message().prop_map(|m| bytes_of(&m)),
            1 => (18_u16.., 0_u32..300).prop_map(|(number, len)| zeros(number, len)),
            1 => (0_u16..18, 0_u32..600).prop_map(|(number, len)| zeros(number, len)),
        ];
        vec(piece, 0..8).prop_map(|pieces| pieces.concat())
    }

    proptest! {
        #[test]
        fn segmentation_does_not_change_the_messages(
            stream in stream(),
            cuts in vec(any::<prop::sample::Index>(), 0..30),
            limit in 16_usize..500,
        ) {
            let whole = feed(&mut Deframer::new(limit), &stream);
            let mut bytewise = Deframer::new(limit);
            let by_byte: Vec<_> = stream.iter().flat_map(|&b| feed(&mut bytewise, &[b])).collect();
            prop_assert_eq!(&whole, &by_byte);

            let mut cuts: Vec<_> = cuts.iter().map(|cut| cut.index(stream.len() + 1)).collect();
            cuts.extend([0, stream.len()]);
            cuts.sort_unstable();
            let mut deframer = Deframer::new(limit);
            let by_piece: Vec<_> =
                cuts.windows(2).flat_map(|w| feed(&mut deframer, &stream[w[0]..w[1]])).collect();
            prop_assert_eq!(&whole, &by_piece);
        }

        #[test]
        fn any_input_stays_within_the_memory_limit(
            pieces in vec(vec(prop_oneof![3 => 0_u8..20, 1 => any::<u8>()], 0..64), 0..40),
            limit in 0_usize..2000,
        ) {
            let mut deframer = Deframer::new(limit);
            let mut arrived = 0;
            for piece in pieces {
                feed(&mut deframer, &piece);
                arrived += piece.len();
                prop_assert!(deframer.held() <= limit.min(2 * arrived));
            }
        }
    }
}
