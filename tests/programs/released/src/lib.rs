//! Public names of the programs: what scripts, monitoring and other programs use.
//!
//! ```text
//! lists      the snapshot in names.txt, and the comparison with today's programs
//! declared   names in the tables that the programs are made from: options, settings, socket, files
//! samples    reports with every field and word, made from docs/json-schema.json
//! metrics    metrics that the tools print for these reports
//! running    D-Bus members, hook variables and journal fields of running daemons
//! older      runs the programs of a release, and records their replies
//! ```

mod declared;
mod lists;
mod metrics;
pub mod older;
mod running;
mod samples;

pub use lists::{Names, missing, write};
pub use running::print_names;

use anyhow::Result;
use std::path::Path;

/// Returns the public names of today's programs, sorted. `program` is the program of this package.
///
/// # Errors
///
/// A program does not start or prints something unexpected.
pub fn today(program: &Path) -> Result<Names> {
    let mut names = declared::names();
    names.extend(metrics::names(program)?);
    names.extend(running::names(program)?);
    Ok(names)
}
