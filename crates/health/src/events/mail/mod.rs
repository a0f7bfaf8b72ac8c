//! Decides which news is mailed, and when. Hooks and D-Bus get their events regardless.
//!
//! An event only tells the outbox that a cluster has news. The mail itself is written when it is
//! sent, from the problems that are open at that moment, so it is true however long it has had to
//! wait. The tests are in `events/health/tests`, because they begin with the alarms.
//!
//! ```text
//! message     the texts of an event
//! outages     when the problems began and ended
//! topic       the mailed problems and the unsent news of one cluster
//! rate_limit  limits the mails about a problem that keeps returning
//! notices     events that have no all-clear
//! mutes       the clusters whose mail is muted
//! compose     writes the mail
//! backlog     mails that only some recipients have received
//! outbox      groups the news, and keeps it until a mail server has accepted it
//! ```
//!
//! Times of type `u64` are milliseconds on a clock that continues across reboots.

mod backlog;
mod compose;
mod message;
mod mutes;
mod notices;
mod outages;
mod outbox;
mod rate_limit;
mod topic;

pub use compose::{Cleared, Mail};
pub use mutes::LONGEST_MUTE;
pub use outbox::{Delivery, Errand, Outbox, Receipt, StoredAlarms};
