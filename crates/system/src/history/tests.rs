use super::line::read;
use super::recorder::MAX_QUEUED;
use super::stamp::Stamp;
use super::*;
use libqdevice::base::{NodeId, Protection, RingId};
use libqdevice::report::Moment;
use qdevice_health::events::{Event, EventKind, MISSED, Source};
use qdevice_health::incidents::Item;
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
        let found = file.search(Query::default()).unwrap().events;
        let found: Vec<Value> = found.iter().map(|line| line.parse().unwrap()).collect();
        assert_eq!(names(&found), expected);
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
fn limited_search_agrees_with_a_full_one() {
    let dir = TempDir::new().unwrap();
    let file = file_in(&dir, 1 << 30);
    let names: Vec<String> = (0..40).map(|number| format!("K\"{number}")).collect();
    let rare = (0..200).map(|number| names[number % 40].as_str());
    let now = write_outages(&file, rare.flat_map(|name| ["loud", name, "loud"]));
    for cluster in [None, Some("loud"), Some("K\"7")] {
        let all = Query {
            cluster,
            ..Query::default()
        };
        let all_items = file.search_at(all, now).unwrap().items;
        assert!(all_items.len() >= 5);
        for (since, until) in [(0, 600), (300, 600), (0, 200), (590, 600), (100, 101)] {
            let (since, until) = (Moment(since * 60_000 + 1), Moment(until * 60_000));
            let overlaps = |it: &&Item| it.changed_at() >= since && it.began_at() <= until;
            let within: Vec<Item> = all_items.iter().filter(overlaps).cloned().collect();
            for limit in [None, Some(1), Some(3), Some(50)] {
                let (since, until) = (Some(since), Some(until));
                let query = Query {
                    cluster,
                    since,
                    until,
                    limit,
                };
                let found = file.search_at(query, now).unwrap();
                let skipped = within.len().saturating_sub(limit.unwrap_or(usize::MAX));
                assert_eq!(found.items, within[skipped..], "{query:?}");
                assert!(found.has_older || skipped == 0, "{query:?}");
            }
        }
    }
}

#[test]
fn since_shows_older_incident_without_an_end() {
    for repeats in [1, 500] {
        let dir = TempDir::new().unwrap();
        let file = file_in(&dir, 1 << 30);
        let quorum = "inquorate";
        let loss = Event {
            node: Some(NodeId(1)),
            ..of("down", EventKind::QuorumReported { quorum })
        };
        let mut text = Vec::new();
        for millis in 0..repeats {
            line::write_event(&mut text, stamp(millis), &loss).unwrap();
        }
        file.append(&text).unwrap();
        let now = write_outages(&file, vec!["loud"; 100]);
        for cluster in [None, Some("down")] {
            let query = Query {
                cluster,
                since: Some(now.at_ms),
                ..Query::default()
            };
            let items = file.search_at(query, now).unwrap().items;
            let starts: Vec<Moment> = items.iter().map(Item::began_at).collect();
            assert_eq!(starts, [Moment(0)], "{repeats} {query:?}");
        }
    }
}

#[test]
fn latest_incidents_need_only_the_end() {
    let dir = TempDir::new().unwrap();
    let file = file_in(&dir, 1 << 30);
    let now = write_outages(&file, vec!["K"; 5_000]);
    let read_by_thread = || {
        let counters = fs::read_to_string("/proc/thread-self/io").unwrap();
        counters
            .split_whitespace()
            .nth(1)
            .unwrap()
            .parse::<u64>()
            .unwrap()
    };
    let query = Query {
        cluster: Some("K"),
        limit: Some(10),
        ..Query::default()
    };
    let before = read_by_thread();
    assert_eq!(file.search_at(query, now).unwrap().items.len(), 10);
    assert!(read_by_thread() - before < fs::metadata(file.path()).unwrap().len() / 10);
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
    let query = Query {
        since: Some(Moment(3_000_000)),
        ..Query::default()
    };
    let check = |now| {
        let found = file.search_at(query, now).unwrap();
        assert_eq!(found.items[0].began_at(), Moment(3_060_000));
        assert!(found.events[0].starts_with(r#"{"at_ms":3060000,"#));
    };
    check(set);

    let mut line = Vec::new();
    let event = EventKind::ClockSet { step_ms: 3_000_000 }.into();
    line::write_event(&mut line, set, &event).unwrap();
    file.append(&line).unwrap();
    check(Stamp {
        boot: Some(2),
        ..stamp(9_000_000)
    });
}
