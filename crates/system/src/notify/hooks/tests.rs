//! Runs real programs in temporary directories.

use super::*;
use crate::clock;
use crate::notify::Feed;
use libqdevice::base::{Change, Millis, NodeId, RingId};
use qdevice_health::events::{Event, EventKind, Source};
use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt as _;

/// Temporary directory, removed on drop.
struct Folder(tempfile::TempDir);

impl Folder {
    fn new() -> Self {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path();
        fs::create_dir_all(path.join("hooks.d")).unwrap();
        fs::set_permissions(path.join("hooks.d"), Permissions::from_mode(0o755)).unwrap();
        Self(dir)
    }

    fn hooks(&self) -> PathBuf {
        self.0.path().join("hooks.d")
    }

    /// Adds a shell script. `$OUT` in it names an output file in this directory.
    fn add(&self, name: &str, mode: u32, script: &str) -> PathBuf {
        let path = self.hooks().join(name);
        let out = self.0.path().join("out").display().to_string();
        let script = script.replace("$OUT", &out);
        bed::script::install(&path, mode, &format!("#!/bin/sh\n{script}\n"));
        path
    }

    /// Adds a hook that asks for retries. `$N` is the node of the event.
    fn add_retried(&self, script: &str) -> PathBuf {
        self.add(
            "mail",
            0o755,
            &format!("# corosync-hook: retry\nN=$COROSYNC_EVENT_NODE\n{script}"),
        )
    }

