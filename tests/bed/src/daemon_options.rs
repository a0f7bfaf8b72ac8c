//! Compares the command line of a daemon with that of its C version.
//!
//! Every command line ends with an invalid option, so
//! no daemon starts. An error about that option shows that the options before it were accepted.
#![expect(
    clippy::unwrap_used,
    clippy::missing_panics_doc,
    reason = "a panic fails the test"
)]

use std::os::unix::process::CommandExt as _;
use std::process::{Command, Stdio};

/// Expected result of a command line.
#[derive(Debug, Clone, Copy)]
pub enum Ends {
    /// All options are accepted.
    Accepted,
    /// All options are accepted, and this message is printed.
    AcceptedWith(&'static str),
    /// The program rejects the command line with this error message.
    Refused(&'static str),
    /// The program prints its usage text.
    Usage,
    /// The program prints this error message and its usage text.
    UsageAfter(&'static str),
    /// The program prints its version.
    Version,
}

/// Our program and the C program of the same name.
#[derive(Debug)]
pub struct Programs {
    pub name: &'static str,
    pub ours: &'static str,
    pub theirs: &'static str,
    /// Output of `-h`, with `N` instead of the version number.
    pub usage: &'static str,
    /// Output of `-v`, with `N` instead of the version number.
    pub version: &'static str,
}

/// Stdout, stderr, exit code.
type Output = (String, String, Option<i32>);

impl Programs {
    /// Checks that both programs give the expected result for these arguments.
    pub fn both(&self, args: &[&str], ends: Ends) {
        self.ours(args, ends);
        if self.is_c_installed() {
            self.theirs(args, ends);
        }
    }

    /// Checks that our program gives the expected result for these arguments.
    pub fn ours(&self, args: &[&str], ends: Ends) {
        let (mut stdout, stderr, code) = self.expected(ends);
        if let Ends::Usage | Ends::UsageAfter(_) = ends {
            stdout.extend(["Try '", self.name, " --help' for more information.\n"]);
        }
        assert_eq!(
            self.run(self.ours, args, ends),
            (stdout, stderr, code),
            "{args:?}"
        );
    }

    /// Checks that our program prints this text for `--help`. The C program rejects the option.
    pub fn help(&self, text: &str) {
        let output = Command::new(self.ours).arg("--help").output().unwrap();
        assert_eq!(String::from_utf8_lossy(&output.stdout), text);
        assert!(output.status.success() && output.stderr.is_empty());
        if self.is_c_installed() {
            self.theirs(&["--help"], Ends::UsageAfter("invalid option -- '-'"));
        }
    }

    /// Checks that the C program gives the expected result for these arguments.
    pub fn theirs(&self, args: &[&str], ends: Ends) {
        assert_eq!(
            self.run(self.theirs, args, ends),
            self.expected(ends),
            "{args:?} of the C program"
        );
    }

    pub fn is_c_installed(&self) -> bool {
        !crate::skip::without(&[self.theirs])
    }

    /// Whether the C program supports a setting.
    pub fn c_supports(&self, setting: &str) -> bool {
        let args = ["-S", setting, "-S", "stop"];
        self.is_c_installed()
            && self.run(self.theirs, &args, Ends::Usage).1 == self.message("Unknown option 'stop'")
    }

    fn run(&self, program: &str, args: &[&str], ends: Ends) -> Output {
        let mut command = Command::new(program);
        command.arg0(self.name).args(args).stdin(Stdio::null());
        if let Ends::Accepted | Ends::AcceptedWith(_) = ends {
            command.args(["-S", "stop=here"]);
        }
        let output = command.output().unwrap();
        let mut stdout = String::from_utf8(output.stdout).unwrap();
        if let Ends::Version = ends {
            stdout = with_number_masked(&stdout);
        }
        let stderr = String::from_utf8_lossy(&output.stderr).into_owned();
        (stdout, stderr, output.status.code())
    }

    fn expected(&self, ends: Ends) -> Output {
        let stop = self.message("Unknown option 'stop'");
        let (stdout, stderr) = match ends {
            Ends::Accepted => ("", stop),
            Ends::AcceptedWith(text) => ("", self.message(text) + &stop),
            Ends::Refused(text) => ("", self.message(text)),
            Ends::Usage => (self.usage, String::new()),
            Ends::UsageAfter(text) => (self.usage, self.message(text)),
            Ends::Version => (self.version, String::new()),
        };
        (stdout.to_owned(), stderr, Some(1))
    }

    fn message(&self, text: &str) -> String {
        format!("{}: {text}\n", self.name)
    }
}

fn with_number_masked(version: &str) -> String {
    match version.split('\'').nth(1) {
        Some(number) => version.replacen(number, "N", 1),
        None => version.to_owned(),
    }
}

/// Type of the value of a `-S` setting.
#[derive(Debug, Clone, Copy)]
pub enum Takes {
    /// Integer. The fields are the minimum minus 1, the minimum, the maximum, and the maximum
    /// plus 1.
    Number(&'static str, &'static str, &'static str, &'static str),
    /// Number from 1 to 1000 with decimals.
    Factor,
    /// Boolean.
    Switch,
    /// Boolean or `model`.
    SwitchOrModel,
    /// Any text. The command line does not check it.
    Text,
    /// Octal file mode. The C programs support it since 3.0.4.
    Umask,
    /// Group name or id. The C programs support it since 3.0.4.
    Group,
    /// Rule for handing the vote to another partition.
    Handover,
}

/// Maximum of the C type `int`, and the maximum plus 1.
pub const INT: (&str, &str) = ("2147483647", "2147483648");
pub const U32: (&str, &str) = ("4294967295", "4294967296");
pub const LLONG: (&str, &str) = ("9223372036854775807", "9223372036854775808");

/// Returns [`Takes::Number`] for a range of integers. `below` is the minimum minus 1.
///
/// The last argument contains the maximum and the maximum plus 1, such as [`INT`].
pub const fn from(
    below: &'static str,
    least: &'static str,
    (most, above): (&'static str, &'static str),
) -> Takes {
    Takes::Number(below, least, most, above)
}

impl Takes {
    fn good(self) -> Vec<&'static str> {
        let (on_and_off, forms): (_, &[_]) = (
            ["yes", "on", "1", "no", "off", "0", "YES", "On", "nO", "OFF"],
            &["1048576", " \t1048576", "+1048576", "001048576"],
        );
        match self {
            Self::Number(_, least, most, _) => [&[least, most], forms].concat(),
            Self::Factor => vec![
                "1", "1000", "1.5", " 1.5", "+2", "1e3", "1.", "10E-1", "999.999",
            ],
            Self::Switch => on_and_off.to_vec(),
            Self::SwitchOrModel => [&on_and_off[..], &["model", "Model"]].concat(),
            Self::Text => vec!["", "text", " a text ", "a=b", "/no/such/path"],
            Self::Umask => vec!["", "0", "777", "007", "+22", " 7"],
            Self::Group => vec!["", "-1", "0", "4294967295", "root", " +4"],
            Self::Handover => vec!["safe", "c", "Safe", "C"],
        }
    }

    fn bad(self) -> Vec<&'static str> {
        let not_numbers = [
            "", " ", "x", "4096 ", "4096x", "0x1000", "4096.5", "--1", "+-1", "-",
        ];
        let huge = ["-9223372036854775809", "99999999999999999999"];
        let not_booleans = ["", "true", "2", "01", " on", "on ", "y", "-1"];
        match self {
            Self::Number(below, _, _, above) => {
                [&[below, above], &not_numbers[..], &huge[..]].concat()
            }
            Self::Factor => vec![
                "0", "0.999", "1000.1", "1001", "-1", "", "x", "1.5 ", "1.5x", "1;5", "nan", "inf",
                "1e400", "e3",
            ],
            Self::Switch => [&not_booleans[..], &["model"]].concat(),
            Self::SwitchOrModel => [&not_booleans[..], &["models", "net"]].concat(),
            Self::Text => Vec::new(),
            Self::Umask => vec!["1000", "8", "-1", "rwx", "7 ", "0x7"],
            Self::Group => vec!["no such group", "-2", "4294967296", "root ", "ROOT"],
            Self::Handover => vec!["", "on", "fast", " safe", "c "],
        }
    }

    /// Returns the minimum and maximum of a numeric setting. `None` for other types.
    pub const fn range(self) -> Option<[&'static str; 2]> {
        match self {
            Self::Number(_, least, most, _) => Some([least, most]),
            Self::Factor => Some(["1", "1000"]),
            Self::Switch
            | Self::SwitchOrModel
            | Self::Text
            | Self::Umask
            | Self::Group
            | Self::Handover => None,
        }
    }

    const fn is_new(self) -> bool {
        matches!(self, Self::Umask | Self::Group)
    }
}

/// A command line and its expected result.
pub type Row = (&'static [&'static str], Ends);

