use crate::shared::failure::Failure;
use crate::shared::option_values::{
    DEFAULT_TTL, DEFAULT_USES, days, directory, fingerprint, host, key_kind, only_with, ttl, uses,
};
pub(crate) use crate::shared::option_values::{Existing, cluster_name};
use crate::shared::options::{node_command, server_command};
use crate::shared::slips::check_slips;
use chrono::{Days, TimeDelta};
use clap::Command;
use libqdevice::base::Fingerprint;
use libqdevice::certs::{JoinToken, KeyKind};
use libqdevice::io::options::{BadOption, Given, parse_with_operands, unexpected};
use libqdevice::io::{help, version};
use std::ffi::OsString;
use std::mem::take;
use std::path::PathBuf;

/// Parsed command line.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Invocation<Call> {
    /// Print the usage text or the help.
    Show(String),
    /// Run the program.
    Run(Call),
}

/// Operation of `corosync-qnetd-certutil`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ServerOperation {
    Init,
    Sign,
    List,
    Check,
    Renew,
    Revoke,
    Bundle,
    Token,
    RevokeTokens,
    Backup,
    Restore,
    Move,
}

/// Operation of `corosync-qdevice-net-certutil`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum NodeOperation {
    Init,
    Request,
    ImportSigned,
    ImportBundle,
    QuickStart,
    List,
    Check,
    Renew,
    Join,
    Configure,
}

/// Operation and options of either program.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Call<Operation> {
    pub(crate) operation: Operation,
    /// File to import, sign or revoke; empty if not given.
    pub(crate) file: PathBuf,
    /// Cluster name; empty if not given.
    pub(crate) name: OsString,
    /// Whether the group can write to new files.
    pub(crate) group_writes: bool,
    /// Remote shell command, `ssh` by default.
    pub(crate) shell: OsString,
    /// Remote copy command, `scp` by default.
    pub(crate) copy: OsString,
    /// Server and nodes of a quick start, or servers of `--configure`.
    pub(crate) hosts: Vec<OsString>,
    /// Description of an argument that is ignored, as in the original scripts.
    pub(crate) ignored: Option<String>,
    /// Output format of `--list` and `--check`.
    pub(crate) format: Format,
    /// Type of new keys.
    pub(crate) key_kind: Option<KeyKind>,
    /// Lifetime of new certificates.
    pub(crate) days: Option<Days>,
    /// Fingerprint of the certificate to revoke.
    pub(crate) fingerprint: Option<Fingerprint>,
    /// Node whose certificates are revoked; empty for all nodes of the cluster.
    pub(crate) node: String,
    /// Use of a certificate that the server still accepts, with `--join`.
    pub(crate) certificate: Existing,
    /// Token of `--join`, or `-` for standard input.
    pub(crate) token: OsString,
    /// Whether `--join` changes `corosync.conf`.
    pub(crate) configures: bool,
    /// Address of the server in a new token.
    pub(crate) host: Option<(String, u16)>,
    /// Lifetime of a new token.
    pub(crate) ttl: TimeDelta,
    /// Maximum number of nodes that can use a new token.
    pub(crate) uses: u32,
    /// Whether `--token` accepts a cluster that already has certificates.
    pub(crate) adds: bool,
    /// Whether an existing database is replaced.
    pub(crate) existing: Existing,
    /// Directory of the database, if it is not the default.
    pub(crate) database: Option<PathBuf>,
}

pub(crate) type ServerCall = Call<ServerOperation>;
pub(crate) type NodeCall = Call<NodeOperation>;

/// Output format.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Format {
    Text,
    Json,
}

