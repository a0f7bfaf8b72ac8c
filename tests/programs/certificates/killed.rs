//! Kills operations at random moments. The database must stay intact, and the next run must
//! succeed.
//!
//! `CERTUTIL_KILLS=50 cargo test --test certificates killed` kills each operation 50 times.

use crate::arbiter::{Arbiter, join, pause_for};
use crate::host::{AUTHORITY, BUNDLE, Host, OURS, REQUEST, Stages, Start, signed};
use qdevice_pki::certs::{
    AUTHORITY_NICKNAME, Access, AnchorSource, CLUSTER_NICKNAME, Database, Identity,
    SERVER_NICKNAME, Side, Staging, random, read_deny_list,
};
use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Child, Stdio};
use std::time::{Duration, Instant, SystemTime};

/// An operation and the host it starts from.
struct Operation {
    start: Host,
    side: Side,
    program: &'static str,
    args: Vec<String>,
    /// Files that the operation creates or changes, relative to the database. The test kills the
    /// program after its start, or after it has changed one of these files.
    marks: [&'static str; 2],
}

impl Operation {
    fn new(start: Host, side: Side, args: &[&str], first: &'static str) -> Self {
        Self {
            start,
            side,
            program: match side {
                Side::Server if args[0] == "certs" => crate::host::tool(),
                Side::Server => OURS.server,
                Side::Node => OURS.node,
            },
            args: args.iter().map(ToString::to_string).collect(),
            marks: [Staging::NAME, first],
        }
    }

    fn dir(&self, host: &Host) -> PathBuf {
        host.path(match self.side {
            Side::Server => "qnetd/nssdb",
            Side::Node => "qdevice/net/nssdb",
        })
    }

    fn args(&self) -> Vec<&str> {
        self.args.iter().map(String::as_str).collect()
    }

    /// Kills the operation several times on copies of its host, and checks the result.
    fn test(&self) {
        let spans = spans(self, &self.start.clone_host());
        for round in 0..kills() {
            let mark = round % MARKS;
            // Retry if a run ends before it is killed. On a busy machine a late mark may always be
            // noticed too late, so after 10 attempts any moment will do.
            let host = (0..100).find_map(|attempt| {
                let host = self.start.clone_host();
                let mark = if attempt < 10 { mark } else { 0 };
                killed(self, &host, mark, spans[mark]).then_some(host)
            });
            let host = host.expect("no run of 100 could be killed");
            assert_intact(self, &host);
            assert_repeatable(self, &host);
        }
    }
}

fn kills() -> usize {
    let wanted = std::env::var("CERTUTIL_KILLS").ok();
    wanted.map_or(3, |kills| {
        kills.parse().expect("CERTUTIL_KILLS is a number")
    })
}

/// Returns a random duration up to `longest`.
fn random_duration(longest: Duration) -> Duration {
    let part = u32::from_ne_bytes(random().unwrap());
    longest.mul_f64(f64::from(part) / f64::from(u32::MAX))
}

#[expect(
    clippy::disallowed_methods,
    reason = "the moment of death is measured, not awaited"
)]
fn now() -> Instant {
    Instant::now()
}

/// A run of the operation.
struct Run<'a> {
    child: Child,
    operation: &'a Operation,
    dir: PathBuf,
    before: [Option<SystemTime>; 2],
}

impl<'a> Run<'a> {
    fn start(operation: &'a Operation, host: &Host) -> Self {
        let dir = operation.dir(host);
        let before = operation.marks.map(|mark| changed(&dir.join(mark)));
        let mut command = host.command(operation.program, &operation.args());
        command.stdout(Stdio::null()).stderr(Stdio::null());
        Self {
            child: command.spawn().unwrap(),
            operation,
            dir,
            before,
        }
    }

    fn has_ended(&mut self) -> bool {
        self.child.try_wait().unwrap().is_some()
    }

    /// Waits until the program reaches a mark or ends. Mark 0 is its start. The other marks are
    /// files that it creates.
    fn reach(&mut self, mark: usize) {
        let Some(mark) = mark.checked_sub(1) else {
            return;
        };
        let file = self.dir.join(self.operation.marks[mark]);
        let before = self.before[mark];
        let has_appeared = || changed(&file).is_some_and(|at| Some(at) != before);
        while !has_appeared() && !self.has_ended() {
            pause_for(CHECK_INTERVAL);
        }
    }
}

