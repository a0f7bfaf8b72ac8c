//! Names in the tables that the programs are made from.

use crate::Names;
use bed::bus::{actions, top};
use libqdevice::client::QdeviceSettings;
use libqdevice::server::QnetdSettings;
use libqdevice::settings::Settings;
use qdevice_pki::certs::KeyKind;
use qdevice_system::ipc::{QdeviceRequest, QnetdRequest};
use std::path::Path;

pub(crate) fn names() -> Names {
    let mut names = options();
    names.extend(commands());
    names.extend(settings::<QnetdSettings>("corosync-qnetd"));
    names.extend(settings::<QdeviceSettings>("corosync-qdevice"));
    for (program, commands) in COMMANDS {
        let lines = commands
            .iter()
            .map(|command| format!("socket {program} {command}"));
        names.extend(lines.filter(|line| is_accepted(line)));
    }
    names.extend(files(&top("dist/contents")));
    for (_, text) in actions().unwrap_or_default() {
        let ids = text
            .split("<action id=\"")
            .skip(1)
            .filter_map(|rest| rest.split('"').next());
        names.extend(ids.map(|id| format!("polkit {id}")));
    }
    names
}

/// Returns whether today's daemon accepts a setting with its value, or a socket command.
///
/// Only needed for names that are not in today's list: the range of a setting may grow.
pub(crate) fn is_accepted(name: &str) -> bool {
    let words: Vec<&str> = name.splitn(3, ' ').collect();
    match words[..] {
        ["setting", "corosync-qnetd", setting] => applies::<QnetdSettings>(setting),
        ["setting", "corosync-qdevice", setting] => applies::<QdeviceSettings>(setting),
        ["socket", "corosync-qnetd", command] => {
            is_understood(command, |line| QnetdRequest::parse(line).ok())
        }
        ["socket", "corosync-qdevice", command] => {
            is_understood(command, |line| QdeviceRequest::parse(line).ok())
        }
        _ => false,
    }
}

/// Commands of the local sockets. A new one is added here.
const COMMANDS: [(&str, &[&str]); 2] = [
    (
        "corosync-qnetd",
        &[
            "status",
            "status verbose",
            "list",
            "list verbose",
            "list cluster K",
            "security",
            "take-over cluster K",
            "shutdown",
            "json status",
            "json list",
            "json list cluster K",
            "json history cluster K",
            "json what-if cluster K split 1/2",
            "json what-if cluster K split 1/2 without 1",
            "json events",
        ],
    ),
    (
        "corosync-qdevice",
        &[
            "status",
            "status verbose",
            "heuristics",
            "take-over",
            "shutdown",
            "json status",
            "json heuristics",
            "json events",
        ],
    ),
];

/// Returns whether a command is valid and its last word matters. The daemons ignore unknown words
/// at the end.
fn is_understood<T: PartialEq>(command: &str, parse: impl Fn(&[u8]) -> Option<T>) -> bool {
    let (start, _) = command.rsplit_once(' ').unwrap_or_default();
    let request = parse(command.as_bytes());
    request.is_some() && request != parse(start.as_bytes())
}

fn options() -> Names {
    let mut names = Names::new();
    for program in manuals::programs() {
        for option in program.get_arguments() {
            let short = option
                .get_short()
                .into_iter()
                .chain(option.get_all_short_aliases().unwrap_or_default())
                .map(|letter| format!("-{letter}"));
            let long = option
                .get_long()
                .into_iter()
                .chain(option.get_all_aliases().unwrap_or_default())
                .map(|word| format!("--{word}"));
            let operand = option.is_positional().then(|| "OPERAND".to_owned());
            for form in short.chain(long).chain(operand) {
                let name = format!("option {} {form}", program.get_name());
                if option
                    .get_num_args()
                    .is_some_and(|count| !count.takes_values())
                {
                    names.insert(name);
                    continue;
                }
                let value = option
                    .get_value_names()
                    .and_then(|names| names.first())
                    .map(ToString::to_string);
                let words: Vec<&str> = match value.as_deref() {
                    Some("type") => KeyKind::NAMES.map(|(word, _)| word).to_vec(),
                    Some(words) if words.contains('|') => words.split('|').collect(),
                    Some(_) | None => vec!["VALUE"],
                };
                names.extend(words.iter().map(|word| format!("{name} {word}")));
            }
        }
    }
    names
}

/// Returns the subcommands of the tools with their options.
fn commands() -> Names {
    let mut names = Names::new();
    for tool in manuals::front_ends() {
        let below = manuals::subcommands(&tool).into_iter();
        let all = below.map(|(words, command)| (format!("{} {words}", tool.get_name()), command));
        for (words, command) in all.chain([(tool.get_name().to_owned(), &tool)]) {
            for option in command.get_arguments() {
                names.extend(
                    option
                        .get_long()
                        .map(|long| format!("command {words} --{long}")),
                );
                names.extend(
                    option
                        .get_short()
                        .map(|letter| format!("command {words} -{letter}")),
                );
            }
            names.insert(format!("command {words}"));
        }
    }
    names
}

fn settings<S: Settings + Default>(program: &str) -> Names {
    let mut names = Names::new();
    for spec in S::TABLE {
        let described = (spec.values)();
        // Words and limits in the description, and those that it leaves out.
        let words = described
            .split([' ', ','])
            .chain(["yes", "no", "2147483647"]);
        let is_text = (spec.set)(&mut S::default(), "any text").is_some();
        let words = words.filter(|word| !is_text && !word.is_empty());
        let values = words
            .filter(|word| (spec.set)(&mut S::default(), word).is_some())
            .chain(is_text.then_some("any text"));
        names.extend(values.map(|value| format!("setting {program} {}={value}", spec.name)));
    }
    names.extend(
        S::DEPRECATED
            .iter()
            .map(|name| format!("setting {program} {name}: ignored")),
    );
    names
}

fn applies<S: Settings + Default>(setting: &str) -> bool {
    let ignored = setting.strip_suffix(": ignored");
    let applied = S::default().apply(ignored.unwrap_or(setting));
    applied.is_ok_and(|deprecated| ignored.is_some() || deprecated.is_empty())
}

/// Returns the installed files with their package, without their mode.
///
/// Units have their path in `/lib`, as in the first releases. That directory is a link to
/// `/usr/lib`.
fn files(contents: &Path) -> Names {
    let text = std::fs::read_to_string(contents).unwrap_or_default();
    let text = text.replace(" /usr/lib/systemd/", " /lib/systemd/");
    let lines = text.lines().filter(|line| !line.starts_with('#'));
    let files = lines.filter_map(|line| {
        let mut words = line.split(' ');
        Some(format!("file {} {}", words.next()?, words.nth(1)?))
    });
    files.collect()
}
