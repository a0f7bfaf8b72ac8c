//! Statements before corosync has noticed a failure, with the token that crmsh sets in clouds.

use super::site::{ARBITER, N1, N2, Site};
use crate::cluster::Place;
use crate::interrupt;
use anyhow::{Result, ensure};
use std::time::Duration;

pub(super) const TOKEN: Duration = Duration::from_secs(30);

/// Words that would be false while node 1 has no power.
const FALSE: [&str; 8] = [
    "split brain",
    "both halves",
    "duplicate",
    "has a vote",
    "is in the cluster",
    "can see it",
    "network split (",
    "is separated",
];

/// The arbiter drops node 1 after 12 s, but corosync needs 66 s to form a ring without it.
pub(super) fn power_loss(site: &mut Site<'_>) -> Result<()> {
    site.wait_until_safe()?;
    site.cut_power(N1)?;
    let mut is_warned = false;
    interrupt::until("a ring without n1", 4 * TOKEN, || {
        let [status, nagios, rest] = statements(site)?;
        for text in [&status, &nagios, &rest] {
            let said = text.to_lowercase();
            let wrong = FALSE.iter().find(|words| said.contains(**words));
            ensure!(wrong.is_none(), "{wrong:?} is false: {text}");
        }
        if status.contains("n1 is not connected to") {
            ensure!(
                status.contains("does NOT survive the failure of n2")
                    && nagios.starts_with("WARNING"),
                "{status}{nagios}"
            );
            is_warned = true;
        }
        let is_mailed = rest.contains("n1 stopped responding (degraded)");
        Ok((is_mailed && status.contains("n1 is down or cut off")).then_some(()))
    })?;
    ensure!(is_warned, "n2 said nothing before corosync noticed");
    let mails = &["n1 is not connected to", "n1 stopped responding"];
    site.expect_mails(50, [&[], mails, mails])
}

/// Returns `status` and Nagios of node 2, and everything else that it and the arbiter have said.
fn statements(site: &Site<'_>) -> Result<[String; 3]> {
    let output = |place: Place, command| anyhow::Ok(site.tool(place, &[command])?.stdout);
    let (status, nagios) = (output(N2, "status")?, site.nagios(N2)?);
    let mut rest = output(N2, "forecast")? + &output(ARBITER, "status")? + &site.nagios(ARBITER)?;
    for place in [N2, ARBITER] {
        rest += &(output(place, "doctor")? + &site.mailbox(place)?);
    }
    Ok([status, nagios, rest])
}
