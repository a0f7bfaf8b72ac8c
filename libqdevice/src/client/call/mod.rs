//! One call of the node: the state that its parts share, their timers, and the resulting actions.

pub(super) mod context;
pub(super) mod output;
pub(super) mod timers;
