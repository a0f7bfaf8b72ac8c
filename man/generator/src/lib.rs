//! Generates manual pages and completions from the declared commands and options, and the tables of
//! settings.
//!
//! ```text
//! programs    the six programs and the values of their options
//! page        fills in the manual pages in pages/
//! bus         members of D-Bus interfaces, from the introspection files
//! roff        escapes text for man(7)
//! schema      docs/json-schema.json
//! completion  completion script of one program
//! ```
//!
//! `cargo xtask man` writes the files. A test fails if the committed files are outdated.

mod bus;
mod completion;
mod page;
mod programs;
mod roff;
mod schema;

pub use page::{Mistake, PageError};
pub use programs::{CLUSTERS, front_ends, programs, subcommands};

use clap_complete::Shell;
use std::path::PathBuf;

/// Generated file.
#[derive(Debug)]
pub struct File {
    /// Path in the repository.
    pub path: PathBuf,
    /// Content.
    pub text: String,
}

/// Returns all generated files.
///
/// # Errors
///
/// A page describes an option or a command that the program does not have.
pub fn files() -> Result<Vec<File>, PageError> {
    let mut files = vec![File {
        path: "docs/json-schema.json".into(),
        text: schema::text(),
    }];
    for (name, text) in page::all()? {
        let path = PathBuf::from("man").join(name);
        files.push(File { path, text });
    }
    for program in programs() {
        let name = program.get_name();
        for (shell, path) in [
            (Shell::Bash, format!("bash/{name}")),
            (Shell::Zsh, format!("zsh/_{name}")),
            (Shell::Fish, format!("fish/{name}.fish")),
        ] {
            let path = PathBuf::from("completions").join(path);
            let text = completion::of(shell, &program);
            files.push(File { path, text });
        }
    }
    Ok(files)
}
