//! One test for each trial in `tests/packages`, named `STAGE::SCRIPT::TRIAL`.

use crate::test::{Stage, Test, root};
use anyhow::Result;
use std::fs;

pub(crate) fn all() -> Result<Vec<Test>> {
    let mut tests = vec![
        Test::new(
            Stage::Ci,
            "harmless",
            r#"exec tests/packages/harmless.sh "$BUILT""#,
        ),
        // Its trials form one test, because each uses the machines and packages of the previous
        // ones.
        Test::new(
            Stage::Clone,
            "build-and-install",
            "exec tests/packages/clone.sh",
        ),
    ];
    for entry in fs::read_dir(root().join("tests/packages"))? {
        let entry = entry?;
        let file = entry.file_name().to_string_lossy().into_owned();
        let Some(script) = file.strip_suffix(".sh") else {
            continue;
        };
        let (stage, group, argument) = match script {
            "clone" => continue,
            "quick" => (Stage::Ci, "installed", r#""$BUILT""#),
            "cluster_tools" | "crmsh" | "guides" | "questions" => (Stage::Guides, script, ""),
            "archive" | "compose" | "container" => (Stage::Containers, script, ""),
            // sid changes daily, so it must not block a release.
            "sid" | "sid_tools" => (Stage::Search, script, ""),
            _ => (Stage::Packages, script, ""),
        };
        for trial in names_in(&fs::read_to_string(entry.path())?) {
            let command = format!("exec env TRIALS={trial} tests/packages/{file} {argument}");
            tests.push(Test::new(stage, &format!("{group}::{trial}"), &command));
        }
    }
    Ok(tests)
}

/// Returns the arguments of `run_trials` in a script.
fn names_in(script: &str) -> Vec<String> {
    script
        .replace("\\\n", " ")
        .lines()
        .filter(|line| !line.trim_start().starts_with('#'))
        .filter_map(|line| line.split_once("run_trials "))
        .flat_map(|(_, names)| names.split_whitespace().map(String::from))
        .collect()
}
