//! The options of the daemons on this host. The tools check them with the daemons' own parsers.

pub mod qdevice;
pub mod qnetd;

use crate::answer::Source;
use crate::option_files::{OptionFiles, assignments, variable_of, words};
use crate::options::{Given, flag, parse, program, valued};
use crate::program::output_of;
use crate::supervisor::Supervisor;
use libqdevice::client::QdeviceSettings;
use libqdevice::report::Code;
use libqdevice::server::QnetdSettings;
use libqdevice::settings::{Settings, split};
use qdevice_health::checks::Finding;
use qdevice_health::fix::by_hand;
use std::ffi::{OsStr, OsString};
use std::fs;
use std::os::unix::ffi::OsStrExt as _;
use std::path::{Path, PathBuf};

/// Returns the local socket of corosync-qnetd, for the socket that a command line has or implies.
pub fn qnetd_socket(given: &Path) -> PathBuf {
    let of = |settings: QnetdSettings| settings.local_socket_file;
    socket(given, "corosync-qnetd", of)
}

/// Returns the local socket of corosync-qdevice, for the socket that a command line has or implies.
pub fn qdevice_socket(given: &Path) -> PathBuf {
    let of = |settings: QdeviceSettings| settings.local_socket_file;
    socket(given, "corosync-qdevice", of)
}

/// Returns `given`, unless it is the usual socket, does not exist, and the daemon is configured to
/// use another one.
fn socket<S: Settings + Default>(given: &Path, name: &'static str, of: fn(S) -> String) -> PathBuf {
    if given == Path::new(&of(S::default())) && !given.exists() {
        of(DaemonOptions::in_files(name).settings()).into()
    } else {
        given.to_owned()
    }
}

/// Options of a daemon on this host.
#[derive(Debug, Clone, Default)]
pub struct DaemonOptions(Vec<Given>);

impl DaemonOptions {
    /// Returns the options of the running daemon. If it does not run, returns those with which its
    /// unit starts it.
    ///
    /// Reads the command line of the process, so it also works with the C programs.
    pub fn of(daemon: Source<'_>, name: &'static str) -> Self {
        match daemon.process().and_then(|id| command_line(id, name)) {
            Some(words) => Self::parse(words),
            None => Self::in_files(name),
        }
    }

    /// Lists the options in the files of the unit that the running daemon does not have. `None` if
    /// there are none.
    pub fn pending(daemon: Source<'_>, name: &'static str) -> Option<String> {
        Self::in_files(name).missing_in(&Self::of(daemon, name))
    }

    /// Lists the options that the files of the unit lack, apart from the unit's own `-f`. `None` if
    /// there are none.
    pub fn missing_in_files(&self, name: &'static str) -> Option<String> {
        let mut of_unit = Self::of_words(&["-f".into()]);
        of_unit.0.extend(Self::in_files(name).0);
        self.missing_in(&of_unit)
    }

    /// Returns the options in the files that the unit reads.
    fn in_files(name: &'static str) -> Self {
        Self::of_words(OptionFiles::read(Path::new("/etc"), name).used())
    }

    /// Returns the options in the text of such a file. `None` if it does not set their variable.
    pub fn in_text(text: &[u8], name: &str) -> Option<Self> {
        let (_, value) = assignments(text, &variable_of(name)).pop()?;
        Some(Self::of_words(&words(&value)))
    }

    /// Parses options without the name of the program.
    fn of_words(words: &[OsString]) -> Self {
        Self::parse([&[OsString::new()], words].concat())
    }

    fn parse(words: Vec<OsString>) -> Self {
        // The options of both daemons. Their letters have the same meaning.
        let mut daemon = program("", "");
        for letter in ["l", "p", "m", "s", "c", "S"] {
            daemon = daemon.arg(valued(letter, "", ""));
        }
        for letter in ["4", "6", "f", "d", "v", "h"] {
            daemon = daemon.arg(flag(letter, ""));
        }
        Self(parse(&daemon, words).into_iter().flatten().collect())
    }

