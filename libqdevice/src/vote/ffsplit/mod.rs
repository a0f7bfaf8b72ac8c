//! Fifty-fifty split: when a cluster splits into equal halves, exactly one of them gets the vote.
//!
//! `claim` ranks the halves, `judge` says when to decide, and `strategy` is the part of the node.

mod claim;
mod judge;
pub(super) mod strategy;
