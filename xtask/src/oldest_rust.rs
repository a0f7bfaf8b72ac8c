//! Checks the workspace with the oldest Rust that `Cargo.toml` promises.

use crate::machine::succeeds;
use crate::run::{Outcome, status_of};
use std::ffi::OsString;
use std::path::Path;
use std::process::Command;

const VERSION: &str = env!("CARGO_PKG_RUST_VERSION");

/// Installs that Rust and runs `cargo check` with it, for all programs and tests.
pub(crate) fn check(root: &Path) -> Outcome {
    let folder = root.join("target/oldest-rust");
    let mut check = Command::new("nice");
    // Real nodes may run at the same time, and their reaction times are checked.
    check.current_dir(root).args(toolchain(&folder)?);
    check.args(["cargo", "check", "--quiet", "--locked", "--keep-going"]);
    check.args(["--workspace", "--all-targets", "--all-features"]);
    check.arg("--target-dir").arg(folder);
    // The cargo that started this program names its own toolchain in these variables.
    for variable in ["CARGO", "RUSTC", "RUSTUP_TOOLCHAIN", "LD_LIBRARY_PATH"] {
        check.env_remove(variable);
    }
    check.env("CARGO_INCREMENTAL", "0");
    status_of(check, &format!("cargo check with Rust {VERSION}"))
}

/// Returns the start of a command that runs a program of that Rust.
fn toolchain(folder: &Path) -> Result<Vec<OsString>, String> {
    if succeeds("micromamba", &["--version"]) {
        let prefix = folder.join(format!("toolchain-{VERSION}"));
        if !prefix.join("bin/rustc").exists() {
            let mut create = Command::new("micromamba");
            create.args(["create", "--yes", "--quiet", "--channel", "conda-forge"]);
            create
                .arg("--prefix")
                .arg(&prefix)
                .arg(format!("rust={VERSION}"));
            status_of(create, "micromamba create")?;
        }
        let mut path = OsString::from("PATH=");
        path.push(prefix.join("bin:"));
        path.push(std::env::var_os("PATH").unwrap_or_default());
        return Ok(vec!["env".into(), path]);
    }
    if !succeeds("rustup", &["--version"]) {
        return Err(format!(
            "cannot install Rust {VERSION}: install rustup or micromamba"
        ));
    }
    let mut install = Command::new("rustup");
    install.args([
        "toolchain",
        "install",
        VERSION,
        "--profile",
        "minimal",
        "--no-self-update",
    ]);
    status_of(install, "rustup toolchain install")?;
    Ok(["rustup", "run", VERSION].map(OsString::from).to_vec())
}
