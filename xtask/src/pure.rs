//! Checks that the pure crates cannot reach the system. clippy.toml forbids the clock.

use crate::files;
use crate::run::{Outcome, fail_if_any};
use crate::sizes::is_test;
use crate::source::Source;
use std::path::Path;

const CRATES: [&str; 2] = ["libqdevice", "crates/health"];

/// Dependencies that perform no I/O.
const DEPENDENCIES: [&str; 7] = [
    "hex",
    "libqdevice",
    "postcard",
    "schemars",
    "serde",
    "serde_json",
    "thiserror",
];

/// Parts of the standard library that reach the system. The traits of `std::io` alone do not.
const IMPURE: [&str; 8] = [
    "std::env",
    "std::fs",
    "std::io::std",
    "std::net::Tcp",
    "std::net::Udp",
    "std::os",
    "std::process",
    "std::thread",
];

pub(crate) fn check(root: &Path) -> Outcome {
    let mut wrong = Vec::new();
    for name in CRATES {
        let manifest = files::read(&root.join(name).join("Cargo.toml"))?;
        let table = manifest
            .lines()
            .skip_while(|line| *line != "[dependencies]")
            .skip(1);
        for line in table.take_while(|line| !line.starts_with('[')) {
            let dependency = line.split(['.', ' ']).next().unwrap_or_default();
            if !["", "#"].contains(&dependency) && !DEPENDENCIES.contains(&dependency) {
                wrong.push(format!(
                    "{name} is pure, and must not depend on {dependency}"
                ));
            }
        }
        let folder = root.join(name).join("src");
        for file in files::rust_below(&folder)?
            .into_iter()
            .filter(|file| !is_test(file))
        {
            for used in Source::read(&folder.join(&file), "crate")?.uses_without_tests() {
                if let Some(part) = IMPURE.iter().find(|part| used.path.contains(**part)) {
                    let (file, line) = (file.display(), used.line);
                    wrong.push(format!(
                        "{name}/src/{file}:{line}: pure code must not use {part}"
                    ));
                }
            }
        }
    }
    fail_if_any(&wrong)
}
