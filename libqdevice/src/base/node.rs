use super::words::words;
use serde::{Deserialize, Serialize};
use std::fmt;

/// Node id in corosync: the value of `nodelist.node.N.nodeid`, or an id derived from the node's
/// address.
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default, Serialize, Deserialize,
)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(transparent)]
pub struct NodeId(pub u32);

impl fmt::Display for NodeId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

words! {
    /// State of a node in a quorum notification of votequorum. [C: msg.h, enum `tlv_node_state`]
    pub enum NodeState {
        /// Member of the partition.
        Member = "member";
        /// Known, but not a member.
        Dead = "dead";
        /// Shutting down cleanly.
        Leaving = "leaving";
    }
}

/// Entry of a node list.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub struct NodeInfo {
    /// Node id; never 0 on the wire.
    pub id: NodeId,
    /// Data centre; 0 if not set.
    pub data_center: u32,
    /// State of the node. Present only in the node list of a quorum notification.
    pub state: Option<NodeState>,
}

impl From<NodeId> for NodeInfo {
    fn from(id: NodeId) -> Self {
        Self {
            id,
            ..Self::default()
        }
    }
}

/// Node list as received: keeps order and duplicates. [C: node-list.c]
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub struct NodeList(pub Vec<NodeInfo>);

impl NodeList {
    /// Creates a list of ids without data centre or state.
    pub fn of_ids(ids: impl IntoIterator<Item = u32>) -> Self {
        ids.into_iter().map(NodeId).collect()
    }

    /// Returns the ids in list order, with duplicates.
    pub fn ids(&self) -> impl Iterator<Item = NodeId> + '_ {
        self.0.iter().map(|node| node.id)
    }

    pub fn contains(&self, id: NodeId) -> bool {
        self.ids().any(|other| other == id)
    }

    /// Returns the number of entries, with duplicates.
    pub fn len(&self) -> usize {
        self.0.len()
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}

impl FromIterator<NodeId> for NodeList {
    fn from_iter<I: IntoIterator<Item = NodeId>>(ids: I) -> Self {
        Self(ids.into_iter().map(NodeInfo::from).collect())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn node_list_keeps_order_and_duplicates() {
        let list = NodeList::of_ids([3, 1, 3]);
        assert_eq!(list.len(), 3);
        assert_eq!(
            list.ids().collect::<Vec<_>>(),
            [NodeId(3), NodeId(1), NodeId(3)]
        );
        assert!(list.contains(NodeId(1)) && !list.contains(NodeId(2)));
    }
}
