//! An administrator who types the commands of a guide. The test bed takes the place of systemd.

use super::arbiters::reload;
use crate::cluster::{Cluster, EVENT_TIMEOUT};
use crate::conf::PLACE;
use crate::host::Host;
use crate::interrupt;
use crate::keys::{CertificateSource, NODE_DB, SERVER_DB, enrol};
use crate::program::Side;
use crate::scenario::{TOLERANCE, check_overlaps};
use anyhow::{Context as _, Result, bail, ensure};
use std::fs;
use std::path::Path;
use std::time::Duration;

/// A command of a guide.
#[derive(Debug)]
pub(in crate::scenario) struct Step {
    pub(in crate::scenario) command: String,
    /// Latest comment that says where to run commands, such as `on the arbiter host`.
    pub(in crate::scenario) place: String,
}

/// Returns the text below a heading of a file in `docs`, up to the next heading.
pub(in crate::scenario) fn section(file: &str, heading: &str) -> Result<String> {
    let docs = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../docs");
    let text = fs::read_to_string(docs.join(file)).with_context(|| file.to_owned())?;
    let (_, rest) = text
        .split_once(&format!("# {heading}\n"))
        .with_context(|| format!("{file} has no heading {heading}"))?;
    Ok(rest.split("\n#").next().unwrap_or(rest).to_owned())
}

/// Returns the commands in a section of a guide.
pub(in crate::scenario) fn steps(section: &str) -> Result<Vec<Step>> {
    let mut steps = Vec::new();
    let mut place = "";
    let section = section.replace("\\\n", "");
    for line in section.lines().filter(|line| line.starts_with("    ")) {
        let (command, comment) = line.split_once(" # ").unwrap_or((line, ""));
        if comment.starts_with("on ") {
            place = comment;
        }
        steps.push(Step {
            command: command.trim().to_owned(),
            place: place.to_owned(),
        });
    }
    ensure!(!steps.is_empty(), "no commands in: {section}");
    Ok(steps)
}

/// Runs a shell command that must succeed, with our programs first in `PATH`. Returns its output.
pub(in crate::scenario) fn shell(cluster: &Cluster, host: &Host, command: &str) -> Result<String> {
    host.succeed("sh", &["-c", &script(cluster, command)])
}

/// Returns a shell script that runs a command with our programs first in `PATH`.
pub(in crate::scenario) fn script(cluster: &Cluster, command: &str) -> String {
    let ours = cluster.programs().ours.display();
    format!("PATH=/run/bin:'{ours}':$PATH; cd /etc/corosync; {command}")
}

/// Runs a shell command that must succeed, on a host that seems to have systemd. Returns its
/// output.
///
/// A stand-in for `systemctl` starts and stops the daemons, so the cluster does not know those that
/// the command starts.
pub(in crate::scenario) fn run_tool(
    cluster: &Cluster,
    host: &Host,
    command: &str,
) -> Result<String> {
    host.install_systemctl()?;
    shell(cluster, host, command)
}

/// Like [`run_tool`], for `token`. If it must create a CA, its random search for RSA keys competes
/// with all other clusters.
pub(in crate::scenario) fn run_token(
    cluster: &Cluster,
    host: &Host,
    command: &str,
) -> Result<String> {
    if host.outside(SERVER_DB)?.exists() {
        return run_tool(cluster, host, command);
    }
    host.install_systemctl()?;
    let finished = host.run_script(&script(cluster, command), Duration::from_secs(300))?;
    finished.success(&format!("host {}: {command}", host.name()))
}

/// Stops the service of an arbiter that [`run_tool`] has started.
pub(in crate::scenario) fn stop_arbiter(cluster: &Cluster) -> Result<String> {
    let server = cluster.qnetd_host();
    run_tool(cluster, server, "systemctl stop corosync-qnetd")
}

