//! A night in which a node dies and the arbiter host then loses power. The arbiter alone must be
//! able to tell what happened.

use super::site::{ARBITER, N1, N2, Site, pause};
use crate::clock::Moment;
use crate::cluster::Place;
use crate::interrupt;
use crate::scenario::steps::partitions::{wait_for_no_quorum, wait_for_survivor};
use anyhow::{Context as _, Result, ensure};
use std::time::Duration;

pub(super) fn night(site: &mut Site<'_>) -> Result<()> {
    // A failure within seconds of the start would belong to the start.
    pause(5)?;
    site.cut_power(N2)?;
    wait_for_survivor(site.cluster, 1)?;
    site.expect_mails(60, [&["n2"], &[], &["n2 stopped responding"]])?;

    site.cut_power(ARBITER)?;
    let lost_at = wait_for_no_quorum(site.cluster, &[1])?;
    // Only the node sees this part of the outage.
    pause(5)?;
    let host = site.host(ARBITER)?;
    host.write("/etc/corosync/boot_id", NEXT_BOOT)?;
    host.succeed("mount", &["--bind", "/etc/corosync/boot_id", BOOT_ID])?;
    site.start(ARBITER)?;
    let regained_at = wait_for_survivor(site.cluster, 1)?;
    wait_for_mail(site, N1, "quorum is back, but")?;
    site.start(N2)?;
    site.cluster.wait_for_all_votes()?;

    wait_for_mail(site, ARBITER, OUTAGE)?;
    wait_for_mail(site, N1, OUTAGE)?;
    let history = site.tool(ARBITER, &["history", "test", "--since", "1 hour ago"])?;
    let history = history.success("history")?;
    println!("{history}");
    // The first start of the cluster comes before the night.
    let mut lines = history.lines().skip_while(|line| !line.contains(OUTAGE));
    let account = lines.clone().take_while(|line| !line.is_empty());
    ensure!(account.count() <= 10, "the account is too long");
    for fact in FACTS {
        let found = lines.find(|line| line.contains(fact));
        found.with_context(|| format!("the history lacks this in its place: {fact}"))?;
    }
    check_length(&history, lost_at, regained_at)?;
    let history = site.tool(N1, &["history"])?.success("history")?;
    println!("{history}");
    check_length(&history, lost_at, regained_at)
}

const OUTAGE: &str = "n1 had no quorum from ";

const FACTS: [&str; 7] = [
    OUTAGE,
    "n2 stopped responding",
    "the partition of n1 got the vote, because",
    "the arbiter went down without a clean stop, and its host rebooted",
    "s for n2's vote to expire",
    "cannot know whether n2 had quorum",
    "The cluster was healthy again",
];

const BOOT_ID: &str = "/proc/sys/kernel/random/boot_id";
const NEXT_BOOT: &str = "0b007000-0000-4000-8000-000000000002\n";

/// Compares the length of the outage in an account with the one that votequorum has shown.
fn check_length(history: &str, lost_at: Moment, regained_at: Moment) -> Result<()> {
    let seconds = history
        .split_once(OUTAGE)
        .and_then(|(_, rest)| rest.split_once('(')?.1.split_once(" s)")?.0.parse().ok());
    let told = Duration::from_secs(seconds.context("the account has no length")?);
    let real = regained_at.since(lost_at);
    // The account rounds to seconds, and the watchers may be a second late.
    let is_close = told.abs_diff(real) <= Duration::from_secs(2);
    ensure!(is_close, "the outage lasted {real:?}, not {told:?}");
    Ok(())
}

fn wait_for_mail(site: &Site<'_>, place: Place, text: &str) -> Result<()> {
    interrupt::until(text, Duration::from_secs(90), || {
        Ok(site.mailbox(place)?.contains(text).then_some(()))
    })
    .with_context(|| format!("the mails are {:?}", site.mailbox(place)))
}
