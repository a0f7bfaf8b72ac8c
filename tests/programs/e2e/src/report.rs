//! Reports of a simulated corosync. Each report is one line of output, such as
//! `12345678 cast for 1/8`.

use libqdevice::base::RingId;
use std::fmt;
use std::str::FromStr;

/// Event that the simulated corosync of a node reports.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Report {
    /// Time on the monotonic clock in microseconds. All processes of the machine share this clock.
    pub micros: u64,
    /// Kind of the event.
    pub kind: ReportKind,
}

/// Kinds of events.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ReportKind {
    /// The device is registered.
    Registered,
    /// The membership has changed. votequorum waits for a poll of the device.
    Forming(RingId),
    /// The device polled and casts its vote.
    CastFor(RingId),
    /// The device polled and does not cast its vote.
    CastAgainst(RingId),
    /// A poll was rejected because it named an earlier ring.
    Rejected(RingId),
    /// The partition is quorate.
    Quorate(RingId),
    /// The partition is inquorate.
    Blocked(RingId),
    /// corosync no longer replies to polls.
    Frozen,
    /// The device has a new line about its vote.
    TextAttached,
    /// The device has no line about its vote.
    TextRemoved,
    /// The device has unregistered.
    Unregistered,
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} ", self.micros)?;
        let ring = |ring: RingId| format!("{}/{}", ring.node, ring.seq);
        match self.kind {
            ReportKind::Registered => write!(f, "registered"),
            ReportKind::Forming(at) => write!(f, "forming {}", ring(at)),
            ReportKind::CastFor(at) => write!(f, "cast for {}", ring(at)),
            ReportKind::CastAgainst(at) => write!(f, "cast against {}", ring(at)),
            ReportKind::Rejected(at) => write!(f, "refused {}", ring(at)),
            ReportKind::Quorate(at) => write!(f, "quorate {}", ring(at)),
            ReportKind::Blocked(at) => write!(f, "blocked {}", ring(at)),
            ReportKind::Frozen => write!(f, "frozen"),
            ReportKind::TextAttached => write!(f, "text attached"),
            ReportKind::TextRemoved => write!(f, "text removed"),
            ReportKind::Unregistered => write!(f, "left"),
        }
    }
}

impl FromStr for Report {
    type Err = String;

    fn from_str(line: &str) -> Result<Self, String> {
        let words: Vec<&str> = line.split_whitespace().collect();
        let kind = match words[..] {
            [_, "registered"] => ReportKind::Registered,
            [_, "forming", at] => ReportKind::Forming(ring(at)?),
            [_, "cast", "for", at] => ReportKind::CastFor(ring(at)?),
            [_, "cast", "against", at] => ReportKind::CastAgainst(ring(at)?),
            [_, "refused", at] => ReportKind::Rejected(ring(at)?),
            [_, "quorate", at] => ReportKind::Quorate(ring(at)?),
            [_, "blocked", at] => ReportKind::Blocked(ring(at)?),
            [_, "frozen"] => ReportKind::Frozen,
            [_, "text", "attached"] => ReportKind::TextAttached,
            [_, "text", "removed"] => ReportKind::TextRemoved,
            [_, "left"] => ReportKind::Unregistered,
            _ => return Err(format!("not a report: {line}")),
        };
        let micros = words[0]
            .parse()
            .map_err(|_| format!("invalid time: {line}"))?;
        Ok(Self { micros, kind })
    }
}

/// Parses `NODE/SEQ`, both decimal.
pub fn ring(word: &str) -> Result<RingId, String> {
    let read = || {
        let (node, seq) = word.split_once('/')?;
        Some(RingId::new(node.parse().ok()?, seq.parse().ok()?))
    };
    read().ok_or_else(|| format!("not a ring (NODE/SEQ): {word}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn printed_report_can_be_parsed() {
        let ring = RingId::new(2, 12);
        for kind in [
            ReportKind::Registered,
            ReportKind::Forming(ring),
            ReportKind::CastFor(ring),
            ReportKind::CastAgainst(ring),
            ReportKind::Rejected(ring),
            ReportKind::Quorate(ring),
            ReportKind::Blocked(ring),
            ReportKind::Frozen,
            ReportKind::TextAttached,
            ReportKind::TextRemoved,
            ReportKind::Unregistered,
        ] {
            let report = Report { micros: 7, kind };
            assert_eq!(report.to_string().parse(), Ok(report));
        }
    }
}
