//! Shows the state of votequorum on this node.

use crate::site::{ConfFile, Votequorum, cmap_of};
use crate::table;
use libqdevice::base::NodeNames;
use libqdevice::client::node_names;
use qdevice_cli::screen::Screen;
use qdevice_cli::tool::{Exit, Tool, print};
use qdevice_system::Format;

/// Runs `quorum`.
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
    let names = ConfFile::Own.read().map(|conf| node_names(&cmap_of(&conf)));
    // The table then shows only the ids.
    let names = names.unwrap_or_default();
    print(&screen.paint(&table::quorum(&names, &view, screen.width)))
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
}
