//! Limits the length of source files, tests not counted.

use crate::run::Outcome;
use std::path::{Path, PathBuf};

/// Maximum number of lines before `#[cfg(test)]`.
const LIMIT: usize = 500;

/// Fails if a file has more than `LIMIT` lines. The error lists each such file.
pub(crate) fn check(root: &Path) -> Outcome {
    let mut wrong = Vec::new();
    for folder in [
        "libqdevice",
        "qnetd",
        "qdevice",
        "qnetd-tool",
        "qdevice-tool",
        "tool-common",
        "net-certutil",
        "tests",
        "bench",
        "man",
        "xtask",
    ] {
        for file in rust_files(&root.join(folder))? {
            let shown = file.strip_prefix(root).unwrap_or(&file);
            if is_test(shown) {
                continue;
            }
            let text =
                std::fs::read_to_string(&file).map_err(|e| format!("{}: {e}", file.display()))?;
            let lines = text
                .lines()
                .take_while(|line| !line.starts_with("#[cfg(test)]"))
                .count();
            if lines > LIMIT {
                wrong.push(format!(
                    "{}: {lines} lines without its tests, the limit is {LIMIT}",
                    shown.display()
                ));
            }
        }
    }
    if wrong.is_empty() {
        Ok(())
    } else {
        Err(wrong.join("\n"))
    }
}

/// Returns whether a path relative to the workspace is in the `tests` directory of a package.
fn is_test(file: &Path) -> bool {
    file.components()
        .skip(1)
        .any(|part| part.as_os_str() == "tests")
}

/// Returns all `.rs` files below a directory, sorted; none if it does not exist.
pub(crate) fn rust_files(folder: &Path) -> Result<Vec<PathBuf>, String> {
    let mut files = Vec::new();
    let mut folders = vec![folder.to_path_buf()];
    while let Some(folder) = folders.pop() {
        if !folder.is_dir() || folder.ends_with("target") {
            continue;
        }
        let entries =
            std::fs::read_dir(&folder).map_err(|e| format!("{}: {e}", folder.display()))?;
        for entry in entries {
            let path = entry
                .map_err(|e| format!("{}: {e}", folder.display()))?
                .path();
            if path.is_dir() {
                folders.push(path);
            } else if path.extension().is_some_and(|extension| extension == "rs") {
                files.push(path);
            }
        }
    }
    files.sort();
    Ok(files)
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
