//! Configuration of a node: corosync.conf through cmap, and the advanced settings.

mod cmap;
mod command;
mod fault;
mod heuristics;
mod logging;
mod net_keys;
mod node_list;
mod settings;
mod start_keys;

pub use cmap::{CmapSnapshot, CmapValue};
pub use command::split_command;
pub use fault::ConfigFault;
pub use heuristics::{HeuristicsPlan, PollTimeouts};
pub use logging::debug_enabled;
use net_keys::{
    addresses, connect_timeout, keep_active_partition, port, strategy, tie_breaker, tls,
};
pub use node_list::{node_addresses, node_names, unresolved_names};
pub(super) use node_list::{running_addresses, same_nodes};
pub use settings::{MasterWins, QdeviceSettings};
pub use start_keys::StartKeys;

use super::diagnostics::notice::Notice;
use crate::base::{
    AboutNode, ClusterName, ConfiguredVotes, KeepActivePartition, Millis, NodeId, NodeList,
    NodeNames, NodeProfile, TieBreaker, TlsSupport, vote_times,
};
use crate::vote::{Strategy, WaitForAll};
use heuristics::in_range;
use node_list::{configured_nodes, node_votes};
use std::collections::BTreeMap;

/// Validated configuration of the client, from corosync.conf and the option `-S`. [C:
/// qdevice-net-instance.c, qdevice-instance.c]
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct ClientConfig {
    pub node: NodeId,
    /// How long votequorum keeps a vote without a poll: `quorum.device.timeout`.
    pub timeout: Millis,
    /// How long votequorum keeps a vote without a poll while a ring is forming
    /// (`quorum.device.sync_timeout`).
    pub sync_timeout: Millis,
    /// Time that corosync needs to start a new ring after losing the token. This is the sum of
    /// `totem.token` and `totem.consensus`.
    pub ring_time: Millis,
    /// Whether `totem.transport` is knet, which disables a link that works in only one direction.
    pub has_knet: bool,
    /// Votes of the device: `quorum.device.votes`.
    pub device_votes: Option<u32>,
    /// `quorum.expected_votes`, unless corosync would ignore it at startup.
    pub expected_votes: Option<u32>,
    /// TLS mode: `quorum.device.net.tls`.
    pub tls: TlsSupport,
    /// Name or address of the server.
    pub host: String,
    /// Whether the cluster has several servers. `host` is then a comma-separated list, which
    /// [`each_server`](Self::each_server) splits.
    pub has_several_servers: bool,
    pub port: u16,
    /// Cluster name: `totem.cluster_name`.
    pub cluster_name: ClusterName,
    /// Part of the decision algorithm that runs on the node.
    pub strategy: Strategy,
    /// The configured value of `quorum.wait_for_all`, which only takes effect when corosync starts.
    /// See [`RunningVotes`](super::RunningVotes) for the value in effect.
    pub wait_for_all: WaitForAll,
    pub tie_breaker: TieBreaker,
    pub keep_active_partition: KeepActivePartition,
    /// Time limit for an attempt to connect, including the whole handshake.
    pub connect_timeout: Millis,
    pub addresses: AddressFamily,
    /// Heartbeat interval announced to the server. The server drops a node after 1.5 intervals
    /// without a message.
    pub heartbeat: Millis,
    /// Shorter heartbeat interval to use while the cluster is quorate without the device.
    ///
    /// `None` if the interval would not be shorter than `heartbeat`.
    pub short_heartbeat: Option<Millis>,
    /// Interval between polls of votequorum.
    pub cast_interval: Millis,
    /// Request size that a server must support, in bytes. The node rejects a server that announces
    /// a lower limit.
    pub min_request_size: u64,
    /// Maximum size of a reply, in bytes. The node rejects a server that announces a higher limit.
    pub max_reply_size: u64,
    /// Configured nodes; never empty.
    pub nodes: NodeList,
    /// Names of the configured nodes, where known.
    pub names: NodeNames,
    /// Votes of the configured nodes. A node without an entry has one vote.
    pub node_votes: BTreeMap<NodeId, u32>,
    pub about: AboutNode,
    pub profile: NodeProfile,
    pub heuristics: HeuristicsPlan,
    pub start_keys: StartKeys,
    pub notices: Vec<Notice>,
}

