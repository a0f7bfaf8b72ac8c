//! The mails of each host, and what the monitoring shows meanwhile, with default times.
//!
//! With `MAILBOXES=DIR`, each scenario leaves its mailboxes there for reading.

mod incident;
mod long_token;
mod operation;
mod site;

use crate::conf::{Conf, Device, Tls};
use crate::scenario::steps::administrator::enrol_two_nodes;
use crate::scenario::{Outcome, Scenario, Stage, only_ours};
use anyhow::{Result, ensure};
use serde_json::json;
use site::{ARBITER, HOSTS, N1, N2, Site, pause};
use std::path::Path;
use std::time::Duration;

pub(super) fn scenarios() -> Vec<Scenario> {
    vec![
        scenario(
            "alarms-death",
            "node 1 loses its link to the arbiter, and later its power",
            death_after_lost_link,
        ),
        scenario_with_token(
            long_token::TOKEN,
            Tls::Off,
            "alarms-long-token",
            "node 1 loses its power with token: 30000, and nobody claims that it is alive",
            long_token::power_loss,
        ),
        scenario(
            "alarms-incident",
            "node 2 dies, the arbiter host loses power, and history and mail tell that night",
            incident::night,
        ),
        scenario(
            "alarms-lost-cluster",
            "the arbiter loses all nodes, restarts, and is told to forget the cluster",
            lost_cluster,
        ),
        scenario(
            "alarms-split",
            "node 2 loses a split, is fenced, and sends its all-clear after the boot",
            lost_split,
        ),
        scenario(
            "alarms-mail-outage",
            "node 1 dies while the mail servers are down, and the other daemons are restarted",
            operation::mail_outage,
        ),
        scenario(
            "alarms-mute",
            "node 1 dies while the other hosts are muted, and their daemons are restarted",
            operation::mute,
        ),
        scenario(
            "alarms-shutdown",
            "node 1 shuts down, the connection of node 2 is reset, and node 2 shuts down too",
            operation::shutdown,
        ),
        scenario_with(
            Tls::Required,
            "alarms-crash",
            "a clean stop of the arbiter sends no mail, but its crash does",
            operation::crash,
        )
        .release_only(),
        scenario(
            "alarms-reboots",
            "the arbiter and node 1 are rebooted in turn, four times each, and the arbiter then dies",
            operation::reboots,
        )
        .release_only(),
        scenario_with(
            Tls::Required,
            "alarms-revoked",
            "the certificate of the cluster is revoked",
            operation::revocation,
        )
        .release_only(),
        scenario(
            "alarms-routine",
            "updates and outages of 5 s send nothing, also with damaged and read-only files",
            routine,
        )
        .release_only(),
        scenario(
            "alarms-drill",
            "a patching round sends no mail, and the failure after the drill is mailed as usual",
            patching_and_drill,
        )
        .release_only(),
        scenario(
            "alarms-fast-flapping",
            "the link of node 1 to the arbiter is down for 15 of every 20 s",
            fast_flapping,
        )
        .release_only(),
        scenario(
            "alarms-slow-flapping",
            "the link of node 1 to the arbiter is down for 35 s, then up for 20 s",
            slow_flapping,
        )
        .release_only(),
        scenario(
            "alarms-even-flapping",
            "the link of node 1 to the arbiter is down for 20 s, then up for 20 s",
            even_flapping,
        )
        .release_only(),
        scenario(
            "alarms-power-cut",
            "after a power cut, only the arbiter boots",
            power_cut,
        )
        .release_only(),
    ]
}

