//! Other clusters without certificates at the same arbiter, with their own name or the same.

use super::neighbour::{Neighbour, Refusal, reboot_beside, start_all, stop_all};
use crate::cluster::EVENT_TIMEOUT;
use crate::conf::{CLUSTER, Tls};
use crate::keys::enrol;
use crate::program::Side;
use crate::scenario::steps::administrator::shell;
use crate::scenario::steps::arbiters::{CERTIFICATES, OLD, boot, restart_arbiter, with_arbiter};
use crate::scenario::{Outcome, Scenario, Stage, only_ours};
use anyhow::Result;

pub(super) fn scenarios() -> Vec<Scenario> {
    vec![
        Scenario::new(
            "tls-namesake",
            "a cluster without certificates gets the vote, but not under the name of one with them",
            |stage| namesake(stage, stage.pairing.qdevice),
        ),
        Scenario::new(
            "tls-namesake-c",
            "like tls-namesake, but the clusters without certificates run the C version",
            only_ours(|stage| namesake(stage, Side::C)),
        )
        .against_c()
        .release_only(),
    ]
}

const CERTIFICATE_IN_USE: Refusal = Refusal {
    code: "certificate-required",
    of_node: &["a node that does is connected under the name"],
    of_arbiter: "is not known as a member of the connected cluster",
};

const REQUIRES_TLS: Refusal = Refusal {
    code: "certificate-required",
    of_node: &["have reported tls: required", FORGET],
    of_arbiter: "have reported tls: required",
};

const FORGET: &str = "corosync-qnetd-tool forget test";

/// `side` is the program of the clusters without certificates.
fn namesake(stage: &Stage<'_>, side: Side) -> Result<Outcome> {
    if stage.pairing.qnetd == Side::C {
        return Ok(Outcome::LEFT_OUT);
    }
    stage.with_cluster(with_arbiter(OLD, Tls::Required), |cluster, _| {
        enrol(cluster, CERTIFICATES)?;
        cluster.start_qnetd(&["-s", "on"])?;
        boot(cluster)?;
        let mut plain = with_arbiter(OLD, Tls::Off);
        plain.name = "staging";
        Neighbour::start(cluster, &plain, 60, side)?.wait_for_vote()?;

        plain.name = CLUSTER;
        let mut namesake = Neighbour::start(cluster, &plain, 50, side)?;
        // C nodes do not tell the arbiter that they require TLS.
        let refusal = match stage.pairing.qdevice {
            Side::Ours => &REQUIRES_TLS,
            Side::C => &CERTIFICATE_IN_USE,
        };
        reboot_beside(cluster, 2, &namesake, refusal)?;
        namesake.ensure_never_quorate()?;

        stop_all(cluster)?;
        if stage.pairing.qdevice == Side::Ours {
            restart_arbiter(cluster, &["-s", "on"])?;
            namesake.expect_refusal(cluster, &REQUIRES_TLS)?;
            namesake.ensure_never_quorate()?;
            shell(cluster, cluster.qnetd_host(), FORGET)?;
        }
        namesake.wait_for_vote()?;

        start_all(cluster)?;
        let goal = "no quorum in the displaced cluster";
        let votes = &namesake.votes;
        votes.settle(goal, EVENT_TIMEOUT, |now| !now.node(2).in_service())?;
        namesake.node.check()
    })
}
