//! `-Q`: enrols all nodes of a cluster over ssh.
//!
//! The other hosts may have our programs or the original scripts, because both get the same
//! commands. Unlike the original script, this one stops at the first error.
//!
//! Copied files have unique names and are in directories that only root can write to. All names are
//! quoted for the shell.

use libqdevice::base::shell_word;
use qdevice_admin::shared::env::Env;
use qdevice_admin::shared::failure::{Deferred, Failure};
use qdevice_admin::shared::option_values::Existing;
use qdevice_pki::certs::{CertifiedName, Side, random};
use std::ffi::{OsStr, OsString};
use std::os::unix::ffi::OsStrExt as _;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitStatus, Stdio};
use std::{fs, io};
use tempfile::TempDir;

/// Options of `-Q`.
#[derive(Debug)]
pub(crate) struct QuickStartOptions {
    pub(crate) cluster: Deferred<CertifiedName>,
    /// The server, and then the nodes.
    pub(crate) hosts: Vec<OsString>,
    /// Remote shell command.
    pub(crate) shell: OsString,
    /// Remote copy command.
    pub(crate) copy: OsString,
    pub(crate) existing: Existing,
    /// Whether `-g`, `-k` or `-q` is given. As in the original script, they have no effect.
    pub(crate) has_key_options: bool,
}

/// Runs the quick start.
pub(crate) fn run(env: &mut Env<'_>, options: QuickStartOptions) -> Result<(), Failure> {
    let name = options.cluster?;
    let mut hosts = options.hosts.into_iter().filter(|host| !host.is_empty());
    let server = hosts
        .next()
        .ok_or_else(|| Failure::usage("No QNetd server address provided."))?;
    let nodes: Vec<OsString> = hosts.collect();
    let Some((first, others)) = nodes.split_first() else {
        return Err(Failure::usage("No nodes provided."));
    };
    if options.has_key_options {
        env.print_error(
            "Warning: -Q ignores -g, -k and -q. To choose the keys, set the variables in the \
             options files of the hosts, as described in corosync-qdevice-net-certutil(8)",
        );
    }
    let database_option = match &env.database {
        Some((_, dir)) => format!(" --database {}", path(dir)),
        None => String::new(),
    };
    let program = std::path::absolute(&env.program).map_err(|error| {
        Failure::failed(format!("Cannot find the path of this program: {error}"))
    })?;
    let start = QuickStart {
        remote: Remote::new(&options.shell, &options.copy)?,
        program: path(&program) + &database_option,
        server_db: env.database(Side::Server),
        node_db: env.database(Side::Node),
        existing: options.existing,
        token: random::<4>()?.map(|byte| format!("{byte:02x}")).concat(),
        server,
    };
    for node in &nodes {
        start.check_ready(node, &env.program)?;
    }
    // Ignores errors: the server may already be initialized.
    let _ = start.remote.run(
        &start.server,
        &format!("{SERVER_PROGRAM} -i"),
        Output::Shown,
    );
    for node in &nodes {
        start.initialize(node)?;
    }
    start.request(first, &name)?;
    start.sign(first, &name)?;
    start.import(first, &name)?;
    for node in others {
        start.copy_bundle(first, node)?;
    }
    Ok(())
}

const SERVER_PROGRAM: &str = "corosync-qnetd-certutil";

struct QuickStart {
    remote: Remote,
    /// Path of this program, the same on every node, with the option `--database` if it was given.
    program: String,
    server: OsString,
    server_db: PathBuf,
    node_db: PathBuf,
    existing: Existing,
    /// Random part of our file names, different for each quick start.
    token: String,
}

impl QuickStart {
    /// Checks that our program is installed on a node. Without `--replace`, the node must not have
    /// a database.
    fn check_ready(&self, node: &OsStr, program: &str) -> Result<(), Failure> {
        let db = self.node_db.display();
        let node_name = shown(node);
        if self.existing == Existing::Keep {
            let line = format!("[ -d {} ]", path(&self.node_db));
            let found = self.remote.run(node, &line, Output::Shown);
            if found.is_ok_and(|status| status.success()) {
                return Err(Failure::failed(format!(
                    "Node {node_name} seems to be already initialized. Please delete {db}"
                )));
            }
        }
        let status = self.remote.run(node, &self.program, Output::Hidden);
        check_status(status, "The program").map_err(|_| {
            Failure::failed(format!("Node {node_name} doesn't have {program} installed"))
        })
    }

