//! Everything that scripts and other programs use, according to the snapshot, still exists.

use libqdevice::base::{Algorithm, Protection, RingId, TieBreaker};
use qdevice_health::events::{EventKind, Record, Source};
use qdevice_system::notify::bus::signal;
use released::{Names, missing, today};
use std::fs;
use std::path::Path;
use std::process::Command;

#[test]
fn names_of_snapshot_exist() {
    let today = today(Path::new(env!("CARGO_BIN_EXE_released"))).unwrap();
    let released = names(include_str!("../names.txt"));
    assert!(released.contains("option corosync-qnetd -f"));
    let missing = missing(&released, &today);
    assert!(
        missing.is_empty(),
        "public names are missing; CONTRIBUTING.md says how to remove one:\n{}",
        missing.join("\n")
    );
}

#[test]
fn comparison_finds_missing_names() {
    let today = names("option corosync-qnetd -f\nmetric corosync_qnetd_up");
    let old = names("option corosync-qnetd -x\nmetric corosync_qnetd_up");
    assert_eq!(missing(&old, &today), ["option corosync-qnetd -x"]);
    // Without root, the daemons do not run, and their names are not compared.
    let hook = names("hook COROSYNC_EVENT");
    assert!(missing(&hook, &today).is_empty());
    assert_eq!(missing(&hook, &names("hook COROSYNC_OTHER")).len(), 1);
    // A setting may accept more than before.
    let settings = "setting corosync-qnetd listen_backlog=7\nsetting corosync-qnetd unknown=7";
    assert_eq!(missing(&names(settings), &today).len(), 1);
}

#[test]
fn snapshot_has_only_names_of_today() {
    if bed::skip::without_namespaces() || bed::skip::without(&["dbus-daemon", "busctl", "ip"]) {
        return;
    }
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("names.txt");
    fs::write(&file, "option of an earlier release\n").unwrap();
    // As `cargo xtask release` runs it.
    let mut command = Command::new(env!("CARGO_BIN_EXE_released"));
    let added = command.arg("write").arg(&file).output().unwrap();
    assert!(added.status.success(), "{added:?}");
    let list = names(&fs::read_to_string(&file).unwrap());
    assert!(list.contains("hook COROSYNC_EVENT") && list.contains("option corosync-qnetd -f"));
    assert!(!list.contains("option of an earlier release"));
}

#[test]
fn signals_have_released_arguments() {
    let (text, address) = (String::new, || "".into());
    for kind in [
        EventKind::VoteChanged {
            ring: RingId::new(1, 1),
            winners: Vec::new(),
        },
        EventKind::PartitionChosen {
            nodes: Vec::new(),
            names: Vec::new(),
        },
        EventKind::ClusterAppeared {
            algorithm: Algorithm::Lms,
            tie_breaker: TieBreaker::Lowest,
        },
        EventKind::ClusterGone,
        EventKind::NodeConnected {
            address: address(),
            protection: Protection::Plain,
        },
        EventKind::NodeDisconnected { address: address() },
        EventKind::NodeEnrolled {
            host: text(),
            address: address(),
        },
        EventKind::HeuristicsChanged,
        EventKind::QuorumChanged,
        EventKind::HealthChanged,
        EventKind::ClientRejected { address: address() },
        EventKind::ServerConnected {
            host: text(),
            port: 1,
        },
        EventKind::ServerDisconnected,
        EventKind::ServerUnavailable,
        EventKind::CertificateExpiring {
            subject: text(),
            not_after: 1,
        },
        EventKind::CertificatesReloaded { directory: text() },
        EventKind::CertificatesKept { directory: text() },
    ] {
        let (member, arguments) = signal(&Record::new(Source::Qnetd, 1, 1, kind.into())).unwrap();
        let line = format!(" signal {member}{}\n", arguments.signature());
        assert!(include_str!("../names.txt").contains(&line), "{line}");
    }
}

fn names(text: &str) -> Names {
    text.lines().map(str::to_owned).collect()
}
