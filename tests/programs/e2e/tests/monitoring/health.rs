//! Leads clusters into trouble. Checks that all outputs of a node name the same cause and fix, and
//! that the fix works.

use super::nagios::check;
use super::{ALL, json, tool};
use bed::namespaces::{IsolatedTest, empty};
use e2e::authority::{TLS, new_authority};
use e2e::stage::{Programs, Signal, Testbed, upstream_arbiter};
use libqdevice::base::Millis;
use qdevice_system::clock;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::fs;
use std::path::PathBuf;
use std::process::Command;

const A: &str = "127.0.0.11";
const B: &str = "127.0.0.12";
const C: &str = "127.0.0.13";
const TAKE_OVER: &str = "corosync-qdevice-tool take-over";

#[test]
fn split_and_lost_arbiter() {
    let Some(mut cluster) = Cluster::inside("split_and_lost_arbiter") else {
        return;
    };
    cluster.start(1, A);
    cluster.start(2, A);
    cluster.shows(
        1,
        "no-arbiter",
        "This node is not connected to 127.0.0.11: ",
    );
    let mut arbiter = arbiter(A, "");
    // The nodes reconnect after random pauses.
    cluster.until("node 2 has the vote", |this| {
        this.status(2)["health"]["state"] == "healthy"
    });
    cluster.shows(1, "healthy", "This node has the vote of 127.0.0.11");

    cluster.form(&[&[1], &[2]]);
    cluster.shows(1, "node-missing", "node2 is down or cut off");
    cluster.shows(
        2,
        "not-chosen",
        "No quorum. This partition was denied the vote by",
    );
    arbiter.kill_arbiter().unwrap();
    let remedy = cluster.shows(1, "no-arbiter", "No quorum. This node is not connected");
    assert!(
        remedy.contains("start node2, or start corosync-qnetd"),
        "{remedy}"
    );
}

#[test]
fn several_arbiters_and_heuristics() {
    let Some(mut cluster) = Cluster::inside("several_arbiters_and_heuristics") else {
        return;
    };
    let mut arbiters = vec![arbiter(A, ""), arbiter(B, "")];
    let passive = "echo 'corosync-qdevice: passive node' >&2; exit 1";
    for (id, script) in [(1, passive), (2, "exit 1")] {
        let file = format!("/run/heuristics{id}");
        bed::script::install(file.as_ref(), 0o755, &format!("#!/bin/sh\n{script}\n"));
        let command = format!("quorum.device.heuristics.exec_a={file}");
        let keys = ["quorum.device.heuristics.mode=sync", &command];
        cluster.start_with(id, &[A, B, C].join(","), &keys);
    }
    cluster.shows(1, "arbiter-missing", "not connected to 127.0.0.13: ");
    arbiters.push(arbiter(C, ""));
    cluster.shows(1, "healthy", "127.0.0.11, 127.0.0.12, 127.0.0.13");
    cluster.shows(
        2,
        "heuristics-fail",
        "The heuristics are failing on this node",
    );
    arbiters.truncate(1);
    cluster.shows(1, "no-arbiter", "not connected to 127.0.0.12, 127.0.0.13: ");
}

#[test]
fn arbiter_with_another_ca() {
    let Some(mut cluster) = Cluster::inside("arbiter_with_another_ca") else {
        return;
    };
    new_authority().unwrap();
    let old = arbiter(A, TLS);
    cluster.agree_on(A);
    cluster.stop(2);
    drop(old);
    new_authority().unwrap();
    let new = arbiter(A, TLS);
    let cause = "No quorum. The vote from 127.0.0.11 is being ignored, because it has a new CA or \
        has turned TLS on or off. All nodes must agree to the change, but node2 is down or cut off";
    let remedy = cluster.shows(1, "vote-not-counted", cause);
    let explained = cluster.tool(1, &["explain"]).0;
    assert!(
        !explained.contains("grants its vote to this node\n"),
        "{explained}"
    );
    let socket = new.arbiter_socket();
    let explained = tool("qnetd-tool", &socket, &["explain"]).0;
    assert!(!explained.contains("node1 has the vote"), "{explained}");
    assert!(explained.contains("tool take-over"), "{explained}");
    let metrics = tool("qnetd-tool", &socket, &["--metrics"]).0;
    assert!(
        metrics.contains("vote_holders{cluster=\"loopback\"} 0"),
        "{metrics}"
    );
    assert_eq!(
        check("qnetd-tool", &socket, &["--qnetd"]).unwrap().1,
        Some(2)
    );

    cluster.follow_take_over(1, &remedy);
    cluster.shows(1, "node-missing", "node2 is down or cut off");
}

