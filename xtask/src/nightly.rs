//! `cargo xtask nightly`: prepares each stage of the release check, and passes it to cargo-nextest.

use crate::run::{Outcome, fail_if_any, status_of, step};
use crate::{setup, shipped, testing};
use clap::Args;
use std::path::Path;
use std::process::{Command, Stdio};

/// Stages of the release check. The names of their tests start with `release::STAGE`.
const CHECK: [&str; 7] = [
    "source",
    "cluster",
    "compare",
    "packages",
    "guides",
    "containers",
    "clone",
];

/// The other tiers that this command can run. It treats each as one stage.
const OTHERS: [&str; 3] = ["search", "ci", "quick"];

#[derive(Debug, PartialEq, Eq, Args)]
pub(crate) struct Options {
    /// A stage, the start of a test's name, or check for all stages of the release check
    #[arg(value_name = "NAME", default_values = ["check", "search"])]
    names: Vec<String>,
    /// Time after which a search starts no further round
    #[arg(long, default_value_t = 10, value_parser = clap::value_parser!(u64).range(..=120))]
    minutes: u64,
    /// Only list the tests
    #[arg(long)]
    list: bool,
    /// Options of cargo nextest
    #[arg(value_name = "OPTION", last = true)]
    nextest: Vec<String>,
}

impl Options {
    pub(crate) fn only(name: &str) -> Self {
        Self {
            names: vec![name.to_owned()],
            minutes: 0,
            list: false,
            nextest: Vec::new(),
        }
    }
}

/// Runs or lists the selected tests. A failed stage does not stop the others.
pub(crate) fn run(root: &Path, options: &Options) -> Outcome {
    setup::install_or_name(&[setup::BUILD])?;
    setup::install_tool(root, "nextest")?;
    let names: Vec<String> = options.names.iter().flat_map(|name| expand(name)).collect();
    // A misspelt name must fail before the long builds and the earlier stages.
    for name in names.iter().filter(|name| !is_stage(name)) {
        require_tests(root, name)?;
    }
    let mut failures = Vec::new();
    for name in names {
        if let Err(why) = step(&name, || run_tests(root, &name, options)) {
            failures.push(format!("{name}: {why}"));
        }
    }
    fail_if_any(&failures)
}

/// Returns the prefixes of test names that an argument stands for. Without a stage, it refers to
/// `source`.
fn expand(name: &str) -> Vec<String> {
    if name == "check" {
        return CHECK.map(String::from).to_vec();
    }
    let name = name.strip_prefix("release::").unwrap_or(name);
    if is_stage(stage_of(name)) {
        vec![name.to_owned()]
    } else {
        vec![format!("source::{name}")]
    }
}

fn is_stage(name: &str) -> bool {
    CHECK.contains(&name) || OTHERS.contains(&name)
}

fn stage_of(name: &str) -> &str {
    name.split_once("::").map_or(name, |(stage, _)| stage)
}

/// Returns the command of nextest that runs or lists the tests whose names start with `name`.
fn nextest(root: &Path, action: &str, name: &str) -> Command {
    let is_release = CHECK.contains(&stage_of(name));
    let tier = if is_release { "release::" } else { "" };
    let mut nextest = testing::nextest(root, action);
    nextest
        .args(testing::WORKSPACE)
        .args(["--test=cluster", "--test=scripts", "--profile=long"])
        .arg(format!("--filterset=test(/^{tier}{name}/)"))
        // In the release check, a test that cannot run fails.
        .env_remove("SKIP_LOG");
    nextest
}

/// Fails unless the name of a test starts with `name`.
fn require_tests(root: &Path, name: &str) -> Outcome {
    let list = nextest(root, "list", name)
        .stderr(Stdio::inherit())
        .output()
        .map_err(|error| format!("cargo nextest: cannot start: {error}"))?;
    if !list.status.success() {
        return Err(format!("cargo nextest list: {}", list.status));
    }
    if list.stdout.is_empty() {
        return Err(format!(
            "No test's name starts with {name}. To see the names, run: cargo xtask nightly --list"
        ));
    }
    Ok(())
}

fn run_tests(root: &Path, name: &str, options: &Options) -> Outcome {
    let stage = stage_of(name);
    let mut nextest = nextest(root, if options.list { "list" } else { "run" }, name);
    nextest
        .args(&options.nextest)
        .env("SEARCH_MINUTES", options.minutes.to_string());
    if !options.list {
        install_packages(stage)?;
        // These stages compile the programs that they test.
        if !["source", "clone", "ci", "quick"].contains(&stage) {
            shipped::build(root)?;
            nextest.env("SHIPPED", root.join(shipped::FOLDER));
        }
        testing::build_programs(root)?;
    }
    status_of(nextest, "cargo nextest")
}

fn install_packages(stage: &str) -> Outcome {
    let mut needs = setup::ALL.to_vec();
    match stage {
        "search" => needs.push(setup::FUZZER),
        "packages" | "guides" | "containers" | "clone" => {
            needs.extend([
                setup::DEB_TRIALS,
                setup::SIGNING,
                setup::RPM,
                setup::RELEASE_TRIALS,
            ]);
        }
        _ => {}
    }
    setup::install_or_name(&needs)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn expands_check_and_short_names() {
        assert_eq!(expand("check"), CHECK);
        assert_eq!(expand("release::packages::deb"), ["packages::deb"]);
        assert_eq!(expand("sim"), ["source::sim"]);
        assert_eq!(expand("sim-worlds"), ["source::sim-worlds"]);
        assert_eq!(expand("search::sim-worlds"), ["search::sim-worlds"]);
    }

    #[test]
    fn workflow_runs_every_stage() {
        let workflow = include_str!("../../.github/workflows/nightly.yml");
        assert!(workflow.contains(&format!("stage: [{}, search]", CHECK.join(", "))));
    }
}