    /// Lists the options that `other` does not have. `None` if it has all of them.
    fn missing_in(&self, other: &Self) -> Option<String> {
        let missing = self.0.iter().filter(|option| !other.0.contains(option));
        let shown =
            |option: &Given| format!("-{} {}", option.letter, option.value.to_string_lossy());
        let shown: Vec<String> = missing.map(shown).collect();
        (!shown.is_empty()).then(|| shown.join(" ").trim_end().escape_debug().to_string())
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns the value of the last option with this letter.
    pub fn value(&self, letter: char) -> Option<&OsStr> {
        let mut options = self.0.iter().rev();
        let option = options.find(|option| option.letter == letter)?;
        Some(&option.value)
    }

    /// Returns the advanced settings. Ignores invalid ones, with which the daemon does not start.
    pub fn settings<S: Settings + Default>(&self) -> S {
        let mut settings = S::default();
        for option in self.0.iter().filter(|option| option.letter == 'S') {
            for (name, value) in split(&option.value.to_string_lossy()) {
                let _ = settings.apply(&format!("{name}={value}"));
            }
        }
        settings
    }
}

/// Returns the command line of a process. `None` if it is another program.
fn command_line(process: i32, name: &str) -> Option<Vec<OsString>> {
    let bytes = fs::read(format!("/proc/{process}/cmdline")).ok()?;
    let words: Vec<OsString> = bytes
        .strip_suffix(b"\0")
        .unwrap_or(&bytes)
        .split(|byte| *byte == 0)
        .map(|word| OsStr::from_bytes(word).to_owned())
        .collect();
    let is_daemon = Path::new(words.first()?).file_name() == Some(name.as_ref());
    is_daemon.then_some(words)
}

/// Returns the file from which the unit of a daemon takes its options.
pub fn options_file(name: &str) -> String {
    // The file in /etc/sysconfig replaces the other one.
    let sysconfig = format!("/etc/sysconfig/{name}");
    if Path::new(&sysconfig).exists() {
        sysconfig
    } else {
        format!("/etc/default/{name}")
    }
}

/// Finds options in the files of the unit with which the daemon does not start. `parse` is the
/// parser of that daemon.
pub fn check_options(
    name: &'static str,
    parse: fn(Vec<OsString>) -> Result<(), String>,
) -> Option<Finding> {
    let files = OptionFiles::read(Path::new("/etc"), name);
    let reason = parse([&[name.into()], files.used()].concat()).err()?;
    Some(Finding::error(
        Code::OptionsInvalid,
        format!(
            "{name} cannot start with its configured options: {}",
            reason.replace(char::is_control, " ").trim_end_matches('.')
        ),
        by_hand(format!(
            "correct this option in {} ({name}(8) lists all options)",
            options_file(name)
        )),
    ))
}

/// Finds options in the files of the unit that the running daemon does not have.
pub fn check_pending_options(daemon: Source<'_>, name: &'static str) -> Option<Finding> {
    let pending = DaemonOptions::pending(daemon, name)?;
    let file = options_file(name);
    // Without SELinux, the program is missing or prints nothing.
    if output_of("restorecon", &["-nv", &file]).is_ok_and(|changes| !changes.trim().is_empty()) {
        return Some(Finding::warning(
            Code::RestartDaemon,
            format!(
                "{file} has the wrong SELinux label, so systemd may ignore it. {name} is running without these options: {pending}"
            ),
            by_hand(format!("run restorecon {file} && systemctl restart {name}")),
        ));
    }
    Some(Finding::warning(
        Code::RestartDaemon,
        format!("{name} will use different options the next time it starts: {pending}"),
        by_hand(format!(
            "undo this change to {file}. To keep the change, {}, then run this command again",
            restart(name)
        )),
    ))
}

/// Finds options that have no effect, because another file or a later line replaces them.
pub fn check_option_files(etc: &Path, name: &str) -> Option<Finding> {
    check_replaced_file(etc, name).or_else(|| {
        ["sysconfig", "default"]
            .into_iter()
            .find_map(|dir| check_replaced_line(etc, dir, name))
    })
}

fn check_replaced_line(etc: &Path, dir: &str, name: &str) -> Option<Finding> {
    let used = DaemonOptions::of_words(OptionFiles::read(etc, name).used());
    let file = etc.join(dir).join(name);
    let variable = variable_of(name);
    let mut lines = assignments(&fs::read(&file).ok()?, &variable);
    let (winner, _) = lines.pop()?;
    let (line, lost) = lines.into_iter().find_map(|(line, value)| {
        Some((
            line,
            DaemonOptions::of_words(&words(&value)).missing_in(&used)?,
        ))
    })?;
    Some(Finding::warning(
        Code::OptionsReplaced,
        format!(
            "Line {winner} of {} overrides line {line} and omits the following: {lost}",
            file.display()
        ),
        by_hand(format!(
            "keep only one {variable} line, with all the options that you need, then {}",
            restart(name)
        )),
    ))
}

fn check_replaced_file(etc: &Path, name: &str) -> Option<Finding> {
    let files = OptionFiles::read(etc, name);
    let used = DaemonOptions::of_words(files.used());
    let lost = DaemonOptions::of_words(files.replaced()).missing_in(&used)?;
    let etc = etc.display();
    Some(Finding::warning(
        Code::OptionsReplaced,
        format!(
            "{etc}/sysconfig/{name} overrides the options in {etc}/default/{name} and omits the following: {lost}"
        ),
        by_hand(format!(
            "move the options that you need to {etc}/sysconfig/{name}, delete the others, then {}",
            restart(name)
        )),
    ))
}

fn restart(name: &str) -> String {
    Supervisor::find().advice("restart", name)
}

#[cfg(test)]
mod tests {
    use super::*;
    use libqdevice::server::QnetdSettings;

