//! Decides which news is mailed, and when. Hooks and D-Bus get their events regardless.
//!
//! ```text
//! message     an event as it waits for its mail
//! recurrence  holds back the changes of a problem that keeps returning
//! topic       the news and the reminders of one cluster
//! notices     events that have no all-clear
//! compose     writes the mail
//! outbox      groups the news, and keeps it until a mail server has accepted it
//! ```
//!
//! All times in these files except `outbox` are milliseconds on a clock that continues across reboots.

mod compose;
mod message;
mod notices;
mod outbox;
mod recurrence;
mod topic;

pub use compose::Mail;
pub use outbox::{Delivery, Outbox, StoredAlarms};
