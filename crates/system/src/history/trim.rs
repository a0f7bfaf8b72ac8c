//! Deletes old events in such a way that no cluster can push out those of another.
//!
//! The clusters take turns in keeping one more of their events, newest first, until the space is
//! used up. Anybody can invent cluster names, so clusters without certificates and rejected clients
//! share only the space that the others leave, but at least half of it.

use super::line::{self, HEADER, Head, REJECTED};
use libqdevice::base::Protection;
use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, Write};

/// Events that share one turn.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
struct Group {
    cluster: Option<String>,
    origin: Origin,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Origin {
    /// Nodes with certificates, or the daemon itself.
    Trusted,
    Unverified,
    Rejected,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Fate {
    Kept,
    Deleted,
    /// The line is the newest deleted one of its group, and a gap takes its place.
    Marked(Origin),
}

/// Position of a line in the file, and its length in bytes.
type Line = (usize, usize);

/// Writes about `size` bytes of the events in `file` to `out`.
pub(super) fn copy_newest(file: &File, out: &mut impl Write, size: usize) -> io::Result<()> {
    let mut fates = choose(&groups(file)?, size).into_iter();
    let mut written = out.write_all(HEADER);
    line::read_file(file, |head, text| {
        let result = match fates.next() {
            Some(Fate::Kept) => out.write_all(text).and_then(|()| out.write_all(b"\n")),
            Some(Fate::Marked(origin)) => writeln!(out, "{}", mark(head, origin)),
            Some(Fate::Deleted) | None => Ok(()),
        };
        if result.is_err() {
            written = result;
        }
    })?;
    written
}

/// Returns the gap that replaces deleted lines. It has their origin, because the connections that
/// have shown it may be among them.
fn mark(newest: &Head<'_>, origin: Origin) -> serde_json::Value {
    let mut gap = line::gap(newest.at_ms, newest.cluster.as_deref(), DELETED);
    let protection = match origin {
        Origin::Trusted => Protection::Verified,
        Origin::Unverified => Protection::Plain,
        Origin::Rejected => return gap,
    };
    gap["protection"] = protection.word().into();
    gap
}

/// Returns the lines of each group, oldest first.
fn groups(file: &File) -> io::Result<BTreeMap<Group, Vec<Line>>> {
    // Most events do not say which client caused them, so they are attributed to the latest
    // connection of their cluster. Those before the first connection are attributed to that one.
    let mut origins = BTreeMap::new();
    line::read_file(file, |head, _| {
        if let (Some(cluster), Some(protection)) = (&head.cluster, head.protection) {
            let entry = origins.entry(cluster.to_string());
            entry.or_insert(origin_of(protection));
        }
    })?;
    let mut groups: BTreeMap<Group, Vec<Line>> = BTreeMap::new();
    let mut position = 0;
    line::read_file(file, |head, text| {
        let cluster = head.cluster.as_deref().map(str::to_owned);
        if let (Some(cluster), Some(protection)) = (&cluster, head.protection) {
            origins.insert(cluster.clone(), origin_of(protection));
        }
        let origin = match &cluster {
            _ if head.event == REJECTED => Origin::Rejected,
            Some(cluster) => origins.get(cluster).copied().unwrap_or(Origin::Unverified),
            None => Origin::Trusted,
        };
        let lines = groups.entry(Group { cluster, origin }).or_default();
        lines.push((position, text.len() + 1));
        position += 1;
    })?;
    Ok(groups)
}

const fn origin_of(protection: Protection) -> Origin {
    match protection {
        Protection::Verified => Origin::Trusted,
        Protection::Plain | Protection::Encrypted => Origin::Unverified,
    }
}

/// Returns the fate of each line of the file.
fn choose(groups: &BTreeMap<Group, Vec<Line>>, size: usize) -> Vec<Fate> {
    let (trusted, others): (Vec<_>, Vec<_>) = groups
        .iter()
        .partition(|(group, _)| group.origin == Origin::Trusted);
    let mut fates = vec![Fate::Deleted; groups.values().map(Vec::len).sum()];
    let lines_of_others = others.iter().flat_map(|(_, lines)| *lines);
    let wanted: usize = lines_of_others.map(|(_, length)| length).sum();
    let used = keep_in_turns(&trusted, size - wanted.min(size / 2), &mut fates);
    keep_in_turns(&others, size - used, &mut fates);
    for (group, lines) in groups {
        let is_kept = |(position, _): &&Line| fates[*position] == Fate::Kept;
        let kept = lines.iter().rev().take_while(is_kept).count();
        if kept > 0 && kept < lines.len() {
            fates[lines[lines.len() - kept - 1].0] = Fate::Marked(group.origin);
        }
    }
    fates
}

/// Keeps the newest lines of the groups within `size` bytes. Returns the number of bytes used.
fn keep_in_turns(groups: &[(&Group, &Vec<Line>)], size: usize, fates: &mut [Fate]) -> usize {
    let mut turns = Vec::new();
    for (_, lines) in groups {
        for (turn, (position, length)) in lines.iter().rev().enumerate() {
            // The first turn also reserves space for the mark of a gap, which is a shorter line.
            let cost = if turn == 0 { 2 * length } else { *length };
            turns.push((turn, Reverse(*position), cost));
        }
    }
    turns.sort_unstable();
    let mut used = 0;
    for (_, Reverse(position), cost) in turns {
        if used + cost > size {
            break;
        }
        used += cost;
        fates[position] = Fate::Kept;
    }
    used
}

const DELETED: &str = "Older events have been deleted to limit the size of the history";
