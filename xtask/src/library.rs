//! `cargo xtask library`: compares the public items of `libqdevice` with a release, by
//! cargo-semver-checks.

use crate::run::{Outcome, output};
use crate::setup;
use std::path::Path;
use std::process::{Command, Stdio};

/// Sources in which every break counts: `base`, `wire`, and the types through which a driver uses
/// the machines.
const STABLE: [&str; 9] = [
    "src/base/",
    "src/wire/",
    "src/server/mod.rs",
    "src/server/config.rs",
    "src/server/event.rs",
    "src/client/event.rs",
    "src/client/local/running_votes.rs",
    "src/client/node/",
    "src/client/released_api.rs",
];

/// Lints that count in all sources, because an item has lost its path.
const LOST_PATH: [&str; 7] = [
    "enum_missing",
    "function_missing",
    "module_missing",
    "pub_module_level_const_missing",
    "pub_static_missing",
    "struct_missing",
    "trait_missing",
];

/// One place at which a lint has failed.
#[derive(Debug, PartialEq, Eq)]
struct Break {
    lint: String,
    place: String,
}

/// Fails if the library has a forbidden break since a release, by default the latest one.
pub(crate) fn check(root: &Path, release: Option<&str>) -> Outcome {
    setup::install_tool(root, "semver-checks")?;
    let latest = latest_release(root)?;
    let release = release.unwrap_or(&latest);
    let mut command = Command::new(env!("CARGO"));
    command
        .current_dir(root)
        .args(["semver-checks", "--color=never", "--package=libqdevice"])
        // The tool allows every break between two release candidates.
        .args(["--all-features", "--release-type=minor"])
        .args(["--baseline-rev", release]);
    let result = command
        .stderr(Stdio::inherit())
        .output()
        .map_err(|error| format!("cargo semver-checks: cannot start: {error}"))?;
    let report = String::from_utf8_lossy(&result.stdout);
    print!("{report}");
    let breaks = parse(report.lines());
    if breaks.is_empty() && result.status.success() {
        return Ok(());
    }
    if breaks.is_empty() {
        // A failure without a listed break means that the comparison has not run.
        return Err(format!("cargo semver-checks: {}", result.status));
    }
    let forbidden: Vec<String> = breaks
        .iter()
        .filter(|one| one.is_forbidden())
        .map(|one| format!("  {}: {}", one.lint, one.place))
        .collect();
    if forbidden.is_empty() {
        println!("These changes since {release} are allowed: they concern only our own programs.");
        return Ok(());
    }
    Err(format!(
        "libqdevice breaks programs that were written for {release}:\n{}\nFix: keep these items as they were; \
         CONTRIBUTING.md has the rule",
        forbidden.join("\n")
    ))
}

fn latest_release(root: &Path) -> Result<String, String> {
    output(root, "sh", &["tests/released/latest.sh"])
}

/// Reads the output of the tool. The places of a lint are the indented lines after "Failed in:".
fn parse<'a>(lines: impl Iterator<Item = &'a str>) -> Vec<Break> {
    let mut breaks = Vec::new();
    let (mut lint, mut is_in_list) = (None, false);
    for line in lines {
        if let Some(heading) = line.strip_prefix("--- ") {
            let failure = heading.strip_prefix("failure ");
            lint = failure.and_then(|rest| rest.split(':').next());
        }
        match (lint, line.strip_prefix("  ")) {
            (Some(lint), Some(place)) if is_in_list && !place.starts_with(' ') => {
                breaks.push(Break {
                    lint: lint.to_owned(),
                    place: place.to_owned(),
                });
            }
            _ => is_in_list = line == "Failed in:",
        }
    }
    breaks
}

impl Break {
    /// A place without a source file, such as a feature, may concern any part.
    fn is_forbidden(&self) -> bool {
        LOST_PATH.contains(&self.lint.as_str())
            || !self.place.contains(".rs:")
            || STABLE.iter().any(|part| self.place.contains(part))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const OUTPUT: &str = "\
--- failure constructible_struct_adds_field: externally-constructible struct adds field ---

Description:
A pub struct constructible with a struct literal has a new pub field.
        ref: https://example.org

Failed in:
  field NodeListReply.wait in /x/libqdevice/src/wire/message.rs:150
  field Verdict.cause in /x/libqdevice/src/report/checks.rs:20

--- failure struct_missing: pub struct removed or renamed ---

Failed in:
  struct libqdevice::report::Old, previously in file /y/libqdevice/src/report/old.rs:7

--- failure feature_missing: package feature removed or renamed ---

Failed in:
  feature tls in the package's Cargo.toml

--- warning struct_must_use_added: struct #[must_use] added ---

Failed in:
  struct Time in /x/libqdevice/src/base/time.rs:9

     Summary semver requires new major version: 3 major and 0 minor checks failed
";

    #[test]
    fn only_inner_parts_may_change() {
        let breaks = parse(OUTPUT.lines());
        let forbidden: Vec<bool> = breaks.iter().map(Break::is_forbidden).collect();
        assert_eq!(forbidden, [true, false, true, true], "{breaks:?}");
    }

    #[test]
    fn stable_sources_exist() {
        let library = crate::workspace_root().join("libqdevice");
        for part in STABLE {
            assert!(library.join(part).exists(), "{part}");
        }
    }

    #[test]
    fn latest_release_has_its_reports() {
        let root = crate::workspace_root();
        let release = latest_release(&root).unwrap();
        let reports = root.join("tests/released/reports").join(&release);
        assert!(reports.exists(), "{release}");
    }
}
