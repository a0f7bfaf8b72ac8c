use super::line::read;
use super::recorder::MAX_QUEUED;
use super::*;
use libqdevice::base::Protection;
use libqdevice::report::Moment;
use qdevice_health::events::{Event, EventKind};
use rustix::fs::{FlockOperation, flock};
use serde_json::Value;
use std::fs::{self, File};
use std::time::{Duration, Instant};
use tempfile::TempDir;

fn file_in(dir: &TempDir, limit: u64) -> HistoryFile {
    let path = dir.path().join("state.history");
    HistoryFile { path, limit }
}

fn of(cluster: &str, kind: EventKind) -> Event {
    Event {
        cluster: Some(cluster.into()),
        ..kind.into()
    }
}

fn connected(cluster: &str, protection: Protection) -> Event {
    let address = "192.0.2.1:1".into();
    let kind = EventKind::NodeConnected {
        address,
        protection,
    };
    of(cluster, kind)
}

fn lines(file: &HistoryFile) -> Vec<Value> {
    let text = fs::read(file.path()).unwrap_or_default();
    let mut lines = Vec::new();
    let parse = |_: &Head<'_>, line: &[u8]| lines.push(serde_json::from_slice(line).unwrap());
    read(&text[..], parse).unwrap();
    lines
}

fn names(lines: &[Value]) -> Vec<&str> {
    let names = lines.iter().map(|line| line["event"].as_str().unwrap());
    names.collect()
}

/// Appends events as the daemon does, but in this thread.
fn write(file: &HistoryFile, events: impl IntoIterator<Item = Event>) {
    let mut text = Vec::new();
    for event in events {
        line::write_event(&mut text, Moment(1), &event).unwrap();
    }
    file.append(&text).unwrap();
    file.trim_if_full().unwrap();
}

#[expect(clippy::disallowed_methods, reason = "the thread reports nothing")]
fn wait_until(is_done: impl Fn() -> bool) {
    let start = Instant::now();
    while !is_done() {
        assert!(start.elapsed() < Duration::from_secs(60));
        std::thread::sleep(Duration::from_millis(20));
    }
}

#[test]
fn events_of_two_processes_stay_in_order() {
    let dir = TempDir::new().unwrap();
    let file = file_in(&dir, 1 << 20);
    for count in [3, 6] {
        let mut recorder = Recorder::start(Some(file.clone()));
        recorder.record(&of("K", EventKind::ClusterGone));
        recorder.stop();
        recorder.record(&of("K", EventKind::ClusterGone));
        wait_until(|| names(&lines(&file)).get(count - 1) == Some(&"daemon-stopped"));
    }
    let lines = lines(&file);
    let life = ["daemon-started", "cluster-gone", "daemon-stopped"];
    assert_eq!(names(&lines), life.repeat(2));
    let sentence = "The last node of cluster K has disconnected";
    assert_eq!(lines[1]["sentence"], sentence);
}

#[test]
fn damage_costs_only_the_damaged_lines() {
    let dir = TempDir::new().unwrap();
    let file = file_in(&dir, 1 << 20);
    write(&file, vec![of("K", EventKind::ClusterGone); 2]);
    let whole = fs::read(file.path()).unwrap();
    let cut = &whole[..whole.len() - 9];
    for tail in [&b""[..], &vec![0; 3 << 20], b"\xff\n\n[]\n"] {
        fs::write(file.path(), [cut, tail].concat()).unwrap();
        assert_eq!(names(&lines(&file)), ["cluster-gone", MISSED]);
        file.add(&EventKind::DaemonStopped.into()).unwrap();
        let expected = ["cluster-gone", MISSED, "daemon-stopped"];
        assert_eq!(names(&lines(&file)), expected);
    }
}

#[test]
fn file_of_later_release_is_kept() {
    let dir = TempDir::new().unwrap();
    let file = file_in(&dir, 1 << 20);
    fs::write(file.path(), "version 2\nnew").unwrap();
    assert!(read(&b"version 2\nnew"[..], |_, _| {}).is_err());
    file.add(&EventKind::DaemonStopped.into()).unwrap();
    assert_eq!(names(&lines(&file)), ["daemon-stopped"]);
    let kept = fs::read(dir.path().join("state.history.unused-1"));
    assert_eq!(kept.unwrap(), b"version 2\nnew");
}

