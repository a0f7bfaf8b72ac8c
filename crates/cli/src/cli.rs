//! The front end of both tools: turns a command line into a typed command.
//!
//! clap parses subcommands. [`command_line`] parses a command line that
//! starts with an option instead, such as `-s` of the C tools.

use crate::command_line::{self, Invocation, Operation};
use crate::tool::{Exit, Tool};
use clap::builder::styling::{AnsiColor, Styles};
use clap::error::{ContextKind, ContextValue};
use clap::{Arg, ArgAction, ArgMatches, Args, FromArgMatches as _, Subcommand, ValueHint};
use qdevice_system::Format;
use qdevice_system::answer::Source;
use qdevice_system::options::BadOption;
use std::ffi::OsString;
use std::io::{self, IsTerminal as _};
use std::ops::ControlFlow;
use std::os::unix::ffi::OsStrExt as _;
use std::path::PathBuf;
use std::process::ExitCode;

/// The subcommands of a tool.
pub trait Commands: Subcommand + Sized {
    const TOOL: Tool;
    /// First line of `--help`.
    const ABOUT: &str;
    /// Commands for the end of `--help`, each below a comment.
    const EXAMPLES: &str;

    /// Returns the command that runs on a terminal without arguments.
    fn status() -> Self;

    /// Returns the options that work without a subcommand.
    fn options() -> clap::Command;

    /// Returns the command that performs an operation of these options.
    fn of_options(operation: Operation) -> Self;
}

/// Settings that apply to every command.
#[derive(Debug, Clone)]
pub struct Context {
    pub tool: Tool,
    /// Local socket of the daemon.
    pub socket: PathBuf,
    pub format: Format,
}

impl Context {
    pub fn daemon(&self) -> Source<'_> {
        Source::at(&self.socket)
    }
}

#[derive(Debug, Args)]
struct GlobalOptions {
    /// Print JSON
    #[arg(long, global = true, display_order = 900)]
    json: bool,
    /// Path to the daemon's local socket
    #[arg(short = 'p', long, global = true, value_name = "PATH", value_hint = ValueHint::FilePath, display_order = 901)]
    socket: Option<PathBuf>,
}

/// Parses the command line and executes its command. `args` starts with the program name.
pub fn run<C: Commands>(
    usual_socket: &str,
    args: impl IntoIterator<Item = OsString>,
    execute: impl FnOnce(C, &Context) -> Exit,
) -> ExitCode {
    let exit = match parse(usual_socket, args.into_iter().collect()) {
        ControlFlow::Continue((command, context)) => execute(command, &context),
        ControlFlow::Break(exit) => exit,
    };
    C::TOOL.code(exit)
}

/// Returns the declaration of a tool, from which `--help`, the manual page and the completions
/// follow.
pub fn declaration<C: Commands>() -> clap::Command {
    let name = C::TOOL.name;
    let examples: Vec<String> = C::EXAMPLES
        .lines()
        .map(|line| format!("  {line}"))
        .collect();
    let heading = STYLES.get_header();
    let examples = examples.join("\n");
    let help = Arg::new("help").long("help").action(ArgAction::Help);
    let version = Arg::new("version")
        .long("version")
        .action(ArgAction::Version);
    C::augment_subcommands(GlobalOptions::augment_args(clap::Command::new(name)))
        .bin_name(name)
        .about(C::ABOUT)
        .long_about(None)
        .version(env!("CARGO_PKG_VERSION"))
        .styles(STYLES)
        .disable_help_flag(true)
        .disable_version_flag(true)
        .arg(
            help.short('h')
                .help("Show this help")
                .global(true)
                .display_order(902),
        )
        .arg(version.help("Show the version").display_order(903))
        .after_help(format!(
            "{heading}Examples:{heading:#}\n\
             {examples}\n\n\
             The options of the C version work as before:\n  {name} {}\n\n\
             Manual page: {name}(8)",
            C::TOOL.usage
        ))
}

const STYLES: Styles = Styles::styled()
    .literal(AnsiColor::Cyan.on_default().bold())
    .placeholder(AnsiColor::Cyan.on_default());

/// A command to execute, or the result of a command line that only prints help or an error.
type Parsed<C> = ControlFlow<Exit, (C, Context)>;

