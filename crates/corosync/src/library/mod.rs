//! The corosync running on this machine.
//!
//! The connections to votequorum, cmap and the process group each have their own thread. cmap does
//! not reply during a membership change, and the membership change waits for our vote. The vote
//! must therefore never wait for cmap.

mod cmap;
mod cmap_thread;
mod group;
mod registrar;
mod stalled_ring;
mod thread;
mod votequorum;

use super::ffi::ConnectFault;
use super::{
    Corosync, CsError, Devices, Event, FollowFault, LeaveFault, MasterWins, OpenFault, Poll,
    RegisterFault, Registration, Service,
};
use cmap_thread::CmapThread;
use group::GroupClient;
use libqdevice::base::{Millis, NodeId};
use libqdevice::client::CmapSnapshot;
use libqdevice::vote::VoteFacts;
use qdevice_system::clock;
use qdevice_system::log::tell;
use registrar::Registrar;
use std::ffi::CString;
use std::time::Duration;
use thread::{ConnectionThread, JobResult};
use tokio::sync::mpsc::{UnboundedReceiver, unbounded_channel};
use tokio::time::timeout;
use votequorum::VotequorumClient;

/// The local corosync, accessed through its libraries.
#[derive(Debug)]
pub struct Library {
    votequorum: ConnectionThread<VotequorumClient>,
    cmap: CmapThread,
    group: ConnectionThread<GroupClient>,
    registrar: Registrar,
    events: UnboundedReceiver<Event>,
    retries: u32,
    /// Result of the last [`Corosync::cast_again`], until it is read.
    repeated_cast: Option<JobResult<Result<(), CsError>>>,
    /// Last status text passed to [`Corosync::set_text`].
    ///
    /// This starts as `None`, so that even an empty first text is sent to corosync and replaces any
    /// text left by the previous daemon.
    text: Option<String>,
}

impl Library {
    /// Connects to cmap. The connection to votequorum is opened later, by [`Corosync::register`].
    ///
    /// Retries once a second, up to `retries` times, while corosync is busy. Fails at once if
    /// corosync is not running.
    pub async fn open(retries: u32) -> Result<Self, OpenFault> {
        let (sender, events) = unbounded_channel();
        let failed =
            |service| move |error: std::io::Error| OpenFault::Thread(service, error.to_string());
        let this = Self {
            votequorum: ConnectionThread::start(
                "votequorum",
                VotequorumClient::new(sender.clone()),
            )
            .map_err(failed(Service::Votequorum))?,
            cmap: CmapThread::start(sender.clone()).map_err(failed(Service::Cmap))?,
            group: ConnectionThread::start("cpg", GroupClient::new(sender))
                .map_err(failed(Service::Cpg))?,
            registrar: Registrar::default(),
            events,
            retries,
            repeated_cast: None,
            text: None,
        };
        let connected = retry(retries, async || this.cmap.connect().await, is_busy).await;
        match connected {
            Ok(()) => Ok(this),
            Err(ConnectFault::Load(fault)) => Err(OpenFault::Missing(fault)),
            Err(ConnectFault::Refused(error)) => Err(OpenFault::Refused(error)),
        }
    }

    /// Registers the device, waiting first if a ring may have just started to synchronise.
    ///
    /// Registering at the start of a synchronisation can crash corosync on a peer that has never
    /// seen this node. See docs/design/upstream-defects.md.
    async fn register_between_rings(&self, name: CString) -> Result<(), CsError> {
        let register = |client: &mut VotequorumClient| client.register(name);
        let nodes = self.cmap.nodes();
        let is_urgent = move |client: &mut VotequorumClient| client.must_register_at_once(&nodes);
        if self.votequorum.run(is_urgent).await?? {
            return self.votequorum.run(register).await?;
        }
        // The vote must not depend on the process group, so the device is registered whatever this
        // returns.
        let synchronised = self.group.run(GroupClient::await_synchronisation);
        let connections = timeout(SYNCHRONISATION_WAIT, synchronised).await;
        let registered = self.votequorum.run(register).await;
        // Closing a connection can block during the next synchronisation.
        drop(self.group.submit(|_| drop(connections)));
        registered?
    }

