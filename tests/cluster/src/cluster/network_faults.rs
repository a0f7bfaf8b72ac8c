//! Causes and repairs faults in the network of a cluster.

use super::{Cluster, Place};
use crate::clock::Moment;
use crate::conf::{QNETD, Transport, address_of};
use crate::host::Host;
use crate::network::Link;
use anyhow::Result;
use libqdevice::base::NodeId;
use std::time::Duration;

impl Cluster {
    /// Disconnects a host from the network.
    pub fn isolate(&self, place: Place) -> Result<Moment> {
        self.network.set_link(self.host(place)?, Link::Down)?;
        Ok(Moment::now())
    }

    /// Connects or disconnects hosts at the same moment.
    pub fn set_links(&self, places: &[Place], link: Link) -> Result<()> {
        let hosts: Result<Vec<_>> = places.iter().map(|&place| self.host(place)).collect();
        self.network.set_links(&hosts?, link)
    }

    /// Drops all traffic between each host of `left` and each host of `right`.
    ///
    /// Returns the time at which the last packet filter was set.
    pub fn cut(&self, left: &[Place], right: &[Place]) -> Result<Moment> {
        self.filter("-A", left, right)
    }

    /// Drops the packets from the hosts of `senders` to those of `receivers`, but not those in the
    /// other direction.
    pub fn cut_one_way(&self, senders: &[Place], receivers: &[Place]) -> Result<Moment> {
        if self.conf.transport == Transport::Udpu {
            // `consensus` is 1.2 times `token`, and the other ring announces itself within another
            // 0.2 times.
            self.votes.set_short_rings(self.conf.token * 14 / 10);
        }
        self.filter_one_way("-A", senders, receivers)
    }

    /// Removes the packet filters that [`Self::cut`] has set for the same hosts.
    pub fn join(&self, left: &[Place], right: &[Place]) -> Result<Moment> {
        self.filter("-D", left, right)
    }

    /// Reconnects a host and removes its packet filter.
    pub fn reconnect(&self, place: Place) -> Result<()> {
        let host = self.host(place)?;
        host.succeed("iptables", &["-w", "-F", "INPUT"])?;
        self.network.set_link(host, Link::Up)
    }

    /// Reconnects all hosts and removes all packet filters.
    pub fn heal(&self) -> Result<Moment> {
        for &id in self.nodes.keys() {
            self.reconnect(Place::Node(id.0))?;
        }
        self.reconnect(Place::Qnetd)?;
        self.votes.set_short_rings(Duration::ZERO);
        Ok(Moment::now())
    }

    fn filter(&self, rule: &str, left: &[Place], right: &[Place]) -> Result<Moment> {
        self.filter_one_way(rule, right, left)?;
        self.filter_one_way(rule, left, right)
    }

    fn filter_one_way(&self, rule: &str, senders: &[Place], receivers: &[Place]) -> Result<Moment> {
        let from: Vec<String> = senders.iter().map(|&place| address(place)).collect();
        for &receiver in receivers {
            let drop = ["-w", rule, "INPUT", "-s", &from.join(","), "-j", "DROP"];
            self.host(receiver)?.succeed("iptables", &drop)?;
        }
        Ok(Moment::now())
    }

    fn host(&self, place: Place) -> Result<&Host> {
        match place {
            Place::Node(id) => Ok(self.node(id)?.host()),
            Place::Qnetd => Ok(&self.qnetd_host),
        }
    }
}

fn address(place: Place) -> String {
    match place {
        Place::Node(id) => address_of(NodeId(id)).to_string(),
        Place::Qnetd => QNETD.to_string(),
    }
}
