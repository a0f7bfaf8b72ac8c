//! Brings a cluster into the situation of a cell.

use super::cell::{Arbiter, Cell, Fault, Manager, Names};
use crate::arbiters::addresses;
use crate::clock::Moment;
use crate::cluster::{Cluster, EVENT_TIMEOUT, Place, QNETD_NAME};
use crate::conf::{CLUSTER, Conf, Device, QNETD, Tls};
use crate::daemon::Daemon;
use crate::host::Host;
use crate::interrupt;
use crate::pacemaker::service::{Resource, Service};
use crate::program::Side;
use crate::quorum_status::Flag;
use crate::sbd::{self, Sbd};
use crate::scenario::steps::administrator::{edit, run_tool};
use crate::scenario::steps::commands::{back_up_arbiter, places, quick_token};
use crate::votes::Present;
use anyhow::{Context as _, Result};
use libqdevice::base::Algorithm;
use std::fmt::Write as _;
use std::path::Path;
use std::time::Duration;

/// Time without a change of the votes, after which no timer of the programs can bring one.
///
/// The longest is the wait of an arbiter for a silent C node: 3.3 heartbeats of 4 s.
const QUIET_TIME: Duration = Duration::from_secs(15);

/// Directory of a host with the programs and the plugin. Every user can reach it.
pub(super) const PROGRAMS: &str = "/run/programs";
pub(super) const PLUGIN: &str = "/run/check_corosync_qdevice";

/// Returns the configuration of a cell. Its times are short, but leave room for a busy machine.
pub(super) fn conf(cell: &Cell) -> Conf {
    let device = Device {
        host: "arbiter1".to_owned(),
        algorithm: match cell.nodes % 2 {
            0 => Algorithm::FfSplit,
            _ => Algorithm::Lms,
        },
        tls: Tls::Required,
        ..Device::default()
    };
    Conf {
        token: Duration::from_secs(2),
        ..Conf::of_nodes(cell.nodes, device)
    }
}

/// Creates the situation, and runs `act` in it. `act` gets a shell command that sets the variables
/// of the task.
pub(super) fn with<T>(
    cluster: &mut Cluster,
    cell: &Cell,
    plugin: &Path,
    act: impl FnOnce(&Cluster, &str) -> Result<T>,
) -> Result<T> {
    cluster.watch_rarely()?;
    let mut servers = Servers::start(cluster, cell)?;
    start_nodes(cluster, cell)?;
    let mut pacemaker = None;
    let cluster = match cell.manager {
        Manager::Pacemaker => pacemaker.insert(start_pacemaker(cluster)?).cluster(),
        Manager::None | Manager::Sbd => cluster,
    };
    if cell.manager == Manager::Sbd {
        sbd::install(cluster)?;
    }
    let first = cell.acting_nodes()[0];
    for host in [cluster.node(first)?.host(), cluster.qnetd_host()] {
        admit_monitoring(cluster, host, plugin)?;
        if cell.names == Names::Slow {
            run_tool(cluster, host, SLOW_NAME_SERVER)?;
        }
    }
    cause_fault(cluster, cell, &mut servers)?;
    let _sbd = match cell.manager {
        Manager::Sbd => start_sbd(cluster, cell)?,
        Manager::None | Manager::Pacemaker => Vec::new(),
    };
    wait_until_quiet(cluster)?;
    check_partitions(cluster, cell)?;
    act(cluster, &servers.variables)
}

/// Waits until the votes have not changed for [`QUIET_TIME`].
pub(super) fn wait_until_quiet(cluster: &Cluster) -> Result<()> {
    let called = Moment::now();
    interrupt::until("votes that stay as they are", EVENT_TIMEOUT * 2, || {
        let entries = cluster.votes().entries();
        let last = entries.last().map_or(called, |entry| entry.at.max(called));
        let left = (last + QUIET_TIME).left();
        interrupt::pause(left)?;
        Ok(left.is_zero().then_some(()))
    })
}

/// The servers of a cell, other than our first arbiter.
struct Servers {
    c_arbiter: Option<Daemon>,
    hosts: Vec<Host>,
    variables: String,
}