fn scenario(
    name: &'static str,
    about: &'static str,
    act: fn(&mut Site<'_>) -> Result<()>,
) -> Scenario {
    scenario_with(Tls::Off, name, about, act)
}

fn scenario_with(
    tls: Tls,
    name: &'static str,
    about: &'static str,
    act: fn(&mut Site<'_>) -> Result<()>,
) -> Scenario {
    scenario_with_token(Duration::from_secs(3), tls, name, about, act)
}

fn scenario_with_token(
    token: Duration,
    tls: Tls,
    name: &'static str,
    about: &'static str,
    act: fn(&mut Site<'_>) -> Result<()>,
) -> Scenario {
    let play = move |stage: &Stage<'_>| -> Result<Outcome> {
        let conf = Conf {
            token,
            ..Conf::of_nodes(
                2,
                Device {
                    tls,
                    ..Device::with_default_times()
                },
            )
        };
        stage.with_cluster(conf, |cluster, _| {
            if tls != Tls::Off {
                enrol_two_nodes(cluster)?;
            }
            let mut site = Site::boot(cluster)?;
            let result = act(&mut site);
            if let Some(directory) = std::env::var_os("MAILBOXES") {
                site.save(&Path::new(&directory).join(name))?;
            }
            result
        })
    };
    Scenario::new(name, about, only_ours(play))
}

const NONE: &[&str] = &[];
const CLEAR: &[&str] = &["all clear (ok)"];
const DEATH: &[&str] = &["n1 stopped responding (degraded)"];
const NO_ARBITER: &[&str] = &["has no connection to the arbiter"];
const APART: &[&str] = &["n1 is not connected to"];
const UNSTABLE: &str = "n1 keeps losing the connection";
const LOST: &[&str] = &["the cluster may be down (gone)"];
const SPLIT: [&[&str]; 3] = [
    &["n2 stopped responding"],
    &["n2 has no quorum (inquorate)"],
    &["n2 is separated from other nodes"],
];

fn death_after_lost_link(site: &mut Site<'_>) -> Result<()> {
    site.cluster.cut(&[N1], &[ARBITER])?;
    site.expect_mails(50, [NO_ARBITER, APART, APART])?;
    site.cut_power(N1)?;
    site.expect_mails(50, [NONE, DEATH, DEATH])?;
    site.start(N1)?;
    site.expect_mails(50, [CLEAR; 3])?;
    site.expect_restarts([1, 0, 0])
}

fn lost_cluster(site: &mut Site<'_>) -> Result<()> {
    let forget = ["forget", "test"];
    site.expect_output(ARBITER, &forget, "while its nodes are connected")?;
    site.cut_power(N1)?;
    site.expect_mails(50, [NONE, DEATH, DEATH])?;
    site.cut_power(N2)?;
    site.expect_mails(50, [NONE, NONE, LOST])?;
    site.expect_output(
        ARBITER,
        &["forget", "test", "--dry-run"],
        "Nothing was changed",
    )?;
    expect_lost(site)?;
    restart_arbiter(site)?;
    expect_lost(site)?;
    site.tool(ARBITER, &forget)?.success("forget")?;
    site.expect_mails(20, [NONE, NONE, &["no longer monitored"]])?;
    restart_arbiter(site)?;
    site.expect_nagios(ARBITER, "OK", "0 clusters")?;
    site.expect_output(ARBITER, &forget, "Cluster test is unknown")
}

fn expect_lost(site: &Site<'_>) -> Result<()> {
    let fix = "run corosync-qnetd-tool forget test";
    site.expect_nagios(ARBITER, "CRITICAL", fix)?;
    for (command, words) in [
        (
            &["status"][..],
            "This arbiter has LOST cluster \"test\".\n\n",
        ),
        (&["status", "test"], "has LOST"),
        (&["doctor"], "cluster-lost"),
        (&["status", "--table"], "Lost cluster"),
        (
            &["metrics"],
            "corosync_qnetd_cluster_lost{cluster=\"test\"} 1",
        ),
    ] {
        site.expect_output(ARBITER, command, words)?;
    }
    crate::reports::check(site.cluster)
}

fn restart_arbiter(site: &mut Site<'_>) -> Result<()> {
    site.shut_down(ARBITER)?;
    site.cluster.start_qnetd(&[])
}

fn lost_split(site: &mut Site<'_>) -> Result<()> {
    site.cluster.cut(&[N1], &[N2])?;
    site.expect_mails(50, SPLIT)?;
    site.cut_power(N2)?;
    site.expect_mails(50, [NONE, NONE, &["n2 stopped responding"]])?;
    site.start(N2)?;
    site.expect_mails(50, [CLEAR; 3])?;
    site.expect_restarts([0, 1, 0])
}

fn routine(site: &mut Site<'_>) -> Result<()> {
    let damage = "cd /var/lib/corosync; for file in *.health qdevice-servers.health; do echo '{\"ver' >\"$file\"; done";
    for place in HOSTS {
        site.host(place)?.succeed("sh", &["-ec", damage])?;
    }
    // A mount point can be neither renamed nor replaced.
    let file = "/var/lib/corosync/qdevice-servers.health";
    site.host(N2)?
        .succeed("mount", &["--bind", "-o", "ro", file, file])?;
    for _ in 0..5 {
        for node in [1, 2] {
            site.cluster.restart_qdevice(node, Duration::from_secs(1))?;
            pause(4)?;
        }
        restart_arbiter(site)?;
        pause(4)?;
    }
    for place in [N1, N2, ARBITER].repeat(2) {
        site.cluster.isolate(place)?;
        pause(5)?;
        site.cluster.reconnect(place)?;
        pause(15)?;
    }
    site.expect_mails(1, [NONE; 3])?;
    site.expect_restarts([0; 3])?;
    site.wait_until_safe()?;
    site.cut_power(N1)?;
    site.expect_mails(50, [NONE, DEATH, DEATH])?;
    site.expect_nagios(N2, "WARNING", "n1 is down")
}

fn patching_and_drill(site: &mut Site<'_>) -> Result<()> {
    for (place, observer) in [(N1, N2), (N2, N1), (ARBITER, N1), (ARBITER, N2)] {
        site.shut_down(place)?;
        site.expect_event(observer, &json!({"new": "degraded"}))?;
        site.start(place)?;
        site.wait_until_safe()?;
        site.expect_event(observer, &json!({"new": "ok"}))?;
    }
    site.expect_mails(1, [NONE; 3])?;
    site.cut_power(N1)?;
    site.expect_mails(50, [NONE, DEATH, DEATH])?;
    site.start(N1)?;
    site.expect_mails(50, [NONE, CLEAR, CLEAR])?;
    site.cluster.cut(&[N1], &[N2])?;
    site.expect_mails(50, SPLIT)?;
    site.cluster.heal()?;
    site.wait_until_safe()?;
    site.expect_mails(150, [CLEAR; 3])?;
    site.cut_power(N1)?;
    site.expect_mails(50, [NONE, DEATH, DEATH])
}

fn flap(site: &Site<'_>, times: usize, down: u64, up: u64) -> Result<()> {
    for _ in 0..times {
        site.cluster.cut(&[N1], &[ARBITER])?;
        pause(down)?;
        site.cluster.heal()?;
        pause(up)?;
    }
    Ok(())
}

fn fast_flapping(site: &mut Site<'_>) -> Result<()> {
    flap(site, 7, 15, 5)?;
    site.expect_mails(1, [&[UNSTABLE]; 3])?;
    site.cluster.wait_for_all_votes()?;
    for place in HOSTS {
        site.expect_nagios(place, "WARNING", UNSTABLE)?;
        site.expect_output(place, &["status"], UNSTABLE)?;
        site.expect_output(place, &["doctor"], "unstable")?;
    }
    for node in [N1, N2] {
        site.expect_output(node, &["wait", "--safe", "2"], UNSTABLE)?;
        site.expect_output(node, &["metrics"], "corosync_qdevice_unstable 1")?;
    }
    site.expect_output(
        ARBITER,
        &["metrics"],
        "cluster_unstable{cluster=\"test\"} 1",
    )?;
    crate::reports::check(site.cluster)?;
    site.expect_mails(270, [CLEAR; 3])?;
    site.wait_until_safe()
}

/// Each outage, and each pause, lasts long enough for a mail of its own. The arbiter needs 31 s to
/// notice, confirm and group an outage.
fn slow_flapping(site: &mut Site<'_>) -> Result<()> {
    flap(site, 6, 35, 20)?;
    let [own, other] =
        [NO_ARBITER, APART].map(|alarm| [alarm, CLEAR, alarm, &[UNSTABLE], CLEAR].concat());
    site.expect_mails(270, [&own, &other, &other])
}

/// Each outage is at the limit for a mail of its own, so the first mails vary.
fn even_flapping(site: &mut Site<'_>) -> Result<()> {
    flap(site, 6, 20, 20)?;
    for subjects in site.new_subjects()? {
        let is_unstable = subjects.last().is_some_and(|last| last.contains(UNSTABLE));
        ensure!(is_unstable && subjects.len() <= 4, "{subjects:#?}");
    }
    Ok(())
}

fn power_cut(site: &mut Site<'_>) -> Result<()> {
    for place in HOSTS {
        site.cut_power(place)?;
    }
    site.start(ARBITER)?;
    site.expect_mails(150, [NONE, NONE, LOST])?;
    expect_lost(site)?;
    site.start(N1)?;
    pause(20)?;
    site.start(N2)?;
    site.expect_mails(50, [NONE, NONE, CLEAR])?;
    site.expect_restarts([1; 3])?;
    site.wait_until_safe()
}
