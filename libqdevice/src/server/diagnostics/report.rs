//! Reports of the server for the tools and D-Bus. They only read its parts.

use super::status::security_text;
use crate::base::{Algorithm, ClusterName, KeepActivePartition, NodeId, Protection, Quorate, Time};
use crate::report::{
    Clients, ClusterReport, ConfiguredNode, Heading, HeuristicsResults, History, Moment,
    NodeReport, ServerReport, WaitsFor,
};
use crate::server::Server;
use crate::server::cluster::{Cluster, Session};

/// Position in the cluster list, to read it page by page. The default is the start.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Cursor(pub(super) u64);

impl Cursor {
    /// Returns the position with this number.
    pub const fn at(number: u64) -> Self {
        Self(number)
    }

    /// Returns the number of the position.
    pub const fn number(self) -> u64 {
        self.0
    }
}

/// Converts a time of the server's clock to calendar time.
pub type Wall<'a> = &'a dyn Fn(Time) -> Moment;

impl Server {
    /// Returns the reply to the IPC command `json status`.
    ///
    /// The caller fills in the start time, the event loop lag, the certificates, the failures, and
    /// the lost and unstable clusters.
    pub fn server_report(&self, heading: Heading) -> ServerReport {
        let config = &self.config;
        let history = &self.history;
        let failures = history.auth_failures.iter();
        ServerReport {
            heading,
            started_at_ms: Moment::default(),
            listen: config.address.clone(),
            tls: config.tls,
            client_certificate_required: config.client_cert_required,
            clients: Clients {
                maximum: config.max_clients,
                ..self.count_all_clients()
            },
            clusters: count(self.parts.clusters.len()),
            max_receive_bytes: config.settings.max_client_receive_size,
            max_send_bytes: config.settings.max_client_send_size,
            event_loop_lag_ms: 0,
            auth_failures: failures.map(|(&why, &n)| (why.to_owned(), n)).collect(),
            too_many_clients: history.too_many_clients,
            revoked_certificates: count(self.parts.admission.revoked_count()),
            certificates: Vec::new(),
            failures: Vec::new(),
            lost_clusters: Vec::new(),
            unplanned_restart: false,
            history_gap: None,
            muted_clusters: Vec::new(),
            unstable_clusters: Vec::new(),
        }
    }

    /// Returns the report of a cluster. `None` if none of its nodes is connected.
    pub fn cluster_report(&self, name: &ClusterName, wall: Wall<'_>) -> Option<ClusterReport> {
        Some(self.report_cluster(self.parts.clusters.named(name)?, wall))
    }

    /// Whether a node of this cluster is connected.
    pub fn has_cluster(&self, name: &ClusterName) -> bool {
        self.parts.clusters.named(name).is_some()
    }

    /// Returns the names of the connected clusters.
    pub fn cluster_names(&self) -> Vec<ClusterName> {
        let names = self.parts.clusters.iter().map(Cluster::name);
        names.cloned().collect()
    }

    /// Returns the numbers of connected clusters and of their nodes.
    pub fn connected(&self) -> (usize, usize) {
        let nodes = self
            .parts
            .clusters
            .iter()
            .map(|cluster| cluster.sessions().count());
        (self.parts.clusters.len(), nodes.sum())
    }

    /// Returns up to `most` clusters in order of creation, starting at `from`.
    ///
    /// Also returns the position of the next page, if there is one.
    pub fn cluster_page(
        &self,
        from: Cursor,
        most: usize,
        wall: Wall<'_>,
    ) -> (Vec<ClusterReport>, Option<Cursor>) {
        let (page, next) = self.parts.clusters.page(from.0, most);
        let reports = page
            .into_iter()
            .map(|cluster| self.report_cluster(cluster, wall));
        (reports.collect(), next.map(Cursor))
    }

    /// Returns the decisions of a cluster. `None` if no history is kept.
    pub fn history(&self, name: &ClusterName, heading: Heading, wall: Wall<'_>) -> Option<History> {
        let cluster = self.parts.clusters.named(name);
        let connected = cluster.map(|cluster| cluster.summary().history);
        let history = connected.or_else(|| self.history.disconnected(name))?;
        Some(History {
            heading,
            cluster: name.to_text().0,
            connected: cluster.is_some(),
            decisions: history.decisions.decisions(wall).collect(),
            failures: Vec::new(),
        })
    }

