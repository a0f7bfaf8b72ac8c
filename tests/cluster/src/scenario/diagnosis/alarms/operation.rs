//! Situations from everyday operation, judged by the JSON of the mails.

use super::site::{ARBITER, MAIL_OUTAGE, N1, N2, Site, pause};
use crate::interrupt;
use anyhow::{Result, ensure};
use serde_json::json;
use std::time::Duration;

pub(super) fn mail_outage(site: &mut Site<'_>) -> Result<()> {
    for place in [N2, ARBITER] {
        site.host(place)?.succeed("touch", &[MAIL_OUTAGE])?;
    }
    site.cut_power(N1)?;
    pause(20)?;
    expect_failed_hooks(site)?;
    site.cluster.restart_qdevice(2, Duration::ZERO)?;
    pause(5)?;
    site.shut_down(ARBITER)?;
    site.cluster.start_qnetd(&[])?;
    expect_failed_hooks(site)?;
    for place in [N2, ARBITER] {
        site.host(place)?.succeed("rm", &[MAIL_OUTAGE])?;
    }
    for place in [N2, ARBITER] {
        site.expect_record(
            place,
            &json!({"problems": ["node-missing"], "planned": false}),
        )?;
    }
    site.expect_restarts([0; 3])
}

fn expect_failed_hooks(site: &Site<'_>) -> Result<()> {
    for place in [N2, ARBITER] {
        interrupt::until(
            &format!("a failed hook on {place:?}"),
            Duration::from_secs(60),
            || {
                pause(2)?;
                Ok(site
                    .tool(place, &["doctor", "--json"])?
                    .stdout
                    .contains("\"hook-failed\"")
                    .then_some(()))
            },
        )?;
    }
    Ok(())
}

pub(super) fn mute(site: &mut Site<'_>) -> Result<()> {
    const MUTED: &str = "mail about cluster \"test\" is MUTED until";
    site.tool(N2, &["mute", "--for", "4h"])?.success("mute")?;
    site.tool(ARBITER, &["mute", "test", "--for", "4h"])?
        .success("mute")?;
    site.cut_power(N1)?;
    for place in [N2, ARBITER] {
        site.expect_event(place, &json!({"problems": ["node-missing"]}))?;
    }
    site.cluster.restart_qdevice(2, Duration::ZERO)?;
    pause(5)?;
    site.shut_down(ARBITER)?;
    site.cluster.start_qnetd(&[])?;
    // A daemon mails a stored problem once the nodes have had the time to connect.
    pause(40)?;
    site.expect_mails(1, [&[]; 3])?;
    for place in [N2, ARBITER] {
        site.expect_output(place, &["status"], MUTED)?;
        site.expect_output(place, &["history"], "muted the mail about cluster test")?;
    }
    crate::reports::check(site.cluster)?;
    site.tool(N2, &["unmute"])?.success("unmute")?;
    site.expect_mails(30, [&[], &["n1"], &[]])?;
    site.tool(ARBITER, &["mute", "test", "--for", "2s"])?
        .success("mute")?;
    site.expect_mails(30, [&[], &[], &["n1"]])
}

pub(super) fn shutdown(site: &mut Site<'_>) -> Result<()> {
    let stopped = json!({"problems": ["node-stopped"], "planned": true});
    site.shut_down(N1)?;
    site.expect_event(ARBITER, &stopped)?;
    site.expect_output(
        N2,
        &["metrics"],
        "corosync_qdevice_node_shut_down{node_id=\"1\"} 1",
    )?;
    for action in ["-I", "-D"] {
        site.host(ARBITER)?.succeed(
            "iptables",
            &[
                action,
                "INPUT",
                "-p",
                "tcp",
                "-j",
                "REJECT",
                "--reject-with",
                "tcp-reset",
            ],
        )?;
        pause(2)?;
    }
    pause(45)?;
    site.expect_output(N2, &["-s", "--json"], "\"connects\":2")?;
    for place in [N2, ARBITER] {
        site.expect_event(place, &stopped)?;
    }
    site.shut_down(N2)?;
    site.expect_event(
        ARBITER,
        &json!({"new": "gone", "reason": "cluster-stopped", "planned": true}),
    )?;
    let events = site.events(ARBITER)?;
    ensure!(events.len() == 2, "{events:#?}");
    pause(10)?;
    site.expect_mails(1, [&[]; 3])?;
    site.expect_output(
        ARBITER,
        &["metrics"],
        "corosync_qnetd_cluster_shut_down{cluster=\"test\"} 1",
    )?;
    site.expect_output(ARBITER, &["status"], "Cluster \"test\" is shut down.")?;
    site.expect_output(ARBITER, &["clusters"], "shut down")?;
    crate::reports::check(site.cluster)
}

pub(super) fn reboots(site: &mut Site<'_>) -> Result<()> {
    for place in [ARBITER, N1].repeat(4) {
        site.shut_down(place)?;
        pause(15)?;
        site.start(place)?;
        site.wait_until_safe()?;
        pause(12)?;
    }
    site.expect_mails(1, [&[]; 3])?;
    site.expect_restarts([0; 3])?;
    site.cut_power(ARBITER)?;
    let lost: &[&str] = &["has no connection to the arbiter"];
    site.expect_mails(30, [lost, lost, &[]])
}

pub(super) fn crash(site: &mut Site<'_>) -> Result<()> {
    site.shut_down(ARBITER)?;
    pause(30)?;
    site.start(ARBITER)?;
    for node in [N1, N2] {
        site.expect_event(node, &json!({"new": "ok"}))?;
    }
    site.expect_mails(1, [&[]; 3])?;
    site.cluster.take_qnetd()?.kill()?;
    let lost: &[&str] = &["has no connection to the arbiter"];
    site.expect_mails(20, [lost, lost, &[]])
}

pub(super) fn revocation(site: &mut Site<'_>) -> Result<()> {
    site.tool(ARBITER, &["certs", "revoke", "test", "--yes"])?
        .success("certs revoke")?;
    site.expect_record(
        ARBITER,
        &json!({"new": "gone", "reason": "client-rejected"}),
    )?;
    site.expect_output(ARBITER, &["status", "--json"], "\"rejected\":true")?;
    crate::reports::check(site.cluster)
}
