//! The command `force-quorum`: the device casts its vote although nodes are down and no arbiter
//! answers.

use crate::outcome::{self, problem};
use crate::setup::{NewVote, check_earlier_arbiters};
use crate::{order, reports};
use anyhow::bail;
use libqdevice::base::NodeId;
use libqdevice::report::DeviceReport;
use qdevice_cli::change::{self, Change, ChangeOptions};
use qdevice_cli::cli::Context;
use qdevice_cli::tool::Exit;
use qdevice_cli::words;
use qdevice_system::answer::TextRequest;
use qdevice_system::ipc::Command;
use qdevice_system::problem::Problem;

pub(crate) fn run(context: &Context, options: ChangeOptions) -> Exit {
    change::run(context, "force-quorum", options, |change| {
        let daemon = context.daemon();
        let status = reports::status(daemon)?;
        daemon.text(&TextRequest::brief(Command::CheckForceQuorum))?;
        check_earlier_arbiters(daemon, &status, NewVote::Forced)?;
        change.confirm(&danger(&status))?;
        let action = "Cast the device's vote without an arbiter";
        let Some(_connection) = change.step(action, || order::give(daemon, "force-quorum"))? else {
            return Ok(());
        };
        let ordered = reports::status(daemon)?;
        if let Some(forced) = ordered.forced.filter(|forced| !forced.is_cast) {
            let millis = forced
                .starts_at_ms
                .0
                .saturating_sub(ordered.heading.at_ms.0);
            change.note(&format!(
                "Waiting {} s to be sure that the leases of the missing nodes have expired. Press Ctrl-C to cancel.",
                millis.div_ceil(1_000)
            ));
        }
        let status = outcome::wait(daemon, |now| {
            now.forced
                .is_none_or(|forced| forced.is_cast && now.quorate)
        })?;
        report_result(&status, change)
    })
}

fn danger(status: &DeviceReport) -> String {
    let absent = status.absent();
    if absent.is_empty() {
        return "This node will vote without an arbiter. This causes split brain if a node that is not listed in corosync.conf \
            is still running."
            .to_owned();
    }
    format!(
        "{} must be powered off and must stay off until {} can reach this node. Otherwise this command causes split brain.",
        words::sentence(&words::nodes(&status.names(), &absent)),
        words::verb(&absent, "it", "they"),
    )
}

fn report_result(status: &DeviceReport, change: &mut Change) -> anyhow::Result<()> {
    change.detail("quorate", status.quorate);
    change.detail("forced", status.forced.is_some());
    match (status.forced, status.quorate) {
        (Some(_), true) => change.note(
            "This node is quorate. The forced vote is withdrawn automatically when a node joins, leaves or stalls, when \
             corosync-qdevice stops, or when an arbiter makes a decision.",
        ),
        (Some(_), false) => bail!(Problem::by_hand(
            "The device is casting its vote, but votequorum reports no quorum",
            "run corosync-quorumtool -s, and compare the votes with corosync.conf"
        )),
        (None, true) => change.note("This node is quorate and no longer needs the forced vote."),
        (None, false) => bail!(
            "The vote was not forced, because the membership has changed or an arbiter is responding again. {}",
            problem(status)
        ),
    }
    let members = status.membership.iter().copied();
    let others: Vec<NodeId> = members.filter(|node| *node != status.node).collect();
    if status.forced.is_some() && !others.is_empty() {
        change.note(&format!(
            "Each node counts only the vote of its own device, so run this command on {} too.",
            words::nodes(&status.names(), &others)
        ));
    }
    Ok(())
}
