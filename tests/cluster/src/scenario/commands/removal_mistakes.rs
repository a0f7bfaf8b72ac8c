//! Runs `remove` where a node could go on expecting the votes of the device.

use crate::scenario::steps::commands::{
    STOP, expect_no_change, expect_refusal, expect_state, heal, on_node, reboot, split, type_on,
    with_nodes,
};
use crate::scenario::{Outcome, Scenario, Stage, only_ours};
use anyhow::Result;

pub(super) fn scenarios() -> Vec<Scenario> {
    let scenario = |name, about, play| Scenario::new(name, about, only_ours(play)).release_only();
    vec![
        scenario(
            "mistake-reboot-in-removal",
            "node 1 of three reboots between the removals, and learns the votes of the device again; the last one ends them",
            reboot_in_removal as fn(&Stage<'_>) -> Result<Outcome>,
        ),
        scenario(
            "mistake-removal-at-once",
            "three nodes remove the device at the same time, each while the other daemons run; none expects its vote afterwards",
            removal_at_once,
        ),
        scenario(
            "mistake-tracked-votes",
            "corosync tracks the expected votes; remove asks, and fails until the cluster has forgotten those of the device",
            tracked_votes,
        ),
    ]
}

fn reboot_in_removal(stage: &Stage<'_>) -> Result<Outcome> {
    with_nodes(stage, 3, "", |cluster, join| {
        for id in cluster.ids() {
            on_node(cluster, id, &format!("{join} --algorithm ffsplit"))?;
        }
        on_node(cluster, 1, "remove --yes")?;
        reboot(cluster, 1)?;
        heal(cluster)?;
        on_node(cluster, 2, "remove --yes")?;
        expect_state(&on_node(cluster, 3, "remove --yes")?, "removed")?;
        split(cluster, &[1, 2], &[3], &[1, 2])
    })
}

fn removal_at_once(stage: &Stage<'_>) -> Result<Outcome> {
    with_nodes(stage, 3, "", |cluster, join| {
        for id in cluster.ids() {
            on_node(cluster, id, &format!("{join} --algorithm ffsplit"))?;
        }
        // Each command has made its plan when it disables the daemon. There it waits for its turn.
        let hold = r"sed -i '2i [ $1 != disable ] || { touch /run/planned; until [ -e /run/turn ]; do sleep 0.1; done; }' \
            /run/bin/systemctl; (corosync-qdevice-tool remove --yes; echo $? >/run/ended) >/dev/null 2>&1 </dev/null &";
        let wait =
            |file| format!("timeout 60 sh -c 'until [ -e /run/{file} ]; do sleep 0.1; done'");
        for id in cluster.ids() {
            type_on(cluster, id, hold)?;
            type_on(cluster, id, &wait("planned"))?;
        }
        for id in cluster.ids() {
            let finish = format!(
                "touch /run/turn && {} && grep -x 0 /run/ended",
                wait("ended")
            );
            type_on(cluster, id, &finish)?;
            if id == 1 {
                // Node 1 learns the votes of the device again.
                reboot(cluster, 1)?;
                heal(cluster)?;
            }
        }
        split(cluster, &[1, 2], &[3], &[1, 2])
    })
}

fn tracked_votes(stage: &Stage<'_>) -> Result<Outcome> {
    with_nodes(
        stage,
        3,
        " expected_votes_tracking: 1\n",
        |cluster, join| {
            for id in cluster.ids() {
                on_node(cluster, id, &format!("{join} --algorithm lms"))?;
            }
            expect_no_change(cluster, 1, "remove", "will still need 3 votes")?;
            for id in [1, 2, 3, 1] {
                expect_state(&on_node(cluster, id, "remove --yes")?, "waiting")?;
            }
            let forget = "rm /var/lib/corosync/ev_tracking";
            expect_refusal(cluster, 2, "remove --yes", forget)?;
            split(cluster, &[1, 2], &[3], &[])?;
            heal(cluster)?;
            for id in cluster.ids() {
                type_on(cluster, id, &format!("{STOP} && {forget}"))?;
            }
            for id in cluster.ids() {
                type_on(cluster, id, "systemctl start corosync")?;
            }
            heal(cluster)?;
            expect_state(&on_node(cluster, 2, "remove --yes")?, "removed")?;
            split(cluster, &[1, 2], &[3], &[1, 2])
        },
    )
}
