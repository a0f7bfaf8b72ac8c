//! Network of a cluster: a bridge in its own namespace, with one port per host.
//!
//! Clusters do not see each other's network. So they can use the same names and addresses at the
//! same time.

use crate::host::Host;
use anyhow::Result;
use std::collections::BTreeSet;
use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};

/// Network of a cluster. Its bridge connects all hosts.
#[derive(Debug)]
pub struct Network {
    host: Host,
}

/// State of the link between a host and the bridge.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Link {
    /// The host can reach the other hosts.
    Up,
    /// The host cannot reach any other host.
    Down,
}

impl Network {
    /// Creates a bridge without ports.
    pub fn new(helper: &Path, folder: PathBuf) -> Result<Self> {
        let host = Host::new(helper, folder)?;
        let bridge = [
            "link",
            "add",
            BRIDGE,
            "type",
            "bridge",
            "forward_delay",
            "0",
        ];
        host.succeed("ip", &bridge)?;
        host.succeed("ip", &["link", "set", BRIDGE, "up"])?;
        Ok(Self { host })
    }

    /// Connects a host and sets the address of its `eth0`. The port has the host's name.
    pub fn connect(&self, host: &Host, address: Ipv4Addr) -> Result<()> {
        let (port, pid) = (host.name(), host.pid().to_string());
        let mut pair = vec!["link", "add", port, "master", BRIDGE, "type", "veth"];
        pair.extend(["peer", "name", "eth0", "netns", &pid]);
        self.host.succeed("ip", &pair)?;
        self.set_link(host, Link::Up)?;
        let address = format!("{address}/24");
        host.succeed("ip", &["address", "add", &address, "dev", "eth0"])?;
        host.succeed("ip", &["link", "set", "eth0", "up"])?;
        Ok(())
    }

    /// Connects or disconnects a host.
    pub fn set_link(&self, host: &Host, link: Link) -> Result<()> {
        self.set_links(&[host], link)
    }

    /// Connects or disconnects hosts at the same moment.
    pub fn set_links(&self, hosts: &[&Host], link: Link) -> Result<()> {
        let state = match link {
            Link::Up => "up",
            Link::Down => "down",
        };
        let command = |host: &&Host| format!("link set {} {state}", host.name());
        let lines: Vec<String> = hosts.iter().map(command).collect();
        self.run_batch(&lines)
    }

    /// Moves hosts to numbered partitions at the same moment. A host then reaches only those with
    /// its number.
    pub fn set_partitions(&self, hosts: &[(&Host, u32)]) -> Result<()> {
        let existing = self.host.succeed("ip", &["-brief", "link"])?;
        let mut lines = Vec::new();
        let numbers: BTreeSet<u32> = hosts.iter().map(|(_, number)| *number).collect();
        for number in numbers {
            if !existing.contains(&format!("part{number} ")) {
                lines.push(format!("link add part{number} up type bridge"));
            }
        }
        for (host, number) in hosts {
            lines.push(format!("link set {} master part{number}", host.name()));
        }
        self.run_batch(&lines)
    }

    fn run_batch(&self, lines: &[String]) -> Result<()> {
        let script = r#"echo "$0" | ip -batch -"#;
        self.host
            .succeed("sh", &["-c", script, &lines.join("\n")])?;
        Ok(())
    }
}

const BRIDGE: &str = "bridge0";
