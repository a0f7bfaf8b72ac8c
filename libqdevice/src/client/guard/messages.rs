//! Builds the messages on which the server's guard relies.
//!
//! These messages tell the server which ring the node is in, whether it has kept a vote, and how long its lease is. The node's guard builds
//! them itself so that it always knows what the server has been told. The only exception is INIT, whose contents the handshake passes to
//! the guard in a [`Greeting`](super::Greeting).

use super::{Guard, Local, Permit};
use crate::base::{Heuristics, Millis, Time, vote_times};
use crate::client::event::Action;
use crate::wire::{Echo, LeaseUpdate, Message, NodeListKind, NodeListReport, Options};

/// The part of a membership report that the policy chooses.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Report {
    pub seq: u32,
    pub heuristics: Heuristics,
    /// Whether to report that the node still holds a grant for this ring, so that the server renews it.
    pub mentions_grant: bool,
}

impl Guard {
    /// Returns the message that lists the configured nodes. `last_server` says whether the last vote came from this server or another.
    pub fn report_nodes(
        &mut self,
        server: usize,
        seq: u32,
        is_first: bool,
        last_server: Option<LeaseUpdate>,
        local: &Local,
    ) -> Permit {
        self.grants[server].report_nodes();
        let kind = if is_first {
            NodeListKind::InitialConfig
        } else {
            NodeListKind::ChangedConfig
        };
        let list = NodeListReport {
            about: local.config.about.clone(),
            lease: last_server,
            ..NodeListReport::new(seq, kind, local.config.nodes.clone())
        };
        Permit::new(server, Action::Send(Message::NodeList(list)))
    }

    /// Returns the message that reports the current ring, or `None` if the list of configured nodes has not been sent yet.
    pub fn report_ring(
        &mut self,
        server: usize,
        report: Report,
        now: Time,
        local: &Local,
    ) -> Option<Permit> {
        self.expire(server, now, local);
        let membership = &local.membership;
        self.grants[server].report_ring(membership.ring())?;
        let nodes = membership.nodes.ids().collect();
        let mut list = NodeListReport {
            heuristics: report.heuristics,
            ..NodeListReport::membership(report.seq, membership.ring(), nodes)
        };
        if self.grants[server].has_leases() {
            // The option holds only one value. `CannotUse` takes priority, because there is no point in keeping an unusable vote.
            list.lease = if self.can_use_vote(local) && !local.lacks_servers {
                (report.mentions_grant && self.backs(server, local)).then_some(LeaseUpdate::Kept)
            } else {
                Some(LeaseUpdate::CannotUse)
            };
            // This report triggers the server's decision, which depends on whether the node is quorate.
            list.quorate = Some(membership.quorate);
            list.ring_time = Some(local.config.ring_time);
        }
        Some(Permit::new(server, Action::Send(Message::NodeList(list))))
    }

    /// Returns an echo request, whose reply renews the lease. `None` without a connection, and while a request is pending.
    pub fn request_echo(&mut self, server: usize, now: Time) -> Option<Permit> {
        let seq = self.grants[server]
            .connection_lease_mut()?
            .start_echo(now)?;
        let request = Message::EchoRequest(Echo::new(seq));
        Some(Permit::new(server, Action::Send(request)))
    }

    /// Returns the message that changes the heartbeat, and with it the length of the lease.
    ///
    /// Returns `None` if there is no connection, or if the server might not wait long enough with the new heartbeat because:
    ///
    /// - it is longer than the heartbeat that the server assumes after a crash,
    /// - it is shorter than the heartbeat of an earlier lease that has not expired, or
    /// - it is shorter than usual, yet its lease is still just long enough to allow a poll.
    pub fn change_heartbeat(
        &mut self,
        server: usize,
        heartbeat: Millis,
        seq: u32,
        now: Time,
        local: &Local,
    ) -> Option<Permit> {
        let earlier = self.grants[server].earlier_lease();
        let config = &local.config;
        let is_usable = heartbeat >= config.heartbeat
            || heartbeat == vote_times::usable_heartbeat(heartbeat, config.timeout);
        if !is_usable
            || heartbeat > vote_times::slow_heartbeat(config.heartbeat)
            || earlier.is_some_and(|lease| heartbeat < lease.terms().0)
        {
            return None;
        }
        self.grants[server]
            .connection_lease_mut()?
            .announce(heartbeat, seq, now);
        let change = Message::SetOption(Options {
            seq: Some(seq),
            heartbeat: Some(heartbeat),
            ..Options::default()
        });
        Some(Permit::new(server, Action::Send(change)))
    }

    /// Releases a grant and returns the goodbye message, which lets the server hand over the vote without waiting for the lease.
    ///
    /// The daemon must send the message after this event's poll, and only if the poll succeeds. The guard ignores any further ACK on the
    /// connection, because the server no longer honours its lease.
    ///
    /// Returns `None` if the message could also end a grant that is held on another link. The server then waits for the lease to expire.
    pub fn say_goodbye(&mut self, server: usize, seq: u32) -> Option<Permit> {
        let may_send = !self.may_end_other_grant(server);
        self.grants[server].release();
        self.grants[server].close();
        self.releasing.push(server);
        let goodbye = farewell(LeaseUpdate::Goodbye, seq);
        may_send.then(|| Permit::new(server, Action::SendGoodbye(goodbye)))
    }

    /// Ends the lease and returns the message that tells the server that this process is exiting.
    ///
    /// The server still waits for the last poll to time out, but knows that the process will not cast the vote in a later ring.
    pub fn announce_end(&mut self, server: usize, seq: u32) -> Permit {
        self.on_closed(server);
        self.end_lease(server);
        Permit::new(server, Action::SendLast(farewell(LeaseUpdate::Ending, seq)))
    }
}

fn farewell(update: LeaseUpdate, seq: u32) -> Message {
    Message::SetOption(Options {
        seq: Some(seq),
        lease: Some(update),
        ..Options::default()
    })
}
