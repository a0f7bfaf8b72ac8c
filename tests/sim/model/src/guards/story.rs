//! An exhaustive search around a handover between two nodes.
//!
//! A handover takes more steps than a search through all sequences can reach. So the search follows
//! a story, and inserts every sequence of a few steps, at any places.

use super::step::{Call, LinkStep, NodeStep, ServerStep, Setup, Step};
use super::world::World;
use crate::System;
use libqdevice::base::Vote;
use libqdevice::vote::guard::ConnectionEnd;
use std::collections::BTreeSet;

/// A split in which the vote moves between two nodes. The second one serves in the end.
#[derive(Debug, Clone)]
pub struct Story {
    setup: Setup,
    /// Steps may be inserted before each scene, but not inside it.
    scenes: Vec<Vec<Step>>,
    insertions: usize,
}

/// State of the search.
#[derive(Debug, Clone, Hash)]
pub struct Progress {
    world: World,
    scenes: usize,
    insertions: usize,
}

/// Step of the search.
#[derive(Debug, Clone, Copy)]
pub enum Move {
    NextScene,
    Insert(Step),
}

impl Story {
    /// Creates the story in which the first node confirms a NACK.
    pub fn with_confirmation(setup: Setup, insertions: usize) -> Self {
        Self::new(setup, &refuse(setup, 0), insertions)
    }

    /// Creates the story in which the servers lose the first node, and its grant expires.
    pub fn with_expiry(setup: Setup, insertions: usize) -> Self {
        let lose = on_links(setup, 0, &[LinkStep::Drop(ConnectionEnd::Broken)]);
        let renew = |millis| [vec![Step::Wait(millis)], on_links(setup, 1, &ECHO)].concat();
        let early = [renew(9_000), ack(setup, 1), receive(setup, 1)].concat();
        Self::new(setup, &[lose, early, renew(3_000)], insertions)
    }

    /// Creates a story with `wait_for_all`, in which the second node serves before the first one
    /// notices the split.
    ///
    /// The first node reconnects, and waits for a decision.
    pub fn with_late_node(setup: Setup, insertions: usize) -> Self {
        let takes_over = vec![
            [reconnect(setup, LATE), vec![Step::Form(1 << LATE)]].concat(),
            refuse(setup, EARLY).concat(),
        ];
        Self::with_regained_vote(setup, takes_over, insertions)
    }

    /// Creates the same story with servers that crash, and then give the first node the vote for
    /// its old ring.
    pub fn with_late_node_and_crash(setup: Setup, insertions: usize) -> Self {
        let crash = (0..setup.servers).map(|server| Step::Server(server, ServerStep::Crash));
        let takes_over = vec![
            crash.chain(lose_servers(setup, EARLY)).collect(),
            get_vote(setup, LATE),
            vec![Step::Form(1 << LATE)],
        ];
        Self::with_regained_vote(setup, takes_over, insertions)
    }

    /// After the scenes in `takes_over`, the first node gets the vote for as long as a proof needs,
    /// and loses the servers. So the second node regains the vote, and ends its wait for all nodes.
    fn with_regained_vote(setup: Setup, takes_over: Vec<Vec<Step>>, insertions: usize) -> Self {
        let mut scenes = vec![
            [
                get_vote(setup, EARLY),
                get_vote(setup, LATE),
                lose_servers(setup, LATE),
                reconnect(setup, EARLY),
                vec![Step::Form(1 << EARLY)],
                get_vote(setup, EARLY),
            ]
            .concat(),
        ];
        scenes.extend(takes_over);
        scenes.push(get_vote(setup, LATE));
        scenes.push(
            [
                renew(setup, LATE).repeat(5),
                lose_servers(setup, LATE),
                get_vote(setup, EARLY),
            ]
            .concat(),
        );
        Self {
            setup,
            scenes,
            insertions,
        }
    }

    fn new(setup: Setup, withdrawal: &[Vec<Step>], insertions: usize) -> Self {
        let mut scenes = vec![
            [
                vec![Step::Form(0b01), Step::Form(0b10)],
                on_links(setup, 0, &REPORT),
                on_links(setup, 1, &REPORT),
                ack(setup, 0),
            ]
            .concat(),
            receive(setup, 0),
        ];
        scenes.extend_from_slice(withdrawal);
        scenes.push([ack(setup, 1), receive(setup, 1)].concat());
        Self {
            setup,
            scenes,
            insertions,
        }
    }
}