impl Servers {
    /// Starts the servers, and gives each node a certificate.
    fn start(cluster: &Cluster, cell: &Cell) -> Result<Self> {
        let all = addresses(6);
        let [first, second, third, new, other_ca, alias] = std::array::from_fn(|at| all[at]);
        let names =
            format!("127.0.0.1 localhost\n{first} arbiter1\n{second} arbiter2\n{third} arbiter3\n");
        let server = cluster.qnetd_host();
        server.set_names(&names)?;
        server.succeed(
            "ip",
            &["address", "add", &format!("{alias}/24"), "dev", "eth0"],
        )?;
        let token = quick_token(cluster, server, CLUSTER, &QNETD.to_string())?;
        for id in cluster.ids() {
            let host = cluster.node(id)?.host();
            host.set_names(&names)?;
            let enrol = format!("hostname n{id} && corosync-qdevice-net-certutil --join {token}");
            run_tool(cluster, host, &enrol)?;
        }

        let mut servers = Self {
            c_arbiter: None,
            hosts: Vec::new(),
            variables: format!("NEW={new} ALIAS={alias}"),
        };
        let mut with_same_ca = Vec::new();
        if cell.arbiter == Arbiter::ThreeOfOurs {
            with_same_ca.extend([("second", second), ("third", third)]);
            servers.variables += " OTHERS='arbiter2 arbiter3'";
        }
        if cell.task.uses("$NEW") {
            with_same_ca.push(("new", new));
        }
        let restore = back_up_arbiter(cluster)?;
        for (name, address) in with_same_ca {
            let host = cluster.add_host(name, address)?;
            let start = format!("mkdir -p qnetd && {restore} && systemctl start corosync-qnetd");
            run_tool(cluster, &host, &start)?;
            servers.hosts.push(host);
        }
        if cell.task.uses("$TOKEN") {
            let host = cluster.add_host("other-ca", other_ca)?;
            let token = quick_token(cluster, &host, CLUSTER, &other_ca.to_string())?;
            write!(servers.variables, " TOKEN={token}")?;
            servers.hosts.push(host);
        }
        if cluster.conf().device.algorithm == Algorithm::Lms {
            servers.variables += " ALGORITHM='--algorithm lms'";
        }
        if cell.arbiter == Arbiter::C {
            run_tool(cluster, server, STOP_ARBITER)?;
            servers.c_arbiter = Some(cluster.run_qnetd(Side::C, QNETD_NAME, &[])?);
        }
        Ok(servers)
    }

    fn stop_first_arbiter(&mut self, cluster: &Cluster) -> Result<()> {
        match self.c_arbiter.take() {
            Some(daemon) => daemon.kill(),
            None => run_tool(cluster, cluster.qnetd_host(), STOP_ARBITER).map(drop),
        }
    }
}

const STOP_ARBITER: &str = "systemctl stop corosync-qnetd";

/// Starts one daemon after the other, because the C arbiter can forget one of several nodes that
/// connect at once.
fn start_nodes(cluster: &mut Cluster, cell: &Cell) -> Result<()> {
    let ids = cluster.ids();
    for &id in &ids {
        if cell.arbiter == Arbiter::ThreeOfOurs {
            edit(cluster, id, |text| text.replace("arbiter1", THREE_ARBITERS))?;
        }
        run_tool(
            cluster,
            cluster.node(id)?.host(),
            "systemctl start corosync",
        )?;
    }
    cluster
        .votes()
        .settle("one partition", EVENT_TIMEOUT, |now| {
            now.all(&ids, |it| it.members.len() == ids.len() && !it.syncing)
        })?;
    for &id in &ids {
        if cell.c_node() == Some(id) {
            cluster.node_mut(id)?.set_side(Side::C);
            cluster.start_qdevice(id)?;
        } else {
            run_tool(cluster, cluster.node(id)?.host(), START_DEVICE)?;
        }
        let is_registered = |now: &Present| now.node(id).has(Flag::Registered);
        cluster
            .votes()
            .settle("a registered device", EVENT_TIMEOUT, is_registered)?;
    }
    cluster.wait_for_all_votes().map(drop)
}

/// The value of `host`, and the keys that `arbiters set` writes beside it.
const THREE_ARBITERS: &str = "arbiter1\n   more_hosts: arbiter2,arbiter3\n   force_ip_version: any";

const START_DEVICE: &str = "systemctl enable corosync-qdevice &&
    systemctl add-wants corosync.service corosync-qdevice.service && systemctl start corosync-qdevice";

