//! Builds the packages that the release check tests, in the same way as a release does.

use crate::run::{Outcome, output, script, status_of, step};
use crate::{dist, files, setup};
use std::fs;
use std::path::Path;
use std::process::Command;

/// Has the Debian packages, their source tarball, and their programs in `release`.
pub(crate) const FOLDER: &str = "target/shipped";
const STAMP: &str = "target/shipped/commit";

const UNPACK: &str = r#"cp "$0" .
    for it in corosync-qnetd_*.deb corosync-qdevice_*.deb; do dpkg-deb -x "$it" files; done
    mkdir release; mv files/usr/*bin/* release
    mv files/usr/libexec/corosync-qnetd-mail release/corosync-mail-hook; rm -r files"#;

/// Builds the packages of the last commit, unless they exist.
pub(crate) fn build(root: &Path) -> Outcome {
    let commit = output(root, "git", &["rev-parse", "HEAD"])?;
    if files::read(&root.join(STAMP)).is_ok_and(|built| built == commit) {
        return dist::mention_uncommitted_changes(root);
    }
    let folder = root.join(FOLDER);
    setup::install_or_name(&[setup::DEB, setup::DEB_TRIALS])?;
    step("build of the packages", || {
        let tarball = dist::make(root)?.path;
        let mut build = script(root, "dist/build-in-root")?;
        build.args([&tarball, &folder]).env("KEEP", "1");
        build.env_remove("DEB_BUILD_OPTIONS");
        status_of(build, "dist/build-in-root")?;
        let mut unpack = Command::new("sh");
        unpack
            .current_dir(&folder)
            .args(["-ec", UNPACK])
            .arg(tarball);
        status_of(unpack, "dpkg-deb")?;
        fs::write(root.join(STAMP), commit).map_err(|error| format!("{STAMP}: {error}"))
    })
}
