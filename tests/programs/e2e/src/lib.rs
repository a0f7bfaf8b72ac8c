//! End-to-end tests with the real daemons on the loopback interface. They need neither root nor
//! corosync.
//!
//! ```text
//! authority  certificates of an arbiter
//! fake       simulated corosync, controlled through stdin
//! node       the program fake-node: corosync-qdevice with a simulated corosync
//! report     lines that fake-node prints
//! stage      starts an arbiter and nodes, observes them and stops them at the end
//! ```

pub mod authority;
pub mod fake;
mod named_program;
pub mod node;
pub mod report;
pub mod stage;

pub use named_program::run_named_program;
