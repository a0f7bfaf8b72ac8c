//! Wire protocol test cases for `corosync-qnetd`, run against the C server and ours.
//!
//! [`table_cases`] returns the decision tables, and [`cases::all`] all other cases. A [`Case`]
//! names the protocol rule that it checks. Its script sends messages and compares the replies byte
//! by byte. If our server differs on purpose, the script contains both replies
//! ([`Script::differs`]).
//!
//! No case may crash a known server: the C server has to survive the whole suite.

mod case;
pub mod cases;
mod clock;
mod connection;
mod ffsplit;
mod run;
mod script;
mod tables;

pub use case::Case;
pub use run::{Failure, run};
pub use script::{Dialect, Peer, Script};
pub use tables::{TableCase, table_cases};
