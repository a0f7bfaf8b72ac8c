//! The command `take-over`: the nodes count a new arbiter without the nodes that are down.

use crate::outcome::{self, problem};
use crate::setup::commands::end_wait_for_nodes;
use crate::setup::{NewVote, check_earlier_arbiters};
use crate::site::{Votequorum, has_change_marker};
use crate::{order, reports};
use anyhow::bail;
use libqdevice::base::Vote;
use libqdevice::report::{DeviceReport, NoTakeOver, check_take_over};
use qdevice_cli::change::{self, ChangeOptions};
use qdevice_cli::cli::Context;
use qdevice_cli::tool::Exit;
use qdevice_health::judgement::judge;

const WARNING: &str = "A takeover causes split brain if a missing node is still running and has the vote of the previous arbiter.";

pub(crate) fn run(context: &Context, votequorum: Votequorum, options: ChangeOptions) -> Exit {
    change::run(context, "take-over", options, |change| {
        let daemon = context.daemon();
        let status = reports::status(daemon)?;
        if waits_for_absent_nodes(&status) {
            check_earlier_arbiters(daemon, &status, NewVote::OfConfiguredArbiters)?;
            change.confirm(WARNING)?;
            return end_wait_for_nodes(context, votequorum, change);
        }
        match check_take_over(&status) {
            Ok(()) => {}
            Err(why @ NoTakeOver::Unnecessary(_)) if status.quorate => {
                change.note(&why.to_string());
                return Ok(());
            }
            Err(NoTakeOver::Unnecessary(arbiters)) => bail!(
                "A takeover would not restore quorum, because this node is already using the vote of {arbiters}. {}",
                problem(&status)
            ),
            Err(why) => return Err(why.into()),
        }
        check_earlier_arbiters(daemon, &status, NewVote::OfConfiguredArbiters)?;
        change.confirm(WARNING)?;
        let action = "Activate the arbiters in corosync.conf without the missing nodes";
        let Some(_connection) = change.step(action, || order::give(daemon, "take-over"))? else {
            return Ok(());
        };
        change.note(
            "Waiting to be sure that the previous arbiter's votes have expired. Press Ctrl-C to cancel.",
        );
        let waits_for_all = || {
            let view = votequorum.view();
            view.is_ok_and(|view| view.has_vote(view.node) && !view.quorate && view.waits_for_all())
        };
        // A forced vote must not end the wait, because the order would end with it.
        let status = outcome::wait(daemon, |now| {
            now.cast.vote == Vote::Ack
                && check_take_over(now).is_err()
                && (now.quorate || waits_for_all())
        })?;
        if !status.quorate || status.cast.vote != Vote::Ack {
            let health = judge(&status, votequorum.view().ok().as_ref());
            bail!("The takeover did not restore quorum. {health}");
        }
        change.note("This node has the vote and is quorate.");
        Ok(())
    })
}

/// Whether a command has changed the arbiters beside a C program, and waits for nodes that are
/// down. The daemon cannot end that wait.
fn waits_for_absent_nodes(status: &DeviceReport) -> bool {
    check_take_over(status) == Err(NoTakeOver::Joining)
        && !status.absent().is_empty()
        && has_change_marker()
}
