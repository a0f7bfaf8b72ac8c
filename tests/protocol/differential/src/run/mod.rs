//! Runs a scenario on two servers in lockstep.

mod compare;
mod failure;
mod scenario_run;
mod server_pool;
mod settled;
mod shrink;
mod state;
mod statistics;

pub use failure::{Failure, Fault};
pub use server_pool::{Programs, ServerPool};
pub use shrink::shrink;
pub use statistics::Statistics;
