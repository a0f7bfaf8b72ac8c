//! Files that the programs of each release have stored are complete for today's programs.
//! `../files` has the files.

#![expect(clippy::unwrap_used, reason = "a test fails by panicking")]

use bed::namespaces::{IsolatedTest, empty};
use corosync_net_certutil::{qdevice_net_certutil, qnetd_certutil};
use e2e::stage::{Programs, Testbed};
use libqdevice::base::{ClusterName, NodeId, NodeList, RingId, Time, Vote};
use libqdevice::client::{CmapSnapshot, LastServers, LeftVote};
use libqdevice::report::{HealthLevel, Moment, Severity};
use libqdevice::server::{Action, Event, Memory, PeerId, Server, ServerConfig, StoredRegistry};
use libqdevice::wire::{Init, Message, NodeListKind, NodeListReport, PreInit};
use qdevice_admin::{ArbiterSite, Env, ServerCertificates};
use qdevice_health::checks::worst;
use qdevice_health::events::{
    ClusterHealth, Delivery, Errand, KnownClusters, MISSED, NodeProblems, Outbox, Source,
    StoredAlarms,
};
use qdevice_health::incidents::{Item, Query};
use qdevice_pki::certs::{JoinToken, OpenTokens, Side, read_deny_list};
use qdevice_system::history::HistoryFile;
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::Value;
use std::ffi::OsString;
use std::fmt::Debug;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

const RELEASES: [&str; 14] = [
    "73f043d", "018da59", "d4d93e5", "a94682bf", "ad34e399", "bb01112e", "a4aa5cca", "45ca95d3",
    "a67c8df8", "255d37d6", "473d8b96", "0130039a", "e874f387", "de28b9e7",
];

fn path(release: &str, name: &str) -> PathBuf {
    let files = Path::new(env!("CARGO_MANIFEST_DIR")).join("files");
    files.join(release).join(name)
}

fn read(release: &str, name: &str) -> String {
    fs::read_to_string(path(release, name)).unwrap()
}

fn json(text: &str) -> Value {
    serde_json::from_str(text).unwrap()
}

/// Connects node 1 of two with the messages of a C node. Returns the votes that it gets.
fn votes_of_single_node(server: &mut Server, now: Time) -> Vec<Vote> {
    let ring = RingId::new(1, 4);
    let peer = PeerId(1);
    let nodes = |ids: &[u32]| NodeList::of_ids(ids.iter().copied());
    let config = NodeListReport::new(3, NodeListKind::InitialConfig, nodes(&[1, 2]));
    let messages = [
        Message::PreInit(PreInit::new(1, "loopback")),
        Message::Init(Init::ffsplit(2, NodeId(1), ring)),
        Message::NodeList(config),
        Message::NodeList(NodeListReport::membership(4, ring, nodes(&[1]))),
    ];
    let events = messages.map(|message| Event::Received {
        peer,
        message: Ok(message),
    });
    let address = "192.0.2.1:1024".to_owned();
    let mut actions = Vec::new();
    for event in [Event::Accepted { peer, address }]
        .into_iter()
        .chain(events)
    {
        server.handle(now, event, &mut actions);
    }
    let vote = |action| match action {
        Action::Send {
            message: Message::NodeListReply(reply),
            ..
        } => reply.vote,
        Action::Send {
            message: Message::VoteInfo(info),
            ..
        } => info.vote,
        Action::Send { .. } | Action::StartTls { .. } | Action::Close { .. } | Action::Tell(_) => {
            None
        }
    };
    actions.into_iter().filter_map(vote).collect()
}

/// Without the state file, the node would wait until the vote of the other one must have expired.
#[test]
fn single_node_keeps_vote_when_server_is_updated() {
    for release in RELEASES {
        let text = read(release, "state.json");
        let saved_at = json(&text)["saved_at_ms"].as_u64().unwrap_or(1_000_000);
        let memory = Memory::from_text(text.as_bytes())
            .unwrap()
            .or_saved("boot", Time::from_millis(saved_at));
        let now = Time::from_millis(saved_at + 1_000);
        for (memory, gets_vote) in [(Some(memory), true), (None, false)] {
            // Since 4.0.0-rc.11, an arbiter with `-s off` has the identity of its database.
            let identity = json(&text)["identity"].as_u64().filter(|it| *it != 0);
            let mut server = Server::new(ServerConfig {
                identity,
                ..ServerConfig::default()
            });
            server.restore(now, memory);
            let votes = votes_of_single_node(&mut server, now);
            assert_eq!(
                votes.contains(&Vote::Ack),
                gets_vote,
                "{release}: {votes:?}"
            );
        }
    }
}

