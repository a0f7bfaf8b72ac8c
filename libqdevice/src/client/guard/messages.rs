//! Builds the messages on which the server's guard relies.
//!
//! These messages tell the server which ring the node is in, whether it has kept a vote, and how
//! long its lease is. The node's guard builds them itself so that it always knows what the server
//! has been told. The only exception is INIT, whose contents the handshake passes to the guard in a
//! [`Greeting`](super::Greeting).

use super::{Guard, Local, Permit};
use crate::base::{Heuristics, Millis, Time, vote_times};
use crate::client::event::Action;
use crate::wire::{Echo, LeaseUpdate, Message, NodeListKind, NodeListReport, Options};

/// The part of a membership report that the policy chooses.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Report {
    pub seq: u32,
    pub heuristics: Heuristics,
    /// Whether to tell the server that the node still holds a grant for this ring. The server can
    /// then renew that grant.
    pub mentions_grant: bool,
}

impl Guard {
    /// Returns the message that lists the configured nodes.
    ///
    /// `last_server` tells the receiving server whether the node got its last vote from the same
    /// server or from a different one.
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

    /// Returns the message that reports the current ring, or `None` if the list of configured nodes
    /// has not been sent yet.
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
            // The option holds only one value. `CannotUse` takes priority, because there is no
            // point in keeping an unusable vote.
            list.lease = if self.can_use_vote(local) && !local.lacks_servers {
                (report.mentions_grant && self.backs(server, local)).then_some(LeaseUpdate::Kept)
            } else {
                Some(LeaseUpdate::CannotUse)
            };
            // This report triggers the server's decision, which depends on whether the node is
            // quorate.
            list.quorate = Some(membership.quorate);
            list.ring_time = Some(local.config.ring_time);
        }
        Some(Permit::new(server, Action::Send(Message::NodeList(list))))
    }

    /// Returns an echo request to send to `server`. The server's reply renews the lease.
    ///
    /// Returns `None` if there is no connection, or if the previous request is still unanswered.
    pub fn request_echo(&mut self, server: usize, now: Time) -> Option<Permit> {
        let seq = self.grants[server]
            .connection_lease_mut()?
            .start_echo(now)?;
        let request = Message::EchoRequest(Echo::new(seq));
        Some(Permit::new(server, Action::Send(request)))
    }

    /// Returns the message that changes the heartbeat, which determines the length of the lease.
    ///
    /// Returns `None` if there is no connection. Also returns `None` in the following cases, in
    /// which the server might hand over the vote too early:
    ///
    /// - `heartbeat` is longer than the maximum that the server assumes after a crash.
    /// - A lease from an earlier connection is still valid, and has a longer heartbeat.
    /// - `heartbeat` is only slightly shorter than usual, so its lease would still allow the node
    ///   to cast the vote.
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

    /// Releases the grant from `server` and returns a goodbye message. The goodbye lets the server
    /// hand over the vote before the lease expires.
    ///
    /// The daemon must first perform the poll for the current event, and only send the goodbye if
    /// that poll succeeds. The server no longer honours the lease after a goodbye, so the guard
    /// ignores any further ACK on the connection.
    ///
    /// Returns `None` if another link may hold a grant from the same server, because the goodbye
    /// would end that grant too. The server then waits for the lease to expire.
    pub fn say_goodbye(&mut self, server: usize, seq: u32) -> Option<Permit> {
        let may_send = !self.may_end_other_grant(server);
        self.grants[server].release();
        self.grants[server].close();
        self.releasing.push(server);
        let goodbye = farewell(LeaseUpdate::Goodbye, seq);
        may_send.then(|| Permit::new(server, Action::SendGoodbye(goodbye)))
    }

    /// Ends the lease and returns an exit notice to send to `server`.
    ///
    /// The notice promises that this process will not cast the vote in any later ring. The vote
    /// that has already been cast stays in effect until it times out in votequorum, so the server
    /// still waits for that timeout.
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
