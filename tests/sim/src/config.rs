//! Configuration of the simulated nodes.

use crate::file::id_of;
use crate::node_file::RingFile;
use crate::plan::{Plan, RENAMED};
use libqdevice::base::{Handover, TieBreaker};
use libqdevice::client::{ClientConfig, CmapSnapshot, CmapValue, MasterWins, QdeviceSettings};
use libqdevice::server::QnetdSettings;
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
    ClientConfig::from_cmap(cmap, &settings(plan)).expect("the configuration is complete")
}

/// Returns the advanced settings of the nodes.
///
/// # Panics
///
/// The plan has an invalid setting.
#[must_use]
pub fn settings(plan: &Plan) -> QdeviceSettings {
    let mut settings = QdeviceSettings {
        net_test_algorithm_enabled: true,
        ..QdeviceSettings::default()
    };
    if plan.master_wins {
        settings.master_wins = MasterWins::On;
    }
    for setting in plan.settings.split_whitespace() {
        settings.apply(setting).expect("a valid setting");
    }
    settings
}

/// Returns the advanced settings of the servers.
///
/// # Panics
///
/// The plan has an invalid setting.
#[must_use]
pub fn server_settings(plan: &Plan) -> QnetdSettings {
    let mut settings = QnetdSettings::default();
    for setting in plan.server_settings.split_whitespace() {
        settings.apply(setting).expect("a valid setting");
    }
    settings
}

impl Plan {
    /// Returns whether a server passes the vote on as the C program does.
    pub(crate) fn has_c_handover(&self) -> bool {
        !self.c_servers.is_empty() || server_settings(self).vote_handover == Handover::AtOnce
    }

    pub(crate) fn hands_over_like_c(&self, server: usize) -> bool {
        self.c_servers.contains(&server) || server_settings(self).vote_handover == Handover::AtOnce
    }
}

/// Returns the cmap keys of the first node at the beginning.
#[must_use]
pub fn first_cmap(plan: &Plan) -> CmapSnapshot {
    let mut cmap = cmap_of(plan, &plan.file(), 0);
    let list: Vec<usize> = (0..plan.servers).collect();
    set_hosts(&mut cmap, plan, &list);
    cmap
}

/// Names the servers in `host`, or all but the first one in `more_hosts`.
pub(crate) fn set_hosts(cmap: &mut CmapSnapshot, plan: &Plan, list: &[usize]) {
    let hosts: Vec<String> = list.iter().map(|&name| host(name)).collect();
    let mut set = |key, value: &str| cmap.set(format!("quorum.device.net.{key}"), value.into());
    match &hosts[..] {
        [first, more @ ..] if !more.is_empty() && plan.seed % 2 == 1 => {
            set("host", first);
            set("more_hosts", &more.join(","));
            set("force_ip_version", "any");
        }
        all => set("host", &all.join(",")),
    }
}

/// Returns the cmap keys that corosync.conf of a node sets.
///
/// # Panics
///
/// A time has more than 32 bits.
#[must_use]
pub fn cmap_of(plan: &Plan, file: &Conf, node: usize) -> CmapSnapshot {
    let id = id_of(node);
    let tie_breaker = match plan.tie_breaker {
        TieBreaker::Lowest => "lowest".to_owned(),
        TieBreaker::Highest => "highest".to_owned(),
        TieBreaker::Node(id) => id.to_string(),
    };
    let switch = |on: bool| if on { "on" } else { "off" };
    let mut cmap = CmapSnapshot::from_iter([
        ("quorum.device.net.host", CmapValue::from("192.0.2.100")),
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
    let millis = |time: u64| CmapValue::U32(u32::try_from(time).expect("a short time"));
    // By default, `consensus` is 1.2 times `token`. A new ring needs both.
    cmap.set("runtime.config.totem.token", millis(plan.token * 10 / 22));
    cmap.set(
        "runtime.config.totem.consensus",
        millis(plan.token * 12 / 22),
    );
    if let Some(device) = file.device {
        cmap.set("quorum.device.model", "net".into());
        cmap.set("quorum.device.timeout", millis(device.timeout));
        cmap.set("quorum.device.sync_timeout", millis(device.sync_timeout));
        if let Some(votes) = device.votes {
            cmap.set("quorum.device.votes", CmapValue::U32(votes));
        }
    }
    if plan.heuristics {
        cmap.set("quorum.device.heuristics.mode", "on".into());
        cmap.set("quorum.device.heuristics.exec_ping", "/bin/ping".into());
    }
    for (key, value) in &plan.keys {
        cmap.set(format!("quorum.device.{key}"), value.as_str().into());
    }
    if file.two_node {
        cmap.set("quorum.two_node", CmapValue::U8(1));
    }
    if let Some(node) = file.auto_tie_breaker {
        let word = match node {
            votequorum::TieBreaker::Lowest => "lowest",
            votequorum::TieBreaker::Highest => "highest",
        };
        cmap.set("quorum.auto_tie_breaker", CmapValue::U8(1));
        cmap.set("quorum.auto_tie_breaker_node", word.into());
    }
    if let Some(votes) = file.expected_votes {
        cmap.set("quorum.expected_votes", CmapValue::U32(votes));
    }
    for (index, (&id, &votes)) in file.nodes.iter().enumerate() {
        let key = |name| format!("nodelist.node.{index}.{name}");
        cmap.set(key("nodeid"), CmapValue::U32(id));
        cmap.set(key("quorum_votes"), CmapValue::U32(votes));
    }
    RingFile::default().write(&mut cmap, file);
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
    let number = |text: &str| text.parse::<usize>().expect("a name from `host`");
    match host.strip_prefix("server") {
        Some(server) => RENAMED + number(server),
        None => number(host.trim_start_matches("192.0.2.")) - 100,
    }
}
