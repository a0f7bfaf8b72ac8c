//! Reads a command line of either program. `operation.rs` of each program knows its operations.

use crate::options::is_operation;
use crate::slips::check_slips;
use clap::Command;
use qdevice_admin::shared::failure::Deferred;
use qdevice_admin::shared::failure::Failure;
use qdevice_admin::shared::key_choice::KeyChoice;
use qdevice_admin::shared::option_values::{Parser, check_value, cluster_name, directory, parse};
use qdevice_pki::certs::{CertifiedName, JoinToken, KeyKind, Side};
use qdevice_system::Format;
use qdevice_system::options::{BadOption, Given, parse_with_operands, unexpected};
use qdevice_system::{help, version};
use std::ffi::{OsStr, OsString};
use std::mem::take;
use std::path::PathBuf;

/// Parsed command line.
#[derive(Debug)]
pub(crate) enum Invocation<Operation> {
    /// Print the usage text or the help.
    Show(String),
    Run {
        operation: Operation,
        /// Directory of the database, if it is not the default.
        database: Option<PathBuf>,
        /// Description of an argument that is ignored, as in the original scripts.
        ignored: Option<String>,
    },
}

/// The options of a command line. Of several with one name, the last one counts.
pub(crate) struct Options {
    given: Vec<Given>,
    /// Server and nodes of a quick start.
    pub(crate) hosts: Vec<OsString>,
}

impl Options {
    /// Returns the value of the last option that has one of these names.
    pub(crate) fn value(&self, names: &[&str]) -> Option<&OsStr> {
        let is_it = |given: &&Given| names.contains(&given.name().as_str());
        self.given.iter().rfind(is_it).map(|given| &*given.value)
    }

    pub(crate) fn has(&self, name: &str) -> bool {
        self.value(&[name]).is_some()
    }

    pub(crate) fn parsed<T>(&self, name: &str, parser: Parser<T>) -> Result<Option<T>, Failure> {
        self.value(&[name]).map(|it| parse(it, parser)).transpose()
    }

    /// Returns the file of `-c`. As in the original scripts, a missing one has an empty name and
    /// cannot be opened.
    pub(crate) fn file(&self) -> PathBuf {
        self.value(&["-c"]).unwrap_or_default().into()
    }

    pub(crate) fn cluster(&self) -> Deferred<CertifiedName> {
        cluster_name(self.value(&["-n"]).unwrap_or_default())
    }

    /// Returns the kind of new keys, if the options or the options file on `side` choose one.
    pub(crate) fn key_kind(&self, side: Side) -> Result<Option<KeyKind>, Failure> {
        KeyChoice::of_host(side).with_options(&self.given)?.kind()
    }

    pub(crate) fn format(&self) -> Format {
        if self.has("--json") {
            Format::Json
        } else {
            Format::Text
        }
    }
}

/// Parses a command line. Returns the usage text if no operation is given.
///
/// As in the original scripts, the first `-h` or invalid option decides the result. If several
/// operations are given, the last one wins.
///
/// `operation_of` gets the name of that operation, such as `-i` or `--list`.
pub(crate) fn read<Operation>(
    program: &Command,
    usage: String,
    args: &[OsString],
    operation_of: fn(&str, Options) -> Result<Operation, Failure>,
) -> Result<Invocation<Operation>, Failure> {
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
    let operations: Vec<&Given> = given
        .iter()
        .rev()
        .filter(|given| is_operation(program, given))
        .collect();
    let Some((&last, others)) = operations.split_first() else {
        return Ok(Invocation::Show(usage));
    };
    check_single(last, others)?;
    let name = last.name();
    let is_of_scripts = last.long.is_none();
    if !is_of_scripts && !is(last, "list") && !is(last, "check") {
        check_slips(program, last, &given)?;
    }
    let takes_hosts = last.letter == 'Q';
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
    given.iter().try_for_each(check_value)?;
    let options = Options {
        given,
        hosts: operands,
    };
    Ok(Invocation::Run {
        database: options.value(&["--database"]).map(directory).transpose()?,
        operation: operation_of(&name, options)?,
        ignored,
    })
}

