//! Decision algorithms. The server half decides which partition gets the vote. The client half
//! chooses the vote of a node that has lost the server.
//!
//! The algorithms judge a view of the cluster and return votes. They do not depend on the wire
//! format.

mod candidates;
mod ffsplit;
mod handover;
mod judge;
mod last_server;
mod lms;
mod merge;
mod partition;
mod progress;
mod round;
mod serving;
mod simulation;
mod strategy;
mod test_algorithm;
mod verdict;
mod view;
mod vote_facts;
mod votes;

pub use handover::{
    BlockingGrant, Departure, Grant, Known, OutstandingGrant, PendingWinner, Until,
};
pub use judge::Judge;
pub use partition::{Configuration, Partition, configuration, partitions};
pub use progress::Announcement;
pub use round::Round;
use serving::Serving;
pub use simulation::Simulation;
pub use strategy::{Persistence, Strategy};
pub use verdict::{Finding, ReportFault, Verdict, VoteState};
pub use view::{Member, Members, Roster, View};
pub use vote_facts::{NodeVotes, StrategyFault, VoteFacts, WaitForAll};
use votes::Votes;

/// Released name of [`Judge`].
#[doc(hidden)]
pub type Arbiter = Judge;
