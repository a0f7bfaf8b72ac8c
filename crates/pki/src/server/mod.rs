//! `corosync-qnetd-certutil`: the CA and the certificates of the server.

pub(crate) mod answer_join;
pub(crate) mod archive;
pub(crate) mod backup;
pub(crate) mod bundle;
pub(crate) mod ca;
pub(crate) mod certificates;
pub(crate) mod check;
pub(crate) mod daemon;
mod database_dir;
mod joined;
pub(crate) mod long_options;
pub(crate) mod merge;
mod new_file;
pub(crate) mod operation;
pub(crate) mod renewal;
pub(crate) mod restore;
pub(crate) mod revocation;
pub(crate) mod superseded;
mod terms;
pub(crate) mod token_address;
pub(crate) mod tokens;
