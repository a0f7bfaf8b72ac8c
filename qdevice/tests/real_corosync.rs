//! Tests the real libraries with a real corosync: one node of a two-node cluster, in separate
//! namespaces.
//!
//! Skipped with a message unless run by root with corosync installed.

#![expect(clippy::unwrap_used, reason = "a test fails by panicking")]

mod namespaces;

use bed::corosync::ENCRYPTION;
use libqdevice::base::{NodeId, NodeList, Quorate, RingId};
use libqdevice::client::{CmapSnapshot, CmapValue};
use libqdevice::report::{Heading, Moment};
use libqdevice::vote::NodeVotes;
use namespaces::{hide_system_directories, is_inside, run, start_corosync};
use qdevice_corosync::ffi::NamelessDevice;
use qdevice_corosync::{
    Corosync, CsError, Event, Library, MasterWins, OpenFault, Poll, RegisterFault, Service,
};
use std::fs;
use std::process::Command;
use std::time::Duration;

#[test]
fn library_works_with_real_corosync() {
    if is_inside("library_works_with_real_corosync") {
        complete(inside());
    }
}

#[test]
fn reports_whether_votequorum_waits_for_all() {
    if is_inside("reports_whether_votequorum_waits_for_all") {
        complete(follows_wait_for_all());
    }
}

#[test]
fn start_does_not_stall_a_new_ring() {
    if is_inside("start_does_not_stall_a_new_ring") {
        complete(starts_beside_a_new_ring());
    }
}

/// The earlier daemon has left its vote. A stall of corosync forms a new ring just after the next
/// one has connected.
async fn starts_beside_a_new_ring() {
    hide_system_directories();
    let file = configuration("first", "").replace("totem {", "totem {\ntoken: 500");
    let mut corosync = start_corosync(&file);
    let mut earlier = Library::open(0).await.unwrap();
    let ring = registers(&mut earlier).await;
    votes(&mut earlier, ring).await;
    let mut next = Library::open(0).await.unwrap();
    let pid = corosync.id().to_string();
    let stall = ["-c", "kill -STOP $0; sleep 2; kill -CONT $0", &pid];
    // The ring survives a stall if corosync reads the token before it looks at its timers.
    loop {
        assert!(run("sh", &stall));
        let formed = tokio::time::timeout(Duration::from_secs(5), next_ring(&mut earlier, ring));
        if formed.await.is_ok() {
            break;
        }
    }
    let start = async {
        next.snapshot().await.unwrap();
        next.follow_config().await.unwrap();
    };
    // corosync would answer only after sync_timeout, which is 30 s.
    let started = tokio::time::timeout(Duration::from_secs(15), start).await;
    corosync.kill().unwrap();
    corosync.wait().unwrap();
    started.unwrap();
}

async fn next_ring(library: &mut Library, old: RingId) {
    while !matches!(library.next_event().await, Event::Membership { ring, .. } if ring != old) {}
}

fn complete(test: impl Future<Output = ()>) {
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()
        .unwrap();
    runtime.block_on(async {
        tokio::time::timeout(Duration::from_secs(60), test)
            .await
            .expect("hangs");
    });
}

/// A node that starts alone expects two votes, so that of the device ends its wait.
async fn follows_wait_for_all() {
    hide_system_directories();
    let file = configuration("first", "").replace("quorum {", "quorum {\nwait_for_all: 1");
    let mut corosync = start_corosync(&file);
    let mut library = Library::open(0).await.unwrap();
    library.follow_config().await.unwrap();
    assert_eq!(library.next_event().await, Event::WaitsForAll(true));
    library.register("Qdevice").await.unwrap();
    loop {
        let event = library.next_event().await;
        assert!(!matches!(event, Event::Config(_)), "{event:?}");
        if let Event::Membership { ring, .. } = event {
            library.cast(Poll { ring, vote: true }).await.unwrap();
        } else if event == Event::WaitsForAll(false) {
            break;
        }
    }
    corosync.kill().unwrap();
    corosync.wait().unwrap();
}

async fn inside() {
    hide_system_directories();
    let refused = Library::open(10).await.unwrap_err();
    assert_eq!(
        refused,
        OpenFault::Refused(CsError::LIBRARY),
        "nothing runs, so nothing is retried"
    );

    let mut corosync = start_corosync(&configuration("first", ""));
    let mut library = Library::open(0).await.unwrap();
    reads_the_configuration(&mut library).await;
    let ring = registers(&mut library).await;
    votes(&mut library, ring).await;
    registers_again_when_forgotten(&mut library, ring).await;
    quorum_view_matches_quorumtool();
    let cancel = ["-s", "quorum.cancel_wait_for_all", "u8", "1"];
    assert!(run("corosync-cmapctl", &cancel), "the doctor proposes this");
    follows_reloads(&mut library).await;

    assert_eq!(library.leave().await, []);
    assert_eq!(NamelessDevice::Register.send(), Ok(()));
    let mut again = Library::open(0).await.unwrap();
    let registration = again.register("Qdevice").await.unwrap();
    assert!(matches!(registration.expected_votes, 2 | 3));
    let other = Library::open(0).await.unwrap().register("Other").await;
    assert_eq!(
        other.unwrap_err().to_string(),
        "Can't register votequorum device. Error CS_ERR_EXIST"
    );

    corosync.kill().unwrap();
    corosync.wait().unwrap();
    loses_both_services(&mut again).await;
}

