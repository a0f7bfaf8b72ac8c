//! Divides the Rust tests between `cargo xtask test` and `cargo xtask test --rest`.
//!
//! Each function returns arguments of `cargo test`. The rest is whatever the lists here do not name, so no test is lost.
//! Commands of the usual profile select the workspace and then its targets: `--package` would change the features of the
//! dependencies, and cargo would compile them again.

use crate::run::output;
use serde_json::Value;
use std::path::Path;

/// Packages that only test or document the product. The quick run leaves out their own unit tests.
const TEST_TOOLS: &[&str] = &[
    "conformance",
    "differential",
    "e2e",
    "fuzzed",
    "manuals",
    "model",
    "real-cluster",
    "released",
    "sim",
    "votequorum",
];

/// Test programs of the library. They only compute, and run with the unit tests.
const COMPUTING: &[&str] = &["captured_frames", "decisions", "log_wording"];

/// Test programs of the quick run that start or simulate our programs. A name selects the test programs of all packages.
///
/// Cargo builds the programs of a package only for such a test. So the list also provides all that the scenarios start.
const PROGRAMS: &[&str] = &[
    "command_line",
    "daemon",
    "interrupted",
    "loopback",
    "programs",
    "same_as_c",
    "sample",
];

/// Tests in [`PROGRAMS`] that the quick run leaves out, as parts of their names.
///
/// They repeat an operation many times, or wait for NSS's `pk12util`, which needs seconds for each file.
const SLOW: &[&str] = &[
    "beside_the_scripts::",
    "daemons::",
    "found_databases::",
    "interop::",
    "killed::",
    "many_joins::",
    "matrix::",
    "quick_start::",
    "renewal::scripts_",
    "saved_files::",
    "together::",
];

/// Packages whose other test programs compute for long. They are built with the profile `simulation`.
const SIMULATIONS: &[&str] = &["sim", "model", "votequorum"];

/// Test program of `cargo xtask nightly`.
pub(crate) const LONG: &str = "long";

/// Arguments of `cargo test`.
pub(crate) type Selection = Vec<String>;

/// Returns the selection of all packages, followed by `words`.
pub(crate) fn workspace(words: &[&str]) -> Selection {
    owned(&[&["--workspace", "--all-features"], words].concat())
}

/// Returns the unit tests of the product, and [`COMPUTING`].
pub(crate) fn quick_computing() -> Selection {
    [
        workspace(&["--lib"]),
        each("--exclude", TEST_TOOLS),
        each("--test", COMPUTING),
    ]
    .concat()
}

/// Returns the unit tests of [`TEST_TOOLS`].
pub(crate) fn test_tools() -> Selection {
    // Excluding the product would change the features. So a runner passes over its unit tests.
    let names = TEST_TOOLS.join("|");
    let script = format!(r#"case $CARGO_PKG_NAME in {names}) exec "$0" "$@";; esac"#);
    let runner = format!("--config=target.'cfg(unix)'.runner=['sh', '-c', '{script}']");
    workspace(&["--lib", &runner])
}

/// Returns [`PROGRAMS`] without [`SLOW`].
pub(crate) fn quick_programs() -> Selection {
    programs(each("--skip", SLOW))
}

/// Returns the tests that [`quick_programs`] leaves out.
pub(crate) fn slow_programs() -> Selection {
    programs(owned(SLOW))
}

fn programs(filters: Selection) -> Selection {
    let targets = each("--test", PROGRAMS);
    [workspace(&[]), targets, owned(&["--"]), filters].concat()
}

/// The targets that the quick run does not build, except for the examples in doc comments.
pub(crate) struct OtherTargets {
    /// Targets of the usual profile.
    pub(crate) usual: Selection,
    /// Targets of [`SIMULATIONS`].
    pub(crate) simulations: Selection,
}

impl OtherTargets {
    /// Asks cargo for the targets of the workspace.
    pub(crate) fn find(root: &Path) -> Result<Self, String> {
        let words = ["metadata", "--locked", "--no-deps", "--format-version=1"];
        let text = output(root, env!("CARGO"), &words)?;
        let metadata = serde_json::from_str(&text).map_err(|e| format!("cargo metadata: {e}"))?;
        Ok(Self::of(&metadata))
    }

    fn of(metadata: &Value) -> Self {
        let mut usual = workspace(&[]);
        usual.extend(each("--exclude", SIMULATIONS));
        let mut simulations = owned(&["--profile=simulation"]);
        simulations.extend(each("--package", SIMULATIONS));
        for package in metadata["packages"].as_array().into_iter().flatten() {
            let targets = package["targets"].as_array().into_iter().flatten();
            let options = targets.filter_map(option_unless_quick);
            if SIMULATIONS.iter().any(|name| package["name"] == *name) {
                simulations.extend(options);
            } else {
                usual.extend(options);
            }
        }
        Self { usual, simulations }
    }
}

/// Returns the option that selects a target of `cargo metadata`.
///
/// `None` if the target has no tests, or belongs to the quick run or to `cargo xtask nightly`.
fn option_unless_quick(target: &Value) -> Option<String> {
    let (kind, name) = (target["kind"][0].as_str()?, target["name"].as_str()?);
    let is_listed = COMPUTING.contains(&name) || PROGRAMS.contains(&name);
    let is_quick = kind == "lib" || (kind == "test" && is_listed);
    if is_quick || name == LONG || target["test"] == false {
        return None;
    }
    Some(format!("--{kind}={name}"))
}

fn each(option: &str, values: &[&str]) -> Selection {
    values.iter().map(|it| format!("{option}={it}")).collect()
}

fn owned(words: &[&str]) -> Selection {
    words.iter().map(ToString::to_string).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;
    use std::collections::BTreeSet;

    #[test]
    fn quick_run_compiles_each_dependency_once() {
        let features = |excluded: Selection| -> BTreeSet<String> {
            let options = workspace(&["--locked", "--prefix=none", "--format={p} {f}"]);
            let mut words = vec!["tree"];
            words.extend(options.iter().chain(&excluded).map(String::as_str));
            let tree = output(Path::new("."), env!("CARGO"), &words).unwrap();
            tree.lines()
                .map(|line| line.replace(" (*)", "").trim().to_owned())
                .collect()
        };
        let changed = &features(each("--exclude", TEST_TOOLS)) - &features(Vec::new());
        assert!(
            changed.is_empty(),
            "these lack a feature of the test tools; add it in test-support: {changed:?}"
        );
    }

    #[test]
    fn rest_has_every_target_that_is_not_listed() {
        let target = |kind, name| json!({ "kind": [kind], "name": name, "test": true });
        let metadata = json!({ "packages": [
            { "name": "server", "targets": [
                target("lib", "server"),
                target("bin", "daemon"),
                target("test", "daemon"),
                target("test", "new"),
                target("test", LONG),
                { "kind": ["example"], "name": "untested", "test": false },
            ] },
            { "name": "sim", "targets": [target("test", "sample"), target("test", "worlds")] },
        ] });
        let other = OtherTargets::of(&metadata);
        assert_eq!(
            other.usual.join(" "),
            "--workspace --all-features --exclude=sim --exclude=model --exclude=votequorum --bin=daemon --test=new"
        );
        assert_eq!(
            other.simulations.join(" "),
            "--profile=simulation --package=sim --package=model --package=votequorum --test=worlds"
        );
    }
}
