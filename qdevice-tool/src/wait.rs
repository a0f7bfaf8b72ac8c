//! The command `wait`: waits until the quorum device works on every node.

use crate::doctor;
use crate::site::{CONF, Votequorum, cmap_of};
use libqdevice::base::Millis;
use libqdevice::client::{ClusterConfig, QdeviceSettings};
use libqdevice::report::Heading;
use qdevice_cli::cli::Context;
use qdevice_cli::tool::{Exit, print, print_json};
use qdevice_system::answer::Source;
use qdevice_system::corosync_conf::{CorosyncConf, file as conf_file};
use qdevice_system::ipc::QdeviceJson;
use qdevice_system::os_error::Plain;
use qdevice_system::{Format, clock, deadline};
use serde::Serialize;
use std::io::{self, IsTerminal as _, Write as _};
use std::path::Path;
use std::thread;
use std::time::Duration;

/// State that ends the wait.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Goal {
    /// All nodes are members, and cast the vote.
    Votes,
    /// The verdict says that the cluster can spare any one host.
    SafeReboot,
}

/// Runs `wait`. After `limit` it prints what is missing.
pub(super) fn run(context: &Context, votequorum: Votequorum, goal: Goal, limit: Duration) -> Exit {
    let mut unchecked = Vec::new();
    let socket = || qdevice_system::daemon_options::qdevice_socket(&context.socket);
    let missing = wait(limit, || match goal {
        Goal::Votes => missing_votes(&socket(), votequorum),
        Goal::SafeReboot => {
            let diagnosis = doctor::diagnose_before_reboot(&socket(), votequorum);
            unchecked.clone_from(&diagnosis.verdict.unchecked);
            diagnosis.reasons_against_reboot()
        }
    });
    if missing.is_empty() {
        for text in unchecked {
            context.tool.complain(&format_args!("Not checked: {text}"));
        }
    }
    let printed = match context.format {
        Format::Json => print_json(&Report {
            heading: clock::heading("qdevice-wait"),
            succeeded: missing.is_empty(),
            missing: &missing,
        }),
        Format::Text if missing.is_empty() => Exit::Done,
        Format::Text => print(&(missing.join("\n") + "\n")),
    };
    if printed == Exit::Done && !missing.is_empty() {
        Exit::Missing
    } else {
        printed
    }
}

/// Output of `wait --json`.
#[derive(Serialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub(crate) struct Report<'a> {
    #[serde(flatten)]
    heading: Heading,
    succeeded: bool,
    missing: &'a [String],
}

/// Waits until `check` finds no problem, at most for `limit`. Returns a line for each problem that
/// remains.
#[expect(
    clippy::disallowed_methods,
    reason = "votequorum does not report changes of the devices of other nodes"
)]
fn wait(limit: Duration, mut check: impl FnMut() -> Vec<String>) -> Vec<String> {
    let started = clock::now();
    let time_left = || limit.saturating_sub(Duration::from_millis(clock::now().since(started)));
    loop {
        // A slow source gets all the time that is left. One that hangs must not keep a script much
        // beyond its limit.
        let time = Millis(time_left().as_millis().try_into().unwrap_or(u32::MAX));
        let missing = deadline::within(time.max(deadline::DOCTOR), &mut check);
        let left = time_left();
        if missing.is_empty() || left.is_zero() {
            replace_line("");
            return missing;
        }
        show_progress(&missing, left);
        thread::sleep(left.min(PAUSE));
    }
}

/// Returns a line for each problem. Empty if the device votes on every configured node.
fn missing_votes(socket: &Path, votequorum: Votequorum) -> Vec<String> {
    let conf = match conf_file::read(CONF.as_ref()) {
        Ok(bytes) => CorosyncConf::parse(&bytes),
        Err(error) => return vec![format!("Cannot read {CONF}: {}", Plain(&error))],
    };
    let config = ClusterConfig::from_cmap(&cmap_of(&conf), &QdeviceSettings::default());
    // The report only explains a missing vote, so a daemon that sends none changes nothing else.
    let report = deadline::within(REPORT_TIME, || {
        Source::at(socket).read(&QdeviceJson::Status.line()).ok()
    });
    match (config, votequorum.view()) {
        (Err(fault), _) => vec![format!("{CONF}: {fault}")],
        (_, Err(why)) => vec![why],
        (Ok(config), Ok(view)) => {
            doctor::nodes_without_vote(&config.names, &config.nodes, &view, report.as_ref())
        }
    }
}

/// Shows on the terminal what is missing.
fn show_progress(missing: &[String], left: Duration) {
    if let [first, rest @ ..] = missing {
        let more = match rest.len() {
            0 => String::new(),
            count => format!(", and {count} more"),
        };
        replace_line(&format!("{first}{more} ({} s left)", left.as_secs()));
    }
}

/// Replaces the current line on the terminal. Without a terminal, nothing is shown.
fn replace_line(text: &str) {
    if io::stderr().is_terminal() {
        let _ = write!(io::stderr(), "{CLEAR}{text}");
    }
}

/// Moves the cursor to the start of the line and clears it.
const CLEAR: &str = "\r\x1b[K";

/// Time in which the daemon must send its report.
const REPORT_TIME: Millis = Millis(500);

/// Time between two checks.
const PAUSE: Duration = Duration::from_secs(1);
