//! The commands that change the quorum device of a cluster: `join`, `arbiters set` and `remove`.
//!
//! The administrator runs each of them on every node, at any pace. So each command leaves its node in a state that is safe
//! beside nodes that have not run it yet, also if the network splits or a node reboots. It finds out what is left to do from
//! the node's present state, and can therefore be repeated.
//!
//! ```text
//! join, arbiters, remove   the commands
//! result                   waits for the vote, or finds out which nodes are missing
//! port                     guards a change of the port, on which the nodes cannot agree
//! node                     this node as a whole: its file, its corosync and its daemon
//! fencing                  asks Pacemaker whether the nodes can switch each other off
//! conf_file, pmxcfs        change corosync.conf, also that of Proxmox VE
//! corosync                 asks and reloads the running corosync
//! ```

pub(crate) mod arbiters;
mod conf_file;
mod corosync;
mod fencing;
pub(crate) mod join;
mod node;
mod pmxcfs;
mod port;
pub(crate) mod remove;
mod result;
mod retry;

pub(crate) use result::status_unless_joining;
