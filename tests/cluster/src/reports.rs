//! Checks the JSON and the metrics of our tools. The cluster may be in any state.

use crate::cluster::Cluster;
use crate::process::Finished;
use crate::program::Side;
use anyhow::{Context as _, Result, anyhow, ensure};
use bed::openmetrics;
use bed::schema::Schema;
use serde_json::Value;

/// Checks the reports of all our running daemons.
pub fn check(cluster: &Cluster) -> Result<()> {
    if cluster.pairing().qnetd == Side::Ours && cluster.qnetd().is_ok() {
        of_qnetd(cluster)?;
    }
    for id in cluster.ids() {
        if cluster.pairing().qdevice == Side::Ours && cluster.node(id)?.qdevice().is_ok() {
            of_qdevice(cluster, id)?;
        }
    }
    Ok(())
}

/// Checks the output of our `corosync-qnetd-tool` with our qnetd, with the C qnetd, or without a
/// running qnetd.
pub fn of_qnetd(cluster: &Cluster) -> Result<()> {
    let run = |args: &[&str]| cluster.qnetd_tool(Side::Ours, args);
    let tool = Tool("corosync-qnetd-tool", &run);
    match tool.state(cluster.pairing().qnetd)? {
        State::Down => tool.expect_rejection(&["-s", "-l"], 3),
        State::OfC => {
            tool.metrics("corosync_qnetd_up", 1)?;
            let about_cluster = ["history -c test", "explain -c test", "what-if 1/2 -c test"];
            tool.expect_rejection(&["-s", "-l"], 4)?;
            tool.expect_rejection(&about_cluster, 4)
        }
        State::Ours => {
            tool.json("-s")?;
            let list = tool.json("-l")?;
            for listed in list["clusters"].as_array().into_iter().flatten() {
                let name = listed["name"].as_str().context("a cluster has a name")?;
                tool.json(&format!("history -c {name}"))?;
                let nodes: Vec<String> = listed["nodes"]
                    .as_array()
                    .into_iter()
                    .flatten()
                    .map(|node| node["id"].to_string())
                    .collect();
                tool.json(&format!("what-if {} -c {name}", nodes.join("/")))?;
            }
            tool.metrics("corosync_qnetd_up", 1)
        }
    }
    .context(tool.0)
}

/// Checks the output of our `corosync-qdevice-tool` with our qdevice, with the C qdevice, or
/// without a running qdevice.
pub fn of_qdevice(cluster: &Cluster, id: u32) -> Result<()> {
    let run = |args: &[&str]| cluster.qdevice_tool(id, Side::Ours, args);
    let tool = Tool("corosync-qdevice-tool", &run);
    match tool.state(cluster.pairing().qdevice)? {
        State::Down => tool.expect_rejection(&["-s", "heuristics"], 3),
        State::OfC => {
            tool.metrics("corosync_qdevice_up", 1)?;
            tool.expect_rejection(&["-s", "history"], 4)
        }
        State::Ours => {
            tool.json("-s")?;
            tool.json("heuristics")?;
            if cluster.node(id)?.corosync().is_ok() {
                tool.json("quorum")?;
            }
            tool.metrics("corosync_qdevice_up", 1)
        }
    }
    .with_context(|| format!("node {id}: {}", tool.0))
}

/// Parses a report and validates it with the JSON schema.
pub fn validated(text: &str) -> Result<Value> {
    let report = serde_json::from_str(text).with_context(|| text.to_owned())?;
    let fits = Schema::strict().check(&report);
    fits.map_err(|why| anyhow!("{why} in {text}"))?;
    Ok(report)
}

/// One of our tools, with a function that runs it in the right host.
struct Tool<'a>(&'static str, &'a dyn Fn(&[&str]) -> Result<Finished>);

/// Daemon that a tool finds: ours, the C one or none.
enum State {
    Down,
    OfC,
    Ours,
}

impl Tool<'_> {
    fn state(&self, side: Side) -> Result<State> {
        let code = self.run("-s")?.code;
        match (code, side) {
            (Some(3), _) => {
                let up = self.0.replace("-tool", "_up").replace('-', "_");
                self.metrics(&up, 0)?;
                Ok(State::Down)
            }
            (Some(0), Side::C) => Ok(State::OfC),
            (Some(0), Side::Ours) => Ok(State::Ours),
            _ => Err(anyhow!("{} -s exits with {code:?}", self.0)),
        }
    }

    fn run(&self, words: &str) -> Result<Finished> {
        let words: Vec<&str> = words.split(' ').collect();
        (self.1)(&words)
    }

    /// Runs a query and returns its report, validated with the JSON schema.
    fn json(&self, query: &str) -> Result<Value> {
        let shown = self.run(&format!("{query} --json"))?;
        let text = shown.success(query)?;
        validated(&text).with_context(|| query.to_owned())
    }

    /// Fails unless every query is rejected with one line on standard error and the exit code
    /// `code`.
    fn expect_rejection(&self, queries: &[&str], code: i32) -> Result<()> {
        for query in queries {
            let shown = self.run(&format!("{query} --json"))?;
            let is_line = shown.stderr.lines().count() == 1 && shown.stdout.is_empty();
            let says_why = code != 4
                || shown
                    .stderr
                    .contains(": This daemon does not support JSON, because ");
            let rejected = shown.code == Some(code) && is_line && says_why;
            ensure!(rejected, "{query} --json returns {shown:?}");
        }
        Ok(())
    }

    /// Fails unless the metrics are well-formed and the metric `name` has the value `value`.
    fn metrics(&self, name: &str, value: i32) -> Result<()> {
        let text = self.run("--metrics")?.success("--metrics")?;
        let samples = openmetrics::read(&text).map_err(|why| anyhow!("--metrics: {why}"))?;
        let found = samples.get(name).copied();
        ensure!(found == Some(f64::from(value)), "{name} is {found:?}");
        Ok(())
    }
}
