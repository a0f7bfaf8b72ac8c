//! Simulated hosts: each has its own `/etc/corosync`, `/var/lib` and `/run` in a mount namespace.

use bed::namespaces::{self, Mount};
use bed::{servers, skip};
use libqdevice::report::Code;
use qdevice_health::checks::{self, Finding};
use rustix::fs::StatVfsMountFlags;
use std::collections::BTreeMap;
use std::ffi::OsStr;
use std::fs;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::process::{Command, Output, Stdio};
use std::sync::OnceLock;

/// Our programs.
pub(crate) const OURS: Programs = Programs {
    server: env!("CARGO_BIN_EXE_corosync-qnetd-certutil"),
    node: env!("CARGO_BIN_EXE_corosync-qdevice-net-certutil"),
};

/// Shell scripts of the C packages.
pub(crate) const SCRIPTS: Programs = Programs {
    server: "/usr/bin/corosync-qnetd-certutil",
    node: "/usr/sbin/corosync-qdevice-net-certutil",
};

/// Certificate programs of a server and of a node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Programs {
    pub(crate) server: &'static str,
    pub(crate) node: &'static str,
}

/// Returns the path of `corosync-qnetd-tool`.
pub(crate) fn tool() -> &'static str {
    static PATH: OnceLock<String> = OnceLock::new();
    PATH.get_or_init(|| servers::ours("corosync-qnetd-tool").display().to_string())
}

/// Formats the report of `doctor --json` as text, without the problems of a host on which no daemon
/// is installed. The exit status is that of the remaining findings.
pub(crate) fn about_certificates(doctor: &RunResult) -> RunResult {
    const OF_HOST: [Code; 3] = [Code::DaemonStopped, Code::NotEnabled, Code::Clock];
    let report: serde_json::Value = serde_json::from_str(&doctor.out).unwrap();
    let mut findings: Vec<Finding> = serde_json::from_value(report["findings"].clone()).unwrap();
    findings.retain(|finding| !OF_HOST.contains(&finding.code));
    RunResult {
        exit: Some(checks::worst(&findings) as i32),
        out: checks::text(&findings, "Fix"),
        err: doctor.err.clone(),
    }
}

/// Adds `--key-type p256` if our program creates a key and the test does not choose its type.
///
/// Generating the default RSA keys would take most of the time of these tests.
fn with_fast_key<'a>(program: &str, args: &[&'a str]) -> Vec<&'a str> {
    let mut args = args.to_vec();
    let creates_key = match args.first() {
        Some(&"-i") => program == OURS.server,
        Some(&("-r" | "--renew")) => program == OURS.node,
        _ => false,
    };
    let is_chosen = ["--key-type", "-k", "-g"]
        .iter()
        .any(|it| args.contains(it));
    if creates_key && !is_chosen {
        args.splice(1..1, ["--key-type", "p256"]);
    }
    args
}

/// Creates a command that runs one of our programs, with fast keys like [`Host::command`].
pub(crate) fn install_command(path: &Path, program: &str) {
    let creates_key = if program == OURS.server { "-i" } else { "-r" };
    let text = format!(
        "#!/bin/bash\n\
         case \" $* \" in *' {creates_key} '*) set -- \"$@\" --key-type p256 ;; esac\n\
         exec -a \"$0\" {program} \"$@\"\n"
    );
    bed::script::install(path, 0o755, &text);
}

/// A simulated host.
pub(crate) struct Host(Scratch);

/// Exit status and output of a program.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct RunResult {
    pub(crate) exit: Option<i32>,
    pub(crate) out: String,
    pub(crate) err: String,
}

impl Host {
    /// Creates a host with the directories of the packages. Returns `None` if the test is skipped.
    pub(crate) fn new() -> Option<Self> {
        if skip::without_namespaces() {
            return None;
        }
        if !Path::new("/etc/corosync").is_dir() {
            skip::because("corosync is not installed");
            return None;
        }
        // A build in the middle of a test would outlast its timeouts.
        servers::build_missing(&[
            "corosync-qnetd",
            "corosync-qnetd-tool",
            "corosync-qdevice",
            "corosync-qdevice-tool",
        ]);
        let scratch = Scratch::new();
        create_dirs(&scratch);
        Some(Self(scratch))
    }

