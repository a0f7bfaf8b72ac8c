//! Decides whether two states of the repository are the same code for a part.
//!
//! The code is every file that git does not ignore, except those that the part does not read. If git fails, as for a
//! commit that no longer exists, the code counts as different.

use super::parts::{self, Part};
use crate::run::output;
use std::path::Path;

/// Files that never invalidate a record, as patterns of git.
///
/// Some parts look up the latest release in the changelog, but a new release also adds to `tests/released/reports`.
/// A record has the command of its part, so the table and the code that reads it do not count either.
const UNREAD: [&str; 13] = [
    ":!CHANGELOG.md",
    ":!ARCHITECTURE.md",
    ":!CONTRIBUTING.md",
    ":!docs/design/release.md",
    ":!docs/design/simulator.md",
    ":!.github",
    ":!tests/README.md",
    ":!xtask/src/nightly/code.rs",
    ":!xtask/src/nightly/lanes.rs",
    ":!xtask/src/nightly/mod.rs",
    ":!xtask/src/nightly/parts.rs",
    ":!xtask/src/nightly/records.rs",
    ":!xtask/src/nightly/tests.rs",
];

/// Test code, and the only parts of the release check that use it.
pub(super) const USERS: [(&str, &[&str]); 15] = [
    (":!bench", &["many-clients"]),
    (":!fuzz", &["findings"]),
    (":!libqdevice/*/tests/*.rs", &["sim-take-back"]),
    (":!qdevice-tool/*/tests/*.rs", &["findings"]),
    (":!tests/data/cures.txt", &["cluster-long", "cluster-mixed"]),
    (":!tests/differential", &["differential"]),
    (":!tests/e2e", &["dbus", "releases"]),
    (":!tests/model", &["model", "sim-take-back"]),
    (":!tests/mutants", &[]),
    (":!tests/packages", &["packages"]),
    (":!tests/packages/delivery.sh", &["packages-mail"]),
    (":!tests/real-cluster/*.rs", &["cluster", "compare"]),
    (":!tests/released/*.rs", &["releases"]),
    (":!tests/sim/take-back", &["sim-take-back"]),
    (
        ":!tests/sim",
        &["sim", "model", "findings", "cluster", "differential"],
    ),
];

/// All documents.
const DOCUMENTS: [&str; 2] = [":!*.md", ":!docs"];

/// Groups of parts that read no document. The others run commands of the guides, or compare the manual with the programs.
pub(super) const WITHOUT_DOCUMENTS: [&str; 6] = [
    "sim",
    "model",
    "differential",
    "compare",
    "many-clients",
    "advisories",
];

/// The programs, their packages, and the tests that start them.
const PROGRAMS: [&str; 11] = [
    ":!qnetd",
    ":!qdevice",
    ":!qnetd-tool",
    ":!qdevice-tool",
    ":!tool-common",
    ":!net-certutil",
    ":!debian",
    ":!rpm",
    ":!dist",
    ":!tests/released",
    ":!xtask",
];

/// Groups of parts that build only the library and tests of it.
pub(super) const WITHOUT_PROGRAMS: [&str; 2] = ["sim", "model"];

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
    for (pattern, users) in USERS {
        if !part.is_search() && !is_among(users) {
            words.push(pattern);
        }
    }
    output(root, "git", &words)
        .is_ok_and(|files| files.lines().all(|file| is_other_trial(root, part, file)))
}

/// Returns whether a file is the script of another trial of the packages. These scripts never use each other.
fn is_other_trial(root: &Path, part: &Part<'_>, file: &str) -> bool {
    let runs_it = |part: &Part<'_>| part.command.ends_with(file);
    let has_its_row = |table: String| parts::parse(&table).is_ok_and(|all| all.iter().any(runs_it));
    file.starts_with("tests/packages/")
        && !part.command.contains(file)
        && parts::read_table(root).is_ok_and(has_its_row)
}
