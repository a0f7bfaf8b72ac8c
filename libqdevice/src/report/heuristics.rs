//! Reports on the heuristics of a node.

use super::{Heading, Moment};
use crate::base::Heuristics;
use crate::base::words::words;
use serde::{Deserialize, Serialize};

/// Heuristics of the node.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct HeuristicsReport {
    /// When heuristics run.
    pub mode: HeuristicsMode,
    /// Latest result, which the server uses for its decisions.
    pub latest: Heuristics,
    /// Result of the last periodic run.
    pub regular: Heuristics,
    /// Result of the last run for a new membership.
    pub membership: Heuristics,
    /// Result of the last run for a new connection to the server.
    pub connect: Heuristics,
    /// Time limit of a run for a new membership.
    pub sync_timeout_ms: u64,
}

words! {
    /// When heuristics run: `quorum.device.heuristics.mode`.
    ///
    /// The text: output of `corosync-qdevice-tool`. [C: qdevice-heuristics-mode.c]
    #[derive(Default)]
    pub enum HeuristicsMode {
        /// Heuristics never run.
        #[default]
        Off = "off", "Disabled";
        /// Heuristics run for every new membership and every new connection to the server.
        Sync = "sync", "Enabled only on sync";
        /// Heuristics run periodically, for every new membership and for every new connection to
        /// the server.
        On = "on", "Enabled";
    }
}

impl HeuristicsMode {
    /// Returns the name in the status text.
    pub const fn as_str(self) -> &'static str {
        self.texts()[0]
    }
}

/// Output of `corosync-qdevice-tool heuristics --json`: results of the last run of the heuristics
/// commands.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct HeuristicsRun {
    #[serde(flatten)]
    pub heading: Heading,
    /// Number of the run; `null` before the first run.
    pub run: Option<u32>,
    pub ended_at_ms: Option<Moment>,
    /// Combined result of all commands.
    pub result: Heuristics,
    /// Commands, ordered by name.
    pub commands: Vec<CommandResult>,
}

/// Result of one command.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct CommandResult {
    /// Name in the configuration, without `exec_`.
    pub name: String,
    pub pass: bool,
    pub end: CommandEnd,
    /// Exit status, if the command exited.
    pub status: Option<i32>,
    pub signal: Option<i32>,
    /// Why the command could not be started.
    pub error: Option<String>,
    /// Time from the start of the command to its end, or to the end of the run if that was earlier.
    pub took_ms: u64,
    /// Last lines that the command wrote to stderr.
    pub stderr: Vec<String>,
}

impl CommandResult {
    /// Whether the command reports a healthy node that does not run the service.
    ///
    /// It does so with exit status 1 and a fixed last line on stderr. The C program counts this as
    /// a failure.
    pub fn is_passive(&self) -> bool {
        let last_line = self.stderr.last().map(String::as_str);
        self.status == Some(1) && last_line == Some("corosync-qdevice: passive node")
    }

    /// Describes how the command ended.
    pub fn outcome(&self) -> String {
        match self.end {
            CommandEnd::Exited => {
                format!("finished with status {}", self.status.unwrap_or_default())
            }
            CommandEnd::Killed => format!("killed by signal {}", self.signal.unwrap_or_default()),
            CommandEnd::NotStarted => {
                format!("not started: {}", self.error.as_deref().unwrap_or_default())
            }
            CommandEnd::Unfinished | CommandEnd::Unknown => {
                "not finished when the run ended".to_owned()
            }
        }
    }
}

words! {
    /// How a command ended.
    #[derive(Default)]
    pub enum CommandEnd {
        /// It has exited with a status.
        Exited = "exited";
        /// A signal has ended it.
        Killed = "killed";
        /// It could not be started.
        NotStarted = "not-started";
        /// Still running when the heuristics run ended: it timed out, or another command failed.
        #[default]
        Unfinished = "unfinished";
        _ => Unknown;
    }
}
