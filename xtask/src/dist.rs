//! Creates the release tarball, which can be built offline.
//!
//! It contains the last commit and all crates that the build needs. The same commit always gives
//! the same bytes.

use crate::crates::{self, Crate};
use crate::files;
use crate::run::{Outcome, output, status_of};
use crate::version::{package_version, version};
use serde_json::Value;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

/// A finished tarball.
pub(crate) struct Tarball {
    pub(crate) path: PathBuf,
    /// Version in package notation.
    pub(crate) version: String,
    /// Crates that the programs contain.
    pub(crate) crates: Vec<Crate>,
}

/// Prints a note if the working tree differs from the last commit.
pub(crate) fn mention_uncommitted_changes(root: &Path) -> Result<(), String> {
    let changes = ["status", "--porcelain", "--untracked-files=no"];
    if !output(root, "git", &changes)?.is_empty() {
        println!("Note: this uses the last commit, without your uncommitted changes.");
    }
    Ok(())
}

/// Creates the tarball of the last commit in `target/dist`.
pub(crate) fn make(root: &Path) -> Result<Tarball, String> {
    let version = version(root)?;
    let name = format!("corosync-qdevice-{}", package_version(&version));
    let folder = root.join("target/dist");
    let tree = folder.join(&name);
    remove(&tree)?;
    fs::create_dir_all(&folder).map_err(|e| format!("{}: {e}", folder.display()))?;

    mention_uncommitted_changes(root)?;
    println!("\n== Copy the source and download its crates");
    let at = output(root, "git", &["log", "-1", "--format=%ct"])?;
    let date = output(root, "git", &["log", "-1", "--format=%cD"])?;
    shell(
        root,
        &format!("git archive --prefix={name}/ HEAD | tar -x -C target/dist"),
    )?;
    vendor(&tree)?;
    let crates = crates::in_programs(root, &tree.join("vendor"))?;
    shell(&tree, "dist/third-party texts >THIRD-PARTY.md")?;
    fill_in(&tree, &version, &date, &crates)?;

    println!("\n== Compress the source");
    let path = folder.join(format!("{name}.tar.xz"));
    shell(
        &folder,
        &format!(
            "tar --sort=name --mtime=@{at} --owner=0 --group=0 --numeric-owner \
             --mode=u+rwX,go+rX,go-w --format=gnu -c {name} | xz -2 -T1 > {name}.tar.xz"
        ),
    )?;
    Ok(Tarball {
        path,
        version: package_version(&version),
        crates,
    })
}

/// Copies the crates into the tree and configures cargo to use them.
fn vendor(tree: &Path) -> Outcome {
    let mut command = Command::new(env!("CARGO"));
    command
        .current_dir(tree)
        .args(["vendor", "--quiet", "--locked", "--versioned-dirs"])
        .stdout(Stdio::null());
    status_of(command, "cargo vendor")?;
    let config = tree.join(".cargo/config.toml");
    let text = fs::read_to_string(&config).map_err(|e| format!("{}: {e}", config.display()))?;
    write(&config, &format!("{text}{SOURCES}"))?;
    for folder in crates::folders(&tree.join("vendor"))? {
        let is_for_windows = folder
            .file_name()
            .is_some_and(|name| name.to_string_lossy().starts_with("windows"));
        if is_for_windows {
            strip_crate(&folder)?;
        } else {
            remove_binaries(&folder)?;
        }
    }
    Ok(())
}

/// Removes the compiled files of a crate. They serve its tests or other systems, and a source
/// package must not have any.
fn remove_binaries(folder: &Path) -> Outcome {
    let list = folder.join(".cargo-checksum.json");
    let mut checksums: Value = serde_json::from_str(&files::read(&list)?)
        .map_err(|error| format!("{}: {error}", list.display()))?;
    let Some(Value::Object(names)) = checksums.get_mut("files") else {
        return Err(format!("{}: no list of files", list.display()));
    };
    for name in names.clone().keys() {
        let path = folder.join(name);
        let failed = |error| format!("{}: {error}", path.display());
        let content = fs::read(&path).map_err(failed)?;
        if COMPILED.iter().any(|start| content.starts_with(start)) {
            fs::remove_file(&path).map_err(failed)?;
            names.remove(name);
        }
    }
    write(&list, &checksums.to_string())
}

/// The first bytes of ELF files, static libraries, WebAssembly, and programs for Windows.
const COMPILED: [&[u8]; 4] = [b"\x7fELF", b"!<arch>\n", b"\0asm", b"MZ\x90\0"];

