//! Moves the arbiter to another machine during a split, with the commands of docs/guide/tasks.md.

use crate::arbiters::addresses;
use crate::clock::Moment;
use crate::cluster::{Cluster, EVENT_TIMEOUT, Place};
use crate::conf::{Conf, Device, QNETD, Tls};
use crate::daemon::Daemon;
use crate::host::Host;
use crate::interrupt;
use crate::scenario::steps::administrator::{enrol_two_nodes, section, shell, steps, type_on_host};
use crate::scenario::steps::partitions::wait_for_winner;
use crate::scenario::{Outcome, Scenario, Stage, only_ours};
use anyhow::{Context as _, Result};
use std::fs;
use std::time::Duration;

pub(super) fn scenarios() -> Vec<Scenario> {
    vec![Scenario::new(
        "guide-move-arbiter",
        "in a split, the arbiter moves to a machine whose server has run before, and that only the other half reaches",
        only_ours(move_in_split),
    )]
}

/// Time after its first start at which a server no longer expects unknown votes, with corosync's
/// default timeout.
const SETTLED: Duration = Duration::from_secs(20);

const BACKUP: &str = "/etc/corosync/qnetd.tar";

fn move_in_split(stage: &Stage<'_>) -> Result<Outcome> {
    let guide = steps(&section(
        "guide/tasks.md",
        "Back up, restore or move the arbiter",
    )?)?;
    let command = |option: &str| {
        let mut commands = guide.iter().map(|step| &step.command);
        let found = commands.find(|command| command.contains(option));
        found.with_context(|| format!("the guide has no {option}"))
    };
    let device = Device {
        tls: Tls::Required,
        ..Device::with_default_times()
    };
    stage.with_cluster(Conf::of_nodes(2, device), |cluster, outcome| {
        // The package creates a CA and starts the server.
        let new = cluster.add_host("new", addresses(2)[1])?;
        let install = "mkdir qnetd && corosync-qnetd-certutil -i --key-type p256";
        shell(cluster, &new, install)?;
        let unused = start_server(cluster, &new)?;
        let installed = Moment::now();
        enrol_two_nodes(cluster)?;
        cluster.boot()?;
        cluster.cut(&[Place::Node(1)], &[Place::Node(2)])?;
        wait_for_winner(cluster, 1, 2)?;
        interrupt::pause((installed + SETTLED).left())?;

        type_on_host(cluster, cluster.qnetd_host(), command("--move")?)?;
        let moved = Moment::now();
        cluster.take_qnetd()?.wait(EVENT_TIMEOUT)?;
        cluster.cut(&[Place::Node(1)], &[Place::Qnetd])?;
        cluster.isolate(Place::Qnetd)?;
        fs::copy(cluster.qnetd_host().outside(BACKUP)?, new.outside(BACKUP)?)?;
        unused.terminate()?;
        unused.wait(EVENT_TIMEOUT)?;
        type_on_host(cluster, &new, command("tool restore")?)?;
        shell(
            cluster,
            &new,
            &format!("ip address add {QNETD}/24 dev eth0"),
        )?;
        let _restored = start_server(cluster, &new)?;
        shell(cluster, cluster.node(2)?.host(), "ip neighbour flush all")?;
        outcome.add("node 2 in", wait_for_winner(cluster, 2, 1)?.since(moved));
        Ok(())
    })
}

fn start_server(cluster: &Cluster, host: &Host) -> Result<Daemon> {
    let program = cluster.programs().ours.join("corosync-qnetd");
    let state = "state_file=/var/lib/corosync/state.json";
    Daemon::start(host, &program, &["-f", "-d", "-S", state])
}
