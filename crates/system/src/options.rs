//! Parser for command lines that works like C's `getopt`. Options are declared with clap.
//!
//! The C programs handle one option after the other, and stop at the first invalid one or at `-h`.
//! clap checks the whole command line first, so it is used only for completions and manual pages.

use clap::{Arg, ArgAction, Command};
use libqdevice::base::shell_word;
use std::ffi::{OsStr, OsString};
use std::iter::Peekable;
use std::os::unix::ffi::OsStrExt as _;

/// An option on the command line.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Given {
    /// Letter of the option. `-` if it has only a long name.
    pub letter: char,
    /// Long name without its dashes. `None` if the option was given by its letter.
    pub long: Option<String>,
    /// Value. Empty if the option takes none.
    pub value: OsString,
    /// Operands between this option and the next one.
    pub operands: Vec<OsString>,
}

impl Given {
    /// Returns the option as it is typed: `-n` or `--uses`.
    pub fn name(&self) -> String {
        match &self.long {
            Some(long) => format!("--{long}"),
            None => format!("-{}", self.letter),
        }
    }

    /// Adds the operands after this option to its value, for a value with blanks that was typed
    /// without quotes.
    pub fn join_operands(&mut self) {
        for operand in self.operands.drain(..) {
            self.value.push(" ");
            self.value.push(operand);
        }
    }
}

/// Why a command line is rejected. The texts are those of the C library.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum BadOption {
    #[error("invalid option -- '{0}'")]
    Unknown(char),
    #[error("option requires an argument -- '{0}'")]
    ValueMissing(char),
    #[error("option '--{0}' requires an argument")]
    WordValueMissing(String),
    #[error("option '--{0}' doesn't allow an argument")]
    WordTakesNoValue(String),
}

/// Declares a program that takes options.
pub fn program(name: &'static str, about: &'static str) -> Command {
    Command::new(name)
        .about(about)
        .disable_help_flag(true)
        .disable_version_flag(true)
        .arg(Arg::new(REST).num_args(0..).hide(true))
}

/// Declares a program whose short options must precede its operands, as with the shell's `getopts`.
pub fn script(name: &'static str, about: &'static str) -> Command {
    program(name, about).mut_arg(REST, |rest| rest.trailing_var_arg(true))
}

/// Declares an option without a value.
pub fn flag(letter: &'static str, help: &'static str) -> Arg {
    option(letter, help).num_args(0)
}

/// Declares an option with a value called `name`.
pub fn valued(letter: &'static str, name: &'static str, help: &'static str) -> Arg {
    option(letter, help).num_args(1).value_name(name)
}

/// Declares a long option without a value.
///
/// It has no letter, so it cannot conflict with future options of the C programs.
pub fn word(name: &'static str, help: &'static str) -> Arg {
    Arg::new(name)
        .long(name)
        .help(help)
        .action(ArgAction::Append)
        .num_args(0)
}

/// Declares a long option with a value: `--name VALUE` or `--name=VALUE`.
pub fn valued_word(name: &'static str, value: &'static str, help: &'static str) -> Arg {
    word(name, help).num_args(1).value_name(value)
}

/// Returns the options in the order given. `args` starts with the program's name.
///
/// Parsing stops at an invalid option. Its error is then the last entry.
pub fn parse(
    program: &Command,
    args: impl IntoIterator<Item = OsString>,
) -> Vec<Result<Given, BadOption>> {
    parse_with_operands(program, args).0
}

/// Like [`parse`], but also returns the operands before the first option.
pub fn parse_with_operands(
    program: &Command,
    args: impl IntoIterator<Item = OsString>,
) -> (Vec<Result<Given, BadOption>>, Vec<OsString>) {
    let mut args = args.into_iter().skip(1).peekable();
    let mut given = Vec::new();
    let mut operands = Vec::new();
    let mut accepts_letters = true;
    let mut accepts_words = true;
    while let Some(arg) = args.next() {
        if arg == "--" && accepts_letters {
            accepts_letters = false;
            accepts_words = false;
            continue;
        }
        let arg = with_plain_dashes(program, arg);
        match (word_of(program, &arg), letters_of(&arg)) {
            (Some((long, value)), _) if accepts_words => {
                given.push(read_word(program, long, value, &mut args));
            }
            (_, Some(letters)) if accepts_letters => {
                read_letters(program, letters, &mut args, &mut given);
            }
            _ => {
                match given.last_mut() {
                    Some(Ok(Given { operands, .. })) => operands.push(arg),
                    Some(Err(_)) | None => operands.push(arg),
                }
                if is_script(program) {
                    accepts_letters = false;
                }
            }
        }
        if given.last().is_some_and(Result::is_err) {
            break;
        }
    }
    (given, operands)
}

