//! The searches. All faults together have too many states, so each search combines a few of them.

use super::cluster::Step::{self, Hear, LoseArbiters, Reconfigure, Split};
use super::{Bounds, Detail, Faults};

const GROW: &[&str] = &["a", "a,b,c"];
const REPLACE: &[&str] = &["a", "d"];
const GROW_AND_REPLACE: &[&str] = &["a", "a,b,c", "d"];

/// Node 2 and the arbiter become unreachable, and the other nodes get the new list.
const EMERGENCY: &[Step] = &[Split(2), LoseArbiters, Reconfigure(0), Reconfigure(1)];

/// An [`EMERGENCY`] that occurs once node 2 has stored the first step of an earlier change.
const EMERGENCY_DURING_CHANGE: &[Step] = &[
    Reconfigure(0),
    Reconfigure(1),
    Reconfigure(2),
    Hear { node: 2, sender: 0 },
    Hear { node: 2, sender: 1 },
    Split(2),
    LoseArbiters,
    Reconfigure(0),
    Reconfigure(1),
];

const NO_FAULTS: Faults = Faults {
    splits: 0,
    crashes: 0,
    failed_writes: 0,
    delays: 0,
    take_overs: 0,
};

const PLAIN: Bounds = Bounds {
    name: "agreement: 1 to 3 arbiters",
    lists: GROW,
    detail: Detail::Full,
    lost: "",
    faults: NO_FAULTS,
    first_steps: &[],
};

/// Searches that are small enough for every test run.
pub const QUICK: &[Bounds] = &[
    PLAIN,
    Bounds {
        name: "agreement: replacement on all nodes at once, a failed write, a crash",
        lists: REPLACE,
        detail: Detail::Broadcasts,
        faults: Faults {
            failed_writes: 1,
            crashes: 1,
            ..NO_FAULTS
        },
        first_steps: &[Reconfigure(0), Reconfigure(1), Reconfigure(2)],
        ..PLAIN
    },
    Bounds {
        name: "agreement: takeover in a split",
        lists: REPLACE,
        detail: Detail::InstantWrites,
        lost: "a",
        faults: Faults {
            splits: 1,
            take_overs: 1,
            ..NO_FAULTS
        },
        first_steps: EMERGENCY,
    },
];

/// Searches that only the campaign runs.
pub const LONG: &[Bounds] = &[
    Bounds {
        name: "agreement: 1 to 3 arbiters, a crash",
        lists: GROW,
        detail: Detail::Full,
        faults: Faults {
            crashes: 1,
            ..NO_FAULTS
        },
        ..PLAIN
    },
    Bounds {
        name: "agreement: 1 to 3 arbiters, a split, a crash",
        lists: GROW,
        detail: Detail::Broadcasts,
        faults: Faults {
            splits: 1,
            crashes: 1,
            ..NO_FAULTS
        },
        ..PLAIN
    },
    Bounds {
        name: "agreement: 1 to 3 arbiters, a failed write, a crash",
        lists: GROW,
        detail: Detail::Broadcasts,
        faults: Faults {
            failed_writes: 1,
            crashes: 1,
            ..NO_FAULTS
        },
        ..PLAIN
    },
    Bounds {
        name: "agreement: replacement and back, a late announcement",
        lists: &["a", "d", "a"],
        detail: Detail::Broadcasts,
        faults: Faults {
            delays: 1,
            ..NO_FAULTS
        },
        ..PLAIN
    },
    Bounds {
        name: "agreement: replacement, a takeover",
        lists: REPLACE,
        detail: Detail::Broadcasts,
        lost: "a",
        faults: Faults {
            take_overs: 1,
            ..NO_FAULTS
        },
        ..PLAIN
    },
    Bounds {
        name: "agreement: 1 to 3 arbiters, replacement, a crash",
        lists: GROW_AND_REPLACE,
        detail: Detail::Broadcasts,
        faults: Faults {
            crashes: 1,
            ..NO_FAULTS
        },
        ..PLAIN
    },
    Bounds {
        name: "agreement: 1 to 3 arbiters, replacement, a split",
        lists: GROW_AND_REPLACE,
        detail: Detail::Broadcasts,
        faults: Faults {
            splits: 1,
            ..NO_FAULTS
        },
        ..PLAIN
    },
    Bounds {
        name: "agreement: 1 to 3 arbiters, replacement, a takeover",
        lists: GROW_AND_REPLACE,
        detail: Detail::InstantWrites,
        lost: "a,b,c",
        faults: Faults {
            take_overs: 1,
            ..NO_FAULTS
        },
        ..PLAIN
    },
    Bounds {
        name: "agreement: 1 to 3 arbiters, interrupted by a takeover in a split",
        lists: GROW_AND_REPLACE,
        detail: Detail::InstantWrites,
        lost: "a,b,c",
        faults: Faults {
            splits: 1,
            take_overs: 1,
            ..NO_FAULTS
        },
        first_steps: EMERGENCY_DURING_CHANGE,
    },
    Bounds {
        name: "agreement: takeover in a split, a crash",
        lists: REPLACE,
        detail: Detail::InstantWrites,
        lost: "a",
        faults: Faults {
            splits: 1,
            crashes: 1,
            take_overs: 1,
            ..NO_FAULTS
        },
        first_steps: EMERGENCY,
    },
];
