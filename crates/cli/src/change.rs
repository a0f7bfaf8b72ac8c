//! The frame of every command that changes something: `--dry-run`, `--yes`, `--json`, and the list
//! of what it did.
//!
//! ```no_run
//! # use qdevice_cli::{change::{self, ChangeOptions}, cli::Context, tool::Exit};
//! fn run(context: &Context, options: ChangeOptions) -> Exit {
//!     change::run(context, "remove", options, |change| {
//!         change.confirm("Without the arbiter, the loss of one node stops this cluster.")?;
//!         change.step("Delete /etc/example", || Ok(std::fs::remove_file("/etc/example")?))?;
//!         change.note("Run this command on the other nodes too.");
//!         Ok(())
//!     })
//! }
//! ```

use crate::cli::Context;
use crate::tool::{Exit, print, print_json};
use anyhow::Context as _;
use libqdevice::report::Heading;
use qdevice_system::answer::Failed;
use qdevice_system::problem::Problem;
use qdevice_system::{Format, clock};
use serde::Serialize;
use serde_json::{Map, Value};
use std::io::{self, IsTerminal as _, Write as _};

/// Options of every command that changes something.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, clap::Args)]
pub struct ChangeOptions {
    /// Show what the command would do without changing anything
    #[arg(long)]
    pub dry_run: bool,
    /// Do not ask for confirmation before a dangerous step
    #[arg(short, long)]
    pub yes: bool,
}

/// A running command. As text, its steps and notes appear at once. With `--json`, they appear in
/// one report at the end.
#[derive(Debug)]
pub struct Change {
    options: ChangeOptions,
    format: Format,
    steps: Vec<String>,
    notes: Vec<String>,
    details: Map<String, Value>,
    /// Whether [`Self::deliver`] was called.
    must_print: bool,
}

/// The administrator has not agreed to a dangerous step.
#[derive(Debug, thiserror::Error)]
pub enum NotConfirmed {
    #[error("{0}")]
    NoTerminal(Problem),
    #[error("Cancelled")]
    Declined,
}

impl Change {
    pub const fn is_dry_run(&self) -> bool {
        self.options.dry_run
    }

    /// Whether [`Self::confirm`] waits for an answer, during which the system may change.
    pub const fn asks(&self) -> bool {
        !self.options.yes && !self.options.dry_run
    }

    /// Whether somebody can answer a question.
    pub fn has_terminal() -> bool {
        io::stdin().is_terminal() && io::stderr().is_terminal()
    }

    /// Describes a danger in whole sentences, and asks whether to continue. Call it before the
    /// first step.
    ///
    /// Does not ask with `--yes` or `--dry-run`. Fails if there is no terminal to ask on.
    pub fn confirm(&mut self, danger: &str) -> anyhow::Result<()> {
        if !self.asks() {
            self.note(danger);
            return Ok(());
        }
        if !Self::has_terminal() {
            let reason = format!("{danger}\nThis step requires confirmation");
            let fix = "run the command on a terminal, or add --yes";
            return Err(NotConfirmed::NoTerminal(Problem::by_hand(reason, fix)).into());
        }
        write!(io::stderr(), "{danger}\nContinue? [y/N] ")?;
        let mut answer = String::new();
        io::stdin().read_line(&mut answer)?;
        match answer.trim().to_lowercase().as_str() {
            "y" | "yes" => Ok(()),
            _ => Err(NotConfirmed::Declined.into()),
        }
    }

    /// Like [`Self::confirm`], but stops no script: without a terminal, the danger is only a note.
    pub fn warn(&mut self, danger: &str) -> anyhow::Result<()> {
        if Self::has_terminal() {
            return self.confirm(danger);
        }
        self.note(danger);
        Ok(())
    }

