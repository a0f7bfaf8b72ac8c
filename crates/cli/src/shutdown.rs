//! The command `shutdown` of both tools.

use crate::answer::{Failed, TextRequest};
use crate::change::{self, ChangeOptions};
use crate::cli::Context;
use crate::tool::Exit;
use libqdevice::io::ipc_client::connect;
use libqdevice::ipc::Command;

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
