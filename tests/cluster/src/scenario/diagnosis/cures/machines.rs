//! A cluster whose daemons are started with `systemctl`, as an administrator knows it.

use crate::cluster::{Cluster, EVENT_TIMEOUT};
use crate::conf::{CLUSTER, PLACE, QNETD};
use crate::host::Host;
use crate::scenario::steps::administrator::{edit, run_tool};
use crate::{interrupt, reports};
use anyhow::{Context as _, Result, bail};
use libqdevice::report::{Code, Severity};
use qdevice_health::checks::Finding;
use std::time::Duration;

/// Hosts by their names: `n1`, `n2`, `server`, or `nodes` for all nodes.
#[derive(Debug, Clone, Copy)]
pub(in crate::scenario) struct Machines<'a>(pub(in crate::scenario) &'a Cluster);

impl<'a> Machines<'a> {
    /// Starts corosync without a device, and lets all nodes join the server with the name
    /// `arbiter`.
    pub(in crate::scenario) fn set_up(cluster: &'a Cluster) -> Result<Self> {
        let machines = Self(cluster);
        machines.run("nodes", &machines.prepare_join()?)?;
        machines.run("nodes", "cp corosync.conf joined.conf")?;
        Ok(machines)
    }

    /// Starts corosync without a device, and the server. Returns the command with which a node
    /// joins.
    pub(super) fn prepare_join(self) -> Result<String> {
        let (machines, cluster) = (self, self.0);
        let device = cluster.conf().device.to_string();
        for id in cluster.ids() {
            edit(cluster, id, |text| text.replace(&device, ""))?;
            cluster
                .node(id)?
                .host()
                .set_names(&format!("{QNETD} arbiter one two\n"))?;
        }
        machines.run("nodes", "systemctl start corosync")?;
        let ids = cluster.ids();
        cluster
            .votes()
            .settle("one partition", EVENT_TIMEOUT, |now| {
                now.all(&ids, |node| {
                    node.members.len() == ids.len() && !node.syncing
                })
            })?;
        machines.run(
            "server",
            "mkdir -p qnetd && mount -t tmpfs tmpfs /etc/default",
        )?;
        // On a busy machine, RSA keys can take longer than a command may.
        machines.run("server", "corosync-qnetd-certutil -i --key-type p256")?;
        let printed = machines.run(
            "server",
            &format!("corosync-qnetd-tool token {CLUSTER} --host arbiter"),
        )?;
        Ok(format!(
            "{} --algorithm ffsplit",
            printed_command(&printed)?
        ))
    }

    /// Runs a shell command that must succeed, in `/etc/corosync`. Returns the output of the last
    /// machine.
    ///
    /// The variables `N1`, `N2` and `SERVER` lead to that directory of each machine.
    pub(in crate::scenario) fn run(self, machines: &str, command: &str) -> Result<String> {
        let mut script = String::from(FUNCTIONS);
        for name in ["n1", "n2", "server"] {
            let folder = self.hosts(name)?[0].outside("/etc/corosync")?;
            script.extend([&name.to_uppercase(), "='", &folder.to_string_lossy(), "'; "]);
        }
        script += command;
        let mut output = String::new();
        for host in self.hosts(machines)? {
            output = run_tool(self.0, host, &script)?;
        }
        Ok(output)
    }

    fn hosts(self, machines: &str) -> Result<Vec<&'a Host>> {
        let ids = match machines {
            "server" => return Ok(vec![self.0.qnetd_host()]),
            "nodes" => self.0.ids(),
            node => vec![
                node.trim_start_matches('n')
                    .parse()
                    .with_context(|| node.to_owned())?,
            ],
        };
        ids.into_iter()
            .map(|id| Ok(self.0.node(id)?.host()))
            .collect()
    }

    /// Returns the errors and warnings of a machine's doctor.
    pub(super) fn problems(self, machine: &str) -> Result<Vec<Finding>> {
        self.problems_of(machine, "")
    }

    /// Like [`Self::problems`], with words such as `setpriv` before the command.
    pub(super) fn problems_of(self, machine: &str, prefix: &str) -> Result<Vec<Finding>> {
        let daemon = if machine == "server" {
            "qnetd"
        } else {
            "qdevice"
        };
        let text = self.run(
            machine,
            &format!("{prefix} corosync-{daemon}-tool doctor --json || true"),
        )?;
        let mut findings: Vec<Finding> =
            serde_json::from_value(reports::validated(&text)?["findings"].take())?;
        // The clock is that of the machine which runs the tests.
        findings.retain(|finding| finding.severity != Severity::Ok && finding.code != Code::Clock);
        Ok(findings)
    }

    /// Waits until `select` returns something for the problems of a machine. An error lists the
    /// last problems.
    pub(super) fn until<T>(
        self,
        machine: &str,
        goal: &str,
        select: impl Fn(&[Finding]) -> Option<T>,
    ) -> Result<T> {
        let mut last = Vec::new();
        let found = interrupt::until(goal, EVENT_TIMEOUT, || {
            last = self.problems(machine)?;
            let selected = select(&last);
            if selected.is_none() {
                interrupt::pause(Duration::from_millis(500))?;
            }
            Ok(selected)
        });
        found.with_context(|| format!("the doctor of {machine} says: {last:#?}"))
    }

    /// Waits until no node has a problem, except that the many faults of a scenario have made it
    /// unstable.
    pub(in crate::scenario) fn until_healthy(self) -> Result<()> {
        for id in self.0.ids() {
            self.until(&format!("n{id}"), "no problem", |problems| {
                problems
                    .iter()
                    .all(|one| one.code == Code::Unstable)
                    .then_some(())
            })?;
        }
        Ok(())
    }

    /// Restarts the cluster with the corosync.conf that `join` has written.
    pub(super) fn reset(self) -> Result<()> {
        self.run(
            "nodes",
            &format!("systemctl stop corosync && cp joined.conf {PLACE}"),
        )?;
        self.run("nodes", "systemctl start corosync-qdevice")
            .map(drop)
    }
}

/// Returns the line for the nodes in the output of `token` or `certs renew`.
pub(super) fn printed_command(output: &str) -> Result<&str> {
    match output.lines().last() {
        Some(line) if line.starts_with("corosync-qdevice-tool ") => Ok(line),
        _ => bail!("no command at the end of: {output}"),
    }
}

/// Gives a host an `/etc` whose changes the real machine does not see.
pub(super) const PRIVATE_ETC: &str = "mkdir /run/etc /run/upper /run/work
    mount -t overlay overlay -o lowerdir=/etc,upperdir=/run/upper,workdir=/run/work /run/etc
    for own in corosync hosts; do mount --bind /etc/$own /run/etc/$own; done
    mount --rbind /run/etc /etc";

/// Shell functions for the steps in `cures.txt`.
const FUNCTIONS: &str = r#"set -e; export EDITOR='sed -i d'
add() { after=$1; shift; sed -i "/$after/a $*" corosync.conf; }
options() { echo "COROSYNC_QNETD_OPTIONS=\"$*\"" >/etc/default/corosync-qnetd; }
journal() { awk '$4 != "debug"' /var/log/corosync/corosync-q*.out | cut -c 17-; }
link() { ip -o link | awk -F '[:@] *' '$2 != "lo" && /LOWER_UP/ { print $2 }'; }
"#;
