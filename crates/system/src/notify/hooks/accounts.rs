//! Adds the accounts of the incidents to an all-clear. They come from the history, so that they are
//! the same as those of the command `history`.
//!
//! A child process reads the history, so that neither its size nor a stalled disk affects the
//! daemon that votes.

use super::run::capture;
use crate::history::HistoryFile;
use crate::{clock, disk_work};
use libqdevice::report::Moment;
use qdevice_health::events::Mail;
use qdevice_health::incidents::{Item, Query};
use serde::{Deserialize, Serialize};
use std::ffi::OsString;
use std::io::{self, Write as _};
use std::process::{Command, ExitCode, Stdio};
use std::time::Duration;

/// The task of the child. It prints one line of JSON with the account of each cluster.
#[derive(Serialize, Deserialize)]
struct Request {
    history: HistoryFile,
    /// The names, each with the start of its alarm.
    clusters: Vec<(String, Moment)>,
}

/// Completes a mail, as far as the history can be read in time.
pub(super) async fn add(mail: &mut Mail, history: Option<HistoryFile>) {
    let Some(history) = history else {
        return;
    };
    if mail.cleared.is_empty() || disk_work::is_stopping() {
        return;
    }
    let cleared = mail.cleared.clone();
    let clusters = cleared.iter().map(|it| (it.cluster.clone(), it.since));
    let clusters = clusters.collect();
    let Ok(request) = serde_json::to_string(&Request { history, clusters }) else {
        return;
    };
    // This path also works after an update has replaced the program.
    let mut command = Command::new("/proc/self/exe");
    command.args([OPTION, &request]);
    command.stdin(Stdio::null()).stderr(Stdio::null());
    let mut output = Vec::new();
    if let Err(error) = capture(command, LONGEST_READ, &mut output).await {
        tracing::debug!("Cannot read the history for a mail: {error}");
    }
    let accounts = serde_json::Deserializer::from_slice(&output).into_iter::<String>();
    let mut bytes = 0;
    for (one, account) in cleared.iter().zip(accounts.map_while(Result::ok)) {
        bytes += account.len();
        if bytes > MAX_BYTES {
            mail.text
                .push_str("\n\nThe history has further incidents, which do not fit here.");
            return;
        }
        if !account.is_empty() {
            mail.add_account(one, &account);
        }
    }
}

/// Acts as the child that writes the accounts for a mail, if this process is one. The `main` of a
/// daemon must call it first. `args` starts with the name of the program.
pub fn run_as_child(args: &[OsString]) -> Option<ExitCode> {
    let [_, option, request] = args else {
        return None;
    };
    if option != OPTION {
        return None;
    }
    // The daemons come first on a host with one core.
    let _ = rustix::process::nice(10);
    let written = serde_json::from_slice(request.as_encoded_bytes())
        .map_err(io::Error::other)
        .and_then(|request| write_accounts(&request));
    Some(written.map_or(ExitCode::FAILURE, |()| ExitCode::SUCCESS))
}

fn write_accounts(request: &Request) -> io::Result<()> {
    for (cluster, since) in &request.clusters {
        let query = Query {
            cluster: Some(cluster),
            since: Some(*since),
            until: None,
            limit: Some(MAX_ITEMS),
        };
        let selection = request.history.select(query, |_, _| {})?;
        let mut paragraphs = Vec::new();
        for item in &selection.items {
            if let Item::Incident(incident) = item {
                paragraphs.push(incident.paragraph(clock::time_text));
            }
        }
        if selection.has_older && !paragraphs.is_empty() {
            paragraphs.insert(0, format!("The history of cluster {cluster} has {OLDER}"));
        }
        writeln!(
            io::stdout(),
            "{}",
            serde_json::to_string(&paragraphs.join("\n\n"))?
        )?;
    }
    Ok(())
}

const OPTION: &str = "--internal-write-accounts";

const OLDER: &str = "earlier entries for this time. The latest incidents follow.";

const LONGEST_READ: Duration = Duration::from_secs(5);

/// Limit for the entries of one cluster, which can be many if a problem has kept returning.
const MAX_ITEMS: usize = 5;

/// The hook gets the text in one environment variable, which Linux limits to 128 KiB.
const MAX_BYTES: usize = 20_000;
