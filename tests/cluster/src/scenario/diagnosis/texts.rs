//! Compares the output of our tools and the C tools, with our daemons and with the C daemons.
//!
//! Every combination must print the same text as the C tools with the C daemons. The JSON and the
//! metrics of our tools are checked too.

use crate::cluster::{Cluster, EVENT_TIMEOUT, Place};
use crate::conf::{Conf, Device};
use crate::normalize::normalized;
use crate::process::Finished;
use crate::program::{Pairing, Side};
use crate::quorum_status::Flag;
use crate::scenario::{Outcome, Scenario, Stage};
use crate::{exporter, interrupt, reports};
use anyhow::{Context as _, Result, anyhow, bail, ensure};
use libqdevice::base::{KeepActivePartition, NodeId, TieBreaker};
use std::fmt::Write as _;
use std::sync::OnceLock;

pub(super) fn scenarios() -> Vec<Scenario> {
    vec![
        Scenario::new(
            "texts",
            "both tools print the same on both daemons as C's tool on C's daemon",
            texts,
        )
        .against_c(),
    ]
}

/// Recorded output of all tested commands.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
struct Transcript(Vec<Shown>);

/// Output of one command in one situation.
#[derive(Debug, Clone, PartialEq, Eq)]
struct Shown {
    situation: &'static str,
    command: String,
    /// Output of the C tool, then of our tool.
    texts: [String; 2],
}

/// Transcript of a cluster with C daemons. It is recorded once per test run.
static REFERENCE: OnceLock<Result<Transcript, String>> = OnceLock::new();

fn texts(stage: &Stage<'_>) -> Result<Outcome> {
    let control = Stage {
        pairing: Pairing::CONTROL,
        ..*stage
    };
    let mut just_taken = false;
    let reference = REFERENCE.get_or_init(|| {
        just_taken = true;
        record(&control).map_err(|why| format!("{why:#}"))
    });
    // Several pairings share the error, so only its text is kept. Report an interruption as such.
    interrupt::check()?;
    let reference = reference.as_ref().map_err(|why| anyhow!("{why}"))?;
    let record = if just_taken && stage.pairing == Pairing::CONTROL {
        reference.clone()
    } else {
        record(stage)?
    };
    let differences = differences(&record, reference);
    ensure!(differences.is_empty(), "{differences}");
    Ok(Outcome::default())
}

/// Describes each output that differs from the reference.
///
/// The reference is the output of the C tool with the C daemon.
fn differences(record: &Transcript, reference: &Transcript) -> String {
    let mut text = String::new();
    for (ours, theirs) in record.0.iter().zip(&reference.0) {
        for (tool, shown) in TOOLS.iter().zip(&ours.texts) {
            let expected = &theirs.texts[0];
            if shown != expected {
                write!(
                    text,
                    "{}: {} with tool {tool} prints\n{}\ninstead of\n{}\n",
                    ours.situation,
                    ours.command,
                    visible(shown),
                    visible(expected)
                )
                .expect("a String takes everything");
            }
        }
    }
    if record.0.len() != reference.0.len() {
        text.push_str("the number of commands differs\n");
    }
    text
}

/// Makes tabs and line ends visible.
fn visible(text: &str) -> String {
    text.replace('\t', "→").replace('\n', "⏎\n")
}

const TOOLS: [Side; 2] = [Side::C, Side::Ours];

/// Records the output of the tools for two clusters: one with default settings, one with changed
/// settings.
fn record(stage: &Stage<'_>) -> Result<Transcript> {
    let unusual = Device {
        tie_breaker: TieBreaker::Node(NodeId(2)),
        keep_active: Some(KeepActivePartition::Disabled),
        ..Device::default()
    };
    let record = |device, options: &'static [&'static str]| {
        let mut transcript = Transcript::default();
        let conf = Conf::of_nodes(2, device);
        stage.with_cluster(conf, |cluster, _| play(cluster, options, &mut transcript))?;
        Ok(transcript)
    };
    std::thread::scope(|threads| {
        let other = threads.spawn(|| record(unusual, &OPTIONS));
        let mut transcript = record(Device::default(), &[])?;
        let other = other
            .join()
            .unwrap_or_else(|_| Err(anyhow!("the recording thread panicked")))?;
        transcript.0.extend(other.0);
        Ok(transcript)
    })
}

const OPTIONS: [&str; 6] = ["-m", "20", "-l", "10.77.0.100", "-c", "off"];

