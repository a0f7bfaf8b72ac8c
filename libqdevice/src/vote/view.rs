use crate::base::{
    AboutNode, Diagnostic, Heuristics, KeepActivePartition, NodeId, NodeList, Quorate, RingId, Time,
};
use std::collections::{BTreeMap, BTreeSet};

/// Node list as received, with the set of its ids.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Default)]
pub struct Roster {
    list: NodeList,
    ids: BTreeSet<NodeId>,
}

impl Roster {
    /// Returns the list as received, with duplicates and data centres.
    pub const fn list(&self) -> &NodeList {
        &self.list
    }

    /// Returns the ids without duplicates.
    pub const fn ids(&self) -> &BTreeSet<NodeId> {
        &self.ids
    }

    pub fn contains(&self, id: NodeId) -> bool {
        self.ids.contains(&id)
    }

    /// Whether the list has no nodes or has not been received yet.
    pub fn is_empty(&self) -> bool {
        self.ids.is_empty()
    }
}

impl From<NodeList> for Roster {
    fn from(list: NodeList) -> Self {
        let ids = list.ids().collect();
        Self { list, ids }
    }
}

/// State reported by one connected node, limited to what the decision algorithms need.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Default)]
pub struct Member {
    /// Whether the node wants the active partition to keep the vote.
    pub keep_active_partition: KeepActivePartition,
    /// Configured nodes; empty until reported.
    pub config: Roster,
    /// The node's `totem.config_version`, if it has reported one.
    pub config_version: Option<u64>,
    /// Ring id from the node's last membership report. Until the first report arrives, this is the
    /// ring id from INIT.
    pub ring: RingId,
    /// Nodes of the ring; empty until reported.
    pub membership: Roster,
    pub about: Diagnostic<AboutNode>,
    /// Latest heuristics result.
    pub heuristics: Heuristics,
    /// Whether the node has reported that its partition cannot become quorate, even with the vote.
    /// Always `false` for a C node.
    pub cannot_use_vote: bool,
    /// Quorum state that the node last told its applications. `None` until reported.
    pub quorate: Option<Quorate>,
    /// Time after which the node's next echo request is overdue. This is `None` for C nodes,
    /// because they send only one message per heartbeat.
    pub silent_after: Option<Time>,
}

/// Connected nodes of a cluster. The values are boxed to save memory, because a `BTreeMap`
/// allocates space for eleven values at a time.
pub type Members = BTreeMap<NodeId, Box<Member>>;

/// Connected nodes of a cluster at the time of a decision.
///
/// Each decision is triggered by one node, called the *subject*, which has either sent a report or
/// disconnected. The subject's new report is kept separate from the stored reports, because the
/// algorithm may still reject it.
/// [C: every loop over clients in qnetd-algo-*.c treats the reporting client separately]
#[derive(Debug, Clone, Copy)]
pub struct View<'a> {
    stored: &'a Members,
    subject: NodeId,
    reported: Option<&'a Member>,
}

impl<'a> View<'a> {
    /// Creates a view in which `subject` has the state `reported`.
    pub const fn with(stored: &'a Members, subject: NodeId, reported: &'a Member) -> Self {
        Self {
            stored,
            subject,
            reported: Some(reported),
        }
    }

    /// Creates a view of the stored reports. The `subject` need not be connected.
    pub fn of(stored: &'a Members, subject: NodeId) -> Self {
        Self {
            stored,
            subject,
            reported: stored.get(&subject).map(Box::as_ref),
        }
    }

    /// Returns the node that reports or disconnects.
    pub const fn subject(self) -> NodeId {
        self.subject
    }

    /// Returns the connected nodes, ordered by id.
    pub fn members(self) -> impl Iterator<Item = (NodeId, &'a Member)> + Clone {
        self.stored.iter().filter_map(move |(&id, stored)| {
            let member = if id == self.subject {
                self.reported?
            } else {
                stored
            };
            Some((id, member))
        })
    }

    /// Returns the reports of a node. `None` if it is not connected.
    pub fn member(self, id: NodeId) -> Option<&'a Member> {
        if id == self.subject {
            self.reported
        } else {
            self.stored.get(&id).map(Box::as_ref)
        }
    }

    /// Whether the subject's new report changes [`Member::cannot_use_vote`].
    pub(super) fn changes_use_of_vote(self) -> bool {
        match (self.stored.get(&self.subject), self.reported) {
            (Some(old), Some(new)) => old.cannot_use_vote != new.cannot_use_vote,
            _ => false,
        }
    }

    /// Whether a node is connected and has reported its membership.
    pub(super) fn has_membership(self, id: NodeId) -> bool {
        self.member(id)
            .is_some_and(|member| !member.membership.is_empty())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn three() -> Members {
        [1, 2, 3]
            .into_iter()
            .map(|id| (NodeId(id), Box::default()))
            .collect()
    }

    #[test]
    fn report_replaces_stored_state_of_its_sender() {
        let (stored, mut reported) = (three(), Member::default());
        reported.heuristics = Heuristics::Pass;
        let view = View::with(&stored, NodeId(2), &reported);
        let seen: Vec<_> = view
            .members()
            .map(|(id, member)| (id.0, member.heuristics))
            .collect();
        let undefined = Heuristics::Undefined;
        assert_eq!(
            seen,
            [(1, undefined), (2, Heuristics::Pass), (3, undefined)]
        );
        assert_eq!(view.member(NodeId(2)), Some(&reported));
    }

    #[test]
    fn disconnected_node_is_not_in_view() {
        let mut stored = three();
        stored.remove(&NodeId(2));
        let view = View::of(&stored, NodeId(2));
        assert_eq!(
            view.members().map(|(id, _)| id.0).collect::<Vec<_>>(),
            [1, 3]
        );
        assert_eq!(view.member(NodeId(2)), None);
    }

    #[test]
    fn roster_has_list_and_unique_ids() {
        let roster = Roster::from(NodeList::of_ids([3, 1, 3]));
        assert_eq!(roster.list().len(), 3);
        assert_eq!(roster.ids().len(), 2);
    }
}
