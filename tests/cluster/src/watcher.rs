//! Watches votequorum on its node and prints one line per status change.

use crate::clock::Moment;
use crate::interrupt;
use crate::node::NONE;
use crate::quorum_status::QuorumStatus;
use anyhow::{Context as _, Result};
use libqdevice::base::{NodeId, Quorate};
use qdevice_corosync::ffi::{ConnectFault, Votequorum};
use qdevice_corosync::{CsError, Event};
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use std::io::Write as _;
use std::time::Duration;

/// Prints changes until standard output is closed.
///
/// Polls at the interval `period`, because votequorum sends no notification when its flags change.
pub fn watch(period: Duration) -> Result<()> {
    let mut last = LastStatus::default();
    loop {
        last.update(Moment::now(), None)?;
        match Votequorum::connect() {
            Ok(votequorum) => follow(votequorum, period, &mut last)?,
            Err(ConnectFault::Refused(_)) => {}
            Err(fault @ ConnectFault::Load(_)) => return Err(fault.into()),
        }
        interrupt::pause(period)?;
    }
}

/// Prints status changes until corosync exits. The exit is not an error, because corosync may
/// restart.
fn follow(mut votequorum: Votequorum, period: Duration, last: &mut LastStatus) -> Result<()> {
    let mut quorum_status = QuorumStatus::default();
    let mut result = votequorum.track();
    while result.is_ok() {
        wait(&votequorum, period);
        let began = Moment::now();
        result = read_status(&mut votequorum, &mut quorum_status);
        if result.is_ok() {
            last.update(began, Some(&quorum_status))?;
        }
    }
    Ok(())
}

fn read_status(
    votequorum: &mut Votequorum,
    quorum_status: &mut QuorumStatus,
) -> Result<(), CsError> {
    for notification in votequorum.dispatch()? {
        match notification {
            Event::Membership { ring, nodes } => {
                quorum_status.ring = ring.to_string();
                quorum_status.members = nodes.ids().collect();
                quorum_status.syncing = true;
            }
            Event::Quorum { quorate, .. } => {
                quorum_status.syncing = false;
                quorum_status.notified = quorate == Quorate::Yes;
            }
            Event::Votequorum(_)
            | Event::ExpectedVotes(_)
            | Event::WaitsForAll(_)
            | Event::Config(_)
            | Event::Group(_)
            | Event::NoGroup
            | Event::DaemonEnded(_)
            | Event::RingStalled
            | Event::Announced { .. }
            | Event::Lost(_) => {}
        }
    }
    let info = votequorum.info(NodeId(0))?;
    quorum_status.expected = info.highest_expected;
    quorum_status.total = info.total_votes;
    quorum_status.quorum = info.quorum;
    quorum_status.flags = info.flags;
    Ok(())
}

/// Waits for a notification for at most `period`.
fn wait(votequorum: &Votequorum, period: Duration) {
    let timeout = Timespec {
        tv_sec: period.as_secs().try_into().unwrap_or(i64::MAX),
        tv_nsec: period.subsec_nanos().into(),
    };
    // No descriptor means that the connection is closed. The next call then fails.
    if let Ok(fd) = votequorum.fd() {
        // An interrupted wait only ends early.
        let _ = poll(&mut [PollFd::new(&fd, PollFlags::IN)], Some(&timeout));
    }
}

/// Status that was printed last, and the start time of the last check.
#[derive(Debug, Default)]
struct LastStatus(Option<(String, Moment)>);

impl LastStatus {
    /// Handles the result of a check that started at `began`.
    ///
    /// If the status has changed, prints the two times between which it changed, then the new
    /// status.
    fn update(&mut self, began: Moment, quorum_status: Option<&QuorumStatus>) -> Result<()> {
        let text = quorum_status.map_or(NONE.to_owned(), ToString::to_string);
        let (former, confirmed) = self.0.take().unzip();
        if former.as_ref() != Some(&text) {
            let confirmed = confirmed.unwrap_or(began);
            writeln!(std::io::stdout(), "{confirmed} {} {text}", Moment::now())
                .context("cannot write to standard output")?;
        }
        self.0 = Some((text, began));
        Ok(())
    }
}
