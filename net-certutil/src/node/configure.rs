//! `--configure`: adds the quorum device to `corosync.conf`.
//!
//! `corosync-qdevice-tool` makes the change, with the procedure and the guards of its command
//! `join`.

use crate::node::check::NodeConf;
use crate::node::daemon::{danger_of_other_database, identity, server_name};
use crate::node::probe::{self, Outcome, Target, probe};
use crate::shared::env::Env;
use crate::shared::failure::Failure;
use crate::shared::option_values;
use libqdevice::base::ClusterName;
use libqdevice::certs::{CertError, JoinToken, Side, certified_names, host_text};
use libqdevice::corosync_conf::{Conflict, CorosyncConf, device_section};
use libqdevice::io::corosync_conf;
use libqdevice::report::phrases::{set_arbiters, with_port};
use libqdevice::tls::Connector;
use serde::Deserialize;
use std::collections::BTreeSet;
use std::ffi::OsString;
use std::io::{self, Write as _};
use std::path::PathBuf;
use std::process::{Command, Output, Stdio};

/// Runs `--configure HOST...` on a node that is enrolled. Each host is an arbiter of the cluster.
pub(crate) fn run(env: &mut Env<'_>, addresses: &[OsString]) -> Result<(), Failure> {
    let mut hosts = Vec::new();
    let mut ports = BTreeSet::new();
    for address in addresses {
        let (host, port) = option_values::parse(address, option_values::address)?;
        hosts.push(host);
        ports.extend(port);
    }
    if hosts.is_empty() {
        return Err(Failure::usage(
            "You have to specify the arbiter: --configure HOST[:PORT]",
        ));
    }
    if ports.len() > 1 {
        return Err(Failure::usage("All arbiters must use the same port"));
    }
    let port = ports
        .pop_first()
        .or_else(|| present_port(env))
        .unwrap_or(5403);
    let change = Change::prepare(env, &hosts.join(","), port, None)?;
    for host in &hosts {
        check_server(env, host, port)?;
    }
    change.make(env)
}

/// Returns the port in the file. [`Change::prepare`] reports a file that cannot be read.
fn present_port(env: &Env<'_>) -> Option<u16> {
    let conf = CorosyncConf::parse(&corosync_conf::read(&file(env)).ok()?);
    conf.text("quorum.device.net.port")?.parse().ok()
}

/// Checks that the server accepts the certificate of this node.
fn check_server(env: &Env<'_>, host: &str, port: u16) -> Result<(), Failure> {
    let dir = env.database(Side::Node);
    let identity = identity(&dir)?;
    let own = identity.own?;
    let conf = NodeConf::read(&env.etc.join("corosync.conf")).ok();
    let name = conf
        .and_then(|conf| conf.cluster)
        .or_else(|| certified_names(&own.certificate).into_iter().next());
    let target = Target::new(
        host,
        port,
        ClusterName::new(name.unwrap_or_default().as_slice()),
    );
    let connector = Connector::new(Some(&own), &identity.anchors, &server_name())?;
    let failed = |exit, text: String| {
        let hint =
            "Nothing was changed. Run corosync-qdevice-net-certutil --check to find out more";
        Err(Failure::failed(format!("{text}. {hint}")).exiting_with(exit))
    };
    let server = with_port(host, port);
    match probe(&target, &connector) {
        Ok(Outcome::Accepted { .. }) => Ok(()),
        Ok(Outcome::NoTls { .. }) => failed(1, format!("The arbiter {server} does not use TLS")),
        Err(probe::Error::Unresolved(why) | probe::Error::Unreachable(why)) => {
            failed(3, format!("Cannot connect to {server}: {why}"))
        }
        Err(error) => failed(
            1,
            format!("The arbiter {server} does not accept this node: {error}"),
        ),
    }
}

/// A change of `corosync.conf` that has passed a dry run.
#[derive(Debug)]
pub(crate) struct Change {
    file: PathBuf,
    /// Names of the servers, separated by commas.
    hosts: String,
    port: u16,
    /// Whether the file has a device before the change.
    has_device: bool,
    /// Whether the present device does not require TLS yet.
    changes_tls: bool,
    /// Other settings that change.
    conflicts: Vec<Conflict>,
    /// Warnings of the dry run.
    notes: Vec<String>,
}

impl Change {
    /// Prepares the device for a server, or another server for the existing device.
    ///
    /// With a token, the dry run also learns from the server which nodes it serves under the name
    /// of this cluster.
    pub(crate) fn prepare(
        env: &mut Env<'_>,
        hosts: &str,
        port: u16,
        token: Option<&JoinToken>,
    ) -> Result<Self, Failure> {
        let mut change = Self::read(env, hosts, port)?;
        change.notes = change.call_tool(&["--dry-run"], token)?.notes;
        Ok(change)
    }