async fn reads_the_configuration(library: &mut Library) {
    let snapshot = library.snapshot().await.unwrap();
    assert_eq!(
        snapshot.text("totem.cluster_name").unwrap(),
        "a name of more than sixteen bytes"
    );
    assert_eq!(snapshot.u32("quorum.device.votes"), Some(1));
    assert_eq!(snapshot.u32("runtime.votequorum.this_node_id"), Some(1));
    assert_eq!(snapshot.u32("nodelist.node.1.nodeid"), Some(2));
    assert_eq!(
        snapshot.get("nodelist.local_node_pos"),
        Some(&CmapValue::U32(0))
    );
}

async fn registers(library: &mut Library) -> RingId {
    assert_eq!(
        library
            .cast(Poll {
                ring: RingId::default(),
                vote: true
            })
            .await,
        Err(CsError::LIBRARY),
        "there is no connection yet"
    );
    // The nodes have two votes. The device's vote may already be included.
    let registration = library.register("Qdevice").await.unwrap();
    assert!(matches!(registration.expected_votes, 2 | 3));
    assert!(!registration.has_vote);
    let (mut ring, mut quorate, mut running) = (None, None, None);
    while ring.is_none() || quorate.is_none() {
        match library.next_event().await {
            Event::Membership { ring: new, nodes } => {
                assert_eq!(nodes, NodeList::of_ids([1]));
                ring = Some(new);
            }
            Event::Quorum {
                quorate: new,
                nodes,
            } => {
                assert!(nodes.contains(NodeId(1)) && nodes.contains(NodeId(0)));
                quorate = Some(new);
            }
            Event::Votequorum(new) => running = Some(new),
            Event::ExpectedVotes(votes) => assert!(votes == 2 || votes == 3),
            event @ (Event::Group(_)
            | Event::NoGroup
            | Event::DaemonEnded(_)
            | Event::RingStalled
            | Event::WaitsForAll(_)
            | Event::Announced { .. }
            | Event::Config(_)
            | Event::Lost(_)) => panic!("{event:?}"),
        }
    }
    assert_eq!(quorate, Some(Quorate::No));
    let running = running.expect("the state comes before the notifications");
    assert_eq!((running.quorum, running.device_votes), (2, 1));
    ring.unwrap()
}

async fn votes(library: &mut Library, ring: RingId) {
    let old = RingId {
        seq: ring.seq - 1,
        ..ring
    };
    assert_eq!(
        library
            .cast(Poll {
                ring: old,
                vote: true
            })
            .await,
        Err(CsError::MESSAGE_ERROR)
    );
    assert_eq!(library.cast(Poll { ring, vote: false }).await, Ok(()));
    assert_eq!(library.cast(Poll { ring, vote: true }).await, Ok(()));
    loop {
        if let Event::Quorum {
            quorate: Quorate::Yes,
            ..
        } = library.next_event().await
        {
            break;
        }
    }
    let facts = library
        .vote_facts(vec![NodeId(1), NodeId(2), NodeId(77)])
        .await;
    let one_each = Ok(NodeVotes {
        node_votes: 1,
        qdevice_votes: 1,
    });
    assert_eq!(facts.of(NodeId(1)), Some(&one_each));
    assert_eq!(facts.of(NodeId(77)), None, "votequorum does not know it");
}

/// Tests that the device registers again after another process has unregistered it, and keeps
/// "master wins".
async fn registers_again_when_forgotten(library: &mut Library, ring: RingId) {
    let flags = || {
        let view = qdevice_corosync::quorum_view(Heading::of("qdevice-quorum", Moment(0)));
        view.unwrap().nodes[0].device.clone()
    };
    let forget = async || {
        let mut other = Library::open(0).await.unwrap();
        other.register("Qdevice").await.unwrap();
        assert_eq!(other.leave().await, []);
        assert_eq!(flags(), [""; 0]);
    };
    // The daemon makes this call during its start, before its first vote.
    forget().await;
    assert_eq!(library.set_master_wins(MasterWins::On).await, Ok(()));
    forget().await;
    assert_eq!(library.cast(Poll { ring, vote: true }).await, Ok(()));
    assert_eq!(flags(), ["registered", "alive", "cast-vote", "master-wins"]);
    let master_wins = library.set_master_wins(MasterWins::Off).await;
    assert_eq!(master_wins, Ok(()));
}

