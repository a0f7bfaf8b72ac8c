//! Pacemaker with fencing on the nodes of a cluster, and the service that it runs.

use super::writes::{Writes, node_id};
use crate::clock::Moment;
use crate::cluster::{Cluster, Place};
use crate::daemon::Daemon;
use crate::interrupt;
use crate::quorum_status::QuorumStatus;
use anyhow::{Context as _, Result};
use std::collections::BTreeSet;
use std::fs;
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};
use std::time::Duration;

/// Time limit for Pacemaker to start or to recover the service, also on a busy machine.
const RECOVERY_TIMEOUT: Duration = Duration::from_secs(180);

/// Arguments of `setpriv` that run a program without the right to reboot, with Pacemaker's log
/// beside corosync's.
pub(super) const CONFINED: [&str; 7] = [
    "--bounding-set",
    "-sys_boot",
    "--inh-caps",
    "-sys_boot",
    "env",
    "PCMK_logfile=/var/log/corosync/pacemaker.log",
    "PCMK_logfacility=none",
];

/// Configuration of the service.
#[derive(Debug, Clone, Copy)]
pub struct Resource {
    /// Node on which the service runs if it can.
    pub node: u32,
    /// Time that the service needs to stop.
    pub stop_takes: Duration,
}

/// A cluster with Pacemaker. Fencing works only while one of its functions waits.
#[derive(Debug)]
pub struct Service<'a> {
    cluster: &'a mut Cluster,
    resource: Resource,
    shared: PathBuf,
    daemons: Vec<Daemon>,
    off: BTreeSet<u32>,
    fenced: BTreeSet<u32>,
}

impl Resource {
    /// Creates a service that stops at once.
    #[must_use]
    pub const fn on(node: u32) -> Self {
        Self {
            node,
            stop_takes: Duration::ZERO,
        }
    }

    /// Returns Pacemaker's configuration. It starts sooner than usual, and does not slow down on a
    /// busy machine.
    fn cib(self) -> String {
        let (node, stop_takes) = (self.node, self.stop_takes.as_secs());
        format!(
            r#"<cib validate-with="none" admin_epoch="0" epoch="1" num_updates="0"><configuration>
  <crm_config><cluster_property_set id="cib-bootstrap-options">
    <nvpair id="deadtime" name="dc-deadtime" value="3s"/>
    <nvpair id="load" name="load-threshold" value="0%"/>
    <nvpair id="action" name="stonith-action" value="off"/>
  </cluster_property_set></crm_config>
  <nodes/>
  <resources>
    <primitive id="fence" class="stonith" type="fence_test"><instance_attributes id="fence-options">
      <nvpair id="check" name="pcmk_host_check" value="none"/>
    </instance_attributes></primitive>
    <primitive id="writer" class="ocf" provider="test" type="writer"><instance_attributes id="writer-options">
      <nvpair id="stop" name="stop_takes" value="{stop_takes}"/>
    </instance_attributes></primitive>
  </resources>
  <constraints><rsc_location id="home" rsc="writer" node="n{node}" score="100"/></constraints>
  <op_defaults><meta_attributes id="defaults"><nvpair id="limit" name="timeout" value="120s"/></meta_attributes></op_defaults>
</configuration><status/></cib>
"#
        )
    }
}

impl<'a> Service<'a> {
    /// Prepares the hosts of a cluster for Pacemaker. Starts no daemon.
    pub fn prepare(cluster: &'a mut Cluster, resource: Resource) -> Result<Self> {
        let shared = cluster.folder().join("shared");
        for folder in ["fence", "writes"] {
            fs::create_dir_all(shared.join(folder))?;
        }
        fs::write(shared.join("cib.xml"), resource.cib())?;
        fs::write(shared.join("fence_test"), include_str!("fence_test"))?;
        fs::write(shared.join("writer"), include_str!("writer"))?;
        for id in cluster.ids() {
            let host = cluster.node(id)?.host();
            let mut prepare = host.command("sh");
            prepare.args(["-c", include_str!("prepare.sh"), "prepare", host.name()]);
            prepare.arg(&shared).arg(&cluster.programs().helper);
            crate::process::finish(&mut prepare, RECOVERY_TIMEOUT)?.success("prepare.sh")?;
        }
        Ok(Self {
            cluster,
            resource,
            shared,
            daemons: Vec::new(),
            off: BTreeSet::new(),
            fenced: BTreeSet::new(),
        })
    }

    /// Starts Pacemaker on a node on which corosync runs.
    pub fn start_pacemaker(&mut self, id: u32) -> Result<()> {
        let args = [&CONFINED[..], &["pacemakerd"]].concat();
        let host = self.cluster.node(id)?.host();
        let daemon = Daemon::start(host, Path::new("setpriv"), &args)?;
        self.daemons.push(daemon);
        Ok(())
    }

    /// Starts Pacemaker on all nodes and waits for the service.
    pub fn start(&mut self) -> Result<()> {
        for id in self.cluster.ids() {
            self.start_pacemaker(id)?;
        }
        self.wait_for_start()
    }