    /// Creates a node's certificate database and imports the server's CA certificate.
    fn initialize(&self, node: &OsStr) -> Result<(), Failure> {
        let parent = self.node_db.parent().unwrap_or(&self.node_db);
        let file = parent.join(self.file("qnetd-cacert", "crt"));
        self.run_on(node, &format!("mkdir -p {}", path(parent)))?;
        let authority = self.server_db.join("qnetd-cacert.crt");
        self.remote
            .copy((&self.server, &authority), (node, &file))?;
        let program = &self.program;
        let file = path(&file);
        let line = match self.existing {
            Existing::Keep => format!("{program} -i -c {file}"),
            Existing::Replace => format!("{program} -i --replace -c {file}"),
        };
        self.run_on(node, &then_remove(&line, &file))
    }

    fn request(&self, node: &OsStr, name: &CertifiedName) -> Result<(), Failure> {
        let name = shell_word(name.as_str());
        self.run_on(node, &format!("{} -r -n {name}", self.program))
    }

    /// Copies the certificate request to the server, signs it there, and copies the certificate
    /// back.
    fn sign(&self, node: &OsStr, name: &CertifiedName) -> Result<(), Failure> {
        let request = self.server_db.join(self.file("qdevice-net-node", "crq"));
        let created = self.node_db.join("qdevice-net-node.crq");
        self.remote
            .copy((node, &created), (&self.server, &request))?;
        // Copy it to a name that needs no quoting in scp.
        let signed = path(&self.server_db.join(format!("cluster-{name}.crt")));
        let copied = self.server_db.join(self.file("qdevice-net-node", "crt"));
        let request = path(&request);
        let line = format!(
            "{SERVER_PROGRAM} -s -c {request} -n {} && cp {signed} {}",
            shell_word(name.as_str()),
            path(&copied)
        );
        self.run_on(&self.server, &then_remove(&line, &request))?;
        let target = self.node_db.join(self.file("qdevice-net-node", "crt"));
        let outcome = self.remote.copy((&self.server, &copied), (node, &target));
        self.run_on(&self.server, &format!("rm -f {}", path(&copied)))?;
        outcome
    }

    fn import(&self, node: &OsStr, name: &CertifiedName) -> Result<(), Failure> {
        let file = path(&self.node_db.join(self.file("qdevice-net-node", "crt")));
        let target = path(&self.node_db.join(format!("cluster-{name}.crt")));
        self.run_on(
            node,
            &format!("mv {file} {target} && {} -M -c {target}", self.program),
        )
    }

    /// Copies certificate and key from the first node to another and imports them.
    fn copy_bundle(&self, first: &OsStr, node: &OsStr) -> Result<(), Failure> {
        let bundle = self.node_db.join("qdevice-net-node.p12");
        self.remote.copy((first, &bundle), (node, &bundle))?;
        self.run_on(node, &format!("{} -m -c {}", self.program, path(&bundle)))
    }

    fn run_on(&self, host: &OsStr, line: &str) -> Result<(), Failure> {
        let status = self.remote.run(host, line, Output::Shown);
        check_status(status, &format!("Running {line} on {}", shown(host)))
    }

    fn file(&self, name: &str, kind: &str) -> String {
        format!("{name}.{}.{kind}", self.token)
    }
}

fn path(path: &Path) -> String {
    shell_word(&path.to_string_lossy())
}

/// Adds a command that removes a file. The exit status stays that of `line`.
fn then_remove(line: &str, file: &str) -> String {
    format!("{line}; status=$?; rm -f {file}; exit $status")
}

/// Remote shell and copy commands: `ssh` and `scp`, or replacements.
///
/// They inherit standard input and output, because they may ask for a password.
struct Remote {
    shell: Vec<OsString>,
    copy: Vec<OsString>,
    /// Temporary directory for files on their way between two other hosts. Removed on drop.
    temp_dir: TempDir,
}

/// Whether the output of a remote command is shown.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Output {
    Shown,
    Hidden,
}

