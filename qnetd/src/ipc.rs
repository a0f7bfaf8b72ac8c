use crate::failures::Failures;
use libqdevice::base::{ClusterName, Millis, Time};
use libqdevice::report::{Certificate, ClusterReport, History};
use libqdevice::server::{Cursor, NoTakeOver, Server, list_text, status_text};
use qdevice_health::events::{ClusterHealth, Outbox};
use qdevice_system::clock::{self, heading, wall_moment};
use qdevice_system::history::Recorder;
use qdevice_system::ipc::{Piece, QnetdJson, QnetdRequest, Reply, SendMode};
use qdevice_system::ipc_server::Then;

/// A query from a tool, with the data that only the hub knows.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Query<'a> {
    pub(crate) line: &'a [u8],
    /// Position at which the requested piece of the reply starts. `None` for the first piece.
    pub(crate) from: Option<u64>,
    /// Time the query has waited, in milliseconds.
    pub(crate) waited: u64,
    pub(crate) started: Time,
    /// Certificates in use.
    pub(crate) certificates: &'a [Certificate],
    /// Last failures of clients.
    pub(crate) failures: &'a Failures,
    pub(crate) health: &'a ClusterHealth,
    pub(crate) is_unplanned_restart: bool,
    pub(crate) history: &'a Recorder,
    pub(crate) outbox: &'a Outbox,
}

/// Answer to a query.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Answer {
    /// The complete reply, and the action after it.
    Reply(Reply, Then),
    /// One piece of a long reply. The whole reply at once would delay votes for too long.
    Piece(Piece),
    /// Stream of all events from now on.
    Events,
    /// How each hook has last ended.
    Hooks,
    /// Results of the hooks, after they have run for a test.
    TestHooks,
    /// Take a cluster over from another server, then reply that this is done.
    TakeOver(ClusterName),
    /// Forget a cluster that is not connected, then reply whether it was known.
    Forget(ClusterName),
    /// Mute the mail about a cluster. The reply is empty.
    Mute(ClusterName, Millis),
    /// End the mute of a cluster. The reply is empty.
    Unmute(ClusterName),
}

/// Answers a request line.
pub(crate) fn answer(server: &Server, query: Query<'_>) -> Answer {
    let closing = |reply| Answer::Reply(reply, Then::Close);
    match QnetdRequest::parse(query.line) {
        Ok(QnetdRequest::Status(verbosity)) => {
            let text = status_text(&server.server_report(heading("qnetd-status")), verbosity);
            closing(Reply::ok(text, "Can't get QNetd status"))
        }
        Ok(QnetdRequest::List {
            verbosity,
            cluster: Some(name),
        }) => {
            let found = server.cluster_report(&name, &wall_moment);
            let text = list_text(found.as_slice(), verbosity);
            closing(Reply::ok(text, LIST_TOO_LONG))
        }
        Ok(QnetdRequest::List {
            verbosity,
            cluster: None,
        }) => {
            let from = Cursor::at(query.from.unwrap_or_default());
            let (clusters, next) = server.cluster_page(from, PAGE, &wall_moment);
            let text = list_text(&clusters, verbosity);
            let next = next.map(Cursor::number);
            let mode = SendMode::Collected(LIST_TOO_LONG);
            Answer::Piece(Piece { text, next, mode })
        }
        Ok(QnetdRequest::Security) => {
            closing(Reply::ok(server.security(), "Can't get QNetd security"))
        }
        Ok(QnetdRequest::TakeOver(name)) => match server.check_take_over(&name) {
            Ok(()) if is_joining(server, &name) => {
                closing(Reply::error(ClusterReport::TAKE_OVER_ON_NODE))
            }
            Ok(()) => Answer::TakeOver(name),
            Err(why) => closing(no_take_over(&name, why)),
        },
        Ok(QnetdRequest::Forget(name)) => match server.cluster_report(&name, &wall_moment) {
            Some(_) => closing(Reply::error(&format!("Cluster {name} is connected"))),
            None => Answer::Forget(name),
        },
        Ok(QnetdRequest::Mute(name, length)) => Answer::Mute(name, length),
        Ok(QnetdRequest::Unmute(name)) => Answer::Unmute(name),
        Ok(QnetdRequest::Json(request)) => answer_in_json(server, request, query),
        Ok(QnetdRequest::Shutdown) => {
            tracing::debug!("IPC client requested shutdown");
            Answer::Reply(Reply::done(), Then::Shutdown)
        }
        Err(error) => {
            tracing::debug!("IPC client: {error}");
            closing(Reply::from(error))
        }
    }
}

fn is_joining(server: &Server, name: &ClusterName) -> bool {
    let cluster = server.cluster_report(name, &wall_moment);
    cluster.is_some_and(|cluster| cluster.is_joining())
}

