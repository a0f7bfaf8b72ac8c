//! The command `shutdown` of both tools.

use crate::change::{self, ChangeOptions};
use crate::cli::Context;
use crate::tool::Exit;
use qdevice_system::answer::{Failed, TextRequest};
use qdevice_system::ipc::Command;
use qdevice_system::ipc_client::connect;

/// Asks the daemon to end. `danger` says what the clusters lose by that.
pub fn run(context: &Context, options: ChangeOptions, danger: &str) -> Exit {
    change::run(context, "shutdown", options, |change| {
        connect(&context.socket).map_err(Failed::Connect)?;
        change.confirm(danger)?;
        let request = TextRequest::brief(Command::Shutdown);
        change.step("Shut the daemon down", || {
            Ok(context.daemon().text(&request)?)
        })?;
        Ok(())
    })
}
