//! Texts of `corosync-qnetd-tool`. pcs and crmsh parse them, so even white space must stay the
//! same. [C: qnetd-ipc-cmd.c]
//!
//! Texts with cluster names are bytes, because a name need not be UTF-8.

use crate::base::{ClusterName, Heuristics, NodeId, Protection, TieBreaker, TlsSupport, Verbosity};
use crate::report::{Clients, ClusterReport, NodeReport, ServerReport};
use std::fmt::Display;
use std::io::{self, Write};

/// Returns the text of `corosync-qnetd-tool -s`.
pub fn status_text(report: &ServerReport, verbosity: Verbosity) -> String {
    let mut lines = vec![
        format!("QNetd address:\t\t\t{}\n", report.listen),
        format!("TLS:\t\t\t\t{}\n", tls_text(report)),
        format!("Connected clients:\t\t{}\n", report.clients.connected),
        format!("Connected clusters:\t\t{}\n", report.clusters),
    ];
    if verbosity.is_verbose() {
        if let Some(max) = report.clients.maximum {
            lines.push(format!("Maximum allowed clients:\t{max}\n"));
        }
        let send = report.max_send_bytes;
        let receive = report.max_receive_bytes;
        lines.push(format!(
            "Maximum send/receive size:\t{send}/{receive} bytes\n"
        ));
    }
    lines.concat()
}

/// Returns the text of `corosync-qnetd-tool -l` for these clusters.
pub fn list_text(clusters: &[ClusterReport], verbosity: Verbosity) -> Vec<u8> {
    let mut text = Vec::new();
    for cluster in clusters {
        // Writing to a `Vec` cannot fail.
        let _ = write_cluster(&mut text, cluster, verbosity);
    }
    text
}

/// Returns the text of `corosync-qnetd-tool security`. It lists the clusters with unprotected
/// clients.
pub(super) fn security_text<'a>(
    report: &ServerReport,
    clusters: impl Iterator<Item = (&'a ClusterName, Clients)>,
) -> Vec<u8> {
    let clients = &report.clients;
    let mut text = format!(
        "TLS:\t\t\t\t{}\n\
         Certificate verified:\t\t{}\n\
         Encrypted, not verified:\t{}\n\
         Not encrypted:\t\t\t{}\n\
         Not admitted yet:\t\t{}\n\
         Failed TLS handshakes:\t\t{}\n\
         Revoked certificates:\t\t{}\n",
        tls_text(report),
        clients.verified,
        clients.encrypted,
        clients.plain,
        clients.not_admitted,
        report.auth_failures.get("tls-failed").unwrap_or(&0),
        report.revoked_certificates,
    )
    .into_bytes();
    for (name, clients) in clusters.filter(|(_, clients)| clients.plain + clients.encrypted > 0) {
        text.extend(b"Cluster \"");
        text.extend(name.as_bytes());
        text.extend(
            format!(
                "\":\n    Certificate verified:\t{}\n    Encrypted, not verified:\t{}\n    \
                 Not encrypted:\t\t{}\n",
                clients.verified, clients.encrypted, clients.plain
            )
            .into_bytes(),
        );
    }
    text
}

fn tls_text(report: &ServerReport) -> String {
    let required = report.tls != TlsSupport::Unsupported && report.client_certificate_required;
    let remark = if required {
        " (client certificate required)"
    } else {
        ""
    };
    format!("{}{remark}", report.tls.as_str())
}

fn write_cluster(
    out: &mut Vec<u8>,
    cluster: &ClusterReport,
    verbosity: Verbosity,
) -> io::Result<()> {
    let keeps = if cluster.keep_active_partition {
        " (KAP Tie-breaker)"
    } else {
        ""
    };
    out.extend(b"Cluster \"");
    out.extend(cluster.cluster_name().as_bytes());
    out.extend(b"\":\n");
    writeln!(
        out,
        "    Algorithm:\t\t{}{keeps}",
        cluster.algorithm.title()
    )?;
    match cluster.tie_breaker {
        TieBreaker::Lowest => writeln!(out, "    Tie-breaker:\tNode with lowest node ID")?,
        TieBreaker::Highest => writeln!(out, "    Tie-breaker:\tNode with highest node ID")?,
        TieBreaker::Node(id) => writeln!(out, "    Tie-breaker:\tNode with node ID {id}")?,
    }
    for node in &cluster.nodes {
        write_node(out, node, verbosity)?;
    }
    Ok(())
}

