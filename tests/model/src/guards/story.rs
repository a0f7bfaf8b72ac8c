//! An exhaustive search around a handover between two nodes.
//!
//! A handover takes more steps than a search through all sequences can reach. So the search follows a story, and inserts every
//! sequence of a few steps, at any places.

use super::step::{Call, LinkStep, ServerStep, Setup, Step};
use super::world::World;
use crate::System;
use libqdevice::vote::guard::ConnectionEnd;
use std::collections::BTreeSet;

/// A split in which the first node gets the vote, and then the second one.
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
        let scenes = [
            on_links(setup, 0, &[LinkStep::Nack]),
            receive(setup, 0),
            // The confirmation follows the reports of the quorum.
            on_links(setup, 0, &[LinkStep::ToServer; 4]),
        ];
        Self::new(setup, &scenes, insertions)
    }

    /// Creates the story in which the servers lose the first node, and its grant expires.
    pub fn with_expiry(setup: Setup, insertions: usize) -> Self {
        let lose = on_links(setup, 0, &[LinkStep::Drop(ConnectionEnd::Broken)]);
        let renew = |millis| [vec![Step::Wait(millis)], on_links(setup, 1, &ECHO)].concat();
        let early = [renew(9_000), ack(setup, 1), receive(setup, 1)].concat();
        Self::new(setup, &[lose, early, renew(3_000)], insertions)
    }

    fn new(setup: Setup, withdrawal: &[Vec<Step>], insertions: usize) -> Self {
        let report = [
            LinkStep::Connect,
            LinkStep::Call(Call::Report),
            LinkStep::ToServer,
            LinkStep::ToServer,
        ];
        let mut scenes = vec![
            [
                vec![Step::Form(0b01), Step::Form(0b10)],
                on_links(setup, 0, &report),
                on_links(setup, 1, &report),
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
