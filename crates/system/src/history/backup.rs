//! Copies the history into a backup, and adds such a copy to the history of a host.

use super::file::HistoryFile;
use super::line::{self, HEADER};
use super::trim;
use crate::clock;
use libqdevice::report::Moment;
use qdevice_health::incidents::{Entry, Kind, RESTORED};
use std::collections::BTreeSet;
use std::fs::File;
use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::io::{self, Write};
use std::mem::take;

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
    /// file remain. Returns `false` if there was nothing to add. The daemon must be stopped.
    ///
    /// Only the times that the file does not cover get events. If two hosts have served a cluster
    /// at once, its incidents would otherwise appear twice, and the start of one daemon would look
    /// like a crash of the other.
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
        let mut fillings = Vec::new();
        for hole in holes(&file)? {
            fillings.extend(hole.fill(saved, &own, end)?);
        }
        if fillings.is_empty() {
            return Ok(false);
        }
        self.ensure_free(file.metadata()?.len() + saved.len() as u64)?;
        self.replace(|out| {
            let mut written = out.write_all(HEADER);
            let (mut pending, mut number) = (fillings.iter().peekable(), 0);
            line::read_file(&file, |head, text| {
                if let Some(filling) = pending.next_if(|it| it.precedes(number, head.at_ms)) {
                    keep_error(&mut written, filling.write(out, head.at_ms));
                }
                if !fillings.iter().any(|it| it.hole.gaps.contains(&number)) {
                    keep_error(&mut written, write_line(out, text));
                }
                number += 1;
            })?;
            for filling in pending {
                filling.write(out, Moment(clock::wall_millis()))?;
            }
            written
        })?;
        Ok(true)
    }
}

/// A line of the host's file. They are numbered from 0.
struct Mark {
    number: usize,
    at: Moment,
    digest: u64,
}

/// A time that the host's file does not cover: before the daemon's first event, after its last one,
/// or in the gap of an earlier restore. It can have the events of commands.
#[derive(Default)]
struct Hole {
    /// The last event of the daemon before the hole.
    after: Option<Mark>,
    /// The start of the daemon that ends the hole.
    until: Option<Mark>,
    /// The numbers of the gaps that earlier restores have left in it.
    gaps: Vec<usize>,
}

/// The saved lines for a hole. Their gap replaces the earlier ones.
struct Filling {
    hole: Hole,
    lines: Vec<u8>,
    end: Moment,
}

fn holes(file: &File) -> io::Result<Vec<Hole>> {
    let (mut holes, mut hole, mut number) = (Vec::new(), Hole::default(), 0);
    line::read_file(file, |head, text| {
        let mark = || Mark {
            number,
            at: head.at_ms,
            digest: digest(text),
        };
        match kind(text) {
            Some(Kind::Restored(_)) => hole.gaps.push(number),
            None | Some(Kind::Gap(_) | Kind::Backup | Kind::Command | Kind::Minor) => {}
            Some(kind) => {
                let mut ended = take(&mut hole);
                let is_hole = ended.after.is_none() || !ended.gaps.is_empty();
                if is_hole && matches!(kind, Kind::DaemonStarted { .. }) {
                    ended.until = Some(mark());
                    holes.push(ended);
                }
                hole.after = Some(mark());
            }
        }
        number += 1;
    })?;
    holes.push(hole);
    Ok(holes)
}

impl Hole {
    /// Selects the lines of a backup that ends at `end`. `None` if the host has them all.
    ///
    /// They must continue the host's last event or begin with a start of the daemon, because the
    /// middle of another host's run would give false accounts.
    fn fill(self, saved: &[u8], own: &BTreeSet<u64>, end: Moment) -> io::Result<Option<Filling>> {
        let until = self.until.as_ref().map_or(Moment(u64::MAX), |it| it.at);
        let (mut lines, mut has_begun, mut has_news) = (Vec::new(), self.after.is_none(), false);
        line::read(saved, |head, text| {
            let digest = digest(text);
            if let (Some(after), false) = (&self.after, has_begun) {
                // Without the earlier gap, the start would look like the end of a crash.
                let may_start = self.gaps.is_empty() && head.at_ms > after.at;
                has_begun = digest == after.digest
                    || may_start && matches!(kind(text), Some(Kind::DaemonStarted { .. }));
            }
            if has_begun && head.at_ms < until {
                let is_new = !own.contains(&digest);
                if is_new || matches!(kind(text), Some(Kind::Restored(_))) {
                    lines.extend(text.iter().chain(b"\n"));
                }
                has_news |= is_new;
            }
        })?;
        Ok(has_news.then_some(Filling {
            hole: self,
            lines,
            end: end.min(until),
        }))
    }
}

impl Filling {
    /// Whether the lines belong before this line of the host's file.
    fn precedes(&self, number: usize, at: Moment) -> bool {
        let Hole { after, until, .. } = &self.hole;
        until.as_ref().is_some_and(|it| it.number == number)
            || at > self.end && after.as_ref().is_none_or(|it| it.number < number)
    }

    /// Writes the lines, and the gap from their end to `until`.
    fn write(&self, out: &mut impl Write, until: Moment) -> io::Result<()> {
        out.write_all(&self.lines)?;
        let sentence = format!(
            "The earlier events were restored from a backup, without those since {}",
            clock::time_text(self.end)
        );
        let mut gap = line::gap(until.max(self.end), None, &sentence);
        (gap["since_ms"], gap["reason"]) = (self.end.0.into(), RESTORED.into());
        writeln!(out, "{gap}")
    }
}

fn kind(line: &[u8]) -> Option<Kind> {
    Some(serde_json::from_slice::<Entry>(line).ok()?.kind)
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
