//! Shows the state of votequorum on this node.

use crate::{doctor, table};
use libqdevice::base::NodeNames;
use libqdevice::io::clock;
use libqdevice::report::QuorumView;
use std::sync::mpsc::channel;
use std::thread;
use std::time::Duration;
use tool_common::cli::Format;
use tool_common::screen::Screen;
use tool_common::tool::{Exit, Tool, print};

/// Runs `--quorum`.
pub(super) fn run(tool: Tool, votequorum: Votequorum, format: Format) -> Exit {
    let view = match votequorum.view() {
        Ok(view) => view,
        Err(why) => {
            tool.complain(&why);
            return Exit::Unreachable;
        }
    };
    if format == Format::Json {
        return match serde_json::to_string(&view) {
            Ok(text) => print(&(text + "\n")),
            Err(_) => Exit::Internal,
        };
    }
    let screen = Screen::of_stdout();
    let names = doctor::node_names(&doctor::Places::default());
    print(&screen.paint(&table::quorum(&names, &view, screen.width)))
}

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
    /// Returns the state of votequorum as a table, for the status of a node.
    pub(super) fn table(self, names: &NodeNames, width: u16) -> String {
        if matches!(self, Self::Absent) {
            return String::new();
        }
        match self.view() {
            Ok(view) => format!("\n{}", table::quorum(names, &view, width)),
            Err(why) => format!("\nvotequorum: {why}\n"),
        }
    }

    /// Reads the state of votequorum. Has a time limit, because a hanging corosync never replies.
    pub(super) fn view(self) -> Result<QuorumView, String> {
        match self {
            Self::Local => {}
            Self::Absent => return Err("This tool cannot ask votequorum".to_owned()),
            Self::Simulated(view) => return view(),
        }
        let heading = clock::heading("qdevice-quorum");
        let (sender, answer) = channel();
        // After a timeout the receiver is gone and the thread ends with the process.
        thread::spawn(move || drop(sender.send(corosync_qdevice::quorum_view(heading))));
        let late = |_| "votequorum did not answer in time".to_owned();
        answer.recv_timeout(TIMEOUT).map_err(late)?
    }
}

/// Time limit for a reply of votequorum.
const TIMEOUT: Duration = Duration::from_secs(5);
