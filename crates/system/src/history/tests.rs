use super::line::{Head, read};
use super::recorder::MAX_QUEUED;
use super::stamp::Stamp;
use super::*;
use libqdevice::base::{NodeId, Protection, RingId};
use libqdevice::report::Moment;
use qdevice_health::events::{Event, EventKind, MISSED, Source};
use qdevice_health::incidents::{Item, Query};
use rustix::fs::{FlockOperation, flock};
use serde_json::Value;
use std::fs::{self, File};
use std::time::{Duration, Instant};
use tempfile::TempDir;

fn file_in(dir: &TempDir, limit: u64) -> HistoryFile {
    let path = dir.path().join("state.history");
    let source = Source::Qnetd;
    HistoryFile {
        path,
        source,
        limit,
    }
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

/// Returns the lines as the commands get them.
fn shown(file: &HistoryFile, cluster: Option<&str>, now: Stamp) -> Vec<Value> {
    let mut lines = Vec::new();
    let keep = |_, line: &str| lines.push(line.parse().unwrap());
    file.read_at(cluster, now, keep).unwrap();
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
        line::write_event(&mut text, stamp(1), &event).unwrap();
    }
    file.append(&text).unwrap();
    if file.is_full() {
        file.trim().unwrap();
    }
}

const fn stamp(millis: u64) -> Stamp {
    Stamp {
        at_ms: Moment(millis),
        boot: Some(1),
        uptime_ms: millis,
    }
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
        assert_eq!(names(&shown(&file, None, stamp(1))), expected);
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

#[test]
fn trimmed_cluster_stays_verified() {
    let dir = TempDir::new().unwrap();
    let file = file_in(&dir, 100_000);
    write(&file, [connected("K", Protection::Verified)]);
    write(&file, vec![of("K", EventKind::ClusterGone); 1_000]);
    assert!(!names(&lines(&file)).contains(&"node-connected"));
    for round in 0..5 {
        let invented = (0..400).map(|number| format!("{round}-{number}"));
        write(&file, invented.map(|it| connected(&it, Protection::Plain)));
    }
    let lines = lines(&file);
    let own = lines.iter().filter(|line| line["cluster"] == "K");
    let bytes: usize = own.map(|line| line.to_string().len()).sum();
    assert!(bytes > 24_000, "{bytes}");
}

#[test]
fn failed_trim_is_not_repeated_for_each_event() {
    let dir = TempDir::new().unwrap();
    let file = file_in(&dir, 100);
    file.add(&of("K", EventKind::ClusterGone)).unwrap();
    let obstacle = dir.path().join("state.history.new");
    fs::create_dir(&obstacle).unwrap();
    let mut recorder = Recorder::start(Some(file.clone()));
    wait_until(|| recorder.gap().is_some());
    fs::remove_dir(obstacle).unwrap();
    recorder.record(&of("K", EventKind::ClusterGone));
    wait_until(|| recorder.gap().is_none_or(|gap| gap.count == 2));
    assert_eq!(names(&lines(&file)), ["cluster-gone"]);
}

/// Writes an outage of 10 s for each of these clusters, one each minute, and returns the time of
/// the next minute.
fn write_outages<'a>(file: &HistoryFile, clusters: impl IntoIterator<Item = &'a str>) -> Stamp {
    let (mut text, mut at) = (Vec::new(), 0);
    for cluster in clusters {
        at += 60_000;
        let quorum = |quorum| EventKind::QuorumReported { quorum };
        let (ring, membership) = (RingId::new(1, at), vec![NodeId(1)]);
        for (delay, kind) in [
            (0, EventKind::MembershipReported { ring, membership }),
            (0, quorum("inquorate")),
            (10_000, quorum("quorate")),
        ] {
            let event = Event {
                node: Some(NodeId(1)),
                ..of(cluster, kind)
            };
            line::write_event(&mut text, stamp(at + delay), &event).unwrap();
        }
    }
    file.append(&text).unwrap();
    stamp(at + 60_000)
}

#[test]
fn one_cluster_has_the_same_accounts_as_all() {
    let dir = TempDir::new().unwrap();
    let file = file_in(&dir, 1 << 30);
    write_outages(&file, ["loud", "K\"7", "loud", "K", "K\"7"]);
    let items = |cluster| {
        let query = Query {
            cluster,
            ..Query::default()
        };
        file.select(query, |_, _| {}).unwrap().items
    };
    let all: Vec<Item> = items(None);
    assert_eq!(items(Some("K\"7")), [all[1].clone(), all[4].clone()]);
}

