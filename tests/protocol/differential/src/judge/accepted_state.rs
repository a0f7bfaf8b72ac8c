use crate::trace::numbers::{list, msg, opt};
use crate::trace::{Frame, Slot};
use std::collections::{BTreeMap, BTreeSet};

/// Expected state of the servers, derived from the requests that they have accepted.
#[derive(Debug, Clone, Default)]
pub struct AcceptedState {
    connections: BTreeMap<Slot, ConnectionState>,
}

/// State of a connection.
#[derive(Debug, Clone, Default)]
pub struct ConnectionState {
    /// Cluster name from PREINIT.
    pub name: Option<Vec<u8>>,
    /// Ring id that the client sent last, even if the server rejected it.
    pub sent_ring: Option<Vec<u8>>,
    /// Node of this connection. `None` before INIT.
    pub member: Option<Member>,
}

/// Connected node of a cluster.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Member {
    /// Cluster name.
    pub cluster: Vec<u8>,
    /// Node id.
    pub node: u32,
    /// Algorithm number.
    pub algorithm: u32,
    /// Tie-breaker.
    pub tie: Tie,
    /// Heartbeat interval in milliseconds.
    pub heartbeat: u32,
    /// INIT message that the node sent.
    pub admission: Frame,
    /// Whether keep-active-partition is on.
    pub kap: bool,
    /// Whether keep-active-partition is unchanged since INIT.
    pub kap_default: bool,
    /// Configured nodes, as reported by the node.
    pub config: Vec<u32>,
    /// Encoded `config_version` of this list, if the node has reported one.
    pub config_version: Option<Vec<u8>>,
    /// Encoded ring id: four bytes node id, eight bytes sequence number.
    pub ring: Vec<u8>,
    /// Members of the ring, as reported by the node.
    pub membership: Vec<u32>,
    /// Last heuristics result: 1 pass, -1 fail, 0 none.
    pub heuristics: i32,
    /// Whether the node has last reported that it is quorate.
    pub is_quorate: bool,
}

/// Tie-breaker between equal partitions.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Tie {
    /// Lowest node id.
    Lowest,
    /// Highest node id.
    Highest,
    /// This node id.
    Node(u32),
}

/// Event that may start a decision.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Trigger {
    /// List of configured nodes.
    Config {
        /// Whether the list has the type "initial".
        initial: bool,
    },
    /// Membership list.
    Membership,
    /// Votequorum node list.
    Quorum,
    /// Changed heuristics result.
    Heuristics,
    /// Request for the vote.
    Question,
    /// The node disconnected.
    Left,
}

/// Event in a cluster.
#[derive(Debug, Clone)]
pub struct ClusterEvent {
    /// Cluster name.
    pub cluster: Vec<u8>,
    /// Node that caused the event.
    pub node: u32,
    /// Kind of event.
    pub trigger: Trigger,
    /// State of the node before the event.
    pub before: Box<Member>,
}

impl AcceptedState {
    /// Adds a connection.
    pub fn connect(&mut self, slot: &Slot) {
        self.connections
            .insert(slot.clone(), ConnectionState::default());
    }

    /// Removes a connection. Returns the event for its cluster, or `None` if the client had not
    /// completed INIT.
    pub fn end(&mut self, slot: &Slot) -> Option<ClusterEvent> {
        let member = self.connections.remove(slot)?.member?;
        Some(ClusterEvent {
            cluster: member.cluster.clone(),
            node: member.node,
            trigger: Trigger::Left,
            before: Box::new(member),
        })
    }

    /// Returns the state of a connection.
    #[must_use]
    pub fn connection(&self, slot: &Slot) -> Option<&ConnectionState> {
        self.connections.get(slot)
    }

    /// Returns the node of a connection.
    #[must_use]
    pub fn member(&self, slot: &Slot) -> Option<&Member> {
        self.connections.get(slot)?.member.as_ref()
    }

    /// Whether the servers accepted the ring id that the node sent last.
    #[must_use]
    pub fn is_up_to_date(&self, slot: &Slot, member: &Member) -> bool {
        let sent = self
            .connection(slot)
            .and_then(|connection| connection.sent_ring.as_ref());
        sent.is_none_or(|sent| *sent == member.ring)
    }

    /// Returns the nodes of a cluster with their connections, ordered by node id.
    #[must_use]
    pub fn members(&self, cluster: &[u8]) -> Vec<(&Slot, &Member)> {
        let mut members: Vec<_> = self
            .connections
            .iter()
            .filter_map(|(slot, connection)| Some((slot, connection.member.as_ref()?)))
            .filter(|(_, member)| member.cluster == cluster)
            .collect();
        members.sort_by_key(|(_, member)| member.node);
        members
    }

    /// Returns the algorithm number of a cluster. `None` without connected nodes.
    #[must_use]
    pub fn algorithm(&self, cluster: &[u8]) -> Option<u32> {
        let (_, member) = *self.members(cluster).first()?;
        Some(member.algorithm)
    }

    /// Returns the clusters with connected nodes.
    #[must_use]
    pub fn clusters(&self) -> BTreeSet<Vec<u8>> {
        self.connections
            .values()
            .filter_map(|connection| connection.member.as_ref())
            .map(|member| member.cluster.clone())
            .collect()
    }

