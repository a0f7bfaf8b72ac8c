//! Expected votes and known differences between the servers.

mod accepted_state;
mod c_votes;
mod expected_votes;
mod ffsplit;
mod guard;
mod last_man;
mod lms_expected_votes;
mod named;
mod node_lists;
mod serving;
mod votes;

pub use accepted_state::{AcceptedState, ClusterEvent, ConnectionState, Member, Tie, Trigger};
pub use expected_votes::{ExpectedVotes, Rules};
pub use guard::{leads_to_q1, must_skip};
pub use lms_expected_votes::LmsExpectedVotes;
pub use named::{Exchange, convert, names, repeats_nack, without_vote_seqs, without_votes};
pub use votes::{Vote, apply_votes, split_brain};
