//! A host with Cockpit, our pages and the real tools. Cockpit runs as an ordinary user.

use crate::browser::Browser;
use crate::bus::{AuditedBus, has_owner, property, start, start_bus, wait_for};
use crate::clusters::Clusters;
use crate::inside::is_inside_with;
use crate::{QDEVICE, QNETD, ROOT, testbed};
use bed::bus::top;
use bed::process::Process;
use bed::script::install;
use e2e::stage::{TOGETHER, Testbed};
use serde_json::json;
use std::fs;
use std::io::Write as _;
use std::net::TcpStream;
use std::os::unix::fs::symlink;
use std::path::Path;
use std::process::Command;

/// Runs a test in namespaces with a network of its own. `name` starts with the module.
pub(crate) fn is_inside(name: &str) -> bool {
    let programs = ["chromium", "cockpit-bridge", "setpriv", "ip", "nft"];
    // The pages need a fixed port, so each test has a network of its own.
    let inside = is_inside_with(name, &["--net"], &programs);
    if inside {
        run("ip", &["link", "set", "lo", "up"]);
        install_tools();
        install_pages();
    }
    inside
}

pub(crate) fn run(program: &str, args: &[&str]) {
    assert!(Command::new(program).args(args).status().unwrap().success());
}

fn install_tools() {
    // Mounted, because other users may not be able to reach the original.
    fs::write("/run/tools", "").unwrap();
    run(
        "mount",
        &["--bind", env!("CARGO_BIN_EXE_loopback-demo"), "/run/tools"],
    );
    for tool in ["qnetd-tool", "qdevice-tool"] {
        let script = format!(
            "#!/bin/sh\nVOTEQUORUM=$(cat {QUORUM} 2>/dev/null) exec /run/tools {tool} \"$@\"\n"
        );
        install(Path::new(&format!("/run/corosync-{tool}")), 0o755, &script);
    }
}

/// File with the state of the simulated votequorum. Like corosync, it answers only to root.
const QUORUM: &str = "/run/quorum";

fn install_pages() {
    for package in ["qnetd", "qdevice"] {
        let folder = Path::new("/run/share/cockpit").join(package);
        fs::create_dir_all(&folder).unwrap();
        for source in ["shared", package] {
            for file in fs::read_dir(top("cockpit").join(source)).unwrap() {
                let file = file.unwrap();
                fs::copy(file.path(), folder.join(file.file_name())).unwrap();
            }
        }
    }
    // Instead of sudo, two named pipes connect Cockpit to a bridge that runs as root.
    let relay = "cat /run/from-root & exec cat >/run/to-root";
    let bridge = json!({"privileged": true, "label": "pipes", "spawn": ["/bin/sh", "-c", relay]});
    fs::create_dir("/run/share/cockpit/root").unwrap();
    let manifest = json!({"bridges": [bridge]}).to_string();
    fs::write("/run/share/cockpit/root/manifest.json", manifest).unwrap();
}

const PATH: &str = "/run:/usr/bin:/bin";

pub(crate) fn url(package: &str, fragment: &str) -> String {
    format!("http://127.0.0.1:9090/cockpit/@localhost/{package}/index.html#/{fragment}")
}

/// Starts Cockpit with limited access, and opens the page of a package.
pub(crate) fn open(package: &str, fragment: &str) -> (Browser, Process) {
    let mut command = Command::new("setpriv");
    command
        .args(["--reuid=nobody", "--regid=nogroup", "--clear-groups"])
        .args([
            "/usr/lib/cockpit/cockpit-ws",
            "--no-tls",
            "--address=127.0.0.1",
            "--port=9090",
        ])
        .arg("--local-session=cockpit-bridge")
        .env("PATH", PATH)
        .env("HOME", "/run/home")
        .env("XDG_DATA_HOME", "/run/share");
    let cockpit = start(&mut command);
    wait_for("Cockpit", || TcpStream::connect("127.0.0.1:9090").is_ok());
    (Browser::open(&url(package, fragment)), cockpit)
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Access {
    Limited,
    Administrative,
}

impl Access {
    /// Gives a new session this level of access. Returns the bridge that runs as root.
    pub(crate) fn gain(self, browser: &mut Browser) -> Option<Process> {
        (self == Self::Administrative).then(|| gain_access(browser))
    }
}

/// Turns on administrative access, with the call that Cockpit's button makes.
pub(crate) fn gain_access(browser: &mut Browser) -> Process {
    run("mkfifo", &["--mode=666", "/run/from-root", "/run/to-root"]);
    let bridge = "exec cockpit-bridge </run/to-root >/run/from-root";
    let root = start(
        Command::new("sh")
            .args(["-c", bridge])
            .env("PATH", PATH)
            .env("HOME", "/run"),
    );
    browser.until("window.cockpit !== undefined");
    let script = "(async () => {
        const internal = cockpit.dbus(null, {bus: 'internal'});
        const superuser = internal.proxy('cockpit.Superuser', '/superuser');
        await superuser.wait();
        const name = superuser.Bridges.find(name => ['pipes', 'sh'].includes(name));
        await superuser.call('Start', [name], {timeout: 60000});
        return await cockpit.spawn(['id', '-u'], {superuser: 'require'});
    })().catch(JSON.stringify)";
    assert_eq!(browser.run(script), json!("0\n"));
    root
}

/// Tells the tool of a daemon where the socket and the history are.
fn write_options(daemon: &str, socket: &Path, setting: &str, file: &str) {
    let options = format!(
        "COROSYNC_{}_OPTIONS=\"-S {setting}={}\"\n",
        daemon.to_uppercase(),
        socket.with_file_name(file).display()
    );
    fs::write(format!("/etc/default/corosync-{daemon}"), options).unwrap();
    let folder = format!("/run/corosync-{daemon}");
    fs::create_dir(&folder).unwrap();
    symlink(socket, format!("{folder}/corosync-{daemon}.sock")).unwrap();
}