    fn read(env: &Env<'_>, hosts: &str, port: u16) -> Result<Self, Failure> {
        let file = file(env);
        let old =
            corosync_conf::read(&file).map_err(|error: io::Error| CertError::file(&file, error))?;
        let mut conf = CorosyncConf::parse(&old);
        let has_device = conf.has_device();
        let changes_tls = has_device && conf.text(TLS).as_deref() != Some("required");
        let conflicts = conf.add_device(hosts, port).map_err(|refusal| {
            Failure::failed(format!(
                "{}, {refusal}. Nothing was changed",
                file.display()
            ))
        })?;
        let hosts = hosts.to_owned();
        Ok(Self {
            file,
            hosts,
            port,
            has_device,
            changes_tls,
            conflicts,
            notes: Vec::new(),
        })
    }

    /// Makes the change and prints what to do next.
    pub(crate) fn make(self, env: &mut Env<'_>) -> Result<(), Failure> {
        if let Some(warning) = danger_of_other_database(&env.database(Side::Node)) {
            env.print_error(warning);
        }
        // Only the dry run has had the token.
        for note in &self.notes {
            env.print_error(note);
        }
        if self.is_shared(env) {
            self.print_for_proxmox(env);
            return Ok(());
        }
        let report = self.call_tool(&[], None)?;
        let file = self.file.display();
        let kept = report.details.old_file;
        let names_copy = |note: &String| kept.as_ref().is_some_and(|kept| note.contains(kept));
        for note in &report.notes {
            if !names_copy(note) && !self.notes.contains(note) {
                env.print_error(note);
            }
        }
        match kept {
            Some(kept) => env.print(format_args!(
                "{file} now contains the quorum device. The old file was saved as {kept}."
            )),
            None => env.print(format_args!("{file} already contains this quorum device.")),
        }
        if self.changes_tls {
            env.print(format_args!("{TLS} is now required."));
        }
        // The tool deletes the key, but beside sbd it writes 0.
        let two_node = "switch off quorum.two_node";
        print_conflicts(
            env,
            "Other settings were changed",
            &self.conflicts,
            two_node,
        );
        env.print(next_steps(&self.conflicts));
        Ok(())
    }

    /// Prints the change of the shared file. A new section would cost a present device its other
    /// settings.
    fn print_for_proxmox(&self, env: &mut Env<'_>) {
        if self.has_device {
            let hosts: Vec<String> = self
                .hosts
                .split(',')
                .map(|host| host_text(host, self.port))
                .collect();
            return env.print(format_args!(
                "/etc/pve/corosync.conf already has a quorum device. To switch it to these arbiters, run on every node:\n  {}",
                set_arbiters(&hosts)
            ));
        }
        env.print(
            "On Proxmox, all nodes share /etc/pve/corosync.conf and load changes immediately, so all of them must be up. Copy \
             the file to /etc/pve/corosync.conf.new, edit the copy, increment config_version, and rename it to \
             /etc/pve/corosync.conf.\n\
             Add this to the \"quorum\" section:",
        );
        for line in device_section(&self.hosts, self.port) {
            env.print(format_args!("  {line}"));
        }
        // A running sbd does not notice that the key is deleted, and would reset the node that
        // survives.
        let two_node = "set quorum.two_node to 0";
        print_conflicts(env, "Change these settings too", &self.conflicts, two_node);
        env.print(next_steps(&self.conflicts));
    }

    /// Whether all nodes of a Proxmox cluster share the file. Proxmox has its own procedure to
    /// change it.
    fn is_shared(&self, env: &Env<'_>) -> bool {
        !self.file.starts_with(&env.etc)
    }

    /// Runs the tool of the same package. Fails with its refusal.
    fn call_tool(
        &self,
        options: &[&str],
        token: Option<&JoinToken>,
    ) -> Result<ToolReport, Failure> {
        let beside = std::env::current_exe().map(|program| program.with_file_name(TOOL));
        let program = beside
            .ok()
            .filter(|tool| tool.exists())
            .unwrap_or_else(|| TOOL.into());
        let mut command = Command::new(&program);
        command
            .arg("--for-certutil")
            .args(options)
            .args(token.map(|_| "--token"))
            .args(["--", &self.port.to_string()])
            .args(self.hosts.split(','));
        let output = output_of(&mut command, token).map_err(|error| {
            Failure::failed(format!("Cannot run {}: {error}", program.display()))
        })?;
        match serde_json::from_slice(&output.stdout) {
            Ok(ToolReport {
                error: Some(error), ..
            }) => Err(Failure::failed(error)),
            Ok(report) => Ok(report),
            Err(_) => Err(Failure::failed(format!(
                "{} failed: {}",
                program.display(),
                String::from_utf8_lossy(&output.stderr).trim()
            ))),
        }
    }
}

/// Runs a command with the token on its standard input. Every user could read it in the command
/// line.
fn output_of(command: &mut Command, token: Option<&JoinToken>) -> io::Result<Output> {
    let mut child = command
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()?;
    if let (Some(mut input), Some(token)) = (child.stdin.take(), token) {
        // If the tool has ended early, its output says why.
        let _ = writeln!(input, "{token}");
    }
    child.wait_with_output()
}