/// Part of the configuration that a reload of corosync.conf can change.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct ClusterConfig {
    /// Configured nodes; never empty.
    pub nodes: NodeList,
    /// Names of the configured nodes, where known.
    pub names: NodeNames,
    /// Votes of the configured nodes. A node without an entry has one vote.
    pub node_votes: BTreeMap<NodeId, u32>,
    /// Votes of the device: `quorum.device.votes`.
    pub device_votes: Option<u32>,
    /// `quorum.expected_votes`, unless corosync would ignore it at startup.
    pub expected_votes: Option<u32>,
    /// `quorum.wait_for_all`, which applies from the next start of corosync.
    pub wait_for_all: WaitForAll,
    pub about: AboutNode,
    /// `None` if the new value of `tls` is invalid.
    pub profile: Option<NodeProfile>,
    /// Poll timeouts, or the reason why they are invalid.
    pub timeouts: Result<PollTimeouts, ConfigFault>,
    /// See [`ClientConfig::ring_time`].
    pub ring_time: Millis,
    /// Heartbeat interval derived from `timeouts`.
    pub heartbeat: Millis,
    /// Heartbeat interval to use while the cluster is quorate without the device. It is ignored
    /// unless it is shorter than `heartbeat`.
    pub short_heartbeat: Option<Millis>,
    /// Heuristics settings, or the reason why they are invalid.
    pub heuristics: Result<HeuristicsPlan, ConfigFault>,
    pub start_keys: StartKeys,
    pub notices: Vec<Notice>,
}

/// Address family used to connect: `quorum.device.net.force_ip_version`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub enum AddressFamily {
    /// IPv4 and IPv6.
    #[default]
    Any,
    V4,
    V6,
}

impl ClientConfig {
    /// Reads the configuration from cmap. The keys are checked in the same order as in the C
    /// program, so that both programs report the same error.
    pub fn from_cmap(cmap: &CmapSnapshot, settings: &QdeviceSettings) -> Result<Self, ConfigFault> {
        Self::read(cmap, settings).map_err(|fault| fault.with_comment(cmap))
    }

    fn read(cmap: &CmapSnapshot, settings: &QdeviceSettings) -> Result<Self, ConfigFault> {
        match cmap.text(MODEL) {
            None => return Err(ConfigFault::NoModel),
            Some(model) if model != "net" => {
                return Err(ConfigFault::UnknownModel(model.into_owned()));
            }
            Some(_) => {}
        }
        let node = cmap
            .u32("runtime.votequorum.this_node_id")
            .ok_or(ConfigFault::NoOwnNodeId)?;
        let timeouts = poll_timeouts(cmap)?;
        let mut notices = Vec::new();
        let heuristics = heuristics(cmap, settings, &mut notices)?;
        let nodes = configured_nodes(cmap)?;
        let heartbeat = heartbeat(timeouts.normal, settings, &mut notices);
        let mut host = cmap.text(HOST).ok_or(ConfigFault::NoHost)?.into_owned();
        if let Some(more) = more_hosts(cmap) {
            host = format!("{host},{more}");
        }
        let servers = checked_names(&host)?.len();
        if servers % 2 == 0 {
            notices.push(Notice::EvenNumberOfServers(servers));
        }
        Ok(Self {
            node: NodeId(node),
            timeout: timeouts.normal,
            sync_timeout: timeouts.sync,
            ring_time: ring_time(cmap),
            has_knet: matches!(cmap.bytes("totem.transport"), None | Some(b"knet")),
            tls: tls(cmap)?,
            host,
            has_several_servers: servers > 1,
            port: port(cmap)?,
            cluster_name: cmap
                .bytes("totem.cluster_name")
                .map(ClusterName::new)
                .ok_or(ConfigFault::NoClusterName)?,
            strategy: strategy(cmap, settings)?,
            wait_for_all: wait_for_all(cmap),
            tie_breaker: tie_breaker(cmap)?,
            connect_timeout: connect_timeout(cmap, settings)?.unwrap_or(heartbeat),
            addresses: addresses(cmap)?,
            keep_active_partition: keep_active_partition(cmap)?,
            device_votes: cmap.u32(DEVICE_VOTES),
            expected_votes: expected_votes(cmap),
            heartbeat,
            short_heartbeat: short_heartbeat(cmap, timeouts, settings)
                .filter(|short| *short < heartbeat),
            cast_interval: timeouts.cast_interval(),
            min_request_size: settings.net_min_msg_send_size,
            max_reply_size: settings.net_max_msg_receive_size,
            nodes,
            names: node_names(cmap),
            node_votes: node_votes(cmap),
            about: about_node(cmap),
            profile: NodeProfile::new(tls(cmap)?),
            heuristics,
            start_keys: StartKeys::from_cmap(cmap),
            notices,
        })
    }
}