/// Describes the first operand and the likely mistake, for programs that take none. `None` without
/// operands.
///
/// Ignores empty operands, because scripts pass empty variables.
pub fn unexpected<'a>(
    operands: &[OsString],
    given: impl IntoIterator<Item = &'a Given>,
) -> Option<String> {
    let text = |word: &OsString| word.to_string_lossy().into_owned();
    let first = |words: &[OsString]| words.iter().find(|word| !word.is_empty()).map(text);
    let shown = |word: String| format!("the argument '{word}' does not belong to any option");
    if let Some(word) = first(operands) {
        return Some(shown(word));
    }
    given.into_iter().find_map(|option| {
        let unexpected = shown(first(&option.operands)?);
        if option.value.is_empty() {
            return Some(unexpected);
        }
        let name = option.name();
        let words = [&option.value].into_iter().chain(&option.operands);
        let value = shell_word(&words.map(text).collect::<Vec<_>>().join(" "));
        Some(format!(
            "{unexpected}. If it is part of the value of {name}, use quotes: {name} {value}"
        ))
    })
}

/// Describes an argument that a daemon ignores, like [`unexpected`].
pub fn ignored(program: &Command, args: &[OsString]) -> Option<String> {
    let (given, operands) = parse_with_operands(program, args.iter().cloned());
    let text = unexpected(&operands, given.iter().flatten())?;
    Some(format!("Warning: {text}. Ignoring it"))
}

/// Parses the letters of one argument. The value of the last one may be the next argument.
fn read_letters(
    program: &Command,
    mut letters: &[u8],
    args: &mut Peekable<impl Iterator<Item = OsString>>,
    given: &mut Vec<Result<Given, BadOption>>,
) {
    while let Some((&letter, rest)) = letters.split_first() {
        let letter = char::from(letter);
        let (value, behind) = match takes_value(program, letter) {
            None => (Err(BadOption::Unknown(letter)), &[][..]),
            Some(false) => (Ok(OsString::new()), rest),
            Some(true) if rest.is_empty() => {
                let value = next_value(program, args);
                (value.ok_or(BadOption::ValueMissing(letter)), rest)
            }
            Some(true) => (Ok(OsStr::from_bytes(rest).to_owned()), &[][..]),
        };
        given.push(value.map(|value| Given {
            letter,
            long: None,
            value,
            operands: Vec::new(),
        }));
        letters = behind;
    }
}

/// Returns the next argument as a value. `None` if it is missing, or if it is a long option.
fn next_value(
    program: &Command,
    args: &mut Peekable<impl Iterator<Item = OsString>>,
) -> Option<OsString> {
    args.next_if(|next| word_of(program, &with_plain_dashes(program, next.clone())).is_none())
}

/// Replaces typographic dashes at the start of an option. Word processors and mail programs insert
/// them.
fn with_plain_dashes(program: &Command, arg: OsString) -> OsString {
    let is_typographic = |c: char| matches!(c, '\u{2010}'..='\u{2015}' | '\u{2212}');
    let Some(text) = arg.to_str().filter(|text| text.starts_with(is_typographic)) else {
        return arg;
    };
    let name = text.trim_start_matches(|c| is_typographic(c) || c == '-');
    let word = OsString::from(format!("--{name}"));
    let letter = name.chars().next();
    if word_of(program, &word).is_some() {
        word
    } else if letter.is_some_and(|letter| takes_value(program, letter).is_some()) {
        OsString::from(format!("-{name}"))
    } else {
        arg
    }
}

/// Returns the letters of an argument such as `-vl`. `None` if the argument is an operand.
fn letters_of(arg: &OsStr) -> Option<&[u8]> {
    let letters = arg.as_bytes().strip_prefix(b"-")?;
    (!letters.is_empty()).then_some(letters)
}

/// Returns the long name and the value after `=`. `None` if the program has no such option.
fn word_of<'a>(program: &'a Command, arg: &'a OsStr) -> Option<(&'a str, Option<&'a OsStr>)> {
    let bytes = arg.as_bytes().strip_prefix(b"--")?;
    let (name, value) = match bytes.iter().position(|byte| *byte == b'=') {
        Some(at) => (&bytes[..at], Some(OsStr::from_bytes(&bytes[at + 1..]))),
        None => (bytes, None),
    };
    let name = program
        .get_arguments()
        .filter_map(Arg::get_long)
        .find(|known| known.as_bytes() == name)?;
    Some((name, value))
}

