//! Developer commands of this repository: `cargo xtask COMMAND`.
//!
//! This package needs no system library, so that it can install what the other packages need.

mod circles;
mod contents;
mod crates;
mod demo;
mod dependencies;
mod dist;
mod files;
mod fixes;
mod gates;
mod layers;
mod machine;
mod nightly;
mod oldest_rust;
mod packaging;
mod pure;
mod quick;
mod run;
mod sbom;
mod scripts;
mod setup;
mod shipped;
mod sizes;
mod skips;
mod source;
mod take_back;
mod testing;
mod version;
mod widths;

use clap::{Args, Parser, ValueEnum};
use run::{Outcome, beside_xtask, cargo, package_script, script};
use std::path::{Path, PathBuf};
use std::process::{Command, ExitCode, Stdio};

/// Developer commands of this repository
#[derive(Debug, PartialEq, Eq, Parser)]
#[command(bin_name = "cargo xtask")]
enum Task {
    /// Set up and run a demo: a cluster gets its vote, splits and heals
    Demo,
    /// Set up and run the quick tests; with a NAME or options of cargo test, those among all tests
    Test(testing::Options),
    /// Set up and run the release check and the searches for new faults (needs root; takes hours)
    Nightly(nightly::Options),
    /// Build all programs as the tests do, in target/debug
    Build,
    /// Check formatting, lints, layers, file sizes and more; no set-up, no tests
    Gates,
    /// Install the oldest supported Rust with micromamba or rustup, and check the code with it
    OldestRust,
    /// Test with real corosync nodes on this machine (`cargo xtask cluster help` lists commands)
    #[command(disable_help_flag = true)]
    Cluster {
        #[arg(allow_hyphen_values = true)]
        words: Vec<String>,
    },
    /// Regenerate the manual pages and completions from options and settings
    Man,
    /// Create the release tarball of the last commit, with all crates, in target/dist
    Dist,
    /// Build and test packages in clean root directories (needs root; up to an hour)
    Packages {
        kind: PackageKind,
        /// Skip the tests
        #[arg(long)]
        build_only: bool,
    },
    /// Build signed repositories for apt and dnf in target/repository (needs root)
    Repository {
        /// Key of gpg; docs/reference/repository.md shows how to create it
        key: String,
    },
    /// Build the files that a release publishes, in target/release-files, and install from them
    /// (needs root)
    Release(ReleaseOptions),
    /// Install the packages that the tests and the demo need; without root, list them
    Setup,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum PackageKind {
    Deb,
    Rpm,
    Container,
    /// The packages that dist/build-deb builds in a clone
    Clone,
}

#[derive(Debug, PartialEq, Eq, Args)]
struct ReleaseOptions {
    /// Skip the installation
    #[arg(long)]
    build_only: bool,
    /// Only regenerate the public names (tests/programs/released)
    #[arg(long)]
    names_only: bool,
}

fn main() -> ExitCode {
    let root = workspace_root();
    let outcome = match Task::parse() {
        Task::Demo => demo::run(&root),
        Task::Test(options) => testing::run(&root, &options),
        Task::Nightly(options) => nightly::run(&root, &options),
        Task::Build => testing::build_programs(&root),
        Task::Gates => gates::run(&root),
        Task::OldestRust => {
            setup::install_or_name(&[setup::BUILD]).and_then(|()| oldest_rust::check(&root))
        }
        Task::Cluster { words } => cluster(&root, &words),
        Task::Man => cargo(&root, &["run", "-q", "-p", "manuals"]),
        Task::Dist => dist(&root),
        Task::Packages { kind, build_only } => packages(&root, kind, build_only),
        Task::Repository { key } => repository(&root, &key),
        Task::Release(options) => release(&root, &options),
        Task::Setup => setup::install_or_name(&setup::ALL),
    };
    match outcome {
        Ok(()) => ExitCode::SUCCESS,
        Err(why) => {
            eprintln!("xtask: {why}");
            ExitCode::FAILURE
        }
    }
}

/// Returns the directory of the top `Cargo.toml`, relative to this package's source.
fn workspace_root() -> PathBuf {
    let here = Path::new(env!("CARGO_MANIFEST_DIR"));
    here.parent()
        .expect("xtask is a directory of the workspace")
        .to_path_buf()
}

/// Creates the tarball and prints its path.
fn dist(root: &Path) -> Outcome {
    let tarball = dist::make(root)?;
    println!("{} ({})", tarball.path.display(), tarball.version);
    Ok(())
}

/// Builds packages of the last commit. Unless that is all, runs their tests from the release check.
fn packages(root: &Path, kind: PackageKind, build_only: bool) -> Outcome {
    require_namespaces("packages")?;
    let tests = |name| nightly::run(root, &nightly::Options::only(name));
    let (path, needs): (_, &[&[setup::Need]]) = match (kind, build_only) {
        (PackageKind::Deb, false) => return tests("packages::deb"),
        (PackageKind::Rpm, false) => return tests("packages::rpm"),
        (PackageKind::Clone, false) => return tests("clone"),
        (PackageKind::Container, _) => return tests("containers::container"),
        (PackageKind::Deb, true) => ("dist/build-in-root", &[setup::DEB]),
        (PackageKind::Rpm, true) => (
            "tests/packages/rpm.sh",
            &[setup::BUILD, setup::RUNNING, setup::RPM],
        ),
        (PackageKind::Clone, true) => ("tests/packages/clone.sh", &[setup::DEB, setup::DEB_TRIALS]),
    };
    setup::install_or_name(needs)?;
    let mut build = script(root, path)?;
    if kind == PackageKind::Clone {
        build.env("TRIALS", "from_clone");
    } else {
        build.arg(dist::make(root)?.path);
    }
    run::status_of(build, path)
}

/// Builds the packages of the last commit, and makes signed repositories of them.
fn repository(root: &Path, key: &str) -> Outcome {
    require_namespaces("repository")?;
    setup::install_or_name(&[setup::DEB, setup::SIGNING])?;
    // A key that cannot sign must fail before the long build.
    let mut trial = Command::new("gpg");
    trial.args(["--local-user", key, "--output", "-", "--detach-sign"]);
    trial.arg(root.join("LICENSE")).stdout(Stdio::null());
    run::status_of(trial, "gpg").map_err(|why| {
        format!(
            "{why}\nCannot sign with the key {key}. docs/reference/repository.md shows how to create one."
        )
    })?;
    let tarball = dist::make(root)?;
    let mut build = script(root, "dist/build-in-root")?;
    build.arg(&tarball.path);
    run::status_of(build, "deb")?;
    let files = root.join("target/repository");
    let mut collect = script(root, "dist/collect.sh")?;
    collect.args([&tarball.path, &files]);
    run::status_of(collect, "rpm")?;
    println!("\n== Sign the repositories");
    let mut sign = Command::new(root.join("dist/sign"));
    sign.arg(key).arg(files);
    run::status_of(sign, "dist/sign").map_err(|why| {
        format!(
            "{why}\nThe packages are built. Repeat only this step: dist/sign KEY target/repository"
        )
    })
}

fn require_namespaces(command: &str) -> Outcome {
    if machine::may_create_namespaces() {
        Ok(())
    } else {
        Err(format!(
            "{command}: no permission to create namespaces; run it as root, outside a container"
        ))
    }
}

/// Builds everything that a release publishes from the last commit, and installs from it.
fn release(root: &Path, options: &ReleaseOptions) -> Outcome {
    require_namespaces("release")?;
    setup::install_or_name(&[setup::BUILD, setup::RUNNING])?;
    write_names(root)?;
    if options.names_only {
        return Ok(());
    }
    // The tarball contains the last commit.
    let status = ["status", "--porcelain", "tests/programs/released"];
    let changed = run::output(root, "git", &status)?;
    if !changed.is_empty() {
        let text = "commit the public names of this release, then run this again";
        return Err(format!("release: {text}:\n{changed}"));
    }
    setup::install_or_name(&[setup::DEB])?;
    let tarball = dist::make(root)?;
    setup::install_tool(root, "deny")?;
    dependencies::check_rules(root)?;
    let bill = sbom::make(&tarball)?;
    let mut build = script(root, "dist/build-in-root")?;
    build.arg(&tarball.path).env("ARM", "1");
    run::status_of(build, "deb")?;
    let files = root.join("target/release-files");
    let mut collect = script(root, "dist/release.sh")?;
    collect.args([&tarball.path, &bill, &files]);
    run::status_of(collect, "release")?;
    if options.build_only {
        return Ok(());
    }
    setup::install_or_name(&[setup::RELEASE_TRIALS, setup::SIGNING])?;
    let mut trial = package_script(root, "repository");
    trial.arg(files);
    run::status_of(trial, "repository")
}

/// Regenerates the snapshot of the public names.
fn write_names(root: &Path) -> Outcome {
    let write = ["run", "-q", "-p", "released", "--", "write"];
    cargo(
        root,
        &[&write[..], &["tests/programs/released/names.txt"]].concat(),
    )
}

/// Tests real corosync nodes after building all programs.
fn cluster(root: &Path, words: &[String]) -> Outcome {
    testing::build_programs(root)?;
    let mut cluster = Command::new(beside_xtask("real-cluster")?);
    cluster.current_dir(root).args(words);
    run::status_of(cluster, "real-cluster")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(line: &str) -> Result<Task, clap::Error> {
        Task::try_parse_from(["xtask"].into_iter().chain(line.split(' ')))
    }

    #[test]
    fn rejects_unknown_arguments() {
        assert!(parse("release --build-only").is_ok());
        for line in [
            "release --build",
            "gates all",
            "test --all vote",
            "packages",
            "nightly --lists",
        ] {
            assert!(parse(line).is_err(), "{line}");
        }
    }

    #[test]
    fn passes_arguments_on_unchanged() {
        for line in ["vote", "--test a b -- --exact", "-- --nocapture", "a -- b"] {
            let Ok(Task::Test(options)) = parse(&format!("test {line}")) else {
                panic!("{line}");
            };
            assert_eq!(options.arguments().join(" "), line);
        }
        for line in ["--help", "help", "run --repeat 6 --help"] {
            let words = line.split(' ').map(String::from).collect();
            let task = parse(&format!("cluster {line}")).unwrap();
            assert_eq!(task, Task::Cluster { words });
        }
    }
}