#[test]
fn node_takes_over_with_our_server() {
    if let Some(cluster) = Cluster::inside("node_takes_over_with_our_server") {
        take_over(cluster, || arbiter(B, ""));
    }
}

#[test]
fn node_takes_over_with_c_server() {
    let Some(program) = upstream_arbiter() else {
        return bed::skip::because("the C version of corosync-qnetd is not installed");
    };
    if let Some(cluster) = Cluster::inside("node_takes_over_with_c_server") {
        take_over(cluster, || start_arbiter(program, "", B, ""));
    }
}

/// Node 1 changes from arbiter A to B while node 2 is down.
fn take_over(mut cluster: Cluster, start_new: impl FnOnce() -> Testbed) {
    let mut old = arbiter(A, "");
    cluster.agree_on(A);
    let (text, _, code) = cluster.tool(1, &["take-over", "--yes"]);
    assert!(
        text.starts_with("Nothing to take over: ") && code == Some(0),
        "{text}"
    );
    cluster.stop(2);
    cluster.start(1, B);
    let refuses = |cluster: &Cluster, why: &str| {
        let (_, error, code) = cluster.tool(1, &["take-over", "--yes"]);
        assert!(error.contains(why) && code == Some(4), "{error}");
    };
    cluster.shows(
        1,
        "changing-arbiters",
        "but this node cannot connect to 127.0.0.12",
    );
    refuses(
        &cluster,
        "node1 can still reach 127.0.0.11. Stop corosync-qnetd there",
    );
    old.kill_arbiter().unwrap();
    cluster.shows(
        1,
        "no-arbiter",
        "No quorum. This node is not connected to 127.0.0.12",
    );
    refuses(&cluster, "This node is not connected to 127.0.0.12");

    let _new = start_new();
    let cause = "The vote from 127.0.0.12 is not in use yet, and the previous arbiter 127.0.0.11 is not responding";
    let remedy = cluster.shows(1, "vote-not-counted", cause);
    cluster.follow_take_over(1, &remedy);
    cluster.shows(1, "node-missing", "node2 is down or cut off");
}

#[test]
fn change_waits_for_other_node() {
    let Some(mut cluster) = Cluster::inside("change_waits_for_other_node") else {
        return;
    };
    let _arbiters = [arbiter(A, ""), arbiter(B, "")];
    cluster.agree_on(A);
    cluster.start(1, B);
    let cause = "corosync-qdevice on node2 was started with different arbiters";
    let remedy = cluster.shows(1, "changing-arbiters", cause);
    assert!(!remedy.contains(TAKE_OVER), "{remedy}");
    let status = cluster.tool(1, &["-s"]).0;
    assert!(
        status.contains("\nServers that count:\t")
            && status.contains("\nProblem:\t\t")
            && status.contains(cause),
        "{status}"
    );
    cluster.start(2, B);
    cluster.shows(1, "healthy", "This node has the vote of 127.0.0.12");
}