/// Compares our quorum view with the output of corosync-quorumtool. Ignores the tool's exit status,
/// which is 2 if nodes are missing.
fn quorum_view_matches_quorumtool() {
    let view = qdevice_corosync::quorum_view(Heading::of("qdevice-quorum", Moment(0))).unwrap();
    let output = Command::new("corosync-quorumtool")
        .arg("-s")
        .output()
        .unwrap();
    let text = String::from_utf8(output.stdout).unwrap();
    for (label, number) in [
        ("Expected votes:", view.expected_votes),
        ("Highest expected:", view.highest_expected),
        ("Total votes:", view.total_votes),
        ("Quorum:", view.quorum),
    ] {
        let line = text.lines().find(|line| line.starts_with(label)).unwrap();
        let shown = line[label.len()..].split_whitespace().next().unwrap();
        assert_eq!(shown, number.to_string(), "{text}");
    }
    assert!(
        view.quorate && text.contains("Quorate:          Yes"),
        "{text}"
    );
    assert_eq!(view.flags, ["quorate", "qdevice"], "{text}");
    let own = &view.nodes[0];
    assert_eq!((own.id, own.votes), (NodeId(1), 1));
    assert_eq!(own.device, ["registered", "alive", "cast-vote"], "{text}");
}

async fn follows_reloads(library: &mut Library) {
    // The daemon has read the configuration some time before it follows it.
    write_configuration("early", "");
    assert!(reload());
    library.follow_config().await.unwrap();
    next_config(library, "early").await;

    write_configuration("second", "");
    assert!(reload());
    assert_eq!(
        next_config(library, "second")
            .await
            .u32("nodelist.node.1.nodeid"),
        Some(2)
    );

    write_configuration("broken", "totem {");
    assert!(!reload());
    let debug = ["-s", "logging.debug", "str", "on"];
    assert!(
        run("corosync-cmapctl", &debug),
        "a key is set although the last reload has failed"
    );
    while next_config(library, "second")
        .await
        .text("logging.debug")
        .as_deref()
        != Some("on")
    {}

    write_configuration("third", "");
    assert!(reload());
    next_config(library, "third").await;

    let timeout = ["-s", "quorum.device.timeout", "u32", "2000"];
    assert!(run("corosync-cmapctl", &timeout));
    while next_config(library, "third")
        .await
        .u32("quorum.device.timeout")
        != Some(2000)
    {}
}

/// Returns the configuration once the second node has this name.
async fn next_config(library: &mut Library, name: &str) -> CmapSnapshot {
    loop {
        if let Event::Config(snapshot) = library.next_event().await {
            if snapshot.text("nodelist.node.1.name").as_deref() == Some(name) {
                return snapshot;
            }
        }
    }
}

async fn loses_both_services(library: &mut Library) {
    let mut lost = Vec::new();
    while lost.len() < 2 {
        match library.next_event().await {
            Event::Lost(service) => lost.push(service),
            Event::Membership { .. }
            | Event::Quorum { .. }
            | Event::Votequorum(_)
            | Event::ExpectedVotes(_)
            | Event::WaitsForAll(_)
            | Event::Group(_)
            | Event::NoGroup
            | Event::DaemonEnded(_)
            | Event::RingStalled
            | Event::Announced { .. }
            | Event::Config(_) => {}
        }
    }
    assert!(lost.contains(&Service::Votequorum) && lost.contains(&Service::Cmap));
    let poll = Poll {
        ring: RingId::new(1, 1),
        vote: false,
    };
    assert_eq!(library.cast(poll).await, Err(CsError::LIBRARY));
    let refused = library.register("Qdevice").await;
    assert_eq!(refused, Err(RegisterFault::Refused(CsError::LIBRARY)));
}

fn write_configuration(second_node: &str, rest: &str) {
    fs::write(
        "/etc/corosync/corosync.conf",
        configuration(second_node, rest),
    )
    .unwrap();
}

fn configuration(second_node: &str, rest: &str) -> String {
    format!(
        "totem {{\n version: 2\n cluster_name: a name of more than sixteen bytes\n\
         {ENCRYPTION}}}\n\
         logging {{\n to_stderr: yes\n to_syslog: no\n debug: off\n}}\n\
         quorum {{\n provider: corosync_votequorum\n device {{\n  model: net\n  votes: 1\n\
         \x20 net {{\n   host: 127.0.0.1\n   algorithm: ffsplit\n   tls: off\n  }}\n }}\n}}\n\
         nodelist {{\n node {{\n  ring0_addr: 127.0.0.1\n  name: first\n  nodeid: 1\n }}\n\
         \x20node {{\n  ring0_addr: 127.0.0.2\n  name: {second_node}\n  nodeid: 2\n }}\n}}\n{rest}\n"
    )
}

fn reload() -> bool {
    run("corosync-cfgtool", &["-R"])
}
