use crate::report::ring;
use libqdevice::base::RingId;
use qdevice_corosync::Service;
use std::str::FromStr;

/// Cluster event, read from a line of stdin.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ClusterEvent {
    /// `ring 1/8 sees 1 2`: a new membership.
    Ring {
        /// Ring id.
        ring: RingId,
        /// Ids of the members.
        members: Vec<u32>,
    },
    /// `nodes 1 2 3`: the node list changes.
    Nodes(Vec<u32>),
    /// `set KEY VALUE`: a text key of corosync.conf changes.
    Set {
        /// Name of the key in cmap.
        key: String,
        /// New value.
        value: String,
    },
    /// `lose token`: corosync loses its token.
    ///
    /// votequorum delays messages about the device's vote until corosync has formed the next ring.
    LoseToken,
    /// `lose votequorum` or `lose cmap`: the connection to this service breaks.
    Lose(Service),
    /// `freeze`: corosync stops replying to polls.
    Freeze,
}

impl FromStr for ClusterEvent {
    type Err = String;

    fn from_str(line: &str) -> Result<Self, String> {
        let words: Vec<&str> = line.split_whitespace().collect();
        match &words[..] {
            ["ring", name, "sees", members @ ..] => Ok(Self::Ring {
                ring: ring(name)?,
                members: numbers(members)?,
            }),
            ["nodes", nodes @ ..] => Ok(Self::Nodes(numbers(nodes)?)),
            ["set", key, value @ ..] => Ok(Self::Set {
                key: (*key).to_owned(),
                value: value.join(" "),
            }),
            ["lose", "token"] => Ok(Self::LoseToken),
            ["lose", "votequorum"] => Ok(Self::Lose(Service::Votequorum)),
            ["lose", "cmap"] => Ok(Self::Lose(Service::Cmap)),
            ["freeze"] => Ok(Self::Freeze),
            _ => Err(format!("unknown command: {line}")),
        }
    }
}

fn numbers(words: &[&str]) -> Result<Vec<u32>, String> {
    words.iter().map(|word| number(word)).collect()
}

fn number(word: &str) -> Result<u32, String> {
    word.parse().map_err(|_| format!("not a number: {word}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_every_kind_of_line() {
        let ring = RingId::new(1, 8);
        assert_eq!(
            "ring 1/8 sees 1 2".parse(),
            Ok(ClusterEvent::Ring {
                ring,
                members: vec![1, 2]
            })
        );
        assert_eq!("lose cmap".parse(), Ok(ClusterEvent::Lose(Service::Cmap)));
        assert_eq!(
            "ring 1 sees 2".parse::<ClusterEvent>().unwrap_err(),
            "not a ring (NODE/SEQ): 1"
        );
        assert!("rings 1/8".parse::<ClusterEvent>().is_err());
    }
}
