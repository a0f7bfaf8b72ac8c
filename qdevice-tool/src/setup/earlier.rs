//! Asks the earlier arbiters whether they are lost, for every command that overrules them.
//!
//! The daemon cannot tell. Without an agreement, it forgets them at its restart. With another CA,
//! it cannot connect to them.

use super::plan::{check_lost, overruled};
use super::wish::{Address, Host};
use crate::site::{QDEVICE, resolve};
use anyhow::Result;
use libqdevice::base::ClusterName;
use libqdevice::client::{LastServers, QdeviceSettings};
use libqdevice::report::DeviceReport;
use qdevice_admin::NodeCertificates;
use qdevice_cli::words;
use qdevice_system::answer::Source;
use qdevice_system::daemon_options::DaemonOptions;
use qdevice_system::earlier_arbiters;
use qdevice_system::runtime::run_to_end;
use std::collections::{BTreeMap, BTreeSet};
use std::{fs, slice};

/// The source of the vote after a command.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum NewVote {
    OfConfiguredArbiters,
    Forced,
}

/// Fails if a running daemon would overrule arbiters that still answer.
pub(crate) fn check_earlier_arbiters(
    daemon: Source<'_>,
    status: &DeviceReport,
    vote: NewVote,
) -> Result<()> {
    let absent = status.absent();
    if absent.is_empty() {
        return Ok(());
    }
    let settings: QdeviceSettings = DaemonOptions::of(daemon, QDEVICE.0).settings();
    let cluster = ClusterName::from(status.cluster.as_str());
    // A node without a record knows no earlier arbiter.
    let text = fs::read(&settings.server_file).unwrap_or_default();
    let record = LastServers::from_text(&text, &cluster).unwrap_or_default();
    let earlier = record.earlier_arbiters(status);
    let new = match vote {
        NewVote::OfConfiguredArbiters => status.configured_arbiters(),
        NewVote::Forced => Vec::new(),
    };
    let [earlier, new] = [earlier, new].map(|hosts| Address::each(&hosts, status.server.port));
    let certificates = NodeCertificates::at(settings.net_nss_db_dir.into());
    let alive = answering(&certificates, &cluster, slice::from_ref(&earlier), &new);
    let absent = words::nodes(&status.names(), &absent);
    check_lost(&earlier, |one| alive.contains(one), &absent)
}

/// Returns the arbiters in these lists that the `new` ones would overrule, although they answer.
/// They need not accept this node.
pub(super) fn answering(
    certificates: &NodeCertificates,
    cluster: &ClusterName,
    lists: &[Vec<Address>],
    new: &[Address],
) -> BTreeSet<Address> {
    let by_name = |list: &Vec<Address>| overruled(list, new, Address::eq);
    let suspects: BTreeSet<Address> = lists.iter().flat_map(by_name).collect();
    let address = |one: &Address| (one.host.clone(), one.port);
    let mut alive: BTreeSet<Address> =
        match run_to_end(earlier_arbiters::answering(&suspects, address, cluster)) {
            Ok(alive) => alive.into_iter().cloned().collect(),
            // Without a trial, nothing shows a loss.
            Err(_) => suspects.clone(),
        };
    if alive.is_empty() {
        return alive;
    }
    // A new arbiter may be an earlier one under another name.
    let identify = |one: &Address| {
        let found = resolve([one.host.clone()].into()).into_values();
        let process = certificates.process_of_server(&one.host, one.port, cluster);
        let host = Host {
            addresses: found.flatten().flatten().collect(),
            processes: process.into_iter().flatten().collect(),
            ..Host::default()
        };
        (one.clone(), host)
    };
    let hosts: BTreeMap<Address, Host> = alive.iter().chain(new).map(identify).collect();
    let is_same = |one: &Address, other: &Address| {
        let both = hosts.get(one).zip(hosts.get(other));
        one == other || both.is_some_and(|(one, other)| one.is_same(other))
    };
    let by_server = |list: &Vec<Address>| overruled(list, new, is_same);
    let others: BTreeSet<Address> = lists.iter().flat_map(by_server).collect();
    alive.retain(|one| others.contains(one));
    alive
}
