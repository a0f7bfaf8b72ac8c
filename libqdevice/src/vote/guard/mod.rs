//! The server's guard, which is the only code that can produce an ACK.
//!
//! **Invariant: at most one intact ring has the vote, and another ring gets it only after every
//! earlier grant has ended.** A ring is intact until one of its members leaves, after which its
//! token can no longer circulate.
//!
//! A *grant* permits one node to cast the vote in one ring. It begins with an ACK and ends when:
//!
//! - the node confirms a NACK that was sent after the ACK, or says goodbye,
//! - the node is a member of the ring that is getting the vote, and has therefore left its old one,
//!   or
//! - the node is disconnected and the grant expires.
//!
//! A confirmation only counts from [the same process](Guard::on_other_process). If another machine
//! takes the node's id, [only the expiry](Guard::disown) ends the grant.
//!
//! A restarted server that does not know its predecessor's grants assumes that every configured
//! node holds one.
//!
//! | File | Subject |
//! |---|---|
//! | `access` | the policy's requests, including the rule for an ACK in [`Access::ack`] |
//! | `cluster` | [`Guard`], which stores the grants of one cluster |
//! | `grant` | which grant blocks which ring |
//! | `expiry` | when a disconnected node's grant expires |
//! | `store` | [`GuardStore`], which keeps grants while a cluster is disconnected and across a restart |
//!
//! The server reports the nodes' messages to a [`Guard`]. The rest of [`vote`](crate::vote) is
//! *policy* and only gets an [`Access`], through which it may propose any ring and request any vote
//! at any time. It cannot bypass the guard, because sending a vote requires a [`Ballot`], which
//! only this module can create.
//!
//! The invariant does not apply in [`Mode::CHandover`] and [`Mode::TestAlgorithm`]. Otherwise it
//! depends on these assumptions:
//!
//! - A node reports its configured nodes first and then its rings in order, with increasing ring
//!   numbers.
//! - A node casts the vote only in the ring named in its ACK, and confirms a NACK only after
//!   withdrawing the vote.
//! - A node renews a grant only over the connection on which it received the ACK. It reports a kept
//!   vote only while that lease is valid, or while no other partition can become quorate.
//! - A ring that has lost a member cannot start using the vote, because it has no token.
//! - Saved state is loaded only once, by the next server process.

mod access;
mod cluster;
mod expiry;
mod grant;
mod store;
#[cfg(test)]
pub(super) mod tests;

pub use access::{Access, Ballot};
pub use cluster::{BlockingGrant, Guard, Mode};
pub use expiry::{ClientKind, ConnectionEnd, Contact, Farewell, VoteExpiry};
pub use grant::{Grant, Holder, Until};
pub use store::{FirstNode, GuardStore, Saved, SavedCluster, SavedGrant};
