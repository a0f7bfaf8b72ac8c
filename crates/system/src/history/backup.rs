//! Copies the history into a backup, and adds such a copy to the history of a host.

use super::file::HistoryFile;
use super::line::{self, HEADER};
use super::trim;
use crate::clock;
use libqdevice::report::Moment;
use qdevice_health::incidents::RESTORED;
use std::collections::BTreeSet;
use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::io::{self, Write};

impl HistoryFile {
    /// Returns the contents for a backup, with gaps in place of any damage. They are at most as
    /// large as the limit of the file.
    pub fn export(&self) -> io::Result<Vec<u8>> {
        let mut copy = Vec::new();
        let size = usize::try_from(self.limit).map_err(io::Error::other)?;
        trim::copy_newest(&self.open_to_read()?, &mut copy, size)?;
        Ok(copy)
    }

    /// Adds the events of a backup that was made at this time, followed by a gap. All events of the
    /// file remain. Returns `false` if the file already continues the backup.
    ///
    /// The events of two hosts are not sorted into each other, because a start of one daemon would
    /// then look like a crash of the other.
    pub fn import(&self, saved: &[u8], made_at: Option<Moment>) -> io::Result<bool> {
        let mut last = None;
        line::read(saved, |head, text| last = Some((head.at_ms, digest(text))))?;
        let Some((last_at, last_digest)) = last else {
            return Ok(false);
        };
        let end = made_at.map_or(last_at, |at| at.max(last_at));
        let file = self.lock()?;
        let mut own = BTreeSet::new();
        line::read_file(&file, |_, text| _ = own.insert(digest(text)))?;
        if own.contains(&last_digest) {
            return Ok(false);
        }
        self.ensure_free(file.metadata()?.len() + saved.len() as u64)?;
        self.replace(|out| {
            let mut written = out.write_all(HEADER);
            let mut is_added = false;
            line::read_file(&file, |head, text| {
                if head.at_ms > end && !std::mem::replace(&mut is_added, true) {
                    keep_error(&mut written, write_saved(out, saved, &own, end, head.at_ms));
                }
                keep_error(&mut written, write_line(out, text));
            })?;
            if !is_added {
                write_saved(out, saved, &own, end, Moment(clock::wall_millis()))?;
            }
            written
        })?;
        Ok(true)
    }
}

/// Writes the saved lines that the host lacks, and the gap from their `end` to `until`.
fn write_saved(
    out: &mut impl Write,
    saved: &[u8],
    own: &BTreeSet<u64>,
    end: Moment,
    until: Moment,
) -> io::Result<()> {
    let mut written = Ok(());
    line::read(saved, |_, text| {
        if !own.contains(&digest(text)) {
            keep_error(&mut written, write_line(out, text));
        }
    })?;
    let sentence = format!(
        "The earlier events were restored from a backup, which lacks those since {}",
        clock::time_text(end)
    );
    let mut gap = line::gap(until.max(end), None, &sentence);
    (gap["since_ms"], gap["reason"]) = (end.0.into(), RESTORED.into());
    written.and(writeln!(out, "{gap}"))
}

fn write_line(out: &mut impl Write, text: &[u8]) -> io::Result<()> {
    out.write_all(text)?;
    out.write_all(b"\n")
}

fn keep_error(first: &mut io::Result<()>, next: io::Result<()>) {
    if first.is_ok() {
        *first = next;
    }
}

fn digest(line: &[u8]) -> u64 {
    let mut hasher = DefaultHasher::new();
    line.hash(&mut hasher);
    hasher.finish()
}
