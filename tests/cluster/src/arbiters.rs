//! One or several arbiters on the host `qnetd`. Each has its own address, state and faults.

use crate::cluster::{Cluster, EVENT_TIMEOUT, socket_of};
use crate::conf::{QNETD, address_of};
use crate::daemon::Daemon;
use crate::interrupt;
use crate::program::Side;
use anyhow::Result;
use libqdevice::base::NodeId;
use std::net::Ipv4Addr;
use std::time::Duration;

/// Running arbiters of a cluster.
#[derive(Debug)]
pub struct Arbiters {
    running: Vec<Daemon>,
    /// Our program or the C program, for each arbiter.
    sides: Vec<Side>,
}

/// Failure of one arbiter.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Failure {
    /// It is stopped with SIGTERM and started again.
    Restarted,
    /// It is killed and started again.
    Killed,
    /// It is stopped with SIGSTOP and resumed.
    Frozen,
    /// All its packets are dropped.
    CutOff,
    /// It is killed. A new one without any state takes its address.
    Replaced,
}

impl Failure {
    /// All failures.
    pub const ALL: [Self; 5] = [
        Self::Restarted,
        Self::Killed,
        Self::Frozen,
        Self::CutOff,
        Self::Replaced,
    ];
}

impl Arbiters {
    /// Returns the value of `quorum.device.net.host` for a number of arbiters.
    #[must_use]
    pub fn host_names(count: usize) -> String {
        let names: Vec<String> = addresses(count).iter().map(ToString::to_string).collect();
        names.join(", ")
    }

    /// Starts arbiters of one make.
    pub fn start(cluster: &Cluster, count: usize) -> Result<Self> {
        Self::start_mixed(cluster, vec![cluster.pairing().qnetd; count])
    }

    /// Starts an arbiter of each make in the list.
    pub fn start_mixed(cluster: &Cluster, sides: Vec<Side>) -> Result<Self> {
        let mut running = Vec::new();
        for (address, &side) in addresses(sides.len()).into_iter().zip(&sides) {
            if address != QNETD {
                let address = format!("{address}/24");
                let add = ["address", "add", &address, "dev", "eth0"];
                cluster.qnetd_host().succeed("ip", &add)?;
            }
            running.push(start(cluster, address, side)?);
        }
        Ok(Self { running, sides })
    }

    /// Returns the number of arbiters.
    #[must_use]
    pub fn count(&self) -> usize {
        self.running.len()
    }

    /// Lets one arbiter fail for some time. Afterwards it runs again.
    pub fn fail(
        &mut self,
        cluster: &Cluster,
        index: usize,
        failure: Failure,
        length: Duration,
    ) -> Result<()> {
        let address = addresses(self.count())[index].to_string();
        match failure {
            Failure::Frozen => {
                self.running[index].suspend()?;
                interrupt::pause(length)?;
                return self.running[index].resume();
            }
            Failure::CutOff => {
                let rule = |edit| ["-w", edit, "INPUT", "-d", &address, "-j", "DROP"];
                let host = cluster.qnetd_host();
                host.succeed("iptables", &rule("-A"))?;
                interrupt::pause(length)?;
                return host.succeed("iptables", &rule("-D")).map(|_| ());
            }
            Failure::Restarted => {
                self.running[index].terminate()?;
                self.running[index].wait_for_exit(EVENT_TIMEOUT)?;
            }
            Failure::Killed | Failure::Replaced => self.kill(index)?,
        }
        interrupt::pause(length)?;
        if failure == Failure::Replaced {
            cluster.remove_qnetd_state(&address)?;
        }
        self.start_again(cluster, index)
    }

    /// Kills one arbiter.
    pub fn kill(&mut self, index: usize) -> Result<()> {
        self.running[index].kill_now()
    }

    /// Starts an arbiter that has ended.
    pub fn start_again(&mut self, cluster: &Cluster, index: usize) -> Result<()> {
        let address = addresses(self.count())[index];
        self.running[index] = start(cluster, address, self.sides[index])?;
        Ok(())
    }

    /// Drops all packets between a node and one arbiter, until [`Cluster::heal`].
    pub fn cut(&self, cluster: &Cluster, node: u32, index: usize) -> Result<()> {
        self.drop_replies(cluster, node, index)?;
        self.drop_requests(cluster, node, index)
    }

    /// Drops the packets from an arbiter to a node.
    pub fn drop_replies(&self, cluster: &Cluster, node: u32, index: usize) -> Result<()> {
        let arbiter = addresses(self.running.len())[index].to_string();
        let drop = ["-w", "-A", "INPUT", "-s", &arbiter, "-j", "DROP"];
        cluster.node(node)?.host().succeed("iptables", &drop)?;
        Ok(())
    }

    /// Drops the packets from a node to an arbiter.
    pub fn drop_requests(&self, cluster: &Cluster, node: u32, index: usize) -> Result<()> {
        let from = address_of(NodeId(node)).to_string();
        let to = addresses(self.running.len())[index].to_string();
        let drop = ["-w", "-A", "INPUT", "-s", &from, "-d", &to, "-j", "DROP"];
        cluster.qnetd_host().succeed("iptables", &drop)?;
        Ok(())
    }
}

/// Waits until a node has reported its membership to one of our arbiters.
pub fn wait_for_client(cluster: &Cluster, index: usize, node: u32) -> Result<()> {
    let socket = socket(index);
    let goal = format!("node {node} at arbiter {index}");
    interrupt::until(&goal, EVENT_TIMEOUT, || {
        let list = cluster.qnetd_tool(Side::Ours, &["-l", "--json", "-p", &socket])?;
        // An arbiter that is still starting gives no list.
        let list: serde_json::Value = serde_json::from_str(&list.stdout).unwrap_or_default();
        let mut nodes = list["clusters"][0]["nodes"]
            .as_array()
            .into_iter()
            .flatten();
        let has_reported = nodes.any(|it| it["id"] == node && it["membership"][0].is_number());
        Ok(has_reported.then_some(()))
    })
}

/// Returns the path of an arbiter's local socket.
#[must_use]
pub fn socket(index: usize) -> String {
    socket_of(&addresses(index + 1)[index].to_string())
}

/// Returns the addresses of a number of arbiters.
#[must_use]
pub fn addresses(count: usize) -> Vec<Ipv4Addr> {
    let [first @ .., last] = QNETD.octets();
    let address = |number| Ipv4Addr::new(first[0], first[1], first[2], number);
    (last..).take(count).map(address).collect()
}

fn start(cluster: &Cluster, address: Ipv4Addr, side: Side) -> Result<Daemon> {
    let address = address.to_string();
    cluster.run_qnetd(side, &address, &["-l", &address])
}
