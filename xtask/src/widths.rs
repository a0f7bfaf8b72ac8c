//! Limits the width of comments and of Markdown paragraphs, which rustfmt does not wrap.

use crate::run::{Outcome, fail_if_any};
use crate::{files, scripts};
use std::path::Path;

const WIDTH: usize = 100;

/// Generated files, and the files of releases, which must never change.
const FOREIGN: [&str; 2] = ["completions", "tests/programs/released/files"];

/// Fails for each line of prose that is too wide although it could be broken.
pub(crate) fn check(root: &Path) -> Outcome {
    let mut wrong = Vec::new();
    for path in files::below(root)? {
        if FOREIGN.iter().any(|top| path.starts_with(top)) {
            continue;
        }
        let text = files::read(&root.join(&path))?;
        let Some(markers) = markers_of(&path, &text) else {
            continue;
        };
        let mut is_fenced = false;
        for (number, line) in (1..).zip(text.lines()) {
            let Some(prose) = prose_in(line, markers) else {
                continue;
            };
            is_fenced ^= prose.trim_start().starts_with("```");
            if !is_fenced && line.chars().count() > WIDTH && can_be_broken(prose) {
                let path = path.display();
                wrong.push(format!("{path}:{number}: wrap this at {WIDTH} columns"));
            }
        }
    }
    fail_if_any(&wrong)
}

/// Returns the beginnings of a comment in this file, or an empty list if all of it is prose.
fn markers_of(path: &Path, text: &str) -> Option<&'static [&'static str]> {
    match path.extension().and_then(|end| end.to_str()) {
        Some("md") => Some(&[]),
        Some("rs") => Some(&["/// ", "//! ", "// "]),
        // `doctor` refers to the lines of these files by number.
        Some("sysconfig") => None,
        Some(_) | None => scripts::shell_of(path, text).and(Some(&["# "][..])),
    }
}

fn prose_in<'a>(line: &'a str, markers: &[&str]) -> Option<&'a str> {
    if markers.is_empty() {
        return Some(line);
    }
    let line = line.trim_start();
    markers.iter().find_map(|marker| line.strip_prefix(marker))
}

/// Whether a line has a space outside its code spans and links, and is no table, heading, command
/// or directive.
fn can_be_broken(prose: &str) -> bool {
    let text = prose.trim_start();
    let is_aligned = text.contains("   ");
    let is_special = ["|", "#", "<", "shellcheck "]
        .iter()
        .any(|start| text.starts_with(start));
    if prose.starts_with("    ") || is_aligned || is_special {
        return false;
    }
    let (mut is_code, mut brackets) = (false, 0_usize);
    for character in text.strip_prefix("- ").unwrap_or(text).chars() {
        match character {
            '`' => is_code = !is_code,
            '[' if !is_code => brackets += 1,
            ']' if !is_code => brackets = brackets.saturating_sub(1),
            ' ' if !is_code && brackets == 0 => return true,
            _ => {}
        }
    }
    false
}