fn play(cluster: &mut Cluster, options: &[&str], record: &mut Transcript) -> Result<()> {
    if cluster.pairing().qdevice == Side::Ours {
        // qnetd's list shows the heartbeat interval, which must be the same as C's.
        cluster.set_qdevice_options(&["-f", "-d", "-S", "net_adaptive_heartbeat=off"]);
    }
    record.qnetd(cluster, "before qnetd")?;
    cluster.start_qnetd(options)?;
    record.qnetd(cluster, "nobody connected")?;
    record.qdevice(cluster, "before qdevice", 1)?;
    // Start one after the other: the list shows the reply to each node's last message.
    cluster.start_corosync()?;
    for id in [1, 2] {
        cluster.start_qdevice(id)?;
        wait_for_status(cluster, &[id], "State:\t\t\tConnected")?;
    }
    cluster.wait_for_all_votes()?;
    wait_for_status(cluster, &[1, 2], "Echo reply received:")?;
    record.qnetd(cluster, "two nodes")?;
    record.qdevice(cluster, "two nodes", 1)?;
    record.qdevice(cluster, "two nodes", 2)?;
    let both = ["1 1 A,V,NMW n1", "2 1 A,V,NMW n2", "0 1 None Qdevice"];
    exporter::check(cluster, 1, "3 3 3 2", &both)?;

    cluster.isolate(Place::Node(2))?;
    cluster
        .votes()
        .settle("node 1 is quorate alone", EVENT_TIMEOUT, |now| {
            now.node(1).in_service() && now.node(1).total == 2 && !now.node(2).has(Flag::Quorate)
        })?;
    record.qnetd(cluster, "node 2 is away")?;
    record.qdevice(cluster, "node 2 is away", 1)?;
    let alone = ["1 1 A,V,NMW n1", "0 1 None Qdevice"];
    exporter::check(cluster, 1, "3 3 2 2", &alone)?;
    cluster.heal()?;
    cluster.wait_for_all_votes()?;

    cluster.take_qnetd()?.kill()?;
    record.qnetd(cluster, "qnetd was killed")?;
    wait_for_status(cluster, &[1, 2], "State:\t\t\tConnect failed")?;
    record.qdevice(cluster, "qnetd was killed", 1)
}

fn wait_for_status(cluster: &Cluster, nodes: &[u32], part: &str) -> Result<()> {
    for &id in nodes {
        let goal = format!("node {id} shows {part:?}");
        interrupt::until(&goal, EVENT_TIMEOUT, || {
            let shown = cluster.qdevice_tool(id, cluster.pairing().qdevice, &["-s", "-v"])?;
            Ok(shown.stdout.contains(part).then_some(()))
        })?;
    }
    Ok(())
}

impl Transcript {
    fn qnetd(&mut self, cluster: &Cluster, situation: &'static str) -> Result<()> {
        for args in QNETD_TOOL {
            let name = "corosync-qnetd-tool";
            self.add(situation, name, args, |tool| cluster.qnetd_tool(tool, args))?;
        }
        reports::of_qnetd(cluster).context(situation)
    }

    fn qdevice(&mut self, cluster: &Cluster, situation: &'static str, node: u32) -> Result<()> {
        for args in QDEVICE_TOOL {
            let name = format!("node {node}: corosync-qdevice-tool");
            self.add(situation, &name, args, |tool| {
                cluster.qdevice_tool(node, tool, args)
            })?;
        }
        reports::of_qdevice(cluster, node).context(situation)
    }

    fn add(
        &mut self,
        situation: &'static str,
        name: &str,
        args: &[&str],
        run: impl Fn(Side) -> Result<Finished>,
    ) -> Result<()> {
        let shown = TOOLS.map(|tool| run(tool).map(|finished| text_of(&finished)));
        let [Ok(theirs), Ok(ours)] = shown else {
            bail!("{situation}: {name} {}: {shown:?}", args.join(" "));
        };
        self.0.push(Shown {
            situation,
            command: format!("{name} {}", args.join(" ")),
            texts: [theirs, ours],
        });
        Ok(())
    }
}

/// Returns stdout, stderr and the exit code as one text, with the variable parts normalized.
fn text_of(finished: &Finished) -> String {
    let code = finished
        .code
        .map_or("a signal".to_owned(), |code| code.to_string());
    normalized(&format!(
        "{}--- stderr\n{}--- ended with {code}\n",
        finished.stdout, finished.stderr
    ))
}

const QNETD_TOOL: [&[&str]; 8] = [
    &["-s"],
    &["-s", "-v"],
    &["-l"],
    &["-l", "-v"],
    &["-l", "-c", "test"],
    &["-l", "-v", "-c", "test"],
    &["-l", "-c", "nobody"],
    &["-sv"],
];

const QDEVICE_TOOL: [&[&str]; 3] = [&["-s"], &["-s", "-v"], &["-sv"]];