impl ClientConfig {
    /// Applies a reload of corosync.conf, and returns the notices to log.
    ///
    /// If the new timeouts or heuristics are invalid, the previous settings stay in effect. The C
    /// program instead exits without withdrawing its vote. [C: votequorum.c,
    /// `votequorum_refresh_config`; the C qdevice keeps its old interval]
    pub(super) fn reload(&mut self, new: ClusterConfig) -> Vec<Notice> {
        if !same_nodes(&self.nodes, &new.nodes) {
            self.nodes = new.nodes;
            self.about = new.about;
        }
        if let Some(profile) = new.profile {
            self.profile = profile;
        }
        self.node_votes = new.node_votes;
        self.device_votes = new.device_votes;
        self.expected_votes = new.expected_votes;
        self.wait_for_all = new.wait_for_all;
        self.ring_time = new.ring_time;
        // The new names are sent to the server on the next connection.
        self.names.update(&new.names);
        if let Ok(timeouts) = new.timeouts {
            // With a longer timeout, votequorum keeps the vote of a killed process for longer. The
            // heartbeat then grows too, so that the server waits longer. A shorter heartbeat needs
            // a restart, as in C.
            self.heartbeat = self.heartbeat.max(new.heartbeat);
            self.short_heartbeat = new.short_heartbeat.filter(|short| *short < self.heartbeat);
            self.timeout = timeouts.normal;
            self.sync_timeout = timeouts.sync;
            self.cast_interval = timeouts.cast_interval();
        }
        let mut notices = new.notices;
        match (new.timeouts, new.heuristics) {
            (Ok(_), Ok(plan)) => self.heuristics = plan,
            (Ok(_), Err(fault)) => {
                notices.extend([Notice::ConfigRefused(fault), Notice::HeuristicsKept]);
            }
            // Keep the old heuristics too, because their defaults depend on the timeouts.
            (Err(fault), _) => notices.extend([Notice::ConfigRefused(fault), Notice::TimeoutsKept]),
        }
        notices
    }

    /// Returns the votes of the configured nodes and of the device.
    pub fn configured_votes(&self) -> ConfiguredVotes {
        let node_votes = self
            .nodes
            .ids()
            .map(|node| (node, self.node_votes.get(&node).copied().unwrap_or(1)))
            .collect();
        ConfiguredVotes::new(node_votes, self.device_votes, self.expected_votes)
    }

    /// Returns one configuration for each server, in the order of `host` and `more_hosts`.
    pub fn each_server(&self) -> Vec<Self> {
        if !self.has_several_servers {
            return vec![self.clone()];
        }
        server_names(&self.host)
            .map(|host| Self {
                host: host.to_owned(),
                ..self.clone()
            })
            .collect()
    }
}

/// Splits the value of `quorum.device.net.host`, which can name several servers.
pub fn server_names(hosts: &str) -> impl Iterator<Item = &str> {
    hosts.split(',').map(str::trim)
}

/// Returns the additional servers listed in `more_hosts`. A separate key is needed because pcs and
/// crmsh expect a single name in `host`.
fn more_hosts(cmap: &CmapSnapshot) -> Option<String> {
    let more = cmap.text("quorum.device.net.more_hosts")?;
    (!more.is_empty()).then(|| more.into_owned())
}

/// Returns the servers in the value of `quorum.device.net.host`. Rejects empty and repeated names.
fn checked_names(host: &str) -> Result<Vec<&str>, ConfigFault> {
    if !host.contains(',') {
        return Ok(vec![host]);
    }
    let names: Vec<&str> = server_names(host).collect();
    let has_repetition = (0..names.len()).any(|index| names[..index].contains(&names[index]));
    if names.contains(&"") || has_repetition {
        return Err(ConfigFault::BadServerList);
    }
    Ok(names)
}

