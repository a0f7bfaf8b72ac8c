//! The server's guard: the only code that can produce an ACK.
//!
//! **Invariant: of the rings that can have a token, one has the vote. Another gets it only after every earlier grant has ended.**
//!
//! A *grant* permits one node to cast the vote in one ring. It begins with an ACK. It has ended when
//!
//! - the node has confirmed a NACK that was sent after the ACK, or has said goodbye,
//! - the node is a member of the ring that gets the vote, and so has left its earlier ring, or
//! - the node is disconnected and its grant has expired.
//!
//! A process that does not know the grants of its predecessor assumes one for every configured node.
//!
//! | File | Subject |
//! |---|---|
//! | `access` | what policy may ask for. The rule for an ACK is [`Access::ack`] |
//! | `cluster` | [`Guard`] stores the grants of one cluster |
//! | `grant` | which grant blocks which ring |
//! | `expiry` | when the grant of a disconnected node expires |
//! | `store` | [`GuardStore`] keeps grants while a cluster has no connection, and across a restart |
//!
//! The server tells a [`Guard`] what the nodes have sent. Policy, which is the rest of [`vote`](crate::vote), gets only an
//! [`Access`]. With it, policy may propose any ring and ask for any vote at any time. A message needs a [`Ballot`] for its vote, and
//! only this module can create one.
//!
//! The invariant has two exits: [`Mode::CHandover`] and [`Mode::TestAlgorithm`]. Otherwise it assumes:
//!
//! - A node reports its configured nodes first, and then its rings in order. Ring numbers grow.
//! - A node casts the vote only in the ring of its ACK. It confirms a NACK only after it has withdrawn the vote.
//! - A node renews its lease only on a connection on which it has got an ACK, and reports a kept vote only while that lease lasts,
//!   or while no other partition can become quorate.
//! - A ring that a member has left cannot begin to use the vote, because it has no token.
//! - A saved state is loaded only by the next start.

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
