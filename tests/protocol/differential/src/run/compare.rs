//! Comparison of the messages of both servers.

use super::failure::Fault;
use super::scenario_run::ScenarioRun;
use crate::judge::{
    AcceptedState, Exchange, convert, repeats_nack, without_vote_seqs, without_votes,
};
use crate::servers::{Event, ReceivedEvents};
use crate::trace::numbers::algo;
use crate::trace::{Frame, Slot};
use std::collections::BTreeSet;
use std::fmt::Write;

impl ScenarioRun<'_> {
    /// Whether to compare only the final votes of a cluster.
    ///
    /// With lms and 2nodelms, the intermediate votes of our server and the C server can differ.
    fn compares_only_final_votes(&self, cluster: &[u8]) -> bool {
        matches!(
            self.state.algorithm(cluster),
            Some(algo::TWO_NODE_LMS | algo::LMS)
        )
    }

    /// Compares the messages of both servers.
    ///
    /// Does not fail if only the votes differ. They are compared again after the nodes have
    /// confirmed them.
    pub(super) fn compare(
        &mut self,
        slot: &Slot,
        frames: &[Frame],
        before: &AcceptedState,
        received: &[ReceivedEvents; 2],
    ) -> Result<(), Fault> {
        let connections: BTreeSet<&Slot> = received[0].keys().chain(received[1].keys()).collect();
        for connection in connections {
            let [theirs, ours] =
                [0, 1].map(|side| received[side].get(connection).map_or(&[][..], |s| s));
            self.statistics.messages += theirs.len() as u64;
            if theirs == ours {
                continue;
            }
            let failed = || Fault::Messages(side_by_side(connection, theirs, ours));
            if self.twins {
                return Err(failed());
            }
            let mut converted = theirs.to_vec();
            let sent = if connection == slot { frames } else { &[] };
            let names = convert(
                &Exchange {
                    slot: connection,
                    sent,
                    before,
                },
                &mut converted,
            );
            if without_votes(&converted) != without_votes(ours) {
                return Err(failed());
            }
            for name in names {
                self.statistics.count(name);
            }
            let [converted, plain] = [&converted[..], ours].map(without_vote_seqs);
            if converted == plain {
                continue;
            }
            if repeats_nack(sent, self.votes[0].get(connection), &converted, &plain) {
                self.statistics.count("H12");
            } else {
                let cluster = before
                    .member(connection)
                    .map(|m| m.cluster.clone())
                    .or_else(|| self.cluster_of(connection))
                    .unwrap_or_default();
                if self.compares_only_final_votes(&cluster) {
                    self.votes_differed = true;
                    continue;
                }
                let text = side_by_side(connection, theirs, ours);
                self.differing_votes
                    .entry(cluster)
                    .or_default()
                    .push_str(&text);
            }
        }
        Ok(())
    }
}

fn side_by_side(connection: &Slot, theirs: &[Event], ours: &[Event]) -> String {
    let mut text = String::new();
    for (name, events) in [("theirs", theirs), ("ours", ours)] {
        for one in events {
            let _ = writeln!(text, "  {connection} {name}: {one}");
        }
        if events.is_empty() {
            let _ = writeln!(text, "  {connection} {name}: (nothing)");
        }
    }
    text
}