fn parse<C: Commands>(usual_socket: &str, args: Vec<OsString>) -> Parsed<C> {
    let has_subcommand = match after_global_options(&args) {
        None => io::stdout().is_terminal(),
        Some(word) => word.as_bytes().first().is_some_and(u8::is_ascii_alphabetic),
    };
    if has_subcommand {
        return parse_subcommand(usual_socket, &args);
    }
    let tool = C::TOOL;
    let show = |option: &str| parse_subcommand(usual_socket, &[tool.name.into(), option.into()]);
    match command_line::parse(&C::options(), args.clone()) {
        Ok(Invocation::Usage) => ControlFlow::Break(tool.show_usage()),
        Ok(Invocation::Help) => show("--help"),
        Ok(Invocation::Version) => show("--version"),
        Ok(Invocation::Run {
            operation,
            socket,
            ignored,
        }) => {
            if let Some(argument) = ignored {
                tool.complain(&format_args!("Warning: {argument}. Ignoring it"));
            }
            let context = Context {
                tool,
                socket: socket.unwrap_or_else(|| usual_socket.into()),
                format: match operation {
                    Operation::StatusAsJson | Operation::ListAsJson(_) => Format::Json,
                    Operation::Text(_) | Operation::Metrics(_) => Format::Text,
                },
            };
            ControlFlow::Continue((C::of_options(operation), context))
        }
        Err(error) => {
            tool.complain(&error);
            if error == BadOption::Unknown('-').into() {
                suggest_command::<C>(&args);
            }
            ControlFlow::Break(tool.show_usage())
        }
    }
}

/// Returns the first argument that is not a global option or its value.
fn after_global_options(args: &[OsString]) -> Option<&OsString> {
    let mut args = args.iter().skip(1);
    loop {
        let arg = args.next()?;
        match arg.as_bytes() {
            b"-p" | b"--socket" if args.next().is_some() => {}
            b"--json" | [b'-', b'p', _, ..] => {}
            other if other.starts_with(b"--socket=") => {}
            _ => return Some(arg),
        }
    }
}

fn parse_subcommand<C: Commands>(usual_socket: &str, args: &[OsString]) -> Parsed<C> {
    match typed::<C>(usual_socket, args) {
        Ok(parsed) => ControlFlow::Continue(parsed),
        Err(message) => {
            // A reader like `head` may have closed the pipe.
            let _ = message.print();
            ControlFlow::Break(if message.use_stderr() {
                Exit::Usage
            } else {
                Exit::Done
            })
        }
    }
}

/// Parses a command line with a subcommand. The error can also be the text of `--help` or
/// `--version`.
pub fn typed<C: Commands>(
    usual_socket: &str,
    args: &[OsString],
) -> Result<(C, Context), clap::Error> {
    let matches = parse_words::<C>(args)?;
    let global = GlobalOptions::from_arg_matches(&matches)?;
    let command = match matches.subcommand() {
        Some(_) => C::from_arg_matches(&matches)?,
        None => C::status(),
    };
    let context = Context {
        tool: C::TOOL,
        socket: global.socket.unwrap_or_else(|| usual_socket.into()),
        format: if global.json {
            Format::Json
        } else {
            Format::Text
        },
    };
    Ok((command, context))
}

fn parse_words<C: Commands>(args: &[OsString]) -> Result<ArgMatches, clap::Error> {
    declaration::<C>()
        .try_get_matches_from(args)
        .map_err(without_careless_shutdown)
}

/// Proposes `status` in place of `shutdown`, which clap finds similar to words such as `show`.
fn without_careless_shutdown(mut error: clap::Error) -> clap::Error {
    let (Some(ContextValue::String(word)), Some(ContextValue::Strings(names))) = (
        error.get(ContextKind::InvalidSubcommand),
        error.get(ContextKind::SuggestedSubcommand),
    ) else {
        return error;
    };
    if !word.starts_with("shu") && names.iter().any(|name| name == "shutdown") {
        let status = ContextValue::Strings(vec!["status".to_owned()]);
        error.insert(ContextKind::SuggestedSubcommand, status);
    }
    error
}

/// Names the subcommand that is most similar to a long option on this command line, if there is
/// one.
fn suggest_command<C: Commands>(args: &[OsString]) {
    let name = C::TOOL.name;
    let is_unknown = |arg: &&OsString| {
        command_line::parse(&C::options(), vec![name.into(), (*arg).clone()])
            .is_err_and(|error| error == BadOption::Unknown('-').into())
    };
    let Some(option) = args.iter().skip(1).find(is_unknown) else {
        return;
    };
    let option = option.to_string_lossy();
    if let Some(command) = similar_command::<C>(option.trim_start_matches('-')) {
        C::TOOL.complain(&format_args!(
            "There is no option {option}. Did you mean '{name} {command}'?"
        ));
    }
}

fn similar_command<C: Commands>(word: &str) -> Option<String> {
    if C::has_subcommand(word) {
        return Some(word.to_owned());
    }
    let error = parse_words::<C>(&["".into(), word.into()]).err()?;
    // clap sorts the best match to the end.
    if let ContextValue::Strings(names) = error.get(ContextKind::SuggestedSubcommand)? {
        names.last().cloned()
    } else {
        None
    }
}
