//! Tests the journal entries of both daemons. A mount namespace replaces journald's socket with a
//! socket of the test.

#![expect(clippy::unwrap_used, reason = "a test fails by panicking")]

use bed::namespaces::ENTER;
use bed::wire::Client;
use e2e::stage::{Programs, Signal, TOGETHER, Testbed};
use libqdevice::base::NodeId;
use libqdevice::wire::{Init, Message, PreInit};
use std::collections::BTreeMap;
use std::os::unix::net::UnixDatagram;
use std::path::PathBuf;
use std::sync::mpsc::{Receiver, channel};
use std::thread;
use std::time::Duration;

#[test]
fn journal_entries_have_structured_fields() {
    let Some(journal) = Journal::new() else {
        return;
    };
    let lines = journal.read();
    let mut testbed = testbed(&journal);
    testbed.start_arbiter().unwrap();
    boot(&mut testbed);
    refused(&testbed);
    testbed.split_two().unwrap();
    testbed.signal(2, Signal::TERM).unwrap();
    testbed.end_of(2).unwrap();
    let entries = until(&lines, |entry| {
        let message = entry.field("MESSAGE");
        message.ends_with(" disconnected (name node2)") && entry.is(("COROSYNC_NODE_ID", "2"))
    });
    let logs = testbed.logs();
    testbed.kill_arbiter().unwrap();
    let later = until(&lines, |entry| entry.is(("COROSYNC_REASON", "unreachable")));
    let logs = logs + &testbed.logs();
    let entries: Vec<Entry> = entries.into_iter().chain(later).collect();
    let finds = |ident: &str, text: &str, fields: &[(&str, &str)]| {
        let is_it = |entry: &&Entry| {
            entry.is(("SYSLOG_IDENTIFIER", ident)) && entry.field("MESSAGE").contains(text)
        };
        let found = entries
            .iter()
            .find(|entry| is_it(entry) && fields.iter().all(|field| entry.is(*field)));
        let Some(found) = found else {
            let like: Vec<&Entry> = entries.iter().filter(is_it).collect();
            panic!("no {text:?} with {fields:?} but {like:#?}\n{logs}");
        };
        let levels = [
            "", "", "crit", "error", "warning", "notice", "info", "debug",
        ];
        let priority = levels[found.field("PRIORITY").parse::<usize>().unwrap()];
        let line = format!("{priority:<7} {}\n", found.field("MESSAGE"));
        assert!(logs.contains(&line), "{line} is not on stderr\n{logs}");
        assert!(found.is(("SYSLOG_FACILITY", "3")));
        found
    };

    let cluster = ("COROSYNC_CLUSTER", CLUSTER);
    let name = ("COROSYNC_NODE_NAME", "node2");
    let client = [cluster, ("COROSYNC_NODE_ID", "2"), name];
    let fields = [&client[..], &[("PRIORITY", "7")]].concat();
    let admitted = finds("corosync-qnetd", "is admitted to its cluster", &fields);
    let address = admitted.field("COROSYNC_PEER");
    assert!(admitted.field("MESSAGE").contains(address) && address.starts_with("127."));
    let client = [&client[..], &[("COROSYNC_PEER", address)]].concat();
    let vote = [
        ("PRIORITY", "6"),
        ("COROSYNC_VOTE", "nack"),
        ("COROSYNC_RING_ID", "2.8"),
        ("COROSYNC_REASON", "score"),
    ];
    let nack = [&client[..], &vote].concat();
    let lost = finds("corosync-qnetd", "does not have the vote", &nack);
    assert!(lost.field("MESSAGE").contains(address));
    let left = [&client[..], &[("PRIORITY", "7")]].concat();
    finds("corosync-qnetd", "disconnect", &left);
    let refusal = [
        ("PRIORITY", "3"),
        cluster,
        ("COROSYNC_REASON", "duplicate-node-id"),
    ];
    let refused = finds("corosync-qnetd", "duplicate of other node", &refusal);
    let peer = refused.field("COROSYNC_PEER");
    assert!(refused.field("MESSAGE").contains(peer) && !peer.is_empty());
    let chosen = [("PRIORITY", "6"), cluster, ("COROSYNC_REASON", "score")];
    finds("corosync-qnetd", "gets the vote", &chosen);

    let arbiter = testbed.address().to_string();
    let server = [cluster, ("COROSYNC_PEER", arbiter.as_str())];
    let vote = [
        ("PRIORITY", "6"),
        ("COROSYNC_NODE_ID", "2"),
        ("COROSYNC_VOTE", "nack"),
        ("COROSYNC_RING_ID", "2.8"),
    ];
    let text = "to NACK (ring 2.8) (cluster loopback, node_id 2, server 127.";
    finds("corosync-qdevice", text, &[&server[..], &vote].concat());
    let bad = [
        ("PRIORITY", "4"),
        ("COROSYNC_NODE_ID", "2"),
        ("COROSYNC_HEURISTICS", "fail"),
        ("COROSYNC_PROGRAM", "bad"),
        ("COROSYNC_REASON", "failed"),
    ];
    finds(
        "corosync-qdevice",
        "(exec_bad)",
        &[&server[..], &bad].concat(),
    );
    let failed = [
        ("PRIORITY", "5"),
        ("COROSYNC_NODE_ID", "1"),
        ("COROSYNC_REASON", "unreachable"),
    ];
    let text = "Can't connect to qnetd host";
    finds("corosync-qdevice", text, &[&server[..], &failed].concat());
}

