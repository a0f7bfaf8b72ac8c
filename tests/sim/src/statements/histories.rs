//! Keeps the history of each daemon, as its file would.

use super::claim::Speaker;
use super::tap::News;
use crate::world::World;
use libqdevice::base::{NodeId, NodeNames, Time};
use libqdevice::client::Corosync;
use qdevice_health::events::{
    DeviceEventBuilder, Event, EventKind, HistoryFilter, Restart, server_events,
};
use qdevice_health::incidents::Entry;
use serde_json::Value;
use std::collections::BTreeMap;

/// Changes a line before it is stored, to plant a fault.
pub(super) type Tampering = fn(&mut Value);

#[derive(Debug)]
pub(super) struct Histories {
    files: BTreeMap<Speaker, File>,
    builders: BTreeMap<usize, DeviceEventBuilder>,
    pub(super) tampering: Tampering,
}

#[derive(Debug, Default)]
struct File {
    entries: Vec<Entry>,
    filter: HistoryFilter,
    /// The times at which the processes have started.
    starts: Vec<u64>,
    is_stopped: bool,
    /// Whether the host has been down since the last start.
    has_rebooted: bool,
}

impl Histories {
    pub(super) fn new() -> Self {
        Self {
            files: BTreeMap::new(),
            builders: BTreeMap::new(),
            tampering: |_| {},
        }
    }

    pub(super) fn speakers(&self) -> impl Iterator<Item = Speaker> {
        self.files.keys().copied()
    }

    pub(super) fn entries(&self, speaker: Speaker) -> &[Entry] {
        self.files.get(&speaker).map_or(&[], |file| &file.entries)
    }

    pub(super) fn starts(&self, speaker: Speaker) -> &[u64] {
        self.files.get(&speaker).map_or(&[], |file| &file.starts)
    }

    /// Records the reboots of all hosts, and the starts and stops of the arbiters.
    pub(super) fn follow_hosts(&mut self, world: &World) {
        for (index, node) in world.nodes.iter().enumerate() {
            self.file(Speaker::Node(index)).has_rebooted |= !node.powered;
        }
        for (index, arbiter) in world.arbiters.iter().enumerate() {
            let speaker = Speaker::Arbiter(index);
            self.file(speaker).has_rebooted |= arbiter.powered_off > 0;
            if arbiter.server.is_none() {
                if arbiter.memory.is_some() {
                    self.stop(world.now, speaker);
                }
            } else if self.starts(speaker).last() != Some(&arbiter.started_at) {
                self.start(arbiter.started_at, speaker);
            }
        }
    }

    pub(super) fn hear(&mut self, world: &World, news: &News) {
        let now = world.now;
        let mut events = Vec::new();
        let speaker = match news {
            News::Started(node) => {
                let id = NodeId(world.nodes[*node].id);
                let builder = DeviceEventBuilder::new("sim".into(), id, &NodeNames::default());
                self.builders.insert(*node, builder);
                return self.start(world.nodes[*node].device.started_at, Speaker::Node(*node));
            }
            News::Stopping(node) => return self.stop(now, Speaker::Node(*node)),
            News::OfArbiter(arbiter, notice) => {
                events = server_events(notice);
                Speaker::Arbiter(*arbiter)
            }
            News::OfCorosync(node, event) => {
                match (self.builders.get_mut(node), event) {
                    (Some(builder), Corosync::Membership { ring, nodes }) => {
                        builder.membership(*ring, nodes, &mut events);
                    }
                    (Some(builder), Corosync::Quorum { quorate, .. }) => {
                        builder.quorum(*quorate, &mut events);
                    }
                    _ => {}
                }
                Speaker::Node(*node)
            }
            News::OfNode(node, _, notice) => {
                let client = world.nodes[*node].device.ours();
                if let Some((builder, client)) = self.builders.get_mut(node).zip(client) {
                    if builder.is_changed_by(notice, &client.view()) {
                        builder.note(notice, &mut events);
                    }
                }
                Speaker::Node(*node)
            }
            News::Activity(_) | News::Group(..) => return,
        };
        for event in &events {
            self.record(now, speaker, event);
        }
    }

    pub(super) fn record(&mut self, now: u64, speaker: Speaker, event: &Event) {
        let tampering = self.tampering;
        let file = self.file(speaker);
        if file.is_stopped || !file.filter.passes(Time::from_millis(now), event) {
            return;
        }
        let mut line = serde_json::to_value(event).expect("an event is plain data");
        line["at_ms"] = now.into();
        tampering(&mut line);
        let entry = serde_json::from_value(line).expect("a history can read its events");
        file.entries.push(entry);
    }

    fn start(&mut self, now: u64, speaker: Speaker) {
        let file = self.file(speaker);
        let is_unplanned = !file.is_stopped && !file.starts.is_empty();
        let restart = if file.has_rebooted {
            Restart::Host
        } else {
            Restart::Daemon
        };
        (file.is_stopped, file.has_rebooted) = (false, false);
        file.starts.push(now);
        self.record(
            now,
            speaker,
            &EventKind::DaemonStarted { version: "" }.into(),
        );
        if is_unplanned {
            let event = Event {
                reason: Some(restart.word()),
                ..EventKind::UnplannedRestart.into()
            };
            self.record(now, speaker, &event);
        }
    }

    fn stop(&mut self, now: u64, speaker: Speaker) {
        self.record(now, speaker, &EventKind::DaemonStopped.into());
        self.file(speaker).is_stopped = true;
    }

    fn file(&mut self, speaker: Speaker) -> &mut File {
        self.files.entry(speaker).or_default()
    }
}
