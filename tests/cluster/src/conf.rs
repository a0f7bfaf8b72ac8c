//! Writes the corosync.conf of a cluster. [corosync.conf(5), corosync-qdevice(8)]

use bed::corosync::{ENCRYPTION, PRIORITY};
use libqdevice::base::{Algorithm, KeepActivePartition, NodeId, TieBreaker};
use libqdevice::vote::WaitForAll;
use std::fmt;
use std::net::Ipv4Addr;
use std::time::Duration;

/// Returns the address of a node; it is the same in every cluster.
///
/// # Panics
///
/// The id is above 99. Higher addresses belong to other hosts.
#[must_use]
pub fn address_of(node: NodeId) -> Ipv4Addr {
    let last = u8::try_from(node.0).ok().filter(|&id| id < 100);
    Ipv4Addr::new(10, 77, 0, last.expect("a cluster has fewer than 100 nodes"))
}

/// Address of the host with qnetd.
pub const QNETD: Ipv4Addr = Ipv4Addr::new(10, 77, 0, 100);

/// Name of every cluster.
pub const CLUSTER: &str = "test";

/// Contents of corosync.conf. `Display` formats the file.
#[derive(Debug, Clone)]
pub struct Conf {
    /// `totem.cluster_name`
    pub name: &'static str,
    /// Node ids in the node list.
    pub nodes: Vec<NodeId>,
    /// `quorum.device`.
    pub device: Device,
    /// `quorum.wait_for_all`; omitted from the file if off.
    pub wait_for_all: WaitForAll,
    /// `quorum.expected_votes`; omitted from the file if `None`.
    pub expected: Option<u32>,
    /// `logging.debug`.
    pub debug: Debug,
    /// `totem.config_version`; omitted from the file if `None`.
    pub version: Option<u32>,
    /// `totem.token`: how long a node may be silent before it counts as failed.
    pub token: Duration,
    /// `totem.transport`.
    pub transport: Transport,
}

/// `totem.transport`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Transport {
    /// `knet`, which gives up a link that works in only one direction.
    Knet,
    /// `udpu`, which has no encryption.
    Udpu,
}

impl Transport {
    /// All transports.
    pub const ALL: [Self; 2] = [Self::Knet, Self::Udpu];

    /// Returns the transport of scenarios that do not choose one: knet, unless `QDEVICE_TEST_UDPU`
    /// is set.
    fn usual() -> Self {
        match std::env::var_os("QDEVICE_TEST_UDPU") {
            Some(_) => Self::Udpu,
            None => Self::Knet,
        }
    }
}

impl fmt::Display for Transport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Knet => "knet",
            Self::Udpu => "udpu",
        })
    }
}

/// `logging.debug`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Debug {
    /// `off`
    Off,
    /// `on`
    On,
}

/// The section `quorum.device` for model net.
#[derive(Debug, Clone)]
pub struct Device {
    /// `net.host`.
    pub host: String,
    /// `net.algorithm`.
    pub algorithm: Algorithm,
    /// `votes`; if `None`, the file has what pcs writes for the algorithm.
    pub votes: Option<u32>,
    /// `timeout`: how long a cast vote stays valid. The heartbeat interval depends on it.
    pub timeout: Duration,
    /// `sync_timeout`: how long corosync waits for a vote while the membership changes.
    pub sync_timeout: Duration,
    /// `net.tie_breaker`.
    pub tie_breaker: TieBreaker,
    /// `net.tls`.
    pub tls: Tls,
    /// `net.keep_active_partition_tie_breaker`; omitted from the file if `None`.
    pub keep_active: Option<KeepActivePartition>,
    /// `heuristics`; omitted from the file if `None`.
    pub heuristics: Option<Heuristics>,
}

/// The section `heuristics`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Heuristics {
    /// `mode`.
    pub mode: &'static str,
    /// `timeout` and `sync_timeout`: time limit of the commands.
    pub timeout: Duration,
    /// `interval`: time between runs with mode `on`.
    pub interval: Duration,
    /// Values of `exec_c0`, `exec_c1` and so on.
    pub commands: Vec<String>,
}