    /// Takes the result of a call that needs the device. If votequorum lacks the device, starts to
    /// register it and asks the caller to try again.
    ///
    /// The registration can be lost during a membership change, when votequorum receives one of its
    /// own outdated `nodeinfo` messages. The C qdevice exits in this case. [C:
    /// `message_handler_req_exec_votequorum_nodeinfo` in exec/votequorum.c]
    async fn keep_registered<T>(&mut self, result: Result<T, CsError>) -> Result<T, CsError> {
        if !self.registrar.is_pending() {
            match self.registrar.take_result().await {
                Some(Ok(())) => {
                    tell!(Notice, "The quorum device is registered again");
                    drop(self.votequorum.submit(VotequorumClient::attach_text));
                }
                Some(Err(CsError::TRY_AGAIN)) | None => {}
                Some(Err(error)) => return Err(error),
            }
        }
        match result {
            // The second error means that only the name of the device is lost.
            Err(CsError::NOT_EXIST | CsError::INVALID_PARAM) => {
                self.registrar.start();
                Err(CsError::TRY_AGAIN)
            }
            result => result,
        }
    }
}

impl Corosync for Library {
    async fn snapshot(&mut self) -> Result<CmapSnapshot, CsError> {
        self.cmap.snapshot().await
    }

    async fn follow_config(&mut self) -> Result<(), FollowFault> {
        self.cmap.follow().await
    }

    async fn register(&mut self, name: &str) -> Result<Registration, RegisterFault> {
        retry(
            self.retries,
            async || self.votequorum.run(VotequorumClient::connect).await?,
            is_busy,
        )
        .await?;
        let name =
            CString::new(name).map_err(|_| RegisterFault::Register(CsError::INVALID_PARAM))?;
        self.registrar = Registrar::new(name.clone());
        // corosync says "try again" while another node is registering its device.
        let register = async || self.register_between_rings(name.clone()).await;
        retry(self.retries, register, |error| *error == CsError::TRY_AGAIN)
            .await
            .map_err(RegisterFault::Register)?;
        // corosync also says "try again" while a ring forms, for example when this node has just
        // started and is joining the others.
        let track = async || {
            let tracked = self.votequorum.run(VotequorumClient::track).await;
            tracked.map_err(RegisterFault::Info)?
        };
        let is_forming =
            |fault: &RegisterFault| matches!(fault, RegisterFault::Track(CsError::TRY_AGAIN));
        retry(self.retries, track, is_forming).await
    }

    async fn end_old_vote(&mut self) -> Result<(), RegisterFault> {
        let renew = async || self.votequorum.run(VotequorumClient::reregister).await?;
        retry(self.retries, renew, |error| *error == CsError::TRY_AGAIN)
            .await
            .map_err(RegisterFault::Register)
    }

    async fn set_master_wins(&mut self, master_wins: MasterWins) -> Result<(), CsError> {
        let set = async || {
            self.votequorum
                .run(move |client| client.set_master_wins(master_wins))
                .await?
        };
        retry(self.retries, set, |error| *error == CsError::TRY_AGAIN).await
    }

    async fn vote_facts(&mut self, nodes: Vec<NodeId>) -> VoteFacts {
        let asked = nodes.clone();
        match self
            .votequorum
            .run(move |client| client.vote_facts(&asked))
            .await
        {
            Ok(facts) => facts,
            Err(error) => nodes
                .into_iter()
                .map(|node| (node, Err(error.to_string())))
                .collect(),
        }
    }

    async fn devices(&mut self, nodes: Vec<NodeId>) -> Result<Devices, CsError> {
        let read = move |client: &mut VotequorumClient| client.devices(&nodes);
        let devices = self.votequorum.run(read).await?;
        self.keep_registered(devices).await
    }

