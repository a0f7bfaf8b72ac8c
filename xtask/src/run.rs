use std::fs::{self, File};
use std::io::{BufRead as _, BufReader};
use std::path::{Path, PathBuf};
use std::process::{Command, ExitStatus, Stdio};
use std::sync::mpsc::{RecvTimeoutError, channel};
use std::thread::JoinHandle;
use std::time::Duration;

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
    command.arg(tool).args(args);
    status_of(command, &format!("cargo {tool}"))
}

/// Returns the command of a script in `tests/packages`, with a time limit, because a broken package can make it hang.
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
    check_status(command.status(), name)
}

/// Runs a command, prints its output immediately, and passes each line to `read`.
///
/// Standard error is part of the output, so that all lines keep their order.
pub(crate) fn lines_of(command: Command, name: &str, mut read: impl FnMut(&str)) -> Outcome {
    let mut merged = Command::new("sh");
    merged.args(["-c", "exec \"$0\" \"$@\" 2>&1"]);
    merged.arg(command.get_program()).args(command.get_args());
    if let Some(folder) = command.get_current_dir() {
        merged.current_dir(folder);
    }
    let given = command.get_envs();
    merged.envs(given.filter_map(|(name, value)| Some((name, value?))));
    let mut child = merged
        .stdout(Stdio::piped())
        .spawn()
        .map_err(|error| format!("{name}: cannot start: {error}"))?;
    let output = BufReader::new(child.stdout.take().expect("stdout is a pipe"));
    let (sender, lines) = channel();
    std::thread::spawn(move || {
        for line in output.split(b'\n').map_while(Result::ok) {
            if sender.send(line).is_err() {
                return;
            }
        }
    });
    loop {
        match lines.recv_timeout(Duration::from_secs(1)) {
            Ok(line) => {
                let line = String::from_utf8_lossy(&line);
                println!("{line}");
                read(&line);
            }
            // A process left behind may keep the pipe open.
            Err(RecvTimeoutError::Timeout) if matches!(child.try_wait(), Ok(None)) => {}
            Err(RecvTimeoutError::Timeout | RecvTimeoutError::Disconnected) => break,
        }
    }
    check_status(child.wait(), name)
}

/// A command that runs beside other steps. Its output goes to a file.
pub(crate) struct Background {
    name: &'static str,
    output: PathBuf,
    ending: JoinHandle<Outcome>,
}

impl Background {
    /// Starts a command.
    pub(crate) fn start(
        name: &'static str,
        mut command: Command,
        output: PathBuf,
    ) -> Result<Self, String> {
        let file = File::create(&output).and_then(|file| Ok((file.try_clone()?, file)));
        let (out, err) = file.map_err(|error| format!("{}: {error}", output.display()))?;
        command.stdin(Stdio::null()).stdout(out).stderr(err);
        println!("==> {name}: started (output: {})", output.display());
        let ending = std::thread::spawn(move || timed(name, || status_of(command, name)));
        Ok(Self {
            name,
            output,
            ending,
        })
    }

    /// Waits until the command ends. Prints its output, and passes each line to `read`.
    pub(crate) fn finish(self, mut read: impl FnMut(&str)) -> Outcome {
        let outcome = self.ending.join().expect("the thread does not panic");
        println!("==> {}: output", self.name);
        let output = fs::read(&self.output)
            .map_err(|error| format!("{}: {error}", self.output.display()))?;
        for line in String::from_utf8_lossy(&output).lines() {
            println!("{line}");
            read(line);
        }
        outcome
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

fn check_status(status: std::io::Result<ExitStatus>, name: &str) -> Outcome {
    match status {
        Ok(status) if status.success() => Ok(()),
        Ok(status) => Err(format!("{name}: {status}")),
        Err(error) => Err(format!("{name}: cannot start: {error}")),
    }
}

/// Prints the name of a step, runs it, and prints its duration.
pub(crate) fn step(name: &str, part: impl FnOnce() -> Outcome) -> Outcome {
    println!("==> {name}");
    timed(name, part)
}

/// Runs a step, and prints its result and duration. The line has the name, because steps run beside each other.
#[expect(
    clippy::disallowed_methods,
    reason = "reports how long a step took, decides nothing"
)]
fn timed(name: &str, part: impl FnOnce() -> Outcome) -> Outcome {
    let clock = std::time::Instant::now();
    let outcome = part();
    let result = if outcome.is_ok() { "done" } else { "FAILED" };
    let seconds = clock.elapsed().as_secs_f64();
    println!("<== {name}: {result} in {seconds:.1} s");
    outcome
}