/// Today's programs write the same bytes again, so the release can read them after a downgrade.
#[test]
fn unchanged_content_is_written_as_before() {
    for release in &RELEASES[1..] {
        let text = read(release, "state.json");
        let memory = Memory::from_text(text.as_bytes()).unwrap();
        assert_eq!(String::from_utf8(memory.to_text()).unwrap(), text);

        let text = read(release, "servers.json");
        let servers =
            LastServers::from_text(text.as_bytes(), &ClusterName::from("loopback")).unwrap();
        let id = json(&text)["ids"]["127.0.0.1"].as_u64().unwrap();
        assert_eq!(servers.id("127.0.0.1"), Some(id));
        assert_eq!(servers.to_text(), text);

        let text = read(release, "lock.vote");
        let vote = LeftVote::from_text(text.as_bytes()).unwrap();
        assert_eq!(vote.to_text(), text);

        let tokens = OpenTokens::read(&path(release, "server")).unwrap();
        let text = read(release, "server/joined/tokens.json");
        assert_eq!(String::from_utf8(tokens.text()).unwrap(), text);
        let token = JoinToken::parse(&read(release, "token.txt")).unwrap();
        let key = token.key().unwrap();
        assert!(tokens.key(key.id) == Some(key));
    }
    for release in RELEASES {
        let list = read_deny_list(&path(release, "server")).unwrap();
        assert_eq!(list.fingerprints().len(), 2);
        assert_text(list.text(), &read(release, "server/revoked.txt"));
    }
}

/// Both files contain an alarm about the missing node 2.
#[test]
fn open_alarms_are_written_as_before() {
    assert_alarm_is_kept::<NodeProblems>(&read("a67c8df8", "servers.health"));
    assert_alarm_is_kept::<KnownClusters>(&read("a67c8df8", "state.health"));
}

fn assert_alarm_is_kept<T: Serialize + DeserializeOwned>(text: &str) {
    let stored = StoredAlarms::<T>::from_text(text.as_bytes()).unwrap();
    assert_eq!(serde_json::to_string(&stored.problems).unwrap(), text);
    assert!(!stored.running);
}

/// 4.0.0-rc.9 adds this to the open problems if one of them has returned.
const RECURRENCE: &str = r#""history":[[{"node-missing":2},
    {"in_a_row":1,"all_clears":2,"hold_ms":5640000,"longest_outage":60000}]],"#;