impl ClusterConfig {
    /// Reads the keys that a reload can change. Returns [`ConfigFault::NoModel`] if the device was
    /// removed.
    pub fn from_cmap(cmap: &CmapSnapshot, settings: &QdeviceSettings) -> Result<Self, ConfigFault> {
        if cmap.get(MODEL).is_none() {
            return Err(ConfigFault::NoModel);
        }
        let mut notices = Vec::new();
        let heuristics = heuristics(cmap, settings, &mut notices);
        let timeouts = poll_timeouts(cmap);
        let (normal, sync) = match &timeouts {
            Ok(valid) => (valid.normal, valid.sync),
            // These placeholders are never used, because a reload with invalid timeouts keeps the
            // old heartbeats.
            Err(_) => (Millis(0), Millis(0)),
        };
        Ok(Self {
            nodes: configured_nodes(cmap)?,
            names: node_names(cmap),
            node_votes: node_votes(cmap),
            device_votes: cmap.u32(DEVICE_VOTES),
            expected_votes: expected_votes(cmap),
            wait_for_all: wait_for_all(cmap),
            about: about_node(cmap),
            profile: tls(cmap).ok().map(NodeProfile::new),
            timeouts,
            ring_time: ring_time(cmap),
            heartbeat: heartbeat(normal, settings, &mut Vec::new()),
            short_heartbeat: short_heartbeat(cmap, PollTimeouts { normal, sync }, settings),
            heuristics,
            start_keys: StartKeys::from_cmap(cmap),
            notices,
        })
    }
}

fn about_node(cmap: &CmapSnapshot) -> AboutNode {
    AboutNode {
        configuration_version: cmap.u64("totem.config_version"),
    }
}

fn heuristics(
    cmap: &CmapSnapshot,
    settings: &QdeviceSettings,
    notices: &mut Vec<Notice>,
) -> Result<HeuristicsPlan, ConfigFault> {
    HeuristicsPlan::from_cmap(cmap, settings, poll_timeouts(cmap)?, notices)
}

/// Reads the poll timeouts. Rejects a `timeout` below [`MIN_TIMEOUT`], because the intervals
/// derived from it would be rounded down to zero.
fn poll_timeouts(cmap: &CmapSnapshot) -> Result<PollTimeouts, ConfigFault> {
    let normal = Millis(cmap.u32("quorum.device.timeout").unwrap_or(10_000));
    let sync = Millis(cmap.u32("quorum.device.sync_timeout").unwrap_or(30_000));
    if normal < MIN_TIMEOUT {
        return Err(ConfigFault::TimeoutTooShort(MIN_TIMEOUT));
    }
    Ok(PollTimeouts { normal, sync })
}

/// Derives the heartbeat from votequorum's `timeout`. Adds a notice if the heartbeat conflicts with
/// the minimum or maximum in `settings`.
fn heartbeat(timeout: Millis, settings: &QdeviceSettings, notices: &mut Vec<Notice>) -> Millis {
    let min = settings.net_heartbeat_interval_min;
    let max = settings.net_heartbeat_interval_max;
    let interval = vote_times::heartbeat(timeout, Millis(0), Millis(u32::MAX));
    let used = vote_times::heartbeat(timeout, min, max);
    if used > interval {
        notices.push(Notice::HeartbeatTooSmall { interval, used });
    } else if used < interval {
        notices.push(Notice::HeartbeatTooBig { interval, used });
    } else if used > max {
        // The limit is too short for the timeout.
        let interval = max;
        notices.push(Notice::HeartbeatTooSmall { interval, used });
    }
    used
}

/// Returns the shortened heartbeat to use while all nodes are in the ring, or `None` if shortening
/// is disabled.
///
/// The heartbeat must be short enough for the server to time out a dead node while votequorum is
/// still waiting for the surviving node's poll. The default is the longest value that meets this
/// requirement, in order to tolerate the same network outages as the C programs. A shorter value
/// speeds up failover, but also lets briefer outages cause the loss of the vote.
fn short_heartbeat(
    cmap: &CmapSnapshot,
    timeouts: PollTimeouts,
    settings: &QdeviceSettings,
) -> Option<Millis> {
    if !settings.net_adaptive_heartbeat {
        return None;
    }
    let ring = ring_time(cmap).0;
    let automatic = vote_times::heartbeat_within(Millis(ring.saturating_add(timeouts.sync.0)));
    let longest = settings
        .net_adaptive_heartbeat_interval
        .unwrap_or(automatic);
    let short = vote_times::usable_heartbeat(longest, timeouts.normal);
    Some(short.max(settings.net_heartbeat_interval_min))
}

