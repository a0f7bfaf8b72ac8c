//! Checks that the packages install exactly the files listed in `dist/contents`.
//!
//! Nothing is compiled: empty files replace the programs.

use crate::run::{Outcome, status_of};
use std::collections::BTreeSet;
use std::fs;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::process::Command;

/// List of the files that the packages must install. The package tests also read it.
const LIST: &str = "dist/contents";

/// Fails with one line per difference from the list.
pub(crate) fn check(root: &Path) -> Outcome {
    let folder = root.join("target/contents");
    match fs::remove_dir_all(&folder) {
        Err(error) if error.kind() != std::io::ErrorKind::NotFound => {
            return Err(format!("{}: {error}", folder.display()));
        }
        Ok(()) | Err(_) => {}
    }
    let list = read(&root.join(LIST))?;
    let listed: BTreeSet<String> = lines(&list).map(str::to_owned).collect();
    create_placeholders(&folder.join("build"), &listed)?;
    let mut installed = BTreeSet::new();
    for part in ["qnetd", "qdevice"] {
        let place = folder.join(part);
        let mut install = Command::new(root.join("dist/install"));
        install.arg(part).arg(&place).arg(folder.join("build"));
        status_of(install, &format!("dist/install {part}"))?;
        walk(part, &place, &place, &mut installed)?;
    }
    let mut wrong = differences(&listed, &installed);
    wrong.extend(missing(root)?);
    if wrong.is_empty() {
        Ok(())
    } else {
        Err(wrong.join("\n"))
    }
}

fn differences(listed: &BTreeSet<String>, installed: &BTreeSet<String>) -> Vec<String> {
    let gone = listed
        .difference(installed)
        .map(|line| format!("{LIST}: {line}: dist/install does not install it"));
    let new = installed
        .difference(listed)
        .map(|line| format!("dist/install: {line}: installed but not listed; add it to {LIST}"));
    gone.chain(new).collect()
}

/// Creates empty files in place of the build results.
fn create_placeholders(target: &Path, listed: &BTreeSet<String>) -> Outcome {
    let release = target.join("release");
    fs::create_dir_all(&release).map_err(|e| format!("{}: {e}", release.display()))?;
    let mail_hook = "/usr/bin/corosync-mail-hook".to_owned();
    // The packages install that program under two other names.
    for line in listed.iter().chain([&mail_hook]) {
        let name = line
            .rsplit_once('/')
            .map_or(line.as_str(), |(_, name)| name);
        let file = if line.contains("bin/") {
            release.join(name)
        } else if line.contains("/pkgconfig/") {
            target.join(name)
        } else {
            continue;
        };
        fs::write(&file, "").map_err(|e| format!("{}: {e}", file.display()))?;
    }
    Ok(())
}

/// Adds a line `PART MODE PATH` to `found` for each file and each configuration directory.
fn walk(part: &str, top: &Path, folder: &Path, found: &mut BTreeSet<String>) -> Outcome {
    let with_path = |e: std::io::Error| format!("{}: {e}", folder.display());
    for entry in fs::read_dir(folder).map_err(with_path)? {
        let path = entry.map_err(with_path)?.path();
        let metadata = fs::symlink_metadata(&path).map_err(with_path)?;
        let shown = Path::new("/").join(path.strip_prefix(top).unwrap_or(&path));
        let mode = metadata.mode() & 0o7777;
        if !metadata.is_dir() {
            found.insert(format!("{part} {mode:o} {}", shown.display()));
            continue;
        }
        if shown.starts_with("/etc/corosync") && shown.components().count() > 3 {
            found.insert(format!("{part} {mode:o} {}/", shown.display()));
        }
        walk(part, top, &path, found)?;
    }
    Ok(())
}

/// Lists files that the rpm spec file names, but that do not exist.
fn missing(root: &Path) -> Result<Vec<String>, String> {
    let mut named: Vec<(PathBuf, String)> = Vec::new();
    let spec = root.join("rpm/corosync-qdevice.spec.in");
    for line in read(&spec)?.lines() {
        if let Some(files) = line
            .strip_prefix("%doc ")
            .or_else(|| line.strip_prefix("%license "))
        {
            named.extend(files.split(' ').map(|file| (spec.clone(), file.to_owned())));
        }
    }
    // Only the tarball has this file.
    named.retain(|(_, file)| file != "THIRD-PARTY.md" && !root.join(file).exists());
    Ok(named
        .into_iter()
        .map(|(by, file)| format!("{}: {file} does not exist", by.display()))
        .collect())
}

fn lines(text: &str) -> impl Iterator<Item = &str> {
    text.lines()
        .filter(|line| !line.is_empty() && !line.starts_with('#'))
}

fn read(path: &Path) -> Result<String, String> {
    fs::read_to_string(path).map_err(|error| format!("{}: {error}", path.display()))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn set(lines: &[&str]) -> BTreeSet<String> {
        lines.iter().map(|line| (*line).to_owned()).collect()
    }

    #[test]
    fn reports_uninstalled_and_unlisted_files() {
        let found = differences(
            &set(&["a 644 /x", "a 644 /y"]),
            &set(&["a 644 /y", "a 644 /z"]),
        );
        assert_eq!(found.len(), 2);
        assert!(
            found[0].contains("/x: dist/install does not") && found[1].contains("/z: installed")
        );
    }
}