fn changed(file: &Path) -> Option<SystemTime> {
    fs::symlink_metadata(file).ok()?.modified().ok()
}

/// Measures the time from each mark to the end of the program. The marks are its start and two
/// files that it creates.
fn spans(operation: &Operation, host: &Host) -> [Duration; MARKS] {
    let mut run = Run::start(operation, host);
    let moments = [0, 1, 2].map(|mark| {
        run.reach(mark);
        now()
    });
    assert!(run.child.wait().unwrap().success());
    let end = now();
    moments.map(|moment| end - moment)
}

/// Short, because some operations take only milliseconds.
const CHECK_INTERVAL: Duration = Duration::from_micros(200);

/// Number of marks: start of the run, staging directory, first published file.
const MARKS: usize = 3;

/// Starts the operation and kills it at a random time, up to `longest` after a mark. Returns false
/// if it had already ended.
fn killed(operation: &Operation, host: &Host, mark: usize, longest: Duration) -> bool {
    let mut run = Run::start(operation, host);
    run.reach(mark);
    let moment = now() + random_duration(longest);
    while now() < moment {
        if run.has_ended() {
            return false;
        }
        pause_for(CHECK_INTERVAL);
    }
    run.child.kill().unwrap();
    let status = run.child.wait().unwrap();
    status.code().is_none()
}

/// Checks that the database is intact, with the old or the new content.
fn assert_intact(operation: &Operation, host: &Host) {
    let dir = operation.dir(host);
    if !dir.join("cert9.db").exists() {
        let creates = ["-i", "--join", "--restore"].contains(&&*operation.args[0]);
        assert!(creates, "the database is missing");
        return;
    }
    let identity = identity(&dir, operation.side);
    assert_eq!(identity.anchor_source, AnchorSource::Trust);
    assert_eq!(identity.anchors.iter().count(), 1);
    if operation.side == Side::Server {
        // With half a list the server would accept revoked certificates.
        read_deny_list(&dir).unwrap();
        assert!(identity.own.is_ok(), "{:?}", identity.own);
        let database = Database::open(&dir, Access::Read).unwrap();
        let [authority] = &database.named(AUTHORITY_NICKNAME).unwrap()[..] else {
            panic!("there must be one authority");
        };
        assert!(database.private_key_of(authority).unwrap().is_some());
    }
}

fn identity(dir: &Path, side: Side) -> Identity {
    let nickname = match side {
        Side::Server => SERVER_NICKNAME,
        Side::Node => CLUSTER_NICKNAME,
    };
    Identity::load(dir, nickname, side, jiff::Timestamp::now()).unwrap()
}

/// Repeats the operation, which must succeed or report that it was already done.
fn assert_repeatable(operation: &Operation, host: &Host) {
    let is_there = operation.args[0] == "-i" && operation.dir(host).join("cert9.db").exists();
    let result = host.run(operation.program, &operation.args());
    if is_there {
        assert!(result.err.contains("already exists"), "{result:?}");
        // Such a run removes no staging directory. The next change does.
        return;
    }
    assert_eq!(result.exit, Some(0), "{result:?}");
    let is_done = ["Already revoked", "already enrolled", "already has"];
    if is_done.iter().any(|text| result.out.contains(text)) {
        // The killed run had already published its file. This run removes no staging directory
        // either.
        return assert_intact(operation, host);
    }
    let left = operation.dir(host).join(Staging::NAME);
    assert!(!left.exists(), "something was left behind: {result:?}");
    assert_intact(operation, host);
}