impl ServerCall {
    pub(crate) fn parse(usage: String, args: &[OsString]) -> Result<Invocation<Self>, Failure> {
        let operation_of = |given: &Given| {
            use ServerOperation::{
                Backup, Bundle, Check, Init, List, Move, Renew, Restore, Revoke, RevokeTokens,
                Sign, Token,
            };
            Some(match (given.letter, given.long.as_deref()) {
                ('i', _) => Init,
                ('s', _) => Sign,
                (_, Some("list")) => List,
                (_, Some("check")) => Check,
                (_, Some("renew")) => Renew,
                (_, Some("revoke")) => Revoke,
                (_, Some("bundle")) => Bundle,
                (_, Some("token")) => Token,
                (_, Some("backup")) => Backup,
                (_, Some("restore")) => Restore,
                (_, Some("move")) => Move,
                (_, Some("revoke-tokens")) => RevokeTokens,
                _ => return None,
            })
        };
        read(&server_command(), usage, args, operation_of, Self::check)
    }

    /// Rejects options that have no effect on this operation.
    fn check(&self) -> Result<(), Failure> {
        use ServerOperation::{Check, Init, List, Renew, Revoke, Sign, Token};
        let operation = self.operation;
        if self.format == Format::Json && !matches!(operation, List | Check | Token) {
            return Err(only_with("json", "--list, --check and --token"));
        }
        if self.adds && operation != Token {
            return Err(only_with("add", "--token"));
        }
        let makes_token = operation == Token || operation == Renew && !self.name.is_empty();
        let token_options = [
            ("host", self.host.is_some()),
            ("ttl", self.ttl != DEFAULT_TTL),
            ("uses", self.uses != DEFAULT_USES),
        ];
        for (option, is_given) in token_options {
            if is_given && !makes_token {
                return Err(only_with(option, "--token and --renew -n"));
            }
        }
        if self.key_kind.is_some() && operation != Init {
            return Err(only_with("key-type", "-i"));
        }
        if self.days.is_some() && !matches!(operation, Sign | Renew) {
            return Err(only_with("days", "-s and --renew"));
        }
        if self.fingerprint.is_some() && operation != Revoke {
            return Err(only_with("fingerprint", "--revoke"));
        }
        let revokes_by_name = operation == Revoke && !self.name.is_empty();
        if !self.node.is_empty() && !revokes_by_name {
            return Err(only_with("node", "--revoke -n"));
        }
        Ok(())
    }
}

impl NodeCall {
    pub(crate) fn parse(usage: String, args: &[OsString]) -> Result<Invocation<Self>, Failure> {
        let operation_of = |given: &Given| {
            use NodeOperation::{
                Check, Configure, ImportBundle, ImportSigned, Init, Join, List, QuickStart, Renew,
                Request,
            };
            Some(match (given.letter, given.long.as_deref()) {
                ('i', _) => Init,
                ('r', _) => Request,
                ('M', _) => ImportSigned,
                ('m', _) => ImportBundle,
                ('Q', _) => QuickStart,
                (_, Some("join")) => Join,
                (_, Some("configure")) => Configure,
                (_, Some("list")) => List,
                (_, Some("check")) => Check,
                (_, Some("renew")) => Renew,
                _ => return None,
            })
        };
        read(&node_command(), usage, args, operation_of, Self::check)
    }

    fn check(&self) -> Result<(), Failure> {
        use NodeOperation::{Check, Init, List, QuickStart, Renew, Request};
        let operation = self.operation;
        if self.existing == Existing::Replace && !matches!(operation, Init | QuickStart) {
            return Err(only_with("replace", "-i and -Q"));
        }
        if self.format == Format::Json && !matches!(operation, List | Check) {
            return Err(only_with("json", "--list and --check"));
        }
        let makes_key = matches!(operation, Request | Renew) && self.token.is_empty();
        if self.key_kind.is_some() && !makes_key {
            return Err(only_with("key-type", "-r, and with --renew without --join"));
        }
        Ok(())
    }
}

