//! Text of `--help`, generated from the declared options.

use super::options::{flag, word};
use clap::{Arg, Command};
use std::fmt::Write as _;
use std::io::Write as _;
use std::process::ExitCode;

/// The options `-h`, `--help` and `--version`.
pub fn help_options() -> [Arg; 3] {
    [
        flag("h", "Show the short usage text"),
        word("help", "Show this help"),
        word("version", "Show the version"),
    ]
}

/// Returns the line that `--version` prints.
pub fn version(program: &str) -> String {
    format!("{program} {}\n", env!("CARGO_PKG_VERSION"))
}

/// Prints the line of `--version`.
pub fn show_version(program: &Command) -> ExitCode {
    // A reader like `head` may have closed the pipe.
    let _ = std::io::stdout().write_all(version(program.get_name()).as_bytes());
    ExitCode::SUCCESS
}

/// Prints the text of `--help`.
pub fn show_help(program: &Command) -> ExitCode {
    // A reader like `head` may have closed the pipe.
    let _ = std::io::stdout().write_all(help(program).as_bytes());
    ExitCode::SUCCESS
}

/// Returns the text of `--help`: purpose, options by heading, examples, manual page.
pub fn help(program: &Command) -> String {
    let options = || program.get_arguments().filter(|arg| !arg.is_hide_set());
    let width = options()
        .map(|option| usage(option).len())
        .max()
        .unwrap_or(0);
    let mut text = program
        .get_about()
        .map(ToString::to_string)
        .unwrap_or_default()
        + "\n";
    let mut heading = None;
    for option in options() {
        if heading != Some(option.get_help_heading()) {
            heading = Some(option.get_help_heading());
            let title = option.get_help_heading().unwrap_or("Options");
            let _ = write!(text, "\n{title}:\n");
        }
        let usage = usage(option);
        let help = option
            .get_help()
            .map(ToString::to_string)
            .unwrap_or_default();
        let _ = writeln!(text, "  {usage:width$}  {help}");
    }
    if let Some(examples) = program.get_after_help() {
        text += "\nExamples:\n";
        for line in examples.to_string().lines() {
            text.extend(["  ", line, "\n"]);
        }
    }
    let _ = writeln!(text, "\nManual page: {}(8)", program.get_name());
    text
}

/// Returns the line that mentions `--help`, for the end of the short usage text.
pub fn help_hint(program: &str) -> String {
    format!("Try '{program} --help' for more information.\n")
}

/// Formats an option as it is typed, with its value: `-p <path>`.
fn usage(option: &Arg) -> String {
    let name = match (option.get_short(), option.get_long()) {
        (Some(letter), _) => format!("-{letter}"),
        (None, long) => format!("--{}", long.unwrap_or_default()),
    };
    match option.get_value_names() {
        Some([value, ..]) => format!("{name} <{value}>"),
        _ => name,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::options::{program, valued};

    #[test]
    fn help_groups_options_by_heading() {
        let program = program("prog", "Does things.")
            .next_help_heading("Network")
            .arg(valued("p", "port", "TCP port"))
            .next_help_heading("Other")
            .args(help_options())
            .after_help("# Use port 1\nprog -p 1");
        let expected = "Does things.\n\n\
            Network:\n  -p <port>  TCP port\n\n\
            Other:\n  -h         Show the short usage text\n  --help     Show this help\n  --version  Show the version\n\n\
            Examples:\n  # Use port 1\n  prog -p 1\n\n\
            Manual page: prog(8)\n";
        assert_eq!(help(&program), expected);
    }
}
