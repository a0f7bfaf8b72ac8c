//! Determines the active arbiters from the nodes' agreement and maps them to links, producing a
//! [`Quorum`](super::guard::Quorum).

mod agreeing;
mod consensus;
mod joining;
pub(super) mod last_servers;
mod outsiders;
mod progress;
mod return_plan;
mod servers;
mod take_over;

pub(super) use agreeing::Agreeing;
pub use consensus::StoredAgreement;
pub(super) use joining::{Joining, Peers};
pub(super) use return_plan::ReturnPlan;
pub(super) use servers::Servers;
pub(super) use take_over::TakeOver;
