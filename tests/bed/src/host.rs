//! A simulated machine: its own network, mounts and host name, entered with `nsenter`.

use crate::cleanup::{self, MARK};
use crate::namespaces::{self, Mount};
use crate::process::{self, Finished, SHORT_TIMEOUT};
use anyhow::{Context as _, Result, ensure};
use std::ffi::OsStr;
use std::fs;
use std::io::{self, BufRead as _, BufReader};
use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::Duration;

/// Time limit of a tool.
///
/// The limit is long, because daemons may reply late. The C qdevice does not reply while it waits
/// to reconnect, and corosync does not reply during a membership change. A command
/// such as `arbiters set` also waits 50 s for the vote, after its other steps.
const TOOL: Duration = Duration::from_secs(90);

/// Directories that `PATH` has in a host, after those of the caller.
const SEARCH: &str = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin";

/// Options of `unshare` and `nsenter` for the namespaces of a host.
const NAMESPACES: [&str; 3] = ["--mount", "--net", "--uts"];

/// Directories of a host that are stored on disk. Each entry has the name outside the host, then
/// the path inside.
pub const KEPT: [(&str, &str); 3] = [
    ("etc", "/etc/corosync"),
    ("lib", "/var/lib/corosync"),
    ("log", "/var/log/corosync"),
];

/// Directories in `/run` that the programs expect.
const RUNTIME: [&str; 3] = ["/run/corosync-qdevice", "/run/corosync-qnetd", "/run/dbus"];

/// Line that [`hold`] prints when programs can enter the host.
const READY: &str = "ready";

/// Environment variables that programs in a host inherit.
const INHERITED: [&str; 4] = ["TZ", "RUST_BACKTRACE", "LD_LIBRARY_PATH", OLD_KERNEL];

/// Environment variable that keeps our programs from limiting the backoff of TCP, as on Linux
/// before 6.15.
pub const OLD_KERNEL: &str = "QDEVICE_TEST_OLD_KERNEL";

/// A host and its private directories. Dropping it kills all its processes.
#[derive(Debug)]
pub struct Host {
    name: String,
    folder: PathBuf,
    holder: Child,
}

impl Host {
    /// Creates a host that keeps its files in `folder`, which must not exist.
    ///
    /// `helper` is a program whose command `hold FOLDER` calls [`hold`].
    pub fn new(helper: &Path, folder: PathBuf) -> Result<Self> {
        let name = folder
            .file_name()
            .unwrap_or(OsStr::new("host"))
            .to_string_lossy()
            .into_owned();
        let mut mounts = vec![Mount::Empty("/dev/shm"), Mount::Empty("/run")];
        for (kept, place) in KEPT {
            let kept = folder.join(kept);
            fs::create_dir_all(&kept).with_context(|| kept.display().to_string())?;
            mounts.push(Mount::Stored(kept, place));
        }
        let mut command = namespaces::enter(&NAMESPACES, &mounts, helper);
        command.arg("hold").arg(&folder);
        set_environment(&mut command, &folder);
        let holder = command
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()
            .context("cannot start the script enter")?;
        let mut host = Self {
            name,
            folder,
            holder,
        };
        let output = host.holder.stdout.take().context("no pipe")?;
        let mut line = String::new();
        BufReader::new(output).read_line(&mut line)?;
        ensure!(
            line.trim_end() == READY,
            "cannot create the namespaces of host {} (see the message above)",
            host.name
        );
        host.succeed("ip", &["link", "set", "lo", "up"])?;
        Ok(host)
    }

    /// Returns the host's name, such as `n1`, `qnetd` or `network`.
    #[must_use]
    pub fn name(&self) -> &str {
        &self.name
    }

    /// Returns the id of the process that keeps the host's namespaces open.
    #[must_use]
    pub fn pid(&self) -> u32 {
        self.holder.id()
    }

    /// Kills all processes of the host. No program can be started in it afterwards.
    pub fn destroy(&self) {
        let _ = cleanup::kill_all(&self.folder);
    }

    /// Kills all programs of the host, but keeps its namespaces.
    pub fn kill_programs(&self) {
        cleanup::kill_all_but(&self.folder, self.pid());
    }

    /// Discards all TCP connections of the host, as a new boot does. Its network must be down.
    pub fn forget_connections(&self) -> Result<()> {
        self.run("ss", &["--kill", "--tcp", "state", "all"])?;
        Ok(())
    }

    /// Returns a command that runs a program in the host.
    #[must_use]
    pub fn command(&self, program: impl AsRef<OsStr>) -> Command {
        let mut command = Command::new("nsenter");
        command
            .args(["--target", &self.pid().to_string()])
            .args(NAMESPACES)
            .arg("--")
            .arg(program);
        set_environment(&mut command, &self.folder);
        command
    }

    /// Runs a tool in the host and waits until it exits.
    pub fn run(&self, program: impl AsRef<OsStr>, args: &[&str]) -> Result<Finished> {
        process::finish(self.command(program).args(args), TOOL)
    }

    /// Runs a shell script with a time limit of its own.
    pub fn run_script(&self, script: &str, limit: Duration) -> Result<Finished> {
        process::finish(self.command("sh").args(["-c", script]), limit)
    }

