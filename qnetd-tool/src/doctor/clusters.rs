use super::cluster_names::{self, ip};
use super::daemon::with_options;
use super::verdict::Verdict;
use crate::alarms;
use libqdevice::base::{Algorithm, NodeId, Vote, shell_command};
use libqdevice::report::{ClusterReport, Code, Failure, Moment, ServerReport, Severity};
use qdevice_cli::words;
use qdevice_health::checks::{Finding, worst};
use qdevice_health::fix::by_hand;
use qdevice_health::judgement::{
    ClusterDiagnosis, RENAME_CLUSTER, apart_fix, copy_finding, rename_otherwise, same_on_all_nodes,
};
use qdevice_system::address::unmapped;
use qdevice_system::supervisor::Supervisor;
use std::collections::BTreeMap;

/// Finds wrong cluster names, nodes that keep reconnecting, and clients that cannot connect.
pub(super) fn check(
    server: &ServerReport,
    clusters: &[ClusterReport],
    supervisor: Supervisor,
) -> Vec<Finding> {
    let nodes: usize = clusters.iter().map(|cluster| cluster.nodes.len()).sum();
    let mut findings = vec![Finding::ok(format!(
        "Connected clusters: {}, nodes: {nodes}",
        clusters.len()
    ))];
    let uptime = server
        .heading
        .at_ms
        .0
        .saturating_sub(server.started_at_ms.0);
    findings.extend(alarms::findings(server).map(|(_, finding)| finding));
    findings.extend(cluster_names::check(clusters));
    for cluster in clusters {
        findings.extend(reconnects(cluster, uptime));
    }
    let failures = server.failures.iter();
    let current = failures.filter(|failure| is_current(failure, server.heading.at_ms, clusters));
    findings.extend(current.map(|failure| rejected(failure, supervisor)));
    findings
}

/// Finds what keeps a cluster from its quorum, or from surviving the next failure. The most urgent
/// problem comes first.
pub(super) fn problems(cluster: &ClusterReport, verdict: &Verdict) -> Vec<Finding> {
    let found = ClusterDiagnosis::of(cluster);
    let absent = match earlier_server(cluster).or_else(|| joining(cluster)) {
        Some(cause) => vec![cause],
        None => absent_nodes(cluster, &found),
    };
    let urgent = [copy_finding(cluster), split(cluster, &found)];
    let mut findings: Vec<Finding> = urgent.into_iter().flatten().chain(absent).collect();
    let name = cluster.name.escape_debug();
    let ask_node = "run corosync-qdevice-tool doctor on one of its nodes";
    if found.is_connecting {
        let text = format!("The nodes of cluster \"{name}\" have not reported their quorum yet");
        let remedy = format!("wait a moment. If this lasts, {ask_node}");
        findings.push(Finding::warning(Code::Waiting, text, by_hand(remedy)));
    } else if found.lacks_quorum && worst(&findings) != Severity::Error {
        let text = format!("No connected node of cluster \"{name}\" has quorum");
        findings.insert(0, Finding::error(Code::NoQuorum, text, by_hand(ask_node)));
    }
    if verdict.holders == 0 && findings.is_empty() {
        let text = format!("No node of cluster \"{name}\" has the vote");
        findings.push(Finding::warning(Code::NotChosen, text, by_hand(ask_node)));
    }
    if cluster.algorithm == Algorithm::Test {
        findings.push(Finding::warning(
            Code::ConfValue,
            format!("Cluster \"{name}\" uses the test algorithm, which gives every partition the vote"),
            by_hand("set quorum.device.net.algorithm to lms in corosync.conf on every node, then run corosync-cfgtool -R. Then \
             run systemctl restart corosync-qdevice on every node"),
        ));
    }
    if let Some(node) = verdict.local_node {
        let node = cluster.names().phrase(node);
        findings.push(Finding::warning(
            Code::SharedMachine,
            format!(
                "{} of cluster \"{name}\" connects from the arbiter host itself, so two votes will be lost at once if this \
                 machine fails",
                words::sentence(&node)
            ),
            by_hand(format!("run corosync-qdevice-tool doctor on {node}")),
        ));
    }
    if matches!(&cluster.nodes[..], [only] if only.configured.len() == 1) {
        findings.push(Finding::warning(
            Code::NoRedundancy,
            format!("Cluster \"{name}\" has only one node, so it cannot survive a failure"),
            by_hand("add a second node"),
        ));
    }
    findings
}

