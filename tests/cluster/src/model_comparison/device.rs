//! A scripted quorum device. It makes the calls that it reads, and reports what votequorum shows.
//!
//! The test program runs it in a node's host and talks to it in lines of JSON.

use crate::host::Host;
use crate::interrupt;
use crate::process::{self, SHORT_TIMEOUT};
use anyhow::{Context as _, Result, ensure};
use bed::process::Process;
use libqdevice::base::{NodeId, NodeState, Quorate, RingId};
use libqdevice::client::CmapValue;
use qdevice_corosync::Event;
use qdevice_corosync::ffi::{Cmap, Votequorum};
use std::collections::BTreeMap;
use std::ffi::CStr;
use std::io::{BufRead as _, BufReader, Write as _};
use std::path::Path;
use std::process::{ChildStdout, Stdio};
use votequorum::{Call, Info, Notification, Shown};

const NAME: &CStr = c"Qdevice";
const NEXT_STEP: &str = "next";
const PEEK: &str = "peek";
const SHOW: &str = "show";

/// Reply of the device to every line.
#[derive(Debug, Clone, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub(crate) struct Reply {
    /// [`Shown`] as text.
    pub(super) shown: String,
    /// Members of each ring that has begun in this step.
    pub(super) new_rings: Vec<Vec<u32>>,
    /// Sequence number of the current ring.
    pub(super) ring: u64,
}

/// The running device, as the test program sees it. Dropping it kills the process.
#[derive(Debug)]
pub(crate) struct Device {
    child: Process,
    replies: BufReader<ChildStdout>,
}

impl Device {
    /// Starts the device. It replies once corosync accepts connections.
    pub(crate) fn start(helper: &Path, host: &Host) -> Result<Self> {
        let mut command = host.command(helper);
        command.arg("scripted-device");
        command.stdin(Stdio::piped()).stdout(Stdio::piped());
        let mut child = Process::start(&mut command).context("cannot start the device")?;
        let replies = BufReader::new(child.stdout.take().context("no pipe")?);
        Ok(Self { child, replies })
    }

    /// Discards the notifications and the error that earlier replies have shown.
    pub(super) fn begin_step(&mut self) -> Result<Reply> {
        self.ask(NEXT_STEP)
    }

    /// As [`Self::show`], but without cmap. That blocks if a membership change begins during the
    /// request.
    pub(super) fn peek(&mut self) -> Result<Reply> {
        self.ask(PEEK)
    }

    /// Returns all that the node shows. No membership change may be about to begin.
    pub(super) fn show(&mut self) -> Result<Reply> {
        self.ask(SHOW)
    }

    pub(crate) fn call(&mut self, call: Call) -> Result<Reply> {
        self.ask(&serde_json::to_string(&call)?)
    }

    fn ask(&mut self, line: &str) -> Result<Reply> {
        writeln!(self.child.stdin.as_mut().context("no pipe")?, "{line}")?;
        // This waits until a descriptor is readable. Each line has one reply, so the buffer is
        // empty.
        let has_replied = process::wait_for_exit(self.replies.get_ref(), SHORT_TIMEOUT);
        ensure!(has_replied, "the device does not reply to {line}");
        let mut reply = String::new();
        self.replies.read_line(&mut reply)?;
        serde_json::from_str(&reply).context("the device has exited")
    }
}

/// Runs the device until its input closes.
pub fn serve() -> Result<()> {
    let connect = || Ok(Votequorum::connect().ok());
    let mut session = Session {
        votequorum: interrupt::until("reply of corosync", SHORT_TIMEOUT, connect)?,
        cmap: Cmap::connect()?,
        ring: RingId::default(),
        members: Vec::new(),
        is_syncing: false,
        refusal: None,
        notifications: Vec::new(),
    };
    session.votequorum.track()?;
    session.dispatch()?;
    session.notifications.clear();
    for line in std::io::stdin().lines() {
        let line = line?;
        match line.as_str() {
            NEXT_STEP => (session.refusal, session.notifications) = (None, Vec::new()),
            PEEK | SHOW => {}
            call => session.call(serde_json::from_str(call)?),
        }
        session.dispatch()?;
        let waits_for_all = line == SHOW && !session.is_syncing && session.waits_for_all()?;
        let reply = serde_json::to_string(&session.reply(waits_for_all)?)?;
        writeln!(std::io::stdout(), "{reply}")?;
    }
    Ok(())
}

struct Session {
    votequorum: Votequorum,
    cmap: Cmap,
    ring: RingId,
    members: Vec<u32>,
    is_syncing: bool,
    refusal: Option<&'static str>,
    notifications: Vec<Notification>,
}

impl Session {
    fn call(&mut self, call: Call) {
        let votequorum = &mut self.votequorum;
        let result = match call {
            Call::Register => votequorum.register(NAME),
            Call::Unregister => votequorum.unregister(NAME),
            Call::Poll(vote) => votequorum.poll(NAME, vote.into(), self.ring),
            Call::PollOldRing => votequorum.poll(NAME, 1, RingId::default()),
            Call::MasterWins(is_on) => votequorum.master_wins(NAME, is_on.into()),
        };
        self.refusal = result.err().map(qdevice_corosync::CsError::name);
    }

    fn dispatch(&mut self) -> Result<()> {
        for event in self.votequorum.dispatch()? {
            let notification = if let Event::Membership { ring, nodes } = event {
                (self.ring, self.members) = (ring, nodes.ids().map(|id| id.0).collect());
                self.is_syncing = true;
                Notification::Membership(ring, self.members.clone())
            } else if let Event::Quorum { quorate, nodes } = event {
                self.is_syncing = false;
                let nodes = nodes.0.iter();
                let states = nodes.map(|node| (node.id.0, node.state == Some(NodeState::Member)));
                Notification::Quorum {
                    quorate: quorate == Quorate::Yes,
                    nodes: states.collect(),
                }
            } else if let Event::ExpectedVotes(votes) = event {
                Notification::ExpectedVotes(votes)
            } else {
                continue;
            };
            self.notifications.push(notification);
        }
        Ok(())
    }

    fn waits_for_all(&mut self) -> Result<bool> {
        let status = self.cmap.get("runtime.votequorum.wait_for_all_status")?;
        Ok(status == Some(CmapValue::U8(1)))
    }

    fn reply(&mut self, waits_for_all: bool) -> Result<Reply> {
        let own = self.votequorum.info(NodeId(0))?;
        let mut peers = BTreeMap::new();
        for &member in self.members.iter().filter(|&&id| id != own.node.0) {
            // A new member is unknown until its first message has arrived.
            if let Ok(info) = self.votequorum.info(NodeId(member)) {
                peers.insert(member, numbers(&info));
            }
        }
        let shown = Shown {
            own: numbers(&own),
            peers,
            waits_for_all,
            refusal: self.refusal,
            notifications: self.notifications.clone(),
        };
        let members_of = |notification: &Notification| match notification {
            Notification::Membership(_, members) => Some(members.clone()),
            Notification::Quorum { .. } | Notification::ExpectedVotes(_) => None,
        };
        Ok(Reply {
            shown: shown.to_string(),
            new_rings: self.notifications.iter().filter_map(members_of).collect(),
            ring: self.ring.seq,
        })
    }
}

const fn numbers(info: &qdevice_corosync::ffi::Info) -> Info {
    Info {
        node_votes: info.node_votes,
        expected_votes: info.expected_votes,
        highest_expected: info.highest_expected,
        total_votes: info.total_votes,
        quorum: info.quorum,
        device_votes: info.qdevice_votes,
        flags: info.flags,
    }
}
