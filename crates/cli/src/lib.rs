//! Common code of `corosync-qnetd-tool` and `corosync-qdevice-tool`. Each tool has its own
//! commands, tables, metrics and doctor.
//!
//! For the options of the C tools, output and exit codes are the same as theirs. Most other
//! commands need a daemon that supports JSON, which the C daemons do not.

pub mod accounts;
pub mod change;
pub mod cli;
pub mod command_line;
pub mod doctor;
pub mod history;
pub mod metrics;
pub mod metrics_output;
pub mod mute;
pub mod screen;
pub mod service;
pub mod shutdown;
mod since;
pub mod table;
pub mod tool;
pub mod watch;
pub mod words;

/// Returns the schema of each report that this crate defines.
#[cfg(feature = "schema")]
pub fn schemas(generator: &mut schemars::SchemaGenerator) -> Vec<(&'static str, schemars::Schema)> {
    use schemars::JsonSchema as _;
    vec![
        ("qnetd-doctor", doctor::Report::json_schema(generator)),
        ("qdevice-doctor", doctor::Report::json_schema(generator)),
        ("hook-test", doctor::Report::json_schema(generator)),
        ("metrics", metrics::samples::Report::json_schema(generator)),
        ("change", change::Report::json_schema(generator)),
    ]
}
