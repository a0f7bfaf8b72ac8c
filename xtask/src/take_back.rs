//! Checks that the patches with known faults still fit the code. Only a nightly campaign applies
//! them.

use crate::run::{Outcome, status_of};
use std::fs;
use std::path::Path;
use std::process::Command;

const FOLDER: &str = "tests/sim/take-back";

/// Fails for each patch whose context has changed. With fuzz, it could put its fault into another
/// place.
pub(crate) fn check(root: &Path) -> Outcome {
    let mut outdated = Vec::new();
    for entry in fs::read_dir(root.join(FOLDER)).map_err(|e| format!("{FOLDER}: {e}"))? {
        let file = entry.map_err(|e| format!("{FOLDER}: {e}"))?.path();
        if file.extension().is_none_or(|end| end != "patch") {
            continue;
        }
        let mut patch = Command::new("patch");
        patch
            .current_dir(root)
            .args(["--dry-run", "--force", "--quiet", "--fuzz=0", "-p1", "-i"])
            .arg(&file);
        if status_of(patch, "patch").is_err() {
            outdated.push(format!(
                "{} does not apply. Fix: make its change by hand, and replace its hunks with those of git diff",
                file.display()
            ));
        }
    }
    if outdated.is_empty() {
        Ok(())
    } else {
        Err(outdated.join("\n"))
    }
}
