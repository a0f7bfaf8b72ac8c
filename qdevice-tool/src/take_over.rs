//! The command `take-over`: the nodes count a new arbiter without the nodes that are down.

use crate::outcome::{self, problem};
use crate::{order, setup};
use anyhow::bail;
use libqdevice::base::Vote;
use libqdevice::report::{NoTakeOver, check_take_over};
use tool_common::change::{self, ChangeOptions};
use tool_common::cli::Context;
use tool_common::tool::Exit;

pub(crate) fn run(context: &Context, options: ChangeOptions) -> Exit {
    change::run(context, "take-over", options, |change| {
        let daemon = context.daemon();
        let status = setup::status_unless_joining(daemon)?;
        match check_take_over(&status) {
            Ok(()) => {}
            Err(why @ NoTakeOver::Unnecessary(_)) if status.quorate => {
                change.note(&why.to_string());
                return Ok(());
            }
            Err(NoTakeOver::Unnecessary(arbiters)) => bail!(
                "A take-over would not restore the quorum, because this node already counts the vote of {arbiters}. {}",
                problem(&status)
            ),
            Err(why) => return Err(why.into()),
        }
        change.confirm(
            "A take-over causes split brain if a missing node still runs and has the vote of the earlier arbiter.",
        )?;
        let action = "Count the arbiters in corosync.conf without the missing nodes";
        let Some(_connection) = change.step(action, || order::give(daemon, "take-over"))? else {
            return Ok(());
        };
        change.note(
            "Waiting until the votes of the earlier arbiter must have ended. Ctrl-C cancels the command.",
        );
        // A forced vote must not end the wait, because the order would end with it.
        let status = outcome::wait(daemon, |now| {
            now.quorate && now.cast.vote == Vote::Ack && check_take_over(now).is_err()
        })?;
        if !status.quorate || status.cast.vote != Vote::Ack {
            bail!(
                "The take-over has not brought the vote. {}",
                problem(&status)
            );
        }
        change.note("This node has the vote and is quorate.");
        Ok(())
    })
}