#[test]
fn full_disk_is_named_on_all_nodes() {
    let Some(mut cluster) = Cluster::inside("full_disk_is_named_on_all_nodes") else {
        return;
    };
    let old = arbiter(A, "");
    cluster.agree_on(A);
    assert!(fs::write("/run/disk2/ballast", vec![0; 1 << 20]).is_err());
    drop(old);
    let _new = arbiter(B, "");
    cluster.start(1, B);
    cluster.start(2, B);
    let cause = "node2 cannot write /run/disk2/servers.json: No space left on device";
    cluster.shows(2, "cannot-store", cause);
    let remedy = cluster.shows(
        1,
        "cannot-store",
        "node2 cannot write its server_file: the disk is full",
    );
    assert!(remedy.starts_with("on node2, free up space"), "{remedy}");
    fs::remove_file("/run/disk2/ballast").unwrap();
    cluster.shows(1, "healthy", "This node has the vote of 127.0.0.12");
}

#[test]
fn node_with_vote_from_elsewhere() {
    let Some(mut cluster) = Cluster::inside("node_with_vote_from_elsewhere") else {
        return;
    };
    let _arbiters = [arbiter(A, ""), arbiter(B, "")];
    cluster.start(1, A);
    cluster.start(2, B);
    cluster.shows(1, "node-apart", "node2 is not connected to 127.0.0.11");
    // At first, the vote could also be the last one of a node that has died.
    cluster.until("a forecast of split brain", |this| {
        let forecast = this.tool(1, &["forecast"]).0;
        let split = forecast.lines().find(|line| line.contains("lose contact"));
        split.unwrap().contains("split brain")
    });
}

/// Nodes 1 and 2 in namespaces of their own. Each has a small disk.
struct Cluster {
    testbed: Testbed,
    /// Value of `quorum.device.net.host` on each running node.
    hosts: BTreeMap<u32, String>,
    parts: Vec<Vec<u32>>,
    ring: u64,
}

impl Cluster {
    fn inside(name: &str) -> Option<Self> {
        let isolated = IsolatedTest {
            options: &["--net"],
            programs: &["ip", "mount", "python3"],
        };
        if !isolated.is_inside(&format!("health::{name}")) {
            return None;
        }
        empty(&["/run"]);
        let script = "ip link set lo up
            mkdir /run/disk1 /run/disk2 /run/etc /run/work
            mount -t tmpfs -o size=64k tmpfs /run/disk2
            mount -t overlay -o lowerdir=/etc,upperdir=/run/etc,workdir=/run/work overlay /etc
            mkdir -p /etc/corosync";
        assert!(
            Command::new("sh")
                .args(["-ec", script])
                .status()
                .unwrap()
                .success()
        );
        Some(Self {
            testbed: testbed(Vec::new()),
            hosts: BTreeMap::new(),
            parts: Vec::new(),
            ring: 0,
        })
    }

    fn start(&mut self, id: u32, hosts: &str) {
        self.start_with(id, hosts, &[]);
    }

    /// Starts or restarts a node with these further keys. All running nodes then form a ring.
    fn start_with(&mut self, id: u32, hosts: &str, keys: &[&str]) {
        if self.hosts.insert(id, hosts.to_owned()).is_some() {
            self.testbed.signal(id, Signal::TERM).unwrap();
            self.testbed.end_of(id).unwrap();
        }
        let file = format!("/run/disk{id}/servers.json");
        let host = format!("quorum.device.net.host={hosts}");
        let mut options = vec!["--server-file", &file];
        for key in [&*host, "quorum.device.net.port=5403"].iter().chain(keys) {
            options.extend(["--set", key]);
        }
        self.testbed.start_node(id, &[1, 2], &options).unwrap();
        self.form(&[&self.hosts.keys().copied().collect::<Vec<_>>()]);
    }

    fn stop(&mut self, id: u32) {
        self.hosts.remove(&id);
        self.testbed.signal(id, Signal::TERM).unwrap();
        self.testbed.end_of(id).unwrap();
        self.form(&[&[3 - id]]);
    }

