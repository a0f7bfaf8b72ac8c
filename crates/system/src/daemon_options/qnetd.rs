//! Command line of `corosync-qnetd`, compatible with the C program.

use crate::log::{Debug, Place};
use crate::option_files::OptionFiles;
use crate::options::{BadOption, flag, parse, program, valued};
use crate::{help_hint, help_options, socket_group};
use libqdevice::base::{Algorithm, TlsSupport};
use libqdevice::server::QnetdSettings;
use libqdevice::settings::{Deprecated, Settings, SettingsError, bool_word, number, split};
use libqdevice::wire::{MsgType, algorithm_number};
use std::ffi::OsString;

/// Name of the program, printed before its messages.
pub const NAME: &str = "corosync-qnetd";

/// Parsed command line.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Cli {
    /// Address to listen on (`-4`, `-6`, `-l`, `-p`).
    pub listen: Listen,
    /// Whether clients may or must use TLS (`-s`).
    pub tls: TlsSupport,
    /// Whether clients must present a certificate (`-c`).
    pub client_cert_required: bool,
    /// Maximum number of clients (`-m`). `None` means no limit.
    pub max_clients: Option<u64>,
    /// Whether the daemon stays in the foreground (`-f`).
    pub place: Place,
    /// Whether debug messages are logged (`-d`).
    pub debug: Debug,
    /// Advanced settings (`-S`).
    pub settings: QnetdSettings,
    /// Group id of the control socket.
    pub group: Option<u32>,
}

/// Address the server listens on.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Listen {
    pub family: Family,
    /// Host from the command line. `None` means every address.
    pub host: Option<String>,
    pub port: u16,
}

/// Address family to listen on.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Family {
    Any,
    V4,
    V6,
}

/// Action requested on the command line.
#[derive(Debug, PartialEq, Eq)]
pub enum Invocation {
    Serve(Box<Cli>),
    ShowHelp,
    ShowUsage,
    /// `-v`: the text and the exit code of the C program.
    ShowVersion,
    /// `--version`.
    ShowRelease,
}

/// Why the command line is rejected. The messages are those of the C program.
#[derive(Debug, PartialEq, Eq)]
pub enum CliError {
    /// Invalid option. The usage text is printed after the message.
    Option(BadOption),
    Value(String),
}

/// Returns the options for the parser, `--help`, the completions and the manual page.
pub fn command() -> clap::Command {
    program(
        NAME,
        "Arbiter for corosync clusters: after a split, one partition gets its vote.",
    )
    .after_help(EXAMPLES)
    .next_help_heading("Network")
    .arg(valued(
        "l",
        "address",
        "Address to listen on (default: all)",
    ))
    .arg(valued("p", "port", "TCP port to listen on (default: 5403)"))
    .arg(flag("4", "Use IPv4 only"))
    .arg(flag("6", "Use IPv6; without -l, IPv4 works too"))
    .arg(valued(
        "m",
        "number",
        "Maximum number of clients (default: 0, no limit)",
    ))
    .next_help_heading("Security")
    .arg(valued(
        "s",
        "on|off|req",
        "TLS: optional, off or required (default: on)",
    ))
    .arg(valued(
        "c",
        "on|off",
        "Require client certificates with TLS (default: on)",
    ))
    .next_help_heading("Daemon")
    .arg(flag("f", "Stay in the foreground and log to stderr too"))
    .arg(flag("d", "Log debug messages; -dd logs them at info level"))
    .arg(valued(
        "S",
        "name=value",
        "Advanced settings: corosync-qnetd-settings(5)",
    ))
    .next_help_heading("Information")
    .arg(flag("v", "Show version, algorithms and message types"))
    .args(help_options())
}

const EXAMPLES: &str = "\
# Create the CA and the server certificate, once
corosync-qnetd-certutil -i
# Run in the foreground and require TLS
corosync-qnetd -f -s req
# Show the connected clusters and their votes
corosync-qnetd-tool -l -v";

/// Parses the command line. `args` starts with the name of the program.
///
/// Deprecated settings are added to `deprecated`, even if an error follows.
pub fn read(
    args: impl IntoIterator<Item = OsString>,
    deprecated: &mut Vec<Deprecated>,
) -> Result<Invocation, CliError> {
    let mut cli = Cli::default();
    let mut debug = 0_u8;
    for given in parse(&command(), args) {
        let given = given.map_err(CliError::Option)?;
        match given.letter {
            '-' if given.long.as_deref() == Some("version") => return Ok(Invocation::ShowRelease),
            '-' => return Ok(Invocation::ShowHelp),
            'h' => return Ok(Invocation::ShowUsage),
            'v' => return Ok(Invocation::ShowVersion),
            'd' => debug = debug.saturating_add(1),
            _ => cli
                .take(given.letter, given.value, deprecated)
                .map_err(CliError::Value)?,
        }
    }
    cli.debug = Debug::of_count(debug);
    Ok(Invocation::Serve(Box::new(cli)))
}