/// Finds a cluster whose nodes do not all see each other.
fn split(cluster: &ClusterReport, found: &ClusterDiagnosis) -> Option<Finding> {
    let mut parts: BTreeMap<&[NodeId], Vec<NodeId>> = BTreeMap::new();
    for node in cluster
        .nodes
        .iter()
        .filter(|node| !node.membership.is_empty())
    {
        parts.entry(&node.membership).or_default().push(node.id);
    }
    if found.split_off.is_empty() || parts.len() < 2 {
        return None;
    }
    let parts: Vec<String> = parts
        .values()
        .map(|part| words::nodes(&cluster.names(), part))
        .collect();
    Some(Finding::error(
        Code::Split,
        format!(
            "Cluster \"{}\" is split into {}: {}",
            cluster.name.escape_debug(),
            parts.join(" | "),
            holders_in_split(cluster)
        ),
        by_hand(
            "repair the network between these nodes. Use corosync-cfgtool -s on a node to check its links",
        ),
    ))
}

fn holders_in_split(cluster: &ClusterReport) -> String {
    let holders = cluster.nodes.iter().filter(|node| node.may_cast);
    // Until the arbiter has decided, nodes on both sides still hold the vote of their common ring.
    if holders
        .clone()
        .any(|node| node.current_vote != Some(Vote::Ack))
    {
        return "the vote has not been decided yet".to_owned();
    }
    let holders: Vec<NodeId> = holders.map(|node| node.id).collect();
    let verb = if holders.len() > 1 { "have" } else { "has" };
    format!(
        "{} {verb} the vote",
        words::nodes(&cluster.names(), &holders)
    )
}

/// Finds a cluster between its first and its last `join`.
fn joining(cluster: &ClusterReport) -> Option<Finding> {
    let missing = cluster.missing();
    if missing.is_empty() || !cluster.is_joining() {
        return None;
    }
    let nodes = words::nodes(&cluster.names(), &missing);
    Some(Finding::warning(
        Code::Joining,
        format!(
            "Cluster \"{}\" will not use the vote until all nodes have joined. It is waiting for {nodes}",
            cluster.name.escape_debug()
        ),
        by_hand(format!(
            "run corosync-qdevice-tool join TOKEN on {nodes}, using the same token as on the first node"
        )),
    ))
}

/// Describes the configured nodes that are not connected.
fn absent_nodes(cluster: &ClusterReport, found: &ClusterDiagnosis) -> Vec<Finding> {
    let describe = |ids: &[NodeId]| {
        let nodes = words::nodes(&cluster.names(), ids);
        let text = format!(
            "{} of cluster \"{}\" {} not connected",
            words::sentence(&nodes),
            cluster.name.escape_debug(),
            words::verb(ids, "is", "are")
        );
        (!ids.is_empty()).then_some((nodes, text))
    };
    let mut findings = Vec::new();
    if let Some((nodes, text)) = describe(&found.apart) {
        findings.push(Finding::error(
            Code::NodeApart,
            format!(
                "{text}, although other nodes still have {} in their membership. Unless the power \
                 or the network has failed, corosync-qdevice may be stopped there, or configured \
                 for a different cluster or arbiter",
                words::verb(&found.apart, "it", "them")
            ),
            by_hand(apart_fix(&nodes)),
        ));
    }
    if let Some((nodes, text)) = describe(&found.missing) {
        let remedy = format!("start {nodes}, or run corosync-qdevice-tool doctor there");
        findings.push(Finding::warning(Code::NodeMissing, text, by_hand(remedy)));
    }
    findings
}

