//! Decision algorithms. The server half decides which partition gets the vote. The client half
//! chooses the vote of a node that has lost the server.
//!
//! The algorithms judge a view of the cluster, and ask the [`guard`] for votes. A fault in their
//! ranking can cost the vote, but cannot give it to two partitions. docs/design/safety.md lists the
//! files that the guard trusts. Nothing here depends on the wire format.

mod candidates;
mod ffsplit;
pub mod guard;
mod judge;
mod lms;
mod merge;
mod partition;
mod round;
mod serving;
mod simulation;
mod strategy;
mod test_algorithm;
mod verdict;
mod view;
mod vote_facts;
mod votes;

pub use guard::Grant;
pub use judge::Judge;
pub use partition::{Configuration, Partition, configuration, partitions};
use round::Round;
use serving::Serving;
pub use simulation::Simulation;
pub use strategy::{Persistence, Strategy};
pub use verdict::{Finding, ReportFault, Verdict};
pub use view::{Member, Members, Roster, View};
pub use vote_facts::{NodeVotes, StrategyFault, VoteFacts, WaitForAll};
use votes::Votes;
