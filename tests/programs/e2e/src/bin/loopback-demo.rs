//! Demo of all programs on one machine, without root and without corosync.
//!
//! Two nodes get the arbiter's vote, lose contact with each other and reconnect.
//!
//! The binary contains every program: `loopback-demo qnetd` is the arbiter, `loopback-demo node` a
//! node. Their tools are `loopback-demo qnetd-tool` and `loopback-demo qdevice-tool`.

use anyhow::{Context, Result, ensure};
use clap::Parser;
use corosync_qdevice_tool::Votequorum;
use e2e::report::ReportKind;
use e2e::stage::{LEFT, Programs, RIGHT, TOGETHER, TestEvent, Testbed, VoteState};
use libqdevice::base::{Millis, RingId, Time};
use qdevice_system::clock;
use std::path::PathBuf;
use std::process::ExitCode;
use std::sync::mpsc::Sender;

/// Shows how two nodes get the vote of an arbiter, lose contact and reconnect
#[derive(Debug, Parser)]
struct Arguments {}

fn main() -> ExitCode {
    if let Some(code) = e2e::run_named_program(votequorum()) {
        return code;
    }
    Arguments::parse();
    match show() {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("\n{error:#}");
            ExitCode::FAILURE
        }
    }
}

/// Returns the votequorum of the tool. A test may pass its state in the variable `VOTEQUORUM`, as
/// JSON.
fn votequorum() -> Votequorum {
    if std::env::var_os("VOTEQUORUM").is_none() {
        return Votequorum::Absent;
    }
    Votequorum::Simulated(|| {
        let text = std::env::var("VOTEQUORUM").unwrap_or_default();
        serde_json::from_str(&text).map_err(|error| error.to_string())
    })
}

const INTRODUCTION: &str = "\
This demo runs two nodes and an arbiter on the loopback interface. corosync-qnetd and
corosync-qdevice are the real programs; corosync is simulated. Each node has one vote, and
so has the arbiter. A partition is quorate with two of the three votes.";

fn show() -> Result<()> {
    println!("{INTRODUCTION}");
    let this = std::env::current_exe()?;
    let part = |name: &str| vec![this.clone(), PathBuf::from(name)];
    let programs = Programs {
        arbiter: part("qnetd"),
        node: part("node"),
        timeout: Some(TIMEOUT.0),
    };
    let testbed = Testbed::new(programs)?;
    interrupt(testbed.sender())?;
    let mut demo = Demo {
        testbed,
        start: clock::now(),
        shown: String::new(),
    };
    demo.start()?;
    demo.split()?;
    demo.heal()?;
    demo.lose_the_arbiter()?;
    demo.stop_the_holder()?;
    drop(demo);
    println!("\nAll processes are stopped and all files are removed.");
    Ok(())
}

/// `quorum.device.timeout` of the nodes. Shorter than the default, to keep the demo short.
const TIMEOUT: Millis = Millis(4_000);

const HEALED: RingId = RingId::new(1, 12);
const LEFT_AGAIN: RingId = RingId::new(1, 16);
const RIGHT_AGAIN: RingId = RingId::new(2, 16);

struct Demo {
    testbed: Testbed,
    start: Time,
    /// Last printed row. An identical row is not printed again.
    shown: String,
}

impl Demo {
    fn start(&mut self) -> Result<()> {
        self.title("1. The cluster starts");
        self.testbed.start_arbiter()?;
        for node in [1, 2] {
            self.testbed.start_node(node, &[1, 2], &[])?;
            self.testbed.send_event(node, "ring 1/4 sees 1 2")?;
        }
        self.until("both nodes have the vote", |testbed| {
            serves(testbed, 1, TOGETHER) && serves(testbed, 2, TOGETHER)
        })?;
        println!("The cluster has all three votes: two nodes and the arbiter.");
        Ok(())
    }

    fn split(&mut self) -> Result<()> {
        self.title("2. The nodes lose contact with each other; both still reach the arbiter");
        self.cut("8")?;
        self.until("one node has the vote", |testbed| {
            serves(testbed, 1, LEFT) && testbed.vote_state(2).quorate == Some(false)
        })?;
        ensure!(!casts(&self.testbed, 2), "both partitions have the vote");
        let apart = self.between(
            (2, ReportKind::CastAgainst(RIGHT)),
            (1, ReportKind::CastFor(LEFT)),
        )?;
        println!(
            "Node 1 has the vote and stays quorate; node 2 is blocked. The arbiter sent the vote only\n\
            after node 2 had confirmed its NACK, {apart:.1} ms earlier."
        );
        let list = self.testbed.ask_arbiter("list")?;
        println!("\nOutput of corosync-qnetd-tool -l:");
        for line in list.lines().filter(|line| !line.is_empty()) {
            println!("    {line}");
        }
        Ok(())
    }

    fn heal(&mut self) -> Result<()> {
        self.title("3. The nodes reconnect");
        for node in [1, 2] {
            self.testbed.send_event(node, "ring 1/12 sees 1 2")?;
        }
        self.until("both nodes have the vote", |testbed| {
            serves(testbed, 1, HEALED) && serves(testbed, 2, HEALED)
        })?;
        println!("The cluster has all three votes again.");
        Ok(())
    }

