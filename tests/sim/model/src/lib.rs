//! Model checker that visits every state that small clusters can reach.
//!
//! The module `small` checks the real cores of client and server, which implement `Clone` and
//! `Hash` for this purpose. Clock drift, slow messages and the C programs are tested only in the
//! simulator.
//! The module [`agreement`] checks how three nodes change their arbiters.

pub mod agreement;
mod checker;
mod drive;
pub mod guards;
mod small;
mod under_way;
mod world;

pub use checker::{Search, System, search};
pub use world::{Faults, Size, State, Step};

use libqdevice::base::{Algorithm, Handover};

/// A cluster to check.
#[derive(Debug, Clone, Copy)]
pub struct Small {
    /// Name that describes the splits and faults.
    pub name: &'static str,
    /// Size of the cluster and its possible faults.
    pub size: Size,
    /// Whether the cluster is small enough to be checked in every test run.
    pub is_quick: bool,
}

/// Returns the clusters to check for an algorithm.
#[must_use]
pub fn worlds(algorithm: Algorithm) -> Vec<Small> {
    let none = Faults::default();
    let world = |name, rings, faults| Small {
        name,
        size: Size {
            algorithm,
            servers: 1,
            rings,
            wait_for_all: false,
            faults,
            window: 0,
            time_limit: 20_000,
            handover: Handover::Safe,
        },
        is_quick: true,
    };
    let phases = |mut small: Small| {
        small.size.window = 1_500;
        small
    };
    let long = |mut small: Small| {
        small.is_quick = false;
        small
    };
    let mut worlds = vec![
        world("2 nodes split", &TWO[..2], none),
        long(world("2 nodes split and merge", TWO, none)),
        long(world(
            "2 nodes split, a connection is reset, the server restarts",
            &TWO[..2],
            Faults {
                resets: 1,
                restarts: 1,
                ..none
            },
        )),
        long(phases(world(
            "2 nodes split, a path is cut",
            &TWO[..2],
            Faults { cuts: 1, ..none },
        ))),
        long(phases(killed(algorithm, Handover::Safe))),
        long(phases(world(
            "2 nodes split, a qdevice stops",
            &TWO[..2],
            Faults { stops: 1, ..none },
        ))),
        long(world(
            "2 nodes split, the server is lost, the quorum is forced",
            &TWO[..2],
            Faults {
                resets: 1,
                cuts: 2,
                forces: 1,
                ..none
            },
        )),
    ];
    if algorithm != Algorithm::TwoNodeLms {
        worlds.push(long(world("3 nodes split", THREE, none)));
        worlds.push(long(world(
            "3 nodes split, a connection is reset",
            THREE,
            Faults { resets: 1, ..none },
        )));
    }
    // Each server multiplies the number of states.
    if matches!(algorithm, Algorithm::FfSplit | Algorithm::Lms) {
        let three = |name, faults| {
            let mut small = long(world(name, &TWO[..2], faults));
            small.size.servers = 3;
            small
        };
        worlds.push(three("2 nodes with 3 servers split", none));
        worlds.push(three(
            "2 nodes with 3 servers split, a path is cut",
            Faults { cuts: 1, ..none },
        ));
    }
    worlds
}

/// Returns a cluster of two separated nodes in which a qdevice is killed and may restart.
#[must_use]
pub fn killed(algorithm: Algorithm, handover: Handover) -> Small {
    Small {
        name: "2 nodes split, a qdevice is killed",
        size: Size {
            algorithm,
            servers: 1,
            rings: &TWO[..2],
            wait_for_all: false,
            faults: Faults {
                kills: 1,
                ..Faults::default()
            },
            window: 0,
            time_limit: 20_000,
            handover,
        },
        is_quick: true,
    }
}

const TWO: &[&[u8]] = &[&[0, 0], &[0, 1], &[0, 0]];
const THREE: &[&[u8]] = &[&[0, 0, 0], &[0, 1, 1]];