fn no_take_over(name: &ClusterName, why: NoTakeOver) -> Reply {
    match why {
        NoTakeOver::Unnecessary => {
            let text = format!("Nothing to take over: cluster {name} already uses this arbiter\n");
            Reply::ok(text, LIST_TOO_LONG)
        }
        NoTakeOver::NotConnected => Reply::error(&format!("Cluster {name} is not connected")),
        NoTakeOver::TooEarly(node) => Reply::error(&format!(
            "Node {node} has just connected. Try again in a few seconds"
        )),
        NoTakeOver::OldArbiter(node, arbiters) => Reply::error(&format!(
            "Node {node} can still reach {}. Stop corosync-qnetd there first, or wait until all nodes are up, at which point \
             they will switch arbiters automatically",
            arbiters.join(", ")
        )),
    }
}

fn answer_in_json(server: &Server, request: QnetdJson, query: Query<'_>) -> Answer {
    let reply = match request {
        QnetdJson::Status => {
            let mut report = server.server_report(heading("qnetd-status"));
            report.started_at_ms = wall_moment(query.started);
            report.event_loop_lag_ms = query.waited;
            report.certificates = query.certificates.to_vec();
            report.failures = query.failures.all();
            report.unplanned_restart = query.is_unplanned_restart;
            report.history_gap = query.history.gap();
            report.lost_clusters = query.health.lost(clock::now(), report.heading.at_ms);
            report.unstable_clusters = query.health.unstable();
            report.muted_clusters = query.outbox.muted_clusters(report.heading.at_ms);
            Reply::json(&report)
        }
        QnetdJson::Events => return Answer::Events,
        QnetdJson::Hooks => return Answer::Hooks,
        QnetdJson::TestHooks => return Answer::TestHooks,
        QnetdJson::List(name) => return list_in_json(server, name.as_ref(), query.from),
        QnetdJson::History(name) => match history(server, query.failures, &name) {
            Some(history) => Reply::json(&history),
            None => Reply::error(&format!("Cluster {name} is unknown")),
        },
        QnetdJson::WhatIf(name, split) => {
            let heading = heading("qnetd-what-if");
            match server.what_if(&name, &split.parts, &split.unreachable, heading) {
                Ok(answer) => Reply::json(&answer),
                Err(fault) => Reply::error(&fault.to_string()),
            }
        }
    };
    Answer::Reply(reply, Then::Close)
}

/// Returns the decisions about a cluster and the last failures of its clients. `None` if there are
/// neither.
pub(crate) fn history(server: &Server, failures: &Failures, name: &ClusterName) -> Option<History> {
    let heading = heading("qnetd-history");
    let failures = failures.of(name);
    match server.history(name, heading.clone(), &wall_moment) {
        Some(history) => Some(History {
            failures,
            ..history
        }),
        None if failures.is_empty() => None,
        // None of its nodes has been admitted.
        None => Some(History {
            heading,
            cluster: name.to_text().0,
            connected: false,
            decisions: Vec::new(),
            failures,
        }),
    }
}

/// Returns the next piece of the JSON cluster list.
fn list_in_json(server: &Server, name: Option<&ClusterName>, from: Option<u64>) -> Answer {
    let (clusters, next) = match name {
        Some(name) => (
            server
                .cluster_report(name, &wall_moment)
                .into_iter()
                .collect(),
            None,
        ),
        None => server.cluster_page(Cursor::at(from.unwrap_or_default()), PAGE, &wall_moment),
    };
    match list_piece(&clusters, from, next) {
        Ok(text) => Answer::Piece(Piece {
            text,
            next: next.map(Cursor::number),
            mode: SendMode::Streamed,
        }),
        Err(error) => Answer::Reply(Reply::error(&error.to_string()), Then::Close),
    }
}

/// Returns the JSON text of some clusters. `from` is `None` in the first piece, and `next` in the
/// last.
fn list_piece(
    clusters: &[ClusterReport],
    from: Option<u64>,
    next: Option<Cursor>,
) -> Result<Vec<u8>, serde_json::Error> {
    let first = from.is_none();
    let last = next.is_none();
    let mut text = Vec::new();
    if first {
        serde_json::to_writer(&mut text, &heading("qnetd-list"))?;
        // Append the list as the last field of the heading.
        text.pop();
        text.extend(b",\"clusters\":[");
    }
    for (index, cluster) in clusters.iter().enumerate() {
        if index > 0 || !first {
            text.push(b',');
        }
        text.push(b'\n');
        serde_json::to_writer(&mut text, cluster)?;
    }
    if last {
        text.extend(b"\n]}\n");
    }
    Ok(text)
}

const LIST_TOO_LONG: &str = "Can't get QNetd cluster list";

/// Clusters per piece of a list.
const PAGE: usize = 4;

#[cfg(test)]
mod tests {
    use super::*;
    use libqdevice::base::{NodeId, RingId};
    use libqdevice::report::{ClusterList, Moment, ServerReport};
    use libqdevice::server::{Action, Event, PeerId, QnetdSettings, ServerConfig};
    use libqdevice::wire::{Init, Message, PreInit};
    use qdevice_health::events::Source;

    fn server(settings: QnetdSettings) -> Server {
        Server::new(ServerConfig {
            address: "*:5403".into(),
            settings,
            ..ServerConfig::default()
        })
    }

