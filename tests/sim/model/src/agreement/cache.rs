//! Cache of the states of single daemons, and of the transitions between them.
//!
//! The states of a cluster are combinations of far fewer states of its daemons. A daemon is
//! deterministic, so the real code needs to run only once for each of its states and inputs.

use super::arbiter::Set;
use super::daemon::{Daemon, Network};
use crate::checker::fingerprint;
use std::collections::BTreeMap;
use std::ops::Index;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(super) struct DaemonId(usize);

/// An announcement, identified by the first cached daemon that has sent it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) struct TextId(usize);

/// A call of a method of [`Daemon`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Input {
    Hear { sender: u8, text: TextId },
    Store,
    Write,
    FailWrite,
    Restart(&'static str),
    Regroup,
    SetNetwork(Network),
    OrderTakeOver,
    Wait,
}

pub(super) struct Entry {
    pub(super) daemon: Box<Daemon>,
    pub(super) majorities: Vec<Set>,
    pub(super) announcement: TextId,
    successors: BTreeMap<Input, DaemonId>,
}

#[derive(Default)]
pub(super) struct Cache {
    entries: Vec<Entry>,
    by_fingerprint: BTreeMap<u128, DaemonId>,
    texts: BTreeMap<Vec<u8>, TextId>,
}

impl Index<DaemonId> for Cache {
    type Output = Entry;

    fn index(&self, id: DaemonId) -> &Entry {
        &self.entries[id.0]
    }
}

impl Cache {
    pub(super) fn daemons(&self) -> impl Iterator<Item = &Daemon> {
        self.entries.iter().map(|entry| &*entry.daemon)
    }

    pub(super) fn insert(&mut self, daemon: Box<Daemon>) -> DaemonId {
        let new = DaemonId(self.entries.len());
        let id = *self
            .by_fingerprint
            .entry(fingerprint(&daemon))
            .or_insert(new);
        if id == new {
            let text = daemon.announcement.clone();
            self.entries.push(Entry {
                majorities: daemon.majorities(),
                announcement: *self.texts.entry(text).or_insert(TextId(id.0)),
                successors: BTreeMap::new(),
                daemon,
            });
        }
        id
    }

    /// Returns the state of a daemon after an input.
    pub(super) fn after(&mut self, id: DaemonId, input: Input) -> DaemonId {
        if let Some(known) = self[id].successors.get(&input) {
            return *known;
        }
        let mut daemon = self[id].daemon.clone();
        match input {
            Input::Hear { sender, text } => {
                let text = self.entries[text.0].daemon.announcement.clone();
                daemon.hear(sender, text);
            }
            Input::Store => daemon.store(),
            Input::Write => daemon.write(),
            Input::FailWrite => daemon.fail_write(),
            Input::Restart(list) => daemon.restart(list),
            Input::Regroup => daemon.regroup(),
            Input::SetNetwork(network) => daemon.set_network(network),
            Input::OrderTakeOver => daemon.order_take_over(),
            Input::Wait => daemon.wait(),
        }
        let next = self.insert(daemon);
        self.entries[id.0].successors.insert(input, next);
        next
    }
}
