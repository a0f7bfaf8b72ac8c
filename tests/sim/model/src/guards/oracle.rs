//! The rules, and the cases outside the assumptions of the guards.

use super::node::Node;
use libqdevice::base::RingId;
use std::collections::BTreeSet;

/// An overlap that the guards cannot prevent. Names in backticks are those of
/// docs/design/split-brain.md.
///
/// Only the first lets two partitions serve. The others let a forming node claim its old quorum.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Exception {
    /// `uncorrected-vote`: an old message of corosync has restored a vote, and the daemon is dead
    /// or corosync is busy.
    UncorrectedVote,
    /// `dead-daemon`: votequorum has accepted no poll since the daemon was killed, or since
    /// corosync was busy.
    DeadDaemon,
    /// `late-notification`: the node casts no vote, but its ring waits for another member.
    LateNotification,
    /// `late-notification`: a member has left the ring while it forms, so no poll can end the
    /// claim.
    LostToken,
    /// `majority-without-arbiter`: the serving partition needs no vote. Only policy makes it wait.
    MajorityWithoutVote,
    /// The node waits for servers whose grant it does not hold. Only the policy of a server asks
    /// such a node.
    WaitWithoutGrant,
    /// The node has confirmed a NACK for its previous ring at once. Only the policy of a server
    /// asks it again.
    OldNack,
    /// A crashed server has granted the vote for a ring that had ended, while a former member
    /// serves with a grant from before the crash. The node takes that ACK as a promise, and waits
    /// in its next ring.
    StaleGrantAfterCrash,
}

/// Whether all members are still in the ring of this node.
pub(super) fn has_token(nodes: &[Node], node: &Node) -> bool {
    let ring = node.votequorum.ring();
    let present = nodes.iter().filter(|other| other.votequorum.ring() == ring);
    present.count() == node.votequorum.members().len()
}

/// Returns the nodes that are quorate in a ring that delivers messages.
pub(super) fn serving(nodes: &[Node]) -> impl Iterator<Item = &Node> {
    nodes.iter().filter(|node| {
        node.votequorum.is_quorate() && !node.votequorum.is_syncing() && has_token(nodes, node)
    })
}

/// Whether the members of a node's ring are too few for a quorum without the vote.
pub(super) fn needs_vote(node: &Node) -> bool {
    let votequorum = &node.votequorum;
    let info = votequorum.info(votequorum.id());
    info.is_some_and(|info| votequorum.members().len() < info.quorum as usize)
}

/// Checks that at most one partition serves or is quorate by the vote, and that no forming node
/// outside it claims a quorum.
///
/// Adds the exceptions that this state needs to `used`.
pub(super) fn check(nodes: &[Node], used: &mut BTreeSet<Exception>) -> Result<(), String> {
    let mut rings = BTreeSet::<RingId>::new();
    let mut is_by_vote = true;
    for node in serving(nodes) {
        if node.has_restored_vote() && node.is_unattended && needs_vote(node) {
            used.insert(Exception::UncorrectedVote);
        } else {
            rings.insert(node.votequorum.ring());
            is_by_vote &= needs_vote(node);
        }
    }
    if rings.len() > 1 {
        return Err(format!("Two partitions serve: {rings:?}"));
    }
    let voters = nodes
        .iter()
        .filter(|node| node.casts_vote() && node.votequorum.is_quorate() && needs_vote(node));
    let voting: BTreeSet<RingId> = voters.map(|node| node.votequorum.ring()).collect();
    if voting.len() > 1 {
        return Err(format!("Two rings are quorate by the vote: {voting:?}"));
    }
    let Some(ring) = rings.first() else {
        return Ok(());
    };
    for node in nodes {
        if !node.claims_quorum || !node.votequorum.is_syncing() {
            continue;
        }
        let exception = if is_by_vote {
            exception_for_claim(nodes, node)
        } else {
            Some(Exception::MajorityWithoutVote)
        };
        let id = node.votequorum.id();
        used.insert(exception.ok_or_else(|| {
            format!("A forming node claims its old quorum: node {id}, while ring {ring} serves")
        })?);
    }
    Ok(())
}

fn exception_for_claim(nodes: &[Node], node: &Node) -> Option<Exception> {
    let votequorum = &node.votequorum;
    if node.is_unattended {
        Some(Exception::DeadDaemon)
    } else if !has_token(nodes, node) {
        Some(Exception::LostToken)
    } else if !votequorum.awaits_poll() {
        (!votequorum.flags().cast).then_some(Exception::LateNotification)
    } else if !node.expects_to_be_asked() {
        None
    } else if node.holds_unconfirmed_grants() {
        let is_stale = node.has_stale_grant.contains(&true);
        is_stale.then_some(Exception::StaleGrantAfterCrash)
    } else if node.holds_grants() {
        Some(Exception::OldNack)
    } else {
        Some(Exception::WaitWithoutGrant)
    }
}
