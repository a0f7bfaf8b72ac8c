use super::Frame;
use std::fmt;
use std::str::FromStr;

/// Name of a connection: `A1` for node 1 of cluster A, or any other word.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Slot(String);

impl Slot {
    /// Creates a connection name from a single word.
    #[must_use]
    pub fn new(name: impl Into<String>) -> Self {
        Self(name.into())
    }
}

impl fmt::Display for Slot {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

/// Step that runs on both servers.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Step {
    /// Opens a connection.
    Connect(Slot),
    /// Sends messages, split into segments at the offsets in `cuts`.
    Send {
        /// Connection.
        from: Slot,
        /// Messages in order.
        frames: Vec<Frame>,
        /// Byte offsets at which a new segment starts.
        cuts: Vec<usize>,
    },
    /// Confirms a vote on both servers. Its sequence number can differ between the servers.
    Confirm(Slot, Which),
    /// Closes a connection.
    End(Slot, Ending),
    /// Sends a command to the local socket.
    Ask(String),
    /// Confirms all votes, then checks the votes of all clusters.
    Settle,
}

/// Selects one of the unconfirmed votes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Which {
    /// The vote that was received first.
    Oldest,
    /// The vote that was received last. All earlier votes stay unconfirmed.
    Newest,
}

/// Way to close a connection.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Ending {
    /// The client closes its sending side.
    Closed,
    /// The client closes its sending side in the middle of a message.
    Cut,
    /// The client resets the connection.
    Reset,
}

impl Step {
    /// Returns a step that sends one message.
    #[must_use]
    pub fn send(from: &Slot, frame: Frame) -> Self {
        Self::Send {
            from: from.clone(),
            frames: vec![frame],
            cuts: Vec::new(),
        }
    }

    /// Returns the connection that the step uses. `None` if the step does not belong to a single
    /// connection.
    #[must_use]
    pub const fn slot(&self) -> Option<&Slot> {
        match self {
            Self::Connect(slot)
            | Self::Send { from: slot, .. }
            | Self::Confirm(slot, _)
            | Self::End(slot, _) => Some(slot),
            Self::Ask(_) | Self::Settle => None,
        }
    }
}

impl fmt::Display for Step {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Connect(slot) => write!(f, "connect {slot}"),
            Self::Send { from, frames, cuts } => {
                write!(f, "{from}:")?;
                if !cuts.is_empty() {
                    let cuts: Vec<String> = cuts.iter().map(ToString::to_string).collect();
                    write!(f, " [{}]", cuts.join(","))?;
                }
                for (index, frame) in frames.iter().enumerate() {
                    let bar = if index == 0 { "" } else { " |" };
                    write!(f, "{bar} {frame}")?;
                }
                Ok(())
            }
            Self::Confirm(slot, Which::Oldest) => write!(f, "confirm {slot}"),
            Self::Confirm(slot, Which::Newest) => write!(f, "confirm-newest {slot}"),
            Self::End(slot, Ending::Closed) => write!(f, "close {slot}"),
            Self::End(slot, Ending::Cut) => write!(f, "cut {slot}"),
            Self::End(slot, Ending::Reset) => write!(f, "reset {slot}"),
            Self::Ask(line) => write!(f, "ask {line}"),
            Self::Settle => f.write_str("settle"),
        }
    }
}

impl FromStr for Step {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let text = text.trim();
        if text == "settle" {
            return Ok(Self::Settle);
        }
        let (word, rest) = text.split_once(' ').ok_or("a step needs two words")?;
        let slot = || Slot::new(rest);
        Ok(match word {
            "connect" => Self::Connect(slot()),
            "confirm" => Self::Confirm(slot(), Which::Oldest),
            "confirm-newest" => Self::Confirm(slot(), Which::Newest),
            "close" => Self::End(slot(), Ending::Closed),
            "cut" => Self::End(slot(), Ending::Cut),
            "reset" => Self::End(slot(), Ending::Reset),
            "ask" => Self::Ask(rest.to_owned()),
            _ => {
                let from = word
                    .strip_suffix(':')
                    .ok_or_else(|| format!("unknown step '{word}'"))?;
                read_send(Slot::new(from), rest)?
            }
        })
    }
}

fn read_send(from: Slot, text: &str) -> Result<Step, String> {
    let (cuts, text) = match text.strip_prefix('[').and_then(|rest| rest.split_once(']')) {
        Some((cuts, rest)) => {
            let cuts = cuts.split(',').map(str::parse).collect::<Result<_, _>>();
            (cuts.map_err(|e| format!("invalid offsets: {e}"))?, rest)
        }
        None => (Vec::new(), text),
    };
    let frames = text.split('|').map(str::parse).collect::<Result<_, _>>()?;
    Ok(Step::Send { from, frames, cuts })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn step_text_roundtrip() {
        for text in [
            "connect A1",
            "A1: preinit seq=1 cluster=A",
            "A1: [3,9] echo seq=1 | echo seq=2",
            "confirm A1",
            "confirm-newest A1",
            "close A1",
            "cut A1",
            "reset A1",
            "ask list verbose",
            "settle",
        ] {
            let step: Step = text.parse().unwrap();
            assert_eq!(step.to_string(), text);
        }
    }
}
