//! State of one heuristics run.

use libqdevice::base::{Heuristics, Time};
use libqdevice::client::RunReport;
use libqdevice::report::CommandResult;
use std::collections::BTreeMap;

/// A heuristics run that has not finished.
#[derive(Debug)]
pub(super) struct Run {
    pub(super) number: u32,
    pub(super) deadline: Time,
    began: Time,
    /// Results by command name; `None` until the command has exited.
    commands: BTreeMap<String, Option<CommandResult>>,
}

impl Run {
    pub(super) fn new(
        number: u32,
        began: Time,
        deadline: Time,
        names: impl Iterator<Item = String>,
    ) -> Self {
        Self {
            number,
            deadline,
            began,
            commands: names.map(|name| (name, None)).collect(),
        }
    }

    /// Adds the result of a command. Returns the result of the run as soon as it is certain.
    ///
    /// The run fails as soon as one command fails. If a command only finds the node passive, the
    /// result is undefined. The server ranks that between pass and fail.
    pub(super) fn add(&mut self, command: CommandResult) -> Option<Heuristics> {
        let has_failed = !command.pass && !command.is_passive();
        self.commands.insert(command.name.clone(), Some(command));
        if has_failed {
            return Some(Heuristics::Fail);
        }
        let mut result = Heuristics::Pass;
        for command in self.commands.values() {
            if !command.as_ref()?.pass {
                result = Heuristics::Undefined;
            }
        }
        Some(result)
    }

    pub(super) fn finish(self, at: Time, result: Heuristics) -> RunReport {
        let unfinished = |name| CommandResult {
            name,
            took_ms: at.since(self.began),
            ..CommandResult::default()
        };
        let commands = self.commands.into_iter();
        RunReport {
            run: self.number,
            at,
            result,
            commands: commands
                .map(|(name, result)| result.unwrap_or_else(|| unfinished(name)))
                .collect(),
        }
    }
}