    fn ask(server: &Server, line: &str, from: Option<u64>) -> Answer {
        let query = Query {
            line: line.as_bytes(),
            from,
            waited: 3,
            started: Time::default(),
            certificates: &[],
            failures: &Failures::default(),
            health: &ClusterHealth::default(),
            is_unplanned_restart: false,
            history: &Recorder::default(),
            outbox: &Outbox::new(Source::Qnetd, Time::default(), Moment(0), clock::time_text),
        };
        answer(server, query)
    }

    /// Returns all pieces of a reply.
    fn reply_text(server: &Server, line: &str) -> String {
        let (mut text, mut from) = (Vec::new(), None);
        loop {
            match ask(server, line, from) {
                Answer::Reply(reply, _) => {
                    return String::from_utf8(reply.encode(1 << 20).unwrap()).unwrap();
                }
                Answer::Events
                | Answer::Hooks
                | Answer::TestHooks
                | Answer::TakeOver(_)
                | Answer::Forget(_)
                | Answer::Mute(..)
                | Answer::Unmute(_) => {
                    unreachable!("no test sends this request")
                }
                Answer::Piece(piece) => {
                    text.extend(piece.text);
                    from = piece.next;
                    if from.is_none() {
                        return String::from_utf8(text).unwrap();
                    }
                }
            }
        }
    }

    /// Returns a server with this number of clusters, one node each.
    fn with_clusters(clusters: u64) -> Server {
        let mut server = server(QnetdSettings::default());
        let mut out: Vec<Action> = Vec::new();
        for number in 0..clusters {
            let peer = PeerId(number);
            let mut handle = |event| server.handle(Time::default(), event, &mut out);
            handle(Event::Accepted {
                peer,
                address: "192.0.2.1:1".into(),
            });
            let preinit = PreInit::new(1, format!("c{number}").as_str());
            let init = Init::ffsplit(2, NodeId(1), RingId::new(1, 4));
            for message in [Message::PreInit(preinit), Message::Init(init)] {
                handle(Event::Received {
                    peer,
                    message: Ok(message),
                });
            }
        }
        server
    }

    #[test]
    fn status_keeps_tabs_for_scripts() {
        let text = reply_text(&server(QnetdSettings::default()), "status\n");
        assert!(
            text.starts_with("OK\nQNetd address:\t\t\t*:5403\n"),
            "{text}"
        );
    }

    #[test]
    fn list_of_unknown_cluster_is_empty() {
        let server = server(QnetdSettings::default());
        assert_eq!(reply_text(&server, "list cluster \"unknown\"\n"), "OK\n");
    }

    #[test]
    fn only_exact_shutdown_command_works() {
        let server = server(QnetdSettings::default());
        assert_eq!(
            ask(&server, "shutdown\n", None),
            Answer::Reply(Reply::done(), Then::Shutdown)
        );
        assert_eq!(
            reply_text(&server, "shut down\n"),
            "Error\nUnknown command 'shut'\n"
        );
    }

    #[test]
    fn paged_list_equals_whole_list() {
        let server = with_clusters(50);
        let verbosity = libqdevice::base::Verbosity::Verbose;
        let (clusters, _) = server.cluster_page(Cursor::default(), usize::MAX, &wall_moment);
        let whole = String::from_utf8(list_text(&clusters, verbosity)).unwrap();
        assert_eq!(reply_text(&server, "list verbose\n"), whole);
        let list: ClusterList = serde_json::from_str(&reply_text(&server, "json list\n")).unwrap();
        assert_eq!(list.clusters.len(), 50);
        assert_eq!(list.clusters[49].name, "c49");
    }

    #[test]
    fn empty_and_filtered_lists_are_valid_json() {
        for (clusters, line) in [(0, "json list\n"), (3, "json list cluster \"c1\"\n")] {
            let text = reply_text(&with_clusters(clusters), line);
            let list: ClusterList = serde_json::from_str(&text).unwrap();
            assert_eq!(list.clusters.len(), usize::from(clusters == 3), "{text}");
        }
    }

    #[test]
    fn json_status_includes_event_loop_lag() {
        let text = reply_text(&with_clusters(2), "json status\n");
        let status: ServerReport =
            serde_json::from_str(text.strip_prefix("OK\n").unwrap()).unwrap();
        assert_eq!((status.event_loop_lag_ms, status.clusters), (3, 2));
        assert_eq!(status.heading.schema, 1);
    }

    #[test]
    fn unknown_cluster_and_node_are_errors() {
        let server = with_clusters(1);
        let refused = |line| reply_text(&server, line);
        assert_eq!(
            refused("forget cluster c0\n"),
            "Error\nCluster c0 is connected\n"
        );
        assert_eq!(
            refused("json history cluster \"x\"\n"),
            "Error\nCluster x is unknown\n"
        );
        assert_eq!(
            refused("json what-if cluster \"c0\" split 1/7\n"),
            "Error\nNode 7 is not configured in this cluster\n"
        );
    }
}