fn write_node(out: &mut Vec<u8>, node: &NodeReport, verbosity: Verbosity) -> io::Result<()> {
    let verbose = verbosity.is_verbose();
    writeln!(out, "    Node ID {}:", node.id)?;
    write_field(out, "Client address:\t\t", &node.address)?;
    if verbose {
        write_field(
            out,
            "HB interval:\t\t",
            &format_args!("{}ms", node.heartbeat_ms),
        )?;
    }
    if let Some(version) = node.about.configuration_version {
        write_field(out, "Configuration version:\t", &version)?;
    }
    if !node.configured.is_empty() {
        let configured = node
            .configured
            .iter()
            .map(|node| (node.id, node.data_center));
        write_field(out, "Configured node list:\t", &ids(configured))?;
    }
    if verbose {
        write_field(out, "Ring ID:\t\t", &node.ring)?;
    }
    if !node.membership.is_empty() {
        let membership = node.membership.iter().map(|id| (*id, 0));
        write_field(out, "Membership node list:\t", &ids(membership))?;
    }
    let heuristics = node.heuristics;
    if verbose {
        let latest = heuristics.latest.as_str();
        let membership = heuristics.membership.as_str();
        let regular = heuristics.regular.as_str();
        let all = format!("{latest} (membership: {membership}, regular: {regular})");
        write_field(out, "Heuristics:\t\t", &all)?;
        write_field(out, "TLS active:\t\t", &tls_active(node.protection))?;
    } else if heuristics.latest != Heuristics::Undefined {
        write_field(out, "Heuristics:\t\t", &heuristics.latest.as_str())?;
    }
    match (node.vote, node.ruling) {
        (Some(vote), Some(ruling)) => {
            let votes = format!("{} ({})", vote.as_str(), ruling.as_str());
            write_field(out, "Vote:\t\t\t", &votes)
        }
        (Some(vote), None) => write_field(out, "Vote:\t\t\t", &vote.as_str()),
        (None, _) => Ok(()),
    }
}

fn write_field(out: &mut Vec<u8>, label: &str, value: &dyn Display) -> io::Result<()> {
    writeln!(out, "        {label}{value}")
}

const fn tls_active(protection: Protection) -> &'static str {
    match protection {
        Protection::Plain => "No",
        Protection::Encrypted => "Yes",
        Protection::Verified => "Yes (client certificate verified)",
    }
}