    /// Returns the text of `corosync-qnetd-tool security`.
    pub fn security(&self) -> Vec<u8> {
        let report = self.server_report(Heading::of("qnetd-status", Moment::default()));
        let clusters = self.parts.clusters.iter().map(|cluster| {
            (
                cluster.name(),
                count_admitted(cluster.sessions().map(|(_, session)| session)),
            )
        });
        security_text(&report, clusters)
    }

    /// Returns a one-line summary for the service manager.
    pub fn summary(&self) -> String {
        let clusters = counted(self.parts.clusters.len(), "cluster");
        let clients = counted(self.parts.connections.len(), "client");
        format!("{clusters}, {clients}")
    }

    fn count_all_clients(&self) -> Clients {
        let sessions = self.parts.clusters.iter().flat_map(Cluster::sessions);
        let admitted = count_admitted(sessions.map(|(_, session)| session));
        let connected = count(self.parts.connections.len());
        Clients {
            connected,
            not_admitted: connected - admitted.connected,
            ..admitted
        }
    }

    fn report_cluster(&self, cluster: &Cluster, wall: Wall<'_>) -> ClusterReport {
        let summary = cluster.summary();
        let (name, name_hex) = cluster.name().to_text();
        let nodes: Vec<NodeReport> = cluster
            .sessions()
            .filter_map(|(node, session)| self.report_node(cluster, node, session, wall))
            .collect();
        // Connected nodes speak every few seconds, so their last message gives the time.
        let last_heard = cluster
            .sessions()
            .filter_map(|(_, session)| self.parts.connections.get(session.peer()))
            .map(|connection| connection.contact().last_heard)
            .max();
        // Only ffsplit has this setting.
        let keep_active_partition = summary.algorithm == Algorithm::FfSplit
            && summary
                .members
                .values()
                .all(|member| member.keep_active_partition == KeepActivePartition::Enabled);
        ClusterReport {
            name,
            name_hex,
            algorithm: summary.algorithm,
            tie_breaker: summary.tie_breaker,
            keep_active_partition,
            finding: summary.finding.clone(),
            waits_for: summary.blocking_grant.map(|blocking_grant| WaitsFor {
                node: blocking_grant.holder,
                until_ms: wall(blocking_grant.until),
            }),
            awaits_nodes: cluster.awaits_nodes(),
            last_decision: summary.history.decisions.last(),
            counts: summary.history.counts(),
            refused_copy: last_heard.and_then(|now| cluster.refused_copy(now)),
            nodes,
        }
    }

    fn report_node(
        &self,
        cluster: &Cluster,
        id: NodeId,
        session: &Session,
        wall: Wall<'_>,
    ) -> Option<NodeReport> {
        let summary = cluster.summary();
        let member = summary.members.get(&id)?;
        let connection = self.parts.connections.get(session.peer())?;
        let contact = connection.contact();
        let shown = session.shown();
        let configured = member.config.list().0.iter().map(|node| ConfiguredNode {
            id: node.id,
            data_center: node.data_center,
            name: summary.names.get(node.id).cloned(),
        });
        Some(NodeReport {
            id,
            name: summary.names.get(id).cloned(),
            address: connection.address().to_string(),
            protection: session.protection(),
            certificate: connection.certificate().map(ToString::to_string),
            connected_at_ms: wall(connection.since()),
            last_heard_at_ms: wall(contact.last_heard),
            heartbeat_ms: contact.heartbeat.0.into(),
            about: (*member.about).clone(),
            configured: configured.collect(),
            ring: member.ring,
            membership: member.membership.list().ids().collect(),
            heuristics: HeuristicsResults {
                latest: member.heuristics,
                membership: shown.membership_heuristics,
                regular: shown.regular_heuristics,
            },
            quorate: member.quorate == Some(Quorate::Yes),
            vote: shown.votes.any,
            ruling: shown.votes.ruling,
            current_vote: shown.votes.current,
            may_cast: cluster.guard().holder(id).is_some(),
            joining: cluster.relay().is_joining(id),
            version: Some(version_of(session)),
        })
    }
}

