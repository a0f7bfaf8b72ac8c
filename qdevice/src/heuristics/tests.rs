//! Tests with real commands.
//!
//! They run one at a time, because each test reaps all child processes of this program. For the
//! same reason a test of this crate starts other processes only inside [`run_test`], before its
//! first run.

use super::*;
use libqdevice::base::Heuristics::{Fail, Pass, Undefined};
use libqdevice::report::CommandEnd::{NotStarted, Unfinished};
use qdevice_system::clock;
use std::path::Path;
use std::sync::{Mutex, PoisonError};

/// Temporary directory for files written by the commands. Removed on drop.
struct TempDir(tempfile::TempDir);

impl TempDir {
    fn new() -> Self {
        Self(tempfile::tempdir().unwrap())
    }

    fn path(&self, name: &str) -> String {
        self.0.path().join(name).display().to_string()
    }

    /// Returns the pid written by `echo $$ > NAME`.
    fn process(&self, name: &str) -> Option<i32> {
        let text = std::fs::read_to_string(self.0.path().join(name)).ok()?;
        text.trim().parse().ok()
    }
}

fn run_test(test: impl AsyncFnOnce(&mut Heuristics)) {
    run_test_with(&QdeviceSettings::default(), test);
}

/// Runs a test, and ends its thread. A thread that went on could reap the commands of the next
/// test.
fn run_test_with(settings: &QdeviceSettings, test: impl AsyncFnOnce(&mut Heuristics)) {
    static LOCK: Mutex<()> = Mutex::new(());
    let _lock = LOCK.lock().unwrap_or_else(PoisonError::into_inner);
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()
        .unwrap();
    let mut heuristics = Heuristics::new(settings);
    runtime.block_on(async {
        test(&mut heuristics).await;
        heuristics.shutdown().await;
    });
}

fn request(run: u32, timeout: u32, commands: &[(&str, &str)]) -> RunRequest {
    let commands = commands.iter();
    RunRequest {
        run,
        timeout: Millis(timeout),
        commands: commands
            .map(|(name, command)| ((*name).to_owned(), command.as_bytes().to_vec()))
            .collect(),
    }
}

/// Returns a command line that runs a shell script.
fn shell(script: &str) -> String {
    format!(
        "/bin/sh -c \"{}\"",
        script.replace('\\', "\\\\").replace('"', "\\\"")
    )
}

async fn outcome(heuristics: &mut Heuristics, request: RunRequest) -> RunReport {
    heuristics.run(request).unwrap();
    heuristics.next().await.unwrap()
}

/// Runs a command that does not exit before its timeout.
///
/// The command creates the file `ready` when it has started. If the file is missing after the
/// timeout, the command runs again with a longer one.
async fn run_until_timeout(heuristics: &mut Heuristics, command: &str, ready: &str) -> RunReport {
    for timeout in [1_000, 5_000, 25_000] {
        let _ = std::fs::remove_file(ready);
        let request = request(1, timeout, &[("stubborn", command)]);
        let report = outcome(heuristics, request).await;
        if Path::new(ready).exists() {
            return report;
        }
    }
    panic!("no {ready}");
}

fn is_alive(process: i32) -> bool {
    Path::new(&format!("/proc/{process}")).exists()
}