/// Parses an option with a long name. Its value may be the next argument.
fn read_word(
    program: &Command,
    name: &str,
    value: Option<&OsStr>,
    rest: &mut Peekable<impl Iterator<Item = OsString>>,
) -> Result<Given, BadOption> {
    let option = program
        .get_arguments()
        .find(|option| option.get_long() == Some(name));
    let takes_value = option
        .and_then(Arg::get_num_args)
        .is_some_and(|count| count.takes_values());
    let value = match (takes_value, value) {
        (true, Some(value)) => value.to_owned(),
        (true, None) => {
            next_value(program, rest).ok_or_else(|| BadOption::WordValueMissing(name.to_owned()))?
        }
        (false, Some(_)) => return Err(BadOption::WordTakesNoValue(name.to_owned())),
        (false, None) => OsString::new(),
    };
    Ok(Given {
        letter: '-',
        long: Some(name.to_owned()),
        value,
        operands: Vec::new(),
    })
}

fn is_script(program: &Command) -> bool {
    program
        .get_arguments()
        .any(|argument| argument.get_id() == REST && argument.is_trailing_var_arg_set())
}

/// Whether the option takes a value. `None` if it does not exist.
fn takes_value(program: &Command, letter: char) -> Option<bool> {
    let option = program
        .get_arguments()
        .find(|option| option.get_short() == Some(letter))?;
    option.get_num_args().map(|count| count.takes_values())
}

fn option(letter: &'static str, help: &'static str) -> Arg {
    Arg::new(letter)
        .short(letter.chars().next())
        .help(help)
        .action(ArgAction::Append)
}

/// Id of the operands in clap's declaration.
const REST: &str = "rest";

#[cfg(test)]
mod tests {
    use super::*;

    fn parsed(args: &[&str]) -> Result<Vec<(char, String)>, BadOption> {
        let program = program("prog", "")
            .arg(flag("4", ""))
            .arg(flag("d", ""))
            .arg(valued("l", "name", ""));
        let args = ["prog"].iter().chain(args).map(OsString::from);
        let pair = |given: Given| (given.letter, given.value.into_string().unwrap());
        parse(&program, args)
            .into_iter()
            .map(|given| given.map(pair))
            .collect()
    }

    fn given(list: &[(char, &str)]) -> Vec<(char, String)> {
        list.iter()
            .map(|&(letter, value)| (letter, value.to_owned()))
            .collect()
    }

    #[test]
    fn keeps_order_and_repeated_options() {
        let list = [('d', ""), ('l', "a"), ('4', ""), ('d', ""), ('l', "b")];
        assert_eq!(parsed(&["-d", "-l", "a", "-4d", "-lb"]), Ok(given(&list)));
    }

    #[test]
    fn last_clustered_letter_may_take_value() {
        assert_eq!(
            parsed(&["-dd4la"]),
            Ok(given(&[('d', ""), ('d', ""), ('4', ""), ('l', "a")]))
        );
        assert_eq!(parsed(&["-dl", "a"]), Ok(given(&[('d', ""), ('l', "a")])));
    }

    #[test]
    fn value_may_look_like_an_option() {
        assert_eq!(parsed(&["-l", "-d"]), Ok(given(&[('l', "-d")])));
        assert_eq!(parsed(&["-l", "--"]), Ok(given(&[('l', "--")])));
        assert_eq!(parsed(&["-l", ""]), Ok(given(&[('l', "")])));
    }

    #[test]
    fn parses_options_after_operands() {
        assert_eq!(parsed(&["x", "-d", "y"]), Ok(given(&[('d', "")])));
        assert_eq!(parsed(&["-", "-d"]), Ok(given(&[('d', "")])));
        assert_eq!(parsed(&["-d", "--", "-4"]), Ok(given(&[('d', "")])));
    }

    #[test]
    fn short_options_of_script_end_at_first_operand() {
        let script = || {
            let program = script("prog", "").arg(flag("d", ""));
            program.arg(word("all", ""))
        };
        let parsed = |args: &[&str]| {
            let args = ["prog"].iter().chain(args).map(OsString::from);
            let (given, mut operands) = parse_with_operands(&script(), args);
            let given: Vec<Given> = given.into_iter().map(Result::unwrap).collect();
            operands.extend(given.iter().flat_map(|given| given.operands.clone()));
            (given.len(), operands)
        };
        let words = |words: &[&str]| words.iter().map(OsString::from).collect::<Vec<_>>();
        assert_eq!(parsed(&["-d", "x", "-d"]), (1, words(&["x", "-d"])));
        assert_eq!(parsed(&["-d", "--", "-d"]), (1, words(&["-d"])));
        assert_eq!(parsed(&["x", "--", "y"]), (0, words(&["x", "--", "y"])));
        assert_eq!(parsed(&["-d", "x", "--all"]), (2, words(&["x"])));
        assert_eq!(parsed(&["--", "--all"]), (0, words(&["--all"])));
    }

