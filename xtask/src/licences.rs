//! Checks that every crate has an allowed licence and comes from crates.io.

use crate::run::{Outcome, output};
use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

/// Allowed licences, as the crates write them. Before you add one, check that we may distribute the crate.
const ALLOWED: [&str; 13] = [
    "(MIT OR Apache-2.0) AND Unicode-3.0",
    "Apache-2.0",
    "Apache-2.0 OR MIT",
    "Apache-2.0 WITH LLVM-exception OR Apache-2.0 OR MIT",
    "BSD-2-Clause OR Apache-2.0 OR MIT",
    "BSD-3-Clause",
    "ISC",
    "MIT",
    "MIT OR Apache-2.0",
    "MIT OR Apache-2.0 OR LGPL-2.1-or-later",
    "MIT-0",
    "MIT/Apache-2.0",
    "Unlicense OR MIT",
];

const CRATES_IO: &str = "source = \"registry+https://github.com/rust-lang/crates.io-index\"";

/// Fails with one line per rejected crate.
pub(crate) fn check(root: &Path) -> Outcome {
    let lock = fs::read_to_string(root.join("Cargo.lock"))
        .map_err(|error| format!("Cargo.lock: {error}"))?;
    let all = ["tree", "--locked", "--workspace", "--all-features"];
    let kinds = ["-e", "normal,build,dev", "--target", "all"];
    let format = ["--prefix", "none", "-f", "{l}|{p}"];
    let tree = output(root, env!("CARGO"), &[&all[..], &kinds, &format].concat())?;
    let problems: Vec<String> = problems(&lock, &tree).into_iter().collect();
    if problems.is_empty() {
        Ok(())
    } else {
        Err(problems.join("\n"))
    }
}

/// Returns the problems in a lock file and in the lines `LICENCE|CRATE` of `cargo tree`.
fn problems(lock: &str, tree: &str) -> BTreeSet<String> {
    let sources = lock.lines().filter(|line| line.starts_with("source = "));
    let foreign = sources
        .filter(|line| *line != CRATES_IO)
        .map(|line| format!("not from crates.io: {line}"));
    let crates = tree.lines().filter_map(|line| line.split_once('|'));
    let licences = crates
        .filter(|(licence, _)| !ALLOWED.contains(licence))
        .map(|(licence, name)| format!("{name}: licence {licence:?} is not allowed"));
    foreign.chain(licences).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rejects_other_licences_and_sources() {
        let lock = format!("{CRATES_IO}\nsource = \"git+https://x/y#1\"\n");
        let tree = "MIT|a v1 (proc-macro)\n\nGPL-3.0|b v1\n|c v1\n";
        let expected = [
            "b v1: licence \"GPL-3.0\" is not allowed",
            "c v1: licence \"\" is not allowed",
            "not from crates.io: source = \"git+https://x/y#1\"",
        ];
        assert!(problems(&lock, tree).iter().eq(&expected));
    }
}
