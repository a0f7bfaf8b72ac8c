//! Code of both programs: command line, files, lists of certificates, and the messages between
//! them.

pub(crate) mod check;
pub(crate) mod command_line;
pub(crate) mod env;
pub(crate) mod failure;
pub(crate) mod files;
pub(crate) mod findings;
pub(crate) mod inventory;
pub(crate) mod join_link;
pub(crate) mod listing;
pub(crate) mod new_database;
pub mod option_values;
pub(crate) mod options;
pub(crate) mod other_files;
mod slips;
pub(crate) mod usage;
