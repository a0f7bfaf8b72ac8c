use crate::base::phrases::with_port;
use crate::base::{Heuristics, Millis, RingId, Vote, VoteReason};
use crate::client::{ConfigFault, LinkFault, Reason};
use crate::report::{Exclusion, ForcedEnd};

/// Notice for the operator. `Display` is the log line.
///
/// Scripts search the log for the texts of the C program, so these do not change
/// (`tests/log_wording.rs`). Additions go behind them.
#[derive(Debug, Clone, PartialEq, Eq, Hash, thiserror::Error)]
pub enum Notice {
    #[error("{0}")]
    ConfigRefused(ConfigFault),
    #[error("Keeping the previous heuristics settings.")]
    HeuristicsKept,
    #[error("Keeping the previous timeouts and heuristics settings.")]
    TimeoutsKept,
    #[error("Restart corosync-qdevice to apply the changes to {}", .keys.join(", "))]
    RestartNeeded { keys: Vec<String> },
    #[error("No valid heuristics execs defined. Disabling heuristics.")]
    NoHeuristicsExecs,
    #[error("Too much ({found}) heuristics execs defined (max is {most}). Disabling heuristics.")]
    TooManyHeuristicsExecs { found: usize, most: u64 },
    #[error("{key} key is not of string type. Ignoring")]
    ExecNotText { key: String },
    #[error("{key} key is not correct heuristics exec name. Ignoring")]
    BadExecName { key: String },
    #[error("{key} is empty, so the heuristics will always fail. Set a command or remove the key.")]
    EmptyExec { key: String },
    /// A debug key under `logging.` has an invalid value.
    #[error("{0}")]
    BadDebugSwitch(&'static str),
    #[error("Heartbeat interval too small {}. Adjusting to {}.", .interval.0, .used.0)]
    HeartbeatTooSmall { interval: Millis, used: Millis },
    #[error("Heartbeat interval too big {}. Adjusting to {}.", .interval.0, .used.0)]
    HeartbeatTooBig { interval: Millis, used: Millis },
    #[error(
        "{} arbiters are no safer than {}, because a node needs the votes of more than half of them. Use 3 or 5",
        .0,
        .0 - 1
    )]
    EvenNumberOfServers(usize),
    #[error("Trying connect to qnetd server {host}:{port} (timeout = {timeout})")]
    Connecting {
        host: String,
        port: u16,
        timeout: Millis,
    },
    #[error("{0}")]
    ConnectFailed(LinkFault),
    #[error(
        "The arbiter does not support TLS, so anyone on the network can read and forge votes. Set quorum.device.net.tls to \
         required to reject unencrypted connections, or to off to accept them"
    )]
    NotEncrypted,
    /// The server has accepted this node.
    #[error("Connected to qnetd server {}", with_port(host, *port))]
    Connected { host: String, port: u16 },
    /// The connection to the server ends, or the daemon exits.
    #[error("{0}")]
    Ended(Reason),
    /// Like [`Ended`](Self::Ended), but the same reason was already logged within the last minute.
    #[error("{0}")]
    EndedAgain(Reason),
    /// Explains a refusal of the server.
    #[error("{0}")]
    Hint(&'static str),
    /// Follows [`Ended`](Self::Ended) if the node stays excluded until an administrator acts. The
    /// daemon adds the fix.
    #[error("{}", .0.text())]
    Excluded(Exclusion),
    #[error("Sleeping for {} ms before reconnect", .0.0)]
    Sleeping(Millis),
    #[error("Keeping the vote for up to {} ms while waiting for the arbiter to return", .0.0)]
    VoteKept(Millis),
    #[error("Vote changed from {} to {}{}", .from.as_str(), .to.as_str(), in_brackets(*.ring))]
    VoteChanged {
        from: Vote,
        to: Vote,
        ring: Option<RingId>,
        reason: VoteReason,
    },
    /// The combined decision of several servers has changed.
    #[error(
        "{} the vote: granted by {backing} of {servers} arbiters",
        if *.cast { "Casting" } else { "Withdrawing" }
    )]
    ServersBack {
        backing: usize,
        servers: usize,
        ring: RingId,
        cast: bool,
    },
    #[error(
        "An administrator has forced quorum. The vote will be cast in {} ms, once the leases of the absent nodes are certain to \
         have expired",
        .0.0
    )]
    ForcePending(Millis),
    #[error(
        "Casting the vote without an arbiter (ring {0}). The absent nodes must stay powered off until they can reach this node"
    )]
    ForceCast(RingId),
    #[error("Quorum is no longer forced, because {}", .why.clause())]
    ForceEnded { ring: RingId, why: ForcedEnd },
    #[error("The nodes now use the same arbiters, so this node is no longer withholding its vote")]
    JoiningEnded,
    #[error("Vote {} is for old ring {ring}. Ignoring", .vote.as_str())]
    VoteForOldRing { vote: Vote, ring: RingId },
    #[error(
        "The arbiter rejected the short heartbeat interval, because its heartbeat_interval_min is higher than this node's \
         net_adaptive_heartbeat_interval. Keeping the configured interval"
    )]
    HeartbeatRefused,
    #[error(
        "The arbiter is taking {round_trip} ms to reply. Using a heartbeat of {} ms until it responds faster, so a failover \
         will also take longer",
        .heartbeat.0
    )]
    SlowLink { round_trip: u64, heartbeat: Millis },
    #[error(
        "The arbiter rejected the heartbeat interval needed for this slow link, so its replies may arrive too late for the vote \
         to be cast. Fix: increase the heartbeat_interval_max setting of corosync-qnetd"
    )]
    SlowHeartbeatRefused,
    #[error(
        "The arbiter rejected the heartbeat interval needed for the new quorum.device.timeout. Killing this daemon can now \
         cause split brain, and its next connection attempt will fail. Fix: increase the heartbeat_interval_max setting of \
         corosync-qnetd to {} or more",
        .0.0
    )]
    UsualHeartbeatRefused(Millis),
    #[error("qdevice_votequorum_poll called with old ring id")]
    OldRingPolled,
    #[error("Heuristics result changed from {} to {}", .from.as_str(), .to.as_str())]
    HeuristicsChanged { from: Heuristics, to: Heuristics },
}

impl Notice {
    /// Whether the notice concerns one server. With several servers, a notice about the whole node
    /// is logged only once.
    pub const fn is_of_server(&self) -> bool {
        matches!(
            self,
            Self::Connecting { .. }
                | Self::ConnectFailed(_)
                | Self::NotEncrypted
                | Self::Connected { .. }
                | Self::Ended(_)
                | Self::EndedAgain(_)
                | Self::Hint(_)
                | Self::Excluded(_)
                | Self::Sleeping(_)
                | Self::VoteKept(_)
                | Self::VoteChanged { .. }
                | Self::VoteForOldRing { .. }
                | Self::HeartbeatRefused
                | Self::SlowLink { .. }
                | Self::SlowHeartbeatRefused
        )
    }
}

fn in_brackets(ring: Option<RingId>) -> String {
    ring.map_or_else(String::new, |ring| format!(" (ring {ring})"))
}
