//! Checks [`Rule::Namesake`](crate::invariants::Rule::Namesake):
//! which clients a server may admit under the name of the cluster.
//!
//! The check reads only the events and actions of the server. Unlike the server, it knows which
//! clients are namesakes.

mod checks;
mod records;

pub(crate) use records::{Client, Owners};