/// Runs a command on a node.
pub(in crate::scenario) fn type_on_node(
    cluster: &mut Cluster,
    id: u32,
    command: &str,
) -> Result<()> {
    cluster.note(format!("n{id}: {command}"));
    let words: Vec<&str> = command.split_whitespace().collect();
    match &words[..] {
        ["corosync-cfgtool", "-R"] => reload(cluster, id),
        ["systemctl", "stop", units @ ..]
        | ["systemctl", "disable" | "mask", "--now", units @ ..] => {
            units.iter().try_for_each(|unit| stop(cluster, id, unit))
        }
        ["systemctl", "start", units @ ..] | ["systemctl", "enable", "--now", units @ ..] => {
            units.iter().try_for_each(|unit| start(cluster, id, unit))
        }
        ["systemctl", "restart", units @ ..] => {
            units.iter().try_for_each(|unit| stop(cluster, id, unit))?;
            units.iter().try_for_each(|unit| start(cluster, id, unit))
        }
        ["systemctl", "enable", ..] => Ok(()),
        ["systemctl", ..] => bail!("the test bed cannot run: {command}"),
        _ => type_on_host(cluster, cluster.node(id)?.host(), command).map(drop),
    }
}

/// Runs a command of a guide, and answers its question with yes. Returns its output.
pub(in crate::scenario) fn type_on_host(
    cluster: &Cluster,
    host: &Host,
    command: &str,
) -> Result<String> {
    let asking = ["remove", "revoke", "restore", "--move", "force-quorum"];
    let asks = command.contains("-tool ") && command.split(' ').any(|word| asking.contains(&word));
    if asks {
        run_tool(cluster, host, &format!("{command} --yes"))
    } else {
        run_tool(cluster, host, command)
    }
}

/// Stops a service if it runs. `corosync-qdevice` stops before corosync.
fn stop(cluster: &mut Cluster, id: u32, unit: &str) -> Result<()> {
    let node = cluster.node_mut(id)?;
    let mut daemons = Vec::from_iter(node.take_qdevice());
    if unit == "corosync" {
        daemons.extend(node.take_corosync());
    }
    for daemon in daemons {
        daemon.terminate()?;
        daemon.wait(EVENT_TIMEOUT)?;
    }
    // A tool may have started the service.
    let command = format!("systemctl stop corosync-qdevice && systemctl stop {unit}");
    run_tool(cluster, cluster.node(id)?.host(), &command).map(drop)
}

/// Starts a service unless it runs. corosync starts before `corosync-qdevice`.
fn start(cluster: &mut Cluster, id: u32, unit: &str) -> Result<()> {
    let node = cluster.node_mut(id)?;
    if node.corosync().is_err() {
        node.start_corosync()?;
        interrupt::until("reply of corosync", EVENT_TIMEOUT, || {
            let listed = node.host().run("corosync-quorumtool", &["-l"])?;
            Ok(listed.stdout.contains("(local)").then_some(()))
        })?;
    }
    if unit == "corosync-qdevice" && node.qdevice().is_err() {
        cluster.start_qdevice(id)?;
    }
    Ok(())
}

/// Changes the text of a node's corosync.conf.
pub(in crate::scenario) fn edit(
    cluster: &Cluster,
    id: u32,
    change: impl Fn(String) -> String,
) -> Result<()> {
    let host = cluster.node(id)?.host();
    host.write(PLACE, &change(host.read(PLACE)?))
}

/// Creates the server's CA with our programs, and gives nodes 1 and 2 the same certificate.
pub(in crate::scenario) fn enrol_two_nodes(cluster: &Cluster) -> Result<()> {
    enrol(cluster, CertificateSource::Programs(Side::Ours))?;
    let database = cluster.node(1)?.host().outside(NODE_DB)?;
    let copy = format!(
        "mkdir -p {NODE_DB} && cp '{}'/* {NODE_DB}",
        database.display()
    );
    shell(cluster, cluster.node(2)?.host(), &copy).map(drop)
}

/// Waits until the vote has had time to pass to another partition. Fails if two partitions have
/// been quorate at once.
pub(in crate::scenario) fn watch_for_split_brain(cluster: &Cluster) -> Result<()> {
    // Longer than a lease and the wait of a server for a silent node, with a timeout of 5 s.
    interrupt::pause(Duration::from_secs(12))?;
    check_overlaps(cluster, TOLERANCE)
}
