//! Checks that only `[workspace.package]` of the top `Cargo.toml` contains the version, beside
//! `debian/changelog`.

use crate::run::Outcome;
use std::fs;
use std::path::Path;

/// Returns the version of the workspace.
pub(crate) fn version(root: &Path) -> Result<String, String> {
    let manifest = read(&root.join("Cargo.toml"))?;
    field(&manifest, "[workspace.package]", "version")
        .ok_or_else(|| "Cargo.toml: [workspace.package] has no version".to_owned())
}

/// Converts a version for Debian and rpm: `1.0-rc1` becomes `1.0~rc1`, which sorts before `1.0`.
pub(crate) fn package_version(version: &str) -> String {
    version.replacen('-', "~", 1)
}

/// Fails if another file contains the version, or if `debian/changelog` has another one.
pub(crate) fn check(root: &Path) -> Outcome {
    let version = version(root)?;
    let mut wrong = Vec::new();
    let manifest = read(&root.join("Cargo.toml"))?;
    for member in members(&manifest) {
        let name = format!("{member}/Cargo.toml");
        if field(&read(&root.join(&name))?, "[package]", "version").is_some() {
            wrong.push(format!("{name}: write version.workspace = true"));
        }
    }
    // dpkg-buildpackage reads this file before it runs anything of ours.
    let changelog = root.join("debian/changelog");
    let head = format!("corosync-qdevice ({}-1) ", package_version(&version));
    if !read(&changelog)?.starts_with(&head) {
        wrong.push(format!("debian/changelog: begin with \"{head}\""));
    }
    for folder in ["debian", "dist", "rpm"] {
        for entry in fs::read_dir(root.join(folder)).into_iter().flatten() {
            let path = entry.map_err(|e| format!("{folder}: {e}"))?.path();
            // Maintainer scripts name the first version that removes files of the C packages.
            let is_maintscript = path.extension().is_some_and(|end| end == "maintscript");
            let is_built = path.ends_with("debian/files");
            if is_maintscript || is_built || path == changelog || path.is_dir() {
                continue;
            }
            let content = fs::read(&path).map_err(|e| format!("{}: {e}", path.display()))?;
            if String::from_utf8_lossy(&content).contains(&package_version(&version)) {
                let place = path.strip_prefix(root).unwrap_or(&path).display();
                wrong.push(format!(
                    "{place}: remove the version; `cargo xtask dist` inserts it"
                ));
            }
        }
    }
    if wrong.is_empty() {
        Ok(())
    } else {
        Err(wrong.join("\n"))
    }
}

/// Returns the value of `key = "value"` in a section of a manifest.
pub(crate) fn field(manifest: &str, section: &str, key: &str) -> Option<String> {
    manifest
        .lines()
        .skip_while(|line| line.trim() != section)
        .skip(1)
        .take_while(|line| !line.starts_with('['))
        .find_map(|line| {
            let (name, value) = line.split_once('=')?;
            let quoted = value.trim().strip_prefix('"')?.strip_suffix('"')?;
            (name.trim() == key).then(|| quoted.to_owned())
        })
}

fn members(manifest: &str) -> Vec<String> {
    manifest
        .lines()
        .skip_while(|line| !line.starts_with("members"))
        .skip(1)
        .take_while(|line| !line.starts_with(']'))
        .map(|line| line.trim().trim_matches(['"', ',']).to_owned())
        .collect()
}

fn read(path: &Path) -> Result<String, String> {
    fs::read_to_string(path).map_err(|error| format!("{}: {error}", path.display()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn field_is_searched_in_its_section_only() {
        let manifest = "[a]\nversion = \"1\"\n[b]\nname = \"x\"\nversion = \"2\"\n";
        assert_eq!(field(manifest, "[b]", "version").as_deref(), Some("2"));
        assert_eq!(field(manifest, "[a]", "name"), None);
        let inherited = "[package]\nversion.workspace = true\n";
        assert_eq!(field(inherited, "[package]", "version"), None);
    }

    #[test]
    fn pre_release_sorts_before_release() {
        assert_eq!(package_version("4.0.0-alpha.1"), "4.0.0~alpha.1");
        assert_eq!(package_version("4.0.0"), "4.0.0");
    }
}
