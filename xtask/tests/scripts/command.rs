//! Runs a shell command as a test, keeps its logs, and cleans up if it is terminated.

use anyhow::{Result, ensure};
use bed::clock::Moment;
use bed::{cleanup, interrupt, process, servers, skip};
use libtest_mimic::{Completion, Trial};
use std::env;
use std::fs::{self, File};
use std::hash::{BuildHasher as _, RandomState};
use std::path::Path;
use std::process::{Child, Command, ExitStatus, Stdio};
use std::time::Duration;

/// Variables with which a command would test less, or other programs. Only the command itself may
/// set them.
const NARROWING: [&str; 9] = [
    "TRIALS",
    "CASES",
    "DATABASES",
    "RELEASE_PROGRAMS",
    "REAL_CLUSTER",
    "PLANNER_FROM",
    "GUARD_FROM",
    "GUARD_WALKS",
    "GUARD_INSERTIONS",
];

/// Time for each of the two steps of [`clean_up`]. The grace period in `nextest.toml` must cover
/// both.
const CLEAN_UP: Duration = Duration::from_secs(40);

pub(crate) struct Test {
    name: String,
    command: String,
}

/// Returns the top directory of the repository.
fn root() -> &'static Path {
    let package = Path::new(env!("CARGO_MANIFEST_DIR"));
    package.parent().expect("xtask is in the workspace")
}

impl Test {
    /// Creates a test from a command for `sh -e`, which runs in the top directory and can use these
    /// variables:
    ///
    /// - `$BUILT`: the directory with the results of `cargo xtask build`.
    /// - `$PROGRAMS`: the directory with the programs to test, which is `$SHIPPED/release` if
    ///   `SHIPPED` is set, or else `$BUILT`.
    /// - `$TEST_LOGS`: a new directory for logs.
    /// - `$SEED`: a new random number in each round of a search.
    pub(crate) fn new(prefix: &str, name: &str, command: &str) -> Self {
        Self {
            name: format!("{prefix}::{name}"),
            command: command.to_owned(),
        }
    }

    pub(crate) fn into_trial(self) -> Trial {
        Trial::ignorable_test(self.name.clone(), move || {
            let reasons = self.run().map_err(|error| format!("{error:#}"))?;
            if reasons.is_empty() {
                return Ok(Completion::Completed);
            }
            for reason in &reasons {
                skip::unless_required(&self.name, reason)?;
            }
            Ok(Completion::ignored_with(reasons.join("; ")))
        })
    }

    /// Runs the command, repeatedly for a search. Returns the reasons for which the test or
    /// parts of it were skipped.
    fn run(&self) -> Result<Vec<String>> {
        let needs_namespaces =
            self.name.starts_with("release::") && !self.name.starts_with("release::source::");
        if needs_namespaces && !skip::may_create_namespaces() {
            return Ok(vec![skip::NO_NAMESPACES.to_owned()]);
        }
        let minutes = env::var("SEARCH_MINUTES").map_or(Ok(0), |text| text.parse())?;
        let end = Moment::now() + Duration::from_secs(60) * minutes;
        loop {
            interrupt::check()?;
            let skipped = self.run_once()?;
            if !skipped.is_empty() || !self.name.starts_with("search::") || end.left().is_zero() {
                return Ok(skipped);
            }
        }
    }

    fn run_once(&self) -> Result<Vec<String>> {
        let seed = RandomState::new().hash_one(()) >> 32;
        let command = self.command.replace("$SEED", &seed.to_string());
        // The random number keeps a later run from overwriting the logs of a failure.
        let logs = root().join(format!(
            "target/test-logs/{}.{seed}",
            self.name.replace("::", ".")
        ));
        fs::create_dir_all(&logs)?;
        let status = wait(start(&command, &logs)?, &logs)?;
        let output = fs::read(logs.join("output"))?;
        let output = String::from_utf8_lossy(&output);
        // `cargo test` does not capture the output, and would mix that of several tests.
        if !status.success() || env::var_os("NEXTEST").is_some() {
            print!("{output}");
        }
        ensure!(
            status.success(),
            "{command}: {status}\nThe logs are in {}.",
            logs.display()
        );
        interrupt::check()?;
        // cargo succeeds if its filter matches nothing, for example after a test was renamed.
        let results = output.matches("test result: ").count();
        let empty = output.matches("test result: ok. 0 passed").count();
        ensure!(
            results == 0 || empty < results,
            "{command}: no test has run"
        );
        fs::remove_dir_all(&logs)?;
        Ok(skip::reasons_in(&output).map(str::to_owned).collect())
    }
}

fn start(command: &str, logs: &Path) -> Result<Child> {
    let built = servers::build_directory();
    let output = File::create(logs.join("output"))?;
    let mut shell = Command::new("sh");
    shell
        .args(["-ec", command])
        .current_dir(root())
        .env("BUILT", &built)
        .env("PROGRAMS", servers::shipped_programs().unwrap_or(built))
        .env("TEST_LOGS", logs)
        .env(cleanup::MARK, logs)
        .env("CARGO_TERM_COLOR", "never")
        .env_remove(skip::LOG)
        .stdin(Stdio::null())
        .stdout(output.try_clone()?)
        .stderr(output);
    for variable in NARROWING {
        shell.env_remove(variable);
    }
    Ok(shell.spawn()?)
}

fn wait(mut child: Child, mark: &Path) -> Result<ExitStatus> {
    loop {
        let status = child.try_wait()?;
        if interrupt::pause(Duration::from_millis(200)).is_err() {
            return clean_up(child, mark);
        }
        if let Some(status) = status {
            return Ok(status);
        }
    }
}

/// Ends all processes of a command after a time limit or Ctrl-C, both of which signal the whole
/// process group.
///
/// The command first gets time to save its logs and stop its machines. If it has to be killed, the
/// watchdogs of `sysboot.sh` stop them instead, so those get time too.
#[expect(
    clippy::disallowed_methods,
    reason = "no event reports the exit of processes that are not our children"
)]
fn clean_up(mut child: Child, mark: &Path) -> Result<ExitStatus> {
    if child.try_wait()?.is_none() && !process::wait_for_exit(&process::handle(&child)?, CLEAN_UP) {
        child.kill()?;
    }
    let status = child.wait()?;
    let end = Moment::now() + CLEAN_UP;
    while cleanup::any(mark) && !end.left().is_zero() {
        std::thread::sleep(Duration::from_millis(200));
    }
    println!("Killed {} remaining processes.", cleanup::kill_all(mark));
    Ok(status)
}