/// Checks that the daemon serves with a command line. `args` starts with the name of the program.
pub fn check_options(args: Vec<OsString>) -> Result<(), String> {
    match read(args, &mut Vec::new()) {
        Ok(Invocation::Serve(_)) => Ok(()),
        Ok(_) => Err("it would only print its help or version and exit".to_owned()),
        Err(CliError::Option(fault)) => Err(fault.to_string()),
        Err(CliError::Value(reason)) => Err(reason),
    }
}

/// Whether `/etc/default` has `-s req`, and the unit has started the daemon without any `-s`
/// because of `/etc/sysconfig`.
///
/// crmsh creates that file without asking. The C unit of Debian does not read it.
pub fn has_lost_required_tls(args: &[OsString]) -> bool {
    let last_mode = |args: &[OsString]| {
        let given = parse(&command(), args.to_vec()).into_iter().flatten();
        given.rev().find(|option| option.letter == 's')
    };
    if std::env::var_os("COROSYNC_QNETD_OPTIONS").is_none() || last_mode(args).is_some() {
        return false;
    }
    let files = OptionFiles::read("/etc".as_ref(), NAME);
    last_mode(&[&[NAME.into()], files.replaced()].concat())
        .is_some_and(|mode| matches!(tls(&mode.value.to_string_lossy()), Ok(TlsSupport::Required)))
}

impl Default for Cli {
    fn default() -> Self {
        Self {
            listen: Listen {
                family: Family::Any,
                host: None,
                port: 5403,
            },
            tls: TlsSupport::Supported,
            client_cert_required: true,
            max_clients: None,
            place: Place::Background,
            debug: Debug::Hidden,
            settings: QnetdSettings::default(),
            group: None,
        }
    }
}

impl Cli {
    /// Returns the listening address as shown by the status command.
    pub fn address(&self) -> String {
        let Listen { host, port, .. } = &self.listen;
        format!("{}:{port}", host.as_deref().unwrap_or("*"))
    }

    /// Applies one option. The texts of the errors are those of the C program.
    fn take(
        &mut self,
        letter: char,
        value: OsString,
        deprecated: &mut Vec<Deprecated>,
    ) -> Result<(), String> {
        let text = value.into_string().map_err(|value| {
            let value = value.to_string_lossy();
            format!("value {value} of option -{letter} is not UTF-8")
        })?;
        match letter {
            '4' => self.listen.family = Family::V4,
            '6' => self.listen.family = Family::V6,
            'f' => self.place = Place::Foreground,
            'c' => {
                let rule = "client_cert_required should be on/yes/1, off/no/0";
                self.client_cert_required = bool_word(&text).ok_or(rule)?;
            }
            'l' => self.listen.host = Some(text),
            'm' => self.max_clients = max_clients(&text)?,
            'p' => self.listen.port = port(&text)?,
            's' => self.tls = tls(&text)?,
            _ => {
                for (name, value) in split(&text) {
                    deprecated.extend(self.set(name, value).map_err(|error| error.to_string())?);
                }
            }
        }
        Ok(())
    }

    /// Applies one entry of `-S`.
    fn set(&mut self, name: &str, value: &str) -> Result<Vec<Deprecated>, SettingsError> {
        let old = self.settings.apply(&format!("{name}={value}"))?;
        if name.eq_ignore_ascii_case("local_socket_gid") {
            self.group = socket_group(self.settings.local_socket_gid.as_ref(), name, value)?;
        }
        Ok(old)
    }
}

fn max_clients(text: &str) -> Result<Option<u64>, String> {
    match number(text, 10).map(u64::try_from) {
        Some(Ok(0)) => Ok(None),
        Some(Ok(max)) => Ok(Some(max)),
        Some(Err(_)) | None => Err(format!("max clients value {text} is invalid")),
    }
}

fn port(text: &str) -> Result<u16, String> {
    match number(text, 10).map(u16::try_from) {
        Some(Ok(port @ 1..)) => Ok(port),
        Some(Ok(0) | Err(_)) | None => Err("host port must be in range 1-65535".to_owned()),
    }
}

/// Parses the value of `-s`. Accepts `required` too, because the manual page of the C program names
/// it.
fn tls(text: &str) -> Result<TlsSupport, String> {
    match text.to_ascii_lowercase().as_str() {
        "on" => Ok(TlsSupport::Supported),
        "off" => Ok(TlsSupport::Unsupported),
        "req" | "required" => Ok(TlsSupport::Required),
        _ => Err("tls must be one of on, off, req".to_owned()),
    }
}

/// Returns the text of `-h`.
pub fn usage() -> String {
    format!(
        "usage: {NAME} [-46dfhv] [-l listen_addr] [-p listen_port] [-s tls]\n{:14}[-c \
         client_cert_required] [-m max_clients] [-S option=value[,option2=value2,...]]\n{}",
        "",
        help_hint(NAME)
    )
}