/// Starts an arbiter with these clusters and their numbers of nodes.
pub(crate) fn arbiter_with(clusters: &[(&str, u32)]) -> (AuditedBus, Testbed, Clusters) {
    let bus = start_bus();
    let mut testbed = testbed();
    write_options(
        "qnetd",
        &testbed.arbiter_socket(),
        "state_file",
        "arbiter.state",
    );
    testbed.start_arbiter().unwrap();
    let mut all = Clusters::new(testbed.address());
    for (name, nodes) in clusters {
        all.add(name, *nodes);
    }
    wait_for("the name", || has_owner(QNETD));
    (bus, testbed, all)
}

/// Waits until the arbiter has seen a cluster healthy, because only then does it report its loss.
pub(crate) fn wait_until_known(cluster: &str) {
    let path = format!("{ROOT}/cluster/{cluster}");
    let level = || property(QNETD, &path, "org.corosync.Qnetd1.Cluster", "HealthLevel");
    wait_for("the health level", || level() == "s \"ok\"");
}

/// Starts the daemons of a cluster with two nodes. The page and the tool see those of node 1.
pub(crate) fn start_nodes(testbed: &mut Testbed) {
    configure_node(testbed, &testbed.address().ip().to_string());
    run_nodes(testbed);
}

/// Writes the files from which the tool learns about node 1. `hosts` are its arbiters.
pub(crate) fn configure_node(testbed: &Testbed, hosts: &str) {
    write_options(
        "qdevice",
        &testbed.node_socket(1),
        "server_file",
        "servers.json",
    );
    // The doctor looks for this node in its node list.
    run("ip", &["address", "add", "192.0.2.1/32", "dev", "lo"]);
    let node =
        |id| format!("node {{\nname: node{id}\nnodeid: {id}\nring0_addr: 192.0.2.{id}\n}}\n");
    let conf = format!(
        "totem {{\nversion: 2\ncluster_name: loopback\n}}\nnodelist {{\n{}{}}}\n\
         quorum {{\nprovider: corosync_votequorum\ndevice {{\nmodel: net\nvotes: 1\n\
         timeout: 4000\nnet {{\nhost: {hosts}\nport: {}\ntls: off\n\
         algorithm: ffsplit\n}}\n}}\n}}\n",
        node(1),
        node(2),
        testbed.address().port(),
    );
    fs::write("/etc/corosync/corosync.conf", conf).unwrap();
}

/// Starts the two daemons of [`start_nodes`], and waits until they have the vote.
pub(crate) fn run_nodes(testbed: &mut Testbed) {
    set_members(&[1, 2], 1);
    for id in [1, 2] {
        testbed.start_node(id, &[1, 2], &[]).unwrap();
        testbed.send_event(id, "ring 1/4 sees 1 2").unwrap();
        wait_for("the name", || has_owner(QDEVICE));
    }
    testbed.until_cast(&[1, 2], TOGETHER, true).unwrap();
}

/// Sets what votequorum tells the tool on node 1: its members, and the votes that the device casts.
pub(crate) fn set_members(members: &[u32], cast: usize) {
    set_votequorum(members, &["registered", "alive", "cast-vote"][..2 + cast]);
}

/// Variant of [`set_members`] that takes the flags of the nodes' devices.
pub(crate) fn set_votequorum(members: &[u32], flags: &[&str]) {
    let voter = |id| {
        let state = if members.contains(&id) {
            "member"
        } else {
            "dead"
        };
        json!({"id": id, "state": state, "votes": 1, "device": flags})
    };
    let total = members.len() + usize::from(flags.contains(&"cast-vote"));
    let view = json!({
        "schema": 1, "report": "qdevice-quorum", "version": "1", "at_ms": 1, "node": 1,
        "quorate": total >= 2, "expected_votes": 3, "highest_expected": 3, "quorum": 2,
        "total_votes": total, "flags": [], "nodes": [voter(1), voter(2)], "device_votes": 1,
        "token_ms": 3000, "consensus_ms": 3600
    });
    let mut file = tempfile::NamedTempFile::new_in("/run").unwrap();
    write!(file, "{view}").unwrap();
    file.persist(QUORUM).unwrap();
}

/// Reloads node 1 with this mode and this command for its heuristics.
pub(crate) fn set_heuristics(testbed: &mut Testbed, mode: &str, command: &str) {
    for (key, value) in [
        ("timeout", "30000"),
        ("interval", "1000"),
        ("exec_check", command),
        ("mode", mode),
    ] {
        let event = format!("set quorum.device.heuristics.{key} {value}");
        testbed.send_event(1, &event).unwrap();
    }
}

/// Stops the corosync of node 1 from replying to its daemon and to the tool.
pub(crate) fn hang_corosync(testbed: &mut Testbed) {
    fs::remove_file(QUORUM).unwrap();
    testbed.send_event(1, "freeze").unwrap();
    // The daemon waits for the reply to its next poll.
    testbed.send_event(1, "ring 1/16 sees 1").unwrap();
}

/// Runs `corosync-TOOL` as root and returns its output.
pub(crate) fn output_of(tool: &str, args: &[&str]) -> String {
    let mut command = Command::new(format!("/run/corosync-{tool}"));
    let output = command.args(args).env("PATH", PATH).output().unwrap();
    String::from_utf8(output.stdout).unwrap()
}
