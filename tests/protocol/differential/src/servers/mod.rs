//! Servers under test and the connections to them.

mod daemon;
mod link;
mod test_server;

pub use daemon::{Daemon, Program};
pub use link::Event;
pub use test_server::{Fault, InjectedError, ReceivedEvents, TestServer};
