//! Log of a daemon, with the levels of syslog and the format of the C programs. [C: log.c]
//!
//! A separate thread writes the lines, so that a blocked system logger never delays a vote. If the
//! queue is full, lines are lost and counted.
//!
//! docs/reference/journal.md lists the structured fields in the journal.

mod backlog;
mod fields;
mod journal;
mod line;
mod relay;
mod sink;
mod syslog;

use fields::Origin;
use libqdevice::base::{ClusterName, Facts, Level, NodeId, Repeats};
use relay::{FromTracing, Relay};
use sink::Sinks;
use std::fmt::Display;
use std::io::{self, Write};
use std::sync::{Arc, OnceLock, mpsc};
use std::time::Duration;
use std::{panic, thread};
use tracing_subscriber::layer::SubscriberExt;
use tracing_subscriber::util::SubscriberInitExt;

/// Output in addition to the system log.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Place {
    /// Stderr (option `-f`).
    Foreground,
    /// No additional output.
    Background,
}

/// Handling of debug lines.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Debug {
    /// Debug lines are discarded.
    Hidden,
    /// Debug lines are logged (option `-d`).
    Shown,
    /// Debug lines are logged, in the system log with level info (option `-d` given twice).
    Raised,
}

impl Debug {
    /// Converts the number of `-d` options.
    pub const fn of_count(count: u8) -> Self {
        match count {
            0 => Self::Hidden,
            1 => Self::Shown,
            _ => Self::Raised,
        }
    }
}

/// Running log. Dropping it writes all queued lines.
#[derive(Debug)]
pub struct Log(Arc<Relay>);

/// Log of this process. Lines before its start are lost.
static LOG: OnceLock<Arc<Relay>> = OnceLock::new();

impl Log {
    /// Starts the log of this process. In the system log, the lines have the facility daemon and
    /// the process id.
    ///
    /// The system log is journald if it runs, else syslog.
    ///
    /// # Errors
    ///
    /// The process already has a log, or the thread cannot be started.
    pub fn start(ident: &'static str, place: Place, debug: Debug) -> io::Result<Self> {
        let relay = Arc::new(Relay::default());
        let source = Arc::clone(&relay);
        let (opened, availability) = mpsc::channel();
        thread::Builder::new().name("log".into()).spawn(move || {
            let mut sinks = Sinks::open(ident, place, debug);
            // Sending fails if opening took so long that the start continued without it.
            let _ = opened.send(sinks.are_available());
            source.backlog.drain(|lines| sinks.write(lines));
        })?;
        // Wait for a limited time: if the system log is blocked, so is opening it.
        if availability.recv_timeout(PATIENCE) == Ok(false) {
            // Stderr is still open at this time. If writing to it fails too, no output is left.
            let _ = writeln!(
                io::stderr(),
                "{ident}: neither journald nor syslog is running; log messages will be lost until one of them starts"
            );
        }

        relay.show_debug(debug != Debug::Hidden);
        tracing_subscriber::registry()
            .with(FromTracing(Arc::clone(&relay)))
            .try_init()
            .map_err(io::Error::other)?;
        // The cell is still empty, because a second log would have failed above.
        LOG.get_or_init(|| Arc::clone(&relay));
        log_panics(Arc::clone(&relay));
        Ok(Self(relay))
    }

    /// Adds the node that the daemon serves, and its server (`host:port`), to every later line.
    pub fn set_identity(&self, cluster: &ClusterName, node: NodeId, server: &str) {
        // This fails only on a second call, and there is none.
        let _ = self.0.origin.set(Origin::new(cluster, node, server));
    }

    /// Enables or disables debug lines.
    pub fn show_debug(&self, shown: bool) {
        self.0.show_debug(shown);
    }
}

impl Drop for Log {
    fn drop(&mut self) {
        self.0.backlog.flush(PATIENCE);
    }
}

/// Logs a text: `tell!(Warning, "Can't read {path}")`.
#[macro_export]
macro_rules! tell {
    ($level:ident, $($text:tt)+) => {
        $crate::log::tell(::libqdevice::base::Level::$level, &std::format_args!($($text)+))
    };
}
pub use super::tell;

/// Logs a line at the given level.
pub fn tell(level: Level, text: &impl Display) {
    tell_of(level, &Facts::default(), text);
}

/// Logs a line with structured fields, or only counts it if it is rate-limited.
pub fn tell_of(level: Level, facts: &Facts<'_>, text: &impl Display) {
    if let Some(relay) = LOG.get() {
        relay.log(level, facts, text);
    }
}

/// Returns the fields of a log line about a failure whose repeats are only counted.
pub fn counted<'a>(reason: &'static str) -> Facts<'a> {
    Facts {
        reason: Some(reason),
        repeats: Repeats::Counted,
        ..Facts::default()
    }
}

/// Maximum time that start and shutdown wait for a blocked log.
const PATIENCE: Duration = Duration::from_secs(2);

/// Logs the reason of a panic before it ends the process.
fn log_panics(relay: Arc<Relay>) {
    let default = panic::take_hook();
    panic::set_hook(Box::new(move |panic| {
        tell(Level::Crit, panic);
        relay.backlog.flush(PATIENCE);
        default(panic);
    }));
}
