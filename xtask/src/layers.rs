//! Checks which modules of libqdevice use each other. ARCHITECTURE.md has the diagram.

use crate::run::Outcome;
use crate::sizes::rust_files;
use std::path::Path;

/// Each module and the modules it may use through `crate::`.
const LAYERS: [(&str, &[&str]); 15] = [
    ("base", &[]),
    ("wire", &["base"]),
    ("vote", &["base"]),
    ("settings", &["base"]),
    ("corosync_conf", &["base"]),
    ("ipc", &["base"]),
    ("report", &["corosync_conf", "base", "vote"]),
    ("forecast", &["base", "vote", "report"]),
    ("server", &["base", "wire", "vote", "settings", "report"]),
    (
        "client",
        &[
            "base",
            "wire",
            "vote",
            "settings",
            "corosync_conf",
            "report",
        ],
    ),
    (
        "events",
        &["base", "wire", "vote", "report", "server", "client"],
    ),
    ("certs", &["base"]),
    (
        "io",
        &["base", "wire", "report", "ipc", "settings", "corosync_conf"],
    ),
    ("tls", &["base", "wire", "events", "report", "io", "certs"]),
    (
        "notify",
        &["base", "events", "report", "ipc", "settings", "io"],
    ),
];

/// Fails if a module uses another module that `LAYERS` does not allow. The error lists each use.
pub(crate) fn check(root: &Path) -> Outcome {
    let mut wrong = Vec::new();
    let source = root.join("libqdevice/src");
    for (module, allowed) in LAYERS {
        for file in rust_files(&source.join(module))? {
            let text =
                std::fs::read_to_string(&file).map_err(|e| format!("{}: {e}", file.display()))?;
            for (number, named) in named_modules(&text) {
                if named != module && !allowed.contains(&named) {
                    let shown = file.strip_prefix(root).unwrap_or(&file).display();
                    wrong.push(format!("{shown}:{number}: {module} must not use {named}"));
                }
            }
        }
    }
    if wrong.is_empty() {
        Ok(())
    } else {
        Err(wrong.join("\n"))
    }
}

/// Finds every `crate::NAME` outside comments, with its line number.
fn named_modules(text: &str) -> Vec<(usize, &str)> {
    let mut found = Vec::new();
    for (number, line) in text.lines().enumerate() {
        let code = line.split_once("//").map_or(line, |(code, _)| code);
        for (at, prefix) in code.match_indices("crate::") {
            let rest = &code[at + prefix.len()..];
            let end = rest
                .find(|c: char| !c.is_alphanumeric() && c != '_')
                .unwrap_or(rest.len());
            if !rest[..end].is_empty() && !rest[end..].starts_with('!') {
                found.push((number + 1, &rest[..end]));
            }
        }
    }
    found
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn finds_modules_outside_comments_and_macros() {
        let text = "use crate::wire::Message;\n// crate::io\nfn f(t: crate::base::Time) { crate::settings!{} }";
        assert_eq!(named_modules(text), [(1, "wire"), (3, "base")]);
    }
}
