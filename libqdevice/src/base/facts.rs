use super::{ClusterName, NodeId, NodeName, RingId};

/// Structured fields of a log line. A field that does not apply is `None`.
///
/// docs/reference/journal.md lists the names and values of these fields in the journal.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Facts<'a> {
    pub cluster: Option<&'a ClusterName>,
    pub node: Option<NodeId>,
    pub node_name: Option<&'a NodeName>,
    /// Peer address: `address:port`.
    pub peer: Option<&'a str>,
    /// Ring id that the logged vote or report belongs to.
    pub ring: Option<RingId>,
    /// Vote, spelled as in D-Bus signals and hooks.
    pub vote: Option<&'static str>,
    /// Heuristics result, spelled as in D-Bus signals and hooks.
    pub heuristics: Option<&'static str>,
    /// Reason of the event, spelled as in D-Bus signals and hooks.
    pub reason: Option<&'static str>,
    /// Hook or heuristics command that the log line is about.
    pub program: Option<&'a str>,
    /// Kind of a failure among those with one reason, used only by the rate limit. Numbers in it,
    /// such as times, do not count.
    pub detail: Option<&'a str>,
    /// Whether repeats of the line are rate limited.
    pub repeats: Repeats,
}

/// Treatment of repeated log lines.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Repeats {
    /// Writes every line. Used for votes and other changes.
    #[default]
    Written,
    /// Writes the first line. Repeats within a minute are only counted. Used for failures that a
    /// peer can cause as often as it wants.
    ///
    /// A repeat has the same reason, cluster, node, address, program and detail.
    Counted,
    /// Writes every line, and ends the counting for its peer. The counts come first. Used when a
    /// peer works again.
    Ended,
}
