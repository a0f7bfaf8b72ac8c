//! Checks all sh and bash scripts of the repository.

use crate::files;
use crate::run::{Outcome, fail_if_any};
use std::path::{Path, PathBuf};
use std::process::Command;

struct Script {
    /// Path relative to the workspace.
    path: PathBuf,
    shell: &'static str,
}

/// Fails for each script that its shell cannot parse.
pub(crate) fn check_syntax(root: &Path) -> Outcome {
    let mut wrong = Vec::new();
    for script in scripts(root)? {
        let mut shell = Command::new(script.shell);
        shell.arg("-n");
        wrong.extend(complaint(root, shell, &script));
    }
    fail_if_any(&wrong)
}

/// Fails for each finding of shellcheck.
pub(crate) fn lint(root: &Path) -> Outcome {
    let mut wrong = Vec::new();
    for script in scripts(root)? {
        let mut shellcheck = Command::new("shellcheck");
        shellcheck.args(["--norc", "--format=gcc", "--shell", script.shell]);
        shellcheck.args(["--external-sources", "--source-path=SCRIPTDIR"]);
        if script.path.starts_with("completions") {
            // clap_complete writes `COMPREPLY=( $(compgen …) )`.
            shellcheck.arg("--exclude=SC2207");
        } else if has_extension(&script.path, "sysconfig") {
            // These files only set variables, for the script that sources them.
            shellcheck.arg("--exclude=SC2034");
        }
        wrong.extend(complaint(root, shellcheck, &script));
    }
    fail_if_any(&wrong)
}

/// Runs a checker on a script. Returns its output if it fails.
fn complaint(root: &Path, mut checker: Command, script: &Script) -> Option<String> {
    let program = checker.get_program().to_string_lossy().into_owned();
    match checker.current_dir(root).arg(&script.path).output() {
        Ok(output) if output.status.success() => None,
        Ok(output) => {
            let text = [output.stdout, output.stderr].concat();
            let text = String::from_utf8_lossy(&text);
            let path = script.path.display();
            Some(format!("{program} rejects {path}:\n{}", text.trim_end()))
        }
        Err(error) => Some(format!("{program}: cannot start: {error}")),
    }
}

fn scripts(root: &Path) -> Result<Vec<Script>, String> {
    let mut found = Vec::new();
    for path in files::below(root)? {
        if let Some(shell) = shell_of(&path, &files::read(&root.join(&path))?) {
            found.push(Script { path, shell });
        }
    }
    Ok(found)
}

/// Returns the shell that runs or sources a file. `None` if it is not a script for sh or bash.
///
/// The first line names the shell, after `#!` or `# shellcheck shell=`. Otherwise the path decides.
pub(crate) fn shell_of(path: &Path, text: &str) -> Option<&'static str> {
    let first = text.lines().next().unwrap_or_default();
    let named = first
        .strip_prefix("#!")
        .or_else(|| first.strip_prefix("# shellcheck shell="));
    if let Some(named) = named {
        return named.split(['/', ' ']).find_map(|word| match word {
            "sh" | "dash" => Some("sh"),
            "bash" => Some("bash"),
            _ => None,
        });
    }
    let is_sh = has_extension(path, "sh");
    if has_extension(path, "bash")
        || path.starts_with("completions/bash")
        || (is_sh && path.starts_with("tests/packages"))
    {
        Some("bash")
    } else if is_sh || has_extension(path, "sysconfig") {
        Some("sh")
    } else {
        None
    }
}

fn has_extension(path: &Path, extension: &str) -> bool {
    path.extension().is_some_and(|end| end == extension)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn package_trial_fails_with_any_step() {
        let folder = tempfile::tempdir().unwrap();
        let work = folder.path().display();
        for (trial, passes) in [
            ("check it steps true", true),
            ("check it steps false", false),
            ("steps false", false),
        ] {
            let script = format!(
                "WORK='{work}'; . ../tests/packages/lib/common.sh; steps() (set -e; $1; true); trial() {{ {trial}; }}; TRIALS=trial run_trials"
            );
            assert_eq!(
                crate::machine::succeeds("bash", &["-c", &script]),
                passes,
                "{trial}"
            );
        }
    }

    #[test]
    fn first_line_or_path_names_the_shell() {
        for (path, text, shell) in [
            ("a", "#!/bin/sh -e", Some("sh")),
            ("a.sh", "#!/usr/bin/env bash", Some("bash")),
            ("a", "# shellcheck shell=bash", Some("bash")),
            ("a.sh", "# Sourced.", Some("sh")),
            ("tests/packages/a.sh", "", Some("bash")),
            ("completions/bash/a", "", Some("bash")),
            ("a", "#!/usr/bin/make -f", None),
            ("a.rs", "#![no_main]", None),
        ] {
            assert_eq!(shell_of(Path::new(path), text), shell, "{path}: {text}");
        }
    }
}