#[test]
fn open_problems_survive_an_update() {
    let open = json(r#"{"level":"degraded","problems":[[{"node-missing":2},"lasting"]]}"#);
    for release in &RELEASES[8..] {
        for history in ["", RECURRENCE] {
            let read = |name| {
                let (text, start) = (read(release, name), r#""open":{"#);
                assert!(text.contains(start));
                text.replacen(start, &format!("{start}{history}"), 1)
            };
            let node = StoredAlarms::<NodeProblems>::from_text(read("servers.health").as_bytes());
            let node = serde_json::to_value(node.unwrap().problems).unwrap();
            assert_eq!(node["open"], open, "{release}");

            let known = StoredAlarms::<KnownClusters>::from_text(read("state.health").as_bytes());
            let (now, wall) = (Time::default(), Moment(0));
            let health = ClusterHealth::restored(now, wall, known.unwrap().problems);
            assert_eq!(health.level(&"loopback".into()), HealthLevel::Degraded);
            let known = serde_json::to_value(health.known(now, wall)).unwrap();
            assert_eq!(known["others"][0]["open"], open, "{release}");
        }
    }
}

/// Both files contain the alarm about node 2, and its mail, which the mail server has not accepted.
#[test]
fn unsent_mail_is_kept_and_sent() {
    for release in &RELEASES[9..] {
        assert_mail_is_kept::<NodeProblems>(&read(release, "servers.health"));
        assert_mail_is_kept::<KnownClusters>(&read(release, "state.health"));
    }
}

fn assert_mail_is_kept<T: Serialize + DeserializeOwned + PartialEq + Debug>(text: &str) {
    let stored = StoredAlarms::<T>::from_text(text.as_bytes()).unwrap();
    let rewritten = serde_json::to_vec(&stored).unwrap();
    assert_eq!(StoredAlarms::<T>::from_text(&rewritten).unwrap(), stored);

    let (now, wall) = (Time::default(), Moment(0));
    let mut outbox = Outbox::new(Source::Qnetd, now, wall, |at| at.0.to_string());
    outbox.restore(now, stored);
    let health = ClusterHealth::default();
    let troubles = || health.troubles(now, |_| None);
    assert_eq!(outbox.poll(now, wall, troubles), Some(Errand::FindHook));
    outbox.on_delivery(now, Delivery::Accepted);
    let Some(Errand::Send(mail)) = outbox.poll(now, wall, troubles) else {
        panic!("no mail is due")
    };
    assert!(mail.subject.contains("node2 is down"), "{}", mail.subject);
}

/// Both files record that the alarm about node 2 has been mailed.
#[test]
fn mail_limit_is_written_as_before() {
    fn assert_is_kept<T: Serialize + DeserializeOwned>(text: &str) {
        let alarms = &json(text)["outbox"]["limits"]["loopback"]["alarms"];
        assert_eq!(alarms[0][0], json(r#"{"node-missing":2}"#), "{text}");
        let stored = StoredAlarms::<T>::from_text(text.as_bytes()).unwrap();
        assert_eq!(serde_json::to_value(&stored).unwrap(), json(text));
    }
    for release in &RELEASES[11..] {
        assert_is_kept::<NodeProblems>(&read(release, "limited-servers.health"));
        assert_is_kept::<KnownClusters>(&read(release, "limited-state.health"));
    }
}

#[test]
fn unstable_problem_stays_open() {
    fn open_problems<T: Serialize + DeserializeOwned>(text: &str, pointer: &str) -> Value {
        let stored = StoredAlarms::<T>::from_text(text.as_bytes()).unwrap();
        let rewritten = serde_json::to_value(&stored.problems).unwrap();
        rewritten.pointer(pointer).unwrap().clone()
    }
    for release in &RELEASES[10..] {
        let node = read(release, "unstable-servers.health");
        assert_eq!(
            open_problems::<NodeProblems>(&node, "/open/problems"),
            json(r#"[[{"node-missing":2},"unstable"]]"#)
        );
        let server = read(release, "unstable-state.health");
        assert_eq!(
            open_problems::<KnownClusters>(&server, "/others/0/open/problems"),
            json(r#"[[{"no-vote":2},"unstable"]]"#)
        );
    }
}

/// Files with an agreement, and the arbiters that count by each.
const AGREEMENTS: [(&str, &[&str]); 2] = [
    ("agreement.json", &["127.0.0.1", "127.0.0.2", "127.0.0.3"]),
    ("agreement-taken-over.json", &["127.0.0.4"]),
];

#[test]
fn agreement_is_written_as_before() {
    for release in &RELEASES[2..] {
        for (name, _) in AGREEMENTS {
            let text = read(release, name);
            let servers = LastServers::from_text(text.as_bytes(), &ClusterName::from("loopback"));
            assert_eq!(servers.unwrap().to_text(), text);
        }
    }
}

/// The node keeps its agreement at its own address. A clone at another address discards it.
#[test]
fn agreement_belongs_to_stored_addresses() {
    for release in &RELEASES[3..] {
        let text = read(release, "agreement-with-addresses.json");
        for (address, is_clone) in [("192.0.2.1", false), ("192.0.2.2", true)] {
            let mut servers =
                LastServers::from_text(text.as_bytes(), &ClusterName::from("loopback")).unwrap();
            let mut cmap = CmapSnapshot::default();
            let addresses = format!("r(0) ip({address}) ");
            cmap.set("runtime.members.1.ip", addresses.as_str().into());
            assert_eq!(servers.bind(&cmap, NodeId(1)), is_clone);
            assert_eq!(servers.agreement.is_none(), is_clone);
            assert_eq!(servers.to_text() != text, is_clone);
        }
    }
}

/// The configuration names another arbiter. A node that lost its agreement would count that one.
#[test]
fn updated_node_counts_agreed_arbiters() {
    let test = IsolatedTest {
        options: &["--net"],
        programs: &[],
    };
    if !test.is_inside("updated_node_counts_agreed_arbiters") {
        return;
    }
    empty(&["/run"]);
    for release in &RELEASES[2..] {
        for (name, arbiters) in AGREEMENTS {
            let programs = Programs {
                arbiter: Vec::new(),
                node: vec![env!("CARGO_BIN_EXE_released").into(), "node".into()],
                timeout: None,
            };
            let mut testbed = Testbed::new(programs).unwrap();
            let file = testbed.node_socket(1).with_file_name("servers.json");
            fs::create_dir_all(file.parent().unwrap()).unwrap();
            fs::copy(path(release, name), file).unwrap();
            testbed.start_node(1, &[1, 2], &[]).unwrap();
            testbed.send_event(1, "ring 1/4 sees 1").unwrap();
            let has_voted = |testbed: &Testbed| testbed.vote_state(1).cast.is_some();
            testbed.until("a vote", has_voted).unwrap();
            let status = json(&testbed.ask(1, "json status").unwrap());
            let counted = &status["agreement"]["servers"];
            assert_eq!(*counted, Value::from(arbiters), "{name}: {status}");
        }
    }
}

/// The cluster `demo` has `tls: required`.
#[test]
fn known_clusters_keep_their_tls_setting() {
    for release in &RELEASES[12..] {
        let stored = StoredRegistry::from_text(read(release, "state.clusters").as_bytes()).unwrap();
        assert_eq!(stored.names(), ["demo".into(), "loopback".into()]);
        let rewritten = serde_json::to_value(stored).unwrap();
        assert_eq!(rewritten["clusters"][0]["requires_tls"], true);
        assert_eq!(rewritten["clusters"][1]["is_anonymous"], true);
    }
}

#[test]
fn known_clusters_keep_their_nodes() {
    for release in &RELEASES[13..] {
        let text = read(release, "state.clusters");
        let stored = StoredRegistry::from_text(text.as_bytes()).unwrap();
        let rewritten = serde_json::to_value(stored).unwrap();
        for cluster in [0, 1] {
            let nodes = &rewritten["clusters"][cluster]["nodes"];
            assert_eq!(nodes[0]["host"], "127.0.0.1");
            assert_eq!(*nodes, json(&text)["clusters"][cluster]["nodes"]);
        }
    }
}

#[test]
fn verified_arbiters_are_written_as_before() {
    for release in &RELEASES[12..] {
        let text = read(release, "verified-servers.json");
        let servers = LastServers::from_text(text.as_bytes(), &"demo".into()).unwrap();
        assert!(servers.verified().contains("127.0.0.1"));
        assert_eq!(servers.to_text(), text);
    }
}

#[test]
fn every_line_of_a_history_is_read() {
    for release in &RELEASES[12..] {
        for (name, source) in [("state", Source::Qnetd), ("servers", Source::Qdevice)] {
            let beside = path(release, &format!("{name}.json"));
            let file = HistoryFile::beside(beside.to_str().unwrap(), source).unwrap();
            let mut events = 0;
            file.read(None, |entry, _| {
                events += usize::from(entry.event != MISSED);
            })
            .unwrap();
            let lines = read(release, &format!("{name}.history")).lines().count();
            assert_eq!(events, lines - 1, "{release}: {name}");
            let excerpt = file.select(Query::default(), |_, _| {}).unwrap();
            let is_restart = |item: &Item| match item {
                Item::Incident(incident) => incident
                    .paragraph(|at| at.0.to_string())
                    .contains("was stopped cleanly"),
                Item::Note(_) => false,
            };
            assert!(excerpt.items.iter().any(is_restart), "{release}: {name}");
        }
    }
}

#[test]
fn backup_with_settings_is_restored_whole() {
    let test = IsolatedTest {
        options: &["--net"],
        programs: &[],
    };
    if !test.is_inside("backup_with_settings_is_restored_whole") {
        return;
    }
    let tool = |args: &[&str]| {
        let mut command = Command::new(env!("CARGO_BIN_EXE_released"));
        let output = command.arg("qnetd-tool").args(args).output().unwrap();
        String::from_utf8([output.stdout, output.stderr].concat()).unwrap()
    };
    for release in &RELEASES[12..] {
        empty(&["/run", "/var/lib", "/etc/corosync", "/etc/default"]);
        fs::create_dir("/etc/corosync/qnetd").unwrap();
        fs::create_dir("/var/lib/corosync-qnetd").unwrap();
        let backup = path(release, "backup-with-settings.tar");
        let said = tool(&["restore", backup.to_str().unwrap(), "--yes"]);
        for (file, part) in [
            ("/etc/default/corosync-qnetd", "-m 100"),
            ("/etc/corosync/qnetd/hooks.d/mail", "corosync-hook: mail"),
            ("/etc/corosync/qdevice-mail.conf", "root@example.org"),
            ("/var/lib/corosync-qnetd/state.clusters", "demo"),
        ] {
            assert!(Path::new(file).exists(), "no {file}: {said}");
            let restored = fs::read_to_string(file).unwrap();
            assert!(restored.contains(part), "{file}: {restored}");
        }

        // The record of that backup shows that it lacks a later revocation.
        let record = path(release, "state.backup");
        fs::copy(record, "/var/lib/corosync-qnetd/state.backup").unwrap();
        assert!(!tool(&["doctor", "--json"]).contains("backup-outdated"));
        tool(&["certs", "revoke", "demo", "--yes"]);
        assert!(tool(&["doctor", "--json"]).contains("backup-outdated"));
    }
}

fn assert_text(found: impl AsRef<[u8]>, expected: &str) {
    assert_eq!(String::from_utf8_lossy(found.as_ref()), expected);
}

/// Directory that the certificate programs use instead of `/etc/corosync`.
const ETC: &str = "/run/etc";

fn arbiter() -> ArbiterSite {
    ArbiterSite::usual().with_database(Path::new(ETC).join("qnetd/nssdb"))
}

/// Runs a certificate program of today. Returns its output.
fn run(side: Side, args: &[&str]) -> String {
    let (mut out, mut err) = (Vec::new(), Vec::new());
    let mut env = Env {
        program: "certutil".to_owned(),
        etc: ETC.into(),
        database: None,
        out: &mut out,
        err: &mut err,
        unwritten: None,
    };
    let words: Vec<OsString> = args.iter().map(OsString::from).collect();
    let exit = match side {
        Side::Server => qnetd_certutil(&mut env, &words),
        Side::Node => qdevice_net_certutil(&mut env, &words),
    };
    let text = |bytes| String::from_utf8(bytes).unwrap();
    let (out, err) = (text(out), text(err));
    assert_eq!(exit, 0, "{args:?}: {out}{err}");
    out
}

/// Checks that the list shows every certificate that the release showed, with the same properties.
fn assert_lists(side: Side, recorded: &str) {
    let today = match side {
        Side::Server => {
            serde_json::to_value(ServerCertificates::of(&arbiter()).list().unwrap()).unwrap()
        }
        Side::Node => json(&run(side, &["--list", "--json"])),
    };
    let recorded = json(recorded);
    let [today, recorded] =
        [&today, &recorded].map(|list| list["certificates"].as_array().unwrap());
    assert!(!recorded.is_empty());
    for old in recorded {
        let is_same = |new: &&Value| new["fingerprint"] == old["fingerprint"];
        let new = today.iter().find(is_same).unwrap();
        for (name, value) in old.as_object().unwrap() {
            if name != "days_left" {
                assert_eq!(&new[name], value, "{name} of {old}");
            }
        }
    }
}

#[test]
fn certificates_and_keys_can_be_used() {
    let test = IsolatedTest {
        options: &["--net"],
        programs: &[],
    };
    if !test.is_inside("certificates_and_keys_can_be_used") {
        return;
    }
    empty(&["/run", "/var/lib"]);
    for release in RELEASES {
        let copy = |name: &str, to: &str| {
            let to = Path::new(ETC).join(to);
            fs::create_dir_all(to.parent().unwrap()).unwrap();
            let copied = Command::new("cp")
                .arg("-r")
                .args([path(release, name), to])
                .status();
            assert!(copied.unwrap().success());
        };
        copy("server", "qnetd/nssdb");
        copy("node", "qdevice/net/nssdb");
        assert_lists(Side::Server, &read(release, "server.json"));
        assert_lists(Side::Node, &read(release, "node.json"));
        // Uses the CA's key and then the node's key.
        ServerCertificates::of(&arbiter())
            .renew_shared("demo", None, None)
            .unwrap();
        let renewed = format!("{ETC}/qnetd/nssdb/cluster-demo.crt");
        run(Side::Node, &["-M", "-c", &renewed]);
        let findings = ServerCertificates::of(&arbiter()).check();
        assert_eq!(worst(&findings), Severity::Ok, "{findings:?}");
        fs::remove_dir_all(ETC).unwrap();

        let backup = path(release, "backup.tar");
        if backup.exists() {
            fs::create_dir_all(format!("{ETC}/qnetd")).unwrap();
            // The daemon of this machine would use the database below /etc.
            let database = format!("{ETC}/qnetd/nssdb");
            let file = backup.to_str().unwrap();
            run(Side::Server, &["--restore", file, "--database", &database]);
            assert_lists(Side::Server, &read(release, "server.json"));
            let list = read_deny_list(&Path::new(ETC).join("qnetd/nssdb")).unwrap();
            assert_text(list.text(), &read(release, "server/revoked.txt"));
            fs::remove_dir_all(ETC).unwrap();
        }
    }
}
