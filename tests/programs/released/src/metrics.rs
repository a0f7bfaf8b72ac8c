//! Metrics that the tools print for a daemon with every field in its reports.

use crate::Names;
use crate::samples::{Schema, TEXT};
use anyhow::Result;
use serde_json::Value;
use std::io::{BufRead, BufReader, Write};
use std::os::unix::net::{UnixListener, UnixStream};
use std::path::Path;
use std::process::Command;
use std::thread;

pub(crate) fn names(program: &Path) -> Result<Names> {
    let schema = Schema::read()?;
    let mut list = first(&schema, "qnetd-list")?;
    list["clusters"] = schema.samples("ClusterReport")?.into();
    let server = [("status", first(&schema, "qnetd-status")?), ("list", list)];
    let mut names = printed(program, "qnetd-tool", server.into())?;
    for status in schema.samples("qdevice-status")?.into_iter().take(STATES) {
        let node = [
            ("status", status),
            ("heuristics", first(&schema, "qdevice-heuristics")?),
        ];
        names.extend(printed(program, "qdevice-tool", node.into())?);
    }
    Ok(names)
}

/// Samples of a node's status that together have all of its metrics.
const STATES: usize = 4;

fn first(schema: &Schema, report: &str) -> Result<Value> {
    Ok(schema.samples(report)?.swap_remove(0))
}

/// Returns the metrics that a tool prints when the daemon sends these reports.
fn printed(program: &Path, tool: &str, reports: Vec<(&'static str, Value)>) -> Result<Names> {
    let dir = tempfile::tempdir()?;
    let socket = dir.path().join("socket");
    let listener = UnixListener::bind(&socket)?;
    let daemon = thread::spawn(move || {
        for _ in 0..reports.len() {
            reply(listener.accept()?.0, &reports)?;
        }
        anyhow::Ok(())
    });
    let output = Command::new(program)
        .args([tool, "--metrics", "-p"])
        .arg(&socket)
        .output();
    let text = String::from_utf8(output?.stdout)?;
    anyhow::ensure!(
        text.lines().count() > 10,
        "{tool} --metrics printed {text:?}"
    );
    let _ = daemon.join();
    Ok(text.lines().flat_map(metrics).collect())
}

/// Replies to a request with the report that it names.
fn reply(mut tool: UnixStream, reports: &[(&str, Value)]) -> Result<()> {
    let mut request = String::new();
    BufReader::new(&tool).read_line(&mut request)?;
    let report = reports.iter().find(|(name, _)| request.contains(name));
    let text = report
        .map(|(_, report)| report.to_string())
        .unwrap_or_default();
    writeln!(tool, "OK\n{text}")?;
    Ok(())
}

/// Returns the names in a line: the metric with its type, or the metric with one label each.
fn metrics(line: &str) -> Vec<String> {
    if let Some(family) = line.strip_prefix("# TYPE ") {
        return vec![format!("metric {family}")];
    }
    let sample = line.split([' ', '{']).next().unwrap_or_default();
    if sample.is_empty() || line.starts_with('#') {
        return Vec::new();
    }
    let labels = line
        .split_once('{')
        .and_then(|(_, rest)| rest.split_once('}'))
        .map_or("", |(labels, _)| labels)
        .split(',')
        .filter(|label| !label.is_empty())
        .map(|label| {
            let (name, value) = label.split_once('=').unwrap_or((label, ""));
            let is_free =
                value.trim_matches('"').parse::<u64>().is_ok() || value == format!("\"{TEXT}\"");
            format!("metric {sample}{{{}}}", if is_free { name } else { label })
        });
    [format!("metric {sample}")]
        .into_iter()
        .chain(labels)
        .collect()
}
