//! Checks that the functions, tests and files named in `docs/design/safety.md` exist.

use std::fs;
use std::path::{Path, PathBuf};

const PAGE: &str = include_str!("../../docs/design/safety.md");

fn in_repository(path: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("..").join(path)
}

/// Returns the rows of the first table after a heading, without its header.
fn rows(heading: &str) -> Vec<&'static str> {
    let rows: Vec<&str> = PAGE
        .lines()
        .skip_while(|line| *line != heading)
        .skip_while(|line| !line.starts_with("|---"))
        .skip(1)
        .take_while(|line| line.starts_with('|'))
        .collect();
    assert!(!rows.is_empty(), "no table under {heading}");
    rows
}

fn code_spans(row: &str) -> Vec<&str> {
    row.split('`').skip(1).step_by(2).collect()
}

/// Returns the text of a file, or of all files below a directory, without whitespace.
fn source(path: &Path) -> String {
    if let Ok(entries) = fs::read_dir(path) {
        return entries
            .map(|entry| source(&entry.expect("a readable directory").path()))
            .collect();
    }
    let bytes = fs::read(path).unwrap_or_else(|error| panic!("{}: {error}", path.display()));
    String::from_utf8_lossy(&bytes).split_whitespace().collect()
}

#[test]
fn invariants_name_existing_code() {
    let library = source(&in_repository("libqdevice/src"));
    for row in rows("## Invariants") {
        let [.., function, test] = code_spans(row)[..] else {
            panic!("no function and test in {row}");
        };
        let (_, link) = row.split_once("](../../").unwrap();
        let (path, _) = link.split_once(')').unwrap();
        let file = source(&in_repository(path));
        let (owner, name) = function.split_once("::").unwrap_or(("", function));
        assert!(
            file.contains(owner) && file.contains(&format!("fn{name}(")),
            "{function} is not in {path}"
        );
        let is_patch = in_repository("tests/sim/take-back").join(test).is_file();
        assert!(
            is_patch || library.contains(&format!("#[test]fn{test}(")),
            "there is no test or patch {test}"
        );
    }
}

#[test]
fn trusted_files_exist() {
    for path in rows("## Trusted code").into_iter().flat_map(code_spans) {
        let is_in_library = in_repository("libqdevice/src").join(path).exists();
        assert!(is_in_library || in_repository(path).exists(), "{path}");
    }
}
