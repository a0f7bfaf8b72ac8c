//! Steps of the scenarios in which the nodes get other arbiters.

use crate::arbiters::addresses;
use crate::cluster::{Cluster, EVENT_TIMEOUT};
use crate::conf::{Conf, Device, Tls};
use crate::keys::CertificateSource;
use crate::program::Side;
use crate::{interrupt, reports};
use anyhow::Result;
use qdevice_pki::certs::KeyKind;
use std::time::Duration;

/// Time in which the vote must count when all nodes are together and reach their arbiter.
pub(in crate::scenario) const RECOVERY: Duration = Duration::from_secs(30);

pub(in crate::scenario) const CERTIFICATES: CertificateSource =
    CertificateSource::Library(KeyKind::P256);

/// Indexes of the arbiters.
pub(in crate::scenario) const OLD: usize = 0;

pub(in crate::scenario) const NEW: usize = 1;

pub(in crate::scenario) fn with_arbiter(index: usize, tls: Tls) -> Conf {
    let device = Device {
        host: addresses(2)[index].to_string(),
        tls,
        ..Device::default()
    };
    Conf::of_nodes(2, device)
}

/// Starts the nodes and waits until they have stored that the old arbiter counts.
pub(in crate::scenario) fn boot(cluster: &mut Cluster) -> Result<()> {
    cluster.start_cluster()?;
    cluster.wait_for_all_votes()?;
    wait_for_agreement(cluster, OLD)
}

pub(in crate::scenario) fn restart_qdevices(cluster: &mut Cluster) -> Result<()> {
    let mut ids = cluster.ids().into_iter();
    ids.try_for_each(|id| cluster.restart_qdevice(id, Duration::ZERO))
}

/// Stops the arbiter cleanly, and starts it with these options.
pub(in crate::scenario) fn restart_arbiter(cluster: &mut Cluster, options: &[&str]) -> Result<()> {
    let arbiter = cluster.take_qnetd()?;
    arbiter.terminate()?;
    arbiter.wait(EVENT_TIMEOUT)?;
    cluster.start_qnetd(options)
}

/// Waits until our nodes count this arbiter alone. C nodes agree on nothing.
pub(in crate::scenario) fn wait_for_agreement(cluster: &Cluster, index: usize) -> Result<()> {
    if cluster.pairing().qdevice == Side::C {
        return Ok(());
    }
    let host = addresses(2)[index].to_string();
    for id in cluster.ids() {
        interrupt::until(&format!("node {id} counts {host}"), RECOVERY, || {
            let shown = cluster.qdevice_tool(id, Side::Ours, &["-s", "--json"])?;
            if shown.code != Some(0) {
                return Ok(None);
            }
            let agreement = &reports::validated(&shown.stdout)?["agreement"];
            let counts = agreement["servers"][0] == *host && agreement["is_configured"] == true;
            Ok(counts.then_some(()))
        })?;
    }
    Ok(())
}

/// Returns two nodes with these arbiters and the default times.
pub(in crate::scenario) fn with_hosts(host: String) -> Conf {
    let device = Device::with_default_times();
    Conf::of_nodes(2, Device { host, ..device })
}

/// Makes corosync read its file again. It refuses that during a change of the membership.
pub(in crate::scenario) fn reload(cluster: &Cluster, id: u32) -> Result<()> {
    let host = cluster.node(id)?.host();
    interrupt::until("corosync-cfgtool -R", EVENT_TIMEOUT, || {
        let reloaded = host.run("corosync-cfgtool", &["-R"])?;
        Ok((reloaded.code == Some(0)).then_some(()))
    })
}