    /// Like [`Host::new`], but also requires the scripts of the C packages.
    pub(crate) fn with_scripts() -> Option<Self> {
        for script in [SCRIPTS.server, SCRIPTS.node] {
            if !fs::read(script).is_ok_and(|text| text.starts_with(b"#!")) {
                skip::because(format!("{script} of the C packages is not installed"));
                return None;
            }
        }
        Self::new()
    }

    /// Creates a copy of this host.
    pub(crate) fn clone_host(&self) -> Self {
        let scratch = Scratch::new();
        let all = self.path(".");
        let copied = Command::new("cp").arg("-a").arg(all).arg(&scratch).status();
        assert!(copied.unwrap().success());
        Self(scratch)
    }

    /// Like [`Host::new`], but the directory `volume` is mounted on the server's database, as in
    /// some containers.
    pub(crate) fn with_volume() -> Option<Self> {
        let host = Self::new()?;
        for dir in ["volume", "qnetd/nssdb"] {
            fs::create_dir(host.path(dir)).unwrap();
        }
        Some(host)
    }

    /// Returns the directory that this host sees as `/etc/corosync`.
    pub(crate) fn etc(&self) -> &Path {
        &self.0
    }

    /// Returns the real path of a file that this host sees below `/etc/corosync`.
    pub(crate) fn path(&self, below: &str) -> PathBuf {
        self.0.join(below)
    }

    /// Creates a command that runs on this host. Our programs create P-256 keys unless `args` has a
    /// key type.
    pub(crate) fn command(&self, program: &str, args: &[&str]) -> Command {
        let mut mounts = vec![
            Mount::Stored(self.etc().into(), "/etc/corosync"),
            Mount::Stored(self.path("lib"), "/var/lib"),
            Mount::Stored(self.path("run"), "/run"),
        ];
        if self.path("volume").is_dir() {
            mounts.push(Mount::Stored(self.path("volume"), SERVER_DB));
        }
        let mut command = namespaces::enter(&[], &mounts, program);
        command
            .args(with_fast_key(program, args))
            .stdin(Stdio::null());
        command
    }

    /// Runs a program on this host.
    pub(crate) fn run(&self, program: &str, args: &[&str]) -> RunResult {
        RunResult::of(self.command(program, args).output().unwrap(), program)
    }

    /// Runs a program that must succeed. Returns its standard output.
    pub(crate) fn run_ok(&self, program: &str, args: &[&str]) -> String {
        let result = self.run(program, args);
        assert_eq!(result.exit, Some(0), "{program} {args:?}: {result:?}");
        result.out
    }

    /// Runs `corosync-qnetd-tool` on this host.
    pub(crate) fn tool(&self, args: &[&str]) -> RunResult {
        self.run(tool(), args)
    }

    /// Like [`Host::run_ok`], for `corosync-qnetd-tool`.
    pub(crate) fn tool_ok(&self, args: &[&str]) -> String {
        self.run_ok(tool(), args)
    }

    /// Runs the arbiter's `doctor`, and keeps only the problems of the certificates.
    pub(crate) fn doctor(&self) -> RunResult {
        about_certificates(&self.tool(&["doctor", "--json"]))
    }

    /// Enrols a cluster with this host as server and node.
    pub(crate) fn enrol(&self, server: Programs, node: Programs, name: &str) {
        self.enrol_with_key(server, node, name, "p256");
    }

    /// Like [`Host::enrol`], with this type for the keys of our programs.
    pub(crate) fn enrol_with_key(
        &self,
        server: Programs,
        node: Programs,
        name: &str,
        key_type: &str,
    ) {
        let options = ["--key-type", key_type];
        let key = if node == OURS { &options[..] } else { &[] };
        self.init_server(server, key_type);
        self.run_ok(node.node, &["-i", "-c", AUTHORITY]);
        self.run_ok(node.node, &[&["-r", "-n", name], key].concat());
        self.run_ok(server.server, &["-s", "-c", REQUEST, "-n", name]);
        self.run_ok(node.node, &["-M", "-c", &signed(name)]);
    }