    /// Waits until the service runs on its node and all nodes have joined Pacemaker.
    pub fn wait_for_start(&mut self) -> Result<()> {
        let node = self.resource.node;
        self.until("start of the service", |service| {
            Ok(service.writes()?.node() == Some(node))
        })?;
        self.until("all nodes in Pacemaker", |service| {
            let query = ["--query", "--scope", "status"];
            let status = service.cluster.node(node)?.host().run("cibadmin", &query)?;
            let members = status.stdout.matches(r#" join="member""#).count();
            Ok(members == service.cluster.ids().len())
        })
    }

    /// Returns the cluster.
    pub const fn cluster(&mut self) -> &mut Cluster {
        self.cluster
    }

    /// Returns the record of the service. Fails if it ran on two nodes at once.
    pub fn writes(&self) -> Result<Writes> {
        let writes = Writes::read(&self.shared.join("writes"))?;
        writes.check_one_writer()?;
        Ok(writes)
    }

    /// Returns the time for which the service has run on two nodes at once.
    pub fn time_with_two_writers(&self) -> Result<Duration> {
        Ok(Writes::read(&self.shared.join("writes"))?.overlap())
    }

    /// Returns the nodes that were fenced while they ran.
    #[must_use]
    pub const fn fenced(&self) -> &BTreeSet<u32> {
        &self.fenced
    }

    /// Returns the nodes that are not switched off.
    #[must_use]
    pub fn running(&self) -> Vec<u32> {
        let mut ids = self.cluster.ids();
        ids.retain(|id| !self.off.contains(id));
        ids
    }

    /// Switches a node off: no packet leaves it any more, and all its processes end.
    pub fn switch_off(&mut self, id: u32) -> Result<()> {
        if self.off.insert(id) {
            self.cluster.note(format!("node {id} is switched off"));
            self.cluster.isolate(Place::Node(id))?;
            self.cluster.destroy_node(id)?;
        }
        Ok(())
    }

    /// Ends all programs and connections of a node whose network is down, as a crash does.
    pub fn crash(&mut self, id: u32) -> Result<()> {
        self.cluster.kill_node(id)?;
        let host = self.cluster.node(id)?.host();
        host.kill_programs();
        host.forget_connections()?;
        host.succeed("sh", &["-c", "rm -rf /run/writer.pid /dev/shm/*"])?;
        Ok(())
    }

    /// Starts corosync, the qdevice and Pacemaker on a node that has crashed.
    pub fn boot(&mut self, id: u32) -> Result<()> {
        self.cluster.watch_rarely()?;
        self.cluster.start_node(id)?;
        self.start_pacemaker(id)
    }

    /// Waits until a moment.
    pub fn pause_until(&mut self, end: Moment) -> Result<()> {
        while !end.left().is_zero() {
            self.fence()?;
            interrupt::pause(end.left().min(POLL))?;
        }
        Ok(())
    }

    /// Waits until a condition holds. Fails with [`ErrorKind::TimedOut`] if it never does.
    pub fn until(
        &mut self,
        goal: &str,
        mut holds: impl FnMut(&Self) -> Result<bool>,
    ) -> Result<()> {
        let end = Moment::now() + RECOVERY_TIMEOUT;
        while !holds(self)? {
            if end.left().is_zero() {
                return Err(io::Error::from(ErrorKind::TimedOut)).context(goal.to_owned());
            }
            self.pause_until(Moment::now() + CHECK)?;
        }
        Ok(())
    }

    /// Waits until the running nodes have been one quorate partition with the service for the time
    /// `stable`.
    pub fn settle(&mut self, stable: Duration) -> Result<()> {
        let mut since = Moment::now();
        self.until("one partition that runs the service", |service| {
            let running = service.running();
            let is_whole = |s: &QuorumStatus| s.in_service() && s.members.len() == running.len();
            let node = service.writes()?.node();
            if !service.cluster.votes().present().all(&running, is_whole)
                || !node.is_some_and(|node| running.contains(&node))
            {
                since = Moment::now();
            }
            Ok(Moment::now().since(since) >= stable)
        })
    }

    /// Carries out the requests of the fence agents. Their names are `SENDER-TARGET`.
    fn fence(&mut self) -> Result<()> {
        for request in fs::read_dir(self.shared.join("fence"))? {
            let request = request?;
            let name = request.file_name().to_string_lossy().into_owned();
            let nodes = name.split_once('-');
            let nodes = nodes.and_then(|(sender, target)| node_id(sender).zip(node_id(target)));
            let (sender, target) = nodes.with_context(|| format!("bad fence request {name}"))?;
            if !self.off.contains(&sender) && !self.off.contains(&target) {
                self.cluster
                    .note(format!("node {sender} fences node {target}"));
                self.fenced.insert(target);
                self.switch_off(target)?;
            }
            fs::remove_file(request.path())?;
        }
        Ok(())
    }
}

/// Time between two checks for fence requests.
const POLL: Duration = Duration::from_millis(100);

/// Time between two checks of a condition.
const CHECK: Duration = Duration::from_millis(500);