#[test]
fn events_follow_corrected_clock() {
    let dir = TempDir::new().unwrap();
    let file = file_in(&dir, 1 << 20);
    let behind = write_outages(&file, ["K"]);
    let set = Stamp {
        at_ms: Moment(behind.at_ms.0 + 3_000_000),
        ..behind
    };
    let check = |now| {
        let lines = shown(&file, Some("K"), now);
        assert_eq!(lines[0]["at_ms"], 3_060_000);
        let notice = lines[3]["sentence"].as_str().unwrap();
        assert!(notice.contains("are shown 50 min later"), "{notice}");
        lines
    };
    check(set);

    let mut line = Vec::new();
    let event = EventKind::ClockSet { step_ms: 3_000_000 }.into();
    line::write_event(&mut line, set, &event).unwrap();
    file.append(&line).unwrap();
    let lines = check(Stamp {
        boot: Some(2),
        ..stamp(9_000_000)
    });
    assert_eq!(lines[4]["at_ms"], set.at_ms.0);
}

#[test]
fn copy_of_a_killed_trim_is_deleted() {
    let dir = TempDir::new().unwrap();
    let file = file_in(&dir, 1 << 20);
    let copy = dir.path().join("state.history.new");
    fs::write(&copy, "version 1\n").unwrap();
    let _recorder = Recorder::start(Some(file.clone()));
    wait_until(|| !lines(&file).is_empty());
    assert!(!copy.exists());
}

fn write_at(file: &HistoryFile, millis: u64, event: impl Into<Event>) {
    let mut text = Vec::new();
    line::write_event(&mut text, stamp(millis), &event.into()).unwrap();
    file.append(&text).unwrap();
}

const STARTED: EventKind = EventKind::DaemonStarted { version: "4" };

/// Returns the time of each line. That of a gap is its start, and is negative.
fn times(file: &HistoryFile) -> Vec<i64> {
    let time = |line: &Value| match line["since_ms"].as_i64() {
        Some(since) => -since,
        None => line["at_ms"].as_i64().unwrap(),
    };
    lines(file).iter().map(time).collect()
}

#[test]
fn restore_skips_covered_times() {
    let dirs = [(); 2].map(|()| TempDir::new().unwrap());
    let [other, host] = dirs.each_ref().map(|dir| file_in(dir, 1 << 20));
    for (file, start) in [(&other, 10), (&host, 20)] {
        write_at(file, start, STARTED);
        write_at(file, start + 20, connected("K", Protection::Verified));
    }
    write_at(&other, 41, of("K", EventKind::ClusterGone));
    write_at(&other, 60, STARTED);
    let saved = other.export().unwrap();
    for is_added in [true, false] {
        assert_eq!(host.import(&saved, Some(Moment(70))).unwrap(), is_added);
        assert_eq!(times(&host), [10, -20, 20, 40, 60, -70]);
    }
}

#[test]
fn newer_backup_replaces_the_gap_of_an_older_one() {
    for has_run in [false, true] {
        let dirs = [(); 2].map(|()| TempDir::new().unwrap());
        let [old, new] = dirs.each_ref().map(|dir| file_in(dir, 1 << 20));
        write_at(&old, 10, STARTED);
        let older = old.export().unwrap();
        write_at(&old, 30, EventKind::DaemonStopped);
        let mut expected = vec![10, 30, -40];
        if has_run {
            write_at(&new, 90, STARTED);
            expected.push(90);
        }
        assert!(new.import(&older, Some(Moment(20))).unwrap());
        assert!(
            new.import(&old.export().unwrap(), Some(Moment(40)))
                .unwrap()
        );
        assert_eq!(times(&new), expected);
    }
}

#[test]
fn restore_keeps_own_events_and_marks_the_gap() {
    let dirs = [(); 2].map(|()| TempDir::new().unwrap());
    let [old, new] = dirs.each_ref().map(|dir| file_in(dir, 1 << 20));
    write_at(&old, 10, connected("K", Protection::Verified));
    write_at(&old, 30, of("K", EventKind::ClusterGone));
    write_at(&new, 20, EventKind::BackupRestored);
    write_at(&new, 90, STARTED);
    let (saved, made_at) = (old.export().unwrap(), Some(Moment(50)));
    assert!(new.import(&saved, made_at).unwrap());
    let merged = lines(&new);
    let expected = [
        "backup-restored",
        "node-connected",
        "cluster-gone",
        MISSED,
        "daemon-started",
    ];
    assert_eq!(names(&merged), expected);
    assert_eq!([&merged[3]["since_ms"], &merged[3]["at_ms"]], [50, 90]);

    // Both files continue the backup now.
    for file in [&old, &new] {
        let before = lines(file);
        assert!(!file.import(&saved, made_at).unwrap());
        assert_eq!(lines(file), before);
    }
}

#[test]
fn export_is_limited_and_follows_no_link() {
    let dir = TempDir::new().unwrap();
    let file = file_in(&dir, 1 << 20);
    write(&file, vec![connected("K", Protection::Verified); 500]);
    assert!(file.export().unwrap() == fs::read(file.path()).unwrap());
    assert!((9_000..10_100).contains(&file_in(&dir, 10_000).export().unwrap().len()));
    fs::rename(file.path(), dir.path().join("other")).unwrap();
    std::os::unix::fs::symlink("other", file.path()).unwrap();
    assert!(file.export().is_err());
}