    fn lose_the_arbiter(&mut self) -> Result<()> {
        self.title("4. The arbiter is killed");
        self.testbed.kill_arbiter()?;
        self.until("no node has the vote", |testbed| {
            !casts(testbed, 1) && !casts(testbed, 2)
        })?;
        println!(
            "The arbiter's vote is missing, but two of three votes are enough while both nodes are up.",
        );
        self.title("5. The arbiter restarts");
        self.testbed.start_arbiter()?;
        self.until("both nodes have the vote", |testbed| {
            serves(testbed, 1, HEALED) && serves(testbed, 2, HEALED)
        })?;
        println!("The nodes reconnected to it automatically.");
        Ok(())
    }

    fn stop_the_holder(&mut self) -> Result<()> {
        self.title("6. The nodes lose contact again, and an administrator stops corosync-qdevice on node 1");
        self.cut("16")?;
        self.until("one node has the vote", |testbed| {
            serves(testbed, 1, LEFT_AGAIN) && testbed.vote_state(2).quorate == Some(false)
        })?;
        self.testbed.ask(1, "shutdown")?;
        self.until("the other node has the vote", |testbed| {
            testbed.status(1).is_some() && serves(testbed, 2, RIGHT_AGAIN)
        })?;
        let status = self.testbed.end_of(1)?;
        ensure!(
            status.success(),
            "corosync-qdevice of node 1 exited with {status}"
        );
        let withdrawn = (1, ReportKind::CastAgainst(LEFT_AGAIN));
        let apart = self.between(withdrawn, (2, ReportKind::CastFor(RIGHT_AGAIN)))?;
        println!("Node 1 withdrew its vote {apart:.1} ms before node 2 got it.");
        Ok(())
    }

    fn cut(&mut self, seq: &str) -> Result<()> {
        self.testbed
            .send_event(1, &format!("ring 1/{seq} sees 1"))?;
        self.testbed.send_event(2, &format!("ring 2/{seq} sees 2"))
    }

    fn title(&mut self, text: &str) {
        println!("\n{text}");
        self.shown.clear();
    }

    /// Prints state changes until `done` returns true.
    fn until(&mut self, what: &str, done: impl Fn(&Testbed) -> bool) -> Result<()> {
        let end = clock::now().after(TIME_LIMIT);
        while !done(&self.testbed) {
            let event = self.testbed.follow(end)?;
            let logs = || format!("timed out; expected: {what}\n{}", self.testbed.logs());
            event.with_context(logs)?;
            self.row();
        }
        Ok(())
    }

    fn row(&mut self) {
        let cells = [1, 2].map(|node| format!("node {node}: {:<26}", cell(&self.testbed, node)));
        let row = cells.concat();
        if row != self.shown {
            println!("  {:7.3} s   {}", self.seconds(), row.trim_end());
            self.shown = row;
        }
    }

    #[expect(clippy::cast_precision_loss, reason = "seconds of a demo")]
    fn seconds(&self) -> f64 {
        clock::now().since(self.start) as f64 / 1_000.0
    }

    /// Returns the time from the first report `before` to the first report `after`, in
    /// milliseconds.
    #[expect(clippy::cast_precision_loss, reason = "milliseconds of a demo")]
    fn between(&self, before: (u32, ReportKind), after: (u32, ReportKind)) -> Result<f64> {
        let at = |(node, kind): (u32, ReportKind)| {
            let mut all = self
                .testbed
                .history()
                .iter()
                .filter(move |(id, _)| *id == node);
            let found = all.find(|(_, report)| report.kind == kind);
            found.map(|(_, report)| report.micros)
        };
        let (before, after) = (
            at(before).context("first report is missing")?,
            at(after).context("second report is missing")?,
        );
        ensure!(before < after, "the vote was given before it was withdrawn");
        Ok((after - before) as f64 / 1_000.0)
    }
}

/// Time limit of each step.
const TIME_LIMIT: Millis = Millis(30_000);

fn serves(testbed: &Testbed, node: u32, ring: RingId) -> bool {
    testbed.vote_state(node).is_quorate_with_vote(ring)
}

fn casts(testbed: &Testbed, node: u32) -> bool {
    testbed.vote_state(node).cast.is_some_and(|(_, vote)| vote)
}

fn cell(testbed: &Testbed, node: u32) -> String {
    if testbed.status(node).is_some() {
        return "daemon stopped".to_owned();
    }
    let VoteState {
        cast,
        quorate,
        ring,
    } = testbed.vote_state(node);
    // A vote for an earlier ring has no effect.
    let vote = match cast {
        Some((cast_for, true)) if Some(cast_for) == ring => "has the vote",
        Some((cast_for, false)) if Some(cast_for) == ring => "no vote",
        Some(_) | None => "waits",
    };
    match quorate {
        Some(true) => format!("{vote}, quorate"),
        Some(false) => format!("{vote}, blocked"),
        None => vote.to_owned(),
    }
}

/// Ends the demo on Ctrl-C, so that all processes and files are removed.
fn interrupt(sender: Sender<TestEvent>) -> Result<()> {
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()?;
    std::thread::spawn(move || {
        if runtime.block_on(tokio::signal::ctrl_c()).is_ok() {
            // Fails only if the demo has ended already.
            let _ = sender.send(TestEvent::Interrupted);
        }
    });
    Ok(())
}