    /// Casts or withdraws the vote, and waits until votequorum has confirmed it.
    ///
    /// Retries for a moment while corosync is busy.
    async fn cast(&mut self, poll: Poll) -> Result<(), CsError> {
        // The new result replaces the old one.
        self.repeated_cast = None;
        let end = clock::now().after(CAST_RETRY_TIME);
        loop {
            let result = self.votequorum.run(move |client| client.poll(poll)).await?;
            match self.keep_registered(result).await {
                Err(CsError::TRY_AGAIN) if clock::now() < end => {
                    tokio::time::sleep(CAST_PAUSE).await;
                }
                result => return result,
            }
        }
    }

    fn cast_again(&mut self, poll: Poll) {
        self.repeated_cast = Some(self.votequorum.submit(move |client| client.poll(poll)));
    }

    async fn settle(&mut self) -> Result<(), CsError> {
        match self.repeated_cast.take() {
            Some(answer) => self.keep_registered(answer.get().await?).await,
            None => Ok(()),
        }
    }

    fn cancel_wait_for_all(&mut self) {
        self.cmap.cancel_wait_for_all();
    }

    fn set_text(&mut self, text: String) {
        if self.text.as_ref() != Some(&text) {
            self.text = Some(text.clone());
            // Jobs run in order, so this does not delay a poll that is already queued.
            drop(self.votequorum.submit(|client| client.set_text(text)));
        }
    }

    fn join_group(&mut self) {
        drop(self.group.submit(GroupClient::join));
    }

    fn announce(&mut self, text: Vec<u8>) {
        drop(self.group.submit(move |client| client.send(&text)));
    }

    async fn next_event(&mut self) -> Event {
        // The channel closes when all threads have ended.
        self.events
            .recv()
            .await
            .unwrap_or(Event::Lost(Service::Votequorum))
    }

    async fn finish_registration(&mut self) {
        if self.registrar.is_pending() {
            tell!(
                Notice,
                "Waiting for corosync to finish registering the quorum device"
            );
            // The daemon is exiting, so it has no use for the result.
            let _ = timeout(LAST_REGISTRATION_WAIT, self.registrar.take_result()).await;
        }
    }

    async fn leave(&mut self) -> Vec<LeaveFault> {
        let left = self.votequorum.run(VotequorumClient::leave).await;
        left.unwrap_or_else(|error| vec![LeaveFault::Finalize(error)])
    }
}

/// Maximum time to wait for a ring to finish synchronising before the device is registered.
///
/// After this time, the synchronisation is past the phase in which a registration can crash
/// corosync. Waiting longer could stall the ring for `sync_timeout`, because it is waiting for
/// another node's device, and that device's arbiter may be waiting for this daemon.
const SYNCHRONISATION_WAIT: Duration = Duration::from_secs(2);

/// Maximum time that an exiting daemon waits for a registration. systemd kills the daemon after
/// 90 s.
const LAST_REGISTRATION_WAIT: Duration = Duration::from_secs(60);

/// How long a poll is retried while corosync is busy. After this time the poll fails, so that the
/// node checks its leases before trying again.
const CAST_RETRY_TIME: Millis = Millis(50);
const CAST_PAUSE: Duration = Duration::from_millis(10);

/// Runs `call`, and retries it once a second while corosync is busy, up to `retries` times.
async fn retry<T, E>(
    retries: u32,
    mut call: impl AsyncFnMut() -> Result<T, E>,
    is_busy: impl Fn(&E) -> bool,
) -> Result<T, E> {
    for _ in 0..retries {
        match call().await {
            Err(error) if is_busy(&error) => tokio::time::sleep(Duration::from_secs(1)).await,
            result => return result,
        }
    }
    call().await
}

fn is_busy(fault: &ConnectFault) -> bool {
    *fault == ConnectFault::Refused(CsError::TRY_AGAIN)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn retries_only_while_corosync_is_busy() {
        let (busy, gone) = (Err(CsError::TRY_AGAIN), Err(CsError::INVALID_PARAM));
        for (replies, expected) in [
            ([busy, Ok(()), gone], Ok(())),
            ([gone, Ok(()), Ok(())], gone),
            ([busy, busy, Ok(())], busy),
        ] {
            let mut replies = replies.into_iter();
            let call = async || replies.next().unwrap();
            let result = retry(1, call, |error| *error == CsError::TRY_AGAIN).await;
            assert_eq!(result, expected);
        }
    }
}
