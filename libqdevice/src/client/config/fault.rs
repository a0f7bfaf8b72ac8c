use super::CmapSnapshot;
use crate::base::Millis;

/// Reason why the configuration in cmap is invalid. The `Display` implementation produces the log
/// message.
///
/// Errors that also exist in the C program use the same wording. [C: qdevice-instance.c,
/// qdevice-net-instance.c, qdevice-cmap.c]
#[derive(Debug, Clone, PartialEq, Eq, Hash, thiserror::Error)]
pub enum ConfigFault {
    #[error(
        "Can't read quorum.device.model cmap key. Fix: add a device section to the quorum section of corosync.conf on every \
         node, then run corosync-cfgtool -R. See corosync-qdevice(8) for an example"
    )]
    NoModel,
    #[error("Configured device model {0} is not supported.")]
    UnknownModel(String),
    #[error("Unable to retrieve this node nodeid.")]
    NoOwnNodeId,
    #[error("quorum.device.timeout must be at least {0}")]
    TimeoutTooShort(Millis),
    #[error("{key} must be valid number in range <{},{}>", .min.0, .max.0)]
    OutOfRange {
        key: &'static str,
        min: Millis,
        max: Millis,
    },
    #[error("{0} value is not valid.")]
    NotValid(&'static str),
    #[error(
        "When using more_hosts, set quorum.device.net.force_ip_version to any, ipv4 or ipv6. These values prevent daemons that \
         would use only the first arbiter from starting."
    )]
    NoIpVersionWord,
    #[error("No configured nodes found - configuration without node list is not supported")]
    NoNodes,
    #[error(
        "Cant find nodeid or ring0_addr for a node. \
         One of them needs to be defined for every node."
    )]
    NodeWithoutId,
    #[error("{key} must be a number other than 0")]
    BadNodeId { key: String },
    #[error(
        "Can't generate a node id: no IPv4 address found for {name}. Define nodeid for this node."
    )]
    NoIdForAddress { name: String },
    #[error("Qdevice net daemon address is not defined (quorum.device.net.host)")]
    NoHost,
    #[error(
        "quorum.device.net.host must list each arbiter exactly once. Separate multiple names with commas"
    )]
    BadServerList,
    #[error("quorum.device.net.port must be in range 1-65535")]
    BadPort,
    #[error("Cluster name (totem.cluster_name) has to be defined.")]
    NoClusterName,
    #[error("Unknown decision algorithm {0}")]
    UnknownAlgorithm(String),
    #[error(
        "Test algorithm is not enabled. You can force enable it by passing \
         -S net_test_algorithm_enabled=on to corosync-qdevice command"
    )]
    TestAlgorithmNotEnabled,
    #[error("tie_breaker must be lowest|highest|valid_node_id")]
    BadTieBreaker,
    #[error("force_ip_version must be one of 0|4|6")]
    BadIpVersion,
    /// Wraps another fault if the invalid value appears to contain a comment.
    #[error(
        "{}. The value is \"{}\": comments must be on a line of their own",
        .fault.to_string().trim_end_matches('.'),
        .value.escape_debug()
    )]
    Comment { fault: Box<Self>, value: String },
}

impl ConfigFault {
    /// Adds a hint to the error if the invalid value contains a `#`. corosync only recognises
    /// comments on lines of their own, so a trailing comment becomes part of the value.
    pub(super) fn with_comment(self, cmap: &CmapSnapshot) -> Self {
        let key = match &self {
            Self::NotValid(key) => (*key).to_owned(),
            Self::OutOfRange { key, .. } => format!("quorum.device.{key}"),
            Self::BadPort => "quorum.device.net.port".to_owned(),
            Self::BadTieBreaker => "quorum.device.net.tie_breaker".to_owned(),
            Self::BadIpVersion => "quorum.device.net.force_ip_version".to_owned(),
            Self::NoModel
            | Self::UnknownModel(_)
            | Self::NoOwnNodeId
            | Self::TimeoutTooShort(_)
            | Self::NoNodes
            | Self::NodeWithoutId
            | Self::BadNodeId { .. }
            | Self::NoIdForAddress { .. }
            | Self::NoHost
            | Self::BadServerList
            | Self::NoIpVersionWord
            | Self::NoClusterName
            | Self::UnknownAlgorithm(_)
            | Self::TestAlgorithmNotEnabled
            | Self::Comment { .. } => return self,
        };
        // The message for this key omits "net." from its name, as it does in the C program.
        let value = cmap
            .text(&key)
            .or_else(|| cmap.text("quorum.device.net.connect_timeout"));
        match value {
            Some(value) if value.contains('#') => Self::Comment {
                fault: Box::new(self),
                value: value.into_owned(),
            },
            Some(_) | None => self,
        }
    }
}
