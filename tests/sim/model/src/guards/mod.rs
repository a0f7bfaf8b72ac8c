//! The guards of node and server, driven by a policy that may make any call at any time.
//!
//! The policy invents no event, passes on every event of corosync at once, and settles the node's
//! guard after every event and at its deadlines. Only votequorum decides who is quorate.
//! [`Exception`] lists all overlaps that the checks allow.
//!
//! ```text
//! walk    chooses steps at random, and shortens a sequence that breaks a rule
//! story   inserts every sequence of a few steps into a handover
//! world   applies a step, and passes the token of corosync
//! oracle  the rules and their exceptions
//! node    votequorum and the guard of one node
//! server  the guard of one server
//! link    the messages between them
//! step    the size of a cluster, and what can happen in it
//! ```
//!
//! The model leaves out clock drift, a refused heartbeat, a vote that a daemon leaves to the next
//! one, a forced vote, changes of the arbiters, and the C programs. It does not check how long a
//! ring without a token stays quorate after its vote has ended.

mod link;
mod node;
mod oracle;
mod server;
mod step;
mod story;
mod walk;
mod world;

pub use oracle::Exception;
pub use step::{Setup, Voting};
pub use story::Story;
pub use walk::{Tally, walk};