/// Parses a command line. Returns the usage text if no operation is given.
///
/// As in the original scripts, the first `-h` or invalid option decides the result. If several
/// operations are given, the last one wins.
fn read<Operation>(
    program: &Command,
    usage: String,
    args: &[OsString],
    operation_of: impl Fn(&Given) -> Option<Operation>,
    check: impl Fn(&Call<Operation>) -> Result<(), Failure>,
) -> Result<Invocation<Call<Operation>>, Failure> {
    let program_name = [OsString::new()];
    let (options, mut operands) =
        parse_with_operands(program, program_name.iter().chain(args).cloned());
    let mut given = Vec::new();
    for option in options {
        match option {
            Ok(Given { letter: 'h', .. }) => return Ok(Invocation::Show(usage)),
            Ok(option) if option.long.as_deref() == Some("help") => {
                return Ok(Invocation::Show(help(program).trim_end().to_owned()));
            }
            Ok(option) if option.long.as_deref() == Some("version") => {
                let line = version(program.get_name());
                return Ok(Invocation::Show(line.trim_end().to_owned()));
            }
            Ok(option) => given.push(option),
            Err(bad) => return Err(Failure::failed(error_text(program, &bad))),
        }
    }
    let mut operations = given
        .iter()
        .rev()
        .filter_map(|given| Some((operation_of(given)?, given)));
    let Some((operation, last)) = operations.next() else {
        return Ok(Invocation::Show(usage));
    };
    let others: Vec<&Given> = operations.map(|(_, given)| given).collect();
    check_single(last, &others)?;
    let is_of_scripts = last.long.is_none();
    if !is_of_scripts && !is(last, "list") && !is(last, "check") {
        check_slips(program, last, &given)?;
    }
    let joins = others.iter().any(|other| is(other, "join"));
    let takes_hosts = last.letter == 'Q' || is(last, "configure") && !joins;
    for option in &mut given {
        complete_token(option);
    }
    let mut ignored = None;
    if takes_hosts {
        operands.extend(given.iter_mut().flat_map(|given| take(&mut given.operands)));
    } else if let Some(text) = unexpected(&operands, &given) {
        if !is_of_scripts {
            return Err(Failure::usage(format!("Invalid command line: {text}")));
        }
        ignored = Some(text);
    }
    let mut call = Call {
        hosts: operands,
        ignored,
        ..Call::new(operation)
    };
    for option in given {
        call.store(option)?;
    }
    check(&call)?;
    Ok(Invocation::Run(call))
}

/// Returns whether this is the long option `name`.
fn is(given: &Given, name: &str) -> bool {
    given.long.as_deref() == Some(name)
}

/// Rejects a second operation, unless the original scripts define it or the first one changes nothing.
fn check_single(last: &Given, others: &[&Given]) -> Result<(), Failure> {
    let joins = is(last, "join") || others.iter().any(|other| is(other, "join"));
    let is_part =
        |given: &Given| is(given, "join") || is(given, "configure") || joins && is(given, "renew");
    let is_second = |other: &&&Given| {
        let reads = is(other, "list") || is(other, "check");
        other.long != last.long && !reads && !(is_part(other) && is_part(last))
    };
    others.iter().find(is_second).map_or(Ok(()), |other| {
        let (first, second) = (other.name(), last.name());
        Err(Failure::usage(format!(
            "{first} and {second} are two operations. Run one after the other"
        )))
    })
}

/// Adds the operands after a token that is incomplete without them: it was pasted without quotes.
fn complete_token(given: &mut Given) {
    if is(given, "join") && JoinToken::parse(&given.value.to_string_lossy()).is_err() {
        given.join_operands();
    }
}

impl<Operation> Call<Operation> {
    /// Creates a call without options.
    pub(crate) fn new(operation: Operation) -> Self {
        Self {
            operation,
            file: PathBuf::new(),
            name: OsString::new(),
            group_writes: true,
            shell: "ssh".into(),
            copy: "scp".into(),
            hosts: Vec::new(),
            ignored: None,
            format: Format::Text,
            key_kind: None,
            days: None,
            fingerprint: None,
            node: String::new(),
            certificate: Existing::Keep,
            existing: Existing::Keep,
            database: None,
            token: OsString::new(),
            configures: false,
            host: None,
            ttl: DEFAULT_TTL,
            uses: DEFAULT_USES,
            adds: false,
        }
    }