/// Removes the code of a crate that is needed only on other operating systems.
///
/// Keeps the manifest, which cargo needs, and the licences.
fn strip_crate(folder: &Path) -> Outcome {
    let checksum = folder.join(".cargo-checksum.json");
    let text = fs::read_to_string(&checksum).map_err(|e| format!("{}: {e}", checksum.display()))?;
    let package = text
        .rsplit_once("\"package\":")
        .ok_or_else(|| format!("{}: no checksum", checksum.display()))?
        .1
        .to_owned();
    for entry in fs::read_dir(folder).map_err(|e| format!("{}: {e}", folder.display()))? {
        let path = entry
            .map_err(|e| format!("{}: {e}", folder.display()))?
            .path();
        let name = path.file_name().unwrap_or_default().to_string_lossy();
        if path.is_dir() {
            remove(&path)?;
        } else if name != "Cargo.toml" && !name.to_ascii_lowercase().starts_with("license") {
            fs::remove_file(&path).map_err(|e| format!("{}: {e}", path.display()))?;
        }
    }
    fs::create_dir(folder.join("src")).map_err(|e| format!("{}: {e}", folder.display()))?;
    write(&folder.join("src/lib.rs"), "")?;
    write(
        &checksum,
        &format!("{{\"files\":{{}},\"package\":{package}"),
    )
}

/// Writes `debian/changelog` with the date of the commit, and creates `debian/watch` and the rpm
/// spec file from their templates.
///
/// The spec must not read its values from the tarball: `dnf builddep` and `rpmlint` parse it
/// without its sources.
fn fill_in(tree: &Path, version: &str, date: &str, crates: &[Crate]) -> Outcome {
    let package = package_version(version);
    let control = files::read(&tree.join("debian/control"))?;
    let field = |name: &str| {
        control
            .lines()
            .find_map(|line| line.strip_prefix(name))
            .map(str::trim)
            .ok_or_else(|| format!("debian/control: no line starts with {name}"))
    };
    let maintainer = field("Maintainer:")?;
    let homepage = field("Homepage:")?.trim_end_matches('/');
    write(
        &tree.join("debian/changelog"),
        &format!(
            "corosync-qdevice ({package}-1) unstable; urgency=medium\n\n  * See CHANGELOG.md.\n\n \
             -- {maintainer}  {date}\n"
        ),
    )?;
    let provides = |one: &Crate| {
        let (name, version) = (&one.name, package_version(&one.version));
        format!("Provides:       bundled(crate({name})) = {version}")
    };
    let bundled: Vec<String> = crates.iter().map(provides).collect();
    for name in ["debian/watch", "rpm/corosync-qdevice.spec"] {
        let text = files::read(&tree.join(format!("{name}.in")))?
            .replace("@BUNDLED_CRATES@", &bundled.join("\n"))
            .replace("@VERSION@", &package)
            .replace("@MAINTAINER@", maintainer)
            .replace("@HOMEPAGE@", homepage);
        write(&tree.join(name), &text)?;
    }
    Ok(())
}

const SOURCES: &str = "
[source.crates-io]
replace-with = \"vendored-sources\"

[source.vendored-sources]
directory = \"vendor\"
";

fn remove(folder: &Path) -> Outcome {
    match fs::remove_dir_all(folder) {
        Err(error) if error.kind() != std::io::ErrorKind::NotFound => {
            Err(format!("{}: {error}", folder.display()))
        }
        Ok(()) | Err(_) => Ok(()),
    }
}

fn write(path: &Path, text: &str) -> Outcome {
    fs::write(path, text).map_err(|error| format!("{}: {error}", path.display()))
}

fn shell(folder: &Path, script: &str) -> Outcome {
    let mut command = Command::new("bash");
    command
        .current_dir(folder)
        .args(["-c", &format!("set -o pipefail; {script}")]);
    status_of(command, script)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn takes_addresses_from_debian_control() {
        let tree = tempfile::tempdir().unwrap();
        let path = |name| tree.path().join(name);
        for name in ["debian/watch.in", "rpm/corosync-qdevice.spec.in"] {
            fs::create_dir(path(name).parent().unwrap()).unwrap();
            fs::copy(crate::workspace_root().join(name), path(name)).unwrap();
        }
        let control = "Maintainer: A <a@example.org>\nHomepage: https://example.org/q/\n";
        fs::write(path("debian/control"), control).unwrap();
        fill_in(tree.path(), "1.0-rc.1", "today", &[]).unwrap();
        for (name, expected) in [
            ("debian/changelog", " -- A <a@example.org>  today"),
            ("debian/watch", "\nhttps://example.org/q/ "),
            ("rpm/corosync-qdevice.spec", " https://example.org/q\n"),
            ("rpm/corosync-qdevice.spec", "A <a@example.org> - 1.0~rc.1"),
        ] {
            let text = fs::read_to_string(path(name)).unwrap();
            assert!(text.contains(expected), "{text}");
            assert!(!text.contains(".invalid"), "{text}");
        }
    }

    #[test]
    fn removes_binaries_and_their_checksums() {
        let folder = tempfile::tempdir().unwrap();
        let path = |name| folder.path().join(name);
        fs::write(path("lib.rs"), "// MZ").unwrap();
        fs::write(path("test.dll"), b"MZ\x90\0\x03").unwrap();
        let list = path(".cargo-checksum.json");
        fs::write(
            &list,
            r#"{"files":{"lib.rs":"1","test.dll":"2"},"package":"3"}"#,
        )
        .unwrap();
        remove_binaries(folder.path()).unwrap();
        assert!(path("lib.rs").exists() && !path("test.dll").exists());
        let expected = r#"{"files":{"lib.rs":"1"},"package":"3"}"#;
        assert_eq!(fs::read_to_string(&list).unwrap(), expected);
    }
}
