//! Tests splits in which heuristics decide which half gets the vote.

use crate::clock::Moment;
use crate::cluster::{Cluster, EVENT_TIMEOUT, Place};
use crate::conf::{Conf, Device, Heuristics};
use crate::interrupt;
use crate::scenario::steps::partitions::wait_for_winner;
use crate::scenario::{Outcome, Scenario, Stage, Tier};
use anyhow::{Result, ensure};
use std::time::Duration;

pub(super) fn scenarios() -> Vec<Scenario> {
    vec![
        Scenario::new(
            "heuristics-hang",
            "a split in which the heuristics of the preferred node hang: they are killed, and the other node wins",
            hang,
        ),
        Scenario::new(
            "heuristics-split",
            "a split in which the heuristics of the preferred node fail: the other node wins",
            split,
        )
        .with_c_nodes(Tier::Ci)
        .with_c_arbiter(Tier::Ci),
        Scenario::new(
            "heuristics-on",
            "in a split, the heuristics of the node with the vote fail: the vote moves",
            on,
        ),
        Scenario::new(
            "heuristics-many",
            "32 heuristics commands that succeed only if they run at the same time",
            many,
        ),
        Scenario::new(
            "heuristics-reload",
            "heuristics are enabled while the cluster runs",
            reload,
        ),
    ]
}

fn split(stage: &Stage<'_>) -> Result<Outcome> {
    stage.with_cluster(conf("sync", vec![CHECK.into()]), |cluster, outcome| {
        make_checks_pass(cluster)?;
        cluster.boot()?;
        shell(cluster, 1, &format!("rm {FIT}"))?;
        let cut = cluster.cut(&[Place::Node(1)], &[Place::Node(2)])?;
        outcome.add("node 2 in", wait_for_winner(cluster, 2, 1)?.since(cut));
        expect_status(cluster, 1, "Heuristics result:\tFail")?;
        expect_status(cluster, 2, "Heuristics result:\tPass")?;
        shell(cluster, 1, &format!("touch {FIT}"))?;
        let healed = cluster.heal()?;
        outcome.add("healed", cluster.wait_for_all_votes()?.since(healed));
        Ok(())
    })
}

/// Checks that hanging heuristics on node 1 are killed.
///
/// Our qdevice must also kill a child process that ignores SIGTERM. The C qdevice kills only the
/// command itself.
fn hang(stage: &Stage<'_>) -> Result<Outcome> {
    let check = format!("/bin/sh {SCRIPT}");
    stage.with_cluster(conf("sync", vec![check]), |cluster, outcome| {
        for id in cluster.ids() {
            shell(cluster, id, &format!("echo 'exit 0' > {SCRIPT}"))?;
        }
        cluster.boot()?;
        let child = match cluster.pairing().qdevice {
            crate::program::Side::Ours => format!(
                "sh -c \"trap : TERM; echo \\$\\$ >> {PIDS}; while :; do sleep 1; done\" &\n"
            ),
            crate::program::Side::C => String::new(),
        };
        let script = format!("{child}echo $$ >> {PIDS}\nwhile :; do sleep 1; done\n");
        shell(cluster, 1, &format!("cat > {SCRIPT} <<'END'\n{script}END"))?;
        let cut = cluster.cut(&[Place::Node(1)], &[Place::Node(2)])?;
        outcome.add("node 2 in", wait_for_winner(cluster, 2, 1)?.since(cut));
        expect_status(cluster, 1, "Heuristics result:\tFail")?;
        shell(cluster, 1, &format!("test -s {PIDS}"))?;
        let left = format!("for p in $(cat {PIDS}); do test ! -e /proc/$p || exit 1; done");
        interrupt::until("end of all hanging processes", EVENT_TIMEOUT, || {
            let host = cluster.node(1)?.host();
            let gone = host.run("sh", &["-c", &left])?.code == Some(0);
            Ok(gone.then_some(()))
        })?;
        outcome.add("all gone", Moment::now().since(cut));
        Ok(())
    })
}

