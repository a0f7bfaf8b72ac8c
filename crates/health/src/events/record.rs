use super::Event;
use serde::{Deserialize, Serialize};

/// Version of the JSON format of [`Record`]. It stays the same when fields are added.
pub const SCHEMA: u32 = 1;

/// An event with its sequence number and time.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Record {
    /// Version of the JSON format: [`SCHEMA`].
    pub schema: u32,
    /// Daemon that reports the event.
    pub source: Source,
    /// Sequence number. Starts at 1 when the daemon starts. A gap shows missed events.
    pub sequence: u64,
    /// Time of the event in milliseconds since 1970, UTC.
    pub at_ms: u64,
    /// The event.
    #[serde(flatten)]
    pub event: Event,
}

/// Daemon that reports an event.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "lowercase")]
pub enum Source {
    /// `corosync-qnetd`.
    Qnetd,
    /// `corosync-qdevice`.
    Qdevice,
}

impl Record {
    /// Creates the record of an event.
    pub const fn new(source: Source, sequence: u64, at_ms: u64, event: Event) -> Self {
        Self {
            schema: SCHEMA,
            source,
            sequence,
            at_ms,
            event,
        }
    }

    /// Returns the record as one line of JSON, without a line feed.
    #[expect(clippy::missing_panics_doc, reason = "cannot panic")]
    pub fn json(&self) -> String {
        serde_json::to_string(self).expect("records consist of texts, numbers and lists")
    }
}

impl Source {
    /// Returns the name used in JSON.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Qnetd => "qnetd",
            Self::Qdevice => "qdevice",
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::EventKind;
    use super::*;
    use libqdevice::base::{Change, NodeId, RingId};

    #[test]
    fn record_json_format_is_stable() {
        let kind = EventKind::VoteChanged {
            ring: RingId::new(1, 8),
            winners: vec![NodeId(1)],
        };
        let event = Event {
            cluster: Some("K\n\u{f6}".into()),
            node: Some(NodeId(2)),
            change: Some(Change {
                old: "ack",
                new: "nack",
            }),
            reason: Some("tie-breaker"),
            ..kind.into()
        };
        assert_eq!(
            Record::new(Source::Qnetd, 7, 1_700_000_000_123, event).json(),
            "{\"schema\":1,\"source\":\"qnetd\",\"sequence\":7,\"at_ms\":1700000000123,\
             \"event\":\"vote-changed\",\"ring\":{\"node\":1,\"seq\":8},\"winners\":[1],\
             \"cluster\":\"K\\\\n\u{f6}\",\"node\":2,\"old\":\"ack\",\"new\":\"nack\",\
             \"reason\":\"tie-breaker\"}"
        );
    }
}
