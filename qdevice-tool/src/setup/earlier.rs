//! Asks the earlier arbiters whether they are lost, for every command that overrules them.
//!
//! The daemon cannot tell. Without an agreement, it forgets them at its restart. With another CA, it cannot connect to them.

use super::plan::check_lost;
use super::wish::{Address, Host};
use crate::site::{QDEVICE, resolve};
use anyhow::Result;
use corosync_net_certutil::{NodeCertificates, ServerFault};
use libqdevice::base::{ClusterName, TlsSupport};
use libqdevice::client::{LastServers, QdeviceSettings};
use libqdevice::report::DeviceReport;
use std::collections::BTreeSet;
use std::{fs, thread};
use tool_common::answer::Source;
use tool_common::doctor::DaemonOptions;
use tool_common::words;

/// Fails if the arbiters that a running daemon has left still answer.
pub(crate) fn check_earlier_arbiters(daemon: Source<'_>, status: &DeviceReport) -> Result<()> {
    let absent = status.absent();
    if absent.is_empty() {
        return Ok(());
    }
    let settings: QdeviceSettings = DaemonOptions::of(daemon, QDEVICE.0).settings();
    let cluster = ClusterName::from(status.cluster.as_str());
    let (earlier, new) = if let Some(agreement) = &status.agreement {
        (agreement.servers.clone(), agreement.configured.clone())
    } else {
        // A node without a record knows no earlier arbiter.
        let text = fs::read(&settings.server_file).unwrap_or_default();
        let record = LastServers::from_text(&text, &cluster).unwrap_or_default();
        let servers = status.all_servers().into_iter();
        (
            record.hosts().map(str::to_owned).collect(),
            servers.map(|server| server.host).collect(),
        )
    };
    let [earlier, new]: [Vec<Address>; 2] = [earlier, new].map(|hosts| {
        let at_port = |host: &String| Address::new(host, status.server.port);
        hosts.iter().map(at_port).collect()
    });
    let certificates = NodeCertificates::at(settings.net_nss_db_dir.into());
    let alive = answering(&certificates, &cluster, &earlier, &new);
    let absent = words::nodes(&status.names(), &absent);
    check_lost(&earlier, |one| alive.contains(one), &absent)
}

/// Returns the `earlier` addresses at which another server than the `new` ones answers. It need not accept this node.
pub(super) fn answering(
    certificates: &NodeCertificates,
    cluster: &ClusterName,
    earlier: &[Address],
    new: &[Address],
) -> BTreeSet<Address> {
    let identify = |one: &Address| {
        let found = resolve([one.host.clone()].into()).into_values();
        let process = certificates.process_of_server(&one.host, one.port, cluster);
        Host {
            addresses: found.flatten().flatten().collect(),
            processes: process.into_iter().flatten().collect(),
            ..Host::default()
        }
    };
    let is_other_server = |one: &Address| {
        let reply =
            certificates.check_server(&one.host, one.port, cluster, TlsSupport::Unsupported);
        if matches!(reply, Err(ServerFault::Unreachable(_))) {
            return false;
        }
        let host = identify(one);
        !new.iter().any(|other| identify(other).is_same(&host))
    };
    let leaving: BTreeSet<&Address> = earlier.iter().filter(|one| !new.contains(one)).collect();
    // Each lost arbiter can take seconds, while the services are down.
    thread::scope(|scope| {
        let ask = |one| (one, scope.spawn(move || is_other_server(one)));
        let trials: Vec<_> = leaving.into_iter().map(ask).collect();
        let mut alive = BTreeSet::new();
        for (one, trial) in trials {
            // A trial that has panicked does not show a loss.
            if trial.join().unwrap_or(true) {
                alive.insert(one.clone());
            }
        }
        alive
    })
}
