//! Checks which modules of libqdevice use each other. ARCHITECTURE.md has the diagram.

use crate::files;
use crate::run::{Outcome, fail_if_any};
use crate::source::{Source, module_of};
use std::path::Path;

const FOLDER: &str = "libqdevice/src";

/// Each module and the modules it may use, also in its tests.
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
    let folder = root.join(FOLDER);
    for file in files::rust_below(&folder)? {
        let module = module_of("libqdevice", &file);
        let Some(layer) = layer_of(&module) else {
            continue;
        };
        let shown = format!("{FOLDER}/{}", file.display());
        let Some((_, allowed)) = LAYERS.iter().find(|(name, _)| *name == layer) else {
            wrong.push(format!(
                "{shown}: {layer} is in no layer. Fix: add it to xtask/src/layers.rs and ARCHITECTURE.md"
            ));
            continue;
        };
        for used in Source::read(&folder.join(&file), &module)?.uses() {
            // `use crate::*` would hide which modules a file uses.
            let named = layer_of(&used.path).unwrap_or("the whole crate");
            if named != layer && !allowed.contains(&named) {
                let line = used.line;
                wrong.push(format!("{shown}:{line}: {layer} must not use {named}"));
            }
        }
    }
    fail_if_any(&wrong)
}

/// Returns `wire` for `libqdevice::wire::Message`. `None` for the crate itself.
fn layer_of(path: &str) -> Option<&str> {
    match path.split("::").nth(1)? {
        // `#[macro_export]` puts this macro at the top of the crate.
        "tell" => Some("io"),
        layer => Some(layer),
    }
}
