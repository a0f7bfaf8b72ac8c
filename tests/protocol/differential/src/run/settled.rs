//! Confirms all votes, then compares and checks them.

use super::failure::Fault;
use super::scenario_run::ScenarioRun;
use crate::judge::{Member, Rules, Vote, leads_to_q1, split_brain};
use crate::servers::TestServer;
use crate::trace::numbers::{algo, msg, opt};
use crate::trace::{Frame, Slot, Which};
use std::collections::BTreeSet;
use std::fmt::Write;

/// Maximum number of confirmation rounds until the servers send no new votes.
const ROUNDS: usize = 64;

impl ScenarioRun<'_> {
    /// Confirms votes until none is left, then checks every cluster.
    pub(super) fn settle(&mut self) -> Result<(), Fault> {
        self.compare_all_connections()?;
        for _ in 0..ROUNDS {
            let waiting: Vec<Slot> = self
                .servers
                .iter()
                .flat_map(TestServer::open)
                .filter(|slot| {
                    self.servers
                        .iter()
                        .any(|server| server.has_unconfirmed(slot))
                })
                .collect::<BTreeSet<_>>()
                .into_iter()
                .collect();
            if waiting.is_empty() && !self.request_votes()? {
                return self.check_all();
            }
            for slot in waiting {
                self.confirm(&slot, Which::Oldest)?;
            }
        }
        Err(Fault::Invariant(format!(
            "the servers still send votes after {ROUNDS} rounds of confirmations"
        )))
    }

    /// Requests the vote for each node that the C server told to wait.
    ///
    /// Without a request, the C server sends the vote only after a timeout. Returns whether any
    /// vote changed.
    fn request_votes(&mut self) -> Result<bool, Fault> {
        let waits = |slot: &Slot, member: &Member| {
            let vote = self.votes[0].get(slot).copied().unwrap_or(Vote::Nothing);
            member.algorithm == algo::LMS && !member.membership.is_empty() && vote == Vote::Nothing
        };
        let mut waiting = Vec::new();
        for cluster in self.state.clusters() {
            let members = self.state.members(&cluster).into_iter();
            waiting.extend(
                members
                    .filter(|(slot, member)| waits(slot, member))
                    .map(|(slot, _)| slot.clone()),
            );
        }
        let before = self.votes.clone();
        for slot in waiting {
            let request = Frame::new(msg::ASK_FOR_VOTE, [(opt::SEQ, vec![0, 0, 255, 255])]);
            self.send(&slot, &[request], &[])?;
        }
        Ok(self.votes != before)
    }

    fn check_all(&mut self) -> Result<(), Fault> {
        for cluster in self.state.clusters() {
            self.statistics.checked += 1;
            match self.state.algorithm(&cluster) {
                Some(1) => self.check_ffsplit(&cluster)?,
                Some(2 | 3) => self.check_lms(&cluster)?,
                _ if self.holds_the_same(&cluster) => {}
                _ => return Err(Fault::Votes(self.show(&cluster))),
            }
        }
        self.votes_differed |= !self.differing_votes.is_empty();
        self.differing_votes.clear();
        for expected in &mut self.expected_votes {
            expected.checked();
        }
        Ok(())
    }

    fn check_ffsplit(&mut self, cluster: &[u8]) -> Result<(), Fault> {
        let wrong_votes = [0, 1].map(|side| {
            self.expected_votes[side].wrong_votes(&self.state, &self.votes[side], cluster)
        });
        if !wrong_votes[1].is_empty() && self.expected_votes[1].rules() == Rules::Correct {
            let text = format!("ours: wrong votes of nodes {:?}\n", wrong_votes[1]);
            return Err(Fault::Invariant(text + &self.show(cluster)));
        }
        let same = self.holds_the_same(cluster);
        let wrong = self.twins && !wrong_votes[0].is_empty();
        let votes_differ = self.differing_votes.contains_key(cluster);
        let names = if same && !wrong && !votes_differ {
            BTreeSet::new()
        } else {
            let names = self.explain(cluster, &wrong_votes[0]);
            if names.is_empty() {
                return Err(Fault::Votes(self.show(cluster)));
            }
            names
        };
        let known = self.lasting_differences.get(cluster) == Some(&names);
        // While the active partitions differ, later votes may differ for the same reason.
        let [theirs, ours] = [0, 1].map(|side| self.expected_votes[side].active(cluster));
        if same && theirs == ours {
            self.lasting_differences.remove(cluster);
        } else if !names.is_empty() {
            self.lasting_differences
                .insert(cluster.to_vec(), names.clone());
        }
        if votes_differ || !known {
            for name in names {
                self.statistics.count(name);
            }
        }
        Ok(())
    }

    /// Checks the votes of an lms or 2nodelms cluster.
    fn check_lms(&mut self, cluster: &[u8]) -> Result<(), Fault> {
        let [theirs, ours] = &self.votes;
        let wrong_votes = self
            .lms_expected_votes
            .wrong_votes(&self.state, ours, cluster);
        if !wrong_votes.is_empty() && !self.twins {
            let text = format!("ours: wrong votes of nodes {wrong_votes:?}\n");
            return Err(Fault::Invariant(text + &self.show(cluster)));
        }
        let mismatches = self
            .lms_expected_votes
            .model_mismatches(&self.state, theirs, cluster);
        let same = self.holds_the_same(cluster);
        if same && (!self.twins || mismatches.is_empty()) {
            return Ok(());
        }
        if !mismatches.is_empty() {
            let text = format!("theirs: votes of nodes {mismatches:?} do not match the model\n");
            return Err(Fault::Votes(text + &self.show(cluster)));
        }
        self.statistics
            .count(self.lms_expected_votes.explain(&self.state, cluster));
        Ok(())
    }

    fn holds_the_same(&self, cluster: &[u8]) -> bool {
        self.state.members(cluster).iter().all(|(slot, member)| {
            let votes = [0, 1].map(|side| {
                self.votes[side]
                    .get(*slot)
                    .copied()
                    .unwrap_or(Vote::Nothing)
            });
            // A node ignores votes for its old ring after the servers rejected the report of a new
            // one.
            votes[0] == votes[1] || !self.state.is_up_to_date(slot, member)
        })
    }

    /// Returns the known differences that explain why the votes of the servers differ.
    ///
    /// Empty if no known difference explains it.
    fn explain(&self, cluster: &[u8], wrong_votes: &[u32]) -> BTreeSet<&'static str> {
        if self.late_confirmations.contains(cluster) {
            return ["Q19"].into();
        }
        if self.expected_votes[0].has_delayed(cluster) {
            return ["Q21"].into();
        }
        if self.twins || !wrong_votes.is_empty() {
            return BTreeSet::new();
        }
        let differences = self.expected_votes[0].differences(cluster);
        if differences.is_empty() {
            self.lasting_differences
                .get(cluster)
                .cloned()
                .unwrap_or_default()
        } else {
            differences
        }
    }

    /// Fails if our server gives the vote to two partitions at once. The same error of the C server
    /// is only counted.
    pub(super) fn check_safety(&mut self, slot: &Slot) -> Result<(), Fault> {
        let Some(cluster) = self.cluster_of(slot) else {
            return Ok(());
        };
        if self
            .state
            .members(&cluster)
            .iter()
            .any(|(_, member)| member.algorithm == algo::TEST)
        {
            return Ok(());
        }
        if split_brain(&self.state, &self.votes[0], &cluster).is_some() {
            self.statistics
                .count("theirs: two partitions have the vote");
        }
        match split_brain(&self.state, &self.votes[1], &cluster) {
            Some((one, other)) if !self.twins => {
                let text =
                    format!("ours: nodes {one} and {other} have the vote in separate partitions\n");
                Err(Fault::Invariant(text + &self.show(&cluster)))
            }
            _ => Ok(()),
        }
    }

    pub(super) fn ask(&mut self, line: &str) -> Result<(), Fault> {
        let mut texts = Vec::new();
        for server in self.servers.iter_mut() {
            texts.push(server.ask(line).map_err(|fault| (server.name, fault))?);
        }
        if self.votes_differed {
            texts = texts.iter().map(|text| without_vote_lines(text)).collect();
        }
        if texts[0] == texts[1] {
            return Ok(());
        }
        Err(Fault::Text(format!(
            "theirs:\n{}\nours:\n{}",
            texts[0], texts[1]
        )))
    }

    /// Closes all connections.
    ///
    /// First completes the configuration of each cluster. Otherwise the servers would make
    /// different decisions. [Q1 in tests/differences.md]
    pub(super) fn clear(&mut self) -> Result<(), Fault> {
        for slot in self.servers[0].open() {
            if !has_unconfigured_nodes(self, &slot) {
                continue;
            }
            for (other, node) in self.unconfigured(&slot) {
                let mut entry = vec![0, 9, 0, 4];
                entry.extend(node.to_be_bytes());
                let seq = vec![0, 0, 0, 1];
                let list = Frame::new(
                    msg::NODE_LIST,
                    [
                        (opt::SEQ, seq),
                        (opt::LIST_KIND, vec![0]),
                        (opt::NODE_INFO, entry),
                    ],
                );
                for server in self.servers.iter_mut() {
                    server
                        .send(&other, &[&list.encode()])
                        .map_err(|fault| (server.name, fault))?;
                    server.start_barrier([&other]);
                    server
                        .finish_barrier([&other], &mut std::collections::BTreeMap::new())
                        .map_err(|fault| (server.name, fault))?;
                }
            }
        }
        for server in self.servers.iter_mut() {
            server.clear().map_err(|fault| (server.name, fault))?;
        }
        Ok(())
    }

    fn unconfigured(&self, slot: &Slot) -> Vec<(Slot, u32)> {
        let Some(member) = self.state.member(slot) else {
            return Vec::new();
        };
        self.state
            .members(&member.cluster)
            .into_iter()
            .filter(|(_, member)| member.config.is_empty())
            .map(|(slot, member)| (slot.clone(), member.node))
            .collect()
    }

    /// Formats the votes of a cluster for reports.
    fn show(&self, cluster: &[u8]) -> String {
        let mut text = String::new();
        for (slot, member) in self.state.members(cluster) {
            let votes =
                [0, 1].map(|side| self.votes[side].get(slot).copied().unwrap_or(Vote::Nothing));
            let _ = writeln!(
                text,
                "  {slot}: node {} ring {} sees {:?}: theirs {}, ours {}",
                member.node,
                member.ring_seq(),
                member.membership,
                word(votes[0]),
                word(votes[1]),
            );
        }
        text.extend(self.differing_votes.get(cluster).map(String::as_str));
        for (side, name) in ["theirs", "ours"].into_iter().enumerate() {
            let expected = self.expected_votes[side].expects(cluster);
            let _ = match expected.or_else(|| self.lms_expected_votes.expects(cluster)) {
                Some(winners) => writeln!(text, "  {name} should give the vote to {winners:?}"),
                None => writeln!(text, "  {name} has not decided"),
            };
        }
        text
    }
}

/// Whether the cluster of this connection has nodes without a configuration.
fn has_unconfigured_nodes(run: &ScenarioRun<'_>, slot: &Slot) -> bool {
    leads_to_q1(&run.state, slot) || !run.unconfigured(slot).is_empty()
}

fn without_vote_lines(text: &str) -> String {
    text.lines()
        .filter(|line| !line.trim_start().starts_with("Vote:"))
        .collect::<Vec<_>>()
        .join("\n")
}

const fn word(vote: Vote) -> &'static str {
    match vote {
        Vote::Nothing => "nothing",
        Vote::Ack => "ACK",
        Vote::Nack => "NACK",
    }
}