#[test]
fn killed_run_leaves_database_intact() {
    let Some(stages) = Stages::new(OURS) else {
        return;
    };
    let signed = signed("c");
    let operations = [
        Operation::new(
            stages.host(Start::Nothing),
            Side::Server,
            &["-i"],
            "pwdfile.txt",
        ),
        Operation::new(
            stages.host(Start::Server),
            Side::Node,
            &["-i", "-c", AUTHORITY],
            "pwdfile.txt",
        ),
        Operation::new(
            stages.host(Start::Node),
            Side::Node,
            &["-r", "-n", "c"],
            "key4.db",
        ),
        Operation::new(
            stages.host(Start::Requested),
            Side::Server,
            &["-s", "-c", REQUEST, "-n", "c"],
            "cluster-c.crt",
        ),
        Operation::new(
            stages.host(Start::Signed),
            Side::Node,
            &["-M", "-c", &signed],
            "key4.db",
        ),
        Operation::new(
            stages.host(Start::Enrolled),
            Side::Node,
            &["-m", "-c", BUNDLE],
            "key4.db",
        ),
        Operation::new(
            stages.host(Start::Enrolled),
            Side::Server,
            &["certs", "renew", "c", "--shared"],
            "cluster-c.crt",
        ),
        Operation::new(
            stages.host(Start::Enrolled),
            Side::Server,
            &["certs", "renew"],
            "key4.db",
        ),
        Operation::new(
            stages.host(Start::Enrolled),
            Side::Node,
            &["--renew"],
            "key4.db",
        ),
        Operation::new(
            stages.host(Start::Enrolled),
            Side::Server,
            &["certs", "revoke", "c", "--yes"],
            "revoked.txt",
        ),
    ];
    for operation in &operations {
        operation.test();
    }
}

#[test]
fn killed_token_and_restore_can_be_repeated() {
    let Some(host) = Host::new() else {
        return;
    };
    host.run_ok(OURS.server, &["-i"]);
    let unused = Host::new().unwrap();
    unused.enrol(OURS, OURS, "c");
    host.run_ok(OURS.server, &["--bundle", "-n", "c"]);
    host.run_ok(OURS.server, &["--backup", "/etc/corosync/arbiter.tar"]);
    let restored = Host::new().unwrap();
    restored.run_ok(OURS.server, &["-i"]);
    fs::copy(host.path("arbiter.tar"), restored.path("arbiter.tar")).unwrap();
    // Unlike `token`, this creates a token without a running daemon.
    let token = ["certs", "renew", "c", "--host", "h"];
    let restore = ["--restore", "/etc/corosync/arbiter.tar"];
    // The first mark of a token is the directory of its file, the second that of the server's
    // state.
    for (start, args, marks) in [
        (unused, &token[..], ["joined", "../../lib/corosync-qnetd"]),
        (
            restored,
            &restore,
            ["../nssdb.new", "../nssdb.new/cert9.db"],
        ),
    ] {
        let mut operation = Operation::new(start, Side::Server, args, "");
        operation.marks = marks;
        operation.test();
    }
}

/// One node is new. The other has certificates of a previous server.
#[test]
fn killed_join_can_be_repeated() {
    let (Some(previous), Some(server)) = (Arbiter::start(), Arbiter::start()) else {
        return;
    };
    let token = server.token(&["--uses", "1000"]);
    let node = Host::new().unwrap();
    let enrolled = Host::new().unwrap();
    assert_eq!(join(&enrolled, &previous.token(&[])).exit, Some(0));
    fs::write(
        enrolled.path("corosync.conf"),
        "totem {\n cluster_name: c\n}\n",
    )
    .unwrap();
    let args = ["--join", &token];
    Operation::new(node, Side::Node, &args, "pwdfile.txt").test();
    let mut operation = Operation::new(enrolled, Side::Node, &args, "");
    operation.marks = ["../nssdb.new", "../nssdb.new/cert9.db"];
    operation.test();
}

#[test]
fn killed_backup_leaves_no_file() {
    let Some(host) = Host::new() else {
        return;
    };
    host.run_ok(OURS.server, &["-i"]);
    fs::create_dir(host.path("backups")).unwrap();
    // The kernel kills the program when it has written 8 KiB.
    let limited = ["--fsize=8192", "--core=0", OURS.server, "--backup"];
    let killed = host.run(
        "prlimit",
        &[&limited[..], &["/etc/corosync/backups/a.tar"]].concat(),
    );
    assert_eq!(killed.exit, None, "{killed:?}");
    assert_eq!(fs::read_dir(host.path("backups")).unwrap().count(), 0);
}
