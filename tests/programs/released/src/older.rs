//! Runs the programs of a release, and records the replies of its daemons in `reports/RELEASE`.

use anyhow::{Context as _, Result};
use e2e::stage::{Programs, Signal, Testbed};
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::{env, fs};

/// Replies of a daemon by request.
pub type Replies = BTreeMap<String, String>;

/// Requests that the tools send for the options in `tests/older_programs.rs`.
const SERVER_REQUESTS: &[&str] = &[
    "status",
    "status verbose",
    "list",
    "list verbose",
    "security",
    "json status",
    "json list",
    "json list cluster \"loopback\"",
    "json history cluster \"loopback\"",
    "json what-if cluster \"loopback\" split 1/2",
];
const NODE_REQUESTS: &[&str] = &[
    "status",
    "status verbose",
    "heuristics",
    "json status",
    "json heuristics",
];

/// Returns the directory with the recorded replies of all releases.
pub fn recorded() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("reports")
}

/// Returns the programs of the release that `beside.sh` has built: all in one, and a node.
pub fn old_programs() -> Result<(PathBuf, Vec<PathBuf>)> {
    let programs = env::var_os("RELEASE_PROGRAMS")
        .context("RELEASE_PROGRAMS is not set. Fix: run beside.sh, which sets it")?;
    let programs = PathBuf::from(programs);
    Ok((
        programs.join("loopback-demo"),
        vec![programs.join("fake-node")],
    ))
}

/// Creates a testbed with these programs.
pub fn testbed(arbiter: &Path, node: Vec<PathBuf>) -> Result<Testbed> {
    Testbed::new(Programs {
        arbiter: vec![arbiter.into(), "qnetd".into()],
        node,
        timeout: Some(4_000),
    })
}

/// Leads a cluster through states in which the reports differ. Calls `look` with the name of the
/// state and a running node.
pub fn play(
    testbed: &mut Testbed,
    mut look: impl FnMut(&str, &Testbed, u32) -> Result<()>,
) -> Result<()> {
    testbed.start_arbiter()?;
    testbed.start_two()?;
    look("together", testbed, 1)?;
    testbed.split_two()?;
    look("split", testbed, 2)?;
    testbed.signal(1, Signal::KILL)?;
    testbed.end_of(1)?;
    look("node-lost", testbed, 2)
}

/// Stores the replies of a release's daemons in each state.
pub fn record(release: &str) -> Result<()> {
    let (old, old_node) = old_programs()?;
    let dir = recorded().join(release);
    fs::create_dir_all(&dir)?;
    play(&mut testbed(&old, old_node)?, |state, testbed, id| {
        let server = replies(SERVER_REQUESTS, |line| testbed.ask_arbiter(line))?;
        let node = replies(NODE_REQUESTS, |line| testbed.ask(id, line))?;
        let daemons = BTreeMap::from([("qnetd", server), ("qdevice", node)]);
        let text = serde_json::to_string_pretty(&daemons)? + "\n";
        Ok(fs::write(dir.join(format!("{state}.json")), text)?)
    })
}

fn replies(requests: &[&str], ask: impl Fn(&str) -> Result<String>) -> Result<Replies> {
    requests
        .iter()
        .map(|&request| Ok((request.to_owned(), ask(request)?)))
        .collect()
}
