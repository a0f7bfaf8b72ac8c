//! The CA and the certificates of the server.

pub mod answer_join;
pub mod archive;
pub mod backup;
mod backup_contents;
pub mod bundle;
pub mod ca;
pub(crate) mod certificates;
pub(crate) mod check;
mod database_dir;
mod host_files;
mod joined;
pub(crate) mod known_clusters;
mod last_backup;
pub(crate) mod merge;
mod new_file;
pub(crate) mod options;
pub(crate) mod renewal;
pub mod restore;
pub mod revocation;
mod saved_file;
mod settings_plan;
pub mod settings_restore;
pub(crate) mod site;
pub(crate) mod superseded;
mod terms;
pub(crate) mod token_address;
pub(crate) mod tokens;
