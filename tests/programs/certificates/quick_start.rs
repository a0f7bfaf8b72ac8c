//! Tests `-Q` on simulated hosts, with fake `ssh` and `scp` programs.

use crate::host::{Host, OURS, Programs, SCRIPTS, Scratch, create_dirs, install_command};
use bed::namespaces::ENTER;
use qdevice_pki::certs::{Access, Database};
use std::fs;
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};
use std::process::{Command, Output};

/// Simulated hosts of a server and its nodes, with the fake `ssh` and `scp`.
struct Fleet {
    root: Scratch,
}

/// `$ENTER` is replaced.
const SSH: &str = "#!/bin/sh
dir=$(dirname \"$0\")
host=${1#root@}
echo \"$host: $2\" >> \"$dir/log\"
[ -d \"$dir/hosts/$host\" ] || exit 255
files=$dir/hosts/$host
exec '$ENTER' '' \"$files\" /etc/corosync \"$files/lib\" /var/lib \"$files/run\" /run -- sh -c \"$2\"
";

const SCP: &str = "#!/bin/sh
dir=$(dirname \"$0\")
[ -e \"$dir/no-copies\" ] && exit 1
real() {
    case $1 in
    *:/etc/corosync/*) host=${1%%:*}; echo \"$dir/hosts/${host#root@}/${1#*:/etc/corosync/}\" ;;
    *:/tmp/*) host=${1%%:*}; echo \"/tmp/${1#*:/tmp/}\" ;;
    *) echo \"$1\" ;;
    esac
}
exec cp \"$(real \"$1\")\" \"$(real \"$2\")\"
";

impl Fleet {
    /// Creates the hosts. `server` selects the program on the server.
    fn new(server: Programs) -> Option<Self> {
        if server == SCRIPTS {
            Host::with_scripts()?;
        }
        Host::new()?;
        let fleet = Self {
            root: Scratch::new(),
        };
        for host in ["server", "n1", "n2", "n3"] {
            create_dirs(&fleet.path(host));
        }
        let ssh = SSH.replace("$ENTER", ENTER);
        for (name, text) in [("ssh", &*ssh), ("scp", SCP)] {
            bed::script::install(&fleet.root.join(name), 0o755, text);
        }
        let command = fleet.root.join("corosync-qnetd-certutil");
        if server == SCRIPTS {
            symlink(server.server, command).unwrap();
        } else {
            install_command(&command, server.server);
        }
        install_command(&fleet.root.join(NODE), OURS.node);
        Some(fleet)
    }

    fn path(&self, host: &str) -> PathBuf {
        self.root.join("hosts").join(host)
    }

    fn run(&self, program: &str, args: &[&str]) -> Output {
        let path = std::env::var("PATH").unwrap();
        Command::new(program)
            .args(args)
            .env("PATH", format!("{}:{path}", self.root.display()))
            .output()
            .unwrap()
    }

    /// Runs an example command on a host. First copies each file named in the command from the host
    /// with its newest version.
    fn run_example(&self, host: &str, line: &str) -> String {
        let files = self.root.join("files");
        fs::create_dir_all(&files).unwrap();
        let ends = [".crt", ".crq", ".p12"];
        for name in line.split_whitespace() {
            if !ends.iter().any(|end| name.ends_with(end)) {
                continue;
            }
            let dirs = ["server/qnetd", "n1/qdevice/net", "n2/qdevice/net"];
            let places = dirs.map(|dir| self.path(dir).join("nssdb").join(name));
            let newest = places.iter().max_by_key(|file| {
                let found = fs::metadata(file);
                found.and_then(|found| found.modified()).ok()
            });
            fs::copy(newest.unwrap(), files.join(name)).unwrap();
        }
        let script = format!("cd {} && {line}", files.display());
        let output = self.run("ssh", &[&format!("root@{host}"), &script]);
        assert!(output.status.success(), "{host}: {line}: {output:?}");
        String::from_utf8(output.stdout).unwrap()
    }

    fn log(&self) -> String {
        fs::read_to_string(self.root.join("log")).unwrap_or_default()
    }

    fn names(&self, host: &str, below: &str) -> Vec<String> {
        let dir = self.path(host).join(below);
        let entries = fs::read_dir(dir).into_iter().flatten();
        let mut names: Vec<_> = entries
            .map(|entry| entry.unwrap().file_name().into_string().unwrap())
            .collect();
        names.sort();
        names
    }
}

/// Our program for nodes, which every host has in its path.
const NODE: &str = "corosync-qdevice-net-certutil";

fn text(output: &Output) -> String {
    String::from_utf8_lossy(&output.stderr).into_owned()
}

/// Returns whether the node's database has the cluster's certificate and key.
fn enrolled(node: &Path) -> bool {
    let database = Database::open(&node.join("qdevice/net/nssdb"), Access::Read).unwrap();
    let [certificate] = &database.named("Cluster Cert").unwrap()[..] else {
        return false;
    };
    database.private_key_of(certificate).unwrap().is_some()
}

#[test]
fn quick_start_enrols_nodes_with_any_name() {
    for name in ["hacluster", "it's $(touch x) \"c\" ü"] {
        let Some(fleet) = Fleet::new(OURS) else {
            return;
        };
        let (ssh, scp) = (fleet.root.join("ssh"), fleet.root.join("scp"));
        let (ssh, scp) = (ssh.to_str().unwrap(), scp.to_str().unwrap());
        let args = [
            "-Q", "-S", ssh, "-C", scp, "-n", name, "server", "n1", "n2", "n3",
        ];
        let output = fleet.run(NODE, &args);
        assert!(output.status.success(), "{output:?}\n{}", fleet.log());
        for node in ["n1", "n2", "n3"] {
            assert!(enrolled(&fleet.path(node)), "{node}");
            // No copied file is left.
            assert_eq!(fleet.names(node, "qdevice/net"), ["nssdb"]);
        }
        let signed = format!("cluster-{name}.crt");
        assert!(
            fleet
                .path("n1")
                .join("qdevice/net/nssdb")
                .join(&signed)
                .is_file()
        );
        let expected = [
            "cert9.db",
            &signed,
            "key4.db",
            "noise.txt",
            "pkcs11.txt",
            "pwdfile.txt",
            "qnetd-cacert.crt",
            "serial.txt",
        ];
        assert_eq!(fleet.names("server", "qnetd/nssdb"), expected);
    }
}

#[test]
fn quick_start_leaves_same_files_as_script() {
    let Some(theirs) = Fleet::new(SCRIPTS) else {
        return;
    };
    let args = ["-Q", "-n", "c", "server", "n1", "n2"];
    assert!(theirs.run(SCRIPTS.node, &args).status.success());
    for server in [OURS, SCRIPTS] {
        let ours = Fleet::new(server).unwrap();
        let output = ours.run(NODE, &args);
        assert!(output.status.success(), "{output:?}\n{}", ours.log());
        let _ = fs::remove_file("/tmp/qdevice-net-node.crq");
        for (host, dir) in [
            ("server", "qnetd/nssdb"),
            ("n1", "qdevice/net/nssdb"),
            ("n2", "qdevice/net/nssdb"),
        ] {
            assert_eq!(ours.names(host, dir), theirs.names(host, dir), "{host}");
        }
        assert!(enrolled(&ours.path("n2")));
    }
}

#[test]
fn quick_start_stops_at_first_error() {
    let Some(fleet) = Fleet::new(OURS) else {
        return;
    };
    let quick_start = |hosts: &[&str]| {
        let args: Vec<&str> = ["-Q", "-n", "c"].iter().chain(hosts).copied().collect();
        fleet.run(NODE, &args)
    };
    let unreachable = quick_start(&["server", "n1", "elsewhere"]);
    assert_eq!(unreachable.status.code(), Some(1));
    let expected = format!(
        "Node elsewhere doesn't have {} installed\n",
        fleet.root.join(NODE).display()
    );
    assert_eq!(text(&unreachable), expected);
    assert!(
        !fleet.path("server").join("qnetd/nssdb").exists(),
        "it started too early"
    );

    fs::write(fleet.root.join("no-copies"), "").unwrap();
    let stopped = quick_start(&["server", "n1"]);
    assert_eq!(stopped.status.code(), Some(1));
    assert!(
        text(&stopped)
            .starts_with("Copying /etc/corosync/qnetd/nssdb/qnetd-cacert.crt from server failed")
    );
    assert!(!fleet.path("n1").join("qdevice/net/nssdb").exists());
    fs::remove_file(fleet.root.join("no-copies")).unwrap();

    // The server is already initialized, which is not an error.
    assert!(quick_start(&["server", "n1"]).status.success());
    let again = quick_start(&["server", "n2", "n1"]);
    assert_eq!(again.status.code(), Some(1));
    let dir = "/etc/corosync/qdevice/net/nssdb";
    let expected = format!("Node n1 seems to be already initialized. Please delete {dir}\n");
    assert_eq!(text(&again), expected);
    assert!(
        !fleet.path("n2").join("qdevice/net/nssdb").exists(),
        "it started too early"
    );
}

#[test]
fn nodes_of_another_server_are_enrolled_again() {
    let (Some(fleet), Some(other)) = (Fleet::new(OURS), Fleet::new(OURS)) else {
        return;
    };
    let start = ["-Q", "-n", "c", "server", "n1", "n2"];
    assert!(other.run(NODE, &start).status.success());
    for node in ["n1", "n2"] {
        let from = other.path(node).join("qdevice");
        let mut copy = Command::new("cp");
        let copied = copy.arg("-a").arg(from).arg(fleet.path(node)).status();
        assert!(copied.unwrap().success());
    }
    let before = fs::read(fleet.path("n1").join("qdevice/net/nssdb/cert9.db")).unwrap();
    let replace = ["-Q", "--replace", "-n", "c", "server", "n1", "n2"];
    // A failure must not cost the nodes their certificates.
    fs::write(fleet.root.join("no-copies"), "").unwrap();
    assert!(!fleet.run(NODE, &replace).status.success());
    assert!(enrolled(&fleet.path("n1")));
    fs::remove_file(fleet.root.join("no-copies")).unwrap();
    let output = fleet.run(NODE, &replace);
    assert!(output.status.success(), "{output:?}\n{}", fleet.log());
    let authority = |dir: PathBuf| {
        let database = Database::open(&dir, Access::Read).unwrap();
        database.named("QNet CA").unwrap()[0].to_der().unwrap()
    };
    for node in ["n1", "n2"] {
        let node = fleet.path(node);
        assert!(enrolled(&node));
        let trusted = authority(node.join("qdevice/net/nssdb"));
        assert_eq!(trusted, authority(fleet.path("server").join("qnetd/nssdb")));
    }
    let kept = fleet.path("n1").join("qdevice/net/nssdb.old1/cert9.db");
    assert_eq!(fs::read(kept).unwrap(), before);
}

/// Runs the examples of both manual pages in their order.
#[test]
fn examples_of_manual_pages_work() {
    let Some(mut fleet) = Fleet::new(OURS) else {
        return;
    };
    let examples = [
        corosync_net_certutil::node_command(),
        corosync_net_certutil::server_command(),
    ]
    .map(|program| program.get_after_help().unwrap().to_string());
    let lines: Vec<&str> = examples.iter().flat_map(|text| text.lines()).collect();
    let quick_start = lines.iter().find(|line| line.contains(" -Q -n ")).unwrap();
    for pair in lines.chunks(2) {
        let [comment, line] = pair else {
            panic!("{pair:?}");
        };
        if line.contains("TOKEN") {
            // `joining.rs` runs this command, which needs a running server.
            continue;
        }
        let starts_anew = ["without ssh", "once"]
            .iter()
            .any(|word| comment.contains(word));
        if starts_anew {
            fleet = Fleet::new(OURS).unwrap();
        }
        let hosts: &[&str] = match *comment {
            _ if line.starts_with("corosync-qnetd-certutil") => &["server"],
            all if all.contains("every node") => &["n1", "n2"],
            others if others.contains("other nodes") => &["n2"],
            _ => &["n1"],
        };
        let run = |host: &str, line: &str| {
            let line = line
                .replace("qnetd.example.org", "server")
                .replace("node1", "n1")
                .replace("node2", "n2");
            fleet.run_example(host, &line.replace("CLUSTER", "c"))
        };
        for host in hosts {
            run(host, line);
        }
        if comment.contains("once") {
            run("n1", quick_start);
        }
    }
}
