//! Fuzz targets, one function each. They panic if a rule is broken.
//!
//! They are not in `../fuzz`, so that the stable toolchain can build them and a test can replay
//! saved inputs. [`sim::invariants`] defines the rules for client and server.
#![expect(
    clippy::wildcard_enum_match_arm,
    reason = "a test looks at a few messages of many"
)]
#![expect(
    clippy::missing_panics_doc,
    reason = "a panic reports a failure to the fuzzer"
)]

mod client;
mod relay;
mod server;
mod texts;
mod wire;

pub use client::client_events;
pub use server::server_events;
pub use texts::{command, ipc_line, settings};
pub use wire::{announcement, decode, frame, hello};

/// Runs a target on one input.
pub type Target = fn(&[u8]);

/// All targets by name. The folder of a target has the same name.
pub const TARGETS: [(&str, Target); 9] = [
    ("frame", frame),
    ("decode", decode),
    ("hello", hello),
    ("announcement", announcement),
    ("server_events", server_events),
    ("client_events", client_events),
    ("ipc_line", ipc_line),
    ("settings", settings),
    ("command", command),
];

/// Panics if a rule is broken.
fn assert_valid(checked: sim::invariants::Checked) {
    if let Err(violation) = checked {
        panic!("{violation}");
    }
}
