//! Format of the history: the line `version 1`, followed by one JSON object for each event.
//!
//! An object has the fields of the event, its time and its sentence. Storing the sentence lets any
//! release show the events of any other.

use super::stamp::Stamp;
use libqdevice::base::{Protection, check_version, text_version};
use libqdevice::report::Moment;
use qdevice_health::events::{Event, MISSED};
use serde::{Deserialize, Serialize, Serializer};
use std::borrow::Cow;
use std::fs::File;
use std::io::{self, BufRead, Read as _};
use std::os::unix::fs::FileExt as _;

pub(super) const HEADER: &[u8] = b"version 1\n";

pub(super) const REJECTED: &str = "client-rejected";

pub(super) const DAMAGED: &str =
    "Events may be missing here, because this part of the file is damaged";

/// The fields by which lines are selected.
#[derive(Debug, Deserialize)]
pub struct Head<'a> {
    pub at_ms: Moment,
    pub event: &'a str,
    /// Name of the cluster, escaped as in the log.
    #[serde(borrow)]
    pub cluster: Option<Cow<'a, str>>,
    /// Only in `node-connected`, and in the gap that replaces deleted events.
    pub protection: Option<Protection>,
}

/// Appends the line of an event to `out`.
pub(super) fn write_event(out: &mut Vec<u8>, stamp: Stamp, event: &Event) -> io::Result<()> {
    #[derive(Serialize)]
    struct Line<'a> {
        at_ms: Moment,
        #[serde(flatten)]
        event: &'a Event,
        #[serde(serialize_with = "serialize_sentence")]
        sentence: &'a Event,
        #[serde(skip_serializing_if = "Option::is_none")]
        boot: Option<u32>,
        uptime_ms: u64,
    }
    let line = Line {
        at_ms: stamp.at_ms,
        event,
        sentence: event,
        boot: stamp.boot,
        uptime_ms: stamp.uptime_ms,
    };
    serde_json::to_writer(&mut *out, &line)?;
    out.push(b'\n');
    Ok(())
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

/// Whether a line is of an event with this name, which follows its time. Does not parse the line.
pub(super) fn is_event(line: &[u8], name: &str) -> bool {
    let rest = memchr::memchr(b',', line).map_or(line, |comma| &line[comma..]);
    let value = rest.strip_prefix(b",\"event\":\"");
    value.is_some_and(|value| value.starts_with(name.as_bytes()))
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

/// Passes each line to `visit`, oldest first. A run of damaged lines appears as one gap.
pub(super) fn read(
    mut source: impl BufRead,
    mut visit: impl FnMut(&Head<'_>, &[u8]),
) -> io::Result<()> {
    let start = source.fill_buf()?;
    check_header(start)?;
    if text_version(start).is_some() {
        source.skip_until(b'\n')?;
    }
    let mut line = Vec::new();
    let mut last_at = Moment::default();
    let mut is_damaged = false;
    loop {
        line.clear();
        if source
            .by_ref()
            .take(MAX_LINE)
            .read_until(b'\n', &mut line)?
            == 0
        {
            break;
        }
        let Ok(head) = serde_json::from_slice::<Head<'_>>(&line) else {
            is_damaged = true;
            continue;
        };
        if is_damaged {
            visit_damage(head.at_ms, &mut visit)?;
            is_damaged = false;
        }
        last_at = head.at_ms;
        visit(&head, line.trim_ascii_end());
    }
    if is_damaged {
        visit_damage(last_at, &mut visit)?;
    }
    Ok(())
}

fn visit_damage(at_ms: Moment, visit: &mut impl FnMut(&Head<'_>, &[u8])) -> io::Result<()> {
    let line = gap_line(at_ms, None, DAMAGED);
    visit(&serde_json::from_str(&line)?, line.trim_end().as_bytes());
    Ok(())
}

/// Length in bytes beyond which a line counts as damaged.
pub(super) const MAX_LINE: u64 = 1 << 20;
