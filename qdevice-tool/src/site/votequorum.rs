//! Asks votequorum for its state.

use libqdevice::base::Millis;
use libqdevice::report::QuorumView;
use qdevice_system::clock;
use qdevice_system::deadline::{ask, within};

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
            Self::Absent => return Err("This tool cannot query votequorum".to_owned()),
            Self::Simulated(view) => return view(),
        }
        let heading = clock::heading("qdevice-quorum");
        within(TIMEOUT, || {
            ask("votequorum", || qdevice_corosync::quorum_view(heading))
                .answer()
                .map_err(|late| late.to_string())?
        })
    }
}

/// Time limit for a reply of votequorum.
const TIMEOUT: Millis = Millis(5_000);
