//! Code of the server and the nodes: files, lists of certificates, and the messages between them.

pub(crate) mod check;
pub mod env;
pub mod failure;
pub(crate) mod files;
pub mod findings;
pub(crate) mod inventory;
pub(crate) mod join_link;
pub mod key_choice;
pub(crate) mod listing;
pub(crate) mod new_database;
pub mod option_values;
pub(crate) mod other_files;