const TLS: &str = "quorum.device.net.tls";

const TOOL: &str = "corosync-qdevice-tool";

/// Part of the report `change` of the tool.
#[derive(Debug, Deserialize)]
struct ToolReport {
    error: Option<String>,
    notes: Vec<String>,
    details: ToolDetails,
}

#[derive(Debug, Deserialize)]
struct ToolDetails {
    /// Path of a copy of the old file. `None` if the file has not changed.
    old_file: Option<String>,
}

/// Says how the cluster begins to use a file in which these conflicts were ended.
///
/// `join` judges the reload and the start when they are due. The single steps would have no guards.
pub(super) fn next_steps(conflicts: &[Conflict]) -> String {
    let before = if conflicts.iter().any(|found| found.remedy.needs_restart()) {
        "corosync reads some of these settings only when it starts. Do not restart a node on its own, because it could become \
         quorate separately from the others. When all nodes have the file, stop the cluster on all nodes, including corosync. \
         Then"
    } else {
        "When all nodes have the device in their file,"
    };
    format!(
        "{before} run this on every node to load the change and start the device:\n  corosync-qdevice-tool join"
    )
}

/// Returns the file to change. On Proxmox, corosync's own file is a copy of it.
fn file(env: &Env<'_>) -> PathBuf {
    let shared = env.etc.with_file_name("pve").join("corosync.conf");
    if shared.exists() {
        shared
    } else {
        env.etc.join("corosync.conf")
    }
}

/// `two_node` is the text for the end of that setting.
fn print_conflicts(env: &mut Env<'_>, heading: &str, conflicts: &[Conflict], two_node: &str) {
    if !conflicts.is_empty() {
        env.print(format_args!("{heading}:"));
    }
    for conflict in conflicts {
        let remedy = if conflict.remedy.keys() == ["quorum.two_node"] {
            two_node.to_owned()
        } else {
            conflict.remedy.to_string()
        };
        env.print(format_args!("  {remedy} ({conflict})"));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::fs;

    /// Returns the local file, the names beside it, and the output on a node of Proxmox.
    fn configured(conf: &str) -> (String, Vec<String>, String) {
        let dir = tempfile::tempdir().unwrap();
        let root = dir.path();
        let etc = root.join("corosync");
        fs::create_dir_all(&etc).unwrap();
        fs::write(etc.join("corosync.conf"), conf).unwrap();
        fs::create_dir(root.join("pve")).unwrap();
        fs::write(root.join("pve/corosync.conf"), conf).unwrap();
        let (mut out, mut err) = (Vec::new(), Vec::new());
        let mut env = Env {
            program: String::new(),
            etc: etc.clone(),
            database: None,
            out: &mut out,
            err: &mut err,
            unwritten: None,
        };
        let change = Change::read(&env, "h", 5403).unwrap();
        change.make(&mut env).unwrap();
        let new = fs::read_to_string(etc.join("corosync.conf")).unwrap();
        let mut names: Vec<_> = fs::read_dir(&etc)
            .unwrap()
            .map(|file| file.unwrap().file_name().into_string().unwrap())
            .collect();
        names.sort();
        (new, names, String::from_utf8(out).unwrap())
    }

    #[test]
    fn only_prints_section_on_proxmox() {
        let (new, names, out) = configured("quorum {\n}\n");
        assert_eq!((&*new, names.len()), ("quorum {\n}\n", 1));
        assert!(out.contains("host: h\n"), "{out}");
        assert!(out.contains("increment config_version"), "{out}");
    }

    #[test]
    fn section_for_an_editor_names_its_dangers() {
        let conf = |nodes, quorum| {
            let list = "node {\nname: n\n}\n".repeat(nodes);
            format!("quorum {{\n{quorum}}}\nnodelist {{\n{list}}}\n")
        };
        let two = configured(&conf(2, "two_node: 1\n")).2;
        assert!(two.contains("set quorum.two_node to 0"), "{two}");
        let lms = configured(&conf(
            3,
            "device {\nmodel: net\nnet {\nhost: old\nalgorithm: lms\n}\n}\n",
        ))
        .2;
        assert!(
            lms.contains("arbiters set h\n") && !lms.contains("ffsplit"),
            "{lms}"
        );
    }

    #[test]
    fn names_restart_for_settings_of_the_start() {
        for (setting, needs_restart) in [("auto_tie_breaker", true), ("two_node", false)] {
            let conf = format!("quorum {{\nprovider: corosync_votequorum\n{setting}: 1\n}}\n");
            let conflicts = CorosyncConf::parse(conf.as_bytes()).add_device("h", 5403);
            for out in [configured(&conf).2, next_steps(&conflicts.unwrap())] {
                assert_eq!(out.contains("stop the cluster"), needs_restart, "{out}");
            }
        }
    }
}
