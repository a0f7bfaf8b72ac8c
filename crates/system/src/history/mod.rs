//! The history of a daemon: a file to which it appends its events. No vote waits for it.
//!
//! ```text
//! recorder   queues the daemon's events, and writes them in a thread
//! file       appends to the file, for the daemon and for the certificate programs
//! search     finds the latest incidents and events
//! trim       deletes old events when the file has reached its limit
//! backward   reads lines from the end of the file
//! line       the format, and how to read it
//! stamp      the time of a line, and its correction after the clock has been set
//! ```

mod backward;
mod file;
mod line;
mod recorder;
mod search;
mod stamp;
#[cfg(test)]
mod tests;
mod trim;

pub use file::HistoryFile;
pub use line::{Head, gap_line};
pub use recorder::{Recorder, describe_gap};
pub use search::{Excerpt, Query};
