//! Runs `remove` beside the fence devices of a real Pacemaker.

use crate::cluster::EVENT_TIMEOUT;
use crate::interrupt;
use crate::pacemaker::service::{Resource, Service};
use crate::scenario::steps::commands::{both_join, conf_of, on_node, type_on, with_nodes};
use crate::scenario::{Outcome, Stage};
use anyhow::{Result, ensure};

pub(super) fn banned_fence_devices(stage: &Stage<'_>) -> Result<Outcome> {
    with_nodes(stage, 2, "", |cluster, join| {
        both_join(cluster, join)?;
        Service::prepare(cluster, Resource::on(1))?.start()?;
        let device = |node| {
            format!(
                r#"cibadmin --create --scope resources --xml-text '<primitive id="off-{node}" class="stonith" type="fence_test">
                <instance_attributes id="of-{node}"><nvpair id="list-{node}" name="pcmk_host_list" value="{node}"/>
                </instance_attributes></primitive>' && cibadmin --create --scope constraints --xml-text \
                '<rsc_location id="ban-{node}" rsc="off-{node}" node="{node}" score="-INFINITY"/>'"#
            )
        };
        for command in [
            device("n1"),
            device("n2"),
            // pcs constraint location regexp%^vm- prefers n1=100
            r#"cibadmin --create --scope constraints --xml-text \
            '<rsc_location id="location-vm--n1-100" rsc-pattern="^vm-" node="n1" score="100"/>'"#
                .to_owned(),
            "cibadmin --delete --xml-text '<primitive id=\"fence\"/>'".to_owned(),
        ] {
            type_on(cluster, 1, &command)?;
        }
        for id in [1, 2] {
            interrupt::until(
                "a fencer without a device for its own node",
                EVENT_TIMEOUT,
                || {
                    let listed = type_on(cluster, id, &format!("stonith_admin --list n{id}"))?;
                    let is_device = |line: &str| line.trim() == "fence" || line.contains("off-");
                    Ok((!listed.lines().any(is_device)).then_some(()))
                },
            )?;
        }
        for id in [1, 2] {
            on_node(cluster, id, "remove --yes")?;
            ensure!(
                conf_of(cluster, id)?.contains("two_node: 1"),
                "node {id} has no two_node"
            );
        }
        Ok(())
    })
}
