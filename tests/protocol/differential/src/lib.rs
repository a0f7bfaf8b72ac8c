//! Differential tester: runs random scenarios on two servers in lockstep and compares every
//! message.
//!
//! ```text
//! seed -> plan (random scenario) -> trace (steps as text) -> run (sends them) -> servers (C and ours)
//!                                                             |
//!                                                             v
//!                                             judge (expected votes and known differences)
//! ```
//!
//! After every step the tester sends an echo request on each connection that the step can affect.
//! When all replies have arrived, the step has had its full effect. So no test depends on time, and
//! every run of a scenario gives the same result.
//!
//! Messages other than votes must be the same, except for the known differences in [`judge`].
//!
//! Votes are compared after the nodes have confirmed all of them. They must be the same, unless a
//! known difference makes the C server break a rule. Our server must keep all of these rules:
//!
//! - Two partitions never have the vote at the same time.
//! - All nodes of a partition have the same vote.
//! - The partition that should win has the vote.

pub mod judge;
pub mod plan;
pub mod run;
pub mod servers;
pub mod trace;