fn on(stage: &Stage<'_>) -> Result<Outcome> {
    stage.with_cluster(conf("on", vec![CHECK.into()]), |cluster, outcome| {
        make_checks_pass(cluster)?;
        cluster.boot()?;
        let cut = cluster.cut(&[Place::Node(1)], &[Place::Node(2)])?;
        outcome.add("node 1 in", wait_for_winner(cluster, 1, 2)?.since(cut));
        let failed = Moment::now();
        shell(cluster, 1, &format!("rm {FIT}"))?;
        outcome.add("node 2 in", wait_for_winner(cluster, 2, 1)?.since(failed));
        Ok(())
    })
}

fn many(stage: &Stage<'_>) -> Result<Outcome> {
    let meet = format!("/bin/sh {SCRIPT}");
    let conf = conf("sync", vec![meet; 32]);
    stage.with_cluster(conf, |cluster, outcome| {
        for id in cluster.ids() {
            let script = format!(
                "echo x >> {PIDS}\nuntil test $(wc -l < {PIDS}) -ge 32; do sleep 0.1; done\n"
            );
            shell(cluster, id, &format!("cat > {SCRIPT} <<'END'\n{script}END"))?;
        }
        let began = Moment::now();
        cluster.boot()?;
        outcome.add("all votes", Moment::now().since(began));
        cluster
            .ids()
            .into_iter()
            .try_for_each(|id| expect_status(cluster, id, "Heuristics result:\tPass"))
    })
}

fn reload(stage: &Stage<'_>) -> Result<Outcome> {
    stage.with_cluster(Conf::of_nodes(2, Device::default()), |cluster, outcome| {
        cluster.boot()?;
        cluster.configure(conf("on", vec![CHECK.into()]))?;
        make_checks_pass(cluster)?;
        cluster
            .node(1)?
            .host()
            .succeed("corosync-cfgtool", &["-R"])?;
        let reloaded = Moment::now();
        interrupt::until("heuristics pass on both nodes", EVENT_TIMEOUT, || {
            let mut passed = true;
            for id in cluster.ids() {
                let status = status(cluster, id)?;
                passed &= status.contains("Heuristics:\t\tEnabled\n")
                    && status.contains("Heuristics result:\tPass (regular: Pass");
            }
            Ok(passed.then_some(()))
        })?;
        outcome.add("first result", Moment::now().since(reloaded));
        shell(cluster, 1, &format!("rm {FIT}"))?;
        let cut = cluster.cut(&[Place::Node(1)], &[Place::Node(2)])?;
        outcome.add("node 2 in", wait_for_winner(cluster, 2, 1)?.since(cut));
        Ok(())
    })
}

fn conf(mode: &'static str, commands: Vec<String>) -> Conf {
    let heuristics = Heuristics {
        mode,
        timeout: Duration::from_secs(4),
        interval: Duration::from_secs(1),
        commands,
    };
    let device = Device {
        heuristics: Some(heuristics),
        ..Device::default()
    };
    Conf::of_nodes(2, device)
}

fn make_checks_pass(cluster: &Cluster) -> Result<()> {
    cluster
        .ids()
        .into_iter()
        .try_for_each(|id| shell(cluster, id, &format!("touch {FIT}")))
}

fn shell(cluster: &Cluster, id: u32, script: &str) -> Result<()> {
    let host = cluster.node(id)?.host();
    host.succeed("sh", &["-c", script])?;
    Ok(())
}

fn status(cluster: &Cluster, id: u32) -> Result<String> {
    let side = cluster.pairing().qdevice;
    Ok(cluster.qdevice_tool(id, side, &["-sv"])?.stdout)
}

fn expect_status(cluster: &Cluster, id: u32, text: &str) -> Result<()> {
    let status = status(cluster, id)?;
    ensure!(status.contains(text), "node {id}: no {text:?} in\n{status}");
    Ok(())
}

/// The heuristics succeed while this file exists. Every node has its own `/run`.
const FIT: &str = "/run/fit";
const SCRIPT: &str = "/run/check";
const PIDS: &str = "/run/pids";
const CHECK: &str = "/usr/bin/test -e /run/fit";