    /// Creates the CA and the certificate of the server. `key_type` applies to our programs.
    ///
    /// RSA keys take long to generate. So all hosts share one CA of the scripts, and one of ours
    /// with `rsa2048`.
    fn init_server(&self, programs: Programs, key_type: &str) {
        const ARCHIVE: &str = "/etc/corosync/ca.tar";
        // Archives in memory, because a static directory would never be removed.
        static OF_SCRIPTS: OnceLock<Vec<u8>> = OnceLock::new();
        static OF_OURS: OnceLock<Vec<u8>> = OnceLock::new();
        let ours = ["-i", "--key-type", key_type];
        let (shared, args) = match (programs, key_type) {
            (SCRIPTS, _) => (&OF_SCRIPTS, &["-i"][..]),
            (_, "rsa2048") => (&OF_OURS, &ours[..]),
            _ => {
                self.run_ok(programs.server, &ours);
                return;
            }
        };
        let archive = shared.get_or_init(|| {
            let first = self.clone_host();
            first.run_ok(programs.server, args);
            first.run_ok("tar", &["-cf", ARCHIVE, "-C", "/etc/corosync", "qnetd"]);
            fs::read(first.path("ca.tar")).unwrap()
        });
        fs::write(self.path("ca.tar"), archive).unwrap();
        self.run_ok("tar", &["-xpf", ARCHIVE, "-C", "/etc/corosync"]);
        fs::remove_file(self.path("ca.tar")).unwrap();
    }

    /// Checks with NSS that the certificates of the node and of the server are valid.
    pub(crate) fn assert_valid(&self) {
        let verify = |usage, nickname, dir| {
            self.run_ok("certutil", &["-V", "-u", usage, "-n", nickname, "-d", dir])
        };
        let valid = "PROGRAM: certificate is valid\n";
        assert_eq!(verify("C", NICKNAME, NODE_DB), valid);
        assert_eq!(verify("V", "QNetd Cert", SERVER_DB), valid);
    }

    /// Returns the mode, the owner and `empty` or `filled` for each file in a directory.
    pub(crate) fn files(&self, below: &str) -> BTreeMap<String, String> {
        let mut found = BTreeMap::new();
        let entries = fs::read_dir(self.path(below)).into_iter().flatten();
        for entry in entries.map(Result::unwrap) {
            let metadata = entry.metadata().unwrap();
            let content = if metadata.len() == 0 {
                "empty"
            } else {
                "filled"
            };
            let (mode, user, group) = (metadata.mode() & 0o7777, metadata.uid(), metadata.gid());
            let name = entry.file_name().into_string().unwrap();
            found.insert(name, format!("{mode:o} {user}:{group} {content}"));
        }
        found
    }
}

/// State of a host at the start of a test.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Start {
    Nothing,
    /// The server is initialized.
    Server,
    /// The server and the node are initialized.
    Node,
    /// The node has created a request.
    Requested,
    /// The server has signed the request.
    Signed,
    /// The node has imported and exported the certificate.
    Enrolled,
}

/// One host for each [`Start`] state.
pub(crate) struct Stages(Vec<(Start, Host)>);

impl Stages {
    pub(crate) fn new(programs: Programs) -> Option<Self> {
        let host = if programs == OURS {
            Host::new()?
        } else {
            Host::with_scripts()?
        };
        fs::write(host.path("garbage"), "this is nothing\n").unwrap();
        let signed = signed("c");
        let server = host.clone_host();
        server.init_server(programs, "p256");
        let steps: [(Start, &str, &[&str]); 4] = [
            (Start::Node, programs.node, &["-i", "-c", AUTHORITY]),
            (Start::Requested, programs.node, &["-r", "-n", "c"]),
            (
                Start::Signed,
                programs.server,
                &["-s", "-c", REQUEST, "-n", "c"],
            ),
            (Start::Enrolled, programs.node, &["-M", "-c", &signed]),
        ];
        let mut stages = vec![(Start::Nothing, host), (Start::Server, server)];
        for (reached, program, args) in steps {
            let next = stages[stages.len() - 1].1.clone_host();
            next.run_ok(program, args);
            stages.push((reached, next));
        }
        Some(Self(stages))
    }

