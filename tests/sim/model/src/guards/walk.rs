//! A random walk. Single steps alone hardly ever give a vote, so it also plays parts of the usual
//! dialogues.

use super::oracle::Exception;
use super::step::{Call, LinkStep, NodeStep, ServerStep, Setup, Step, Voting, node_id};
use super::world::World;
use libqdevice::base::{RingId, SplitMix64};
use libqdevice::client::guard::Wish;
use libqdevice::vote::guard::ConnectionEnd;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

/// Number of choices in one walk. Most of them are several steps.
const CHOICES: usize = 100;

/// Counts of what the walks have reached.
#[derive(Debug, Clone, Default)]
pub struct Tally {
    /// Number of steps.
    pub steps: usize,
    /// How often a partition has begun to serve because of the vote.
    pub casts: usize,
    /// How often that partition had no node of the previous one.
    pub moves: usize,
    /// Number of walks that have needed each exception.
    pub exceptions: BTreeMap<Exception, usize>,
}

/// Makes one walk for each seed.
///
/// # Errors
///
/// A walk has broken a rule. The text has its seed, and those of its steps that are necessary for
/// that.
pub fn walk(setup: Setup, seeds: Range<u64>) -> Result<Tally, String> {
    let first = World::new(setup);
    let all_steps = setup.steps();
    let mut tally = Tally::default();
    for seed in seeds {
        let mut walker = Walker {
            setup,
            all_steps: &all_steps,
            random: SplitMix64::new(seed),
            noise: [0, 3, 10][(seed % 3) as usize],
            world: first.clone(),
            taken: Vec::new(),
            used: BTreeSet::new(),
            serving: None,
            last_members: Vec::new(),
            tally: &mut tally,
        };
        if let Err(how) = (0..CHOICES).try_for_each(|_| walker.choose()) {
            let (how, steps) = shorten(&first, how, walker.taken);
            let lines: Vec<String> = steps.iter().map(|step| format!("{step:?}")).collect();
            return Err(format!(
                "{how}\n{setup:?}, seed {seed}:\n{}",
                lines.join("\n")
            ));
        }
        for exception in walker.used {
            *tally.exceptions.entry(exception).or_default() += 1;
        }
    }
    Ok(tally)
}

struct Walker<'a> {
    setup: Setup,
    all_steps: &'a [Step],
    random: SplitMix64,
    /// Percentage of the steps in a dialogue that follow a random step, and of those that are left
    /// out.
    noise: usize,
    world: World,
    taken: Vec<Step>,
    used: BTreeSet<Exception>,
    /// Ring that serves because of the vote.
    serving: Option<RingId>,
    /// Members of the last such ring.
    last_members: Vec<u32>,
    tally: &'a mut Tally,
}