/// The node that notices the split late, and the other one.
const LATE: usize = 0;
const EARLY: usize = 1;

const REPORT: [LinkStep; 4] = [
    LinkStep::Connect,
    LinkStep::Call(Call::Report),
    LinkStep::ToServer,
    LinkStep::ToServer,
];

const ECHO: [LinkStep; 3] = [
    LinkStep::Call(Call::Echo),
    LinkStep::ToServer,
    LinkStep::ToNode,
];

/// Returns these steps for the links between a node and every server.
fn on_links(setup: Setup, node: usize, steps: &[LinkStep]) -> Vec<Step> {
    (0..setup.servers)
        .flat_map(|server| {
            steps
                .iter()
                .map(move |step| Step::Link(node, server, *step))
        })
        .collect()
}

/// Connects a node, gives it the vote, and lets it end its wait for all nodes.
fn get_vote(setup: Setup, node: usize) -> Vec<Step> {
    [
        on_links(setup, node, &REPORT),
        ack(setup, node),
        receive(setup, node),
        vec![Step::Node(node, NodeStep::CancelWait)],
        on_links(setup, node, &[LinkStep::ToServer; 2]),
    ]
    .concat()
}

/// Cuts a node off from the servers until its grants have expired.
fn lose_servers(setup: Setup, node: usize) -> Vec<Step> {
    let mut steps = on_links(setup, node, &[LinkStep::Drop(ConnectionEnd::Broken)]);
    // A vote without a lease needs polls too.
    let poll = |node| Step::Node(node, NodeStep::Settle);
    steps.extend([Step::Wait(8_250), poll(0), poll(1)].repeat(4));
    steps
}

/// Connects a node, and tells it to wait for a decision.
fn reconnect(setup: Setup, node: usize) -> Vec<Step> {
    let reply = [LinkStep::Reply(Vote::WaitForReply), LinkStep::ToNode];
    on_links(setup, node, &[&REPORT[..], &reply].concat())
}

/// Lets 9 s pass, and renews the lease of a node.
fn renew(setup: Setup, node: usize) -> Vec<Step> {
    [
        on_links(setup, node, &[LinkStep::ToServer; 2]),
        vec![Step::Wait(9_000)],
        on_links(setup, node, &ECHO),
    ]
    .concat()
}

/// Returns the scenes in which a node gets a NACK and confirms it.
fn refuse(setup: Setup, node: usize) -> [Vec<Step>; 3] {
    [
        on_links(setup, node, &[LinkStep::Nack]),
        receive(setup, node),
        // The confirmation follows the reports of the quorum.
        on_links(setup, node, &[LinkStep::ToServer; 4]),
    ]
}

fn receive(setup: Setup, node: usize) -> Vec<Step> {
    on_links(setup, node, &[LinkStep::ToNode])
}

fn ack(setup: Setup, node: usize) -> Vec<Step> {
    let steps = [ServerStep::Propose(node), ServerStep::Ack];
    (0..setup.servers)
        .flat_map(|server| steps.map(|step| Step::Server(server, step)))
        .collect()
}

impl System for Story {
    type State = Progress;
    type Step = Move;

    fn first(&self) -> Progress {
        Progress {
            world: World::new(self.setup),
            scenes: 0,
            insertions: 0,
        }
    }

    fn steps(&self, state: &Progress) -> Vec<Move> {
        if state.scenes == self.scenes.len() {
            return Vec::new();
        }
        let mut moves = vec![Move::NextScene];
        if state.insertions < self.insertions {
            moves.extend(self.setup.steps().into_iter().map(Move::Insert));
        }
        moves
    }

    fn take(&self, state: &Progress, step: Move) -> Result<Progress, String> {
        let mut next = state.clone();
        let used = &mut BTreeSet::new();
        match step {
            Move::NextScene => {
                for step in &self.scenes[state.scenes] {
                    next.world.apply(*step, used)?;
                }
                next.scenes += 1;
            }
            Move::Insert(step) => {
                next.world.apply(step, used)?;
                next.insertions += usize::from(next.world != state.world);
            }
        }
        Ok(next)
    }

    /// Checks that the story itself moves the vote.
    fn check_end(&self, state: &Progress) -> Result<(), String> {
        let leader = state.world.ring_with_vote().map(|ring| ring.node.0);
        if state.insertions == 0 && leader != Some(2) {
            return Err("The second node does not serve at the end of the story".into());
        }
        Ok(())
    }
}
