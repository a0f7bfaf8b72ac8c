//! Lets our programs behave like the C programs where that matters for the vote.

use crate::device::TIMEOUT;
use crate::world::{Event, World};
use libqdevice::base::{Handover, Millis};
use libqdevice::client::ClientConfig;
use libqdevice::server::ServerConfig;
use libqdevice::wire::{Init, MsgType, OptType};

/// Heartbeat interval with which our qdevice imitates a C qdevice. It results in a lease of 16 s:
/// the time for which a C qdevice keeps its vote without a server.
const C_LEASE: Millis = Millis(11_428);

/// Changes the INIT message of our qdevice into that of a C qdevice.
///
/// The server then offers no lease, so the node withdraws its vote when it loses the connection.
pub(crate) fn imitate_c(init: &mut Init) {
    init.heartbeat = Some(Millis(8_000));
    if let Some(options) = &mut init.supported_options {
        let ours = [OptType::Lease.number(), OptType::ServerId.number()];
        options.retain(|option| !ours.contains(option));
    }
}

/// Changes the INIT message of our qdevice into what a C server makes of it.
pub(crate) fn imitate_c_server(init: &mut Init) {
    if let Some(messages) = &mut init.supported_messages {
        messages.retain(|message| *message != MsgType::Relay.number());
    }
}

/// Sets how long the qdevice keeps its vote without a server.
pub(crate) const fn set_c_timing(config: &mut ClientConfig) {
    (config.heartbeat, config.short_heartbeat) = (C_LEASE, None);
}

/// Lets the server give votes away at once and offer no lease.
pub(crate) const fn set_c_handover(config: &mut ServerConfig) {
    (config.id, config.identity) = (None, None);
    config.settings.vote_handover = Handover::AtOnce;
}

/// Interval in which a C qdevice polls, in milliseconds. [C: qdevice-net-cast-vote-timer.c]
const C_POLL_INTERVAL: u64 = TIMEOUT / 2;

impl World {
    /// Schedules the next poll of a C qdevice.
    pub(crate) fn schedule_c_poll(&mut self, node: usize) {
        if node < self.plan.c_nodes {
            let incarnation = self.nodes[node].device.incarnation;
            self.schedule_in(C_POLL_INTERVAL, Event::CPoll(node, incarnation));
        }
    }

    /// Repeats the vote of a C qdevice. Ours stops in time before the lease ends, but a C qdevice polls until it withdraws
    /// the vote. So votequorum keeps the vote of a killed one for longer. The next process does not repeat it before the
    /// server has decided again.
    pub(crate) fn poll_like_c(&mut self, node: usize, incarnation: u64) {
        let node_state = &mut self.nodes[node];
        if node_state.device.incarnation != incarnation || node_state.device.client.is_none() {
            return;
        }
        let device = &node_state.device;
        let polls = node_state.device_runs() && node_state.busy == 0 && device.has_cast;
        if polls && node_state.casts() && !node_state.votequorum.is_syncing() {
            node_state.votequorum.move_timer(|_| TIMEOUT);
            self.start_device_timer(node);
        }
        self.schedule_c_poll(node);
    }
}