    /// Waits until the output contains `text`.
    async fn shows(&self, text: &str) {
        let limit = clock::now().after(Millis(20_000));
        while !self.out().contains(text) {
            assert!(clock::now() < limit, "no {text:?} in {:?}", self.out());
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    }

    fn out(&self) -> String {
        fs::read_to_string(self.0.path().join("out")).unwrap_or_default()
    }
}

fn current_user() -> u32 {
    geteuid().as_raw()
}

/// Runs the hooks in `path` for these events and waits until all hooks have ended.
fn serve(path: &Path, patience: Duration, events: impl IntoIterator<Item = Event>) -> HooksReport {
    serve_during(path, patience, async |feed| {
        for event in events {
            feed.publish(event);
        }
    })
}

/// Runs the hooks in `path` until `steps` has returned, and the ordinary hooks have ended.
fn serve_during(
    path: &Path,
    patience: Duration,
    steps: impl AsyncFnOnce(&mut Feed),
) -> HooksReport {
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()
        .unwrap();
    let mut feed = Feed::new(Source::Qnetd);
    let records = feed.subscribe();
    let (results, report) = watch::channel(HooksReport::default());
    let hooks = Hooks {
        path: path.to_owned(),
        owner: current_user(),
        runner: Runner::new(None, patience),
        logged: BTreeSet::new(),
        queues: BTreeMap::new(),
        test: JoinSet::new(),
        results,
    };
    let served = runtime.spawn(hooks.serve(records, mpsc::channel(1).1));
    runtime.block_on(steps(&mut feed));
    drop(feed);
    runtime.block_on(served).unwrap();
    report.borrow().clone()
}

fn vote(node: u32) -> Event {
    let kind = EventKind::VoteChanged {
        ring: RingId::new(1, 8),
        winners: vec![NodeId(1)],
    };
    Event {
        cluster: Some("prod".into()),
        node: Some(NodeId(node)),
        change: Some(Change {
            old: "ack",
            new: "nack",
        }),
        reason: Some("tie-breaker"),
        ..kind.into()
    }
}

/// Whether a killed process ends, or becomes a zombie, within 20 s.
fn ends(id: &str) -> bool {
    let is_alive = || {
        let status = fs::read_to_string(format!("/proc/{id}/stat")).unwrap_or_default();
        !status.is_empty() && !status.contains(") Z ")
    };
    let patience = clock::now().after(Millis(20_000));
    while is_alive() && clock::now() < patience {
        thread::yield_now();
    }
    !id.is_empty() && !is_alive()
}

const LONG: Duration = Duration::from_secs(30);

#[test]
fn hook_gets_only_event_variables() {
    let folder = Folder::new();
    folder.add(
        "tell",
        0o755,
        "{ echo \"$@\"; env | grep -v ^PWD | sort; } > $OUT",
    );
    serve(&folder.hooks(), LONG, [vote(2)]);
    let out = folder.out();
    let lines: Vec<&str> = out.lines().collect();
    assert_eq!(lines[0], "vote-changed qnetd");
    for line in [
        "COROSYNC_EVENT=vote-changed",
        "COROSYNC_EVENT_SCHEMA=1",
        "COROSYNC_EVENT_SEQUENCE=1",
        "COROSYNC_EVENT_SOURCE=qnetd",
        "COROSYNC_EVENT_CLUSTER=prod",
        "COROSYNC_EVENT_NODE=2",
        "COROSYNC_EVENT_OLD=ack",
        "COROSYNC_EVENT_NEW=nack",
        "COROSYNC_EVENT_REASON=tie-breaker",
        "COROSYNC_EVENT_TEXT=Node 2 of cluster prod does not have the vote. The partition with \
         node 1 wins, because the partitions are tied, and it contains the tie-breaker node",
    ] {
        assert!(lines.contains(&line), "{line} in {out}");
    }
    let ours = |line: &&&str| {
        ["COROSYNC_EVENT", "LANG=", "PATH=", "_=", "SHLVL="]
            .iter()
            .any(|start| line.starts_with(start))
    };
    let others: Vec<_> = lines[1..].iter().filter(|line| !ours(line)).collect();
    assert_eq!(others, [""; 0].iter().collect::<Vec<_>>());
}

#[test]
fn hooks_get_events_in_order() {
    let folder = Folder::new();
    folder.add("tell", 0o755, "echo $COROSYNC_EVENT_NODE >> $OUT");
    let silent = EventKind::MembershipReported {
        ring: RingId::new(1, 8),
        membership: Vec::new(),
    };
    serve(
        &folder.hooks(),
        LONG,
        [vote(1), silent.into(), vote(2), vote(3)],
    );
    assert_eq!(folder.out(), "1\n2\n3\n");
}

#[test]
fn late_hook_is_killed_with_its_children() {
    let folder = Folder::new();
    folder.add(
        "hang",
        0o755,
        "echo $COROSYNC_EVENT_NODE >> $OUT\ntrap '' TERM\nsleep 1000 & echo $! >> $OUT\nwait; wait",
    );
    // On a busy machine the hook may need longer than the first limit to write everything.
    let served = [200, 2_000, 20_000]
        .map(Duration::from_millis)
        .into_iter()
        .map(|patience| {
            let _ = fs::remove_file(folder.0.path().join("out"));
            serve(&folder.hooks(), patience, [vote(1), vote(2)]);
            folder.out()
        });
    let out = { served }.find(|out| out.lines().count() == 4).unwrap();
    let lines: Vec<&str> = out.lines().collect();
    assert_eq!((lines[0], lines[2]), ("1", "2"), "{out}");
    assert!(ends(lines[1]) && ends(lines[3]), "{out}");
}

#[test]
fn children_of_hook_are_killed_at_the_limit() {
    let folder = Folder::new();
    folder.add("leave", 0o755, "sleep 1000 & echo $! > $OUT");
    serve(&folder.hooks(), Duration::from_secs(3), [vote(1)]);
    assert!(ends(folder.out().trim()));
}

/// Returns the receipt for one mail to a hook with this script.
fn receipt_of(script: &str, patience: Duration) -> Receipt {
    let folder = Folder::new();
    folder.add("mail", 0o755, &format!("# corosync-hook: mail\n{script}"));
    let (jobs, queue) = mpsc::unbounded_channel();
    let (answer, mut receipts) = mpsc::unbounded_channel();
    let job = mail::Job {
        source: Source::Qnetd,
        mail: serde_json::from_str(r#"{"subject":"s","text":"t","records":[]}"#).unwrap(),
        history: None,
        recipients: Recipients::AllExcept(vec!["a".to_owned(), "b".to_owned()]),
        answer,
    };
    jobs.send(job).unwrap();
    let mut builder = tokio::runtime::Builder::new_current_thread();
    let runtime = builder.enable_all().build().unwrap();
    let (runner, results) = (Runner::new(None, patience), watch::Sender::default());
    runtime.spawn(mail::serve(
        folder.hooks(),
        current_user(),
        runner,
        results,
        queue,
    ));
    runtime.block_on(receipts.recv()).unwrap()
}

#[test]
fn deferred_recipients_survive_a_timeout() {
    let script = "echo corosync-hook: deferred $COROSYNC_EVENT_SKIP c
        echo corosync-hook: deferred $COROSYNC_EVENT_SKIP; sleep 60";
    let receipt = receipt_of(script, Duration::from_millis(200));
    assert!(
        matches!(&receipt, Receipt::Partial(_, to) if *to == ["a", "b"]),
        "{receipt:?}"
    );
}

#[test]
fn mail_hook_may_print_a_lot() {
    let receipt = receipt_of("head -c 3000000 /dev/zero", LONG);
    assert_eq!(receipt, Receipt::Errand(Delivery::Accepted));
}

/// The `sendmail` of exim delivers in this way.
#[test]
fn child_of_hook_may_finish_its_work() {
    let folder = Folder::new();
    folder.add("mail", 0o755, "(sleep 0.3; echo delivered > $OUT) &");
    serve(&folder.hooks(), Duration::from_secs(5), [vote(1)]);
    assert_eq!(folder.out(), "delivered\n");
}

#[test]
fn ignored_event_does_not_hide_a_failure() {
    let folder = Folder::new();
    let hook = folder.add("mail", 0o755, "test \"$COROSYNC_EVENT_NODE\" != 1");
    let failure_after = |last: Event| {
        let mut report = serve(&folder.hooks(), LONG, [vote(1), last]);
        let hook = report.hooks.remove(hook.to_str().unwrap()).unwrap();
        assert_eq!(hook.last.error, None);
        hook.failure
    };
    let failure = failure_after(EventKind::ClusterGone.into()).unwrap();
    assert_eq!(failure.event, "vote-changed");
    assert!(failure.error.unwrap().ends_with("failed: exit status: 1"));
    assert_eq!(failure_after(vote(2)), None);
    assert_eq!(failure_after(EventKind::HookTest.into()), None);
}

#[test]
fn rejects_hooks_writable_by_others() {
    let folder = Folder::new();
    let good = folder.add("20-good", 0o755, "true");
    let bad = folder.add("10-bad", 0o775, "true");
    folder.add("note", 0o644, "no program");
    folder.add(".hidden", 0o755, "true");
    let Found { hooks, refused, .. } = find::hooks(&folder.hooks(), current_user());
    assert_eq!(hooks, std::slice::from_ref(&good));
    assert_eq!(
        refused.iter().map(ToString::to_string).collect::<Vec<_>>(),
        [format!(
            "Cannot run hooks from {0}: it must be owned by root and writable only by root. Fix: chown root:root {0}; chmod go-w {0}",
            bad.display()
        )]
    );
    let strange = find::hooks(&good, current_user() + 1);
    assert!(strange.hooks.is_empty() && strange.refused.len() == 1);
    fs::set_permissions(folder.hooks(), Permissions::from_mode(0o777)).unwrap();
    let open = find::hooks(&folder.hooks(), current_user());
    assert!(open.hooks.is_empty() && open.refused.len() == 1, "{open:?}");
    assert!(
        find::hooks(Path::new("/no/such/hooks.d"), 0)
            .refused
            .is_empty()
    );
}

#[test]
fn foreign_directory_matters_only_with_hooks() {
    if bed::skip::without_root() {
        return;
    }
    let folder = Folder::new();
    let run = |script: &str| {
        let mut shell = std::process::Command::new("sh");
        let status = shell
            .args(["-ec", script])
            .current_dir(folder.hooks())
            .status();
        assert!(status.unwrap().success(), "{script}");
        find::hooks(&folder.hooks(), 0)
    };
    let give_away = "chown -R 65534:65534 .; chmod -R g+w .";
    assert_eq!(run(give_away).refused, []);
    let hooks = ["it's mail", "pager"].map(|name| folder.add(name, 0o755, "true"));
    let found = run(give_away);
    assert!(
        found.hooks.is_empty() && found.refused.len() == 1,
        "{found:?}"
    );
    let cured = run(found.refused[0].command.as_ref().unwrap());
    assert_eq!((cured.hooks, cured.refused), (hooks.to_vec(), vec![]));
}

#[test]
fn reports_broken_link() {
    let folder = Folder::new();
    std::os::unix::fs::symlink("removed", folder.hooks().join("mail")).unwrap();
    let Found { refused, .. } = find::hooks(&folder.hooks(), current_user());
    assert!(refused[0].text.ends_with("mail: it is a broken link"));
}

#[test]
fn skips_backups_and_disabled_hooks() {
    let folder = Folder::new();
    let run = [
        "10-mail.py",
        "20_page",
        "A",
        "my hook.sh",
        "my.old-hosts.sh",
        "office.officer",
        "v1.2.new",
    ];
    let skipped = [
        "a.bak",
        "a.bak2",
        "a.disabled",
        "a.dpkg-dist",
        "a.old",
        "a.py.off",
        "a.rpmsave",
        "a.save.1",
        "a.sh.OLD-20261222",
        "a.sh~",
        "a.ucf-old",
    ];
    for name in run.iter().chain(&skipped) {
        folder.add(name, 0o755, "true");
    }
    folder.add("note.old", 0o644, "no program");
    let found = find::hooks(&folder.hooks(), current_user());
    assert_eq!(found.hooks, run.map(|name| folder.hooks().join(name)));
    assert_eq!(found.refused, []);
    assert_eq!(found.skipped.len(), skipped.len());
    for (text, name) in found.skipped.iter().zip(skipped) {
        let start = format!("Not running hook {}/{name}: ", folder.hooks().display());
        assert!(text.starts_with(&start), "{text}");
    }
}

#[test]
fn runs_at_most_16_hooks() {
    let folder = Folder::new();
    for number in 10..40 {
        folder.add(&number.to_string(), 0o755, "true");
    }
    let Found { hooks, refused, .. } = find::hooks(&folder.hooks(), current_user());
    assert_eq!((hooks.len(), refused.len()), (16, 1));
}

#[test]
fn only_hook_that_asks_for_it_runs_again() {
    let folder = Folder::new();
    folder.add("released", 0o755, "echo released >> $OUT; exit 75");
    folder.add_retried(
        "echo again >> $OUT; test $(grep -c again $OUT) = 3 || exit 75; echo sent >> $OUT",
    );
    serve_during(&folder.hooks(), LONG, async |feed| {
        feed.publish(vote(1));
        folder.shows("sent").await;
    });
    assert_eq!(folder.out().matches("released").count(), 1);
}

#[test]
fn success_and_permanent_failure_are_final() {
    let folder = Folder::new();
    folder.add_retried("echo $N >> $OUT; test $N != 1");
    serve_during(&folder.hooks(), LONG, async |feed| {
        for node in 1..=3 {
            feed.publish(vote(node));
        }
        folder.shows("3").await;
    });
    assert_eq!(folder.out(), "1\n2\n3\n");
}

#[test]
fn deferred_event_does_not_block_later_ones() {
    let folder = Folder::new();
    folder.add_retried("test $N != 1 || exit 75; echo $N >> $OUT");
    serve_during(&folder.hooks(), LONG, async |feed| {
        feed.publish(vote(1));
        feed.publish(Event {
            cluster: Some("other".into()),
            ..vote(2)
        });
        folder.shows("2").await;
    });
}

#[test]
fn slow_retried_hook_does_not_delay_others() {
    let folder = Folder::new();
    folder.add_retried("echo started >> $OUT; exec sleep 1000");
    folder.add("pager", 0o755, "echo $COROSYNC_EVENT_NODE >> $OUT");
    serve_during(&folder.hooks(), LONG, async |feed| {
        feed.publish(vote(1));
        folder.shows("started").await;
        feed.publish(vote(2));
        folder.shows("2").await;
    });
}

#[test]
fn hanging_hook_does_not_delay_others() {
    let folder = Folder::new();
    // It ends only when the other hook has got the last event.
    folder.add("hang", 0o755, "until grep -qs 3 $OUT; do sleep 0.05; done");
    folder.add("pager", 0o755, "echo $COROSYNC_EVENT_NODE >> $OUT");
    serve_during(&folder.hooks(), LONG, async |feed| {
        for node in 1..=3 {
            feed.publish(vote(node));
        }
        folder.shows("3").await;
    });
    assert_eq!(folder.out(), "1\n2\n3\n");
}

#[test]
fn deferred_alarm_precedes_its_all_clear() {
    let folder = Folder::new();
    // The alarm also fails at the retry that the all-clear causes.
    folder.add_retried("test $N = 1 -a $(grep -sc away $OUT || :)0 -lt 20 && { echo away >> $OUT; exit 75; }; echo $N >> $OUT");
    serve_during(&folder.hooks(), LONG, async |feed| {
        feed.publish(vote(1));
        feed.publish(vote(2));
        folder.shows("2").await;
    });
    assert_eq!(folder.out(), "away\naway\n1\n2\n");
}

#[test]
fn retried_hook_survives_a_hang_and_may_be_slow() {
    let folder = Folder::new();
    folder.add_retried(
        "test -e $OUT || { touch $OUT; exec sleep 1000; }; sleep 0.3; echo sent >> $OUT",
    );
    serve_during(&folder.hooks(), Duration::from_millis(200), async |feed| {
        feed.publish(vote(1));
        folder.shows("sent").await;
    });
}

#[test]
fn hook_that_became_writable_is_not_retried() {
    let folder = Folder::new();
    folder.add_retried("chmod 777 $0; echo ran >> $OUT; exit 75");
    serve_during(&folder.hooks(), LONG, async |feed| {
        feed.publish(vote(1));
        folder.shows("ran").await;
        tokio::time::sleep(Duration::from_millis(1_500)).await;
    });
    assert_eq!(folder.out(), "ran\n");
}
