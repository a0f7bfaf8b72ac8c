//! States of a settled cluster in which nobody can say which partition must have the vote.

use crate::link::Link;
use crate::node::Node;
use crate::world::World;
use libqdevice::base::Algorithm;

/// Reason why the check of the right partition does not run. The comparison with the C programs
/// still does.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Skip {
    /// Two partitions serve. A limit has allowed that.
    SplitBrain,
    /// A running node has no device, or corosync refuses it.
    NoDevice,
    /// A node or a server is impaired until the end.
    LastingFault,
    /// A node uses a C server.
    CServer,
    /// The nodes name different servers, or the consent of an absent node is missing.
    UnfinishedChange,
    /// Half of the servers or more are lost for good.
    LostServers,
    /// A C node with `2nodelms` is off. A server cannot know that it has given up the vote.
    AbsentCNode,
    /// A C node keeps a connection that is dead, or TCP retransmits only after minutes.
    StalledCNode,
    /// The TLS settings keep a node from a server.
    TlsDiffers,
    /// A namesake has been admitted, and cannot be displaced.
    NameTaken,
    /// A server has taken a namesake and a real node for one cluster, in one of the documented
    /// cases. From then on, only the admission is checked.
    MixedClusters,
    /// A server does not recognise a node, which must wait while another one has the vote.
    NotRecognised,
}

impl Skip {
    /// All reasons.
    pub const ALL: [Self; 12] = [
        Self::SplitBrain,
        Self::NoDevice,
        Self::LastingFault,
        Self::CServer,
        Self::UnfinishedChange,
        Self::LostServers,
        Self::AbsentCNode,
        Self::TlsDiffers,
        Self::NameTaken,
        Self::MixedClusters,
        Self::StalledCNode,
        Self::NotRecognised,
    ];

    /// Returns the name in the output of a campaign and in its budgets.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::SplitBrain => "split-brain",
            Self::NoDevice => "no-device",
            Self::LastingFault => "lasting-fault",
            Self::CServer => "c-server",
            Self::UnfinishedChange => "unfinished-change",
            Self::LostServers => "lost-servers",
            Self::AbsentCNode => "absent-c-node",
            Self::StalledCNode => "stalled-c-node",
            Self::TlsDiffers => "tls-differs",
            Self::NameTaken => "name-taken",
            Self::MixedClusters => "mixed-clusters",
            Self::NotRecognised => "not-recognised",
        }
    }
}

impl World {
    /// Returns the first reason that applies.
    pub(crate) fn skip(&self) -> Option<Skip> {
        Skip::ALL.into_iter().find(|skip| self.applies(*skip))
    }

    fn applies(&self, skip: Skip) -> bool {
        let mut running = self.nodes.iter().filter(|node| node.runs());
        match skip {
            Skip::SplitBrain => self.has_split_brain(),
            Skip::NoDevice => {
                running.any(|node| node.votequorum.conf().device.is_none() || node.has_old_quorum())
            }
            Skip::LastingFault => self.plan.has_lasting_fault(),
            Skip::CServer => running.any(|node| {
                let mut servers = node.list.iter().map(|&name| node.arbiter(name));
                servers.any(|server| self.plan.c_servers.contains(&server))
            }),
            Skip::UnfinishedChange => {
                let may_lack_consent = self.plan.spare_servers > 0 && self.nodes.iter().any(is_off);
                may_lack_consent
                    || self.is_joining_apart()
                    || self.has_absent_node_at_new_server()
                    || running.any(|node| node.list != self.nodes[0].list)
            }
            Skip::LostServers => running.any(|node| {
                let names = node.list.iter();
                let running = names.filter(|&&name| self.arbiters[node.arbiter(name)].runs());
                running.count() * 2 <= node.list.len()
            }),
            Skip::AbsentCNode => {
                self.plan.algorithm == Algorithm::TwoNodeLms
                    && self.nodes[..self.plan.c_nodes].iter().any(is_off)
            }
            Skip::StalledCNode => running.any(|node| self.has_stalled_c_link(node)),
            Skip::TlsDiffers => self.keeps_node_out(),
            Skip::NotRecognised => self.has_waiting_node(),
            Skip::NameTaken => self.is_name_taken(),
            Skip::MixedClusters => self.has_mixed_clusters,
        }
    }

    fn has_stalled_c_link(&self, node: &Node) -> bool {
        let connections = node.device.connections.iter();
        let mut links = connections.filter_map(|connection| self.links.get(&connection.link?));
        let is_c_daemon = node.device_runs() && node.device.ours().is_none();
        is_c_daemon && (self.heard_servers(node) == 0 || links.any(|link| self.is_stalled(link)))
    }

    fn is_stalled(&self, link: &Link) -> bool {
        let mut waiting = link.up.queue.iter().chain(&link.down.queue);
        link.is_silent()
            || waiting.any(|(arrival, _)| *arrival > self.now + self.longest_round_trip())
    }
}

fn is_off(node: &Node) -> bool {
    node.is_installed && !node.runs()
}
