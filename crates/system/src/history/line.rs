//! Format of the history: the line `version 1`, followed by one JSON object for each event.
//!
//! An object has the fields of the event, its time and its sentence. Storing the sentence lets any
//! release show the events of any other.

use libqdevice::base::{Protection, check_version, text_version};
use libqdevice::report::Moment;
use qdevice_health::events::Event;
use serde::{Deserialize, Serialize, Serializer};
use std::borrow::Cow;
use std::io::{self, BufRead, Read as _};

pub(super) const HEADER: &[u8] = b"version 1\n";

/// Name of the event that marks a gap.
pub const MISSED: &str = "events-missed";

/// The fields by which lines are selected.
#[derive(Debug, Deserialize)]
pub struct Head<'a> {
    pub at_ms: Moment,
    pub event: &'a str,
    /// Name of the cluster, escaped as in the log.
    #[serde(borrow)]
    pub cluster: Option<Cow<'a, str>>,
    /// Only in `node-connected`.
    pub protection: Option<Protection>,
}

/// Appends the line of an event to `out`.
pub(super) fn write_event(out: &mut Vec<u8>, at_ms: Moment, event: &Event) -> io::Result<()> {
    #[derive(Serialize)]
    struct Line<'a> {
        at_ms: Moment,
        #[serde(flatten)]
        event: &'a Event,
        #[serde(serialize_with = "serialize_sentence")]
        sentence: &'a Event,
    }
    let line = Line {
        at_ms,
        event,
        sentence: event,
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
    let line = serde_json::json!({
        "at_ms": at_ms,
        "event": MISSED,
        "cluster": cluster,
        "sentence": sentence,
    });
    format!("{line}\n")
}

/// Fails if a later release has written the file that begins with `start`.
pub(super) fn check_header(start: &[u8]) -> io::Result<()> {
    check_version(text_version(start), &[1]).map_err(io::Error::other)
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
    let sentence = "Events may be missing here, because this part of the file is damaged";
    let line = gap_line(at_ms, None, sentence);
    visit(&serde_json::from_str(&line)?, line.trim_end().as_bytes());
    Ok(())
}

/// Length in bytes beyond which a line counts as damaged.
const MAX_LINE: u64 = 1 << 20;