/// Returns whether this is the long option `name`.
fn is(given: &Given, name: &str) -> bool {
    given.long.as_deref() == Some(name)
}

/// Rejects a second operation, unless the original scripts define it or the first one changes
/// nothing.
fn check_single(last: &Given, others: &[&Given]) -> Result<(), Failure> {
    let joins = is(last, "join") || others.iter().any(|other| is(other, "join"));
    let is_part = |given: &Given| is(given, "join") || joins && is(given, "renew");
    let is_second = |other: &&&Given| {
        let reads = is(other, "list") || is(other, "check");
        other.long != last.long && !reads && !(is_part(other) && is_part(last))
    };
    others.iter().find(is_second).map_or(Ok(()), |other| {
        let first = other.name();
        let second = last.name();
        Err(Failure::usage(format!(
            "{first} and {second} cannot be used together. Run one after the other"
        )))
    })
}

/// Adds the operands after a token that is incomplete without them: it was pasted without quotes.
fn complete_token(given: &mut Given) {
    if is(given, "join") && JoinToken::parse(&given.value.to_string_lossy()).is_err() {
        given.join_operands();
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
    use crate::node_operation::NodeOperation;
    use crate::quick_start::QuickStartOptions;
    use crate::server_operation::ServerOperation;
    use crate::{node_command, server_command};
    use qdevice_pki::certs::MlDsa;

    fn parse<Operation>(
        program: &Command,
        args: &[&str],
        operation_of: fn(&str, Options) -> Result<Operation, Failure>,
    ) -> Result<Invocation<Operation>, Failure> {
        let args: Vec<_> = args.iter().map(OsString::from).collect();
        read(program, String::new(), &args, operation_of)
    }

    fn server(args: &[&str]) -> Result<Invocation<ServerOperation>, Failure> {
        parse(&server_command(), args, ServerOperation::of)
    }

    fn node(args: &[&str]) -> Result<Invocation<NodeOperation>, Failure> {
        parse(&node_command(), args, NodeOperation::of)
    }

    #[test]
    fn rejects_words_without_option() {
        for args in [
            &["--bundle", "-n", "my", "cluster", "--database", "/x"][..],
            &["--bundle", "-n", "my", "cluster"],
        ] {
            let text = "Invalid command line: the argument 'cluster' does not belong to any option. If it is part of the value \
                of -n, use quotes: -n 'my cluster'";
            assert_eq!(server(args).unwrap_err(), Failure::usage(text), "{args:?}");
        }
        assert!(node(&["--list", "c"]).is_err());
        assert!(node(&["--list", ""]).is_ok());
        assert!(node(&["--join", "x", "--renew", "host"]).is_err());
    }

    #[test]
    fn operations_of_scripts_ignore_words() {
        for args in [&["-i", "x"][..], &["-s", "-n", "my", "x", "--days", "5"]] {
            let Ok(Invocation::Run {
                operation, ignored, ..
            }) = server(args)
            else {
                panic!("{args:?}");
            };
            let ignored = ignored.unwrap();
            assert!(ignored.starts_with("the argument 'x'"), "{ignored}");
            let has_days = matches!(operation, ServerOperation::Sign { days: Some(_), .. });
            assert_eq!(has_days, args.contains(&"--days"));
        }
    }

    #[test]
    fn options_can_follow_hosts() {
        let args = ["-Q", "-n", "c", "a", "b", "--database", "/x"];
        let Ok(Invocation::Run {
            operation: NodeOperation::QuickStart(QuickStartOptions { hosts, .. }),
            database,
            ..
        }) = node(&args)
        else {
            panic!();
        };
        assert_eq!(hosts, ["a", "b"]);
        assert_eq!(database, Some("/x".into()));
    }

    #[test]
    fn second_operation_is_never_dropped() {
        for args in [
            &["--bundle", "-n", "c", "--backup", "x"][..],
            &["-i", "--bundle", "-n", "c"],
            &["--move", "x", "-s"],
        ] {
            let text = server(args).unwrap_err().lines(Side::Server);
            assert!(text[0].contains("cannot be used together"), "{text:?}");
        }
        assert!(server(&["-i", "-s"]).is_ok());
        for args in [
            &["--list", "--check"][..],
            &["--list", "--list"],
            &["--renew", "--join", "x"],
            &["--join", "x", "--renew"],
        ] {
            assert!(node(args).is_ok(), "{args:?}");
        }
        assert!(node(&["--renew", "-r"]).is_err());
    }

    #[test]
    fn slips_change_nothing() {
        for (args, words) in [
            (&["--bundle", "-n", " "][..], "is empty"),
            (&["--move", "--dry-run"], "needs a file"),
            (&["--move", "-h"], "needs a file"),
            (&["--move", "file", "-n", "c"], "whole arbiter"),
        ] {
            let text = server(args).unwrap_err().lines(Side::Server);
            assert!(text[0].contains(words), "{text:?}");
        }
        for args in [&["--move", "-"][..], &["--move", "./-h"], &["-i", "-n", ""]] {
            assert!(server(args).is_ok(), "{args:?}");
        }
    }

    #[test]
    fn last_key_option_wins() {
        let kind = |options: &str| {
            let line = format!("-r -n c {options}");
            match node(&line.split(' ').collect::<Vec<_>>()) {
                Ok(Invocation::Run {
                    operation: NodeOperation::Request(_, kind),
                    ..
                }) => Ok(kind),
                Ok(other) => panic!("{other:?}"),
                Err(failure) => Err(failure.lines(Side::Node).concat()),
            }
        };
        for (options, expected) in [
            ("-g 4096", KeyKind::Rsa(4096)),
            ("-k rsa", KeyKind::Rsa(3072)),
            ("-k ec -q secp384r1", KeyKind::P384),
            (
                "-k mldsa -q ml-dsa-87 -g 4096",
                KeyKind::MlDsa(MlDsa::Set87),
            ),
            ("-k ec -q nistp521 --key-type rsa2048", KeyKind::Rsa(2048)),
            ("-g 4096 --key-type p256", KeyKind::P256),
            ("--key-type p256 -q nistp521", KeyKind::P521),
        ] {
            assert_eq!(kind(options), Ok(expected), "{options}");
        }
        for (options, words) in [
            (
                "-g 1024",
                "\"1024\" of -g: an RSA key must have 2048 to 8192 bits",
            ),
            ("-k dsa", "use rsa, ec or mldsa"),
            ("-q nistp384", "needs the key type"),
            ("-k ec -g 384", "the curve (-q) sets the size"),
            ("-k ec -q nistp192", "use nistp256"),
            ("-k mldsa", "add -q with ml-dsa-44"),
        ] {
            let text = kind(options).unwrap_err();
            assert!(text.contains(words), "{options}: {text}");
        }
    }

    #[test]
    fn token_can_have_blanks() {
        let Ok(Invocation::Run { operation, .. }) = node(&["--join", "h/ab", "cd", "--renew"])
        else {
            panic!();
        };
        assert!(matches!(operation, NodeOperation::Join(join) if join.token == "h/ab cd"));
    }

    #[test]
    fn rejects_option_of_another_operation() {
        for (args, expected) in [
            (
                &["-s", "--key-type", "p256"][..],
                "Option --key-type is only valid with -i and -I",
            ),
            (
                &["-i", "--days", "1"],
                "Option --days is only valid with -s",
            ),
            (
                &["-i", "--key-type", "dsa"],
                "The key type must be one of p256, rsa2048, rsa3072, rsa4096",
            ),
            (
                &["-s", "--days", "0"],
                "The number of days must be from 1 to 36525",
            ),
        ] {
            assert_eq!(
                server(args).unwrap_err(),
                Failure::usage(expected),
                "{args:?}"
            );
        }
    }
}
