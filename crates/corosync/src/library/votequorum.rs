use super::registrar::register;
use super::stalled_ring::{RingProgress, Step, may_unregister};
use super::thread::Connection;
use crate::ffi::{ConnectFault, Info, NamelessDevice, Votequorum};
use crate::{
    CsError, Devices, Event, LeaveFault, MasterWins, Poll, RegisterFault, Registration, Service,
};
use libqdevice::base::{NodeId, NodeState, RingId};
use libqdevice::client::RunningVotes;
use libqdevice::vote::{NodeVotes, VoteFacts, WaitForAll};
use qdevice_system::log::tell;
use qdevice_system::{clock, sbd};
use std::collections::BTreeSet;
use std::ffi::CString;
use std::os::fd::BorrowedFd;
use tokio::sync::mpsc::UnboundedSender;

/// Connection owned by the votequorum thread.
#[derive(Debug)]
pub(super) struct VotequorumClient {
    connection: Option<Votequorum>,
    /// Name of the registered device.
    name: CString,
    master_wins: MasterWins,
    /// Ring of the last poll that votequorum has accepted.
    polled_ring: Option<RingId>,
    progress: RingProgress,
    /// Line about the vote, attached to the device.
    text: String,
    /// Channel for sending events to the daemon.
    ///
    /// The channel is unbounded, because a membership event must never be dropped. The queue stays
    /// short in practice, because the daemon handles events faster than corosync produces them.
    events: UnboundedSender<Event>,
}

impl Connection for VotequorumClient {
    fn fd(&self) -> Option<BorrowedFd<'_>> {
        self.connection.as_ref()?.fd().ok()
    }

    fn dispatch(&mut self) {
        let notified = self.connected().and_then(Votequorum::dispatch);
        let Ok(mut events) = notified else {
            self.connection = None;
            return self.report(Event::Lost(Service::Votequorum));
        };
        // A failure means that the connection is lost, which the next dispatch reports.
        if let Ok(info) = self.connected().and_then(|it| it.info(NodeId(0))) {
            for event in &mut events {
                // The expected votes may have changed again, without a notification.
                if let Event::ExpectedVotes(votes) = event {
                    *votes = info.expected_votes;
                }
            }
            self.report(Event::Votequorum(running_votes(&info)));
        }
        for event in events {
            self.progress.on_notification(&event);
            self.report(event);
        }
    }
}

const fn running_votes(info: &Info) -> RunningVotes {
    RunningVotes {
        expected_votes: info.expected_votes,
        quorum: info.quorum,
        device_votes: info.qdevice_votes,
        wait_for_all: match info.flags & Info::WAIT_FOR_ALL {
            0 => WaitForAll::No,
            _ => WaitForAll::Yes,
        },
    }
}

impl VotequorumClient {
    pub(super) fn new(events: UnboundedSender<Event>) -> Self {
        Self {
            connection: None,
            name: CString::default(),
            master_wins: MasterWins::Off,
            polled_ring: None,
            progress: RingProgress::default(),
            text: String::new(),
            events,
        }
    }

    /// Connects to votequorum, unless the connection already exists.
    pub(super) fn connect(&mut self) -> Result<(), ConnectFault> {
        if self.connection.is_none() {
            self.connection = Some(Votequorum::connect()?);
        }
        Ok(())
    }

    /// Whether to register the device immediately, instead of waiting for the ring to finish
    /// synchronising. The synchronisation may itself be waiting for a device, so a delay could make
    /// this node lose quorum.
    ///
    /// Returns `true` in two cases:
    ///
    /// - The device is already registered. Registering again is always safe, because it sends no
    ///   message to other nodes.
    /// - This node has seen all other nodes, and a ring member has a device that is alive.
    pub(super) fn must_register_at_once(
        &mut self,
        nodes: &BTreeSet<NodeId>,
    ) -> Result<bool, CsError> {
        if self.is_registered()? {
            return Ok(true);
        }
        let connection = self.connected()?;
        let known: Result<Vec<Info>, CsError> =
            nodes.iter().map(|node| connection.info(*node)).collect();
        let has_device = |node: &Info| {
            node.state == Some(NodeState::Member) && node.flags & Info::DEVICE_ALIVE != 0
        };
        Ok(known.is_ok_and(|all| all.iter().any(has_device)))
    }

