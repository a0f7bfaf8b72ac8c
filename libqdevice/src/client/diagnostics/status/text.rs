//! Text of `corosync-qdevice-tool -s`. It is the same as in C, including the tabs. [C:
//! qdevice-ipc-cmd.c, qdevice-net-ipc-cmd.c]

use super::report::{current_vote, typical_server};
use crate::base::phrases::with_port;
use crate::base::{
    Algorithm, KeepActivePartition, NodeState, Protection, Quorate, TieBreaker, Time, Verbosity,
    Vote,
};
use crate::client::config::AddressFamily;
use crate::client::diagnostics::observer::View;
use crate::client::link::ServerLink;
use crate::client::node::Node;
use crate::report::{ConnectionState, HeuristicsMode};
use std::fmt::{self, Write};

/// Returns the status text of a node. With several servers, it has a section for each and the
/// combined result.
pub fn servers_text(node: &Node, verbosity: Verbosity, wall: &dyn Fn(Time) -> String) -> String {
    let view = &node.view();
    let mut text = link_text(view, 0, verbosity, wall);
    for server in view.servers.in_use().skip(1) {
        let verbose = verbosity.is_verbose();
        text.push('\n');
        // Writing to a String does not fail.
        let _ = Report {
            view,
            server,
            link: &view.servers[server],
            verbose,
            wall,
        }
        .net(&mut text);
    }
    if view.names_servers() {
        let cast = cast_vote(view.is_cast());
        let (backing, all) = view.backing();
        let _ = writeln!(text, "\nServers for the vote:\t{backing} of {all}{cast}");
        // Proxmox VE shows only the last line with each key. So the state needs a host to which it
        // applies.
        let host = view.servers[typical_server(view)].host();
        let port = view.local.config.port;
        let _ = writeln!(text, "QNetd host:\t\t{host}:{port}");
        let _ = writeln!(text, "State:\t\t\t{}", state_text(combined_state(view)));
    }
    if let Some(at) = view.guard.forced_from() {
        let when = if view.is_forced() { "since" } else { "from" };
        let _ = writeln!(text, "\nForced vote:\t\t{when} {}", wall(at));
    }
    if let Some(agreement) = view
        .agreement()
        .filter(|agreement| !agreement.is_configured)
    {
        let agreed = agreement.servers.join(", ");
        let configured = agreement.configured.join(", ");
        let _ = write!(text, "\nServers that count:\t{agreed}");
        // The names are the same if only the CA has changed.
        if configured != agreed {
            let _ = write!(text, ", not yet {configured}");
        }
        text.push('\n');
    }
    text
}

/// Returns the state of several servers as a whole. They are connected if enough of those that
/// count are.
fn combined_state(view: &View<'_>) -> ConnectionState {
    let state = view.servers[typical_server(view)].state();
    if state == ConnectionState::Connected && !view.reaches_majority() {
        return ConnectionState::Disconnected;
    }
    state
}

const fn state_text(state: ConnectionState) -> &'static str {
    match state {
        ConnectionState::Disconnected => "Disconnected",
        ConnectionState::Connecting => "Connecting",
        ConnectionState::ConnectFailed => "Connect failed",
        ConnectionState::Connected => "Connected",
    }
}

/// Returns the status text of the node and one link. `wall` formats a time as local time:
/// `YYYY-MM-DDThh:mm:ss`.
fn link_text(
    view: &View<'_>,
    server: usize,
    verbosity: Verbosity,
    wall: &dyn Fn(Time) -> String,
) -> String {
    let mut text = String::new();
    let report = Report {
        view,
        server,
        link: &view.servers[server],
        verbose: verbosity.is_verbose(),
        wall,
    };
    // Writing to a String does not fail.
    let _ = report
        .device(&mut text)
        .and_then(|()| report.net(&mut text));
    text
}