    fn form(&mut self, parts: &[&[u32]]) {
        self.ring += 4;
        self.parts = parts.iter().map(|part| part.to_vec()).collect();
        for part in parts {
            let members: Vec<String> = part.iter().map(u32::to_string).collect();
            let event = format!("ring {}/{} sees {}", part[0], self.ring, members.join(" "));
            for id in *part {
                self.testbed.send_event(*id, &event).unwrap();
            }
        }
    }

    /// Starts both nodes, and waits until they have stored that this arbiter counts.
    fn agree_on(&mut self, host: &str) {
        self.start(1, host);
        self.start(2, host);
        self.until("the agreement", |this| {
            let is_agreed = |id| this.status(id)["agreement"]["is_configured"] == true;
            let is_well = |id| this.status(id)["health"]["state"] == "healthy";
            [1, 2].into_iter().all(|id| is_agreed(id) && is_well(id))
        });
    }

    fn status(&self, id: u32) -> Value {
        let reply = self.testbed.ask(id, "json status").unwrap_or_default();
        serde_json::from_str(&reply).unwrap_or_default()
    }

    fn until(&mut self, what: &str, is_so: impl Fn(&Self) -> bool) {
        let end = clock::now().after(Millis(40_000));
        while !is_so(self) {
            assert!(
                clock::now() < end,
                "no {what}: {} {}",
                self.status(1),
                self.status(2)
            );
            let pause = clock::now().after(Millis(100));
            while self.testbed.follow(pause).unwrap().is_some() {}
        }
    }

    /// Waits for a state with this cause, and checks that every output shows it. Returns the fix.
    fn shows(&mut self, id: u32, state: &str, cause: &str) -> String {
        let log = self.testbed.node_socket(id).with_file_name("log");
        self.until(&format!("{state}: {cause}"), |this| {
            let health = &this.status(id)["health"];
            // The log is silent about a node that has always been healthy.
            let is_logged = state == "healthy" || fs::read_to_string(&log).unwrap().contains(cause);
            is_logged && health["state"] == state && health["text"].to_string().contains(cause)
        });
        let status = json(&self.tool(id, &["-s", "--json"]).0);
        let (is_well, is_quorate) = (state == "healthy", status["quorate"] == true);
        let remedy = status["health"]["remedy"].as_str().unwrap_or_default();
        let output = |option: &str| self.tool(id, &[option]).0;
        let (nagios, code) = check("qdevice-tool", &self.testbed.node_socket(id), &[]).unwrap();
        let mut outputs = vec![output("explain"), nagios];
        let (doctor, forecast) = (output("doctor"), output("forecast"));
        println!(
            "==== node{id} {state}\n{}{doctor}{forecast}",
            outputs.concat()
        );
        assert_eq!(code, Some(i32::from(!is_well) + i32::from(!is_quorate)));
        if is_well {
            assert!(
                doctor.contains(cause) && !doctor.contains("ERROR"),
                "{doctor}"
            );
            assert!(!forecast.contains("Now: "), "{forecast}");
        } else if state == "no-arbiter" && is_quorate {
            // The doctor tries the connection itself.
            assert!(
                doctor.contains("ERROR    Cannot connect to the arbiter"),
                "{doctor}"
            );
            outputs.push(forecast);
        } else {
            outputs.extend([doctor, forecast]);
        }
        for output in outputs {
            assert!(output.lines().next().unwrap().contains(cause), "{output}");
            // votequorum tells the tools more about a node that is apart.
            assert!(output.contains(remedy) || state == "node-apart", "{output}");
        }
        let summary = json(&self.tool(id, &["status", "--json"]).0);
        assert_eq!(summary["quorate"], is_quorate, "{summary}");
        // The nodes of this test have no certificates, and that is the worst finding of a healthy
        // one.
        let code = if is_well { "tls-off" } else { state };
        assert_eq!(summary["findings"][0]["code"], code, "{summary}");
        let metrics = output("--metrics");
        let is_set =
            |line: &&str| line.starts_with("corosync_qdevice_health{") && line.ends_with(" 1");
        let expected = format!("corosync_qdevice_health{{state=\"{state}\"}} 1");
        assert_eq!(
            metrics.lines().filter(is_set).collect::<Vec<_>>(),
            [expected]
        );
        remedy.to_owned()
    }