    pub(crate) fn host(&self, start: Start) -> Host {
        let stage = self.0.iter().find(|(reached, _)| *reached == start);
        stage.unwrap().1.clone_host()
    }
}

/// Creates a host with an enrolled cluster `c`, if NSS's tools are installed.
pub(crate) fn enrolled() -> Option<Host> {
    enrolled_with_key("p256")
}

/// Like [`enrolled`], with this type of keys.
pub(crate) fn enrolled_with_key(key_type: &str) -> Option<Host> {
    if skip::without(&["certutil"]) {
        return None;
    }
    let host = Host::new()?;
    host.enrol_with_key(OURS, OURS, "c", key_type);
    Some(host)
}

impl RunResult {
    fn of(output: Output, program: &str) -> Self {
        let text = |bytes: Vec<u8>| String::from_utf8_lossy(&bytes).replace(program, "PROGRAM");
        Self {
            exit: output.status.code(),
            out: text(output.stdout),
            err: text(output.stderr),
        }
    }
}

/// Returns whether a line in the output of a script comes from NSS's tools. Programs that call the
/// scripts ignore these lines.
pub(crate) fn is_nss_output(line: &str) -> bool {
    line.is_empty()
        || line.contains("[y/N]?")
        || line.starts_with("password file contains no data")
        || line.starts_with("Generating key.")
        || line.starts_with("Notice: Trust flag u")
}

/// Creates the directories of a host in `root`, like the packages do.
pub(crate) fn create_dirs(root: &Path) {
    for dir in [
        "qnetd",
        "qdevice/net",
        "lib/corosync",
        "lib/corosync-qnetd",
        "run/corosync-qnetd",
    ] {
        fs::create_dir_all(root.join(dir)).unwrap();
    }
}

/// CA certificate of the server.
pub(crate) const AUTHORITY: &str = "/etc/corosync/qnetd/nssdb/qnetd-cacert.crt";
pub(crate) const REQUEST: &str = "/etc/corosync/qdevice/net/nssdb/qdevice-net-node.crq";
pub(crate) const BUNDLE: &str = "/etc/corosync/qdevice/net/nssdb/qdevice-net-node.p12";
pub(crate) const SERVER_DB: &str = "/etc/corosync/qnetd/nssdb";
pub(crate) const NODE_DB: &str = "/etc/corosync/qdevice/net/nssdb";

/// Nickname of the cluster's certificate.
pub(crate) const NICKNAME: &str = "Cluster Cert";

/// File with invalid content.
pub(crate) const GARBAGE: &str = "/etc/corosync/garbage";

pub(crate) fn signed(name: &str) -> String {
    format!("{SERVER_DB}/cluster-{name}.crt")
}

/// Temporary directory, removed on drop.
pub(crate) struct Scratch(tempfile::TempDir);

impl Scratch {
    pub(crate) fn new() -> Self {
        Self(tempfile::tempdir_in(scratch_parent()).unwrap())
    }
}

/// Returns a directory in memory if it has space and programs can run there.
///
/// NSS waits for the disk after every change of a database.
fn scratch_parent() -> PathBuf {
    const SPACE: u64 = 1 << 28;
    let memory = Path::new("/dev/shm");
    let suits = rustix::fs::statvfs(memory).is_ok_and(|state| {
        let may_run = !state.f_flag.contains(StatVfsMountFlags::NOEXEC);
        may_run && state.f_bavail * state.f_frsize > SPACE
    });
    if suits {
        memory.to_owned()
    } else {
        std::env::temp_dir()
    }
}

impl std::ops::Deref for Scratch {
    type Target = Path;

    fn deref(&self) -> &Path {
        self.0.path()
    }
}

impl AsRef<OsStr> for Scratch {
    fn as_ref(&self) -> &OsStr {
        self.0.path().as_os_str()
    }
}
