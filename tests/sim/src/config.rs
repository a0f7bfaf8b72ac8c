//! Configuration of the simulated nodes.

use crate::file::id_of;
use crate::plan::{Plan, RENAMED};
use libqdevice::base::TieBreaker;
use libqdevice::client::{
    ClientConfig, CmapSnapshot, CmapValue, HeuristicsMode, HeuristicsPlan, QdeviceSettings,
};
use libqdevice::settings::Settings as _;
use votequorum::Conf;

/// Returns the configuration of a node; nodes are numbered from 0.
///
/// # Panics
///
/// Never: all keys are set.
#[must_use]
pub fn client_config(plan: &Plan, node: usize) -> ClientConfig {
    config_from(plan, &cmap_of(plan, &plan.file(), node))
}

pub(crate) fn config_from(plan: &Plan, cmap: &CmapSnapshot) -> ClientConfig {
    let config = ClientConfig::from_cmap(cmap, &settings(plan));
    let mut config = config.expect("the configuration is complete");
    set_heuristics(plan, &mut config.heuristics);
    config
}

/// Returns the advanced settings of a plan.
pub(crate) fn settings(plan: &Plan) -> QdeviceSettings {
    let mut settings = QdeviceSettings {
        net_test_algorithm_enabled: true,
        ..QdeviceSettings::default()
    };
    for setting in plan.settings.split_whitespace() {
        settings.apply(setting).expect("a valid setting");
    }
    settings
}

pub(crate) fn set_heuristics(plan: &Plan, heuristics: &mut HeuristicsPlan) {
    if plan.heuristics {
        heuristics.mode = HeuristicsMode::On;
        let commands = &mut heuristics.commands;
        commands.insert("ping".into(), b"/bin/ping".to_vec());
    }
}

/// Returns the cmap keys that corosync.conf of a node sets.
pub(crate) fn cmap_of(plan: &Plan, file: &Conf, node: usize) -> CmapSnapshot {
    let id = id_of(node);
    let tie_breaker = match plan.tie_breaker {
        TieBreaker::Lowest => "lowest".to_owned(),
        TieBreaker::Highest => "highest".to_owned(),
        TieBreaker::Node(id) => id.to_string(),
    };
    let switch = |on: bool| if on { "on" } else { "off" };
    let mut cmap = CmapSnapshot::from_iter([
        ("quorum.device.model", CmapValue::from("net")),
        ("quorum.device.net.host", "192.0.2.100".into()),
        ("quorum.device.net.tls", "off".into()),
        ("quorum.device.net.algorithm", plan.algorithm.word().into()),
        ("quorum.device.net.tie_breaker", tie_breaker.as_str().into()),
        (
            "quorum.device.net.keep_active_partition_tie_breaker",
            switch(plan.keep_active_partition).into(),
        ),
        (
            "quorum.wait_for_all",
            CmapValue::U8(u8::from(file.wait_for_all == Some(true))),
        ),
        ("runtime.votequorum.this_node_id", CmapValue::U32(id)),
        ("totem.cluster_name", "sim".into()),
        ("totem.config_version", CmapValue::U64(1)),
    ]);
    if let Some(votes) = file.device.and_then(|device| device.votes) {
        cmap.set("quorum.device.votes", CmapValue::U32(votes));
    }
    if let Some(votes) = file.expected_votes {
        cmap.set("quorum.expected_votes", CmapValue::U32(votes));
    }
    for (index, (&id, &votes)) in file.nodes.iter().enumerate() {
        let key = |name| format!("nodelist.node.{index}.{name}");
        cmap.set(key("nodeid"), CmapValue::U32(id));
        cmap.set(key("quorum_votes"), CmapValue::U32(votes));
        cmap.set(key("ring0_addr"), format!("192.0.2.{id}").as_str().into());
    }
    cmap
}

/// Returns the name of a server in corosync.conf.
pub(crate) fn host(name: usize) -> String {
    match name.checked_sub(RENAMED) {
        None => format!("192.0.2.{}", 100 + name),
        Some(server) => format!("server{server}"),
    }
}

/// Returns the number of a name from [`host`].
pub(crate) fn name_of(host: &str) -> usize {
    let server = host.strip_prefix("server").map(str::parse);
    let server = server.map(|server| RENAMED + server.unwrap_or(0));
    let address = host.strip_prefix("192.0.2.").map(str::parse);
    let address = address.map(|address| address.unwrap_or(100) - 100);
    server.or(address).expect("a name from `host`")
}