    /// Records the ring id that a client is about to send in an INIT or a membership list.
    pub fn send(&mut self, slot: &Slot, frame: &Frame) {
        let Some(connection) = self.connections.get_mut(slot) else {
            return;
        };
        let membership = frame.kind == msg::NODE_LIST
            && frame.value(opt::LIST_KIND) == Some(&list::MEMBERSHIP.to_be_bytes()[3..]);
        match frame.value(opt::RING_ID) {
            Some(ring) if frame.kind == msg::INIT || membership => {
                connection.sent_ring = Some(ring.into());
            }
            _ => {}
        }
    }

    /// Updates the state after the reply to a message. Returns the event that the message caused in
    /// its cluster.
    pub fn answered(
        &mut self,
        slot: &Slot,
        frame: &Frame,
        answer: &Frame,
        kap: bool,
    ) -> Option<ClusterEvent> {
        let connection = self.connections.get_mut(slot)?;
        match (frame.kind, answer.kind) {
            (msg::PREINIT, msg::PREINIT_REPLY) => {
                connection.name = frame.value(opt::CLUSTER_NAME).map(Into::into);
                None
            }
            (msg::INIT, msg::INIT_REPLY) if answer.number(opt::ERROR_CODE) == Some(0) => {
                connection.member = Member::admitted(connection.name.clone()?, frame, kap);
                None
            }
            (msg::SET_OPTION, msg::SET_OPTION_REPLY) => {
                connection.member.as_mut()?.change_options(frame);
                None
            }
            (msg::NODE_LIST, msg::NODE_LIST_REPLY)
            | (msg::ASK_FOR_VOTE, msg::ASK_FOR_VOTE_REPLY)
            | (msg::HEURISTICS_CHANGE, msg::HEURISTICS_CHANGE_REPLY) => {
                connection.member.as_mut()?.report(frame)
            }
            _ => None,
        }
    }
}

impl Member {
    fn admitted(cluster: Vec<u8>, frame: &Frame, kap: bool) -> Option<Self> {
        Some(Self {
            cluster,
            node: frame.number(opt::NODE_ID)?,
            algorithm: frame.number(opt::ALGORITHM)?,
            tie: Tie::read(frame.value(opt::TIE_BREAKER)?)?,
            heartbeat: frame.number(opt::HEARTBEAT)?,
            admission: frame.clone(),
            kap,
            kap_default: true,
            config: Vec::new(),
            config_version: None,
            ring: frame.value(opt::RING_ID)?.into(),
            membership: Vec::new(),
            heuristics: 0,
            is_quorate: false,
        })
    }

    /// Returns the sequence number of the node's ring id.
    #[must_use]
    pub fn ring_seq(&self) -> u64 {
        let tail = self.ring.get(4..).unwrap_or_default();
        tail.iter()
            .fold(0, |sum, &byte| (sum << 8) | u64::from(byte))
    }

    fn change_options(&mut self, frame: &Frame) {
        if let Some(heartbeat) = frame.number(opt::HEARTBEAT) {
            self.heartbeat = heartbeat;
        }
        if let Some(kap) = frame.number(opt::KEEP_ACTIVE_PARTITION) {
            self.kap = kap == 1;
            self.kap_default = false;
        }
    }

    /// Stores the content of a report.
    fn report(&mut self, frame: &Frame) -> Option<ClusterEvent> {
        let before = Box::new(self.clone());
        let ids = || {
            frame
                .values(opt::NODE_INFO)
                .filter_map(node_id)
                .collect::<Vec<u32>>()
        };
        if let (msg::NODE_LIST, Some(list::MEMBERSHIP | list::QUORUM), Some(quorate)) = (
            frame.kind,
            frame.number(opt::LIST_KIND),
            frame.number(opt::QUORATE),
        ) {
            self.is_quorate = quorate == 1;
        }
        let trigger = match (frame.kind, frame.number(opt::LIST_KIND)) {
            (msg::NODE_LIST, Some(kind @ (list::INITIAL_CONFIG | list::CHANGED_CONFIG))) => {
                self.config = ids();
                self.config_version = frame.value(opt::CONFIG_VERSION).map(Into::into);
                Trigger::Config {
                    initial: kind == list::INITIAL_CONFIG,
                }
            }
            (msg::NODE_LIST, Some(list::MEMBERSHIP)) => {
                self.membership = ids();
                self.ring = frame.value(opt::RING_ID)?.into();
                self.heuristics = heuristics(frame);
                Trigger::Membership
            }
            (msg::NODE_LIST, _) => Trigger::Quorum,
            (msg::ASK_FOR_VOTE, _) => Trigger::Question,
            (msg::HEURISTICS_CHANGE, _) => {
                self.heuristics = heuristics(frame);
                Trigger::Heuristics
            }
            _ => return None,
        };
        Some(ClusterEvent {
            cluster: self.cluster.clone(),
            node: self.node,
            trigger,
            before,
        })
    }
}

impl Tie {
    fn read(bytes: &[u8]) -> Option<Self> {
        let (mode, node) = bytes.split_first()?;
        match mode {
            1 => Some(Self::Lowest),
            2 => Some(Self::Highest),
            3 => Some(Self::Node(u32::from_be_bytes(node.try_into().ok()?))),
            _ => None,
        }
    }
}

fn heuristics(frame: &Frame) -> i32 {
    match frame.number(opt::HEURISTICS) {
        Some(1) => 1,
        Some(2) => -1,
        _ => 0,
    }
}

/// Returns the node id of a node list entry. If there are several ids, the last one counts.
fn node_id(entry: &[u8]) -> Option<u32> {
    Frame::decode(0, entry).number(opt::NODE_ID)
}
