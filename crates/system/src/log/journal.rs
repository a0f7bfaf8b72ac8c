use super::Debug;
use super::fields::Fields;
use super::line::Line;
use libqdevice::base::Level;
use std::io;
use tracing::{Dispatch, dispatcher};
use tracing_journald::{Priority, PriorityMappings};
use tracing_subscriber::filter::filter_fn;
use tracing_subscriber::layer::{Layer, SubscriberExt};

/// Output to the systemd journal.
///
/// This log has six levels, but `tracing` has only five. So notice is passed on as `INFO`, info as
/// `DEBUG` and debug as `TRACE`. Crit has a separate layer.
#[derive(Debug)]
pub(super) struct Journal {
    dispatch: Dispatch,
}

impl Journal {
    /// Connects to journald. Fails if journald is not running.
    pub(super) fn open(ident: &str, debug: Debug) -> io::Result<Self> {
        let layer = |mappings| -> io::Result<_> {
            Ok(tracing_journald::layer()?
                .with_syslog_identifier(ident.to_owned())
                .with_field_prefix(Some("COROSYNC".to_owned()))
                .with_custom_fields([("SYSLOG_FACILITY", "3")])
                .with_priority_mappings(mappings))
        };
        let crit = PriorityMappings {
            error: Priority::Critical,
            ..PriorityMappings::new()
        };
        let registry = tracing_subscriber::registry()
            .with(layer(shifted(debug))?.with_filter(filter_fn(|event| event.target() == LINE)))
            .with(layer(crit)?.with_filter(filter_fn(|event| event.target() == CRIT_LINE)));
        Ok(Self {
            dispatch: Dispatch::new(registry),
        })
    }

    pub(super) fn write(&self, line: &Line) {
        use tracing::Level as Rough;
        dispatcher::with_default(&self.dispatch, || match line.level {
            Level::Crit => emit!(CRIT_LINE, Rough::ERROR, line),
            Level::Error => emit!(LINE, Rough::ERROR, line),
            Level::Warning => emit!(LINE, Rough::WARN, line),
            Level::Notice => emit!(LINE, Rough::INFO, line),
            Level::Info => emit!(LINE, Rough::DEBUG, line),
            Level::Debug => emit!(LINE, Rough::TRACE, line),
        });
    }
}

/// Emits a log line as a `tracing` event. The field names of the event are also those in the
/// journal.
macro_rules! emit {
    ($target:expr, $level:expr, $line:expr) => {{
        let fields: &Fields = &$line.fields;
        tracing::event!(
            target: $target,
            $level,
            cluster = fields.cluster.as_deref(),
            node_id = fields.node.as_deref(),
            node_name = fields.node_name.as_deref(),
            ring_id = fields.ring.as_deref(),
            vote = fields.vote,
            heuristics = fields.heuristics,
            reason = fields.reason,
            peer = fields.peer.as_deref(),
            program = fields.program.as_deref(),
            repeated = fields.repeated.as_deref(),
            "{}",
            $line.text
        )
    }};
}
use emit;

/// Returns the journal priority for each `tracing` level that [`Journal::write`] uses.
fn shifted(debug: Debug) -> PriorityMappings {
    PriorityMappings {
        error: Priority::Error,
        warn: Priority::Warning,
        info: Priority::Notice,
        debug: Priority::Informational,
        trace: match debug {
            Debug::Hidden | Debug::Shown => Priority::Debug,
            Debug::Raised => Priority::Informational,
        },
    }
}

const LINE: &str = "log::line";
const CRIT_LINE: &str = "log::line::crit";