/// `net.tls`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Tls {
    /// `off`
    Off,
    /// `on`
    On,
    /// `required`
    Required,
}

impl Default for Device {
    /// Uses a timeout of 5 s instead of corosync's default of 10 s, to make the tests faster.
    fn default() -> Self {
        Self {
            host: QNETD.to_string(),
            algorithm: Algorithm::FfSplit,
            votes: None,
            timeout: Duration::from_secs(5),
            sync_timeout: Duration::from_secs(15),
            tie_breaker: TieBreaker::Lowest,
            tls: Tls::Off,
            keep_active: None,
            heuristics: None,
        }
    }
}

impl Device {
    /// Creates a device with corosync's default timeouts.
    #[must_use]
    pub fn with_default_times() -> Self {
        Self {
            timeout: Duration::from_secs(10),
            sync_timeout: Duration::from_secs(30),
            ..Self::default()
        }
    }
}

impl Conf {
    /// Creates the configuration of a cluster with the nodes 1 to `count`.
    #[must_use]
    pub fn of_nodes(count: u32, device: Device) -> Self {
        Self {
            name: CLUSTER,
            nodes: (1..=count).map(NodeId).collect(),
            device,
            wait_for_all: WaitForAll::No,
            expected: None,
            debug: Debug::Off,
            version: None,
            token: Duration::from_secs(1),
            transport: Transport::usual(),
        }
    }

    /// Creates the configuration of the nodes 1 to `count` with corosync's default timeouts, of
    /// which `token` grows with the size.
    #[must_use]
    pub fn with_default_times(count: u32) -> Self {
        Self {
            token: Duration::from_secs(3) + Duration::from_millis(650) * count.saturating_sub(2),
            ..Self::of_nodes(count, Device::with_default_times())
        }
    }

    /// Returns the number of votes of all nodes and the device together.
    #[must_use]
    pub fn expected_votes(&self) -> u32 {
        self.node_votes() + self.device_votes()
    }

    /// Returns the number of votes of the device. The default is one less than the number of nodes.
    #[must_use]
    pub fn device_votes(&self) -> u32 {
        self.device.votes_key().unwrap_or(self.node_votes() - 1)
    }

    fn node_votes(&self) -> u32 {
        self.nodes.iter().map(|_| 1).sum()
    }
}

impl fmt::Display for Conf {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let token = self.token.as_millis();
        let debug = match self.debug {
            Debug::Off => "off",
            Debug::On => "on",
        };
        let wait_for_all = match self.wait_for_all {
            WaitForAll::No => "",
            WaitForAll::Yes => " wait_for_all: 1\n",
        };
        let version = self.version.map_or(String::new(), |version| {
            format!(" config_version: {version}\n")
        });
        let expected = self
            .expected
            .map_or(String::new(), |votes| format!(" expected_votes: {votes}\n"));
        let encryption = match self.transport {
            Transport::Knet => ENCRYPTION,
            Transport::Udpu => "",
        };
        // With the default coefficient a larger cluster would detect a failed node later.
        write!(
            f,
            "totem {{\n version: 2\n cluster_name: {}\n transport: {}\n\
             {version}{encryption} token: {token}\n token_coefficient: 0\n}}\n\
             {PRIORITY}logging {{\n to_stderr: no\n to_syslog: no\n to_logfile: yes\n \
             logfile: {LOG}\n timestamp: hires\n debug: {debug}\n}}\n\
             quorum {{\n provider: corosync_votequorum\n{wait_for_all}{expected}{}}}\nnodelist {{\n",
            self.name, self.transport, self.device
        )?;
        for &node in &self.nodes {
            let address = address_of(node);
            writeln!(
                f,
                " node {{\n  ring0_addr: {address}\n  name: n{node}\n  nodeid: {node}\n }}"
            )?;
        }
        writeln!(f, "}}")
    }
}

