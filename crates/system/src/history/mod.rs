//! The history of a daemon: a file to which it appends its events. No vote waits for it.
//!
//! ```text
//! recorder   queues the daemon's events, and writes them in a thread
//! file       appends to the file, for the daemon and for the certificate programs
//! reader     reads the events for all commands
//! backup     copies the file into a backup, and restores it
//! trim       deletes old events when the file has reached its limit
//! line       the format, and how to read it
//! stamp      the time of a line, and its correction after the clock has been set
//! ```

mod backup;
mod file;
mod line;
mod reader;
mod recorder;
mod stamp;
#[cfg(test)]
mod tests;
mod trim;

pub use file::HistoryFile;
pub use line::gap_line;
pub use recorder::{Recorder, describe_gap};