/// Starts Pacemaker with a fence device for each node, which is banned from its target, and a
/// constraint with a pattern.
///
/// No request of a fence device is carried out, so the cluster stays in its situation.
fn start_pacemaker(cluster: &mut Cluster) -> Result<Service<'_>> {
    let mut devices = String::new();
    // As written by: pcs constraint location regexp%^vm- prefers n1=100
    let mut constraints =
        r#"<rsc_location id="vms" rsc-pattern="^vm-" node="n1" score="100"/>"#.to_owned();
    for id in cluster.ids() {
        write!(
            devices,
            r#"<primitive id="off-n{id}" class="stonith" type="fence_test"><instance_attributes id="of-n{id}">"#
        )?;
        write!(
            devices,
            r#"<nvpair id="list-n{id}" name="pcmk_host_list" value="n{id}"/></instance_attributes></primitive>"#
        )?;
        write!(
            constraints,
            r#"<rsc_location id="ban-n{id}" rsc="off-n{id}" node="n{id}" score="-INFINITY"/>"#
        )?;
    }
    let script = format!(
        r#"/<primitive id="fence"/,/<\/primitive>/d; s|<resources>|&{devices}|; s|<constraints>|&{constraints}|"#
    );
    let mut service = Service::prepare(cluster, Resource::on(1))?;
    for id in service.cluster().ids() {
        let host = service.cluster().node(id)?.host();
        host.succeed("sed", &["-i", &script, "/var/lib/pacemaker/cib/cib.xml"])?;
    }
    service.start()?;
    Ok(service)
}

/// Starts sbd without a disk, with the timeout of the guide.
fn start_sbd<'a>(cluster: &'a Cluster, cell: &Cell) -> Result<Vec<Sbd<'a>>> {
    let start = |id| {
        let host = cluster.node(id)?.host();
        run_tool(
            cluster,
            host,
            "echo SBD_WATCHDOG_TIMEOUT=35 >/etc/default/sbd",
        )?;
        Sbd::start(host)
    };
    cell.acting_nodes().into_iter().map(start).collect()
}

/// Lets the user `nobody` reach the programs, and the socket of the daemon as with
/// `local_socket_gid`.
fn admit_monitoring(cluster: &Cluster, host: &Host, plugin: &Path) -> Result<()> {
    let (programs, plugin) = (cluster.programs().ours.display(), plugin.display());
    let command = format!(
        "mkdir {PROGRAMS} && mount --bind '{programs}' {PROGRAMS} && install '{plugin}' {PLUGIN} &&
        chmod o= /run/corosync-q* $(find . -name nssdb) && chgrp nogroup /run/corosync-q* &&
        find /run/corosync-q* -type s -exec chgrp nogroup {{}} + -exec chmod g+rw {{}} +"
    );
    run_tool(cluster, host, &command).map(drop)
}

/// Delays every name by 2 s, which is longer than `status` waits.
const SLOW_NAME_SERVER: &str = r"iptables -w -A INPUT -p udp --dport 53 -j DROP &&
    printf 'nameserver 127.0.0.1\noptions timeout:2 attempts:1\n' >resolv.conf && echo hosts: dns files >nsswitch.conf";

fn cause_fault(cluster: &mut Cluster, cell: &Cell, servers: &mut Servers) -> Result<()> {
    cluster.note("the fault begins");
    let (here, there) = cell.partitions();
    if matches!(cell.fault, Fault::ArbiterOff | Fault::BothOff) {
        servers.stop_first_arbiter(cluster)?;
    }
    if matches!(cell.fault, Fault::NodeOff | Fault::BothOff) {
        cluster.isolate(Place::Node(cell.nodes))?;
        cluster.destroy_node(cell.nodes)?;
    }
    if !there.is_empty() {
        cluster.cut(&places(&here), &places(&there))?;
    }
    Ok(())
}

/// Fails unless the cluster has the partitions of the cell, and the planned one serves.
fn check_partitions(cluster: &Cluster, cell: &Cell) -> Result<()> {
    let (here, there) = cell.partitions();
    let (ours_serves, other_serves) = match cell.fault {
        Fault::None | Fault::NodeOff | Fault::ArbiterOff | Fault::SplitServing => (true, false),
        Fault::SplitRefused => (false, true),
        Fault::BothOff => (false, false),
    };
    let settled = cluster
        .votes()
        .settle("the planned partitions", EVENT_TIMEOUT, |now| {
            [(&here, ours_serves), (&there, other_serves)]
                .into_iter()
                .all(|(nodes, serves)| {
                    now.all(nodes, |it| {
                        it.members.len() == nodes.len() && it.in_service() == serves
                    })
                })
        });
    settled
        .map(drop)
        .context("the cluster has not reached the situation")
}
