//! Each function takes the cause of a [limit](crate::Limit) out of a plan. The plan must then do
//! without that limit.

use crate::device::TIMEOUT;
use crate::file::Key;
use crate::plan::{FaultKind, Plan};
use libqdevice::base::Algorithm;

fn remove(plan: &mut Plan, is_cause: fn(&FaultKind) -> bool) {
    plan.faults.retain(|fault| !is_cause(&fault.kind));
}

pub(crate) fn test_algorithm(plan: &mut Plan) {
    if plan.algorithm == Algorithm::Test {
        plan.algorithm = Algorithm::Lms;
    }
}

pub(crate) fn overruling(plan: &mut Plan) {
    remove(plan, |kind| matches!(kind, FaultKind::ExpectVotes(..)));
}

pub(crate) fn stored_state(plan: &mut Plan) {
    remove(plan, |kind| {
        matches!(
            kind,
            FaultKind::List { .. }
                | FaultKind::SetUpAgain(_)
                | FaultKind::Clone(_)
                | FaultKind::RollBack(_)
                | FaultKind::FullDisk(_)
        )
    });
}

pub(crate) fn clones(plan: &mut Plan) {
    plan.clones = false;
}

pub(crate) fn old_quorum(plan: &mut Plan) {
    plan.old_quorum = None;
    remove(plan, |kind| {
        matches!(
            kind,
            FaultKind::Edit(Key::AddDevice(..) | Key::RemoveDevice(_)) | FaultKind::Join(..)
        )
    });
}

pub(crate) fn changes_of_votes(plan: &mut Plan) {
    old_quorum(plan);
    remove(plan, |kind| match kind {
        FaultKind::Edit(Key::WaitForAll(_)) => false,
        FaultKind::Edit(_)
        | FaultKind::AddNode(_)
        | FaultKind::Install(_)
        | FaultKind::Uninstall(_) => true,
        _ => false,
    });
}

pub(crate) fn expected_votes(plan: &mut Plan) {
    if let Some(votes) = &mut plan.votes {
        votes.expected = None;
    }
    remove(plan, |kind| {
        matches!(kind, FaultKind::Edit(Key::ExpectedVotes(_)))
    });
}

pub(crate) fn long_timeout(plan: &mut Plan) {
    plan.timeout = plan.timeout.min(TIMEOUT);
}

pub(crate) fn pauses(plan: &mut Plan) {
    remove(plan, |kind| matches!(kind, FaultKind::Pause(_)));
}

pub(crate) fn suspends(plan: &mut Plan) {
    remove(plan, |kind| {
        matches!(kind, FaultKind::Suspend(_) | FaultKind::Pause(_))
    });
}

pub(crate) fn wait_for_all(plan: &mut Plan) {
    plan.wait_for_all = false;
    remove(plan, |kind| {
        matches!(kind, FaultKind::Edit(Key::WaitForAll(_)))
    });
}

pub(crate) fn c_nodes(plan: &mut Plan) {
    plan.c_nodes = 0;
    remove(plan, |kind| matches!(kind, FaultKind::SwapNodes(_)));
}

fn has_c_nodes(plan: &Plan) -> bool {
    let mut with_our_nodes = plan.clone();
    c_nodes(&mut with_our_nodes);
    with_our_nodes != *plan
}

pub(crate) fn stalls_of_c_nodes(plan: &mut Plan) {
    if has_c_nodes(plan) {
        suspends(plan);
        remove(plan, |kind| matches!(kind, FaultKind::StopDevice(_)));
    }
}

pub(crate) fn resets_of_c_nodes(plan: &mut Plan) {
    if !has_c_nodes(plan) {
        return;
    }
    remove(plan, |kind| {
        matches!(
            kind.of_one(),
            FaultKind::Reset(_) | FaultKind::ResetForServer(_)
        )
    });
}

pub(crate) fn c_arbiters(plan: &mut Plan) {
    plan.c_servers.clear();
    plan.server_settings = plan.server_settings.replace("vote_handover=c", "");
    remove(plan, |kind| matches!(kind, FaultKind::SwapServer(_)));
}

pub(crate) fn c_programs(plan: &mut Plan) {
    c_nodes(plan);
    c_arbiters(plan);
}

/// Every step that restarts the daemon is a cause too.
/// The last cause is the first start of the daemons, after the device has been added to a running
/// cluster.
pub(crate) fn dead_daemons(plan: &mut Plan) {
    let faults = plan.faults.len();
    remove(plan, |kind| {
        matches!(
            kind,
            FaultKind::StopDevice(_)
                | FaultKind::KillDevice(_)
                | FaultKind::EndDevice(_)
                | FaultKind::RestartDevice(_)
                | FaultKind::Busy(_)
                | FaultKind::List { .. }
                | FaultKind::ReplaceServers { .. }
                | FaultKind::SetUpAgain(_)
                | FaultKind::SwapNodes(_)
                | FaultKind::TakeOverOn(_)
        )
    });
    if plan.faults.len() == faults {
        old_quorum(plan);
    }
}

pub(crate) fn no_dead_peer_detection(plan: &mut Plan) {
    plan.server_settings = plan.server_settings.replace("dpd_enabled=off", "");
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::plan::Fault;

    #[test]
    fn first_start_is_last_cause_of_dead_daemon() {
        let add_device = FaultKind::Edit(Key::AddDevice(None, None));
        let mut plan = Plan::quiet(0, Algorithm::Lms, 2);
        plan.faults = [FaultKind::KillServer, add_device, FaultKind::KillDevice(0)]
            .map(|kind| Fault {
                at: 30_000,
                duration: 1_000,
                kind,
            })
            .into();
        for left in [2, 1, 1] {
            dead_daemons(&mut plan);
            assert_eq!(plan.faults.len(), left);
        }
    }
}