fn ring_time(cmap: &CmapSnapshot) -> Millis {
    let token = cmap.u32("runtime.config.totem.token").unwrap_or(0);
    let consensus = cmap.u32("runtime.config.totem.consensus").unwrap_or(0);
    Millis(token.saturating_add(consensus))
}

/// Reads `quorum.expected_votes`. With `expected_votes_tracking`, corosync ignores the key.
fn expected_votes(cmap: &CmapSnapshot) -> Option<u32> {
    match cmap.u8("quorum.expected_votes_tracking") {
        None | Some(0) => cmap.u32("quorum.expected_votes"),
        Some(_) => None,
    }
}

/// Reads `quorum.wait_for_all`. As in the C program, the option is only enabled if the key has type
/// `u8` and is not zero.
fn wait_for_all(cmap: &CmapSnapshot) -> WaitForAll {
    match cmap.u8("quorum.wait_for_all") {
        None | Some(0) => WaitForAll::No,
        Some(_) => WaitForAll::Yes,
    }
}

const MODEL: &str = "quorum.device.model";
const DEVICE_VOTES: &str = "quorum.device.votes";
const HOST: &str = "quorum.device.net.host";
const MIN_TIMEOUT: Millis = Millis(4);

#[cfg(test)]
pub(super) mod tests {
    use super::*;
    use crate::base::Algorithm;
    use crate::report::HeuristicsMode;

    /// Returns the keys of node 1 in the two-node cluster `demo`, with these changes. `None`
    /// removes a key.
    pub(in crate::client) fn cmap(changes: &[(&str, Option<CmapValue>)]) -> CmapSnapshot {
        let keys = [
            ("quorum.device.model", Some("net".into())),
            ("quorum.device.net.host", Some("qnetd.example".into())),
            ("quorum.device.votes", Some(CmapValue::U32(1))),
            ("runtime.votequorum.this_node_id", Some(CmapValue::U32(1))),
            ("totem.cluster_name", Some("demo".into())),
            ("nodelist.node.0.nodeid", Some(CmapValue::U32(1))),
            ("nodelist.node.1.nodeid", Some(CmapValue::U32(2))),
        ];
        let all: BTreeMap<_, _> = keys.into_iter().chain(changes.iter().cloned()).collect();
        all.into_iter()
            .filter_map(|(key, value)| Some((key, value?)))
            .collect()
    }

    fn read(changes: &[(&str, Option<CmapValue>)]) -> Result<ClientConfig, ConfigFault> {
        ClientConfig::from_cmap(&cmap(changes), &QdeviceSettings::default())
    }

    fn with(key: &str, value: &str) -> Result<ClientConfig, ConfigFault> {
        read(&[(&format!("quorum.device.net.{key}"), Some(value.into()))])
    }

    fn error(change: (&str, Option<CmapValue>)) -> String {
        read(&[change]).unwrap_err().to_string()
    }

    #[test]
    fn explains_comment_in_value() {
        for (key, value, expected) in [
            (
                "port",
                "5403 # default",
                "quorum.device.net.port must be in range 1-65535. The value is \"5403 # default\": comments must be on a line \
                 of their own",
            ),
            (
                "tls",
                "on # x",
                "quorum.device.net.tls value is not valid. The value is \"on # x\": comments must be on a line of their own",
            ),
            (
                "connect_timeout",
                "8 # s",
                "connect_timeout must be valid number in range <1000,120000>. The value is \"8 # s\": comments must be on a \
                 line of their own",
            ),
        ] {
            assert_eq!(with(key, value).unwrap_err().to_string(), expected);
        }
    }