    fn is_registered(&mut self) -> Result<bool, CsError> {
        let info = self.connected()?.info(NodeId(0))?;
        Ok(info.flags & Info::DEVICE_REGISTERED != 0)
    }

    /// Registers the device, which takes as long as the ring lacks its token. Only a starting
    /// daemon may wait for that.
    pub(super) fn register(&mut self, name: CString) -> Result<(), CsError> {
        register(self.connected()?, &name)?;
        self.name = name;
        Ok(())
    }

    /// Unregisters the device and registers it again, which clears its vote and its "alive" flag.
    pub(super) fn reregister(&mut self) -> Result<(), CsError> {
        self.unregister()?;
        self.register(self.name.clone())
    }

    /// Ends the registration and its vote, if there is one.
    fn unregister(&mut self) -> Result<(), CsError> {
        let name = self.name.clone();
        match self.connected()?.unregister(&name) {
            Err(CsError::NOT_EXIST) => Ok(()),
            // An old message has restored the registration, but not its name.
            Err(CsError::INVALID_PARAM) if NamelessDevice::Unregister.send().is_ok() => Ok(()),
            result => result,
        }
    }

    /// Starts to report memberships and quorum.
    pub(super) fn track(&mut self) -> Result<Registration, RegisterFault> {
        let connection = self.connected().map_err(RegisterFault::Info)?;
        let info = connection.info(NodeId(0)).map_err(RegisterFault::Info)?;
        connection.track().map_err(RegisterFault::Track)?;
        Ok(Registration {
            expected_votes: info.expected_votes,
            has_vote: info.flags & Info::DEVICE_CASTS_VOTE != 0,
        })
    }

    pub(super) fn set_master_wins(&mut self, master_wins: MasterWins) -> Result<(), CsError> {
        let allow = match master_wins {
            MasterWins::Off | MasterWins::Model => 0,
            MasterWins::On => 1,
        };
        self.master_wins = master_wins;
        let name = self.name.clone();
        match self.connected()?.master_wins(&name, allow) {
            // A new registration starts without the flag, and each poll sets it.
            Err(CsError::NOT_EXIST) => Ok(()),
            result => result,
        }
    }

    pub(super) fn vote_facts(&mut self, nodes: &[NodeId]) -> VoteFacts {
        nodes
            .iter()
            .filter_map(
                |node| match self.connected().and_then(|it| it.info(*node)) {
                    Ok(info) => {
                        let node_votes = info.node_votes;
                        let qdevice_votes = info.qdevice_votes;
                        Some((
                            *node,
                            Ok(NodeVotes {
                                node_votes,
                                qdevice_votes,
                            }),
                        ))
                    }
                    Err(CsError::NOT_EXIST) => None,
                    Err(error) => Some((*node, Err(error.to_string()))),
                },
            )
            .collect()
    }

    /// Reads the state of the quorum device on each of `nodes`.
    ///
    /// Fails with [`CsError::NOT_EXIST`] if this node's device must be registered again. A
    /// [poll](Self::poll) normally detects that, but a joining node does not poll.
    pub(super) fn devices(&mut self, nodes: &[NodeId]) -> Result<Devices, CsError> {
        if !self.progress.is_unregistered() && !self.is_registered()? {
            return Err(CsError::NOT_EXIST);
        }
        let connection = self.connected()?;
        let mut devices = Devices::default();
        for node in nodes {
            let flags = connection.info(*node).map_or(0, |info| info.flags);
            if flags & Info::DEVICE_ALIVE != 0 {
                devices.alive.insert(*node);
            }
            if flags & Info::DEVICE_CASTS_VOTE != 0 {
                devices.casting.insert(*node);
            }
        }
        Ok(devices)
    }

