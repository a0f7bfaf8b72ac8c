//! Format of the history: the line `version 1`, followed by one JSON object for each event.
//!
//! An object has the fields of the event, its time and its sentence. Storing the sentence lets any
//! release show the events of any other.

use super::stamp::Stamp;
use libqdevice::base::{NodeId, NodeName, Protection, check_version, text_version};
use libqdevice::report::Moment;
use qdevice_health::events::{Event, EventKind, MISSED};
use serde::{Deserialize, Serialize, Serializer};
use std::borrow::Cow;
use std::fs::File;
use std::io::{self, BufRead, BufReader, Read as _, Seek as _};
use std::os::unix::fs::FileExt as _;

pub(super) const HEADER: &[u8] = b"version 1\n";

pub(super) const REJECTED: &str = "client-rejected";

pub(super) const DAMAGED: &str =
    "Events may be missing here, because this part of the file is damaged";

/// The fields by which lines are kept or deleted.
#[derive(Debug, Deserialize)]
pub(super) struct Head<'a> {
    pub(super) at_ms: Moment,
    pub(super) event: &'a str,
    /// Name of the cluster, escaped as in the log.
    #[serde(borrow)]
    pub(super) cluster: Option<Cow<'a, str>>,
    /// Only in `node-connected`, and in the gap that replaces deleted events.
    pub(super) protection: Option<Protection>,
}

/// Appends the line of an event to `out`.
pub(super) fn write_event(out: &mut Vec<u8>, stamp: Stamp, event: &Event) -> io::Result<()> {
    #[derive(Serialize)]
    struct Line<'a> {
        at_ms: Moment,
        #[serde(flatten)]
        event: &'a Event,
        #[serde(skip_serializing_if = "Option::is_none")]
        member_names: Option<Vec<(NodeId, &'a NodeName)>>,
        #[serde(serialize_with = "serialize_sentence")]
        sentence: &'a Event,
        #[serde(skip_serializing_if = "Option::is_none")]
        boot: Option<u32>,
        uptime_ms: u64,
    }
    let line = Line {
        at_ms: stamp.at_ms,
        event,
        member_names: member_names(event),
        sentence: event,
        boot: stamp.boot,
        uptime_ms: stamp.uptime_ms,
    };
    serde_json::to_writer(&mut *out, &line)?;
    out.push(b'\n');
    Ok(())
}

fn member_names(event: &Event) -> Option<Vec<(NodeId, &NodeName)>> {
    let EventKind::MembershipReported { membership, .. } = &event.kind else {
        return None;
    };
    let with_name = |id: &NodeId| Some((*id, event.names.unique(*id)?));
    Some(membership.iter().filter_map(with_name).collect())
}

fn serialize_sentence<S: Serializer>(event: &Event, serializer: S) -> Result<S::Ok, S::Error> {
    serializer.collect_str(event)
}

/// Returns the line that marks a gap in the events of one cluster, or of all.
pub fn gap_line(at_ms: Moment, cluster: Option<&str>, sentence: &str) -> String {
    format!("{}\n", gap(at_ms, cluster, sentence))
}

pub(super) fn gap(at_ms: Moment, cluster: Option<&str>, sentence: &str) -> serde_json::Value {
    serde_json::json!({
        "at_ms": at_ms,
        "event": MISSED,
        "cluster": cluster,
        "sentence": sentence,
    })
}

/// Returns a line with its `stored` time replaced.
pub(super) fn with_time(line: &str, stored: Moment, at: Moment) -> String {
    if stored == at {
        return line.to_owned();
    }
    let field = |at: Moment| format!("\"at_ms\":{}", at.0);
    line.replacen(&field(stored), &field(at), 1)
}

/// Fails with [`Unsupported`](io::ErrorKind::Unsupported) if a later release has written the file.
pub(super) fn check_file(file: &File) -> io::Result<()> {
    let mut start = [0; 32];
    let length = file.read_at(&mut start, 0)?;
    check_header(&start[..length])
}

fn check_header(start: &[u8]) -> io::Result<()> {
    let checked = check_version(text_version(start), &[1]);
    checked.map_err(|fault| io::Error::new(io::ErrorKind::Unsupported, fault))
}

/// Passes the text of each line of a file to `visit`, oldest first.
pub(super) fn each(file: &File, visit: impl FnMut(&[u8])) -> io::Result<()> {
    split(from_start(file)?, visit)
}

fn from_start(mut file: &File) -> io::Result<BufReader<&File>> {
    file.rewind()?;
    Ok(BufReader::with_capacity(1 << 16, file))
}

/// A line that is too long appears as several.
fn split(mut source: impl BufRead, mut visit: impl FnMut(&[u8])) -> io::Result<()> {
    let start = source.fill_buf()?;
    check_header(start)?;
    if text_version(start).is_some() {
        source.skip_until(b'\n')?;
    }
    let mut line = Vec::new();
    while source
        .by_ref()
        .take(MAX_LINE)
        .read_until(b'\n', &mut line)?
        > 0
    {
        visit(line.trim_ascii_end());
        line.clear();
    }
    Ok(())
}

pub(super) fn read_file(file: &File, visit: impl FnMut(&Head<'_>, &[u8])) -> io::Result<()> {
    read(from_start(file)?, visit)
}

/// Passes each line to `visit` as it is stored, in order to copy it. A run of damaged lines appears
/// as one gap.
pub(super) fn read(
    source: impl BufRead,
    mut visit: impl FnMut(&Head<'_>, &[u8]),
) -> io::Result<()> {
    let mut last_at = Moment::default();
    let mut is_damaged = false;
    split(source, |line| {
        let Ok(head) = serde_json::from_slice::<Head<'_>>(line) else {
            is_damaged = true;
            return;
        };
        if std::mem::take(&mut is_damaged) {
            visit_damage(head.at_ms, &mut visit);
        }
        last_at = head.at_ms;
        visit(&head, line);
    })?;
    if is_damaged {
        visit_damage(last_at, &mut visit);
    }
    Ok(())
}

fn visit_damage(at_ms: Moment, visit: &mut impl FnMut(&Head<'_>, &[u8])) {
    let head = Head {
        at_ms,
        event: MISSED,
        cluster: None,
        protection: None,
    };
    visit(&head, gap(at_ms, None, DAMAGED).to_string().as_bytes());
}

/// Length in bytes beyond which a line counts as damaged.
const MAX_LINE: u64 = 1 << 20;
