//! Asks votequorum for its state.

use libqdevice::io::clock;
use libqdevice::report::QuorumView;
use std::sync::mpsc::channel;
use std::thread;
use std::time::Duration;

/// The votequorum that the tool asks.
#[derive(Debug, Clone, Copy)]
pub enum Votequorum {
    /// That of the corosync on this host.
    Local,
    /// None, for a daemon that runs without a real corosync.
    Absent,
    /// A simulated one, whose state this function returns.
    Simulated(fn() -> Result<QuorumView, String>),
}

impl Votequorum {
    /// Reads the state of votequorum. Has a time limit, because a hanging corosync never replies.
    pub(crate) fn view(self) -> Result<QuorumView, String> {
        match self {
            Self::Local => {}
            Self::Absent => return Err("This tool cannot ask votequorum".to_owned()),
            Self::Simulated(view) => return view(),
        }
        let heading = clock::heading("qdevice-quorum");
        let (sender, answer) = channel();
        // After a timeout nobody receives the answer, and the thread ends with the process.
        thread::spawn(move || drop(sender.send(corosync_qdevice::quorum_view(heading))));
        let late = |_| "votequorum did not answer in time".to_owned();
        answer.recv_timeout(TIMEOUT).map_err(late)?
    }
}

/// Time limit for a reply of votequorum.
const TIMEOUT: Duration = Duration::from_secs(5);