/// Command lines with lists of settings. Both daemons handle them in the same way.
const LISTS: &[Row] = &[
    (&["-S", ""], Ends::Accepted),
    (&["-S", ","], Ends::Accepted),
    (&["-S", "="], Ends::Accepted),
    (&["-S", ",unknown=1"], Ends::Accepted),
    (&["-S", "=1,unknown=1"], Ends::Accepted),
    (&["-S", "ipc_max_clients=1,"], Ends::Accepted),
    (&["-S", "ipc_max_clients=1,,unknown=1"], Ends::Accepted),
    (&["-dfSipc_max_clients=1"], Ends::Accepted),
    (&["-S", "lock_file"], Ends::Accepted),
    (
        &["-S", "Unknown=1"],
        Ends::Refused("Unknown option 'Unknown'"),
    ),
    (&["-S", "lock_file=1", "-S", "unknown=1"], UNKNOWN),
    (&["-S", "unknown=1", "-x"], UNKNOWN),
    (&["-S", "unknown=1", "-h"], UNKNOWN),
];

const UNKNOWN: Ends = Ends::Refused("Unknown option 'unknown'");

/// Checks both programs with the command lines in `options` and `LISTS`.
pub fn compare_options(programs: &Programs, options: &[Row]) {
    for &(args, ends) in options.iter().chain(LISTS) {
        programs.both(args, ends);
    }
    println!("{} command lines", options.len() + LISTS.len());
}

