//! Log lines, the history of decisions, and reports. No decision depends on them.

mod decision_log;
mod history;
mod log_fields;
mod notice;
mod report;
mod status;
mod what_if;

pub(super) use decision_log::Entry;
pub(super) use history::{ClusterHistory, ServerHistory};
pub use notice::{ClientInfo, Notice, VoteChange};
pub use report::{Cursor, Wall};
pub use status::{list_text, status_text};
pub use what_if::WhatIfFault;
