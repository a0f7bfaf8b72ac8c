//! Quorum status of a node.

use libqdevice::base::NodeId;
use std::fmt;
use std::str::FromStr;

/// Quorum status from `votequorum_getinfo` and the notifications of votequorum.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct QuorumStatus {
    /// Ring id, as `corosync-quorumtool` prints it.
    pub ring: String,
    /// Members of the ring.
    pub members: Vec<NodeId>,
    /// Whether the ring is still forming: votequorum waits for the devices of its members.
    pub syncing: bool,
    /// Whether the last quorum notification said "quorate".
    ///
    /// While a ring forms, votequorum sends none, although [`Flag::Quorate`] may change.
    /// `quorum_getquorate` then returns the old value on a new connection, and blocks on an older
    /// one.
    pub notified: bool,
    /// Expected votes.
    pub expected: u32,
    /// Present votes.
    pub total: u32,
    /// Votes needed for quorum.
    pub quorum: u32,
    /// Bits of [`Flag`].
    pub flags: u32,
}

/// Flags of votequorum that the tests use. [C: votequorum.h]
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Flag {
    /// This node's partition has quorum.
    Quorate = 2,
    /// A device is registered.
    Registered = 64,
    /// The device is alive: it polls votequorum.
    Alive = 128,
    /// The device casts its vote.
    Cast = 256,
    /// Option `master_wins` is on: a partition with the device's vote wins, regardless of its size.
    MasterWins = 512,
}

const FLAGS: [(Flag, &str); 5] = [
    (Flag::Quorate, "quorate"),
    (Flag::Registered, "registered"),
    (Flag::Alive, "alive"),
    (Flag::Cast, "cast"),
    (Flag::MasterWins, "master-wins"),
];

impl QuorumStatus {
    /// Whether a flag is set.
    #[must_use]
    pub const fn has(&self, flag: Flag) -> bool {
        self.flags & flag as u32 != 0
    }

    /// Returns whether libquorum or votequorum tells an application "quorate", even if the ring is
    /// still forming.
    #[must_use]
    pub const fn claims_quorum(&self) -> bool {
        self.notified || self.has(Flag::Quorate)
    }

    /// Returns whether the node is quorate in a ring that has formed. Only then does corosync
    /// deliver messages.
    #[must_use]
    pub const fn in_service(&self) -> bool {
        self.has(Flag::Quorate) && !self.syncing
    }
}

/// Writes one line of `key=value` words.
impl fmt::Display for QuorumStatus {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let members: Vec<String> = self.members.iter().map(ToString::to_string).collect();
        let flags: Vec<&str> = FLAGS
            .iter()
            .filter(|(flag, _)| self.has(*flag))
            .map(|(_, name)| *name)
            .collect();
        write!(
            f,
            "ring={} members={} syncing={} notified={} expected={} total={} quorum={} flags={}",
            self.ring,
            members.join(","),
            self.syncing,
            self.notified,
            self.expected,
            self.total,
            self.quorum,
            flags.join(",")
        )
    }
}

impl FromStr for QuorumStatus {
    type Err = String;

    fn from_str(line: &str) -> Result<Self, String> {
        let mut quorum_status = Self::default();
        for word in line.split_whitespace() {
            let wrong = || format!("unknown word {word} in status {line}");
            let (key, value) = word.split_once('=').ok_or_else(wrong)?;
            let number = || value.parse().map_err(|_| wrong());
            match key {
                "ring" => value.clone_into(&mut quorum_status.ring),
                "members" => {
                    let ids: Result<_, _> = value
                        .split(',')
                        .filter(|id| !id.is_empty())
                        .map(|id| id.parse().map(NodeId))
                        .collect();
                    quorum_status.members = ids.map_err(|_| wrong())?;
                }
                "syncing" => quorum_status.syncing = value.parse().map_err(|_| wrong())?,
                "notified" => quorum_status.notified = value.parse().map_err(|_| wrong())?,
                "expected" => quorum_status.expected = number()?,
                "total" => quorum_status.total = number()?,
                "quorum" => quorum_status.quorum = number()?,
                "flags" => quorum_status.flags = read_flags(value).ok_or_else(wrong)?,
                _ => return Err(wrong()),
            }
        }
        Ok(quorum_status)
    }
}

fn read_flags(text: &str) -> Option<u32> {
    let mut bits = 0;
    for word in text.split(',').filter(|word| !word.is_empty()) {
        let (flag, _) = FLAGS.iter().find(|(_, name)| *name == word)?;
        bits |= *flag as u32;
    }
    Some(bits)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn quorum_status_round_trips() {
        let quorum_status = QuorumStatus {
            ring: "1.1c".into(),
            members: vec![NodeId(1), NodeId(3)],
            syncing: true,
            notified: true,
            expected: 3,
            total: 2,
            quorum: 2,
            flags: Flag::Quorate as u32 | Flag::Cast as u32,
        };
        let line = quorum_status.to_string();
        assert_eq!(
            line,
            "ring=1.1c members=1,3 syncing=true notified=true expected=3 total=2 quorum=2 flags=quorate,cast"
        );
        assert_eq!(line.parse(), Ok(quorum_status));
        let empty = QuorumStatus::default();
        assert_eq!(empty.to_string().parse(), Ok(empty));
    }

    #[test]
    fn syncing_node_is_not_in_service() {
        let mut quorum_status = QuorumStatus {
            flags: Flag::Quorate as u32,
            ..QuorumStatus::default()
        };
        assert!(quorum_status.in_service());
        quorum_status.syncing = true;
        assert!(!quorum_status.in_service());
    }

    #[test]
    fn rejects_unknown_words() {
        assert!("ring=1.1 colour=red".parse::<QuorumStatus>().is_err());
        assert!("flags=loud".parse::<QuorumStatus>().is_err());
    }
}
