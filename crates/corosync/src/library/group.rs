use super::thread::Connection;
use crate::ffi::{ConnectFault, Cpg};
use crate::{CsError, Event};
use qdevice_system::log::tell;
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use std::collections::BTreeSet;
use std::os::fd::BorrowedFd;
use std::time::Duration;
use tokio::sync::mpsc::UnboundedSender;

/// Connection to corosync's process group service, owned by a dedicated thread. The vote does not
/// depend on this connection.
#[derive(Debug)]
pub(super) struct GroupClient {
    connection: Option<Cpg>,
    events: UnboundedSender<Event>,
}

impl Connection for GroupClient {
    fn fd(&self) -> Option<BorrowedFd<'_>> {
        self.connection.as_ref()?.fd().ok()
    }

    fn dispatch(&mut self) {
        let events = if let Some(Ok(events)) = self.connection.as_mut().map(Cpg::dispatch) {
            events
        } else {
            self.connection = None;
            vec![Event::Group(BTreeSet::new())]
        };
        for event in events {
            // The receiver is dropped at shutdown.
            let _ = self.events.send(event);
        }
    }
}

impl GroupClient {
    pub(super) const fn new(events: UnboundedSender<Event>) -> Self {
        Self {
            connection: None,
            events,
        }
    }

    pub(super) fn join(&mut self) {
        self.connection = self
            .connect_to(GROUP)
            .inspect_err(|fault| {
                tell!(
                    Warning,
                    "Can't join the process group of corosync: {fault}. This node will need an arbiter to coordinate a change \
                     of arbiters with the other nodes"
                );
                // The receiver is dropped at shutdown.
                let _ = self.events.send(Event::NoGroup);
            })
            .ok();
    }

    /// Waits until corosync has finished synchronising the ring. This is detected by joining a
    /// process group, which corosync refuses during synchronisation.
    ///
    /// Returns the connections that were used, for the caller to close later. Closing them here
    /// would take time in which the next ring could begin.
    pub(super) fn await_synchronisation(&mut self) -> Result<[Cpg; 2], ConnectFault> {
        let connection = self.connect_to(START_GROUP)?;
        // corosync also accepts a join while the nodes negotiate a ring, whose synchronisation may
        // begin at any moment. The notification of the join needs the token, so it arrives only
        // after that negotiation.
        let mut notification = [PollFd::from_borrowed_fd(connection.fd()?, PollFlags::IN)];
        // The result does not matter, because the second join detects any synchronisation that has
        // started in the meantime.
        let _ = poll(&mut notification, Some(&NOTIFICATION_WAIT));
        // Use a new connection, because a request on the first one would make corosync spin until
        // the synchronisation ends.
        let second = self.until_accepted(|| {
            let mut second = Cpg::connect()?;
            match second.join(START_GROUP) {
                Ok(()) | Err(CsError::EXIST) => Ok(second),
                Err(error) => Err(error.into()),
            }
        })?;
        Ok([connection, second])
    }

    fn connect_to(&self, group: &str) -> Result<Cpg, ConnectFault> {
        self.until_accepted(|| {
            let mut connection = Cpg::connect()?;
            connection.join(group)?;
            Ok(connection)
        })
    }

    /// Sends an announcement to all group members. Failures are only logged, because the node
    /// repeats lost announcements.
    pub(super) fn send(&mut self, text: &[u8]) {
        let Some(mut connection) = self.connection.take() else {
            return;
        };
        if let Err(fault) = self.until_accepted(|| Ok(connection.send(text)?)) {
            tracing::debug!("cpg_mcast_joined: {fault}");
        }
        self.connection = Some(connection);
    }

    /// Retries `call` for as long as corosync is busy, for example during a membership change.
    /// Gives up when the daemon shuts down.
    #[expect(clippy::disallowed_methods, reason = "this thread has no other work")]
    fn until_accepted<T>(
        &self,
        mut call: impl FnMut() -> Result<T, ConnectFault>,
    ) -> Result<T, ConnectFault> {
        loop {
            match call() {
                Err(ConnectFault::Refused(CsError::TRY_AGAIN)) if !self.events.is_closed() => {
                    std::thread::sleep(PAUSE);
                }
                result => return result,
            }
        }
    }
}

/// Name of the group, as `corosync-cpgtool` shows it.
const GROUP: &str = "corosync-qdevice";
/// Process group that a starting daemon joins briefly to find out whether the ring has formed.
/// [`GROUP`] cannot be used for this, because its members are expected to take part in the
/// agreement on arbiters.
const START_GROUP: &str = "corosync-qdevice-start";
const PAUSE: Duration = Duration::from_millis(200);
const NOTIFICATION_WAIT: Timespec = Timespec {
    tv_sec: 0,
    tv_nsec: 500_000_000,
};
