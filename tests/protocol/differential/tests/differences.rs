//! Checks that `tests/differences.md` lists every known difference, and that the tests it names
//! exist.

use differential::judge::names;
use std::fs;
use std::path::Path;

/// Returns the cells of all table rows.
fn rows() -> Vec<Vec<String>> {
    let text = fs::read_to_string(root().join("tests/differences.md"))
        .expect("tests/differences.md is readable");
    text.lines()
        .filter(|line| line.starts_with("| ") && !line.starts_with("| No."))
        .map(|line| {
            line.trim_matches('|')
                .split('|')
                .map(|cell| cell.trim().to_owned())
                .collect()
        })
        .collect()
}

fn root() -> &'static Path {
    let here = Path::new(env!("CARGO_MANIFEST_DIR"));
    here.ancestors()
        .nth(3)
        .expect("three directories below the top")
}

#[test]
fn known_differences_are_documented() {
    let rows = rows();
    let is_documented = |name: &str| {
        rows.iter()
            .any(|cells| cells[0].split(", ").any(|no| no == name))
    };
    let missing: Vec<_> = names()
        .into_iter()
        .filter(|name| !is_documented(name))
        .collect();
    assert!(
        missing.is_empty(),
        "not in tests/differences.md: {missing:?}"
    );
}

#[test]
fn documented_tests_exist() {
    let with_test: Vec<_> = rows()
        .into_iter()
        .filter(|cells| cells.len() == 4)
        .collect();
    assert!(with_test.len() > 20, "the tables could not be parsed");
    for cells in with_test {
        let (file, test) = cells[3].split_once("`: ").expect("`file`: test");
        let path = root().join(file.trim_start_matches('`'));
        let source = fs::read_to_string(&path).unwrap_or_default();
        let marks = [
            format!("fn {test}("),
            format!("case {test}"),
            format!("\n{test}() {{"),
        ];
        assert!(
            marks.iter().any(|mark| source.contains(mark)),
            "{}: test '{test}' is missing in {}",
            cells[0],
            path.display()
        );
    }
}

#[test]
fn difference_numbers_are_unique() {
    let rows = rows();
    let mut numbers: Vec<&str> = rows.iter().flat_map(|cells| cells[0].split(", ")).collect();
    numbers.sort_unstable();
    let twice: Vec<_> = numbers
        .windows(2)
        .filter(|pair| pair[0] == pair[1])
        .collect();
    assert!(twice.is_empty(), "{twice:?}");
}
