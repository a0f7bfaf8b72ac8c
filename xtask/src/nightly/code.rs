//! Decides whether two states of the repository are the same code for a part.
//!
//! The code is every file that git does not ignore, except those that the part does not read. If git fails, as for a
//! commit that no longer exists, the code counts as different.

use super::parts::Part;
use crate::run::output;
use std::path::Path;

/// Documents that never invalidate a record, as patterns of git.
///
/// Some parts look up the latest release in the changelog, but a new release also adds to `tests/released/reports`.
const UNREAD: [&str; 3] = [":!CHANGELOG.md", ":!ARCHITECTURE.md", ":!CONTRIBUTING.md"];

/// All documents.
const DOCUMENTS: [&str; 2] = [":!*.md", ":!docs"];

/// Groups of parts that read no document. The others run commands of the guides, or compare the manual with the programs.
pub(super) const WITHOUT_DOCUMENTS: [&str; 9] = [
    "sim",
    "model",
    "server-guard",
    "differential",
    "planner",
    "advice",
    "many-clients",
    "certutil",
    "advisories",
];

/// The programs, their packages, and the tests that start them.
const PROGRAMS: [&str; 12] = [
    ":!qnetd",
    ":!qdevice",
    ":!qnetd-tool",
    ":!qdevice-tool",
    ":!tool-common",
    ":!net-certutil",
    ":!debian",
    ":!rpm",
    ":!tests/real-cluster",
    ":!tests/released",
    ":!tests/e2e",
    ":!xtask",
];

/// Groups of parts that build only the library and tests of it.
pub(super) const WITHOUT_PROGRAMS: [&str; 4] = ["sim", "model", "server-guard", "mutants"];

/// Returns the last commit.
pub(super) fn head(root: &Path) -> Result<String, String> {
    output(root, "git", &["rev-parse", "HEAD"])
}

/// Returns whether the last commit has the code of `commit`.
pub(super) fn is_head(root: &Path, part: &Part<'_>, commit: &str) -> bool {
    lists_nothing(root, part, &["diff", "--name-only", commit, "HEAD"])
}

/// Returns whether the working tree has the code of `commit`.
pub(super) fn is_checked_out(root: &Path, part: &Part<'_>, commit: &str) -> bool {
    lists_nothing(root, part, &["diff", "--name-only", commit])
        && lists_nothing(root, part, &["ls-files", "--others", "--exclude-standard"])
}

/// Returns whether a command of git lists no file of the code.
fn lists_nothing(root: &Path, part: &Part<'_>, command: &[&str]) -> bool {
    let is_among = |groups: &[&str]| groups.iter().any(|name| part.is_named(name));
    let mut words = [command, &["--", "."], &UNREAD].concat();
    if is_among(&WITHOUT_DOCUMENTS) {
        words.extend(DOCUMENTS);
    }
    if is_among(&WITHOUT_PROGRAMS) {
        words.extend(PROGRAMS);
    }
    if !part.is_named("packages") {
        words.push(":!tests/packages");
    }
    output(root, "git", &words).is_ok_and(|files| files.is_empty())
}