/// Finds a cluster that had another server before, and gets no vote while some nodes are missing.
fn earlier_server(cluster: &ClusterReport) -> Option<Finding> {
    if !cluster.awaits_nodes {
        return None;
    }
    Some(Finding::error(
        Code::EarlierServer,
        format!(
            "Cluster \"{}\" is not getting the vote, because it previously used another arbiter and not all of its nodes are \
             connected to this one",
            cluster.name.escape_debug()
        ),
        by_hand(words::take_over(cluster)),
    ))
}

/// Finds a cluster whose nodes keep losing the connection.
fn reconnects(cluster: &ClusterReport, uptime_ms: u64) -> Option<Finding> {
    let mut ends = cluster.counts.disconnects.clone();
    ends.remove("asked");
    // Every clean stop and restart of a node closes its connection.
    ends.remove("closed");
    let total: u64 = ends.values().sum();
    if total < MIN_RECONNECTS || uptime_ms / total > RECONNECT_INTERVAL_MS {
        return None;
    }
    let reasons: Vec<String> = ends
        .iter()
        .map(|(reason, count)| format!("{reason}: {count}"))
        .collect();
    Some(Finding::warning(
        Code::Reconnecting,
        format!(
            "The nodes of cluster \"{}\" keep reconnecting: {total} disconnections in {} minutes ({})",
            cluster.name.escape_debug(),
            uptime_ms / 60_000,
            reasons.join(", ")
        ),
        by_hand(
            "run corosync-qdevice-tool explain on the nodes to see why they lost contact with the arbiter",
        ),
    ))
}

/// Whether a client failed recently, and has neither connected nor been switched off since.
fn is_current(failure: &Failure, now: Moment, clusters: &[ClusterReport]) -> bool {
    // A node that joins with a token has not named its cluster yet.
    let is_its = |cluster: &&ClusterReport| {
        let name = failure.cluster.as_ref();
        name.is_none_or(|name| *name == cluster.name)
    };
    let mut own = clusters.iter().filter(is_its);
    let is_connected = own
        .clone()
        .flat_map(|cluster| &cluster.nodes)
        .any(|node| ip(node) == unmapped(&failure.address) && node.connected_at_ms > failure.at_ms);
    let has_only_lost_nodes = |cluster: &ClusterReport| {
        let found = ClusterDiagnosis::of(cluster);
        !found.missing.is_empty() && !found.may_be_rejected()
    };
    let may_be_off = failure.cluster.is_some() && own.any(has_only_lost_nodes);
    let max_age = if may_be_off { RETRY_MS } else { RECENT_MS };
    !is_connected && now.0.saturating_sub(failure.at_ms.0) < max_age
}

fn rejected(failure: &Failure, supervisor: Supervisor) -> Finding {
    let cluster = failure
        .cluster
        .as_ref()
        .map(|name| format!(" of cluster \"{}\"", name.escape_debug()));
    let text = format!(
        "{}{} failed at {}: {}",
        unmapped(&failure.address),
        cluster.unwrap_or_default(),
        words::local(failure.at_ms),
        failure.text
    );
    let (code, remedy) = match failure.reason.as_str() {
        "duplicate-node-id" | "other-addresses" => (Code::NameShared, by_hand(RENAME_CLUSTER)),
        "certificate-in-use" => (
            Code::ClientRejected,
            by_hand(format!(
                "if that node belongs to the connected cluster, give it the same tls setting as the others, and \
                 restart corosync-qdevice there. {}",
                rename_otherwise()
            )),
        ),
        "cluster-requires-tls" => (
            Code::ClientRejected,
            by_hand(format!(
                "if this cluster has given up TLS, run {}. {}",
                shell_command("corosync-qnetd-tool forget", failure.cluster.as_slice()),
                rename_otherwise()
            )),
        ),
        "tie-breaker-differs" => (Code::SettingsDiffer, same_on_all_nodes("tie_breaker")),
        "algorithm-differs" => (Code::SettingsDiffer, same_on_all_nodes("algorithm")),
        "other-protocol" => (
            Code::ClientRejected,
            by_hand(
                "if you do not recognise this client, block its access to the port in the firewall",
            ),
        ),
        "too-many-clients" => (
            Code::ClientRejected,
            by_hand(with_options(supervisor, "raise the client limit (-m)")),
        ),
        _ => (
            Code::ClientRejected,
            by_hand("run corosync-qdevice-tool doctor on that node"),
        ),
    };
    Finding::warning(code, text, remedy)
}