impl Device {
    /// Returns the value of the key `votes`. `None` omits the key.
    ///
    /// Corosync's default is one vote less than the number of nodes. So one node and the device are
    /// a majority.
    fn votes_key(&self) -> Option<u32> {
        self.votes.or(match self.algorithm {
            Algorithm::FfSplit | Algorithm::Test => Some(1),
            Algorithm::Lms | Algorithm::TwoNodeLms => None,
        })
    }
}

impl fmt::Display for Device {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (timeout, sync) = (self.timeout.as_millis(), self.sync_timeout.as_millis());
        let tie_breaker = match self.tie_breaker {
            TieBreaker::Lowest => "lowest".to_owned(),
            TieBreaker::Highest => "highest".to_owned(),
            TieBreaker::Node(node) => node.to_string(),
        };
        let tls = match self.tls {
            Tls::Off => "off",
            Tls::On => "on",
            Tls::Required => "required",
        };
        writeln!(f, " device {{\n  model: net")?;
        if let Some(votes) = self.votes_key() {
            writeln!(f, "  votes: {votes}")?;
        }
        write!(
            f,
            "  timeout: {timeout}\n  sync_timeout: {sync}\n  net {{\n   host: {}\n   \
             algorithm: {}\n   tls: {tls}\n   tie_breaker: {tie_breaker}\n",
            self.host,
            self.algorithm.word()
        )?;
        if let Some(keep_active) = self.keep_active {
            let switch = match keep_active {
                KeepActivePartition::Enabled => "on",
                KeepActivePartition::Disabled => "off",
            };
            writeln!(f, "   keep_active_partition_tie_breaker: {switch}")?;
        }
        f.write_str("  }\n")?;
        if let Some(heuristics) = &self.heuristics {
            heuristics.fmt(f)?;
        }
        f.write_str(" }\n")
    }
}

impl fmt::Display for Heuristics {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (timeout, interval) = (self.timeout.as_millis(), self.interval.as_millis());
        writeln!(
            f,
            "  heuristics {{\n   mode: {}\n   timeout: {timeout}\n   sync_timeout: {timeout}\n   \
             interval: {interval}",
            self.mode
        )?;
        for (number, command) in self.commands.iter().enumerate() {
            writeln!(f, "   exec_c{number}: {command}")?;
        }
        writeln!(f, "  }}")
    }
}

/// Log file of corosync.
pub const LOG: &str = "/var/log/corosync/corosync.log";

/// Path of corosync.conf.
pub const PLACE: &str = "/etc/corosync/corosync.conf";

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn file_has_balanced_braces_and_one_key_per_line() {
        let text = Conf::of_nodes(2, Device::default()).to_string();
        let opened = text.matches('{').count();
        assert_eq!(opened, text.matches('}').count());
        assert!(
            text.lines().all(|line| line.matches(':').count() <= 1),
            "{text}"
        );
    }

    #[test]
    fn device_section_contains_the_settings() {
        let device = Device {
            tie_breaker: TieBreaker::Node(NodeId(2)),
            keep_active: Some(KeepActivePartition::Disabled),
            ..Device::default()
        };
        let text = device.to_string();
        assert!(text.contains("\n   tie_breaker: 2\n"), "{text}");
        assert!(
            text.contains("\n   keep_active_partition_tie_breaker: off\n"),
            "{text}"
        );
        assert!(!Device::default().to_string().contains("keep_active"));
    }

    #[test]
    fn device_votes_depend_on_algorithm() {
        let conf = |algorithm| {
            let device = Device {
                algorithm,
                ..Device::default()
            };
            Conf::of_nodes(3, device)
        };
        let (half, last) = (conf(Algorithm::FfSplit), conf(Algorithm::Lms));
        assert_eq!((half.device_votes(), half.expected_votes()), (1, 4));
        assert!(half.to_string().contains("  votes: 1\n"));
        assert_eq!((last.device_votes(), last.expected_votes()), (2, 5));
        assert!(!last.to_string().contains("votes:"));
    }
}
