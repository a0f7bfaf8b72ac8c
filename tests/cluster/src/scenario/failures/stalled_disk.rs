//! Restarts a daemon while it waits for its disk, and while the last node needs the vote.

use crate::clock::Moment;
use crate::cluster::{EVENT_TIMEOUT, Place};
use crate::conf::{Conf, Device};
use crate::daemon::Daemon;
use crate::interrupt;
use crate::scenario::steps::partitions::{ensure_served, outlast_handover, wait_for_service};
use crate::scenario::{Outcome, Scenario, Stage, only_ours};
use anyhow::Result;
use std::fs;
use std::time::Duration;

pub(super) fn scenarios() -> Vec<Scenario> {
    vec![
        Scenario::new(
            "stalled-disk-node",
            "node 2 dies, and the daemon of node 1 is restarted while the sync of its health file takes 20 s",
            only_ours(|stage| restart(stage, Place::Node(1))),
        ),
        Scenario::new(
            "stalled-disk-arbiter",
            "the same with the arbiter",
            only_ours(|stage| restart(stage, Place::Qnetd)),
        ),
    ]
}

fn restart(stage: &Stage<'_>, place: Place) -> Result<Outcome> {
    let conf = Conf::of_nodes(2, Device::with_default_times());
    stage.with_cluster(conf, |cluster, _| {
        cluster.boot()?;
        interrupt::pause(Duration::from_secs(3))?;
        let (host, daemon) = match place {
            Place::Node(id) => (cluster.node(id)?.host(), cluster.node(id)?.qdevice()?),
            Place::Qnetd => (cluster.qnetd_host(), cluster.qnetd()?),
        };
        // Like a thread that waits for a disk, a thread that strace delays keeps its process from
        // exiting.
        let (pid, delay) = (daemon.id().to_string(), "--inject=fsync:delay_enter=20s");
        let options = ["-fy", "--trace=fsync", delay, "-p", &pid];
        let strace = Daemon::start(host, "strace".as_ref(), &options)?;
        cluster.kill_node(2)?;
        interrupt::until("a sync of the health file", EVENT_TIMEOUT * 2, || {
            let calls = fs::read_to_string(strace.output())?;
            Ok(calls.contains(".health").then_some(()))
        })?;
        wait_for_service(cluster, &[1])?;

        let began = Moment::now();
        match place {
            Place::Node(id) => cluster.restart_qdevice(id, Duration::ZERO)?,
            Place::Qnetd => {
                let arbiter = cluster.take_qnetd()?;
                arbiter.terminate()?;
                arbiter.wait(EVENT_TIMEOUT)?;
                cluster.start_qnetd(&[])?;
            }
        }
        outlast_handover(cluster)?;
        ensure_served(cluster, 1, began)
    })
}