/// Settings that the C programs do not have.
pub const OURS: &[&str] = &[
    "max_cluster_requests",
    "max_address_requests",
    "max_buffered_size",
    "net_adaptive_heartbeat",
    "net_adaptive_heartbeat_interval",
    "vote_handover",
    "dbus",
    "server_file",
    "state_file",
    "event_hook",
    "event_hook_user",
    "event_hook_timeout",
];

/// Checks valid and invalid values of every setting. `known` has the names in the daemon's table.
pub fn compare_settings(programs: &Programs, settings: &[(&str, Takes)], known: &[&str]) {
    let tested: Vec<&str> = settings.iter().map(|&(name, _)| name).collect();
    let (listed, others): (Vec<&str>, Vec<&str>) = known
        .iter()
        .copied()
        .partition(|name| tested.contains(name));
    assert_eq!(tested, listed, "rows are in the order of the manual page");
    if programs.is_c_installed() {
        for name in others {
            assert!(!programs.c_supports(name), "{name} needs a row");
        }
    }
    let mut compared = 0;
    for &(name, takes) in settings {
        let (good, bad) = (takes.good(), takes.bad());
        let is_ours = OURS.contains(&name);
        let is_in_c =
            programs.is_c_installed() && !is_ours && (!takes.is_new() || programs.c_supports(name));
        if is_ours && programs.is_c_installed() {
            assert!(!programs.c_supports(name), "the C program has {name} too");
        }
        let assert = |args: &[&str], ends| {
            programs.ours(args, ends);
            if is_in_c {
                programs.theirs(args, ends);
            }
        };
        // An error message would name the rejected value.
        let entries = good.iter().map(|value| format!("{name}={value}"));
        let list: Vec<String> = entries
            .chain([name.to_uppercase() + "=" + good[1]])
            .collect();
        assert(&["-S", &list.join(",")], Ends::Accepted);
        for value in &bad {
            let message = format!("Invalid value '{value}' for option '{name}'");
            let entry = format!("{name}={value}");
            assert(&["-S", &entry], Ends::Refused(message.leak()));
        }
        compared += good.len() + bad.len();
    }
    println!(
        "{}: {compared} values of {} settings",
        programs.name,
        settings.len()
    );
}
