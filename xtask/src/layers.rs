//! Checks which modules of libqdevice use each other. Cargo enforces the layers of the crates.

use crate::files;
use crate::run::{Outcome, fail_if_any};
use crate::source::{Source, module_of};
use std::path::Path;

const FOLDER: &str = "libqdevice/src";

/// Each module and the modules it may use, also in its tests.
const LAYERS: [(&str, &[&str]); 7] = [
    ("base", &[]),
    ("wire", &["base"]),
    ("vote", &["base"]),
    ("settings", &["base"]),
    ("report", &["base", "vote"]),
    ("server", &["base", "wire", "vote", "settings", "report"]),
    ("client", &["base", "wire", "vote", "settings", "report"]),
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
                "{shown}: {layer} is in no layer. Fix: add it to xtask/src/layers.rs and libqdevice/src/lib.rs"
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
    path.split("::").nth(1)
}