    /// Runs a tool that must succeed. Returns its output.
    pub fn succeed(&self, program: &str, args: &[&str]) -> Result<String> {
        self.run(program, args)?
            .success(program)
            .with_context(|| format!("host {}: {program} {}", self.name, args.join(" ")))
    }

    /// Writes a file in the host. `place` must be in one of the [`KEPT`] directories.
    pub fn write(&self, place: &str, text: &str) -> Result<()> {
        let path = self.outside(place)?;
        fs::write(&path, text).with_context(|| path.display().to_string())
    }

    /// Reads a file in the host. `place` must be in one of the [`KEPT`] directories.
    pub fn read(&self, place: &str) -> Result<String> {
        let path = self.outside(place)?;
        let bytes = fs::read(&path).with_context(|| path.display().to_string())?;
        Ok(String::from_utf8_lossy(&bytes).into_owned())
    }

    /// Sets the host names that programs can resolve, as lines of `/etc/hosts`.
    pub fn set_names(&self, names: &str) -> Result<()> {
        let files = [
            ("hosts", names),
            ("resolv.conf", ""),
            ("nsswitch.conf", "hosts: files\n"),
        ];
        for (file, text) in files {
            let stored = format!("/etc/corosync/{file}");
            let is_new = !self.outside(&stored)?.exists();
            // Writes in place, because the file may be bind-mounted.
            self.write(&stored, text)?;
            if is_new {
                self.succeed("mount", &["--bind", &stored, &format!("/etc/{file}")])?;
            }
        }
        Ok(())
    }

    /// Installs the stand-in for `systemctl` in `/run/bin`, unless the host has had it before.
    pub fn install_systemctl(&self) -> Result<()> {
        let stored = "/var/lib/corosync/systemctl";
        if !self.outside(stored)?.exists() {
            self.write(stored, include_str!("../systemctl"))?;
            self.succeed("mkdir", &["-p", "/run/systemd/system"])?;
            self.succeed("install", &["-D", stored, "/run/bin/systemctl"])?;
        }
        Ok(())
    }

    /// Returns the path of the file with the output of a program.
    #[must_use]
    pub fn output_of(&self, program: &str) -> PathBuf {
        self.folder.join(format!("{program}.out"))
    }

    /// Returns name and text of every log of the host.
    #[must_use]
    pub fn logs(&self) -> Vec<(String, String)> {
        let mut logs = Vec::new();
        for folder in [self.folder.clone(), self.folder.join("log")] {
            // A missing or unreadable directory has no logs to show.
            for entry in fs::read_dir(folder).into_iter().flatten().flatten() {
                let bytes = fs::read(entry.path()).unwrap_or_default();
                if !bytes.is_empty() {
                    let name = entry.file_name().to_string_lossy().into_owned();
                    logs.push((name, String::from_utf8_lossy(&bytes).into_owned()));
                }
            }
        }
        logs.sort();
        logs
    }

    /// Returns the path of a host's file on the real machine. `place` must be in one of the
    /// [`KEPT`] directories.
    pub fn outside(&self, place: &str) -> Result<PathBuf> {
        KEPT.iter()
            .find_map(|(kept, inside)| {
                let rest = Path::new(place).strip_prefix(inside).ok()?;
                Some(self.folder.join(kept).join(rest))
            })
            .with_context(|| format!("{place} is not in a stored directory of host {}", self.name))
    }
}

impl Drop for Host {
    fn drop(&mut self) {
        // The holder kills the host's processes when its input closes.
        drop(self.holder.stdin.take());
        let ended = process::handle(&self.holder)
            .is_ok_and(|holder| process::wait_for_exit(&holder, SHORT_TIMEOUT));
        if !ended {
            let _ = self.holder.kill();
            let _ = cleanup::kill_all(&self.folder);
        }
        if let Err(error) = self.holder.wait() {
            eprintln!("Cannot end the holder of host {}: {error}", self.name);
        }
    }
}

/// Keeps the namespaces of a host open until standard input closes, and then kills its processes.
///
/// Only the test program holds the other end of this input. So the processes of a host end with the
/// test program, even if that is killed.
pub fn hold(folder: &Path) -> Result<()> {
    for place in RUNTIME {
        fs::create_dir(place).with_context(|| place.to_owned())?;
    }
    println!("{READY}");
    io::copy(&mut io::stdin(), &mut io::sink())?;
    // An error does not matter: the test program no longer exists.
    let _ = cleanup::kill_all(folder);
    Ok(())
}

/// Sets the environment and the process group of a command.
///
/// The separate process group protects the command from Ctrl-C, so that the test program can stop
/// all programs in order. The environment omits the notification socket of the service manager.
fn set_environment(command: &mut Command, folder: &Path) {
    command.env_clear();
    for name in INHERITED {
        if let Some(value) = std::env::var_os(name) {
            command.env(name, value);
        }
    }
    let path = std::env::var("PATH").map_or_else(|_| SEARCH.to_owned(), |path| path + ":" + SEARCH);
    command
        .envs([("PATH", path.as_str()), ("LC_ALL", "C.UTF-8")])
        .env(MARK, folder)
        .process_group(0);
}
