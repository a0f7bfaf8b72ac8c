//! Command line, compatible with the C program.

use crate::log::{Debug, Place};
use crate::options::{BadOption, flag, parse, program, valued};
use crate::{help_options, socket_group};
use clap::Command;
use libqdevice::client::QdeviceSettings;
use libqdevice::settings::{Settings, SettingsError, split};
use std::ffi::OsString;

/// Name of the program, in messages and in the log.
pub const NAME: &str = "corosync-qdevice";

/// Usage text, printed to stdout for `-h` and after invalid options.
pub const USAGE: &str = "usage: corosync-qdevice [-dfh] [-S option=value[,option2=value2,...]]\n";

/// Options of the daemon, read from the command line.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Options {
    /// Whether debug messages are logged. With [`Debug::Hidden`], corosync.conf decides.
    pub debug: Debug,
    /// Whether the daemon stays in the foreground.
    pub place: Place,
    pub settings: QdeviceSettings,
    /// Group id of the control socket.
    pub group: Option<u32>,
}

/// Action requested on the command line.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Invocation {
    /// `--help`.
    ShowHelp,
    /// `--version`.
    ShowVersion,
    /// `-h`.
    ShowUsage,
    Run(Box<Options>),
}

/// Why the command line is rejected.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum CliError {
    /// Unknown option or missing value. The usage text is printed after the message.
    #[error(transparent)]
    Option(#[from] BadOption),
    #[error(transparent)]
    Setting(#[from] SettingsError),
    /// An argument of `-S` that is not UTF-8.
    #[error("Invalid value {0:?} for option -S")]
    NotUtf8(OsString),
}

/// Parses the command line. `args` starts with the name of the program.
pub fn read(args: impl IntoIterator<Item = OsString>) -> Result<Invocation, CliError> {
    let mut debug = 0_u8;
    let mut place = Place::Background;
    let mut settings = QdeviceSettings::default();
    let mut group = None;
    for given in parse(&command(), args) {
        let given = given?;
        match given.letter {
            'd' => debug = debug.saturating_add(1),
            'f' => place = Place::Foreground,
            'S' => {
                let text = given.value.into_string().map_err(CliError::NotUtf8)?;
                for (name, value) in split(&text) {
                    // This daemon has no deprecated settings.
                    settings.apply(&format!("{name}={value}"))?;
                    if name.eq_ignore_ascii_case("local_socket_gid") {
                        group = socket_group(settings.local_socket_gid.as_ref(), name, value)?;
                    }
                }
            }
            '-' if given.long.as_deref() == Some("version") => return Ok(Invocation::ShowVersion),
            '-' => return Ok(Invocation::ShowHelp),
            _ => return Ok(Invocation::ShowUsage),
        }
    }
    Ok(Invocation::Run(Box::new(Options {
        debug: Debug::of_count(debug),
        place,
        settings,
        group,
    })))
}

/// Checks that the daemon runs with a command line. `args` starts with the name of the program.
pub fn check_options(args: Vec<OsString>) -> Result<(), String> {
    match read(args) {
        Ok(Invocation::Run(_)) => Ok(()),
        Ok(_) => Err("these options only print the help or the version".to_owned()),
        Err(fault) => Err(fault.to_string()),
    }
}

/// Returns the options for the parser, `--help`, the completions and the manual page.
pub fn command() -> Command {
    program(
        NAME,
        "Connects this cluster node to corosync-qnetd and casts the vote it grants.",
    )
    .after_help(EXAMPLES)
    .arg(flag("f", "Stay in the foreground and log to stderr too"))
    .arg(flag("d", "Log debug messages; -dd logs them at info level"))
    .arg(valued(
        "S",
        "name=value",
        "Advanced settings: corosync-qdevice-settings(5)",
    ))
    .args(help_options())
}

const EXAMPLES: &str = "\
# Run in the foreground with debug messages
corosync-qdevice -f -d
# Check this node and its configuration for problems
corosync-qdevice-tool doctor";

#[cfg(test)]
mod tests {
    use super::*;

    fn request(args: &[&str]) -> Result<Invocation, CliError> {
        read([NAME].iter().chain(args).map(OsString::from))
    }

    fn options(args: &[&str]) -> Options {
        match request(args) {
            Ok(Invocation::Run(options)) => *options,
            other => panic!("{other:?}"),
        }
    }

    #[test]
    fn runs_in_background_by_default() {
        let options = options(&[]);
        assert_eq!(
            (options.place, options.debug),
            (Place::Background, Debug::Hidden)
        );
        assert_eq!(options.settings, QdeviceSettings::default());
    }

    #[test]
    fn accepts_combined_and_repeated_flags() {
        assert_eq!(options(&["-fd"]).place, Place::Foreground);
        assert_eq!(options(&["-fd"]).debug, Debug::Shown);
        assert_eq!(options(&["-d", "-fd"]).debug, Debug::Raised);
    }

    #[test]
    fn merges_repeated_settings() {
        let settings = options(&[
            "-S",
            "lock_file=/a,MAX_CS_TRY_AGAIN=3",
            "-Sipc_max_clients=0",
        ]);
        assert_eq!(settings.settings.lock_file, "/a");
        assert_eq!(settings.settings.max_cs_try_again, 3);
        assert_eq!(settings.settings.ipc_max_clients, 0);
    }

    #[test]
    fn errors_match_c_program() {
        let text = |args| request(args).unwrap_err().to_string();
        assert_eq!(text(&["-x"]), "invalid option -- 'x'");
        assert_eq!(text(&["-S", "foo=1"]), "Unknown option 'foo'");
        assert_eq!(
            text(&["-S", "max_cs_try_again=0"]),
            "Invalid value '0' for option 'max_cs_try_again'"
        );
    }

    #[test]
    fn help_wins_and_other_arguments_are_ignored() {
        assert_eq!(request(&["-f", "-h"]), Ok(Invocation::ShowUsage));
        assert_eq!(request(&["-f", "--help"]), Ok(Invocation::ShowHelp));
        assert_eq!(options(&["word", "-f"]).place, Place::Foreground);
    }
}