    /// Stores an option.
    fn store(&mut self, given: Given) -> Result<(), Failure> {
        let Given {
            letter,
            long,
            value,
            ..
        } = given;
        match (letter, long.as_deref()) {
            ('G', _) => self.group_writes = false,
            ('c', _) => self.file = value.into(),
            ('n', _) => self.name = value,
            ('S', _) => self.shell = value,
            ('C', _) => self.copy = value,
            (_, Some("json")) => self.format = Format::Json,
            (_, Some("key-type")) => self.key_kind = Some(key_kind(&value)?),
            (_, Some("days")) => self.days = Some(days(&value)?),
            (_, Some("backup" | "restore" | "move")) => self.file = value.into(),
            (_, Some("join")) => self.token = value,
            (_, Some("configure")) => self.configures = true,
            (_, Some("add")) => self.adds = true,
            (_, Some("host")) => self.host = Some(host(&value)?),
            (_, Some("ttl")) => self.ttl = ttl(&value)?,
            (_, Some("uses")) => self.uses = uses(&value)?,
            (_, Some("fingerprint")) => self.fingerprint = Some(fingerprint(&value)?),
            (_, Some("node")) => self.node = value.to_string_lossy().trim().into(),
            (_, Some("renew")) => self.certificate = Existing::Replace,
            (_, Some("replace")) => self.existing = Existing::Replace,
            (_, Some("database")) => self.database = Some(directory(&value)?),
            _ => {}
        }
        Ok(())
    }
}

