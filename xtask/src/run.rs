use crate::machine;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

/// Working directory of the scripts that build and test packages.
const PACKAGES: &str = "target/packages";

/// Success, or a message for the user.
pub(crate) type Outcome = Result<(), String>;

/// Fails with one line for each problem, if there is any.
pub(crate) fn fail_if_any(problems: &[String]) -> Outcome {
    if problems.is_empty() {
        Ok(())
    } else {
        Err(problems.join("\n"))
    }
}

/// Runs cargo in the workspace, with the committed lock file.
pub(crate) fn cargo(root: &Path, args: &[&str]) -> Outcome {
    status_of(
        cargo_command(root, args),
        &format!("cargo {}", args.join(" ")),
    )
}

/// Returns the command that [`cargo`] runs.
pub(crate) fn cargo_command(root: &Path, args: &[&str]) -> Command {
    let mut command = Command::new(env!("CARGO"));
    // `--locked` must come before any `--`.
    command
        .current_dir(root)
        .arg(args[0])
        .arg("--locked")
        .args(&args[1..]);
    command
}

/// Returns the path of a file in the directory of this program, where cargo puts all programs.
pub(crate) fn beside_xtask(name: &str) -> Result<PathBuf, String> {
    let xtask = std::env::current_exe().map_err(|error| error.to_string())?;
    Ok(xtask.with_file_name(name))
}

/// Returns a command that runs cargo with a low priority.
///
/// Real nodes may run at the same time, and their reaction times are checked.
pub(crate) fn nice_cargo(root: &Path) -> Command {
    let mut command = Command::new("nice");
    command.current_dir(root).arg(env!("CARGO"));
    command
}

/// Runs a cargo component.
pub(crate) fn cargo_tool(root: &Path, tool: &str, args: &[&str]) -> Outcome {
    let mut command = nice_cargo(root);
    command.arg(tool).args(args).env("PATH", machine::path());
    status_of(command, &format!("cargo {tool}"))
}

/// Returns the command of a script in `tests/packages`, with a time limit, because a broken package
/// can make it hang.
pub(crate) fn package_script(root: &Path, name: &str) -> Command {
    let mut limited = Command::new("timeout");
    // Without --foreground, Ctrl-C would not reach the script.
    limited
        .args(["--foreground", "--verbose", "--kill-after=90s", "50m"])
        .arg(root.join(format!("tests/packages/{name}.sh")))
        .env("WORK", root.join(PACKAGES));
    limited
}

/// Returns the command of a script that works in the build root of the packages.
pub(crate) fn script(root: &Path, path: &str) -> Result<Command, String> {
    let work = root.join(PACKAGES);
    fs::create_dir_all(&work).map_err(|e| format!("{}: {e}", work.display()))?;
    let mut script = Command::new(root.join(path));
    script.env("WORK", work);
    Ok(script)
}

/// Runs a command. The error contains the name and the exit status of the command.
pub(crate) fn status_of(mut command: Command, name: &str) -> Outcome {
    match command.status() {
        Ok(status) if status.success() => Ok(()),
        Ok(status) => Err(format!("{name}: {status}")),
        Err(error) => Err(format!("{name}: cannot start: {error}")),
    }
}

/// Returns what a command prints, without white space around it.
pub(crate) fn output(root: &Path, program: &str, args: &[&str]) -> Result<String, String> {
    let output = Command::new(program)
        .current_dir(root)
        .args(args)
        .output()
        .map_err(|error| format!("{program}: cannot start: {error}"))?;
    if !output.status.success() {
        return Err(format!("{program} {}: {}", args.join(" "), output.status));
    }
    Ok(String::from_utf8_lossy(&output.stdout).trim().to_owned())
}

/// Prints the name of a step, runs it, and prints its duration.
#[expect(
    clippy::disallowed_methods,
    reason = "reports how long a step took, decides nothing"
)]
pub(crate) fn step(name: &str, part: impl FnOnce() -> Outcome) -> Outcome {
    println!("==> {name}");
    let clock = std::time::Instant::now();
    let outcome = part();
    let result = if outcome.is_ok() { "done" } else { "FAILED" };
    let seconds = clock.elapsed().as_secs_f64();
    println!("<== {name}: {result} in {seconds:.1} s");
    outcome
}