    /// Runs the take-over that a fix proposes.
    fn follow_take_over(&self, id: u32, remedy: &str) {
        let (_, command) = remedy.rsplit_once(" run ").unwrap();
        assert_eq!(command, TAKE_OVER);
        // Without a terminal, the command needs the consent in advance.
        let (_, error, code) = self.tool(id, &["take-over"]);
        assert!(error.contains("add --yes") && code == Some(1), "{error}");
        let (_, error, code) = self.tool(id, &["take-over", "--yes"]);
        assert_eq!((error.as_str(), code), ("", Some(0)));
    }

    /// Runs the tool with the corosync.conf and the votequorum of a node.
    fn tool(&self, id: u32, args: &[&str]) -> (String, String, Option<i32>) {
        let node =
            |id| format!("node {{\nname: node{id}\nnodeid: {id}\nring0_addr: 127.0.0.{id}\n}}\n");
        let conf = format!(
            "totem {{\nversion: 2\ncluster_name: loopback\n}}\nnodelist {{\n{}{}}}\nquorum {{\nprovider: corosync_votequorum\n\
             device {{\nmodel: net\nvotes: 1\ntimeout: 3000\nnet {{\nhost: {}\ntls: off\nalgorithm: ffsplit\n}}\n}}\n}}\n",
            node(1),
            node(2),
            self.hosts[&id]
        );
        fs::write("/etc/corosync/corosync.conf", conf).unwrap();
        let part = self.parts.iter().find(|part| part.contains(&id)).unwrap();
        let has_vote = |id| self.status(id)["cast"]["last_poll_for"] == true;
        let voter = |id| {
            let state = if part.contains(&id) { "member" } else { "dead" };
            let flags = ["registered", "alive", "cast-vote"];
            json!({"id": id, "state": state, "votes": 1, "device": flags[..2 + usize::from(has_vote(id))]})
        };
        let view = json!({"schema": 1, "report": "qdevice-quorum", "version": "1", "at_ms": 1, "node": id,
            "quorate": self.status(id)["quorate"], "expected_votes": 3, "highest_expected": 3, "quorum": 2,
            "total_votes": part.len() + usize::from(has_vote(id)), "flags": [], "nodes": [voter(1), voter(2)],
            "device_votes": 1, "token_ms": 1000, "consensus_ms": 1200});
        let mut command = Command::new(ALL);
        command
            .env("VOTEQUORUM", view.to_string())
            .args(["qdevice-tool", "-p"]);
        let output = command
            .arg(self.testbed.node_socket(id))
            .args(args)
            .output()
            .unwrap();
        let text = |bytes| String::from_utf8(bytes).unwrap();
        (
            text(output.stdout),
            text(output.stderr),
            output.status.code(),
        )
    }
}

fn testbed(arbiter: Vec<PathBuf>) -> Testbed {
    let node = vec![env!("CARGO_BIN_EXE_fake-node").into()];
    let timeout = Some(3_000);
    Testbed::new(Programs {
        arbiter,
        node,
        timeout,
    })
    .unwrap()
}

fn arbiter(address: &str, options: &str) -> Testbed {
    start_arbiter(ALL.into(), "qnetd", address, options)
}

fn start_arbiter(program: PathBuf, part: &str, address: &str, options: &str) -> Testbed {
    let script = format!("exec \"$0\" {part} \"$@\" -l {address} -p 5403 {options}");
    let mut testbed = testbed(vec!["sh".into(), "-c".into(), script.into(), program]);
    testbed.start_arbiter().unwrap();
    testbed
}