/// Returns the status line shown by the service manager.
pub fn summary(node: &Node) -> String {
    let view = node.view();
    let vote = match current_vote(&view) {
        Vote::Ack if view.is_forced() => "voting yes, forced by an administrator",
        Vote::Ack => "voting yes",
        Vote::Nack => "voting no",
        Vote::AskLater | Vote::WaitForReply | Vote::NoChange => "not voting",
    };
    if view.names_servers() {
        let (backing, all) = view.backing();
        return format!("{backing} of {all} arbiters grant the vote, {vote}");
    }
    let host = view.servers[0].host();
    let port = node.config().port;
    let state = match view.servers[0].state() {
        ConnectionState::Connected => "Connected to",
        ConnectionState::Connecting => "Connecting to",
        ConnectionState::Disconnected | ConnectionState::ConnectFailed => "No connection to",
    };
    format!("{state} {}, {vote}", with_port(host, port))
}

struct Report<'a> {
    view: &'a View<'a>,
    server: usize,
    link: &'a ServerLink,
    verbose: bool,
    wall: &'a dyn Fn(Time) -> String,
}

impl Report<'_> {
    fn device(&self, out: &mut String) -> fmt::Result {
        let config = &self.view.local.config;
        let membership = &self.view.local.membership;
        writeln!(out, "Qdevice information\n-------------------")?;
        writeln!(out, "Model:\t\t\tNet")?;
        writeln!(out, "Node ID:\t\t{}", config.node)?;
        if self.verbose {
            writeln!(out, "HB interval:\t\t{}", config.timeout)?;
            writeln!(out, "Sync HB interval:\t{}", config.sync_timeout)?;
        }
        self.configured_nodes(out)?;
        if self.verbose {
            writeln!(out, "Heuristics:\t\t{}", config.heuristics.mode.as_str())?;
            writeln!(out, "Ring ID:\t\t{}", membership.ring())?;
        }
        let members: Vec<String> = membership
            .nodes
            .ids()
            .map(|node| node.to_string())
            .collect();
        writeln!(out, "Membership node list:\t{}", members.join(", "))?;
        if self.verbose {
            self.quorum(out)?;
        }
        writeln!(out)
    }

    fn configured_nodes(&self, out: &mut String) -> fmt::Result {
        let config = &self.view.local.config;
        if let Some(version) = config.about.configuration_version {
            writeln!(out, "Configuration version:\t{version}")?;
        }
        writeln!(out, "Configured node list:")?;
        for (index, node) in config.nodes.0.iter().enumerate() {
            write!(out, "    {index}\tNode ID = {}", node.id)?;
            if node.data_center != 0 {
                write!(out, ", Data center ID = {}", node.data_center)?;
            }
            writeln!(out)?;
        }
        Ok(())
    }

    /// Writes the state reported by votequorum.
    ///
    /// As in C, the device is not listed, but the numbering of the nodes includes it.
    fn quorum(&self, out: &mut String) -> fmt::Result {
        let membership = &self.view.local.membership;
        writeln!(
            out,
            "Quorate:\t\t{}",
            yes_no(membership.quorate == Quorate::Yes)
        )?;
        writeln!(out, "Quorum node list:")?;
        for (index, node) in membership.quorum_nodes.0.iter().enumerate() {
            if node.id.0 != 0 {
                let state = node.state.map_or("unknown", NodeState::word);
                writeln!(out, "    {index}\tNode ID = {}, State = {state}", node.id)?;
            }
        }
        writeln!(
            out,
            "Expected votes:\t\t{}",
            membership.running.expected_votes
        )?;
        match self.view.guard.polls().last() {
            None => writeln!(out, "Last poll call:\t\tNever"),
            Some((at, vote)) => {
                writeln!(
                    out,
                    "Last poll call:\t\t{}{}",
                    (self.wall)(at),
                    cast_vote(vote)
                )
            }
        }
    }

    fn net(&self, out: &mut String) -> fmt::Result {
        let config = &self.view.local.config;
        writeln!(out, "Qdevice-net information\n----------------------")?;
        writeln!(out, "Cluster name:\t\t{}", config.cluster_name)?;
        writeln!(out, "QNetd host:\t\t{}:{}", self.link.host(), config.port)?;
        if self.verbose {
            match config.addresses {
                AddressFamily::Any => {}
                AddressFamily::V4 => writeln!(out, "Force IP version:\t4")?,
                AddressFamily::V6 => writeln!(out, "Force IP version:\t6")?,
            }
            writeln!(out, "Connect timeout:\t{}", config.connect_timeout)?;
            writeln!(out, "HB interval:\t\t{}", config.heartbeat)?;
            writeln!(out, "VQ vote timer interval:\t{}", config.cast_interval)?;
            writeln!(out, "TLS:\t\t\t{}", config.tls.as_str())?;
        }
        writeln!(out, "Algorithm:\t\t{}", config.strategy.algorithm().title())?;
        self.tie_breakers(out)?;
        if self.verbose {
            let is_active = matches!(self.link.vote(), Vote::Ack | Vote::Nack);
            let vote = cast_vote(self.link.vote() == Vote::Ack);
            writeln!(out, "Poll timer running:\t{}{vote}", yes_no(is_active))?;
        }
        writeln!(out, "State:\t\t\t{}", state_text(self.link.state()))?;
        self.heuristics(out)?;
        if self.verbose {
            self.connection(out)
        } else {
            Ok(())
        }
    }

    fn tie_breakers(&self, out: &mut String) -> fmt::Result {
        write!(out, "Tie-breaker:\t\tNode with ")?;
        match self.view.local.config.tie_breaker {
            TieBreaker::Lowest => writeln!(out, "lowest node ID")?,
            TieBreaker::Highest => writeln!(out, "highest node ID")?,
            TieBreaker::Node(node) => writeln!(out, "node ID {node}")?,
        }
        if self.verbose {
            writeln!(out, "KAP Tie-breaker:\t{}", self.keep_active_partition())?;
        }
        Ok(())
    }

    fn keep_active_partition(&self) -> &'static str {
        let config = &self.view.local.config;
        let lacks_option = self.link.session().is_some_and(|session| {
            self.link.is_running() && !session.server().keep_active_partition
        });
        match (config.strategy.algorithm(), config.keep_active_partition) {
            (Algorithm::Test, _) => "Unsupported by algorithm",
            (Algorithm::TwoNodeLms | Algorithm::Lms, _) => "Algorithm hard-coded",
            (Algorithm::FfSplit, KeepActivePartition::Disabled) => "Disabled",
            (Algorithm::FfSplit, KeepActivePartition::Enabled) if lacks_option => {
                "Unsupported by QNetd"
            }
            (Algorithm::FfSplit, KeepActivePartition::Enabled) => "Enabled",
        }
    }

    fn heuristics(&self, out: &mut String) -> fmt::Result {
        let runs = self
            .view
            .heuristics
            .report(&self.view.local.config.heuristics);
        if runs.mode == HeuristicsMode::Off {
            return Ok(());
        }
        write!(out, "Heuristics result:\t{}", runs.latest.as_str())?;
        if self.verbose {
            write!(
                out,
                " (regular: {}, membership: {}, connect: {})",
                runs.regular.as_str(),
                runs.membership.as_str(),
                runs.connect.as_str()
            )?;
        }
        writeln!(out)
    }

    fn connection(&self, out: &mut String) -> fmt::Result {
        let Some(session) = self.link.session() else {
            return Ok(());
        };
        let Some(since) = session.running_since() else {
            return Ok(());
        };
        writeln!(
            out,
            "TLS active:\t\t{}",
            tls_active(session.server().protection)
        )?;
        writeln!(out, "Connected since:\t{}", (self.wall)(since))?;
        let lease = self.view.guard.grant(self.server).connection_lease();
        if let Some(at) = lease.and_then(|lease| lease.echo_reply_at()) {
            writeln!(out, "Echo reply received:\t{}", (self.wall)(at))?;
        }
        Ok(())
    }
}

