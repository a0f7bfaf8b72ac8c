//! Checks that generated files are up to date and that the pages are well-formed.

#![expect(clippy::unwrap_used, reason = "a test fails by panicking")]

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

fn top() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../..")
}

/// Returns the committed pages.
fn pages() -> Vec<PathBuf> {
    files_in("man")
}

fn files_in(dir: &str) -> Vec<PathBuf> {
    fs::read_dir(top().join(dir))
        .unwrap()
        .map(|entry| entry.unwrap().path())
        .filter(|path| path.is_file())
        .collect()
}

/// Returns the warnings of a program about a page; `None` if it is not installed.
fn warnings(program: &str, args: &[&str], page: &Path) -> Option<String> {
    let mut command = Command::new(program);
    let output = command.args(args).arg(page).env("MANWIDTH", "80").output();
    let Ok(output) = output else {
        bed::skip::because(format!("{program} is not installed"));
        return None;
    };
    let text = |bytes| String::from_utf8(bytes).unwrap();
    let stdout = if program == "mandoc" {
        output.stdout
    } else {
        Vec::new()
    };
    Some(text(output.stderr) + &text(stdout))
}

#[test]
fn committed_files_are_up_to_date() {
    for file in manuals::files().unwrap() {
        let committed = fs::read_to_string(top().join(&file.path)).unwrap_or_default();
        let path = file.path.display();
        assert!(
            committed == file.text,
            "{path} is not up to date: cargo xtask man"
        );
    }
}

#[test]
fn no_obsolete_files_remain() {
    let known: BTreeSet<_> = manuals::files()
        .unwrap()
        .into_iter()
        .map(|file| file.path)
        .collect();
    for dir in [
        "man",
        "completions/bash",
        "completions/zsh",
        "completions/fish",
    ] {
        for file in files_in(dir) {
            let path = Path::new(dir).join(file.file_name().unwrap());
            assert!(
                known.contains(&path),
                "{} is not generated anymore",
                path.display()
            );
        }
    }
}

#[test]
fn man_and_mandoc_accept_all_pages() {
    for page in pages() {
        for (program, args) in [
            ("man", &["-P", "cat", "--warnings", "-l"][..]),
            ("mandoc", &["-T", "lint", "-W", "warning"]),
        ] {
            let warnings = warnings(program, args, &page);
            assert_eq!(
                warnings.unwrap_or_default(),
                "",
                "{program} {}",
                page.display()
            );
        }
    }
}

#[test]
fn references_name_existing_pages() {
    // Pages of other packages.
    let external = [
        "busctl (1)",
        "corosync.conf (5)",
        "votequorum_qdevice_poll (3)",
    ];
    let here: Vec<PathBuf> = pages();
    let names: Vec<_> = here
        .iter()
        .map(|page| page.file_name().unwrap().to_str().unwrap())
        .collect();
    for page in &here {
        let text = fs::read_to_string(page).unwrap();
        let see = text.split_once(".SH SEE ALSO").unwrap().1;
        let references = see.lines().filter_map(|line| line.strip_prefix(".BR "));
        assert_ne!(references.clone().count(), 0, "{}", page.display());
        for reference in references {
            let reference = reference.trim_end_matches(',');
            let (name, section) = reference.split_once(" (").unwrap();
            let file = format!("{name}.{}", section.trim_end_matches(')'));
            let exists = names.contains(&file.as_str()) || external.contains(&reference);
            assert!(exists, "{}: {reference}", page.display());
        }
    }
}