impl Remote {
    /// Creates the commands for remote shell and copy. Each may have arguments, such as
    /// `ssh -p 22`.
    fn new(shell: &OsStr, copy: &OsStr) -> Result<Self, Failure> {
        let shell = words(shell);
        let copy = words(copy);
        if shell.is_empty() || copy.is_empty() {
            return Err(Failure::usage("The remote shell or copy command is empty."));
        }
        let temp_dir = tempfile::Builder::new()
            .prefix("corosync-qdevice-net-certutil-")
            .permissions(fs::Permissions::from_mode(0o700))
            .tempdir()
            .map_err(|error| {
                Failure::failed(format!("Cannot create a temporary directory: {error}"))
            })?;
        Ok(Self {
            shell,
            copy,
            temp_dir,
        })
    }

    /// Runs a shell command on a host as root.
    fn run(&self, host: &OsStr, line: &str, output: Output) -> io::Result<ExitStatus> {
        let mut command = command(&self.shell);
        command.arg(as_root(host)).arg(line);
        if output == Output::Hidden {
            command.stdout(Stdio::null());
        }
        command.status()
    }

    /// Copies a file from one host to another, as root on both.
    ///
    /// The copy goes through this host, because the two hosts may not be able to log in to each
    /// other.
    fn copy(&self, from: (&OsStr, &Path), to: (&OsStr, &Path)) -> Result<(), Failure> {
        let temp_file = self.temp_dir.path().join("file");
        let (from_host, from) = from;
        let (to_host, to) = to;
        let fetched = command(&self.copy)
            .arg(remote_path(from_host, from))
            .arg(&temp_file)
            .status();
        check_status(
            fetched,
            &format!("Copying {} from {}", from.display(), shown(from_host)),
        )?;
        // The scripts may leave an empty file when they fail.
        if fs::metadata(&temp_file).map_or(0, |file| file.len()) == 0 {
            return Err(Failure::failed(format!(
                "{} on {} is empty",
                from.display(),
                shown(from_host)
            )));
        }
        let sent = command(&self.copy)
            .arg(&temp_file)
            .arg(remote_path(to_host, to))
            .status();
        check_status(
            sent,
            &format!("Copying {} to {}", to.display(), shown(to_host)),
        )?;
        let _ = fs::remove_file(&temp_file);
        Ok(())
    }
}

/// Returns an error if a command failed.
fn check_status(status: io::Result<ExitStatus>, operation: &str) -> Result<(), Failure> {
    match status {
        Ok(status) if status.success() => Ok(()),
        Ok(status) => Err(Failure::failed(format!("{operation} failed ({status})"))),
        Err(error) => Err(Failure::failed(format!("{operation} failed: {error}"))),
    }
}

fn shown(host: &OsStr) -> String {
    host.to_string_lossy().into_owned()
}

fn command(words: &[OsString]) -> Command {
    // `new` ensures that there is a first word.
    let mut command = Command::new(&words[0]);
    command.args(&words[1..]);
    command
}

fn as_root(host: &OsStr) -> OsString {
    let mut user = OsString::from("root@");
    user.push(host);
    user
}

fn remote_path(host: &OsStr, path: &Path) -> OsString {
    let mut remote_path = as_root(host);
    remote_path.push(":");
    remote_path.push(path);
    remote_path
}

fn words(text: &OsStr) -> Vec<OsString> {
    let words = text.as_bytes().split(u8::is_ascii_whitespace);
    words
        .filter(|word| !word.is_empty())
        .map(|word| OsStr::from_bytes(word).to_owned())
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn quoted_word_survives_the_shell() {
        for word in ["plain", "two words", "it's $HOME `x` \"y\" \\", "", "-n"] {
            let line = format!("printf %s {}", shell_word(word));
            let output = Command::new("sh").args(["-c", &line]).output().unwrap();
            assert_eq!(String::from_utf8(output.stdout).unwrap(), word);
        }
    }

    #[test]
    fn command_can_have_several_words() {
        assert_eq!(
            words(OsStr::new(" ssh  -p 22\t-4 ")),
            ["ssh", "-p", "22", "-4"]
        );
        assert!(Remote::new(OsStr::new(" "), OsStr::new("scp")).is_err());
    }

    #[test]
    fn temp_dir_is_private_and_removed_on_drop() {
        use std::os::unix::fs::MetadataExt as _;
        let remote = Remote::new(OsStr::new("ssh"), OsStr::new("scp")).unwrap();
        let temp_dir = remote.temp_dir.path().to_owned();
        assert_eq!(fs::metadata(&temp_dir).unwrap().mode() & 0o777, 0o700);
        drop(remote);
        assert!(!temp_dir.exists());
    }
}
