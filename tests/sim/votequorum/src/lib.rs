//! Model of votequorum in corosync 3.1.7, for the simulator and the model checker.
//!
//! `real-cluster votequorum` runs random steps on real corosync and compares each result with this
//! model.
//!
//! ```text
//! draw     chooses random steps
//! trace    compares the model with what real nodes have shown
//! cluster  applies a step to the models of all nodes
//! step     steps, and what a node shows after each
//! ring     delivers messages between the nodes of a ring
//! node     votequorum on one node
//! conf     the keys of corosync.conf, and what votequorum makes of them
//! ```
//!
//! The model leaves out `last_man_standing`, `allow_downscale`, `expected_votes_tracking`, a list
//! of nodes in `auto_tie_breaker_node`, files without a node list, and devices with different
//! names.

mod cluster;
mod conf;
mod draw;
mod node;
pub mod ring;
mod step;
mod trace;

pub use conf::{Conf, Conflict, Device, TieBreaker};
pub use draw::Draw;
pub use node::{DeviceFlags, Info, Notification, Refusal, Votequorum};
pub use step::{Call, Observation, Shown, Step};
pub use trace::{Comparison, parse_trace, replay};
