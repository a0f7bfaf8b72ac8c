use super::NodeId;
use serde::{Deserialize, Serialize};
use std::fmt;

/// Ring id: identifies one membership of a corosync cluster.
///
/// Nodes that report the same ring id have the same membership.
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default, Serialize, Deserialize,
)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct RingId {
    /// Node id of the ring's representative.
    pub node: NodeId,
    /// Sequence number; grows with every new membership.
    pub seq: u64,
}

impl RingId {
    /// Creates the id of ring `seq` with the representative `node`.
    pub const fn new(node: u32, seq: u64) -> Self {
        Self {
            node: NodeId(node),
            seq,
        }
    }
}

impl fmt::Display for RingId {
    /// Lower-case hexadecimal without padding, as in the status output: `1.5b`.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:x}.{:x}", self.node.0, self.seq)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ring_id_prints_as_hexadecimal() {
        assert_eq!(RingId::new(26, 0x5b).to_string(), "1a.5b");
    }
}
