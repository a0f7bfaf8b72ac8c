//! Models of the C programs, version 3.0.
//!
//! They share no decision with our state machines, only their events, actions and messages. So they
//! can take the place of either program in a simulation. They leave out what no simulation does,
//! such as malformed messages and other clusters.
//! `cargo xtask cluster run c-c::replay` compares them with the real programs.
//! The differential tester compares the votes of `lms` and `2nodelms` with those of the real
//! server.

mod client;
mod device;
mod ffsplit;
mod last_man;
mod server;

pub(crate) use device::CDevice;
pub use server::CServer;
