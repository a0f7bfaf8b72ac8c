//! Tests of the messages of whole clusters. The scenarios `alarms-…` run the main cases with real
//! daemons.

mod copies;
mod histories;
mod mail;
mod mailbox;
mod memory;
mod mutes;
mod repeats;
mod sight;
mod situations;
mod truth;
mod world;
