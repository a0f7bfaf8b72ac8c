//! Writes the corosync.conf of a simulated world.

use crate::arbiters::addresses;
use crate::conf::{CLUSTER, LOG, address_of};
use bed::corosync::{ENCRYPTION, PRIORITY};
use libqdevice::base::NodeId;
use libqdevice::client::{CmapSnapshot, CmapValue};
use sim::{Plan, RENAMED};
use std::fmt::{self, Display, Formatter};
use votequorum::Conf;

/// File whose existence lets the heuristics of a node fail.
pub(super) const FAILING: &str = "/etc/corosync/failing";

/// corosync.conf of one node.
pub(super) struct File<'a> {
    pub(super) plan: &'a Plan,
    pub(super) conf: &'a Conf,
    /// Numbers of the node's arbiters.
    pub(super) arbiters: &'a [usize],
}

impl File<'_> {
    /// Returns the keys that the simulated nodes read, with real hosts and commands.
    fn keys(&self) -> CmapSnapshot {
        let all = addresses(self.plan.all_servers());
        let address = |name: &usize| all[name % RENAMED].to_string();
        let hosts: Vec<String> = self.arbiters.iter().map(address).collect();
        let mut keys = sim::cmap_of(self.plan, self.conf, 0);
        keys.set("quorum.device.net.host", hosts.join(",").as_str().into());
        if self.plan.heuristics {
            let command = format!("/usr/bin/test ! -e {FAILING}");
            keys.set(
                "quorum.device.heuristics.exec_ping",
                command.as_str().into(),
            );
        }
        keys
    }
}

impl Display for File<'_> {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        let keys = self.keys();
        write!(
            f,
            "totem {{\n version: 2\n cluster_name: {CLUSTER}\n transport: knet\n{ENCRYPTION} token_coefficient: 0\n"
        )?;
        write_keys(f, &keys, "runtime.config.totem.")?;
        write!(
            f,
            "}}\n{PRIORITY}logging {{\n to_stderr: no\n to_syslog: no\n to_logfile: yes\n logfile: {LOG}\n timestamp: hires\n}}\n\
             quorum {{\n provider: corosync_votequorum\n"
        )?;
        write_keys(f, &keys, "quorum.")?;
        if self.conf.device.is_some() {
            writeln!(f, "device {{")?;
            write_keys(f, &keys, "quorum.device.")?;
            for section in ["net", "heuristics"] {
                writeln!(f, "{section} {{")?;
                write_keys(f, &keys, &format!("quorum.device.{section}."))?;
                writeln!(f, "}}")?;
            }
            writeln!(f, "}}")?;
        }
        writeln!(f, "}}\nnodelist {{")?;
        for (&id, votes) in &self.conf.nodes {
            let address = address_of(NodeId(id));
            writeln!(
                f,
                " node {{\n  ring0_addr: {address}\n  name: n{id}\n  nodeid: {id}\n  quorum_votes: {votes}\n }}"
            )?;
        }
        writeln!(f, "}}")
    }
}

/// Writes the keys of one section, without those of its subsections.
fn write_keys(f: &mut Formatter<'_>, keys: &CmapSnapshot, section: &str) -> fmt::Result {
    for (key, value) in keys.starting_with(section) {
        let name = &key[section.len()..];
        match value {
            _ if name.contains('.') => {}
            CmapValue::U8(number) => writeln!(f, " {name}: {number}")?,
            CmapValue::U32(number) => writeln!(f, " {name}: {number}")?,
            _ => writeln!(f, " {name}: {}", keys.text(key).ok_or(fmt::Error)?)?,
        }
    }
    Ok(())
}