/// Node ids in list order, with their data centres in parentheses.
fn ids(nodes: impl Iterator<Item = (NodeId, u32)>) -> String {
    let texts = nodes.map(|(id, data_center)| match data_center {
        0 => format!("{id}"),
        _ => format!("{id} ({data_center})"),
    });
    texts.collect::<Vec<_>>().join(", ")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::{AboutNode, KeepActivePartition, Millis, NodeInfo, NodeList, RingId};
    use crate::report::{Heading, Moment};
    use crate::server::fixture::{Bench, config, identity_of, membership, preinit};
    use crate::server::{Cursor, Event, PeerId, ServerConfig};
    use crate::wire::{
        HeuristicsReport, Init, Message, NodeListKind, NodeListReport, Options, Plain,
    };

    fn status(bench: &Bench, verbosity: Verbosity) -> String {
        let heading = Heading::of("test", Moment(0));
        status_text(&bench.server.server_report(heading), verbosity)
    }

    fn list_bytes(bench: &Bench, verbosity: Verbosity) -> Vec<u8> {
        let all = bench
            .server
            .cluster_page(Cursor::default(), usize::MAX, &|_| Moment(0));
        list_text(&all.0, verbosity)
    }

    fn list(bench: &Bench, verbosity: Verbosity) -> String {
        String::from_utf8(list_bytes(bench, verbosity)).unwrap()
    }

    #[test]
    fn status_without_clients() {
        let config = ServerConfig {
            address: "*:5403".into(),
            ..ServerConfig::default()
        };
        let bench = Bench::with(config);
        let brief = "QNetd address:\t\t\t*:5403\nTLS:\t\t\t\tUnsupported\n\
                     Connected clients:\t\t0\nConnected clusters:\t\t0\n";
        assert_eq!(status(&bench, Verbosity::Brief), brief);
        assert_eq!(
            status(&bench, Verbosity::Verbose),
            format!("{brief}Maximum send/receive size:\t32768/32768 bytes\n")
        );
    }

    #[test]
    fn summary_counts_clusters_and_clients() {
        let mut bench = Bench::new();
        assert_eq!(bench.server.summary(), "0 clusters, 0 clients");
        bench.connect(1);
        assert_eq!(bench.server.summary(), "0 clusters, 1 client");
    }

    #[test]
    fn status_shows_client_limit_and_certificate() {
        let mut config = ServerConfig {
            tls: TlsSupport::Supported,
            client_cert_required: true,
            max_clients: Some(7),
            ..ServerConfig::default()
        };
        let status =
            |config: &ServerConfig| status(&Bench::with(config.clone()), Verbosity::Verbose);
        assert!(status(&config).contains("\t\tSupported (client certificate required)\n"));
        assert!(status(&config).contains("Maximum allowed clients:\t7\nMaximum send"));
        config.tls = TlsSupport::Unsupported;
        assert!(status(&config).contains("\tUnsupported\n"));
    }

    #[test]
    fn list_shows_admitted_clients_only() {
        let mut bench = Bench::new();
        bench.connect(1);
        bench.connect_named(2, "K");
        bench.admit(3, "L", 5);
        let status = status(&bench, Verbosity::Brief);
        assert!(
            status.contains("clients:\t\t3\nConnected clusters:\t\t1\n"),
            "{status}"
        );
        assert_eq!(
            list(&bench, Verbosity::Brief),
            "Cluster \"L\":\n    Algorithm:\t\tFifty-Fifty split\n    \
             Tie-breaker:\tNode with lowest node ID\n    Node ID 5:\n        \
             Client address:\t\t192.0.2.1:3\n"
        );
    }

    #[test]
    fn list_shows_everything_a_client_sent() {
        let mut bench = Bench::new();
        bench.connect_named(1, "K");
        let init = Init {
            tie_breaker: Some(TieBreaker::Node(NodeId(26))),
            heartbeat: Some(Millis(10_000)),
            ..crate::server::fixture::init(26)
        };
        bench.send(1, Message::Init(init));
        let node = |id, data_center| NodeInfo {
            id: NodeId(id),
            data_center,
            state: None,
        };
        bench.send(
            1,
            Message::NodeList(NodeListReport {
                seq: Some(3),
                kind: Some(NodeListKind::InitialConfig),
                about: AboutNode::of_version(12),
                nodes: NodeList(vec![node(27, 0), node(26, 4)]),
                ..NodeListReport::default()
            }),
        );
        bench.send(1, membership(RingId::new(26, 0x5b), &[27, 26]));
        let pass = HeuristicsReport {
            seq: Some(6),
            heuristics: Heuristics::Pass,
        };
        bench.send(1, Message::HeuristicsChange(pass));
        let keep = Options {
            keep_active_partition: Some(KeepActivePartition::Enabled),
            ..Options::default()
        };
        bench.send(1, Message::SetOption(keep));

        assert_eq!(
            list(&bench, Verbosity::Brief),
            "Cluster \"K\":\n\
             \x20   Algorithm:\t\tFifty-Fifty split (KAP Tie-breaker)\n\
             \x20   Tie-breaker:\tNode with node ID 26\n\
             \x20   Node ID 26:\n\
             \x20       Client address:\t\t192.0.2.1:1\n\
             \x20       Configuration version:\t12\n\
             \x20       Configured node list:\t27, 26 (4)\n\
             \x20       Membership node list:\t27, 26\n\
             \x20       Heuristics:\t\tPass\n\
             \x20       Vote:\t\t\tNo change (ACK)\n"
        );
        assert_eq!(
            list(&bench, Verbosity::Verbose),
            "Cluster \"K\":\n\
             \x20   Algorithm:\t\tFifty-Fifty split (KAP Tie-breaker)\n\
             \x20   Tie-breaker:\tNode with node ID 26\n\
             \x20   Node ID 26:\n\
             \x20       Client address:\t\t192.0.2.1:1\n\
             \x20       HB interval:\t\t10000ms\n\
             \x20       Configuration version:\t12\n\
             \x20       Configured node list:\t27, 26 (4)\n\
             \x20       Ring ID:\t\t1a.5b\n\
             \x20       Membership node list:\t27, 26\n\
             \x20       Heuristics:\t\tPass (membership: Undefined, regular: Pass)\n\
             \x20       TLS active:\t\tNo\n\
             \x20       Vote:\t\t\tNo change (ACK)\n"
        );
    }

    #[test]
    fn membership_list_shows_ids_only() {
        let mut bench = Bench::new();
        bench.admit(1, "K", 1);
        let node = NodeInfo {
            id: NodeId(1),
            data_center: 4,
            state: None,
        };
        let report = NodeListReport::membership(4, RingId::new(1, 8), NodeList(vec![node]));
        bench.send(1, Message::NodeList(report));
        let text = list(&bench, Verbosity::Brief);
        assert!(text.contains("Membership node list:\t1\n"), "{text}");
    }

    #[test]
    fn vote_without_ruling_has_no_parentheses() {
        let mut bench = Bench::new();
        bench.admit(1, "K", 1);
        bench.send(1, config(&[1]));
        assert!(list(&bench, Verbosity::Brief).ends_with("\n        Vote:\t\t\tAsk later\n"));
    }

    #[test]
    fn list_filters_by_exact_name() {
        let mut bench = Bench::new();
        bench.admit(1, "a", 1);
        bench.admit(2, "b", 1);
        let show = |name: &str| {
            let found = bench.server.cluster_report(&name.into(), &|_| Moment(0));
            list_text(found.as_slice(), Verbosity::Brief)
        };
        assert!(show("b").starts_with(b"Cluster \"b\":\n"));
        assert_eq!([show("B"), show("c"), show("")], [b"", b"", b""]);
    }

    #[test]
    fn lists_non_utf8_name_byte_for_byte() {
        let mut bench = Bench::new();
        bench.connect(1);
        let name = ClusterName::new(*b"K\xf6ln");
        let preinit = crate::wire::PreInit {
            seq: None,
            cluster: Some(name),
            ..crate::wire::PreInit::default()
        };
        bench.send(1, Message::PreInit(preinit));
        bench.send(1, Message::Init(crate::server::fixture::init(1)));
        let text = list_bytes(&bench, Verbosity::Brief);
        assert!(text.starts_with(b"Cluster \"K\xf6ln\":\n"));
    }

    #[test]
    fn list_shows_tls_and_certificate() {
        for (required, shown) in [
            (true, "Yes (client certificate verified)\n"),
            (false, "Yes\n"),
        ] {
            let mut bench = Bench::with(ServerConfig {
                tls: TlsSupport::Supported,
                client_cert_required: required,
                ..ServerConfig::default()
            });
            bench.connect(1);
            bench.send(1, preinit("K"));
            bench.send(1, Message::StartTls(Plain { seq: Some(2) }));
            let identity = Some(identity_of(&[b"K"]));
            bench.handle(Event::TlsUp {
                peer: PeerId(1),
                identity,
            });
            bench.send(1, Message::Init(crate::server::fixture::init(1)));
            let text = list(&bench, Verbosity::Verbose);
            assert!(text.contains(&format!("TLS active:\t\t{shown}")), "{text}");
        }
    }

    #[test]
    fn security_text_counts_clients_by_protection() {
        let mut bench = Bench::with(ServerConfig {
            tls: TlsSupport::Supported,
            client_cert_required: true,
            ..ServerConfig::default()
        });
        bench.connect_named(1, "K");
        bench.send(1, Message::StartTls(Plain { seq: Some(2) }));
        bench.handle(Event::TlsUp {
            peer: PeerId(1),
            identity: Some(identity_of(&[b"K"])),
        });
        bench.send(1, Message::Init(crate::server::fixture::init(1)));
        bench.admit(2, "L", 1);
        bench.connect(3);
        bench.send(3, preinit("M"));
        let text = String::from_utf8(bench.server.security()).unwrap();
        assert_eq!(
            text,
            "TLS:\t\t\t\tSupported (client certificate required)\n\
             Certificate verified:\t\t1\n\
             Encrypted, not verified:\t0\n\
             Not encrypted:\t\t\t1\n\
             Not admitted yet:\t\t1\n\
             Failed TLS handshakes:\t\t0\n\
             Revoked certificates:\t\t0\n\
             Cluster \"L\":\n\
             \x20   Certificate verified:\t0\n\
             \x20   Encrypted, not verified:\t0\n\
             \x20   Not encrypted:\t\t1\n"
        );
    }
}
