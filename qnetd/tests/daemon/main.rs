//! Tests of the daemon as a process, started like an administrator starts it.
#![expect(clippy::unwrap_used, reason = "a panic fails the test")]

mod addresses;
mod clients;
mod hanging_disk;
mod keys;
mod memory;
mod registry;
mod same_as_c;
mod start_and_end;
mod support;
mod tls;
mod unavailable;
mod way_down;
