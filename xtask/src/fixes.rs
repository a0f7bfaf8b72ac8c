//! Keeps the fixes of the tools and the certificate programs out of their texts.

use crate::files;
use crate::run::{Outcome, fail_if_any};
use crate::sizes::is_test;
use crate::source::Source;
use std::path::Path;

const CRATES: [&str; 6] = [
    "crates/admin/src/node",
    "crates/admin/src/server",
    "net-certutil",
    "qdevice-tool",
    "qnetd-tool",
    "crates/cli",
];

/// Fails if a line has the label of a fix. Only tests may have it, in the output that they expect.
pub(crate) fn check(root: &Path) -> Outcome {
    let mut wrong = Vec::new();
    for file in files::rust_below(root)? {
        if is_test(&file) || !CRATES.iter().any(|name| file.starts_with(name)) {
            continue;
        }
        let path = root.join(&file);
        for (number, line) in (1..).zip(files::read(&path)?.lines()) {
            if line.contains("Fix: ") && !Source::read(&path, "crate")?.is_test_line(number) {
                wrong.push(format!(
                    "{}:{number}: a text contains a fix; use qdevice_system::problem instead",
                    file.display()
                ));
            }
        }
    }
    fail_if_any(&wrong)
}