    /// Performs one change and reports it. With `--dry-run`, only reports it and returns `None`.
    ///
    /// `action` is an imperative without a full stop, such as "Restart corosync-qdevice".
    pub fn step<T>(
        &mut self,
        action: &str,
        perform: impl FnOnce() -> anyhow::Result<T>,
    ) -> anyhow::Result<Option<T>> {
        let (mark, result) = if self.options.dry_run {
            ("would", None)
        } else {
            let failed = || format!("The step \"{action}\" failed");
            ("done", Some(perform().with_context(failed)?))
        };
        self.show(&format!("{mark:<7}{action}"));
        self.steps.push(action.to_owned());
        Ok(result)
    }

    /// Reports a result, or what the administrator has to do next, in whole sentences.
    pub fn note(&mut self, text: &str) {
        self.show(text);
        self.notes.push(text.to_owned());
    }

    /// Like [`Self::note`], but fails if the line cannot be printed, because the command is useless
    /// without it.
    pub fn deliver(&mut self, line: &str) -> anyhow::Result<()> {
        if self.format == Format::Text {
            print_result(line)?;
        }
        self.must_print = true;
        self.notes.push(line.to_owned());
        Ok(())
    }

    /// Says on a terminal what the command is waiting for. The report leaves it out.
    pub fn wait_for(&self, what: &str) {
        if self.format == Format::Text && io::stderr().is_terminal() {
            // As in `show`.
            let _ = writeln!(io::stderr(), "{:<7}{what}", "wait");
        }
    }

    /// Adds a value for programs to the object `details` of the JSON report. The text does not show
    /// it.
    pub fn detail(&mut self, name: &str, value: impl Into<Value>) {
        self.details.insert(name.to_owned(), value.into());
    }

    fn show(&self, line: &str) {
        if self.format == Format::Text {
            // The change must not stop halfway because nobody reads its output.
            let _ = print(&format!("{line}\n"));
        }
    }
}

/// Runs a command that changes something, and reports its result. `command` is its name, such as
/// "arbiters set".
pub fn run(
    context: &Context,
    command: &str,
    options: ChangeOptions,
    body: impl FnOnce(&mut Change) -> anyhow::Result<()>,
) -> Exit {
    let mut change = Change {
        options,
        format: context.format,
        steps: Vec::new(),
        notes: Vec::new(),
        details: Map::new(),
        must_print: false,
    };
    let mut result = body(&mut change);
    if result.is_ok() && options.dry_run {
        change.show("This was a dry run. Nothing was changed.");
    }
    if context.format == Format::Json {
        let report = Report {
            heading: clock::heading("change"),
            command,
            dry_run: options.dry_run,
            succeeded: result.is_ok(),
            error: result.as_ref().err().map(message),
            steps: &change.steps,
            notes: &change.notes,
            details: &change.details,
        };
        if result.is_ok() && change.must_print {
            result = serde_json::to_string(&report)
                .map_err(Into::into)
                .and_then(|line| print_result(&line));
        } else {
            let printed = print_json(&report);
            if result.is_ok() {
                return printed;
            }
        }
    }
    let Err(error) = result else {
        return Exit::Done;
    };
    if let Some(fault @ Failed::Connect(_)) = error.downcast_ref() {
        return context.tool.failed(fault);
    }
    context.tool.complain(&message(&error));
    if error.is::<NotConfirmed>() {
        Exit::Usage
    } else {
        Exit::Refused
    }
}

/// Prints a line. Unlike [`print()`], also fails if the reader has closed the pipe.
fn print_result(line: &str) -> anyhow::Result<()> {
    writeln!(io::stdout(), "{line}").context("Cannot print the result")
}

/// Formats an error with its causes.
fn message(error: &anyhow::Error) -> String {
    format!("{error:#}").trim_end().to_owned()
}

/// Output with `--json`.
#[derive(Serialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub(crate) struct Report<'a> {
    #[serde(flatten)]
    heading: Heading,
    command: &'a str,
    dry_run: bool,
    succeeded: bool,
    error: Option<String>,
    /// Changes that were made, also if a later one failed. With `dry_run`, those that would be
    /// made.
    steps: &'a [String],
    notes: &'a [String],
    details: &'a Map<String, Value>,
}