    #[test]
    fn missing_keys_have_c_defaults() {
        let config = read(&[]).unwrap();
        assert_eq!(
            (config.timeout, config.sync_timeout),
            (Millis(10_000), Millis(30_000))
        );
        assert_eq!(
            (config.heartbeat, config.cast_interval),
            (Millis(8_000), Millis(5_000))
        );
        assert_eq!(config.connect_timeout, Millis(8_000));
        assert_eq!((config.port, config.addresses), (5403, AddressFamily::Any));
        assert_eq!(config.tls, TlsSupport::Supported);
        assert_eq!(config.strategy, Strategy::of(Algorithm::FfSplit));
        assert_eq!(config.tie_breaker, TieBreaker::Lowest);
        assert_eq!(config.keep_active_partition, KeepActivePartition::Enabled);
        assert_eq!(config.about.configuration_version, None);
        assert!(config.notices.is_empty());
    }

    #[test]
    fn rejects_missing_required_key() {
        for (key, text) in [
            (
                "quorum.device.model",
                "Can't read quorum.device.model cmap key.",
            ),
            (
                "runtime.votequorum.this_node_id",
                "Unable to retrieve this node nodeid.",
            ),
            (
                HOST,
                "Qdevice net daemon address is not defined (quorum.device.net.host)",
            ),
            (
                "totem.cluster_name",
                "Cluster name (totem.cluster_name) has to be defined.",
            ),
        ] {
            for value in [None, Some(CmapValue::U8(1))] {
                let error = error((key, value));
                assert!(
                    error.starts_with(text),
                    "another type counts as absent: {error}"
                );
            }
        }
    }

    #[test]
    fn rejects_model_other_than_net() {
        assert_eq!(
            error(("quorum.device.model", Some("disk".into()))),
            "Configured device model disk is not supported."
        );
    }

    #[test]
    fn tls_accepts_bool_or_required() {
        assert_eq!(with("tls", "off").unwrap().tls, TlsSupport::Unsupported);
        assert_eq!(with("tls", "Yes").unwrap().tls, TlsSupport::Supported);
        assert_eq!(with("tls", "REQUIRED").unwrap().tls, TlsSupport::Required);
        let text = "quorum.device.net.tls value is not valid.";
        assert_eq!(with("tls", "").unwrap_err().to_string(), text);
    }

    #[test]
    fn rejects_port_out_of_range() {
        assert_eq!(with("port", "65535").unwrap().port, 65535);
        for wrong in ["0", "65536", "-1", "http"] {
            let text = "quorum.device.net.port must be in range 1-65535";
            assert_eq!(with("port", wrong).unwrap_err().to_string(), text);
        }
    }

    #[test]
    fn algorithm_is_case_sensitive_and_test_disabled() {
        for (key, algorithm) in [
            ("ffsplit", Algorithm::FfSplit),
            ("lms", Algorithm::Lms),
            ("2nodelms", Algorithm::TwoNodeLms),
        ] {
            assert_eq!(
                with("algorithm", key).unwrap().strategy,
                Strategy::of(algorithm)
            );
        }
        let text = |key| with("algorithm", key).unwrap_err().to_string();
        assert_eq!(text("FFSPLIT"), "Unknown decision algorithm FFSPLIT");
        assert!(text("test").starts_with("Test algorithm is not enabled. You can force enable it"));
    }

    #[test]
    fn tie_breaker_is_keyword_or_node_id() {
        assert_eq!(
            with("tie_breaker", "highest").unwrap().tie_breaker,
            TieBreaker::Highest
        );
        assert_eq!(
            with("tie_breaker", "4294967295").unwrap().tie_breaker,
            TieBreaker::Node(NodeId(u32::MAX))
        );
        for wrong in ["Lowest", "0", "4294967296", ""] {
            assert_eq!(
                with("tie_breaker", wrong).unwrap_err().to_string(),
                "tie_breaker must be lowest|highest|valid_node_id"
            );
        }
    }

    #[test]
    fn rejects_connect_timeout_out_of_range() {
        assert_eq!(
            with("connect_timeout", "1000").unwrap().connect_timeout,
            Millis(1000)
        );
        assert_eq!(
            with("connect_timeout", "999").unwrap_err().to_string(),
            "connect_timeout must be valid number in range <1000,120000>"
        );
    }

    #[test]
    fn rejects_ip_version_other_than_0_4_6() {
        for (text, family) in [
            ("0", AddressFamily::Any),
            ("4", AddressFamily::V4),
            (" 6", AddressFamily::V6),
        ] {
            assert_eq!(with("force_ip_version", text).unwrap().addresses, family);
        }
        for wrong in ["5", "", "six"] {
            let text = "force_ip_version must be one of 0|4|6";
            assert_eq!(
                with("force_ip_version", wrong).unwrap_err().to_string(),
                text
            );
        }
    }

