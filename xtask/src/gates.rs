//! The static checks.

#[cfg(test)]
mod tests;

use crate::run::{self, Outcome, fail_if_any, step};
use crate::{
    circles, contents, dependencies, fixes, layers, machine, packaging, pure, scripts, sizes,
    skips, take_back, version, widths,
};
use std::path::Path;
use std::process::Command;

struct Gate {
    name: &'static str,
    /// The program without which the gate is skipped, with its subcommand. Empty if it needs none.
    tool: &'static [&'static str],
    check: fn(&Path) -> Outcome,
}

const fn gate(
    name: &'static str,
    tool: &'static [&'static str],
    check: fn(&Path) -> Outcome,
) -> Gate {
    Gate { name, tool, check }
}

/// The gates that compile nothing. Each gate that is our own code has a planted fault in
/// `gates/tests.rs`.
const OF_SOURCES: &[Gate] = &[
    gate("formatting", &[env!("CARGO"), "fmt"], formatting),
    gate("units", &["systemd-analyze"], packaging::check_units),
    gate("types of the Cockpit pages", &["tsc"], cockpit_types),
    gate("workflows", &["actionlint"], workflows),
    gate("take-back patches", &["patch"], take_back::check),
    gate("layers", &[], layers::check),
    gate("pure crates", &[], pure::check),
    gate("files in circles", &[], circles::check),
    gate("file sizes", &[], sizes::check),
    gate("width of comments", &[], widths::check),
    gate("single version number", &[], version::check),
    gate("one way to skip", &[], skips::check),
    gate("fixes are data", &[], fixes::check),
    gate("syntax of scripts", &[], scripts::check_syntax),
    gate("lints of scripts", &["shellcheck"], scripts::lint),
    gate("contents of packages", &[], contents::check),
    gate(
        "licences and sources of crates",
        &[env!("CARGO"), "deny"],
        dependencies::check_rules,
    ),
    gate("reasons of dependencies", &[], dependencies::check),
];

/// The gates that compile the workspace.
const OF_BUILDS: &[Gate] = &[
    gate("lints", &[env!("CARGO"), "clippy"], clippy),
    gate("documentation", &[], documentation),
];

/// Runs all static checks. A failed one does not stop the others.
pub(crate) fn run(root: &Path) -> Outcome {
    let mut failures = Vec::new();
    for Gate { name, tool, check } in OF_SOURCES.iter().chain(OF_BUILDS) {
        if let Some(missing) = missing(tool) {
            println!("skip  {name}: {missing} is not installed");
        } else if let Err(why) = step(name, || check(root)) {
            println!("{why}");
            failures.push(format!("the gate \"{name}\" has failed"));
        }
    }
    fail_if_any(&failures)
}

/// Returns the name of a gate's tool if that tool does not start.
fn missing(tool: &[&'static str]) -> Option<&'static str> {
    let (program, words) = tool.split_first()?;
    if machine::succeeds(program, &[words, &["--version"]].concat()) {
        None
    } else {
        tool.last().copied()
    }
}

fn formatting(root: &Path) -> Outcome {
    run::cargo_tool(root, "fmt", &["--all", "--check"])
}

fn cockpit_types(root: &Path) -> Outcome {
    let mut tsc = Command::new("tsc");
    tsc.current_dir(root).args(["-p", "cockpit/jsconfig.json"]);
    run::status_of(tsc, "tsc")
}

fn workflows(root: &Path) -> Outcome {
    let mut actionlint = Command::new("actionlint");
    actionlint.current_dir(root).env("PATH", machine::path());
    run::status_of(actionlint, "actionlint")
}

fn clippy(root: &Path) -> Outcome {
    let all = ["-q", "--workspace", "--all-targets", "--all-features"];
    let strict = ["--", "-D", "warnings"];
    run::cargo_tool(root, "clippy", &[&all[..], &strict].concat())
}

fn documentation(root: &Path) -> Outcome {
    let mut doc = run::nice_cargo(root);
    doc.args(["doc", "-q", "--locked", "--keep-going"]);
    doc.args(["--workspace", "--no-deps", "--all-features"]);
    doc.env("RUSTDOCFLAGS", "-D warnings");
    run::status_of(doc, "cargo doc")
}
