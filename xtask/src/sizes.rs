//! Limits the length of source files, tests not counted.

use crate::files;
use crate::run::{Outcome, fail_if_any};
use crate::source::Source;
use std::path::Path;

/// Maximum number of lines outside the items with `#[cfg(test)]`.
const LIMIT: usize = 500;

/// Files with a limit of their own.
const ALLOWANCES: [(&str, usize); 1] = [
    // A reviewer must see together all rules by which a node casts, withdraws and releases the vote.
    ("libqdevice/src/client/guard/mod.rs", 590),
];

/// Fails if a file has more lines than its limit. The error lists each such file.
pub(crate) fn check(root: &Path) -> Outcome {
    let mut wrong = Vec::new();
    for file in files::rust_below(root)? {
        if is_test(&file) {
            continue;
        }
        let (path, limit) = (root.join(&file), limit_of(&file));
        // Parsing takes most of the time, and a short file cannot be too long.
        if files::read(&path)?.lines().count() <= limit {
            continue;
        }
        let lines = Source::read(&path, "crate")?.lines_without_tests();
        if lines > limit {
            wrong.push(format!(
                "{}: {lines} lines without its tests, the limit is {limit}",
                file.display()
            ));
        }
    }
    fail_if_any(&wrong)
}

fn limit_of(file: &Path) -> usize {
    ALLOWANCES
        .iter()
        .find(|(name, _)| file == Path::new(name))
        .map_or(LIMIT, |(_, limit)| *limit)
}

/// Returns whether a path relative to the workspace is in the `tests` directory of a package.
pub(crate) fn is_test(file: &Path) -> bool {
    file.components()
        .skip(1)
        .any(|part| part.as_os_str() == "tests")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_package_tests_are_exempt() {
        assert!(is_test(Path::new("libqdevice/tests/decisions.rs")));
        assert!(is_test(Path::new("tests/sim/tests/all.rs")));
        assert!(!is_test(Path::new("tests/sim/src/all.rs")));
    }
}