    #[test]
    fn more_hosts_follow_host_and_need_a_word() {
        let with_more = |more: &str, version: Option<&str>| {
            read(&[
                ("quorum.device.net.more_hosts", Some(more.into())),
                (
                    "quorum.device.net.force_ip_version",
                    version.map(Into::into),
                ),
            ])
        };
        let config = with_more("b,c", Some("ipv6")).unwrap();
        let hosts: Vec<_> = config.each_server().into_iter().map(|c| c.host).collect();
        assert_eq!(hosts, ["qnetd.example", "b", "c"]);
        assert_eq!(config.addresses, AddressFamily::V6);
        for accepted_by_c in [None, Some("0"), Some("4")] {
            let fault = with_more("b,c", accepted_by_c).unwrap_err().to_string();
            assert!(fault.contains("to any, ipv4 or ipv6"), "{fault}");
        }
        let repeated = with_more("b,qnetd.example", Some("any"));
        assert_eq!(repeated, Err(ConfigFault::BadServerList));
        assert!(!with_more("", None).unwrap().has_several_servers);
    }

    #[test]
    fn keep_active_partition_accepts_bool() {
        const KEY: &str = "keep_active_partition_tie_breaker";
        assert_eq!(
            with(KEY, "no").unwrap().keep_active_partition,
            KeepActivePartition::Disabled
        );
        assert_eq!(
            with(KEY, "maybe").unwrap_err().to_string(),
            "quorum.device.net.keep_active_partition_tie_breaker value is not valid."
        );
    }

    #[test]
    fn short_heartbeat_respects_limits() {
        let short = |interval, min, adaptive| {
            let settings = QdeviceSettings {
                net_adaptive_heartbeat: adaptive,
                net_adaptive_heartbeat_interval: Some(Millis(interval)),
                net_heartbeat_interval_min: Millis(min),
                ..QdeviceSettings::default()
            };
            ClientConfig::from_cmap(&cmap(&[]), &settings)
                .unwrap()
                .short_heartbeat
        };
        assert_eq!(short(2_000, 1_000, true), Some(Millis(2_000)));
        assert_eq!(short(2_000, 3_000, true), Some(Millis(3_000)));
        // The lease of 7.2 s would leave only 80 ms for the reply that allows a poll.
        assert_eq!(short(7_200, 1_000, true), Some(Millis(7_000)));
        assert_eq!(short(8_000, 1_000, true), None);
        assert_eq!(short(2_000, 1_000, false), None);
    }

    #[test]
    fn short_sync_timeout_shortens_heartbeat() {
        let short = |sync_timeout| {
            let times = [
                ("runtime.config.totem.token", 3_000),
                ("runtime.config.totem.consensus", 3_600),
                ("quorum.device.sync_timeout", sync_timeout),
            ];
            let keys = times.map(|(key, value)| (key, Some(CmapValue::U32(value))));
            let mut reloaded = read(&[]).unwrap();
            reloaded.reload(
                ClusterConfig::from_cmap(&cmap(&keys), &QdeviceSettings::default()).unwrap(),
            );
            assert_eq!(
                reloaded.short_heartbeat,
                read(&keys).unwrap().short_heartbeat
            );
            reloaded.short_heartbeat
        };
        assert_eq!(short(30_000), None);
        // The server gives up a dead node after 9.6 s, votequorum the survivor after 10.6 s.
        assert_eq!(short(4_000), Some(Millis(6_400)));
        // The lease of 7,200 ms would leave 80 ms for an echo and a poll.
        assert_eq!(short(5_200), Some(Millis(7_000)));
    }

    #[test]
    fn heartbeat_out_of_range_is_clamped() {
        let with_timeout =
            |timeout| read(&[("quorum.device.timeout", Some(CmapValue::U32(timeout)))]).unwrap();
        let short = with_timeout(1_000);
        assert_eq!(
            (short.heartbeat, short.cast_interval),
            (Millis(1_000), Millis(500))
        );
        assert_eq!(
            short.notices[0].to_string(),
            "Heartbeat interval too small 800. Adjusting to 1000."
        );
        let long = with_timeout(200_000);
        assert_eq!(long.heartbeat, Millis(120_000));
        assert_eq!(
            long.notices[0].to_string(),
            "Heartbeat interval too big 160000. Adjusting to 120000."
        );
    }

