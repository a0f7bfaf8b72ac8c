//! sbd, which resets this node when it does not trust the quorum. [sbd: src/sbd-cluster.c]
//!
//! sbd reads its file only when it starts, and then overwrites its command line and environment. So
//! the file shows the timeout of the running sbd only if it has not changed since. With a disk, the
//! timeout is in the header of that disk. sbd keeps the timeout of its start there too, although it
//! restarts the watcher of a disk whose header has changed.

use super::pacemaker::is_true;
use super::{Known, Unknown};
use qdevice_system::option_files::{last_value, words};
use qdevice_system::program::output_of;
use qdevice_system::sbd::{PID_FILE, Watcher, watchers};
use std::fs::{self, Metadata};
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::time::Duration;

/// Files of sbd. Tests use others.
#[derive(Debug)]
pub(crate) struct SbdFiles {
    /// The configuration that its unit reads.
    pub(crate) conf: PathBuf,
    pub(crate) pid: PathBuf,
    /// Link that exists while sbd starts with corosync.
    pub(crate) link: PathBuf,
    /// The program of crmsh.
    pub(crate) crmsh: PathBuf,
}

impl Default for SbdFiles {
    fn default() -> Self {
        Self {
            conf: conf_file(Path::new("/etc")),
            pid: PID_FILE.into(),
            link: "/etc/systemd/system/corosync.service.requires/sbd.service".into(),
            crmsh: "/usr/sbin/crm".into(),
        }
    }
}