/// Returns the text of `-v`.
pub fn version() -> String {
    let algorithms =
        Algorithm::ALL.map(|one| format!("{} ({})", one.title(), algorithm_number(one)));
    let messages: Vec<String> = MsgType::upstream()
        .map(|one| format!("{} ({})", one.title(), one.number()))
        .collect();
    format!(
        "Corosync Qdevice Network Daemon, version '{}'\n\nSupported algorithms: {}\nSupported message types: {}\n",
        env!("CARGO_PKG_VERSION"),
        algorithms.join(", "),
        messages.join(", ")
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::os::unix::ffi::OsStringExt as _;

    fn given(args: &[&str]) -> Result<Invocation, CliError> {
        let args = ["corosync-qnetd"].iter().chain(args).map(OsString::from);
        read(args, &mut Vec::new())
    }

    fn cli(args: &[&str]) -> Cli {
        match given(args) {
            Ok(Invocation::Serve(cli)) => *cli,
            other => panic!("{other:?}"),
        }
    }

    fn rejected(args: &[&str]) -> String {
        match given(args) {
            Err(CliError::Value(text)) => text,
            other => panic!("{other:?}"),
        }
    }

    #[test]
    fn parses_every_option() {
        let cli = cli(&[
            "-6ddf",
            "-l",
            "::1",
            "-p",
            " +7",
            "-s",
            "OFF",
            "-c",
            "no",
            "-m",
            "3",
            "-S",
            "listen_backlog=4",
            "-S",
            "ipc_max_clients=5",
        ]);
        let listen = Listen {
            family: Family::V6,
            host: Some("::1".into()),
            port: 7,
        };
        assert_eq!(cli.listen, listen);
        assert_eq!(cli.address(), "::1:7");
        assert_eq!((cli.place, cli.debug), (Place::Foreground, Debug::Raised));
        assert_eq!(
            (cli.tls, cli.client_cert_required),
            (TlsSupport::Unsupported, false)
        );
        assert_eq!(cli.max_clients, Some(3));
        assert_eq!(
            (cli.settings.listen_backlog, cli.settings.ipc_max_clients),
            (4, 5)
        );
    }

    #[test]
    fn last_option_wins_and_words_are_ignored() {
        let cli = cli(&["-6", "word", "-4", "-p", "1", "-p2", "-m0"]);
        assert_eq!(
            cli.listen,
            Listen {
                family: Family::V4,
                host: None,
                port: 2
            }
        );
        assert_eq!(cli.address(), "*:2");
        assert_eq!(cli.max_clients, None);
    }

    #[test]
    fn reports_first_invalid_option() {
        assert_eq!(
            rejected(&["-p", "0", "-m", "x"]),
            "host port must be in range 1-65535"
        );
        assert_eq!(
            rejected(&["-p", "65536"]),
            "host port must be in range 1-65535"
        );
        assert_eq!(rejected(&["-m", "-1"]), "max clients value -1 is invalid");
        assert_eq!(
            rejected(&["-s", "maybe"]),
            "tls must be one of on, off, req"
        );
        assert_eq!(
            rejected(&["-c", "2"]),
            "client_cert_required should be on/yes/1, off/no/0"
        );
        assert_eq!(rejected(&["-S", "a=1"]), "Unknown option 'a'");
        let group = "local_socket_gid=no such group";
        let text = "Invalid value 'no such group' for option 'local_socket_gid'";
        assert_eq!(rejected(&["-S", group]), text);
    }

    #[test]
    fn options_are_handled_in_order() {
        assert_eq!(given(&["-h", "-p", "0"]), Ok(Invocation::ShowUsage));
        assert_eq!(given(&["-dv"]), Ok(Invocation::ShowVersion));
        assert_eq!(given(&["-d", "--help", "-h"]), Ok(Invocation::ShowHelp));
        assert!(given(&["-p", "0", "-h"]).is_err());
        assert_eq!(
            given(&["-l"]),
            Err(CliError::Option(BadOption::ValueMissing('l')))
        );
    }

    #[test]
    fn reports_deprecated_setting_before_error() {
        let args = ["", "-S", "DPD_interval=9,unknown=1"].map(OsString::from);
        let mut deprecated = Vec::new();
        assert!(read(args, &mut deprecated).is_err());
        assert_eq!(deprecated, [Deprecated("DPD_interval".into())]);
    }

    #[test]
    fn rejects_value_that_is_not_utf8() {
        let host = OsString::from_vec(b"\xffhost".to_vec());
        let rejected = read(["".into(), "-l".into(), host], &mut Vec::new());
        let text = "value \u{fffd}host of option -l is not UTF-8";
        assert_eq!(rejected, Err(CliError::Value(text.into())));
    }

    #[test]
    fn unknown_group_is_reported_in_order() {
        let group = "Local_Socket_GID=no such group,unknown=1";
        let text = "Invalid value 'no such group' for option 'Local_Socket_GID'";
        assert_eq!(rejected(&["-S", group, "-p", "0"]), text);
        assert_eq!(cli(&["-S", "local_socket_gid=root"]).group, Some(0));
        let reset = "local_socket_gid=root,local_socket_gid=";
        assert_eq!(cli(&["-S", reset]).group, None);
    }

    #[test]
    fn accepts_required_for_req() {
        assert_eq!(cli(&["-s", "required"]).tls, TlsSupport::Required);
        assert_eq!(cli(&["-s", "Req"]).tls, TlsSupport::Required);
    }
}
