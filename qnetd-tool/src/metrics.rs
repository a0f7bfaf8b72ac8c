//! Formats the reports of the daemon as metrics.

use crate::doctor::Verdict;
use libqdevice::base::Vote;
use libqdevice::report::{ClusterList, ClusterReport, NodeReport, ServerReport};
use qdevice_admin::ClusterState;
use qdevice_cli::metrics::{NOT_AFTER, Page, Seconds, UP, VERSION};
use qdevice_system::address::is_own_address;

/// Formats the metrics of the server.
pub(crate) fn page(status: &ServerReport, list: &ClusterList) -> String {
    let mut page = Page::default();
    server(&mut page, status);
    clusters(&mut page, &list.clusters);
    alarms(&mut page, status);
    nodes(&mut page, list);
    page.finish()
}

fn server(page: &mut Page, status: &ServerReport) {
    page.gauge("corosync_qnetd_up", UP).add(&[], 1);
    page.gauge("corosync_qnetd_build_info", VERSION)
        .add(&[("version", &status.heading.version)], 1);
    let started = Seconds::from(status.started_at_ms);
    page.gauge(
        "corosync_qnetd_start_time_seconds",
        "Start time of the daemon, in seconds since 1970.",
    )
    .add(&[], started);
    page.gauge("corosync_qnetd_clusters", "Connected clusters.")
        .add(&[], status.clusters);
    let clients = &status.clients;
    let mut members = page.gauge(
        "corosync_qnetd_clients",
        "Connected nodes by TLS and client certificate.",
    );
    for (tls, cert, number) in [
        ("yes", "verified", clients.verified),
        ("yes", "none", clients.encrypted),
        ("no", "none", clients.plain),
    ] {
        members.add(&[("tls", &tls), ("cert", &cert)], number);
    }
    page.gauge(
        "corosync_qnetd_clients_not_admitted",
        "Connections that have not joined a cluster yet.",
    )
    .add(&[], clients.not_admitted);
    page.counter(
        "corosync_qnetd_too_many_clients",
        "Connections rejected because of a connection limit.",
    )
    .add(&[], status.too_many_clients);
    let mut failures = page.counter(
        "corosync_qnetd_auth_failures",
        "Clients rejected because of their certificate or missing TLS.",
    );
    for (reason, number) in &status.auth_failures {
        failures.add(&[("reason", reason)], number);
    }
    page.gauge(
        "corosync_qnetd_revoked_certificates",
        "Revoked certificates.",
    )
    .add(&[], status.revoked_certificates);
    page.gauge(
        "corosync_qnetd_event_loop_lag_seconds",
        "Delay before the arbiter handled this request.",
    )
    .add(&[], Seconds(status.event_loop_lag_ms));
    let mut ends = page.gauge("corosync_qnetd_certificate_not_after_seconds", NOT_AFTER);
    for certificate in &status.certificates {
        let end = Seconds::from(certificate.not_after_ms);
        ends.add(&[("subject", &certificate.subject)], end);
    }
}

fn clusters(page: &mut Page, clusters: &[ClusterReport]) {
    let mut sent = page.counter("corosync_qnetd_votes_sent", "Votes sent to nodes.");
    for cluster in clusters {
        let votes = cluster.counts.votes_sent;
        for (vote, number) in [("ack", votes.ack), ("nack", votes.nack)] {
            sent.add_of(cluster, &[("vote", &vote)], number);
        }
    }
    let mut ended = page.counter(
        "corosync_qnetd_client_disconnects",
        "Node connections that have been closed.",
    );
    for cluster in clusters {
        for (reason, number) in &cluster.counts.disconnects {
            ended.add_of(cluster, &[("reason", reason)], number);
        }
    }
    let verdicts: Vec<_> = clusters
        .iter()
        .map(|one| (one, Verdict::of(one, is_own_address)))
        .collect();
    let mut holders = page.gauge(
        "corosync_qnetd_cluster_vote_holders",
        "Number of nodes in the cluster that have the vote; 0 while this arbiter is not active for the cluster.",
    );
    for (cluster, verdict) in &verdicts {
        holders.add_of(cluster, &[], verdict.holders);
    }
    let mut keeps = page.gauge(
        "corosync_qnetd_cluster_keeps_vote",
        "Whether the cluster would keep this arbiter's vote if any one node failed. Only the nodes can tell whether that is \
         enough for quorum.",
    );
    for (cluster, verdict) in &verdicts {
        keeps.add_of(cluster, &[], u8::from(verdict.keeps_vote));
    }
    let mut configured = page.gauge(
        "corosync_qnetd_cluster_configured_nodes",
        "Number of nodes configured in the cluster.",
    );
    for cluster in clusters {
        let most = cluster.nodes.iter().map(|node| node.configured.len()).max();
        configured.add_of(cluster, &[], most.unwrap_or_default());
    }
}

