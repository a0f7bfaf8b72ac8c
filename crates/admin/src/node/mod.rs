//! The certificates of a node.

pub(crate) mod certificates;
pub mod check;
mod daemon;
pub mod database;
mod enrolment;
mod identity;
pub mod join;
pub mod lockout;
mod probe;
pub mod renewal;
pub(crate) mod token_input;