/// Formats an error. The text is that of the original scripts, if they report this error.
fn error_text(program: &Command, bad: &BadOption) -> String {
    match bad {
        // The scripts have no long options.
        BadOption::Unknown('-') => {
            let name = program.get_name();
            format!("Invalid option: --\nRun {name} --help for the long options")
        }
        BadOption::Unknown(letter) => format!("Invalid option: -{letter}"),
        BadOption::ValueMissing(letter) => format!("Option -{letter} requires an argument."),
        BadOption::WordValueMissing(name) => format!("Option --{name} requires an argument."),
        BadOption::WordTakesNoValue(name) => format!("Option --{name} takes no argument."),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn server(args: &[&str]) -> Result<Invocation<ServerCall>, Failure> {
        ServerCall::parse(
            String::new(),
            &args.iter().map(OsString::from).collect::<Vec<_>>(),
        )
    }

    #[test]
    fn parses_fingerprint_with_capitals_and_colons() {
        let written = "AB:".repeat(31) + "AB";
        let call = server(&["--revoke", "--fingerprint", &written]).unwrap();
        let Invocation::Run(call) = call else {
            panic!("{call:?}");
        };
        assert_eq!(call.fingerprint, Some(Fingerprint([0xab; 32])));
    }

    fn node(args: &[&str]) -> Result<Invocation<NodeCall>, Failure> {
        NodeCall::parse(
            String::new(),
            &args.iter().map(OsString::from).collect::<Vec<_>>(),
        )
    }

    #[test]
    fn rejects_words_without_option() {
        for args in [
            &["--token", "-n", "my", "cluster", "--uses", "2"][..],
            &["--bundle", "-n", "my", "cluster"],
            &["--revoke", "-n", "my", "cluster"],
        ] {
            let text = "Invalid command line: the argument 'cluster' belongs to no option. If it is part of the \
                        value of -n, use quotes: -n 'my cluster'";
            assert_eq!(server(args), Err(Failure::usage(text)), "{args:?}");
        }
        assert!(server(&["--list", "c"]).is_err());
        assert!(server(&["--list", ""]).is_ok());
        assert!(node(&["--join", "x", "--configure", "host"]).is_err());
    }

    #[test]
    fn operations_of_scripts_ignore_words() {
        for args in [&["-i", "x"][..], &["-s", "-n", "my", "x", "--days", "5"]] {
            let Ok(Invocation::Run(call)) = server(args) else {
                panic!("{args:?}");
            };
            let ignored = call.ignored.unwrap();
            assert!(ignored.starts_with("the argument 'x'"), "{ignored}");
            assert_eq!(call.days.is_some(), args.contains(&"--days"));
        }
    }

    #[test]
    fn options_can_follow_hosts() {
        for args in [
            &["-Q", "-n", "c", "a", "b", "--database", "/x"][..],
            &["--configure", "a", "b", "--database", "/x"],
        ] {
            let Ok(Invocation::Run(call)) = node(args) else {
                panic!("{args:?}");
            };
            assert_eq!(call.hosts, ["a", "b"]);
            assert_eq!(call.database, Some("/x".into()));
        }
    }

    #[test]
    fn second_operation_is_never_dropped() {
        for args in [
            &["--revoke", "-n", "c", "--list"][..],
            &["-i", "--token", "-n", "c"],
            &["--renew", "-s"],
        ] {
            let text = server(args)
                .unwrap_err()
                .lines(libqdevice::certs::Side::Server);
            assert!(text[0].contains("are two operations"), "{text:?}");
        }
        for args in [
            &["-i", "-s"][..],
            &["--list", "--check"],
            &["--list", "--list"],
        ] {
            assert!(server(args).is_ok(), "{args:?}");
        }
        assert!(node(&["--join", "x", "--configure"]).is_ok());
        for args in [
            &["--renew", "--join", "x"][..],
            &["--join", "x", "--configure", "--renew"],
        ] {
            assert!(node(args).is_ok(), "{args:?}");
        }
        assert!(node(&["--renew", "--configure"]).is_err());
    }

    #[test]
    fn slips_change_nothing() {
        for (args, words) in [
            (&["--revoke", "-n", "c", "--node", " "][..], "is empty"),
            (&["--revoke", "-n", "c", "-c", ""], "is empty"),
            (&["--renew", "-n", ""], "is empty"),
            (
                &["--revoke", "-n", "c", "--node", "a", "--node", "b"],
                "twice",
            ),
            (&["--move", "--dry-run"], "needs a file"),
            (&["--move", "-h"], "needs a file"),
            (&["--move", "file", "-n", "c"], "whole server"),
        ] {
            let text = server(args)
                .unwrap_err()
                .lines(libqdevice::certs::Side::Server);
            assert!(text[0].contains(words), "{text:?}");
        }
        for args in [&["--move", "-"][..], &["--move", "./-h"], &["-i", "-n", ""]] {
            assert!(server(args).is_ok(), "{args:?}");
        }
    }

    #[test]
    fn token_can_have_blanks() {
        let Ok(Invocation::Run(call)) = node(&["--join", "h/ab", "cd", "--configure"]) else {
            panic!();
        };
        assert_eq!(call.token, "h/ab cd");
    }

    #[test]
    fn rejects_option_of_another_operation() {
        for (args, expected) in [
            (
                &["-s", "--key-type", "p256"][..],
                "Option --key-type is only valid with -i",
            ),
            (
                &["-i", "--days", "1"],
                "Option --days is only valid with -s and --renew",
            ),
            (
                &["-i", "--json"],
                "Option --json is only valid with --list, --check and --token",
            ),
            (
                &["-s", "--ttl", "2h"],
                "Option --ttl is only valid with --token and --renew -n",
            ),
            (
                &["--token", "--ttl", "2w"],
                "The lifetime must be a time such as 30m, 1h or 2d, and at most 30d",
            ),
            (
                &["-i", "--key-type", "dsa"],
                "The key type must be one of rsa3072, rsa2048, rsa4096, p256",
            ),
            (
                &["--renew", "--days", "0"],
                "The number of days must be from 1 to 36525",
            ),
        ] {
            assert_eq!(server(args), Err(Failure::usage(expected)), "{args:?}");
        }
    }
}
