//! Runs parts at the same time. Most of them wait for timeouts of corosync, and leave the processors to those that compute.

use super::parts::Part;
use std::sync::Mutex;

/// Groups of parts that need no quick reactions.
pub(super) const COMPUTING: [&str; 9] = [
    "sim",
    "model",
    "findings",
    "library",
    "advisories",
    "search-sim",
    "search-guards",
    "search-planner",
    "search-fuzz",
];

/// Parts that use the machine in the same way.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Lane {
    /// Real daemons with short timeouts. Each part runs many of them.
    Daemons,
    /// A few booted machines with default timeouts.
    Packages,
    Computing,
}

impl Lane {
    pub(super) fn of(part: &Part<'_>) -> Self {
        if COMPUTING.iter().any(|name| part.is_named(name)) {
            Self::Computing
        } else if part.is_named("packages") {
            Self::Packages
        } else {
            Self::Daemons
        }
    }

    /// Returns the value for `nice -n`.
    pub(super) const fn niceness(self) -> &'static str {
        match self {
            Self::Daemons | Self::Packages => "0",
            Self::Computing => "19",
        }
    }

    /// Returns how many parts run at once.
    const fn width(self) -> usize {
        match self {
            Self::Packages => 5,
            Self::Daemons | Self::Computing => 1,
        }
    }
}

/// Calls `run` for each part. Packages and daemons take turns, because together they would overload two processors.
pub(super) fn run_all(parts: &[Part<'_>], run: impl Fn(&Part<'_>) + Sync) {
    std::thread::scope(|threads| {
        threads.spawn(|| run_lane(Lane::Computing, parts, &run));
        run_lane(Lane::Packages, parts, &run);
        run_lane(Lane::Daemons, parts, &run);
    });
}

/// Starts the parts of a lane in the given order, and waits for them.
fn run_lane(lane: Lane, parts: &[Part<'_>], run: impl Fn(&Part<'_>) + Sync) {
    let waiting = Mutex::new(parts.iter().filter(|part| Lane::of(part) == lane));
    let next = || waiting.lock().expect("no thread panics").next();
    std::thread::scope(|threads| {
        for _ in 0..lane.width() {
            threads.spawn(|| std::iter::from_fn(&next).for_each(&run));
        }
    });
}
