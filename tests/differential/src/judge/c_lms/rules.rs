use super::{CorrectedRule, DecisionInput, Last, LmsModel};
use crate::judge::accepted_state::{Member, Tie};
use crate::judge::votes::Vote;

impl LmsModel {
    /// Whether the node gets no vote, because it is new and a node of another ring has the vote.
    fn is_kept_out(&self, input: DecisionInput<'_>) -> bool {
        self.last(input.node.node) == Last::New
            && input
                .stored
                .iter()
                .any(|other| other.ring != input.ring && self.last(other.node) == Last::Ack)
    }

    pub(super) fn judge_two(&self, input: DecisionInput<'_>) -> (Option<Last>, Vote) {
        let DecisionInput { stored, node, .. } = input;
        let both = node.membership.len() == 2;
        let both_first = self.corrected == Some(CorrectedRule::BothBeforeNew) && both;
        if self.is_kept_out(input) && !both_first {
            return (None, Vote::Nack);
        }
        if both || stored.len() == 1 {
            return verdict(true);
        }
        let other = stored.iter().rfind(|other| other.node != node.node);
        let theirs = other.map_or(0, |other| other.heuristics);
        if node.heuristics != theirs {
            return verdict(node.heuristics > theirs);
        }
        let ids = || stored.iter().map(|member| member.node);
        verdict(match node.tie {
            Tie::Lowest => ids().min() == Some(node.node),
            Tie::Highest => ids().max() == Some(node.node),
            Tie::Node(id) => id == node.node,
        })
    }

    pub(super) fn judge_any(&self, input: DecisionInput<'_>) -> (Option<Last>, Vote) {
        let DecisionInput { stored, node, ring } = input;
        let wait = if self.corrected == Some(CorrectedRule::WaitIsNew) {
            None
        } else {
            Some(Last::Wait)
        };
        let together = |other: &Member| {
            node.membership.contains(&other.node) || other.membership.contains(&node.node)
        };
        let rings = rings(stored);
        let apart =
            |other: &Member| other.node != node.node && together(other) && other.ring != ring;
        if stored.iter().any(apart) || rings.is_empty() {
            return (wait, Vote::Nothing);
        }
        if rings.len() == 1 {
            return verdict(true);
        }
        if self.is_kept_out(input) {
            return (None, Vote::Nack);
        }
        let most = rings.iter().map(|ring| ring.score).max().unwrap_or(0);
        let best: Vec<&Ring<'_>> = rings.iter().filter(|ring| ring.score == most).collect();
        if let [only] = best[..] {
            return verdict(only.id == ring);
        }
        let rivals = if self.corrected == Some(CorrectedRule::SizeAmongBest) {
            best
        } else {
            rings.iter().collect()
        };
        let size = rivals.iter().map(|ring| ring.nodes).max().unwrap_or(0);
        let largest: Vec<&&Ring<'_>> = rivals.iter().filter(|ring| ring.nodes == size).collect();
        if let [only] = largest[..] {
            return verdict(only.id == ring);
        }
        verdict(self.wins_tie(input))
    }

    fn wins_tie(&self, input: DecisionInput<'_>) -> bool {
        let DecisionInput { stored, node, ring } = input;
        let end = if self.corrected == Some(CorrectedRule::LargeIds) {
            u32::MAX
        } else {
            2_147_483_647
        };
        let named = match node.tie {
            Tie::Lowest => stored
                .iter()
                .filter(|m| m.node < end)
                .min_by_key(|m| m.node),
            Tie::Highest => stored.iter().filter(|m| m.node > 0).max_by_key(|m| m.node),
            Tie::Node(id) if self.corrected == Some(CorrectedRule::NamedNode) => {
                stored.iter().find(|member| member.node == id)
            }
            // The C server uses the last node it visited, and only for the tie-breaker node itself.
            Tie::Node(id) if id == node.node => stored.last(),
            Tie::Node(_) => None,
        };
        let id = match (node.tie, named) {
            (Tie::Node(id), _) => id,
            (Tie::Lowest, None) => end,
            (Tie::Highest, None) => 0,
            (Tie::Lowest | Tie::Highest, Some(member)) => member.node,
        };
        let named_ring = named.map_or(&[0; 12][..], |member| &member.ring);
        node.node == id || named_ring == ring
    }
}

/// Nodes with the same stored ring id.
struct Ring<'a> {
    id: &'a [u8],
    nodes: usize,
    score: i32,
}

/// Returns the stored rings in the order of their lowest node ids. Ignores rings with sequence number 0.
fn rings(stored: &[Member]) -> Vec<Ring<'_>> {
    let mut rings: Vec<Ring<'_>> = Vec::new();
    for member in stored.iter().filter(|member| member.ring_seq() != 0) {
        let worth = 1 + member.heuristics;
        match rings.iter_mut().find(|ring| ring.id == member.ring) {
            Some(ring) => {
                ring.nodes += 1;
                ring.score += worth;
            }
            None => rings.push(Ring {
                id: &member.ring,
                nodes: 1,
                score: worth,
            }),
        }
    }
    rings
}

const fn verdict(wins: bool) -> (Option<Last>, Vote) {
    if wins {
        (Some(Last::Ack), Vote::Ack)
    } else {
        (Some(Last::Nack), Vote::Nack)
    }
}
