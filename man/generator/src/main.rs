//! `cargo xtask man`: writes manual pages and completions to the repository.

use anyhow::{Context as _, Result};
use std::fs;
use std::path::Path;

fn main() -> Result<()> {
    let top = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..");
    let files = manuals::files()?;
    for file in &files {
        let path = top.join(&file.path);
        if let Some(folder) = path.parent() {
            fs::create_dir_all(folder).with_context(|| folder.display().to_string())?;
        }
        fs::write(&path, &file.text).with_context(|| path.display().to_string())?;
    }
    println!(
        "{} files written to man/, completions/ and docs/",
        files.len()
    );
    Ok(())
}
