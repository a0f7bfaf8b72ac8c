//! One real [`Node`] with its disk, its clock and its connections to the arbiters.

use super::NODES;
use super::arbiter::{self, Set};
use libqdevice::base::{Algorithm, Millis, NodeId, NodeList, Quorate, RingId, Time};
use libqdevice::client::{
    Action, ClientConfig, Corosync, Event, Link, LinkFault, Node, PROCESS_GROUP, StoredAgreement,
};
use libqdevice::wire::{Announcement, Message};
use sim::{Plan, client_config, driver, started};
use std::collections::VecDeque;

const RING: RingId = RingId::new(1, 4);

/// Long enough for a takeover to become due, and for a failed write to be retried.
const WAIT: Millis = Millis(15_000);

/// State of the network between the nodes and the arbiters.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub(super) struct Network {
    /// The node that a split has separated from the other two.
    pub(super) isolated: Option<u8>,
    pub(super) lost_arbiters: Set,
}

impl Network {
    pub(super) fn are_together(self, first: u8, second: u8) -> bool {
        (self.isolated == Some(first)) == (self.isolated == Some(second))
    }
}

#[derive(Debug, Clone, Hash)]
pub(super) struct Daemon {
    index: u8,
    node: Node,
    now: Time,
    network: Network,
    /// Number of earlier processes on this node.
    restarts: u64,
    /// The arbiters in corosync.conf.
    pub(super) list: &'static str,
    pub(super) connected: Set,
    pub(super) disk: StoredAgreement,
    /// A write that has begun. It may or may not survive a crash.
    pub(super) writing: Option<StoredAgreement>,
    /// The latest announcement that the node has sent.
    pub(super) announcement: Vec<u8>,
    /// Highest number of takeovers that this process has loaded, stored or heard of.
    pub(super) take_overs: u64,
    /// Whether a takeover or the retry of a write waits for its timer.
    pub(super) is_waiting: bool,
}

impl Daemon {
    /// Starts a daemon, and connects it to the arbiters that are running.
    pub(super) fn start(
        index: u8,
        list: &'static str,
        disk: StoredAgreement,
        network: Network,
        restarts: u64,
    ) -> Self {
        // With `lms`, both sides of a split of three nodes can use the vote.
        let plan = Plan::quiet(0, Algorithm::Lms, NODES.into());
        let config = ClientConfig {
            host: list.to_owned(),
            has_several_servers: list.contains(','),
            ..client_config(&plan, index.into())
        };
        let votequorum = started(id(index).0, &plan.file(), RingId::new(id(index).0, 1));
        let node = Node::new(config, driver::start_facts(&votequorum), |_| None, 7)
            .expect("lms supports three nodes")
            .agreeing(disk.clone(), restarts * 1_000);
        let mut daemon = Self {
            index,
            node,
            now: Time::from_millis(1_000),
            network,
            restarts,
            list,
            connected: 0,
            take_overs: disk.agreement.take_overs,
            disk,
            writing: None,
            announcement: Vec::new(),
            is_waiting: false,
        };
        let nodes = NodeList::of_ids((0..NODES).map(|node| id(node).0));
        daemon.handle(Event::Corosync(Corosync::Membership {
            ring: RING,
            nodes: nodes.clone(),
        }));
        daemon.handle(Event::Corosync(Corosync::Quorum {
            quorate: Quorate::Yes,
            nodes,
        }));
        daemon.regroup();
        daemon
    }

    /// Kills the daemon, and starts it with these arbiters in corosync.conf.
    pub(super) fn restart(&mut self, list: &'static str) {
        let disk = self.disk.clone();
        *self = Self::start(self.index, list, disk, self.network, self.restarts + 1);
    }

    /// Completes the write on the disk, without telling the node.
    pub(super) fn write(&mut self) {
        self.disk = self.writing.take().expect("a write has begun");
        self.take_overs = self.take_overs.max(self.disk.agreement.take_overs);
    }

    pub(super) fn store(&mut self) {
        self.write();
        self.handle(Event::AgreementStored(true));
    }

    pub(super) fn fail_write(&mut self) {
        self.writing = None;
        self.is_waiting = true;
        self.handle(Event::AgreementStored(false));
    }

    pub(super) fn order_take_over(&mut self) {
        self.is_waiting = true;
        self.handle(Event::TakeOver);
    }

    pub(super) fn wait(&mut self) {
        self.is_waiting = false;
        let end = self.now.after(WAIT);
        while let Some(due) = self.node.next_deadline().filter(|due| *due <= end) {
            self.now = self.now.max(due);
            self.perform(Vec::new());
        }
        self.now = end;
    }

