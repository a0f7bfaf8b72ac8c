//! votequorum and the guard of one node, with a driver that performs the guard's permits.

use super::link::{Link, ToNode, ToServer};
use super::step::{Call, HEARTBEAT, Setup, Voting};
use libqdevice::base::{Heuristics, NodeId, Quorate, RingId, ServerIdentity, Time, Vote};
use libqdevice::client::guard::{
    Agreed, Greeting, Guard, Lease, Local, Permit, Quorum, Report, Wish,
};
use libqdevice::client::{Action, ClientConfig, RunningVotes};
use libqdevice::vote::WaitForAll;
use std::hash::{Hash, Hasher};
use std::rc::Rc;
use votequorum::{Conf, Notification, Votequorum};

#[derive(Debug, Clone, PartialEq, Eq, Hash)]
#[expect(clippy::struct_excessive_bools, reason = "independent facts")]
pub(super) struct Node {
    setup: Setup,
    config: Constant<ClientConfig>,
    pub(super) votequorum: Votequorum,
    /// One for each server.
    pub(super) links: Vec<Link>,
    daemon: Option<Daemon>,
    pub(super) wish: StandingWish,
    /// Whether corosync is too busy for the next poll.
    pub(super) is_busy: bool,
    /// Whether the last notification has told the applications that the node is quorate.
    pub(super) claims_quorum: bool,
    /// Whether the last accepted poll was in favour, and has not timed out.
    is_vote_cast: bool,
    /// Whether votequorum has accepted no poll since the daemon was killed, or since it was too
    /// busy for one.
    pub(super) is_unattended: bool,
    /// Whether a message of the daemon to its own ring waits for the token.
    has_sent_probe: bool,
    /// For each server, whether it has sent its last ACK soon after a crash, and for a ring that
    /// had already ended.
    pub(super) has_stale_grant: Vec<bool>,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash)]
struct Daemon {
    guard: Guard,
    /// Shared between states, because few steps change it.
    local: Rc<Local>,
    /// For each server, whether the node has confirmed a NACK for an earlier report since the last
    /// ACK.
    has_confirmed_old_nack: Vec<bool>,
}

/// A value that is the same in all states, and so needs no hash.
#[derive(Debug, Clone, PartialEq, Eq)]
struct Constant<T>(Rc<T>);

impl<T> Hash for Constant<T> {
    fn hash<H: Hasher>(&self, _: &mut H) {}
}

/// The wish of the policy in every call.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct StandingWish(pub(super) Wish);

impl Hash for StandingWish {
    fn hash<H: Hasher>(&self, hasher: &mut H) {
        std::mem::discriminant(&self.0).hash(hasher);
    }
}

fn quorum_of(setup: Setup) -> Quorum {
    Quorum::new(vec![(0..setup.servers).map(Some).collect()], Vec::new())
}

/// corosync and the life of the daemon.
impl Node {
    /// Starts corosync in a ring of its own, with a registered device and no daemon.
    pub(super) fn new(setup: Setup, index: usize) -> Self {
        let plan = sim::Plan::quiet(0, setup.voting.algorithm(), setup.nodes);
        let device_votes = (setup.voting == Voting::FfSplit).then_some(1);
        let file = Conf {
            wait_for_all: Some(setup.voting == Voting::LmsWaitingForAll),
            ..Conf::of_nodes(sim::id_of(setup.nodes - 1), device_votes)
        };
        let cmap = sim::cmap_of(&plan, &file, index);
        let config = ClientConfig::from_cmap(&cmap, &sim::settings(&plan))
            .expect("the configuration is complete");
        assert_eq!(config.heartbeat, HEARTBEAT);
        let id = sim::id_of(index);
        let mut votequorum = sim::started(id, &file, RingId::new(id, 1));
        votequorum.register().expect("the file has no conflict");
        votequorum::ring::settle(&mut [&mut votequorum], &mut |_| 0);
        votequorum.take_notifications();
        Self {
            setup,
            config: Constant(Rc::new(config)),
            votequorum,
            links: vec![Link::default(); setup.servers],
            daemon: None,
            wish: StandingWish(Wish::Cast),
            is_busy: false,
            claims_quorum: false,
            is_vote_cast: false,
            is_unattended: false,
            has_sent_probe: false,
            has_stale_grant: vec![false; setup.servers],
        }
    }

    /// Starts the daemon, also while its ring forms.
    pub(super) fn start(&mut self, now: Time) {
        if self.daemon.is_some() {
            return;
        }
        let mut local = Local::new(ClientConfig::clone(&self.config.0), 0, 0);
        local.set_agreed(Some(Agreed {
            longest_heartbeat: HEARTBEAT,
            on_servers: true,
            with_all_nodes: true,
            all_wait_for_all: self.setup.voting == Voting::LmsWaitingForAll,
        }));
        // A node of Proxmox VE has the shortest wait before it confirms a NACK.
        local.set_proxmox(true);
        let mut guard = Guard::default();
        for _ in &self.links {
            guard.add_server(ServerIdentity::Unknown);
        }
        self.daemon = Some(Daemon {
            guard,
            local: Rc::new(local),
            has_confirmed_old_nack: vec![false; self.setup.servers],
        });
        for notification in self.votequorum.track() {
            self.notify(now, notification);
        }
    }

