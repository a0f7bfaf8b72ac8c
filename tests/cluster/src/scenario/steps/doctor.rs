//! Runs of `doctor`, and checks of its findings.

use crate::cluster::{Cluster, EVENT_TIMEOUT};
use crate::node::Node;
use crate::process::Finished;
use crate::program::Side;
use crate::{interrupt, reports};
use anyhow::{Context as _, Result, ensure};

pub(in crate::scenario) const DOCTOR: [&str; 2] = ["doctor", "--json"];

/// Waits until the doctor of each node says that the other one gets its vote elsewhere.
pub(in crate::scenario) fn wait_until_both_are_apart(cluster: &Cluster) -> Result<()> {
    for (id, other) in [(1, 2), (2, 1)] {
        let finding = format!("n{other} is not connected to qnetd, but has a vote");
        wait_for_finding(cluster, id, &finding)?;
    }
    Ok(())
}

pub(in crate::scenario) fn wait_for_finding(
    cluster: &Cluster,
    id: u32,
    finding: &str,
) -> Result<()> {
    interrupt::until(finding, EVENT_TIMEOUT, || {
        let report = cluster.qdevice_tool(id, Side::Ours, &["doctor"])?;
        Ok(report.stdout.contains(finding).then_some(()))
    })
}

/// Waits until `status` names an exclusion by the arbiter with this code and these texts. The log
/// and `doctor` must then do so too.
pub(in crate::scenario) fn wait_for_exclusion(
    cluster: &Cluster,
    node: &Node,
    code: &str,
    texts: &[&str],
) -> Result<()> {
    let run = |command| node.tool(cluster.programs(), Side::Ours, &[command]);
    let has_texts = |output: &str| texts.iter().all(|text| output.contains(text));
    let code = format!("Code: {code}");
    interrupt::until(&format!("{texts:?} in status"), EVENT_TIMEOUT, || {
        let status = run("status")?.stdout;
        Ok((has_texts(&status) && status.contains(&code)).then_some(()))
    })?;
    let found = run("doctor")?.stdout;
    ensure!(
        has_texts(&found)
            && found.matches(&code).count() == 1
            && !found.contains("accepts connections"),
        "{found}"
    );
    let log = std::fs::read_to_string(node.qdevice()?.output())?;
    ensure!(log.lines().any(has_texts), "the log lacks {texts:?}");
    Ok(())
}

/// Fails unless the doctor prints `finding` and exits with `exit_code`. Also checks the exit code
/// with `--json`.
pub(in crate::scenario) fn finds(cluster: &Cluster, exit_code: i32, finding: &str) -> Result<()> {
    let output = examine(cluster, &["doctor"])?;
    let is_found = output.stdout.lines().any(|line| line.starts_with(finding));
    ensure!(
        output.code == Some(exit_code) && is_found,
        "{finding}: {output:?}"
    );
    let json = examine(cluster, &DOCTOR)?;
    ensure!(json.code == Some(exit_code), "{json:?}");
    reports::validated(&json.stdout)?;
    Ok(())
}

/// Runs our `corosync-qdevice-tool` on node 1, with our certificate program in its `PATH`.
pub(in crate::scenario) fn examine(cluster: &Cluster, options: &[&str]) -> Result<Finished> {
    let ours = cluster
        .programs()
        .ours
        .to_str()
        .context("a path in UTF-8")?;
    let path = format!("PATH={ours}:/usr/bin:/usr/sbin");
    let tool = format!("{ours}/corosync-qdevice-tool");
    let command = [&[&*path, &*tool], options].concat();
    cluster.node(1)?.host().run("env", &command)
}