fn version_of(session: &Session) -> String {
    match session.profile() {
        Some(profile) => profile.version.to_string(),
        None => "C".to_owned(),
    }
}

/// Counts admitted clients by protection.
fn count_admitted<'a>(sessions: impl Iterator<Item = &'a Session>) -> Clients {
    let mut clients = Clients::default();
    for session in sessions {
        clients.connected += 1;
        match session.protection() {
            Protection::Plain => clients.plain += 1,
            Protection::Encrypted => clients.encrypted += 1,
            Protection::Verified => clients.verified += 1,
        }
    }
    clients
}

fn count(number: usize) -> u64 {
    u64::try_from(number).unwrap_or(u64::MAX)
}

/// Returns a text such as "1 client" or "2 clients".
fn counted(number: usize, noun: &str) -> String {
    let plural = if number == 1 { "" } else { "s" };
    format!("{number} {noun}{plural}")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::{NodeName, RingId};
    use crate::base::{Trigger, Vote, VoteReason};
    use crate::report::Decision;
    use crate::server::fixture::{Bench, config, confirmation, init, membership};
    use crate::server::{Event, Notice, PeerId, ServerConfig};
    use crate::vote::Finding;
    use crate::wire::Init;

    fn bench() -> Bench {
        Bench::with(ServerConfig {
            history: 8,
            ..ServerConfig::default()
        })
    }

    fn wall(at: Time) -> Moment {
        Moment(1_000_000 + at.as_millis())
    }

    fn heading() -> Heading {
        Heading::of("test", Moment(0))
    }

    /// A cluster of nodes 1 and 2.
    fn two_nodes() -> Bench {
        bench().with_nodes(&[1, 2])
    }

    /// Returns an INIT with these names of nodes.
    fn naming(node: u32, names: &[(u32, &str)]) -> Init {
        let names = names
            .iter()
            .map(|(id, name)| (NodeId(*id), NodeName::new(name.as_bytes())));
        Init {
            node_names: names.collect(),
            ..init(node)
        }
    }

    fn names(bench: &Bench) -> String {
        let report = bench.server.cluster_report(&"K".into(), &wall).unwrap();
        report.names().list(&[1, 2, 3].map(NodeId))
    }

    #[test]
    fn names_of_missing_nodes_are_known() {
        let mut bench = bench();
        bench.admit_with(1, "K", naming(1, &[(1, "a"), (2, "b"), (3, "c")]));
        bench.send(1, config(&[1, 2, 3]));
        assert_eq!(names(&bench), "a, b, c");
        // Other nodes cannot rename a connected one.
        bench.admit_with(2, "K", naming(2, &[(1, "x"), (2, "new"), (3, "y")]));
        assert_eq!(names(&bench), "a, new, y");
        bench.handle(Event::Gone { peer: PeerId(2) });
        bench.admit_with(3, "K", naming(2, &[(2, "a")]));
        assert_eq!(names(&bench), "1, 2, y");
    }

    #[test]
    fn log_has_names_behind_the_words_of_c() {
        let mut bench = bench();
        bench.admit_with(1, "K", naming(1, &[(1, "a")]));
        let client = bench.server.parts.client(PeerId(1)).unwrap();
        assert!(client.to_string().ends_with(" (cluster K, node_id 1)"));
        let notice = Notice::Tested(client);
        assert_eq!(notice.facts().1.node_name.unwrap().as_str(), "a");
    }

    #[test]
    fn records_split_with_inputs_and_reason() {
        let mut bench = two_nodes();
        bench.advance(500);
        bench.send(2, membership(RingId::new(2, 12), &[2]));
        bench.send(1, membership(RingId::new(1, 12), &[1]));
        bench.send(2, confirmation(2));
        let history = bench.server.history(&"K".into(), heading(), &wall).unwrap();
        let [.., unsettled, judged, confirmed] = history.decisions.as_slice() else {
            panic!("three decisions")
        };
        assert_eq!(unsettled.finding, Finding::Unsettled);
        assert_eq!(
            (unsettled.node, unsettled.at_ms),
            (Some(NodeId(2)), Moment(1_000_500))
        );
        assert_eq!(
            judged.finding,
            Finding::Partition {
                nodes: [NodeId(1)].into(),
                reason: VoteReason::TieBreaker
            }
        );
        let seen: Vec<_> = judged
            .inputs
            .iter()
            .map(|input| (input.node.0, input.ring))
            .collect();
        assert_eq!(seen, [(1, RingId::new(1, 12)), (2, RingId::new(2, 12))]);
        let votes = |decision: &Decision| {
            let sent = decision.told.iter();
            sent.map(|sent| (sent.node.0, sent.vote))
                .collect::<Vec<_>>()
        };
        assert_eq!(votes(judged), [(2, Vote::Nack)]);
        assert_eq!(confirmed.trigger, Trigger::Confirmed);
        assert_eq!(votes(confirmed), [(1, Vote::Ack)]);
    }

    #[test]
    fn cluster_report_has_grants_and_counters() {
        let bench = two_nodes();
        let report = bench.server.cluster_report(&"K".into(), &wall).unwrap();
        assert_eq!(report.nodes.iter().filter(|node| node.may_cast).count(), 2);
        assert_eq!(report.counts.votes_sent.ack, 2);
        assert_eq!(bench.server.cluster_report(&"L".into(), &wall), None);
    }

    #[test]
    fn disconnected_cluster_keeps_its_history() {
        let mut bench = two_nodes();
        for peer in [1, 2] {
            bench.handle(Event::Gone { peer: PeerId(peer) });
        }
        let history = bench.server.history(&"K".into(), heading(), &wall).unwrap();
        assert!(!history.connected);
        let last = history.decisions.last().unwrap();
        assert_eq!((last.trigger, last.node), (Trigger::Left, Some(NodeId(1))));
        assert_eq!(bench.server.history(&"L".into(), heading(), &wall), None);
    }

    #[test]
    fn lists_clusters_in_pages() {
        let mut bench = bench();
        for (peer, name) in [(1, "c"), (2, "a"), (3, "b")] {
            bench.admit(peer, name, 1);
        }
        let names = |page: &[ClusterReport]| {
            page.iter()
                .map(|cluster| cluster.name.clone())
                .collect::<Vec<_>>()
        };
        let (page, next) = bench.server.cluster_page(Cursor::default(), 2, &wall);
        assert_eq!(names(&page), ["c", "a"]);
        // A cluster that disconnects meanwhile does not end the list.
        bench.handle(Event::Gone { peer: PeerId(3) });
        let (page, next) = bench.server.cluster_page(next.unwrap(), 2, &wall);
        assert_eq!((names(&page), next), (vec![], None));
    }

    #[test]
    fn history_does_not_affect_equality() {
        let (with, mut without) = (two_nodes(), Bench::new());
        without.connect(1);
        assert_ne!(with.server, without.server);
        let mut later = two_nodes();
        later.server.history.now = Time::from_millis(77);
        later.server.history.too_many_clients = 5;
        assert_eq!(with.server, later.server);
    }

    #[test]
    fn counts_nodes_votes_and_disconnects() {
        let mut bench = two_nodes();
        bench.admit(3, "L", 1);
        assert_eq!(bench.server.connected(), (2, 3));
        bench.send(1, membership(RingId::new(1, 12), &[1]));
        bench.send(2, membership(RingId::new(2, 12), &[2]));
        bench.handle(Event::Gone { peer: PeerId(2) });
        let cluster = bench.server.parts.clusters.named(&"K".into()).unwrap();
        let counts = cluster.summary().history.counts();
        assert_eq!(counts.votes_sent.nack, 1);
        let disconnects: Vec<_> = counts.disconnects.into_iter().collect();
        assert_eq!(disconnects, [("closed".to_owned(), 1)]);
    }

    #[test]
    fn counts_clients_without_required_tls() {
        let mut bench = Bench::with(ServerConfig {
            tls: crate::base::TlsSupport::Required,
            ..ServerConfig::default()
        });
        bench.connect_named(1, "K");
        bench.send(1, crate::wire::Message::Init(init(1)));
        assert_eq!(
            bench.server.history.auth_failures,
            [("tls-required", 1)].into()
        );
    }

    #[test]
    fn cursor_keeps_its_number() {
        assert_eq!(Cursor::at(7).number(), 7);
    }
}
