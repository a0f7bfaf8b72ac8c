//! The selection of `cargo xtask test`, which has to be quick in a fresh clone.
//!
//! It uses cargo, because nextest takes minutes to compile, and names test programs so that cargo
//! builds no others. `--all` runs these tests too, so a test that is in no list still runs in CI.

/// Packages that only test or document the product. The quick run leaves out their unit tests.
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

/// Test programs of the quick run. A name selects the test programs of all packages.
///
/// Cargo builds the programs of a package only for such a test, so this list also provides all
/// that the scenarios start.
const PROGRAMS: &[&str] = &[
    "captured_frames",
    "certificates",
    "command_line",
    "daemon",
    "decisions",
    "failover",
    "interrupted",
    "log_wording",
    "same_as_c",
    "sample",
];

/// Tests in [`PROGRAMS`] that the quick run leaves out, as parts of their names.
///
/// They repeat an operation many times, or wait for NSS's `pk12util`, which needs seconds for each
/// file.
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

/// Returns the name of each step, and its arguments of `cargo test`.
pub(crate) fn steps() -> [(&'static str, Vec<String>); 3] {
    let mut units = each("--exclude", TEST_TOOLS);
    units.push("--lib".to_owned());

    let mut programs = each("--test", PROGRAMS);
    programs.push("--".to_owned());
    programs.extend(each("--skip", SLOW));

    let scenarios = "--test=cluster -- --test-threads=6 quick::cluster::";
    [
        ("unit tests", units),
        ("daemons, tools and simulated samples", programs),
        (
            "chosen scenarios on real corosync",
            scenarios.split(' ').map(String::from).collect(),
        ),
    ]
}

fn each(option: &str, values: &[&str]) -> Vec<String> {
    values.iter().map(|it| format!("{option}={it}")).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::run::output;
    use crate::testing::WORKSPACE;
    use std::collections::BTreeSet;
    use std::path::Path;

    #[test]
    fn quick_run_compiles_each_dependency_once() {
        let features = |excluded: Vec<String>| -> BTreeSet<String> {
            let mut words = vec!["tree", "--locked", "--prefix=none", "--format={p} {f}"];
            words.extend(WORKSPACE);
            words.extend(excluded.iter().map(String::as_str));
            let tree = output(Path::new("."), env!("CARGO"), &words).unwrap();
            tree.lines()
                .map(|line| line.replace(" (*)", "").trim().to_owned())
                .collect()
        };
        let changed = &features(each("--exclude", TEST_TOOLS)) - &features(Vec::new());
        assert!(
            changed.is_empty(),
            "these lack a feature of the test tools; add it in bed: {changed:?}"
        );
    }
}