impl Walker<'_> {
    fn below(&mut self, end: usize) -> usize {
        let end = u32::try_from(end).expect("there are few choices");
        self.random.below(end) as usize
    }

    fn choose(&mut self) -> Result<(), String> {
        let node = self.below(self.setup.nodes);
        let server = self.below(self.setup.servers);
        match self.below(20) {
            0..3 => self.exchange(node, server),
            3..8 => self.hand_over(node),
            8 => self.split(),
            9..12 => {
                let step = Step::Wait([100, 1_000, 1_200, 4_000, 9_000][self.below(5)]);
                self.take(step)
            }
            12 => self.play(Step::Link(
                node,
                server,
                LinkStep::Drop(ConnectionEnd::Broken),
            )),
            13 => (0..self.setup.nodes).try_for_each(|node| self.recover(node)),
            _ => (0..self.setup.servers).try_for_each(|_| self.take_any()),
        }
    }

    fn recover(&mut self, node: usize) -> Result<(), String> {
        self.play(Step::Node(node, NodeStep::Start))?;
        self.play(Step::Node(node, NodeStep::Wish(Wish::Cast)))
    }

    /// Splits the nodes in two, or merges them. One part may stay in its old ring.
    fn split(&mut self) -> Result<(), String> {
        let all = self.setup.all_nodes();
        let mut part = u8::try_from(self.below(all.into())).expect("it is below a byte") + 1;
        if self.below(2) == 0 {
            // The vote matters most between halves.
            part = all >> (self.setup.nodes / 2);
        }
        self.play(Step::Form(part))?;
        if part != all && self.below(4) != 0 {
            self.play(Step::Form(all - part))?;
        }
        Ok(())
    }

    /// Connects a node if necessary, reports its ring, renews its lease, and delivers all messages.
    fn exchange(&mut self, node: usize, server: usize) -> Result<(), String> {
        let at_server = &self.world.servers[server];
        let is_connected =
            at_server.is_connected(node_id(node)) && self.world.nodes[node].has_lease(server);
        let reported = at_server.ring_of(node_id(node)).map(|grant| grant.ring);
        if !is_connected {
            self.play(Step::Link(node, server, LinkStep::Connect))?;
        }
        if !is_connected || reported != Some(self.world.nodes[node].votequorum.ring()) {
            self.play(Step::Link(node, server, LinkStep::Call(Call::Report)))?;
        }
        self.play(Step::Link(node, server, LinkStep::Call(Call::Echo)))?;
        self.deliver(node, server)
    }

    fn deliver(&mut self, node: usize, server: usize) -> Result<(), String> {
        for step in [LinkStep::ToServer, LinkStep::ToNode, LinkStep::ToServer] {
            let link = &self.world.nodes[node].links[server];
            let waiting = if step == LinkStep::ToNode {
                link.to_node.len()
            } else {
                link.to_server.len()
            };
            for _ in 0..waiting {
                self.play(Step::Link(node, server, step))?;
            }
        }
        Ok(())
    }

    /// Lets most servers try to give the vote to the ring of a node. They ask the other nodes, or
    /// do not.
    fn hand_over(&mut self, winner: usize) -> Result<(), String> {
        let members = self.world.nodes[winner].votequorum.members();
        let (inside, outside): (Vec<usize>, Vec<usize>) =
            (0..self.setup.nodes).partition(|node| members.contains(&node_id(*node).0));
        for server in 0..self.setup.servers {
            if self.below(6) == 0 {
                continue;
            }
            for &node in &inside {
                self.exchange(node, server)?;
            }
            self.play(Step::Server(server, ServerStep::Propose(winner)))?;
            if self.below(3) != 0 {
                for &node in &outside {
                    self.play(Step::Link(node, server, LinkStep::Nack))?;
                    self.deliver(node, server)?;
                }
            }
            self.play(Step::Server(server, ServerStep::Ack))?;
            for &node in &inside {
                self.deliver(node, server)?;
            }
        }
        if self.setup.voting == Voting::LmsWaitingForAll {
            self.play(Step::Node(winner, NodeStep::CancelWait))?;
        }
        Ok(())
    }

    /// Takes a step of a dialogue, with noise.
    fn play(&mut self, step: Step) -> Result<(), String> {
        if self.below(100) < self.noise {
            self.take_any()?;
        }
        if self.below(100) < self.noise {
            return Ok(());
        }
        self.take(step)
    }

    fn take_any(&mut self) -> Result<(), String> {
        let index = self.below(self.all_steps.len());
        self.take(self.all_steps[index])
    }

    fn take(&mut self, step: Step) -> Result<(), String> {
        self.taken.push(step);
        self.tally.steps += 1;
        self.world.apply(step, &mut self.used)?;
        let before = std::mem::replace(&mut self.serving, self.world.ring_with_vote());
        match self.serving {
            Some(ring) if before != Some(ring) => {
                let leader = &self.world.nodes[ring.node.0 as usize - 1];
                let members = leader.votequorum.members();
                let is_apart = !members.iter().any(|id| self.last_members.contains(id));
                self.tally.casts += 1;
                self.tally.moves += usize::from(is_apart && !self.last_members.is_empty());
                self.last_members = members.to_vec();
            }
            Some(_) | None => {}
        }
        Ok(())
    }
}

/// Removes steps as long as the rest breaks a rule. Returns that rule and the remaining steps.
fn shorten(first: &World, mut how: String, mut steps: Vec<Step>) -> (String, Vec<Step>) {
    for length in [64, 16, 4, 3, 2, 1, 3, 2, 1, 1] {
        let mut start = 0;
        while start + length <= steps.len() {
            let fewer = [&steps[..start], &steps[start + length..]].concat();
            let mut world = first.clone();
            let result = fewer
                .iter()
                .try_for_each(|step| world.apply(*step, &mut BTreeSet::new()));
            if let Err(broken) = result {
                how = broken;
                steps = fewer;
            } else {
                start += length.div_ceil(4);
            }
        }
    }
    (how, steps)
}
