//! Reads the lines of a file from its end, in constant memory.

use super::line::MAX_LINE;
use std::fs::File;
use std::io;
use std::ops::ControlFlow;
use std::os::unix::fs::FileExt as _;

/// Passes the lines to `visit`, last first, without their line feeds. A line that is too long
/// appears as several.
pub(super) fn lines(
    file: &File,
    mut visit: impl FnMut(&[u8]) -> ControlFlow<()>,
) -> io::Result<()> {
    let mut end = file.metadata()?.len();
    let mut buffer = Vec::new();
    let mut size = BLOCK;
    while end > 0 {
        let start = end.saturating_sub(size);
        buffer.resize(usize::try_from(end - start).map_err(io::Error::other)?, 0);
        file.read_exact_at(&mut buffer, start)?;
        let mut unread = buffer.len();
        for feed in memchr::memrchr_iter(b'\n', &buffer) {
            let line = &buffer[feed + 1..unread];
            unread = feed;
            if !line.is_empty() && visit(line).is_break() {
                return Ok(());
            }
        }
        // The first line of a block may be incomplete, so the next block includes it.
        let has_no_feed = unread == buffer.len();
        if start == 0 || has_no_feed && size == MAX_LINE {
            if unread > 0 && visit(&buffer[..unread]).is_break() {
                return Ok(());
            }
            unread = 0;
        }
        end = start + unread as u64;
        size = if has_no_feed { MAX_LINE } else { BLOCK };
    }
    Ok(())
}

const BLOCK: u64 = 1 << 16;

#[cfg(test)]
mod tests {
    use super::*;
    use std::io::Write as _;

    #[test]
    fn lines_may_span_blocks() {
        let lengths = [1, 65_535, 65_536, 3, 200_000, 65_534, 1];
        let mut file = tempfile::tempfile().unwrap();
        for length in lengths {
            writeln!(file, "{}", "x".repeat(length)).unwrap();
        }
        let mut found = Vec::new();
        let visit = |line: &[u8]| {
            found.insert(0, line.len());
            ControlFlow::Continue(())
        };
        lines(&file, visit).unwrap();
        assert_eq!(found, lengths);
    }
}