/// Waits until `condition` holds. Fails after one minute.
async fn wait_until(what: &str, condition: impl Fn() -> bool) {
    let end = clock::now().after(Millis(60_000));
    while !condition() {
        assert!(clock::now() < end, "timed out: {what}");
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
}

fn settings(kill_delay: u32, max_processes: u64) -> QdeviceSettings {
    QdeviceSettings {
        heuristics_kill_list_interval: Millis(kill_delay),
        heuristics_max_processes: max_processes,
        ..QdeviceSettings::default()
    }
}

#[test]
fn all_commands_must_succeed() {
    run_test(async |heuristics| {
        let request = request(7, 60_000, &[("a", "/bin/true"), ("b", "/bin/true x")]);
        let report = outcome(heuristics, request).await;
        assert_eq!((report.run, report.result), (7, Pass));
        assert_eq!(report.commands[1].name, "b");
        assert_eq!(heuristics.last(), Some(&report));
    });
}

#[test]
fn first_failure_terminates_other_commands() {
    let dir = TempDir::new();
    run_test(async |heuristics| {
        let pid = dir.path("pid");
        let slow = shell(&format!(
            "echo $$ > {pid}.new; mv {pid}.new {pid}; exec sleep 1000"
        ));
        let fail = shell(&format!(
            "until test -e {pid}; do sleep 0.01; done; echo no route >&2; exit 3"
        ));
        let request = request(1, 60_000, &[("fail", &fail), ("slow", &slow)]);
        let report = outcome(heuristics, request).await;
        assert_eq!(report.result, Fail);
        assert_eq!(report.commands[0].status, Some(3));
        assert_eq!(report.commands[0].stderr, ["no route"]);
        assert_eq!(report.commands[1].end, Unfinished);
        let slow = dir.process("pid").unwrap();
        wait_until("the slow command ends", || !is_alive(slow)).await;
    });
}

#[test]
fn hanging_command_is_killed_with_children() {
    let dir = TempDir::new();
    run_test_with(&settings(250, 160), async |heuristics| {
        let (child, pid) = (dir.path("child"), dir.path("pid"));
        let stubborn = shell(&format!(
            "trap '' TERM; sh -c 'echo $$ > {child}; while :; do sleep 1; done' & \
             until test -s {child}; do sleep 0.01; done; \
             echo $$ > {pid}.new; mv {pid}.new {pid}; while :; do sleep 1; done"
        ));
        let report = run_until_timeout(heuristics, &stubborn, &pid).await;
        assert_eq!(report.result, Fail);
        assert_eq!(report.commands[0].end, Unfinished);
        let (child, pid) = (dir.process("child"), dir.process("pid"));
        let (child, pid) = (child.unwrap(), pid.unwrap());
        wait_until("both are gone, zombies too", || {
            !is_alive(child) && !is_alive(pid)
        })
        .await;
    });
}

#[test]
fn leftover_processes_are_terminated() {
    let dir = TempDir::new();
    run_test(async |heuristics| {
        let pid = dir.path("pid");
        let script = shell(&format!(
            "sleep 1000 & echo $! > {pid}; setsid sh -c 'sleep 0.2; exit 1' &"
        ));
        let report = outcome(heuristics, request(1, 60_000, &[("leaves", &script)])).await;
        assert_eq!(report.result, Pass);
        let leftover = dir.process("pid").unwrap();
        wait_until("the process left behind ends", || !is_alive(leftover)).await;
        let children = format!("/proc/self/task/{}/children", std::process::id());
        wait_until("no zombie stays", || {
            std::fs::read_to_string(&children)
                .unwrap()
                .trim()
                .is_empty()
        })
        .await;
    });
}

#[test]
fn new_run_cancels_previous_run() {
    run_test(async |heuristics| {
        heuristics
            .run(request(1, 60_000, &[("a", "/bin/sleep 1000")]))
            .unwrap();
        let report = outcome(heuristics, request(2, 60_000, &[("a", "/bin/true")])).await;
        assert_eq!((report.run, report.result), (2, Pass));
    });
}

#[test]
fn command_that_cannot_start_fails() {
    run_test(async |heuristics| {
        for (command, why) in [
            (" \t", "the command is empty"),
            ("\"\" x", "the name of the program is empty"),
            ("/no/such/program", "No such file or directory (os error 2)"),
            ("true", "No such file or directory (os error 2)"),
            ("/etc/passwd", "Permission denied (os error 13)"),
        ] {
            let report = outcome(heuristics, request(1, 60_000, &[("a", command)])).await;
            assert_eq!(report.result, Fail, "{command}");
            assert_eq!(report.commands[0].end, NotStarted);
            assert_eq!(report.commands[0].error.as_deref(), Some(why));
        }
    });
}

#[test]
fn execvp_setting_searches_path() {
    let settings = QdeviceSettings {
        heuristics_use_execvp: true,
        ..QdeviceSettings::default()
    };
    run_test_with(&settings, async |heuristics| {
        let report = outcome(heuristics, request(1, 60_000, &[("a", "true")])).await;
        assert_eq!(report.result, Pass);
    });
}

#[test]
fn process_limit_includes_terminating_processes() {
    let dir = TempDir::new();
    run_test_with(&settings(60_000, 2), async |heuristics| {
        let ready = dir.path("ready");
        let stubborn = shell(&format!(
            "trap '' TERM; > {ready}; while :; do sleep 0.1; done"
        ));
        let report = run_until_timeout(heuristics, &stubborn, &ready).await;
        assert_eq!(report.result, Fail);
        let two = [("a", "/bin/true"), ("b", "/bin/true")];
        let report = outcome(heuristics, request(2, 60_000, &two)).await;
        assert_eq!(report.result, Fail);
        assert_eq!(report.commands[0].end, Unfinished);
        let report = outcome(heuristics, request(3, 60_000, &two[..1])).await;
        assert_eq!(report.result, Pass);
    });
}

#[test]
fn runs_32_commands_in_parallel() {
    let dir = TempDir::new();
    run_test(async |heuristics| {
        let all = dir.path("all");
        // Each command exits only once all are running.
        let meet = shell(&format!(
            "echo x >> {all}; until test $(wc -l < {all}) -ge 32; do sleep 0.05; done"
        ));
        let names: Vec<String> = (0..32).map(|number| format!("c{number}")).collect();
        let commands: Vec<_> = names.iter().map(|n| (n.as_str(), meet.as_str())).collect();
        let report = outcome(heuristics, request(1, 60_000, &commands)).await;
        assert_eq!(report.result, Pass, "{report:?}");
        assert_eq!(report.commands.len(), 32);
    });
}

#[test]
fn keeps_only_last_lines_of_output() {
    run_test(async |heuristics| {
        let flood = shell("yes | head -c 3000000 >&2; echo end >&2; exit 1");
        let report = outcome(heuristics, request(1, 60_000, &[("a", &flood)])).await;
        assert_eq!(report.commands[0].status, Some(1));
        assert_eq!(report.commands[0].stderr, ["y", "y", "y", "y", "end"]);
    });
}

#[test]
fn shutdown_terminates_commands() {
    let dir = TempDir::new();
    run_test(async |heuristics| {
        let pid = dir.path("pid");
        let endless = shell(&format!(
            "trap '' TERM; echo $$ > {pid}.new; mv {pid}.new {pid}; while :; do sleep 1; done"
        ));
        heuristics
            .run(request(1, 60_000, &[("a", &endless)]))
            .unwrap();
        wait_until("the command runs", || dir.process("pid").is_some()).await;
        let idle = Heuristics::new(&QdeviceSettings::default());
        std::mem::replace(heuristics, idle).shutdown().await;
        let pid = dir.process("pid").unwrap();
        wait_until("it is gone", || !is_alive(pid)).await;
    });
}

#[test]
fn passive_node_ranks_between_pass_and_fail() {
    run_test(async |heuristics| {
        let passive = |status| {
            shell(&format!(
                "echo 'corosync-qdevice: passive node' >&2; exit {status}"
            ))
        };
        let late_failure = shell("sleep 0.2; exit 1");
        for (first, second, expected) in [
            (passive(1), "/bin/true", Undefined),
            (passive(1), &late_failure, Fail),
            (passive(2), "/bin/true", Fail),
        ] {
            let request = request(1, 60_000, &[("a", &first), ("b", second)]);
            assert_eq!(
                outcome(heuristics, request).await.result,
                expected,
                "{first} {second}"
            );
        }
    });
}

#[test]
fn prefer_active_counts_promoted_resources_first() {
    let resource = |agent: &str, role: &str, node: u32| {
        format!(
            "<resource id=\"r\" resource_agent=\"{agent}\" role=\"{role}\" failed=\"false\">\n\
             <node name=\"n\" id=\"{node}\" cached=\"true\"/>\n</resource>\n"
        )
    };
    let service = |node| resource("ocf:a:b", "Started", node);
    let clone = |role, node| {
        format!(
            "<clone id=\"c\">\n{}</clone>\n",
            resource("ocf:a:b", role, node)
        )
    };
    let cases = [
        (service(1), Pass),
        (service(11), Undefined),
        (
            service(1).replace("failed=\"false", "failed=\"true"),
            Undefined,
        ),
        (resource("stonith:a", "Started", 1), Undefined),
        (clone("Started", 1), Undefined),
        (clone("Unpromoted", 2) + &service(1), Pass),
        (clone("Promoted", 1) + &service(2), Pass),
        (clone("Promoted", 2) + &service(1), Undefined),
        (String::new(), Undefined),
    ];
    let dir = TempDir::new();
    let fake = |name, command: &str| {
        let script = format!("#!/bin/sh\n{command}\n");
        bed::script::install(Path::new(&dir.path(name)), 0o755, &script);
    };
    let list = dir.path("resources");
    let program = concat!(env!("CARGO_MANIFEST_DIR"), "/../dist/prefer-active");
    let command = format!("/usr/bin/env \"PATH={}\" \"{program}\"", dir.path(""));
    run_test(async |heuristics| {
        fake(
            "corosync-cmapctl",
            "echo 'runtime.votequorum.this_node_id (u32) = 1'",
        );
        fake("cibadmin", "exit 105");
        fake("crm_resource", &format!("cat '{list}'"));
        for (resources, expected) in cases {
            std::fs::write(&list, &resources).unwrap();
            let report = outcome(heuristics, request(1, 60_000, &[("a", &command)])).await;
            assert_eq!(report.result, expected, "{resources}");
        }
    });
}