    #[test]
    fn names_options_that_sysconfig_replaces() {
        let dir = tempfile::tempdir().unwrap();
        let etc = dir.path();
        let write = |dir: &str, value: &str| {
            fs::create_dir_all(etc.join(dir)).unwrap();
            let line = format!("COROSYNC_QNETD_OPTIONS=\"{value}\"\n");
            let text = [b"# B\xfcro\n", line.as_bytes()].concat();
            fs::write(etc.join(dir).join("corosync-qnetd"), text).unwrap();
            let finding = check_option_files(etc, "corosync-qnetd")?;
            assert_eq!(finding.code, Code::OptionsReplaced);
            Some(finding.text)
        };
        let alone = write("default", "-p 7 \\\n -s req");
        let replaced = write("sysconfig", "-p7");
        let repeated = write("sysconfig", "-s req -d -p 7");
        assert_eq!((alone, repeated), (None, None));
        assert!(
            replaced
                .unwrap()
                .ends_with("and omits the following: -s req")
        );
    }

    #[test]
    fn names_the_overriding_line() {
        for dir in ["default", "sysconfig"] {
            let etc = tempfile::tempdir().unwrap();
            let file = etc.path().join(dir).join("x");
            fs::create_dir(etc.path().join(dir)).unwrap();
            let check = |text| {
                fs::write(&file, text).unwrap();
                check_option_files(etc.path(), "x").map(|finding| finding.text)
            };
            let expected = format!(
                "Line 5 of {} overrides line 2 and omits the following: -s req",
                file.display()
            );
            assert_eq!(
                check("#\nX_OPTIONS='-s\nreq'\n\nX_OPTIONS="),
                Some(expected)
            );
            assert_eq!(check("X_OPTIONS=\nX_OPTIONS=-d\nX_OPTIONS=-4d\n"), None);
        }
    }

    #[test]
    fn ignores_invalid_settings() {
        let words = ["-d", "-p", "7", "-S", "nss_db_dir=/a,listen_backlog=x"];
        let given = DaemonOptions::of_words(&words.map(Into::into));
        assert_eq!(given.value('p'), Some("7".as_ref()));
        let settings: QnetdSettings = given.settings();
        assert_eq!(settings.nss_db_dir, "/a");
        assert_eq!(
            settings.listen_backlog,
            QnetdSettings::default().listen_backlog
        );
    }

    #[test]
    fn reads_command_line_of_the_named_program_only() {
        let process = i32::try_from(std::process::id()).unwrap();
        let program = std::env::current_exe().unwrap();
        let own = program.file_name().unwrap().to_str().unwrap();
        assert!(command_line(process, own).is_some());
        assert_eq!(command_line(process, "corosync-qnetd"), None);
    }
}