    #[test]
    fn rejects_timeout_below_4_ms() {
        let key = "quorum.device.timeout";
        assert_eq!(
            error((key, Some(CmapValue::U32(3)))),
            "quorum.device.timeout must be at least 4ms"
        );
        assert!(read(&[(key, Some(CmapValue::U32(4)))]).is_ok());
    }

    #[test]
    fn cluster_name_may_be_invalid_utf8() {
        let name = CmapValue::Str(b"K\xf6ln".to_vec());
        let config = read(&[("totem.cluster_name", Some(name))]).unwrap();
        assert_eq!(config.cluster_name.as_bytes(), b"K\xf6ln");
    }

    #[test]
    fn heuristics_are_read_at_start_and_reload() {
        let on = [
            ("quorum.device.heuristics.mode", Some("sync".into())),
            (
                "quorum.device.heuristics.exec_ping",
                Some("/bin/ping".into()),
            ),
        ];
        let plan = read(&on).unwrap().heuristics;
        assert_eq!(plan.mode, HeuristicsMode::Sync);
        assert_eq!(plan.commands["ping"], b"/bin/ping");
        let reloaded = ClusterConfig::from_cmap(&cmap(&on), &QdeviceSettings::default()).unwrap();
        assert_eq!(reloaded.heuristics, Ok(plan));
    }

    #[test]
    fn reload_reports_removed_device() {
        let removed = cmap(&[(MODEL, None)]);
        let reloaded = ClusterConfig::from_cmap(&removed, &QdeviceSettings::default());
        assert_eq!(reloaded, Err(ConfigFault::NoModel));
    }

    #[test]
    fn heuristics_are_checked_before_node_list() {
        let wrong = [
            ("quorum.device.heuristics.mode", Some("?".into())),
            ("nodelist.node.0.nodeid", None),
            ("nodelist.node.1.nodeid", None),
        ];
        let key = "quorum.device.heuristics.mode";
        assert_eq!(read(&wrong).unwrap_err(), ConfigFault::NotValid(key));
        assert_eq!(read(&wrong[1..]).unwrap_err(), ConfigFault::NoNodes);
    }

    #[test]
    fn warns_about_even_number_of_servers() {
        assert_eq!(
            with("host", "a,b").unwrap().notices,
            [Notice::EvenNumberOfServers(2)]
        );
        assert_eq!(with("host", "a,b,c").unwrap().notices, []);
    }

    #[test]
    fn limit_does_not_make_heartbeat_too_short() {
        let interval = Millis(5_000);
        let used = Millis(8_000);
        let settings = QdeviceSettings {
            net_heartbeat_interval_max: interval,
            ..QdeviceSettings::default()
        };
        let config = ClientConfig::from_cmap(&cmap(&[]), &settings).unwrap();
        assert_eq!(config.heartbeat, used);
        assert_eq!(
            config.notices,
            [Notice::HeartbeatTooSmall { interval, used }]
        );
    }

    #[test]
    fn heartbeat_at_its_limit_is_not_logged() {
        let settings = QdeviceSettings {
            net_heartbeat_interval_max: Millis(8_000),
            ..QdeviceSettings::default()
        };
        let config = ClientConfig::from_cmap(&cmap(&[]), &settings).unwrap();
        assert_eq!(
            (config.heartbeat, config.notices),
            (Millis(8_000), Vec::new())
        );
    }

    #[test]
    fn expected_votes_count_unless_they_are_tracked() {
        let expected = |tracking| {
            let keys = [
                ("quorum.expected_votes", Some(CmapValue::U32(5))),
                (
                    "quorum.expected_votes_tracking",
                    Some(CmapValue::U8(tracking)),
                ),
            ];
            read(&keys).unwrap().expected_votes
        };
        assert_eq!((expected(0), expected(1)), (Some(5), None));
    }

    #[test]
    fn reads_wait_for_all() {
        for (value, expected) in [(0, WaitForAll::No), (1, WaitForAll::Yes)] {
            let config = read(&[("quorum.wait_for_all", Some(CmapValue::U8(value)))]);
            assert_eq!(config.unwrap().wait_for_all, expected);
        }
    }
}