const fn yes_no(yes: bool) -> &'static str {
    if yes { "Yes" } else { "No" }
}

const fn tls_active(protection: Protection) -> &'static str {
    match protection {
        Protection::Plain => "No",
        Protection::Encrypted => "Yes",
        Protection::Verified => "Yes (client certificate sent)",
    }
}

const fn cast_vote(cast: bool) -> &'static str {
    if cast { " (cast vote)" } else { "" }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::{AboutNode, Heuristics, Millis, NodeId, TlsSupport, Vote};
    use crate::client::tests::harness::{
        Bench, RING, config, config_with_heuristics, init_reply, init_reply_without, preinit_reply,
        vote_info,
    };
    use crate::client::{ClientConfig, Event, Link, LinkFault};
    use crate::wire::{Message, OptType, PreInitReply};

    fn brief(bench: &Bench) -> String {
        servers_text(&bench.node, Verbosity::Brief, &|at| {
            format!("<{}>", at.as_millis())
        })
    }

    fn verbose(bench: &Bench) -> String {
        servers_text(&bench.node, Verbosity::Verbose, &|at| {
            format!("<{}>", at.as_millis())
        })
    }

    /// Returns the rest of the line that starts with `label`.
    fn field<'a>(text: &'a str, label: &str) -> Option<&'a str> {
        text.lines()
            .find_map(|line| line.strip_prefix(label))
            .map(|rest| rest.trim_start_matches('\t'))
    }

    #[test]
    fn summary_shows_server_and_vote() {
        let mut bench = Bench::running();
        bench.receive(vote_info(1, Vote::Ack, RING));
        assert_eq!(
            summary(&bench.node),
            "Connected to qnetd.example:5403, voting yes"
        );
    }

    #[test]
    fn verbose_status_of_connected_node() {
        let mut bench = Bench::running();
        bench.receive(vote_info(1, Vote::Ack, RING));
        bench.wait_with_server(8_000);
        assert_eq!(
            verbose(&bench),
            "\
Qdevice information
-------------------
Model:\t\t\tNet
Node ID:\t\t1
HB interval:\t\t10000ms
Sync HB interval:\t30000ms
Configuration version:\t2
Configured node list:
    0\tNode ID = 1
    1\tNode ID = 2
Heuristics:\t\tDisabled
Ring ID:\t\t1.4
Membership node list:\t1, 2
Quorate:\t\tYes
Quorum node list:
    0\tNode ID = 1, State = member
    1\tNode ID = 2, State = dead
Expected votes:\t\t3
Last poll call:\t\t<9000> (cast vote)

Qdevice-net information
----------------------
Cluster name:\t\tdemo
QNetd host:\t\tqnetd.example:5403
Connect timeout:\t8000ms
HB interval:\t\t8000ms
VQ vote timer interval:\t5000ms
TLS:\t\t\tUnsupported
Algorithm:\t\tFifty-Fifty split
Tie-breaker:\t\tNode with lowest node ID
KAP Tie-breaker:\tEnabled
Poll timer running:\tYes (cast vote)
State:\t\t\tConnected
TLS active:\t\tNo
Connected since:\t<1000>
Echo reply received:\t<9000>
"
        );
    }

    #[test]
    fn brief_status_of_connected_node() {
        assert_eq!(
            brief(&Bench::voting()),
            "\
Qdevice information
-------------------
Model:\t\t\tNet
Node ID:\t\t1
Configuration version:\t2
Configured node list:
    0\tNode ID = 1
    1\tNode ID = 2
Membership node list:\t1, 2

Qdevice-net information
----------------------
Cluster name:\t\tdemo
QNetd host:\t\tqnetd.example:5403
Algorithm:\t\tFifty-Fifty split
Tie-breaker:\t\tNode with lowest node ID
State:\t\t\tConnected
"
        );
    }

    #[test]
    fn status_before_first_ring() {
        let text = verbose(&Bench::new(config()));
        assert_eq!(field(&text, "Ring ID:"), Some("0.0"));
        assert_eq!(field(&text, "Membership node list:"), Some(""));
        assert_eq!(field(&text, "Last poll call:"), Some("Never"));
        assert_eq!(field(&text, "Poll timer running:"), Some("No"));
    }

    #[test]
    fn state_follows_connection_phase() {
        let state = |bench: &Bench| field(&brief(bench), "State:").map(str::to_owned);
        let mut bench = Bench::connecting();
        assert_eq!(state(&bench).as_deref(), Some("Connecting"));
        bench.link(Link::Down(LinkFault::ConnectFailed(String::new())));
        assert_eq!(state(&bench).as_deref(), Some("Connect failed"));
        assert_eq!(
            state(&Bench::init_sent(config())).as_deref(),
            Some("Connecting")
        );
        assert_eq!(
            state(&Bench::backing_off()).as_deref(),
            Some("Disconnected")
        );
    }

    #[test]
    fn nack_is_not_shown_as_cast_vote() {
        let text = verbose(&Bench::backing_off());
        assert_eq!(field(&text, "Poll timer running:"), Some("Yes"));
        assert_eq!(field(&text, "Last poll call:"), Some("<1000>"));
        assert_eq!(field(&text, "TLS active:"), None);
        assert_eq!(field(&text, "Connected since:"), None);
    }

    #[test]
    fn tls_active_shows_client_certificate() {
        let text = |wanted, has_certificate| {
            let tls = TlsSupport::Supported;
            let mut bench = Bench::new(ClientConfig { tls, ..config() });
            bench.membership(RING, &[1]);
            bench.link(Link::Up);
            let reply = PreInitReply {
                seq: Some(1),
                tls: Some(tls),
                client_cert_required: Some(wanted),
            };
            bench.receive(Message::PreInitReply(reply));
            bench.link(Link::TlsUp { has_certificate });
            bench.receive(Message::InitReply(init_reply(3)));
            field(&verbose(&bench), "TLS active:").map(str::to_owned)
        };
        assert_eq!(
            text(1, true).as_deref(),
            Some("Yes (client certificate sent)")
        );
        assert_eq!(text(1, false).as_deref(), Some("Yes"));
        assert_eq!(text(0, true).as_deref(), Some("Yes"));
    }

    #[test]
    fn status_shows_configuration() {
        let mut config = ClientConfig {
            addresses: AddressFamily::V6,
            tie_breaker: TieBreaker::Node(NodeId(7)),
            keep_active_partition: KeepActivePartition::Disabled,
            tls: TlsSupport::Required,
            connect_timeout: Millis(2_000),
            about: AboutNode::default(),
            ..config()
        };
        config.nodes.0[1].data_center = 3;
        let text = verbose(&Bench::new(config));
        assert_eq!(field(&text, "Force IP version:"), Some("6"));
        assert_eq!(field(&text, "Tie-breaker:"), Some("Node with node ID 7"));
        assert_eq!(field(&text, "KAP Tie-breaker:"), Some("Disabled"));
        assert_eq!(field(&text, "TLS:"), Some("Required"));
        assert_eq!(field(&text, "Connect timeout:"), Some("2000ms"));
        assert_eq!(field(&text, "Configuration version:"), None);
        assert!(text.contains("    1\tNode ID = 2, Data center ID = 3\n"));
    }

    #[test]
    fn status_shows_unsupported_kap_tie_breaker() {
        let mut bench = Bench::init_sent(config());
        assert_eq!(field(&verbose(&bench), "KAP Tie-breaker:"), Some("Enabled"));
        let option = OptType::KeepActivePartitionTieBreaker;
        bench.receive(Message::InitReply(init_reply_without(option, 2)));
        assert_eq!(
            field(&verbose(&bench), "KAP Tie-breaker:"),
            Some("Unsupported by QNetd")
        );
    }

    #[test]
    fn status_shows_heuristics_results() {
        let mut bench = Bench::new(config_with_heuristics(HeuristicsMode::Sync));
        bench.membership(RING, &[1]);
        bench.handle(Event::Heuristics {
            run: 1,
            result: Heuristics::Pass,
        });
        bench.link(Link::Up);
        bench.receive(preinit_reply(1, TlsSupport::Unsupported));
        bench.receive(Message::InitReply(init_reply(2)));
        bench.handle(Event::Heuristics {
            run: 2,
            result: Heuristics::Fail,
        });
        let text = verbose(&bench);
        assert_eq!(field(&text, "Heuristics:"), Some("Enabled only on sync"));
        assert_eq!(
            field(&text, "Heuristics result:"),
            Some("Fail (regular: Undefined, membership: Pass, connect: Fail)")
        );
        assert_eq!(field(&brief(&bench), "Heuristics result:"), Some("Fail"));
    }
}