/// Minimum number of lost connections of a cluster that keeps reconnecting.
const MIN_RECONNECTS: u64 = 10;

/// Maximum average time between two lost connections of a cluster that keeps reconnecting, in
/// milliseconds.
const RECONNECT_INTERVAL_MS: u64 = 30 * 60 * 1000;

/// Maximum age of a connection failure that the doctor still reports, in milliseconds.
const RECENT_MS: u64 = 60 * 60 * 1000;

/// Time within which a running node repeats a failed attempt, in milliseconds.
const RETRY_MS: u64 = 60 * 1000;

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture;
    use libqdevice::base::NodeId;
    use qdevice_health::checks::text;

    fn failure(cluster: &str, address: &str, reason: &str) -> Failure {
        Failure {
            at_ms: fixture::server().heading.at_ms,
            cluster: Some(cluster.to_owned()),
            node: None,
            address: address.to_owned(),
            reason: reason.to_owned(),
            text: "TLS handshake failed".to_owned(),
        }
    }

    fn found(change: impl FnOnce(&mut ServerReport, &mut Vec<ClusterReport>)) -> String {
        let (mut server, mut clusters) = (fixture::server(), fixture::list().clusters);
        change(&mut server, &mut clusters);
        let mut findings = check(&server, &clusters, Supervisor::Systemd);
        for cluster in &clusters {
            findings.extend(problems(cluster, &Verdict::of(cluster, |_| false)));
        }
        text(&findings, "Fix")
    }

    /// Keeps one cluster, whose nodes all see each other.
    fn heal(clusters: &mut Vec<ClusterReport>) {
        clusters.truncate(1);
        for node in &mut clusters[0].nodes {
            node.membership = node.configured.iter().map(|node| node.id).collect();
        }
    }

    #[test]
    fn healthy_clusters_have_no_findings() {
        assert_eq!(
            found(|_, clusters| heal(clusters)),
            "ok       Connected clusters: 1, nodes: 4\n"
        );
    }

    #[test]
    fn finds_split_and_missing_nodes() {
        let text = found(|_, _| ());
        let split = "ERROR    Cluster \"hospital-east\" is split into east1 and east2 | east3 and east4: east1 and east2 have the vote\n";
        assert!(text.contains(split), "{text}");
        let apart = "ERROR    Node 2 of cluster \"a b\" is not connected, although other nodes still have it in";
        assert!(text.contains(apart), "{text}");
        let missing = "WARNING  Nodes 3 and 4 of cluster \"a b\" are not connected\n";
        assert!(text.contains(missing), "{text}");
        let text = found(|_, clusters| clusters[1].nodes[0].membership = vec![NodeId(1)]);
        let missing = "WARNING  Nodes 2, 3 and 4 of cluster \"a b\" are not connected\n         Fix: start nodes 2, 3 and 4,";
        assert!(text.contains(missing), "{text}");
    }

    #[test]
    fn node_that_is_off_is_not_called_rejected() {
        for (members, age_ms, is_rejected) in [(3, 0, true), (3, 60_000, false), (4, 60_000, true)]
        {
            let text = found(|server, clusters| {
                heal(clusters);
                clusters[0].nodes.pop();
                for node in &mut clusters[0].nodes {
                    node.membership.truncate(members);
                }
                server.failures = vec![failure("hospital-east", "192.0.2.4", "tls-failed")];
                server.heading.at_ms.0 += age_ms;
            });
            assert_eq!(text.contains("TLS handshake failed"), is_rejected, "{text}");
        }
    }

    #[test]
    fn deleted_node_is_not_missing() {
        let text = found(|_, clusters| {
            heal(clusters);
            let nodes = &mut clusters[0].nodes;
            nodes.pop();
            for node in nodes.iter_mut() {
                node.membership.pop();
            }
            // Only this node has reported the new list so far.
            nodes[0].configured.pop();
            nodes[0].about.configuration_version = Some(4);
        });
        assert_eq!(text, "ok       Connected clusters: 1, nodes: 3\n");
    }

    #[test]
    fn undecided_split_names_no_holder() {
        let text = found(|_, clusters| {
            let waiting = &mut clusters[0].nodes[2];
            (waiting.may_cast, waiting.current_vote) = (true, Some(Vote::WaitForReply));
        });
        assert!(
            text.contains("east4: the vote has not been decided yet"),
            "{text}"
        );
    }

    #[test]
    fn finds_complete_cluster_without_quorum() {
        let text = found(|_, clusters| {
            heal(clusters);
            for node in &mut clusters[0].nodes {
                node.quorate = false;
            }
        });
        assert!(text.contains("ERROR    No connected node of"), "{text}");
    }

    #[test]
    fn unreported_quorum_is_not_called_lost() {
        let text = found(|_, clusters| {
            clusters.truncate(1);
            for node in &mut clusters[0].nodes {
                node.quorate = false;
                node.membership.clear();
            }
        });
        assert!(text.contains("have not reported their"), "{text}");
        assert!(!text.contains("ERROR"), "{text}");
    }

    #[test]
    fn finds_quorate_cluster_without_a_real_vote() {
        let text = found(|_, clusters| {
            heal(clusters);
            for node in &mut clusters[0].nodes {
                node.may_cast = false;
            }
        });
        assert!(text.contains("WARNING  No node of cluster"), "{text}");
        let text = found(|_, clusters| clusters[0].algorithm = Algorithm::Test);
        assert!(text.contains("uses the test algorithm"), "{text}");
    }

    #[test]
    fn proposes_to_take_cluster_over() {
        let text = found(|_, clusters| {
            clusters[0].awaits_nodes = true;
            clusters[0].nodes.pop();
        });
        let command = "corosync-qdevice-tool take-over on east1";
        assert!(text.contains(command), "{text}");
        assert!(text.contains("Connect east4"), "{text}");
    }

    #[test]
    fn finds_nodes_that_keep_reconnecting() {
        let lose = |count: u64| {
            found(|_, clusters| {
                clusters[0]
                    .counts
                    .disconnects
                    .insert("silent".to_owned(), count);
            })
        };
        assert!(!lose(9).contains("keep reconnecting"));
        // The server has run for 20 hours.
        assert!(!lose(30).contains("keep reconnecting"));
        let text = lose(50);
        assert!(
            text.contains("50 disconnections in 1203 minutes (silent: 50)"),
            "{text}"
        );
    }

    #[test]
    fn shows_recent_failure_until_client_connects() {
        let text = found(|server, _| {
            server.failures = vec![failure("hospital-east", "192.0.2.9", "tls-failed")];
        });
        assert!(
            text.contains("192.0.2.9 of cluster \"hospital-east\" failed at"),
            "{text}"
        );
        let text = found(|server, clusters| {
            server.failures = vec![failure("hospital-east", "192.0.2.1", "tls-failed")];
            clusters[0].nodes[0].connected_at_ms = Moment(server.heading.at_ms.0 + 1);
        });
        assert!(!text.contains("failed at"), "{text}");
        let text = found(|server, clusters| {
            let join = failure("", "192.0.2.1", "join-refused");
            server.failures = vec![Failure {
                cluster: None,
                ..join
            }];
            clusters[0].nodes[0].connected_at_ms = Moment(server.heading.at_ms.0 + 1);
        });
        assert!(!text.contains("failed at"), "{text}");
        let text = found(|server, _| {
            server.failures = vec![failure("hospital-east", "192.0.2.9", "tls-failed")];
            server.heading.at_ms = Moment(server.heading.at_ms.0 + RECENT_MS);
        });
        assert!(!text.contains("failed at"), "{text}");
    }

    #[test]
    fn clean_stops_are_not_reconnects() {
        let text = found(|_, clusters| {
            clusters[0]
                .counts
                .disconnects
                .insert("closed".to_owned(), 50);
        });
        assert!(!text.contains("keep reconnecting"), "{text}");
    }
}