    pub(super) fn kill(&mut self) {
        self.daemon = None;
        self.is_unattended = true;
        self.has_sent_probe = false;
        for link in &mut self.links {
            link.close();
        }
    }

    /// Passes an event of corosync to the applications and the daemon.
    pub(super) fn notify(&mut self, now: Time, notification: Notification) {
        if let Notification::Quorum { quorate, .. } = notification {
            self.claims_quorum = quorate;
        }
        let running = self.running_votes();
        let Some(Daemon { guard, local, .. }) = &mut self.daemon else {
            return;
        };
        let local = Rc::make_mut(local);
        local.set_running(running);
        match notification {
            Notification::Membership(ring, members) => {
                local.set_ring(ring, members.into_iter().map(NodeId).collect());
                guard.on_ring(now, local);
            }
            Notification::Quorum { nodes, .. } => {
                let nodes = nodes.into_keys().map(NodeId).collect();
                local.set_waiting_for_all(self.votequorum.waits_for_all());
                local.set_quorum(quorate(self.claims_quorum), nodes);
                guard.on_quorum(local);
                if !self.votequorum.is_syncing() {
                    guard.on_group();
                }
                for server in 0..self.links.len() {
                    self.report_quorum(server);
                }
            }
            Notification::ExpectedVotes(_) => {}
        }
        self.settle(now, None);
    }

    /// Delivers the message of the daemon to its own ring. Call this only while a formed ring has
    /// its token.
    pub(super) fn deliver_probe(&mut self) {
        if let (true, Some(daemon)) = (std::mem::take(&mut self.has_sent_probe), &mut self.daemon) {
            daemon.guard.on_probe_delivered();
        }
    }

    fn running_votes(&self) -> RunningVotes {
        let info = self.votequorum.info(self.votequorum.id());
        let info = info.expect("a node knows itself");
        RunningVotes {
            expected_votes: info.expected_votes,
            quorum: info.quorum,
            device_votes: info.device_votes,
            wait_for_all: self.config.0.wait_for_all,
        }
    }

    pub(super) fn next_deadline(&self) -> Option<Time> {
        let timer = self.votequorum.timer().map(Time::from_millis);
        self.guard_deadline().into_iter().chain(timer).min()
    }

    fn guard_deadline(&self) -> Option<Time> {
        self.daemon.as_ref()?.guard.next_deadline()
    }

    pub(super) fn on_time(&mut self, now: Time) {
        let timer = self.votequorum.timer();
        if timer.is_some_and(|end| end <= now.as_millis()) {
            self.votequorum.time_out_device();
            self.is_vote_cast = false;
        }
        if self.guard_deadline().is_some_and(|end| end <= now) {
            self.settle(now, None);
        }
    }
}

/// The calls of the policy.
impl Node {
    /// Opens a connection. Returns the ring in INIT, or `None` without a daemon.
    pub(super) fn connect(&mut self, now: Time, server: usize) -> Option<RingId> {
        self.call(now, server, Call::Close);
        let daemon = self.daemon.as_mut()?;
        let ring = self.votequorum.ring();
        let greeting = Greeting {
            id: ServerIdentity::Known(server as u64 + 1),
            run: None,
            has_leases: true,
            ring,
            lease: Lease::new(HEARTBEAT, now),
            accepted_at: now,
        };
        daemon.guard.on_accepted(server, greeting, &daemon.local);
        daemon.guard.on_identity(server, greeting.id, &daemon.local);
        self.links[server] = Link {
            is_open: true,
            ..Link::default()
        };
        self.settle(now, None);
        Some(ring)
    }

    pub(super) fn call(&mut self, now: Time, server: usize, call: Call) {
        let Some(Daemon { guard, local, .. }) = &mut self.daemon else {
            return;
        };
        let link = &mut self.links[server];
        let mut permit = None;
        match call {
            Call::Pause => guard.pause(server),
            Call::GiveUp => guard.give_up(server),
            Call::EndLease => guard.end_lease(server),
            _ if !link.is_open => {}
            Call::Report => {
                let report = Report {
                    seq: 0,
                    heuristics: Heuristics::Undefined,
                    mentions_grant: true,
                };
                // The server of this model knows the configured nodes.
                let _nodes = guard.report_nodes(server, 0, true, None, local);
                if let Some(message) = guard.report_ring(server, report, now, local) {
                    link.send_to_server(ToServer::of(message.into_action().1));
                    self.report_quorum(server);
                }
            }
            Call::Echo => permit = guard.request_echo(server, now),
            Call::Heartbeat(heartbeat) => {
                link.seq += 1;
                permit = guard.change_heartbeat(server, heartbeat, link.seq, now, local);
            }
            Call::Goodbye => permit = guard.say_goodbye(server, 0),
            Call::AnnounceEnd => permit = Some(guard.announce_end(server, 0)),
            Call::Close => {
                guard.on_closed(server);
                link.close();
            }
        }
        self.settle(now, permit);
    }

