//! The command `wait`: waits until the quorum device works on every node.

use crate::site::{CONF, Votequorum, cmap_of};
use libqdevice::base::{NodeId, NodeList, NodeNames, NodeState};
use libqdevice::client::{ClusterConfig, QdeviceSettings};
use libqdevice::corosync_conf::CorosyncConf;
use libqdevice::io::os_error::Plain;
use libqdevice::io::{clock, corosync_conf};
use libqdevice::report::{Heading, QuorumView};
use serde::Serialize;
use std::io::{self, IsTerminal as _, Write as _};
use std::thread;
use std::time::Duration;
use tool_common::cli::Format;
use tool_common::tool::{Exit, print, print_json};
use tool_common::words;

/// Runs `wait`. After `limit` it prints what is missing.
pub(super) fn run(votequorum: Votequorum, limit: Duration, format: Format) -> Exit {
    let missing = wait(votequorum, limit);
    let printed = match format {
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
struct Report<'a> {
    #[serde(flatten)]
    heading: Heading,
    succeeded: bool,
    missing: &'a [String],
}

/// Waits until every node has the vote, at most for `limit`. Returns a line for each problem that remains.
#[expect(
    clippy::disallowed_methods,
    reason = "votequorum does not report changes of the devices of other nodes"
)]
pub(crate) fn wait(votequorum: Votequorum, limit: Duration) -> Vec<String> {
    let started = clock::now();
    let mut progress = Progress::new();
    loop {
        let missing = missing_votes(votequorum);
        let left = limit.saturating_sub(Duration::from_millis(clock::now().since(started)));
        if missing.is_empty() || left.is_zero() {
            progress.clear();
            return missing;
        }
        progress.show(&missing, left);
        thread::sleep(left.min(PAUSE));
    }
}

/// Returns a line for each problem. Empty if the device votes on every configured node.
fn missing_votes(votequorum: Votequorum) -> Vec<String> {
    let conf = match corosync_conf::read(CONF.as_ref()) {
        Ok(bytes) => CorosyncConf::parse(&bytes),
        Err(error) => return vec![format!("Cannot read {CONF}: {}", Plain(&error))],
    };
    let config = ClusterConfig::from_cmap(&cmap_of(&conf), &QdeviceSettings::default());
    match (config, votequorum.view()) {
        (Err(fault), _) => vec![format!("{CONF}: {fault}")],
        (_, Err(why)) => vec![why],
        (Ok(config), Ok(view)) => missing(&config.names, &config.nodes, &view),
    }
}

/// Returns a line for each configured node whose device does not vote.
fn missing(names: &NodeNames, configured: &NodeList, view: &QuorumView) -> Vec<String> {
    let lacks = |node: NodeId| {
        let name = words::sentence(&names.phrase(node));
        lack(node, view).map(|what| format!("{name} {what}"))
    };
    configured.ids().filter_map(lacks).collect()
}

/// Returns what a node lacks, or `None` if its device votes.
fn lack(node: NodeId, view: &QuorumView) -> Option<&'static str> {
    let members = view.nodes.iter().filter(|it| it.state == NodeState::Member);
    let Some(member) = members.clone().find(|member| member.id == node) else {
        return Some("is not a member of this partition");
    };
    let has = |flag: &str| member.device.iter().any(|found| found == flag);
    if !has("alive") {
        Some("has no running corosync-qdevice")
    } else if !has("cast-vote") {
        Some("has no vote from corosync-qnetd")
    } else {
        None
    }
}

/// Line on the terminal that shows what is missing. Without a terminal, nothing is shown.
struct Progress {
    is_terminal: bool,
}

impl Progress {
    fn new() -> Self {
        let is_terminal = io::stderr().is_terminal();
        Self { is_terminal }
    }

    fn show(&mut self, missing: &[String], left: Duration) {
        if let ([first, rest @ ..], true) = (missing, self.is_terminal) {
            let more = match rest.len() {
                0 => String::new(),
                count => format!(", and {count} more"),
            };
            let text = format!("{first}{more} ({} s left)", left.as_secs());
            let _ = write!(io::stderr(), "{CLEAR}{text}");
        }
    }

    fn clear(&mut self) {
        if self.is_terminal {
            let _ = write!(io::stderr(), "{CLEAR}");
        }
    }
}

/// Moves the cursor to the start of the line and clears it.
const CLEAR: &str = "\r\x1b[K";

/// Time between two checks.
const PAUSE: Duration = Duration::from_secs(1);

#[cfg(test)]
mod tests {
    use super::*;
    use libqdevice::base::NodeName;

    #[test]
    fn names_what_each_node_lacks() {
        let view = QuorumView::example(&[
            (NodeState::Member, &["registered", "alive", "cast-vote"]),
            (NodeState::Member, &["registered", "alive"]),
            (NodeState::Member, &[]),
            (NodeState::Dead, &["registered", "alive", "cast-vote"]),
        ]);
        let names = NodeNames::from_iter([(NodeId(2), NodeName::new(b"db2"))]);
        assert_eq!(
            missing(&names, &NodeList::of_ids([1, 2, 3, 4, 5]), &view),
            [
                "db2 has no vote from corosync-qnetd",
                "Node 3 has no running corosync-qdevice",
                "Node 4 is not a member of this partition",
                "Node 5 is not a member of this partition",
            ]
        );
        assert_eq!(missing(&names, &NodeList::of_ids([1]), &view), [""; 0]);
    }
}