#[test]
fn does_not_write_through_links() {
    let dir = TempDir::new().unwrap();
    let file = file_in(&dir, 1 << 20);
    let other = dir.path().join("other");
    fs::write(&other, "").unwrap();
    std::os::unix::fs::symlink(&other, file.path()).unwrap();
    assert!(file.add(&EventKind::DaemonStopped.into()).is_err());
    fs::remove_file(file.path()).unwrap();
    fs::hard_link(&other, file.path()).unwrap();
    assert!(file.add(&EventKind::DaemonStopped.into()).is_err());
    assert_eq!(fs::read(other).unwrap(), b"");
}

#[test]
fn flapping_cluster_keeps_only_its_share() {
    let dir = TempDir::new().unwrap();
    let file = file_in(&dir, 100_000);
    write(&file, vec![connected("quiet", Protection::Verified); 20]);
    for _ in 0..20 {
        write(&file, vec![connected("loud", Protection::Verified); 200]);
        assert!(fs::metadata(file.path()).unwrap().len() < file.limit);
    }
    let lines = lines(&file);
    assert_eq!(names(&lines[..20]), ["node-connected"; 20]);
    assert!(lines[..20].iter().all(|line| line["cluster"] == "quiet"));
    assert_eq!(lines[20]["event"], MISSED);
    assert_eq!(lines[20]["cluster"], "loud");
    assert!(lines.len() > 200 && !names(&lines[21..]).contains(&MISSED));
}

#[test]
fn unverified_clients_leave_half_of_the_space() {
    let dir = TempDir::new().unwrap();
    let file = file_in(&dir, 100_000);
    write(&file, vec![connected("K", Protection::Verified); 100]);
    for round in 0..20 {
        let invented = (0..200).map(|number| format!("{round}-{number}"));
        let invented = invented.map(|name| connected(&name, Protection::Plain));
        write(&file, invented);
        write(&file, vec![connected("K", Protection::Plain); 200]);
        assert!(fs::metadata(file.path()).unwrap().len() < file.limit);
    }
    let lines = lines(&file);
    let verified = lines.iter().filter(|line| line["protection"] == "verified");
    assert_eq!(verified.count(), 100);
}

#[test]
fn failed_writes_become_a_gap() {
    let dir = TempDir::new().unwrap();
    let file = file_in(&dir, 1 << 20);
    fs::create_dir(file.path()).unwrap();
    let mut recorder = Recorder::start(Some(file.clone()));
    recorder.record(&of("K", EventKind::ClusterGone));
    wait_until(|| recorder.gap().is_some_and(|gap| gap.count == 2));
    fs::remove_dir(file.path()).unwrap();
    recorder.record(&of("K", EventKind::ClusterGone));
    wait_until(|| recorder.gap().is_none());
    let lines = lines(&file);
    assert_eq!(names(&lines), [MISSED, "cluster-gone"]);
    let end = "are missing (2), because they could not be stored: Is a directory";
    assert!(lines[0]["sentence"].as_str().unwrap().ends_with(end));
}

#[test]
fn stalled_disk_does_not_block_the_daemon() {
    let dir = TempDir::new().unwrap();
    let file = file_in(&dir, 1 << 30);
    let obstacle = File::create(file.path()).unwrap();
    flock(&obstacle, FlockOperation::LockExclusive).unwrap();
    let mut recorder = Recorder::start(Some(file.clone()));
    wait_until(|| recorder.gap().is_some());
    for _ in 0..MAX_QUEUED + 5 {
        recorder.record(&of("K", EventKind::ClusterGone));
    }
    assert_eq!(recorder.gap().unwrap().count, MAX_QUEUED as u64 + 6);
    drop(obstacle);
    wait_until(|| lines(&file).len() == MAX_QUEUED + 2);
    let last = lines(&file).pop().unwrap();
    assert!(last["sentence"].as_str().unwrap().contains("missing (5)"));
}
