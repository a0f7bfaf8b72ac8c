//! Options of a message: number, length, value. [C: tlv.c]
//!
//! The reader returns slices of the message and does not allocate. The writer never exceeds its
//! limit.

/// Length of a message header in bytes: type (2) and body length (4).
pub(super) const HEADER_LEN: usize = 6;

/// Splits an option into its number and value, and returns the rest. `None` if it is truncated.
pub(super) fn split_option(bytes: &[u8]) -> Option<(u16, &[u8], &[u8])> {
    let (number, bytes) = bytes.split_first_chunk()?;
    let (length, bytes) = bytes.split_first_chunk()?;
    let (value, rest) = bytes.split_at_checked(usize::from(u16::from_be_bytes(*length)))?;
    Some((u16::from_be_bytes(*number), value, rest))
}

/// A message exceeds its maximum length.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, thiserror::Error)]
#[error("message is longer than the send limit")]
pub struct TooLong;

/// Writer for one message. Remembers whether the message exceeds its limit.
#[derive(Debug)]
pub(super) struct Writer {
    bytes: Vec<u8>,
    limit: usize,
    too_long: bool,
}

impl Writer {
    /// Starts a message of at most `limit` bytes with its header.
    pub(super) fn new(msg_type: u16, limit: usize) -> Self {
        let mut writer = Self {
            bytes: Vec::with_capacity(USUAL_LEN.min(limit)),
            limit,
            too_long: false,
        };
        writer.append(&[&msg_type.to_be_bytes(), &[0; 4]]);
        writer
    }

    /// Writes an option whose value is the concatenation of `parts`.
    pub(super) fn option(&mut self, opt: u16, parts: &[&[u8]]) {
        let Ok(length) = u16::try_from(parts.iter().map(|part| part.len()).sum::<usize>()) else {
            self.too_long = true;
            return;
        };
        self.append(&[&opt.to_be_bytes(), &length.to_be_bytes()]);
        self.append(parts);
    }

    /// Writes an option whose value is written by `write`.
    pub(super) fn nested(&mut self, opt: u16, write: impl FnOnce(&mut Self)) {
        self.append(&[&opt.to_be_bytes(), &[0; 2]]);
        let start = self.bytes.len();
        write(self);
        match u16::try_from(self.bytes.len() - start) {
            _ if self.too_long => {}
            Ok(length) => self.bytes[start - 2..start].copy_from_slice(&length.to_be_bytes()),
            Err(_) => self.too_long = true,
        }
    }

    /// Writes options that are already encoded.
    pub(super) fn raw(&mut self, options: &[u8]) {
        self.append(&[options]);
    }

    /// Returns the finished message with its body length.
    pub(super) fn finish(mut self) -> Result<Vec<u8>, TooLong> {
        if self.too_long {
            return Err(TooLong);
        }
        let body = u32::try_from(self.bytes.len() - HEADER_LEN).map_err(|_| TooLong)?;
        self.bytes[2..HEADER_LEN].copy_from_slice(&body.to_be_bytes());
        Ok(self.bytes)
    }

    fn append(&mut self, parts: &[&[u8]]) {
        for part in parts {
            self.too_long |= part.len() > self.limit - self.bytes.len();
            if !self.too_long {
                self.bytes.extend_from_slice(part);
            }
        }
    }
}

/// Length in bytes that few messages exceed. Longer ones grow.
const USUAL_LEN: usize = 160;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn message_may_fill_the_limit_exactly() {
        let write = |limit| {
            let mut writer = Writer::new(0, limit);
            writer.option(1, &[b"ab", b"c"]);
            writer.finish()
        };
        assert_eq!(
            write(13),
            Ok(vec![0, 0, 0, 0, 0, 7, 0, 1, 0, 3, b'a', b'b', b'c'])
        );
        for limit in 0..13 {
            assert_eq!(write(limit), Err(TooLong), "limit {limit}");
        }
    }

    #[test]
    fn shorter_option_does_not_hide_the_overflow() {
        let mut writer = Writer::new(0, 14);
        writer.option(1, &[b"too long"]);
        writer.option(19, &[&[1]]);
        assert_eq!(writer.finish(), Err(TooLong));
    }

    #[test]
    fn rejects_value_longer_than_65535_bytes() {
        let mut writer = Writer::new(0, usize::MAX);
        writer.option(1, &[&vec![0; 65536]]);
        assert_eq!(writer.finish(), Err(TooLong));
    }
}
