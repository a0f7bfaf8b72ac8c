//! The command `take-over`: the nodes count a new arbiter without the nodes that are down.

use crate::reports;
use libqdevice::ipc::Command;
use tool_common::answer::TextRequest;
use tool_common::change::{self, ChangeOptions};
use tool_common::cli::Context;
use tool_common::tool::Exit;

pub(crate) fn run(context: &Context, options: ChangeOptions) -> Exit {
    change::run(context, "take-over", options, |change| {
        let daemon = context.daemon();
        reports::status(daemon)?;
        change.confirm(
            "A take-over causes split brain if a missing node still runs and has the vote of the earlier arbiter.",
        )?;
        let request = TextRequest::brief(Command::TakeOver);
        let action = "Count the arbiters in corosync.conf without the missing nodes";
        if let Some(reply) = change.step(action, || Ok(daemon.text(&request)?))? {
            change.note(reply.trim_end());
        }
        Ok(())
    })
}
