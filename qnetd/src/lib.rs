//! The `corosync-qnetd` daemon around [`libqdevice::server::Server`]: command line, sockets, start
//! and shutdown.
//!
//! It makes no decisions about clients or votes. The hub passes events to the server and performs
//! the actions that the server returns.
//!
//! ```text
//! run               startup order, exit code
//! main_loop         waits for clients, tools and timers
//! hub               owns the server
//! listener          listening socket
//! connection_limit  limits the number of connections
//! connection        one task per client
//! crash_reset       resets the connections if the daemon crashes
//! mailbox           command queue from the hub to a connection
//! quota             rate limits for messages
//! memory_budget     memory limit for messages
//! grace             grace period after the daemon was paused
//! identity          follows a change of the CA
//! keys              certificates for TLS
//! handshakes        threads for TLS handshakes
//! parking           new connections that wait during an overload
//! permits           semaphore that serves the newest waiter first
//! failures          last failure of each client
//! joins             nodes that join with a token
//! state             file with the votes that nodes may hold after a restart
//! ipc               replies to the tools
//! event_publisher   events for D-Bus and hooks, and requests from D-Bus
//! dbus              D-Bus service (feature)
//! ```

mod connection;
mod connection_limit;
mod crash_reset;
#[cfg(feature = "dbus")]
mod dbus;
mod event_publisher;
mod failures;
mod grace;
mod handshakes;
mod hub;
mod identity;
mod ipc;
mod joins;
mod keys;
mod listener;
mod mailbox;
mod main_loop;
mod memory_budget;
mod parking;
mod permits;
mod quota;
mod run;
mod state;

pub use run::main;
