//! A slow way to the arbiter.

use crate::cluster::Cluster;
use crate::daemon::Daemon;
use crate::fake_server::{DELAY_FILE, FakeServer};
use crate::host::Host;
use anyhow::Result;
use std::fs;
use std::net::Ipv4Addr;

/// Host that passes connections on to the arbiter, and delays their data.
#[derive(Debug)]
pub(crate) struct SlowLink {
    _relay: Daemon,
    host: Host,
}

impl SlowLink {
    /// Address that a node must use for its arbiter.
    pub(crate) const ADDRESS: Ipv4Addr = Ipv4Addr::new(10, 77, 0, 99);

    /// Starts the host, at first without a delay. The caller must drop it before the cluster.
    pub(crate) fn start(cluster: &Cluster) -> Result<Self> {
        let host = cluster.add_host("relay", Self::ADDRESS)?;
        let args = ["fake-server", &FakeServer::Slow.to_string()];
        let link = Self {
            _relay: Daemon::start(&host, &cluster.programs().helper, &args)?,
            host,
        };
        link.set_round_trip(0)?;
        Ok(link)
    }

    pub(crate) fn set_round_trip(&self, millis: u32) -> Result<()> {
        // The relay must never read an empty file.
        let new = format!("{DELAY_FILE}.new");
        self.host.write(&new, &millis.to_string())?;
        fs::rename(self.host.outside(&new)?, self.host.outside(DELAY_FILE)?)?;
        Ok(())
    }
}