    pub(super) fn cancel_wait(&mut self, now: Time) {
        let Some(Daemon { guard, local, .. }) = &self.daemon else {
            return;
        };
        if self.votequorum.waits_for_all() && guard.cancel_wait_for_all(now, local).is_some() {
            self.votequorum.cancel_wait_for_all();
        }
    }

    fn report_quorum(&mut self, server: usize) {
        self.links[server].send_to_server(ToServer::Quorum {
            quorate: quorate(self.claims_quorum),
            keeps_vote: self.claims_quorum && self.config.0.wait_for_all == WaitForAll::Yes,
        });
    }

    /// Passes the next message of a server to the guard.
    pub(super) fn receive(&mut self, now: Time, server: usize) {
        let (Some(daemon), Some(message)) =
            (&mut self.daemon, self.links[server].to_node.pop_front())
        else {
            return;
        };
        let guard = &mut daemon.guard;
        let mut permit = None;
        match message {
            ToNode::Push(vote, ring, seq) => {
                permit = guard.on_push(server, vote, ring, seq);
                if vote == Vote::Nack {
                    daemon.has_confirmed_old_nack[server] |= permit.is_some();
                } else if guard.grant(server).is_reported(ring) {
                    daemon.has_confirmed_old_nack[server] = false;
                }
            }
            ToNode::Reply(vote, ring) => {
                guard.on_report_answered(server);
                guard.on_reply(server, vote, ring);
            }
            ToNode::Echo(seq) => _ = guard.on_echo_reply(server, seq, now),
            ToNode::Heartbeat(seq) => guard.on_heartbeat_accepted(server, Some(seq)),
        }
        self.settle(now, permit);
    }

    /// Ends a call of the guard, and performs its permits. `earlier` is one that the call has
    /// already returned.
    pub(super) fn settle(&mut self, now: Time, earlier: Option<Permit>) {
        let Some(Daemon { guard, local, .. }) = &mut self.daemon else {
            return;
        };
        let settlement = guard.settle(self.wish.0, now, local, &quorum_of(self.setup));
        self.has_sent_probe |= guard.probe_ring(now, local);
        let mut has_failed = false;
        if let Some(&Action::Cast { ring, vote }) = settlement.poll.as_ref().map(Permit::action) {
            has_failed = std::mem::take(&mut self.is_busy);
            self.is_unattended = has_failed;
            if has_failed {
                guard.on_busy(now);
            } else {
                let result = self.votequorum.poll(ring, vote, now.as_millis());
                result.expect("the daemon knows the current ring");
                self.is_vote_cast = vote;
            }
        }
        for permit in earlier.into_iter().chain(settlement.confirmations) {
            let (server, action) = permit.into_action();
            let needs_poll = matches!(action, Action::Confirm(_) | Action::SendGoodbye(_));
            if !(needs_poll && has_failed) {
                self.links[server].send_to_server(ToServer::of(action));
            }
        }
        if has_failed {
            self.settle(now, None);
        }
    }
}

/// Questions of the oracle and the walk.
impl Node {
    /// Whether a running daemon casts the vote in a ring that has formed, even if that ring has
    /// lost its token since.
    pub(super) fn casts_vote(&self) -> bool {
        self.is_vote_cast && !self.is_unattended && !self.votequorum.is_syncing()
    }

    /// Whether an old message of corosync has restored a vote that was withdrawn or had timed out.
    pub(super) fn has_restored_vote(&self) -> bool {
        self.votequorum.flags().cast && !self.is_vote_cast
    }

    /// Whether the guard expects a majority of the servers to ask it before others get the vote.
    pub(super) fn expects_to_be_asked(&self) -> bool {
        self.has_majority(|daemon, server| daemon.guard.grant(server).waits())
    }

    /// Whether the guard holds grants of a majority of the servers, for this ring or an earlier
    /// one.
    pub(super) fn holds_grants(&self) -> bool {
        self.has_majority(|daemon, server| daemon.guard.grant(server).is_held())
    }

    /// Whether that is so even without the servers that have got the confirmation of a NACK for an
    /// earlier report.
    pub(super) fn holds_unconfirmed_grants(&self) -> bool {
        self.has_majority(|daemon, server| {
            daemon.guard.grant(server).is_held() && !daemon.has_confirmed_old_nack[server]
        })
    }

    fn has_majority(&self, matches: impl Fn(&Daemon, usize) -> bool) -> bool {
        let Some(daemon) = &self.daemon else {
            return false;
        };
        quorum_of(self.setup).suffice(|server| matches(daemon, server))
    }

    pub(super) fn has_lease(&self, server: usize) -> bool {
        let daemon = self.daemon.as_ref();
        daemon.is_some_and(|daemon| daemon.guard.grant(server).connection_lease().is_some())
    }
}

const fn quorate(is_quorate: bool) -> Quorate {
    if is_quorate {
        Quorate::Yes
    } else {
        Quorate::No
    }
}
