//! Limits the length of source files, tests and comments not counted.

use crate::files;
use crate::run::{Outcome, fail_if_any};
use crate::source::Source;
use std::path::Path;

/// Maximum number of lines outside the items with `#[cfg(test)]`, without the comments.
const LIMIT: usize = 500;

/// Fails if a file has more lines than the limit. The error lists each such file.
pub(crate) fn check(root: &Path) -> Outcome {
    let mut wrong = Vec::new();
    for file in files::rust_below(root)? {
        if is_test(&file) {
            continue;
        }
        let path = root.join(&file);
        let text = files::read(&path)?;
        // Parsing takes most of the time, and a short file cannot be too long.
        if text.lines().count() <= LIMIT {
            continue;
        }
        let source = Source::read(&path, "crate")?;
        let is_comment = |line: &str| line.trim_start().starts_with("//");
        let lines = (1..)
            .zip(text.lines())
            .filter(|(number, line)| !source.is_test_line(*number) && !is_comment(line))
            .count();
        if lines > LIMIT {
            wrong.push(format!(
                "{}: {lines} lines without its tests and comments, the limit is {LIMIT}",
                file.display()
            ));
        }
    }
    fail_if_any(&wrong)
}

/// Returns whether a path relative to the workspace belongs to the tests of a package.
pub(crate) fn is_test(file: &Path) -> bool {
    file.starts_with("tests/programs/certificates")
        || file.iter().skip(1).any(|part| part == "tests")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_package_tests_are_exempt() {
        assert!(is_test(Path::new("libqdevice/tests/decisions/main.rs")));
        assert!(is_test(Path::new("tests/sim/tests/all.rs")));
        assert!(!is_test(Path::new("tests/sim/src/all.rs")));
    }
}
