//! Everything that the programs conclude from a report, and the words for it: diagnoses, fixes, the
//! forecast, events, alarms and emails.
//!
//! This crate is pure, and no vote depends on it. Start reading at [`judgement`].
#![forbid(unsafe_code)]

pub mod checks;
pub mod events;
pub mod explanation;
pub mod fix;
pub mod forecast;
pub mod judgement;
mod notice;
mod problem;
pub mod remedy;

pub use notice::WithFix;
pub use problem::Problem;
