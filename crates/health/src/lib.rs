//! Everything that the programs conclude from a report, and the words for it: diagnoses, fixes, the
//! forecast, events, alarms, emails and incidents.
//!
//! This crate is pure, and no vote depends on it. Start reading at [`judgement`].
#![forbid(unsafe_code)]

pub mod checks;
pub mod events;
pub mod explanation;
pub mod fix;
pub mod forecast;
pub mod incidents;
pub mod judgement;
mod notice;
mod problem;
pub mod remedy;
pub mod times;

pub use notice::WithFix;
pub use problem::Problem;