fn alarms(page: &mut Page, status: &ServerReport) {
    let mut lost = page.gauge(
        "corosync_qnetd_cluster_lost",
        "A cluster that has used this arbiter but currently has no connected nodes.",
    );
    for cluster in &status.lost_clusters {
        lost.add_named(&cluster.name, cluster.name_hex.as_deref(), &[], 1);
    }
    let mut shut_down = page.gauge(
        "corosync_qnetd_cluster_shut_down",
        "A lost cluster whose last node stopped its daemon cleanly.",
    );
    let is_shut_down = |one: &&_| ClusterState::of_loss(one) == ClusterState::ShutDown;
    for cluster in status.lost_clusters.iter().filter(is_shut_down) {
        shut_down.add_named(&cluster.name, cluster.name_hex.as_deref(), &[], 1);
    }
    page.gauge(
        "corosync_qnetd_unplanned_restart",
        "Whether the previous process of the daemon ended without a clean stop.",
    )
    .add(&[], u8::from(status.unplanned_restart));
    let mut unstable = page.gauge(
        "corosync_qnetd_cluster_unstable",
        "A cluster with a recurring problem.",
    );
    for cluster in &status.unstable_clusters {
        unstable.add_named(&cluster.name, cluster.name_hex.as_deref(), &[], 1);
    }
}

fn nodes(page: &mut Page, list: &ClusterList) {
    let all = || {
        let clusters = list.clusters.iter();
        clusters.flat_map(|cluster| cluster.nodes.iter().map(move |node| (cluster, node)))
    };
    let mut info = page.gauge("corosync_qnetd_client_info", "A connected node.");
    for (cluster, node) in all() {
        info.add_of(
            cluster,
            &[
                ("node_id", &node.id),
                ("address", &node.address),
                ("algorithm", &cluster.algorithm.word()),
            ],
            1,
        );
    }
    let named = || all().filter_map(|(cluster, node)| Some((cluster, node, node.name.as_ref()?)));
    if named().next().is_some() {
        let mut family = page.gauge("corosync_qnetd_client_name", "Name of a connected node.");
        for (cluster, node, name) in named() {
            family.add_of(cluster, &[("node_id", &node.id), ("name", name)], 1);
        }
    }
    let mut votes = page.gauge(
        "corosync_qnetd_client_vote",
        "Last vote sent to a node; ack and nack remain in effect until they are changed.",
    );
    for (cluster, node) in all() {
        let vote = last_vote(node);
        votes.add_of(cluster, &[("node_id", &node.id), ("vote", &vote)], 1);
    }
    let mut has = page.gauge(
        "corosync_qnetd_client_has_vote",
        "Whether a node may cast the vote.",
    );
    for (cluster, node) in all() {
        has.add_of(
            cluster,
            &[("node_id", &node.id)],
            u8::from(cluster.has_vote(node)),
        );
    }
    let mut quorate = page.gauge(
        "corosync_qnetd_client_quorate",
        "Whether a node's partition has quorum.",
    );
    for (cluster, node) in all() {
        quorate.add_of(cluster, &[("node_id", &node.id)], u8::from(node.quorate));
    }
    let mut heard = page.gauge(
        "corosync_qnetd_client_last_heard_seconds",
        "Time since the last message from a node.",
    );
    for (cluster, node) in all() {
        let ago = Seconds::between(node.last_heard_at_ms, list.heading.at_ms);
        heard.add_of(cluster, &[("node_id", &node.id)], ago);
    }
}

fn last_vote(node: &NodeReport) -> &'static str {
    match node.current_vote {
        None | Some(Vote::NoChange) => "none",
        Some(vote) => vote.word(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture;

    #[test]
    fn similar_names_that_are_not_utf8_stay_apart() {
        let mut list = fixture::list();
        list.clusters = ["42fc726f", "42f6726f"]
            .map(|digits| ClusterReport {
                name: "B\u{fffd}ro".to_owned(),
                name_hex: Some(digits.to_owned()),
                ..list.clusters[0].clone()
            })
            .into();
        let status = fixture::server();
        let page = page(&status, &list);
        let samples = bed::openmetrics::read(&page).unwrap();
        let holders =
            "corosync_qnetd_cluster_vote_holders{cluster=\"B\u{fffd}ro\",cluster_hex=\"42fc726f\"}";
        assert!(samples.contains_key(holders), "{page}");
    }
}