    #[test]
    fn names_option_of_unexpected_operand() {
        let program = program("prog", "")
            .arg(flag("d", ""))
            .arg(valued("n", "name", ""))
            .arg(valued_word("uses", "number", ""));
        let message = |args: &[&str]| {
            let args = ["prog"].iter().chain(args).map(OsString::from);
            let (given, operands) = parse_with_operands(&program, args);
            unexpected(&operands, given.iter().flatten())
        };
        for args in [&["-d"][..], &["-n", "my cluster", ""], &[""]] {
            assert_eq!(message(args), None, "{args:?}");
        }
        for (args, fix) in [
            (&["-n", "my", "a", "--uses", "2"][..], "-n 'my a'"),
            (&["--uses=1", "a"], "--uses '1 a'"),
            (&["-d", "a"], ""),
            (&["a", "-n", "b"], ""),
        ] {
            let text = message(args).unwrap();
            assert!(
                text.starts_with("the argument 'a' does not belong"),
                "{text}"
            );
            assert!(text.ends_with(fix), "{text}");
            assert_eq!(text.contains("quotes"), !fix.is_empty(), "{text}");
        }
    }

    #[test]
    fn accepts_typographic_dashes() {
        let program = program("prog", "")
            .arg(flag("d", ""))
            .arg(valued_word("uses", "number", ""));
        let parsed = |args: &[&str]| {
            parse(&program, ["prog"].iter().chain(args).map(OsString::from))
                .into_iter()
                .map(Result::unwrap)
                .map(|one| (one.letter, one.value.into_string().unwrap()))
                .collect::<Vec<_>>()
        };
        let uses = |value: &str| ('-', value.to_owned());
        assert_eq!(parsed(&["–uses", "2", "—uses=3"]), [uses("2"), uses("3")]);
        assert_eq!(parsed(&["–d", "–x", "–"]), [('d', String::new())]);
    }

    #[test]
    fn long_option_is_never_a_value() {
        let program = program("prog", "")
            .arg(valued("n", "name", ""))
            .arg(valued_word("uses", "number", ""));
        for (args, error) in [
            (["-n", "--uses=2"], BadOption::ValueMissing('n')),
            (
                ["--uses", "--uses"],
                BadOption::WordValueMissing("uses".to_owned()),
            ),
        ] {
            let args = ["prog"].into_iter().chain(args).map(OsString::from);
            assert_eq!(parse(&program, args), [Err(error)]);
        }
    }

    #[test]
    fn parses_options_before_an_invalid_one() {
        let program = program("prog", "").arg(flag("d", ""));
        let given = parse(&program, ["prog", "-dxd", "-d"].map(OsString::from));
        let (letter, value) = ('d', OsString::new());
        let read = Ok(Given {
            letter,
            long: None,
            value,
            operands: Vec::new(),
        });
        assert_eq!(given, [read, Err(BadOption::Unknown('x'))]);
    }

    #[test]
    fn long_names_must_match_exactly() {
        let program = program("prog", "").arg(flag("d", "")).arg(word("all", ""));
        let parsed = |args: &[&str]| {
            let given: Result<Vec<_>, _> =
                parse(&program, ["prog"].iter().chain(args).map(OsString::from))
                    .into_iter()
                    .collect();
            given.map(|given| {
                given
                    .into_iter()
                    .map(|one| (one.letter, one.long))
                    .collect()
            })
        };
        let all = || Some("all".to_owned());
        assert_eq!(
            parsed(&["-d", "--all"]),
            Ok(vec![('d', None), ('-', all())])
        );
        assert_eq!(parsed(&["--al"]), Err(BadOption::Unknown('-')));
        assert_eq!(parsed(&["--", "--all"]), Ok(vec![]));
    }

    #[test]
    fn long_option_accepts_both_value_forms() {
        let program = program("prog", "")
            .arg(word("all", ""))
            .arg(valued_word("days", "n", ""));
        let parsed = |args: &[&str]| {
            parse(&program, ["prog"].iter().chain(args).map(OsString::from))
                .into_iter()
                .map(|one| one.map(|one| one.value))
                .next()
                .unwrap()
        };
        assert_eq!(parsed(&["--days", "7"]), Ok("7".into()));
        assert_eq!(parsed(&["--days=7"]), Ok("7".into()));
        assert_eq!(parsed(&["--days="]), Ok("".into()));
        let text = |args: &[&str]| parsed(args).unwrap_err().to_string();
        assert_eq!(text(&["--days"]), "option '--days' requires an argument");
        assert_eq!(
            text(&["--all=x"]),
            "option '--all' doesn't allow an argument"
        );
    }

    #[test]
    fn option_errors_match_c_library() {
        let text = |args: &[&str]| parsed(args).unwrap_err().to_string();
        assert_eq!(text(&["-x"]), "invalid option -- 'x'");
        assert_eq!(text(&["-dx"]), "invalid option -- 'x'");
        assert_eq!(text(&["--help"]), "invalid option -- '-'");
        assert_eq!(text(&["-dl"]), "option requires an argument -- 'l'");
    }
}
