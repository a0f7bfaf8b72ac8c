//! Rules for skipped tests. `test_support::skip` is the one way to skip.

use crate::run::{Outcome, output};
use std::path::Path;

/// Parts of the only reasons for which CI may skip, on a machine that permits everything.
const EXPECTED: &[&str] = &[
    // `cargo xtask nightly` runs these.
    "COCKPIT_PICTURES is not set",
    "beside.sh",
    "takes minutes, and runs in the release check",
    // No package provides these.
    "actionlint is not installed",
    "IPv6 is not available",
    "this version of NSS no longer knows the old format",
];

pub(crate) fn is_expected(reason: &str) -> bool {
    EXPECTED.iter().any(|part| reason.contains(part))
}

/// Rejects tests that only print that they are skipped. They would count as passed.
pub(crate) fn check(root: &Path) -> Outcome {
    let pattern = r#"println!\("skipped"#;
    let search = [
        "-rnE",
        "--include=*.rs",
        "--exclude-dir=target",
        "--exclude-dir=vendor",
        "--exclude-dir=xtask",
        pattern,
    ];
    // grep fails if it finds nothing.
    match output(root, "grep", &search) {
        Ok(found) => Err(format!("{found}\nuse test_support::skip instead")),
        Err(error) if error.ends_with("exit status: 1") => Ok(()),
        Err(error) => Err(error),
    }
}