#[test]
fn blocked_journal_does_not_delay_votes() {
    let Some(journal) = Journal::new() else {
        return;
    };
    let mut testbed = testbed(&journal);
    testbed.start_arbiter().unwrap();
    boot(&mut testbed);
    testbed.split_two().unwrap();
    // Nobody reads the journal, so its writers block after a few lines. The end of the log is
    // missing on stderr too.
    assert!(!testbed.logs().contains("to NACK (ring 2.8)"));
}

/// Starts two nodes and waits until they have the vote. The heuristics of node 2 fail.
fn boot(testbed: &mut Testbed) {
    let failing = [
        "--set",
        "quorum.device.heuristics.mode=on",
        "--set",
        "quorum.device.heuristics.exec_bad=/bin/false",
    ];
    for (node, extra) in [(1, &[][..]), (2, &failing)] {
        testbed.start_node(node, &[1, 2], extra).unwrap();
        testbed.send_event(node, "ring 1/4 sees 1 2").unwrap();
        testbed.until_cast(&[node], TOGETHER, true).unwrap();
    }
}

/// Connects a second client as node 1. The server rejects it.
fn refused(testbed: &Testbed) {
    let mut client = Client::connect(testbed.address());
    client.send(&Message::PreInit(PreInit::new(1, CLUSTER)));
    client.send(&Message::Init(Init::ffsplit(2, NodeId(1), TOGETHER)));
    loop {
        if let Message::InitReply(reply) = client.receive().unwrap() {
            return assert_eq!(reply.error, Some(17));
        }
    }
}

/// Creates a testbed whose daemons write to this journal.
fn testbed(journal: &Journal) -> Testbed {
    let inside = |words: &[&str]| {
        let wrapped = [ENTER, "", "empty", "/run", "--", "sh", "-c", INSIDE]
            .into_iter()
            .map(PathBuf::from);
        let words = words.iter().map(PathBuf::from);
        wrapped
            .chain([journal.dir.path().to_owned()])
            .chain(words)
            .collect()
    };
    Testbed::new(Programs {
        arbiter: inside(&[env!("CARGO_BIN_EXE_loopback-demo"), "qnetd"]),
        node: inside(&[env!("CARGO_BIN_EXE_fake-node")]),
        timeout: Some(4_000),
    })
    .unwrap()
}

/// Replacement for journald's socket.
struct Journal {
    dir: tempfile::TempDir,
    socket: UnixDatagram,
}

impl Journal {
    /// Creates the socket. Skips the test and returns `None` if namespaces are not available.
    fn new() -> Option<Self> {
        if bed::skip::without_namespaces() {
            return None;
        }
        let dir = tempfile::tempdir().unwrap();
        let socket = UnixDatagram::bind(dir.path().join("socket")).unwrap();
        Some(Self { dir, socket })
    }

    /// Starts to read entries in a separate thread.
    fn read(&self) -> Receiver<Entry> {
        let socket = self.socket.try_clone().unwrap();
        let (sender, entries) = channel();
        thread::spawn(move || {
            let mut datagram = vec![0; 1 << 16];
            // Ends when the receiver is dropped.
            while let Ok(length) = socket.recv(&mut datagram) {
                if sender.send(Entry::read(&datagram[..length])).is_err() {
                    return;
                }
            }
        });
        entries
    }
}

/// Returns all entries up to the first for which `is_last` returns true.
fn until(lines: &Receiver<Entry>, is_last: impl Fn(&Entry) -> bool) -> Vec<Entry> {
    let mut entries = Vec::new();
    loop {
        entries.push(lines.recv_timeout(TIME_LIMIT).unwrap());
        if entries.last().is_some_and(&is_last) {
            return entries;
        }
    }
}

/// Fields of a journal entry.
#[derive(Debug)]
struct Entry(BTreeMap<String, String>);

impl Entry {
    /// Parses a datagram. [<https://systemd.io/JOURNAL_NATIVE_PROTOCOL/>]
    fn read(mut datagram: &[u8]) -> Self {
        let mut fields = BTreeMap::new();
        let text = |bytes: &[u8]| String::from_utf8(bytes.to_vec()).unwrap();
        while !datagram.is_empty() {
            let end = datagram.iter().position(|byte| *byte == b'\n').unwrap();
            let (line, rest) = (&datagram[..end], &datagram[end + 1..]);
            let (name, value) = if let Some(at) = line.iter().position(|byte| *byte == b'=') {
                datagram = rest;
                (&line[..at], &line[at + 1..])
            } else {
                let length = u64::from_le_bytes(rest[..8].try_into().unwrap());
                let (value, rest) = rest[8..].split_at(usize::try_from(length).unwrap());
                datagram = &rest[1..];
                (line, value)
            };
            fields.insert(text(name), text(value));
        }
        Self(fields)
    }

    fn field(&self, name: &str) -> &str {
        self.0.get(name).map_or("", String::as_str)
    }

    fn is(&self, (name, value): (&str, &str)) -> bool {
        self.field(name) == value
    }
}

/// Cluster name in the simulated corosync.
const CLUSTER: &str = "loopback";

/// Time limit of a single step.
const TIME_LIMIT: Duration = Duration::from_secs(30);

/// Shell script that uses `$0` as the directory of journald's socket and runs the program in `$@`.
const INSIDE: &str = "mkdir /run/systemd && ln -s \"$0\" /run/systemd/journal && exec \"$@\"";