    /// Casts or withdraws the vote. If corosync [cannot complete its rings](super::stalled_ring),
    /// the device may be unregistered instead.
    ///
    /// Fails with [`CsError::NOT_EXIST`] if the device must be registered again.
    pub(super) fn poll(&mut self, poll: Poll) -> Result<(), CsError> {
        match self.progress.step_for(poll) {
            Step::Poll => {
                let result = self.send_poll(poll);
                if self.progress.on_poll(clock::now(), poll, result) {
                    return self.on_stall(poll, result);
                }
                result
            }
            // An old message of votequorum can restore the registration and its vote at any time.
            Step::StayOut(result) => self.unregister().and(result),
            Step::RegisterFirst => {
                self.progress.on_registered();
                Err(CsError::NOT_EXIST)
            }
        }
    }

    /// Handles stalled rings by unregistering the device, if that is harmless and helps the other
    /// nodes. Returns the poll result to report to the node.
    fn on_stall(&mut self, poll: Poll, result: Result<(), CsError>) -> Result<(), CsError> {
        let is_excluded = may_unregister(&self.connected()?.info(NodeId(0))?, poll);
        // After an accepted poll, a ring of several nodes may only be waiting for a dead daemon.
        if (is_excluded || result == Err(CsError::MESSAGE_ERROR)) && self.progress.take_warning() {
            tell!(
                Warning,
                "corosync cannot complete a new membership, probably because this node reaches only part of the cluster. \
                 Fix: repair the network between the nodes (corosync-cfgtool -s shows the links)"
            );
            self.report(Event::RingStalled);
        }
        if !is_excluded || self.progress.is_quorate() && !sbd::runs_without_disk() {
            return result;
        }
        self.unregister()?;
        self.progress.on_unregistered();
        tell!(
            Notice,
            "The quorum device is unregistered until this node rejoins or gets the vote, so that corosync does not wait for it"
        );
        self.poll(poll)
    }

    /// Sends a poll to votequorum. If "master wins" is enabled, the flag is set again before each
    /// poll, because a delayed votequorum message can clear it.
    fn send_poll(&mut self, poll: Poll) -> Result<(), CsError> {
        let name = self.name.clone();
        let master_wins = self.master_wins;
        let connection = self.connected()?;
        if master_wins == MasterWins::On {
            connection.master_wins(&name, 1)?;
        }
        connection.poll(&name, poll.vote.into(), poll.ring)?;
        if self.polled_ring.replace(poll.ring) != Some(poll.ring) {
            self.wake_token();
        }
        Ok(())
    }

    /// Makes corosync send a harmless message, so that a new ring completes immediately after our
    /// poll.
    ///
    /// votequorum only notices the poll when the token moves, and an idle ring does not pass the
    /// token on until there is a message to send. After a one-way network fault, each ring would
    /// otherwise be abandoned before its token moved.
    ///
    /// The message renames the device to its current name. docs/design/upstream-defects.md explains
    /// this choice.
    fn wake_token(&mut self) {
        let name = self.name.clone();
        if let Err(error) = self.connected().and_then(|it| it.rename(&name, &name)) {
            tracing::debug!("votequorum_qdevice_update: {error}");
        }
    }

    pub(super) fn set_text(&mut self, text: String) {
        self.text = text;
        self.attach_text();
    }

    /// Sends the device's status text to votequorum. This must be repeated after each registration,
    /// because unregistering discards the text.
    pub(super) fn attach_text(&mut self) {
        let text = self.text.clone();
        if let Err(error) = self.connected().and_then(|it| it.set_text(&text)) {
            tracing::debug!("votequorum_set_qdevice_extra_info: {error}");
        }
    }

    /// Unregisters the device and closes the connection.
    pub(super) fn leave(&mut self) -> Vec<LeaveFault> {
        let Some(mut connection) = self.connection.take() else {
            return Vec::new();
        };
        let untracked = connection.untrack().map_err(LeaveFault::Untrack);
        let unregistered = match connection.unregister(&self.name) {
            Err(CsError::NOT_EXIST) => Ok(()),
            result => result.map_err(LeaveFault::Unregister),
        };
        let finalized = connection.finalize().map_err(LeaveFault::Finalize);
        [untracked, unregistered, finalized]
            .into_iter()
            .filter_map(Result::err)
            .collect()
    }

    fn connected(&mut self) -> Result<&mut Votequorum, CsError> {
        self.connection.as_mut().ok_or(CsError::LIBRARY)
    }

    fn report(&self, event: Event) {
        // The receiver is dropped at shutdown.
        let _ = self.events.send(event);
    }
}
