//! The static checks.

use crate::results::Results;
use crate::run::{self, Outcome};
use crate::{
    circles, contents, dependencies, layers, licences, packaging, sizes, skips, take_back, version,
};
use std::path::Path;
use std::process::Command;

/// Runs all static checks.
pub(crate) fn run(root: &Path) -> Results {
    let mut results = Results::default();
    check_sources(root, &mut results);
    lint(root, &mut results);
    results
}

/// Runs the static checks that compile nothing.
pub(crate) fn check_sources(root: &Path, results: &mut Results) {
    results.check_with(&[env!("CARGO"), "fmt"], "formatting", || {
        run::cargo_tool(root, "fmt", &["--all", "--check"])
    });
    results.check_with(&["systemd-analyze"], "units", || {
        packaging::check_units(root)
    });
    results.check_with(&["tsc"], "types of the Cockpit pages", || {
        let mut tsc = Command::new("tsc");
        tsc.current_dir(root).args(["-p", "cockpit/jsconfig.json"]);
        run::status_of(tsc, "tsc")
    });
    results.check_with(&["patch"], "take-back patches", || take_back::check(root));
    let mut gate = |name: &str, check: &dyn Fn() -> Outcome| results.check(name, check);
    gate("layers", &|| layers::check(root));
    gate("files in circles", &|| circles::check(root));
    gate("file sizes", &|| sizes::check(root));
    gate("single version number", &|| version::check(root));
    gate("one way to skip", &|| skips::check(root));
    gate("package scripts", &|| packaging::check_scripts(root));
    gate("contents of packages", &|| contents::check(root));
    gate("licences and sources of crates", &|| licences::check(root));
    gate("reasons of dependencies", &|| dependencies::check(root));
}

/// Runs the static checks that compile the workspace.
pub(crate) fn lint(root: &Path, results: &mut Results) {
    results.check("core builds without features", || {
        let package = ["-p", "libqdevice", "--no-default-features"];
        run::cargo_tool(root, "check", &[&["-q", "--locked"], &package[..]].concat())
    });
    results.check_with(&[env!("CARGO"), "clippy"], "lints", || {
        let all = ["-q", "--workspace", "--all-targets", "--all-features"];
        run::cargo_tool(
            root,
            "clippy",
            &[&all[..], &["--", "-D", "warnings"]].concat(),
        )
    });
}
