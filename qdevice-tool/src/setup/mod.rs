//! The commands that change the quorum device of a cluster: `join`, `arbiters set` and `remove`.
//!
//! The administrator runs each of them on every node, at any pace. So each command leaves its node
//! in a state that is safe beside nodes that have not run it yet, also if the network splits or a
//! node reboots. All follow one procedure:
//!
//! 1. Look at the [site](crate::site), and ask the arbiters.
//! 2. Plan the steps that are still missing. So a command can be repeated, also after an
//!    interruption.
//! 3. Judge the state after each step. Refuse or ask if it is worse than the present one. A dry run
//!    ends here.
//! 4. Apply the steps, and look again.
//!
//! ```text
//! commands, arbiters   the command lines
//! procedure            the four stages
//! result               tells the result, and what is left to do
//! wait                 waits for the vote, or finds out which nodes are missing
//! apply                performs a step
//! load                 brings a changed corosync.conf into the running corosync
//! conf_file            edits corosync.conf
//! own_file, pmxcfs     replace the file of this node, and that of Proxmox VE
//! answers              asks the arbiters
//! earlier              asks the earlier arbiters whether they are lost
//! ───────────────────── pure from here down
//! advice               plans and judges a command that the doctor wants to propose
//! judge                finds the harm that a plan would do
//! plan                 from site and wish to steps
//! step, wish           what a command does, and what the administrator wants
//! ```

mod advice;
mod answers;
mod apply;
pub(crate) mod arbiters;
pub(crate) mod commands;
mod conf_file;
mod earlier;
mod judge;
mod load;
mod own_file;
mod plan;
mod pmxcfs;
mod procedure;
mod result;
mod retry;
mod step;
#[cfg(test)]
mod tests;
mod wait;
mod wish;

pub(crate) use advice::{dry_run, join_needs_arbiters, obstacle};
pub(crate) use earlier::{NewVote, check_earlier_arbiters};