/// Returns the file of sbd on this distribution. sbd ignores a file in the place of another
/// distribution.
fn conf_file(etc: &Path) -> PathBuf {
    let is_debian = etc.join("debian_version").exists();
    etc.join(if is_debian {
        "default/sbd"
    } else {
        "sysconfig/sbd"
    })
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Sbd {
    /// Path of its configuration.
    pub(crate) file: PathBuf,
    /// Watchdog of the sbd that runs. `None` if none does.
    pub(crate) running: Option<Known<Watchdog>>,
    /// Whether `running` is unknown only because the file was written after the start of sbd. That
    /// is not a sign of a fault.
    pub(crate) is_file_newer: bool,
    /// Watchdog after the next start.
    pub(crate) configured: Known<Watchdog>,
    /// Seconds by which sbd delays its next start, and with it that of Pacemaker. `None` if
    /// `configured` is unknown.
    pub(crate) delay: Option<u64>,
    /// Whether crmsh is installed. It resets the delay and the start limit of sbd whenever it adds
    /// or removes a node or the device. [crmsh: `adjust_properties` in bootstrap.py]
    pub(crate) has_crmsh: bool,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Watchdog {
    pub(crate) seconds: u64,
    /// The disk that has this timeout. sbd needs no quorum while its disks answer.
    pub(crate) disk: Option<String>,
    /// Seconds that `fence_sbd` waits after it has written to that disk.
    pub(crate) msgwait: Option<u64>,
    /// Whether the header of the disk may be newer than sbd, which then runs with another timeout.
    pub(crate) may_be_newer: bool,
}

impl Watchdog {
    /// Returns the seconds after which the other nodes assume that a node has reset itself. Without
    /// a disk, this is the recommended `stonith-watchdog-timeout`.
    pub(crate) fn reset_wait(&self) -> u64 {
        self.msgwait.unwrap_or(self.seconds.saturating_mul(2))
    }
}

impl SbdFiles {
    /// Returns the seconds after which systemd ends a start of sbd. `None` without sbd or without a
    /// known limit.
    pub(crate) fn start_limit(&self) -> Option<u64> {
        if !self.conf.exists() {
            return None;
        }
        let property = output_of("systemctl", &["show", "--property=TimeoutStartUSec", "sbd"]);
        time_span(property.ok()?.strip_prefix("TimeoutStartUSec=")?)
    }

    /// Returns the seconds for which the unit of Pacemaker sleeps before it starts. It is 0 without
    /// sbd.
    pub(crate) fn pacemaker_delay(&self) -> u64 {
        if !self.conf.exists() {
            return 0;
        }
        let property = output_of(
            "systemctl",
            &["show", "--property=ExecStartPre", "pacemaker"],
        );
        property.map_or(0, |commands| time_of_sleeps(&commands))
    }
}

impl Sbd {
    /// Returns `None` unless an sbd that depends on the quorum runs, or starts with corosync.
    pub(crate) fn look(files: &SbdFiles) -> Option<Self> {
        let file = &files.conf;
        let text = fs::read(file)
            .map(|bytes| String::from_utf8_lossy(&bytes).into_owned())
            .map_err(|error| Unknown(format!("{} cannot be read: {error}", file.display())));
        let watchers = watchers(&files.pid);
        let needs_quorum = match &watchers {
            Some(watchers) => watchers.iter().any(|watcher| watcher.title == "Cluster"),
            None => files.link.is_symlink() && text.as_deref().map_or(true, watches_cluster),
        };
        if !needs_quorum {
            return None;
        }
        let configured = text.clone().and_then(|text| configured(&text));
        let delay = match (&text, &configured) {
            (Ok(text), Ok(watchdog)) => Some(start_delay(text, watchdog)),
            _ => None,
        };
        let mut is_file_newer = false;
        let running = watchers.map(|watchers| {
            let disk_watchers = watchers.iter().filter(|watcher| watcher.is_of_disk());
            if let Some(oldest) = disk_watchers.min_by_key(|watcher| watcher.delay) {
                return of_watched_disk(oldest);
            }
            is_file_newer = has_changed_since(file, &files.pid);
            if is_file_newer {
                let file = file.display();
                return Err(Unknown(format!("{file} has changed since sbd started")));
            }
            match configured.clone()? {
                Watchdog {
                    disk: Some(disk), ..
                } => Err(Unknown(format!("sbd is not watching {disk}"))),
                watchdog => Ok(watchdog),
            }
        });
        Some(Self {
            file: file.clone(),
            running,
            is_file_newer,
            configured,
            delay,
            has_crmsh: files.crmsh.exists(),
        })
    }

    /// Whether sbd has a disk, now and after its next start.
    pub(crate) fn has_disk(&self) -> bool {
        let mut watchdogs = self.running.iter().chain([&self.configured]);
        watchdogs.all(|watchdog| watchdog.as_ref().is_ok_and(|it| it.disk.is_some()))
    }

    /// Whether sbd is known to have no disk. A disk that cannot be read is not a sign of that.
    pub(crate) fn is_diskless(&self) -> bool {
        let watchdogs = self.running.iter().chain([&self.configured]);
        watchdogs.flatten().any(|watchdog| watchdog.disk.is_none())
    }
}

/// Whether a file, or a symbolic link that leads to it, has changed after another file.
fn has_changed_since(file: &Path, other: &Path) -> bool {
    match (fs::metadata(file), fs::metadata(other)) {
        (Ok(content), Ok(other)) => {
            let since = time_of_change(&other);
            time_of_change(&content) > since || has_link_since(file, since)
        }
        _ => true,
    }
}

/// Copying can keep the time of modification, but not this time.
fn time_of_change(file: &Metadata) -> (i64, i64) {
    (file.ctime(), file.ctime_nsec())
}

/// Whether a symbolic link on the way to a file is newer than a time. The file must exist, so that
/// the links have no loop.
fn has_link_since(file: &Path, since: (i64, i64)) -> bool {
    file.ancestors().any(|link| {
        let (Ok(target), Ok(own)) = (fs::read_link(link), fs::symlink_metadata(link)) else {
            return false;
        };
        time_of_change(&own) > since || has_link_since(&link.with_file_name(target), since)
    })
}

/// Returns the watchdog of a running sbd from the watcher of a disk. A new header has another UUID.
fn of_watched_disk(watcher: &Watcher) -> Known<Watchdog> {
    let title = &watcher.title;
    let disk = title.split(" - ").next().unwrap_or(title);
    let uuid = title.split_once("uuid: ").map_or("", |(_, uuid)| uuid);
    let header = header(disk)?;
    if !header.contains(uuid) {
        return Err(Unknown(format!("{disk} has changed since sbd started")));
    }
    Ok(Watchdog {
        may_be_newer: watcher.delay >= FIRST_WATCHERS,
        ..of_header(disk, &header)?
    })
}

fn header(disk: &str) -> Known<String> {
    Ok(output_of("sbd", &["-d", disk, "dump"])?)
}

fn of_header(disk: &str, header: &str) -> Known<Watchdog> {
    let timeout = |name: &str| {
        let mut fields = header.lines().filter_map(|line| line.split_once(':'));
        let (_, value) = fields.find(|(key, _)| key.trim_end() == name)?;
        value.trim().parse().ok()
    };
    match timeout("Timeout (watchdog)") {
        Some(seconds) => Ok(Watchdog {
            seconds,
            disk: Some(disk.to_owned()),
            msgwait: timeout("Timeout (msgwait)"),
            may_be_newer: false,
        }),
        None => Err(Unknown(format!("the header of {disk} has no timeout"))),
    }
}

/// Returns the shortest watchdog of the disks in this file, or `None` without a disk. sbd takes
/// that of the first disk that answers.
fn of_disks(text: &str, read: impl Fn(&str) -> Known<Watchdog>) -> Option<Known<Watchdog>> {
    let mut lists = options(text, 'd');
    if lists.is_empty() {
        lists.extend(variable(text, "SBD_DEVICE"));
    }
    let disks = lists.iter().flat_map(|list| list.split(';')).map(str::trim);
    let mut watchdogs = disks.filter(|disk| !disk.is_empty()).map(read);
    let shorter = |one, other| std::cmp::min_by_key(one, other, |it: &Watchdog| it.seconds);
    let first = watchdogs.next()?;
    Some(first.map(|first| watchdogs.flatten().fold(first, shorter)))
}

/// Returns the watchdog with which sbd starts from this file. Options in `SBD_OPTS` replace the
/// variables.
fn configured(text: &str) -> Known<Watchdog> {
    if let Some(watchdog) = of_disks(text, |disk| of_header(disk, &header(disk)?)) {
        return watchdog;
    }
    let seconds = match options(text, '1')
        .pop()
        .or_else(|| variable(text, "SBD_WATCHDOG_TIMEOUT"))
        .as_deref()
    {
        None | Some("") => DEFAULT_SECONDS,
        Some(value) => seconds(value).ok_or_else(|| {
            Unknown(format!(
                "SBD_WATCHDOG_TIMEOUT is \"{}\"",
                value.escape_debug()
            ))
        })?,
    };
    Ok(Watchdog {
        seconds,
        disk: None,
        msgwait: None,
        may_be_newer: false,
    })
}

/// Returns the seconds for which sbd sleeps at its start. [sbd: `main` in src/sbd-inquisitor.c]
fn start_delay(text: &str, watchdog: &Watchdog) -> u64 {
    match variable(text, "SBD_DELAY_START") {
        Some(value) if is_true(&value.to_lowercase()) => watchdog.reset_wait(),
        // sbd does not wait if the value is invalid.
        Some(value) => seconds(&value).unwrap_or(0),
        None => 0,
    }
}

/// Parses a time that systemd prints, such as `1min 30s`. Returns `None` for `infinity`.
fn time_span(text: &str) -> Option<u64> {
    text.split_whitespace().map(seconds).sum()
}

/// Adds up the calls of `sleep` among the commands that systemd prints for a unit.
fn time_of_sleeps(commands: &str) -> u64 {
    let time = |field: &str| {
        let (program, time) = field.trim().strip_prefix("argv[]=")?.split_once(' ')?;
        Path::new(program)
            .ends_with("sleep")
            .then(|| seconds(time))?
    };
    commands
        .split(';')
        .filter_map(time)
        .fold(0, u64::saturating_add)
}

fn watches_cluster(text: &str) -> bool {
    let is_off = variable(text, "SBD_PACEMAKER")
        .is_some_and(|value| ["no", "n", "false", "off", "0"].contains(&&*value.to_lowercase()));
    !is_off || !options(text, 'c').is_empty()
}

/// Parses a time such as `35` or `35s`. [Pacemaker: `crm_get_msec`]
fn seconds(value: &str) -> Option<u64> {
    let unit = value.trim_start_matches(|letter: char| letter.is_ascii_digit());
    let number: u64 = value.strip_suffix(unit)?.parse().ok()?;
    match &*unit.trim().to_lowercase() {
        "ms" | "msec" => Some(number / 1000),
        "" | "s" | "sec" => Some(number),
        "m" | "min" => number.checked_mul(60),
        "h" | "hr" => number.checked_mul(3600),
        _ => None,
    }
}

fn variable(text: &str, name: &str) -> Option<String> {
    let value = last_value(text.as_bytes(), name)?;
    Some(String::from_utf8_lossy(&value).trim().to_owned())
}

/// Returns the value of each occurrence of an option in `SBD_OPTS`, as `getopt` finds them. A flag
/// has an empty value.
fn options(text: &str, wanted: char) -> Vec<String> {
    let line = words(&last_value(text.as_bytes(), "SBD_OPTS").unwrap_or_default());
    // They are parts of a text, so all of them are UTF-8.
    let mut words = line.iter().filter_map(|word| word.to_str());
    let mut values = Vec::new();
    while let Some(word) = words.next() {
        let mut letters = word.strip_prefix('-').unwrap_or_default().chars();
        while let Some(letter) = letters.next() {
            let takes_value = OPTIONS_WITH_VALUE.contains(letter);
            let value = match (takes_value, letters.as_str()) {
                (false, _) => "",
                (true, "") => words.next().unwrap_or_default(),
                (true, attached) => attached,
            };
            if letter == wanted {
                values.push(value.to_owned());
            }
            if takes_value {
                break;
            }
        }
    }
    values
}

/// [sbd: `main` in src/sbd-inquisitor.c]
const OPTIONS_WITH_VALUE: &str = "Cwdnp12345tIFSsr";

/// Watchdog timeout of an sbd without a setting.
const DEFAULT_SECONDS: u64 = 5;

/// sbd starts its first watchers at once. A watcher sleeps for at least this time before it notices
/// a new header and is replaced.
const FIRST_WATCHERS: Duration = Duration::from_secs(1);

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn finds_sleeps_among_the_commands_of_a_unit() {
        let command = |line| format!("ExecStartPre={{ path=/bin/x ; argv[]={line} ; pid=0 }}\n");
        let all = ["/bin/sleep 100", "/bin/echo 7", "sleep 1m"].map(command);
        assert_eq!(time_of_sleeps(&all.concat()), 160);
        assert_eq!(time_of_sleeps(""), 0);
    }
    use std::os::unix::fs::symlink;

    #[test]
    fn reads_the_timeout_as_sbd_does() {
        for (text, seconds) in [
            ("#SBD_WATCHDOG_TIMEOUT=60", Some(5)),
            ("SBD_WATCHDOG_TIMEOUT=\"35\"", Some(35)),
            ("SBD_DEVICE=\nSBD_WATCHDOG_TIMEOUT=35s", Some(35)),
            ("SBD_WATCHDOG_TIMEOUT=1min", Some(60)),
            ("SBD_WATCHDOG_TIMEOUT=3500ms", Some(3)),
            ("SBD_WATCHDOG_TIMEOUT=35\nSBD_OPTS=\"-n a -1 7\"", Some(7)),
            ("SBD_WATCHDOG_TIMEOUT=35\nSBD_OPTS=\"-v1 7\"", Some(7)),
            ("SBD_OPTS=\"-1 35 -vP17\"", Some(7)),
            ("SBD_OPTS=\"-1 '7' -n -135 -nnode135\"", Some(7)),
            (
                "SBD_WATCHDOG_TIMEOUT=35\nSBD_OPTS=\"-v \\\n  -1 5\"",
                Some(5),
            ),
            ("SBD_WATCHDOG_TIMEOUT=soon", None),
        ] {
            let found = configured(text).ok().map(|watchdog| watchdog.seconds);
            assert_eq!(found, seconds, "{text}");
        }
    }

    #[test]
    fn reads_the_delay_as_sbd_does() {
        let header = "Timeout (watchdog) : 35\nTimeout (loop)     : 1\nTimeout (msgwait)  : 90";
        let disk = of_header("/dev/disk", header).unwrap();
        let diskless = configured("SBD_WATCHDOG_TIMEOUT=35").unwrap();
        for (value, delays) in [
            ("no", [0, 0]),
            ("soon", [0, 0]),
            ("Yes", [90, 70]),
            ("1", [90, 70]),
            ("120", [120, 120]),
            ("2min", [120, 120]),
        ] {
            let text = format!("SBD_DELAY_START={value}");
            let found = [&disk, &diskless].map(|watchdog| start_delay(&text, watchdog));
            assert_eq!(found, delays, "{value}");
        }
    }

    #[test]
    fn reads_the_start_limit_of_systemd() {
        let found = ["45s\n", "2min 30s\n", "1h\n", "infinity\n"].map(time_span);
        assert_eq!(found, [Some(45), Some(150), Some(3600), None]);
    }

    #[test]
    fn shortest_timeout_of_the_disks_counts() {
        let read = |disk: &str| of_header(disk, &format!("Timeout (watchdog) : {disk}"));
        let seconds = |text| of_disks(text, read).map(|it| it.map(|it| it.seconds).ok());
        assert_eq!(seconds("SBD_DEVICE=\"35;5;40\""), Some(Some(5)));
        assert_eq!(seconds("SBD_OPTS=\"-d 35 -d 5\""), Some(Some(5)));
        assert_eq!(seconds("SBD_DEVICE=\"35;broken\""), Some(Some(35)));
        assert_eq!(seconds("SBD_DEVICE=\"broken;35\""), Some(None));
        assert_eq!(seconds("SBD_DEVICE="), None);
    }

    #[test]
    fn distribution_decides_about_the_file() {
        let etc = tempfile::tempdir().unwrap();
        let etc = etc.path();
        fs::create_dir(etc.join("default")).unwrap();
        fs::write(etc.join("default/sbd"), "").unwrap();
        assert_eq!(conf_file(etc), etc.join("sysconfig/sbd"));
        fs::remove_file(etc.join("default/sbd")).unwrap();
        fs::write(etc.join("debian_version"), "").unwrap();
        assert_eq!(conf_file(etc), etc.join("default/sbd"));
    }

    #[test]
    fn sbd_without_pacemaker_needs_no_quorum() {
        assert!(watches_cluster(""));
        assert!(!watches_cluster("SBD_PACEMAKER=no"));
        assert!(watches_cluster("SBD_PACEMAKER=no\nSBD_OPTS=-c"));
        assert!(watches_cluster("SBD_PACEMAKER=no\nSBD_OPTS=-vc"));
    }

    #[test]
    #[expect(
        clippy::disallowed_methods,
        reason = "file times are as coarse as the tick of the kernel"
    )]
    fn new_link_to_old_file_is_a_change() {
        let folder = tempfile::tempdir().unwrap();
        let path = |name: &str| folder.path().join(name);
        fs::create_dir(path("old")).unwrap();
        fs::write(path("old/sbd"), "").unwrap();
        symlink("old/sbd", path("old-link")).unwrap();
        symlink("new-link", path("chain")).unwrap();
        fs::write(path("pid"), "").unwrap();
        std::thread::sleep(Duration::from_millis(30));
        symlink("old/sbd", path("new-link")).unwrap();
        symlink(path("old"), path("new-folder")).unwrap();
        for (name, is_change) in [
            ("old/sbd", false),
            ("old-link", false),
            ("new-link", true),
            ("chain", true),
            ("new-folder/sbd", true),
        ] {
            let found = has_changed_since(&path(name), &path("pid"));
            assert_eq!(found, is_change, "{name}");
        }
    }
}
