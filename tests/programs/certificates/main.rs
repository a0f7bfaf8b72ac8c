//! Runs the certificate programs on simulated hosts.

#![expect(clippy::unwrap_used, reason = "a test fails by panicking")]

mod arbiter;
mod beside_the_scripts;
mod bundle;
mod checking;
mod configuring;
mod container;
mod crl;
mod daemons;
mod damaged;
mod found_databases;
mod host;
mod hostile_joins;
mod interop;
mod joining;
mod key_types;
mod killed;
mod known_clusters;
mod listing;
mod many_joins;
mod matrix;
mod moving;
mod quick_start;
mod remedies;
mod renewal;
mod restoring;
mod revocation;
mod saved_files;
mod secret_output;
mod settings;
mod several_cas;
mod together;
mod token_address;
mod tool;
mod unwritable;
