//! System bus with the distribution's rules and our policy files, and a monitor for its signals.

use crate::follower::Follower;
use crate::process::Process;
use serde_json::Value;
use std::collections::BTreeSet;
use std::fs;
use std::io::{self, BufRead as _, BufReader};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

/// Default socket of the system bus.
pub const SOCKET: &str = "/run/dbus/system_bus_socket";

/// polkit daemon on Debian.
pub const POLKITD: &str = "/usr/lib/polkit-1/polkitd";
/// Directory of polkit's actions.
pub const ACTIONS: &str = "/usr/share/polkit-1/actions";
/// Directory of polkit's rules.
pub const RULES: &str = "/etc/polkit-1/rules.d";

/// A running `dbus-daemon`. Dropping it stops the bus.
#[derive(Debug)]
pub struct Bus {
    /// The process.
    pub daemon: Process,
    address: String,
}

impl Bus {
    /// Starts a system bus with [`configuration`]. The caller must have a `/run` of its own.
    ///
    /// # Errors
    ///
    /// The bus does not start.
    pub fn system() -> io::Result<Self> {
        let file = Path::new("/run/bus.conf");
        fs::write(file, configuration()?)?;
        fs::create_dir_all("/run/dbus")?;
        Self::start(Command::new("dbus-daemon"), file)
    }

    /// Starts a bus, and waits until it accepts connections. `command` runs `dbus-daemon`, and gets
    /// its options from here.
    ///
    /// # Errors
    ///
    /// The bus does not start.
    pub fn start(mut command: Command, configuration: &Path) -> io::Result<Self> {
        command
            .arg(format!("--config-file={}", configuration.display()))
            .args(["--nofork", "--nopidfile", "--print-address"])
            .stdin(Stdio::null())
            .stdout(Stdio::piped());
        let mut daemon = Process::start(&mut command)?;
        let output = daemon.stdout.take().ok_or(io::ErrorKind::BrokenPipe)?;
        match BufReader::new(output).lines().next() {
            Some(address) => Ok(Self {
                daemon,
                address: address?,
            }),
            None => Err(io::Error::other(format!("dbus-daemon: {}", daemon.wait()?))),
        }
    }

    /// Returns the address of the bus, as `DBUS_SYSTEM_BUS_ADDRESS` takes it.
    #[must_use]
    pub fn address(&self) -> &str {
        &self.address
    }
}

/// Returns the path of `name` in the top directory of the repository.
#[must_use]
pub fn top(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR"))
        .join("../..")
        .join(name)
}

/// Returns the distribution's bus configuration, adapted for a private test bus.
///
/// It includes only our policy files and polkit's.
///
/// # Errors
///
/// The distribution's configuration cannot be read.
pub fn configuration() -> io::Result<String> {
    let text = fs::read_to_string("/usr/share/dbus-1/system.conf")?;
    let dropped = [
        "<fork/>",
        "<user>",
        "<syslog/>",
        "<pidfile>",
        "<servicehelper>",
        "<includedir>",
        "<include ",
        "<standard_",
    ];
    let is_kept = |line: &&str| {
        let line = line.trim_start();
        !dropped.iter().any(|word| line.starts_with(word))
    };
    let kept: Vec<&str> = text.lines().filter(is_kept).collect();
    // polkitd installs its own policy there.
    let policies = format!(
        "<includedir>{}</includedir><includedir>/usr/share/dbus-1/system.d</includedir></busconfig>",
        fs::canonicalize(top("dist/dbus"))?.display()
    );
    Ok(kept.join("\n").replace("</busconfig>", &policies))
}

/// Returns name and text of each of our polkit action files.
///
/// # Errors
///
/// A file cannot be read.
pub fn actions() -> io::Result<Vec<(String, String)>> {
    let mut files = Vec::new();
    for file in fs::read_dir(top("dist/polkit"))? {
        let file = file?;
        let name = file.file_name().to_string_lossy().into_owned();
        files.push((name, fs::read_to_string(file.path())?));
    }
    Ok(files)
}

/// A D-Bus signal.
#[derive(Debug, Clone, PartialEq)]
pub struct Heard {
    /// Path of the sending object.
    pub path: String,
    /// Name of the signal, without the interface.
    pub member: String,
    /// Arguments as `busctl` prints them.
    pub arguments: Vec<Value>,
}

impl Heard {
    /// Parses a line of `busctl monitor --json=short`. `None` if it is another kind of message.
    #[must_use]
    pub fn read(line: &str) -> Option<Self> {
        let message: Value = serde_json::from_str(line).ok()?;
        if message["type"] != "signal" {
            return None;
        }
        Some(Self {
            path: message["path"].as_str()?.to_owned(),
            member: message["member"].as_str()?.to_owned(),
            arguments: message["payload"]["data"].as_array()?.clone(),
        })
    }

    /// Formats the name of the signal and its first `arguments` arguments as one line.
    #[must_use]
    pub fn line(&self, arguments: usize) -> String {
        let shown = self.arguments.iter().take(arguments);
        let values = shown.map(|value| {
            value
                .as_str()
                .map_or_else(|| value.to_string(), str::to_owned)
        });
        let words: Vec<String> = [self.member.clone()].into_iter().chain(values).collect();
        words.join(" ")
    }

    /// Returns the event number of a signal. `None` if the signal does not report an event.
    #[must_use]
    pub fn sequence(&self) -> Option<u64> {
        let details = self.arguments.last()?.as_object()?;
        details.get("time")?;
        self.arguments.iter().rev().nth(1)?.as_u64()
    }
}

/// Receiver of all signals of a bus name.
pub type Monitor = Follower<Heard>;

/// Starts `busctl` as a monitor of a bus name. Returns once it receives signals.
///
/// # Errors
///
/// The program cannot be started.
pub fn monitor(mut command: Command, name: &str) -> io::Result<Monitor> {
    command
        .args(["--system", "monitor", "--json=short", name])
        .stderr(Stdio::piped());
    let mut monitor = Follower::start(&mut command, Heard::read)?;
    // busctl prints "Monitoring bus message stream." once it receives signals.
    monitor.first_error_line()?;
    Ok(monitor)
}

/// Returns the words in the first column of a table in docs/reference/dbus.md. `heading` is the
/// start of the heading above the table.
#[must_use]
pub fn documented(heading: &str) -> BTreeSet<&'static str> {
    let text = include_str!("../../../docs/reference/dbus.md");
    let heading = format!("### {heading}");
    let below = text.lines().skip_while(|line| !line.starts_with(&heading));
    let table = below.skip(1).take_while(|line| !line.starts_with('#'));
    let cells = table.filter_map(|line| line.strip_prefix("| `")?.split('`').next());
    cells.collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_signal_with_event_number() {
        let line = r#"{"type":"signal","path":"/x","member":"NodeGone","payload":{"type":"sta{sv}",
            "data":["prod",7,{"time":{"type":"t","data":1}}]}}"#;
        let received = Heard::read(line).unwrap();
        assert_eq!(
            (received.line(2), received.sequence()),
            ("NodeGone prod 7".into(), Some(7))
        );
        assert_eq!(Heard::read(&line.replace("signal", "method_call")), None);
    }

    #[test]
    fn documented_reads_one_table() {
        let votes = documented("Votes");
        assert!(votes.contains("wait-for-reply") && !votes.contains("alone"));
        assert!(documented("Reasons of votes").contains("tie-breaker"));
    }
}
