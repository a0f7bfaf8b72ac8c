//! Simulated corosync. Reads cluster events from stdin and prints the votes of the device.

mod cluster;
mod order;

pub use order::ClusterEvent;

use crate::report::{Report, ReportKind};
use cluster::{Cluster, Outcome};
use libqdevice::base::NodeId;
use libqdevice::client::{CmapSnapshot, CmapValue};
use libqdevice::vote::{NodeVotes, VoteFacts};
use qdevice_corosync::{
    Corosync, CsError, Devices, Event, FollowFault, LeaveFault, MasterWins, Poll, RegisterFault,
    Registration, Service,
};
use rustix::time::{ClockId, clock_gettime};
use std::collections::{BTreeMap, VecDeque};
use std::io::Write;
use tokio::sync::mpsc::UnboundedReceiver;

/// Simulated corosync.
#[derive(Debug)]
pub struct FakeCorosync {
    keys: BTreeMap<String, CmapValue>,
    cluster: Cluster,
    cluster_events: UnboundedReceiver<ClusterEvent>,
    events: VecDeque<Event>,
    frozen: bool,
    /// Result of the last repeated poll. `None` if corosync was frozen and will never reply.
    again: Option<Result<(), CsError>>,
    /// Line attached to the device. `None` before the device has set or removed one.
    text: Option<String>,
}

impl FakeCorosync {
    /// Creates a simulated corosync that has not formed a ring yet.
    ///
    /// Closing `cluster_events` breaks the daemon's connection to corosync.
    #[must_use]
    pub fn new(
        keys: BTreeMap<String, CmapValue>,
        id: u32,
        nodes: &[u32],
        cluster_events: UnboundedReceiver<ClusterEvent>,
    ) -> Self {
        let mut this = Self {
            keys,
            cluster: Cluster::new(id, nodes),
            cluster_events,
            events: VecDeque::new(),
            frozen: false,
            again: Some(Ok(())),
            text: None,
        };
        this.set_nodes(nodes);
        this
    }

    fn set_nodes(&mut self, nodes: &[u32]) {
        self.keys.retain(|key, _| !key.starts_with("nodelist."));
        for (index, node) in nodes.iter().enumerate() {
            let key = |name| format!("nodelist.node.{index}.{name}");
            self.keys
                .insert(key("name"), CmapValue::from(format!("node{node}").as_str()));
            self.keys.insert(key("nodeid"), CmapValue::U32(*node));
        }
    }

    fn handle_event(&mut self, cluster_event: ClusterEvent) {
        match cluster_event {
            ClusterEvent::Ring { ring, members } => {
                let outcome = self.cluster.form(ring, &members);
                self.take(outcome);
            }
            ClusterEvent::Nodes(nodes) => {
                self.set_nodes(&nodes);
                self.events.push_back(Event::Config(self.configuration()));
                let outcome = self.cluster.reload(&nodes);
                self.take(outcome);
            }
            ClusterEvent::Set { key, value } => {
                self.keys.insert(key, CmapValue::from(value.as_str()));
                self.events.push_back(Event::Config(self.configuration()));
            }
            ClusterEvent::LoseToken => self.cluster.lose_token(),
            ClusterEvent::Lose(service) => self.events.push_back(Event::Lost(service)),
            ClusterEvent::Freeze => {
                self.frozen = true;
                report(ReportKind::Frozen);
            }
        }
    }

    fn take(&mut self, outcome: Outcome) {
        self.events.extend(outcome.events);
        for line in outcome.reports {
            report(line);
        }
    }

    fn configuration(&self) -> CmapSnapshot {
        self.keys.clone().into_iter().collect()
    }
}

impl Corosync for FakeCorosync {
    async fn snapshot(&mut self) -> Result<CmapSnapshot, CsError> {
        Ok(self.configuration())
    }

    async fn follow_config(&mut self) -> Result<(), FollowFault> {
        Ok(())
    }

    async fn register(&mut self, _: &str) -> Result<Registration, RegisterFault> {
        report(ReportKind::Registered);
        Ok(Registration {
            expected_votes: self.cluster.expected_votes(),
            has_vote: false,
        })
    }

    /// The fake never has the vote of an earlier process.
    async fn end_old_vote(&mut self) -> Result<(), RegisterFault> {
        Ok(())
    }

    async fn set_master_wins(&mut self, _: MasterWins) -> Result<(), CsError> {
        Ok(())
    }

    async fn vote_facts(&mut self, nodes: Vec<NodeId>) -> VoteFacts {
        let one_each = NodeVotes {
            node_votes: 1,
            qdevice_votes: 1,
        };
        nodes.into_iter().map(|node| (node, Ok(one_each))).collect()
    }

    /// Each fake stands alone.
    async fn devices(&mut self, _: Vec<NodeId>) -> Result<Devices, CsError> {
        Ok(Devices::default())
    }

    async fn cast(&mut self, poll: Poll) -> Result<(), CsError> {
        if self.frozen {
            // Reported because a reply is now outstanding.
            report(ReportKind::Frozen);
            return std::future::pending().await;
        }
        let (result, outcome) = self.cluster.poll(poll);
        self.take(outcome);
        result
    }

    fn cast_again(&mut self, poll: Poll) {
        if self.frozen {
            self.again = None;
            // Reported because a reply is now outstanding.
            return report(ReportKind::Frozen);
        }
        let (result, outcome) = self.cluster.poll(poll);
        self.take(outcome);
        self.again = Some(result);
    }

    async fn settle(&mut self) -> Result<(), CsError> {
        match self.again.replace(Ok(())) {
            Some(result) => result,
            None => std::future::pending().await,
        }
    }

    /// The fake never waits for all nodes.
    fn cancel_wait_for_all(&mut self) {}

    fn set_text(&mut self, text: String) {
        if self.text.as_ref() != Some(&text) {
            report(if text.is_empty() {
                ReportKind::TextRemoved
            } else {
                ReportKind::TextAttached
            });
            self.text = Some(text);
        }
    }

    /// Each fake stands alone, as if libcpg were missing.
    fn join_group(&mut self) {
        self.events.push_front(Event::NoGroup);
    }

    fn announce(&mut self, _: Vec<u8>) {}

    async fn next_event(&mut self) -> Event {
        loop {
            if let Some(event) = self.events.pop_front() {
                return event;
            }
            match self.cluster_events.recv().await {
                Some(cluster_event) => self.handle_event(cluster_event),
                None => return Event::Lost(Service::Votequorum),
            }
        }
    }

    async fn leave(&mut self) -> Vec<LeaveFault> {
        if self.frozen {
            return std::future::pending().await;
        }
        report(ReportKind::Unregistered);
        Vec::new()
    }
}

fn report(kind: ReportKind) {
    let now = clock_gettime(ClockId::Monotonic);
    let micros = now.tv_sec.unsigned_abs() * 1_000_000 + now.tv_nsec.unsigned_abs() / 1_000;
    let line = format!("{}\n", Report { micros, kind });
    // Fails when the test has closed the pipe. It closes stdin too, which ends the node.
    let _ = std::io::stdout().lock().write_all(line.as_bytes());
}
