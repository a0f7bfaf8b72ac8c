//! The command `wait`: waits until the quorum device works on every node.

use crate::site::{CONF, Votequorum, cmap_of};
use crate::{doctor, reports};
use libqdevice::base::{Millis, NodeId, NodeList, NodeNames, NodeState, Vote, vote_times};
use libqdevice::client::{ClusterConfig, QdeviceSettings};
use libqdevice::corosync_conf::CorosyncConf;
use libqdevice::io::os_error::Plain;
use libqdevice::io::{clock, corosync_conf};
use libqdevice::report::{BackingServer, DeviceReport, Heading, LinkReport, Moment, QuorumView};
use serde::Serialize;
use std::io::{self, IsTerminal as _, Write as _};
use std::thread;
use std::time::Duration;
use tool_common::answer::Source;
use tool_common::cli::{Context, Format};
use tool_common::tool::{Exit, print, print_json};
use tool_common::{deadline, words};

/// State that ends the wait.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Goal {
    /// All nodes are members, and cast the vote.
    Votes,
    /// Every arbiter grants that vote too, so the quorum does not depend on a host that has just returned.
    SafeReboot,
}

/// Runs `wait`. After `limit` it prints what is missing.
pub(super) fn run(context: &Context, votequorum: Votequorum, goal: Goal, limit: Duration) -> Exit {
    let missing = wait(limit, || {
        let mut missing = missing_votes(votequorum);
        if goal == Goal::SafeReboot {
            let socket = doctor::daemon_socket(&context.socket);
            match reports::status(Source::at(&socket)) {
                Ok(report) => missing.extend(missing_for_reboot(&report)),
                Err(why) => missing.push(format!(
                    "Cannot ask corosync-qdevice about its arbiters: {why}"
                )),
            }
        }
        missing
    });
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
struct Report<'a> {
    #[serde(flatten)]
    heading: Heading,
    succeeded: bool,
    missing: &'a [String],
}

/// Waits until `check` finds no problem, at most for `limit`. Returns a line for each problem that remains.
#[expect(
    clippy::disallowed_methods,
    reason = "votequorum does not report changes of the devices of other nodes"
)]
fn wait(limit: Duration, check: impl Fn() -> Vec<String>) -> Vec<String> {
    let started = clock::now();
    let mut progress = Progress::new();
    loop {
        // A daemon that hangs must not keep a script beyond its limit.
        let missing = deadline::within(deadline::DOCTOR, &check);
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

/// Returns a line for each arbiter that does not grant the vote to all members, and one for a missing quorum.
fn missing_for_reboot(report: &DeviceReport) -> Vec<String> {
    let mut missing = Vec::new();
    for server in report.all_servers() {
        if let Some(what) = lack_of_arbiter(&server, report) {
            missing.push(format!("Arbiter {} {what}", server.host));
        }
    }
    if !report.quorate {
        missing.push("This node has no quorum".to_owned());
    }
    missing
}

fn lack_of_arbiter(server: &BackingServer, report: &DeviceReport) -> Option<String> {
    let now = report.heading.at_ms;
    if !server.is_connected() {
        Some("is not connected".to_owned())
    } else if has_missed_echo(&server.link, now) {
        Some("does not answer".to_owned())
    } else if let Some(seconds) = server.link.seconds_of_wait(now) {
        Some(format!("has restarted, and waits about {seconds} s"))
    } else if !server.counts {
        Some("does not count yet".to_owned())
    } else if server.vote != Vote::Ack {
        Some("does not grant the vote".to_owned())
    } else {
        let node = server.link.unconnected_members.first()?;
        Some(format!(
            "is not connected to {}",
            report.names().phrase(*node)
        ))
    }
}

/// Whether a reply is overdue. The connection to a machine that has lost its power stays open until the lease ends.
fn has_missed_echo(link: &LinkReport, now: Moment) -> bool {
    let heartbeat = link.heartbeat_ms.and_then(|millis| millis.try_into().ok());
    let silence = vote_times::missed_echo(heartbeat.map_or(vote_times::LONGEST, Millis));
    let longest = u64::from(silence.0) + link.round_trip_ms.unwrap_or(0);
    let heard_at = link.echo_reply_at_ms.or(link.connected_at_ms);
    heard_at.is_none_or(|at| now.0 > at.0 + longest)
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
    use libqdevice::report::ConnectionState;

    fn missing_after(change: impl FnOnce(&mut BackingServer, Moment)) -> String {
        let mut report = crate::fixture::device();
        report.servers = vec![report.all_servers().remove(0); 3];
        report.servers[2].host = "third".into();
        change(&mut report.servers[2], report.heading.at_ms);
        missing_for_reboot(&report).join("\n")
    }

    #[test]
    fn reboot_needs_every_arbiter() {
        assert_eq!(missing_after(|_, _| {}), "");
        assert_eq!(
            missing_after(|third, _| third.link.state = ConnectionState::Connecting),
            "Arbiter third is not connected"
        );
        assert_eq!(
            missing_after(|third, now| third.link.echo_reply_at_ms = Some(Moment(now.0 - 5_000))),
            "Arbiter third does not answer"
        );
        assert_eq!(
            missing_after(|third, now| third.link.waits_until_ms = Some(Moment(now.0 + 11_200))),
            "Arbiter third has restarted, and waits about 12 s"
        );
        assert_eq!(
            missing_after(|third, _| third.counts = false),
            "Arbiter third does not count yet"
        );
        assert_eq!(
            missing_after(|third, _| third.vote = Vote::Nack),
            "Arbiter third does not grant the vote"
        );
        assert_eq!(
            missing_after(|third, _| third.link.unconnected_members = vec![NodeId(2)]),
            "Arbiter third is not connected to east2"
        );
    }

    #[test]
    fn reboot_needs_quorum() {
        let mut report = crate::fixture::device();
        report.quorate = false;
        assert_eq!(missing_for_reboot(&report), ["This node has no quorum"]);
    }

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