    pub(super) fn hear(&mut self, sender: u8, text: Vec<u8>) {
        let announcement = Announcement::from_text(&text).expect("a node has sent it");
        self.take_overs = self.take_overs.max(announcement.agreement.take_overs);
        let node = id(sender);
        self.handle(Event::Corosync(Corosync::Announced { node, text }));
    }

    pub(super) fn set_network(&mut self, network: Network) {
        let has_new_members = network.isolated != self.network.isolated;
        self.network = network;
        for link in 0..self.node.hosts().count() {
            let arbiter = self.arbiter_of(link);
            if arbiter & self.connected & network.lost_arbiters != 0 {
                self.connected &= !arbiter;
                self.handle_link(link, Link::Down(LinkFault::Closed));
            }
        }
        if has_new_members {
            self.regroup();
        }
    }

    /// Reports a change of the process group.
    pub(super) fn regroup(&mut self) {
        let members = (0..NODES)
            .filter(|other| self.network.are_together(self.index, *other))
            .map(id)
            .collect();
        self.handle(Event::Corosync(Corosync::Group(members)));
    }

    /// Returns every set of arbiters whose grants the node would accept as enough for the vote.
    pub(super) fn majorities(&self) -> Vec<Set> {
        let view = self.node.view();
        (0..=arbiter::ALL)
            .filter(|set| view.suffice(|link| set & self.arbiter_of(link) != 0))
            .collect()
    }

    /// Whether the agreement on the disk has exactly these arbiters, in the order of its sets.
    pub(super) fn has_stored(&self, list: &str) -> bool {
        let agreement = &self.disk.agreement;
        agreement.former.is_empty() && agreement.hosts().eq(list.split(','))
    }

    pub(super) fn is_casting(&self) -> bool {
        self.node.view().is_cast()
    }

    fn arbiter_of(&self, link: usize) -> Set {
        arbiter::set(self.node.hosts().nth(link).expect("the link exists"))
    }

    fn handle(&mut self, event: Event) {
        let mut actions = Vec::new();
        self.node.handle(self.now, event, &mut actions);
        self.perform(actions);
    }

    fn handle_link(&mut self, link: usize, event: Link) {
        let mut actions = Vec::new();
        self.node.handle_link(self.now, link, event, &mut actions);
        self.perform(actions);
    }

    /// Performs actions, then handles the replies of the arbiters and the expired timers until none
    /// is left.
    fn perform(&mut self, mut actions: Vec<(usize, Action)>) {
        let mut replies = VecDeque::new();
        loop {
            for (link, action) in actions.drain(..) {
                self.perform_one(link, action, &mut replies);
            }
            if let Some((link, event)) = replies.pop_front() {
                self.node.handle_link(self.now, link, event, &mut actions);
            } else if self.node.next_deadline().is_some_and(|due| due <= self.now) {
                self.node.handle_timeout(self.now, &mut actions);
            } else {
                return;
            }
        }
    }

    fn perform_one(&mut self, link: usize, action: Action, replies: &mut VecDeque<(usize, Link)>) {
        match action {
            Action::StoreAgreement(state) => self.writing = Some(state),
            Action::Confirm(Message::Relay(relay)) if link == PROCESS_GROUP => {
                self.announcement = relay.text.expect("an announcement has a text");
            }
            Action::Connect => {
                if self.arbiter_of(link) & self.network.lost_arbiters == 0 {
                    self.connected |= self.arbiter_of(link);
                    replies.push_back((link, Link::Up));
                }
            }
            Action::Disconnect => {
                self.connected &= !self.arbiter_of(link);
                replies.retain(|(other, _)| *other != link);
            }
            Action::Send(request) | Action::Confirm(request) => {
                for reply in arbiter::replies(self.arbiter_of(link).into(), RING, request) {
                    replies.push_back((link, Link::Received(Ok(reply))));
                }
            }
            Action::Exit { .. }
            | Action::StartTls
            | Action::RunHeuristics { .. }
            | Action::ReadDevices
            | Action::LeaveVote(_)
            | Action::ForgetServers
            | Action::EndJoining => panic!("the model does not support {action:?}"),
            Action::Cast { .. }
            | Action::CancelWaitForAll
            | Action::SendGoodbye(_)
            | Action::SendLast(_)
            | Action::Limit { .. }
            | Action::RememberServer(_)
            | Action::RememberTls
            | Action::Ready
            | Action::Tell(_) => {}
        }
    }
}

fn id(index: u8) -> NodeId {
    NodeId(u32::from(index) + 1)
}
