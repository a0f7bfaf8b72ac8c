//! Status of a node: texts and JSON reports.

mod report;
mod run_report;
mod text;
mod vote_text;

pub use report::device_report;
pub use run_report::{LastLines, RunReport, Wall};
pub use text::{servers_text, summary};
pub use vote_text::vote_text;
