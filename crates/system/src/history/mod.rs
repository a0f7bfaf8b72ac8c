//! The history of a daemon: a file to which it appends its events. No vote waits for it.
//!
//! ```text
//! recorder   queues the daemon's events, and writes them in a thread
//! file       appends to the file, for the daemon and for the certificate programs
//! trim       deletes old events when the file has reached its limit
//! line       the format, and how to read it
//! ```

mod file;
mod line;
mod recorder;
#[cfg(test)]
mod tests;
mod trim;

pub use file::HistoryFile;
pub use line::{Head, MISSED, gap_line};
pub use recorder::{Recorder, describe_gap};
