//! Compares the running votequorum with corosync.conf.
//!
//! cmap cannot replace this: after a reload it has the values of the file, also those that
//! votequorum reads only at its start.

use super::fixes::JOIN;
use crate::site::{Corosync, TWO_NODE};
use libqdevice::report::{Code, QuorumView};
use qdevice_health::checks::Finding;
use qdevice_health::fix::{Fix, Step, by_hand};
use qdevice_health::remedy::EXCLUDED_UNTIL_RESTART;
use qdevice_system::corosync_conf::CorosyncConf;

/// Finds settings that corosync has not loaded. `loaded_nodes` is the length of its node list, if
/// the daemon has said it.
///
/// `has_device` says whether cmap has the device. votequorum also shows the votes of one that only
/// another node has loaded.
pub(super) fn check(
    conf: &CorosyncConf,
    view: &QuorumView,
    loaded_nodes: Option<usize>,
    has_device: bool,
) -> Vec<Finding> {
    let findings = [
        check_excluding_keys(conf, view),
        check_wait_for_all(conf, view),
        check_votes(conf, view, loaded_nodes, has_device),
    ];
    findings.into_iter().flatten().collect()
}

/// Finds an edit of the values by which the nodes find, accept and count each other.
///
/// After a reboot, this node could stay alone, or be quorate beside the others.
pub(super) fn check_identity(conf: &CorosyncConf, corosync: &Corosync) -> Option<Finding> {
    check_links(conf, corosync).or_else(|| check_keys(conf, corosync))
}

/// Finds an edit of the port or the protocol of a link. A reload applies neither. [C:
/// exec/totemconfig.c, `get_interface_params`]
fn check_links(conf: &CorosyncConf, corosync: &Corosync) -> Option<Finding> {
    for link in 0..MAX_LINKS {
        // A reload does add a new link, with any port.
        if link > 0
            && corosync
                .key(&format!("nodelist.node.0.ring{link}_addr"))
                .is_none()
        {
            continue;
        }
        let port = (FIRST_PORT + link).to_string();
        for (key, default) in [("mcastport", port.as_str()), ("knet_transport", "udp")] {
            let name = format!("totem.interface.{link}.{key}");
            let loaded = corosync.key(&name).unwrap_or(default);
            let wanted = conf.text(&name).unwrap_or_else(|| default.to_owned());
            if wanted != loaded {
                let remedy = by_hand(UNDO).or(format!(
                    "To keep the change, give every node the same file. Then {}",
                    restart()
                ));
                return Some(not_loaded(&name, &wanted, loaded, remedy));
            }
        }
    }
    None
}

const MAX_LINKS: u16 = 8;
const FIRST_PORT: u16 = 5405;

fn check_keys(conf: &CorosyncConf, corosync: &Corosync) -> Option<Finding> {
    // corosync may add these keys to cmap by itself, so only those in the file are compared.
    let mut keys = Vec::from(IDENTITY.map(|(name, default)| (name.to_owned(), default)));
    let of_nodes = conf.keys().map(|key| key.name.clone()).filter(|name| {
        name.starts_with("nodelist.node.") && (name.ends_with("_addr") || name.ends_with(".nodeid"))
    });
    keys.extend(of_nodes.map(|name| (name, "none")));
    keys.retain(|(name, _)| conf.key(name).is_some());
    let nodes = conf.votes().node_count();
    keys.extend((0..nodes).map(|at| (format!("nodelist.node.{at}.quorum_votes"), "1")));
    if nodes > 0 {
        // The position behind the last node shows a node that only corosync has.
        keys.push((format!("nodelist.node.{nodes}.ring0_addr"), "none"));
    }
    // Beside a device, these keys have findings of their own.
    if !conf.has_device() {
        keys.extend(RULES.map(|name| (name.to_owned(), "0")));
    }
    // Last, because an edit of another key also raises the version.
    keys.extend(NEVER_ADDED.map(|(name, default)| (name.to_owned(), default)));
    let (name, loaded, wanted) = keys.into_iter().find_map(|(name, default)| {
        let loaded = corosync.key(&name).unwrap_or(default);
        let wanted = conf.text(&name).unwrap_or_else(|| default.to_owned());
        let number = conf.key(&name).and_then(|key| key.number());
        let is_same = loaded == wanted || number.is_some_and(|number| loaded.parse() == Ok(number));
        (!is_same).then_some((name, loaded, wanted))
    })?;
    // Another node may run with the higher version already. This one could then not return with the
    // lower one.
    let is_newer = name == VERSION && wanted.parse::<u64>().ok() > loaded.parse().ok();
    let remedy = if is_newer {
        by_hand("give every node this corosync.conf").then([Step::Reload])
    } else {
        by_hand(UNDO).or(format!(
            "To keep the change, give every node the same file, and run corosync-cfgtool -R. If corosync rejects the reload, {}",
            restart()
        ))
    };
    Some(not_loaded(&name, &wanted, loaded, remedy))
}

fn not_loaded(name: &str, wanted: &str, loaded: &str, remedy: Fix) -> Finding {
    let wanted = wanted.escape_debug();
    let loaded = loaded.escape_debug();
    let text =
        format!("corosync.conf sets {name} to {wanted}, but corosync is running with {loaded}");
    Finding::error(Code::ConfNotLoaded, text, remedy)
}

/// Keys that must be the same on all nodes, with their defaults.
const IDENTITY: [(&str, &str); 4] = [
    ("totem.crypto_cipher", "none"),
    ("totem.crypto_hash", "none"),
    ("totem.interface.0.mcastaddr", "none"),
    ("totem.transport", "knet"),
];

/// More of them. cmap has these only if a file had them, so a deletion shows too.
const NEVER_ADDED: [(&str, &str); 5] = [
    ("totem.cluster_name", "none"),
    ("totem.ip_version", "the default"),
    ("totem.keyfile", "/etc/corosync/authkey"),
    ("totem.secauth", "off"),
    (VERSION, "0"),
];

const VERSION: &str = "totem.config_version";

/// Keys by which votequorum decides without a device.
const RULES: [&str; 3] = [
    "quorum.auto_tie_breaker",
    "quorum.last_man_standing",
    TWO_NODE,
];

fn check_excluding_keys(conf: &CorosyncConf, view: &QuorumView) -> Option<Finding> {
    let mut keys = EXCLUDED_UNTIL_RESTART.to_vec();
    // A key that is still in the file has a finding of its own.
    keys.retain(|key| view.runs_with(key) && !conf.is_set(key));
    if keys.is_empty() {
        return None;
    }
    Some(Finding::error(
        Code::RestartCorosync,
        format!(
            "corosync is still running with {} and ignores the quorum device. If only some nodes restart, both halves of the \
             cluster can be quorate",
            keys.join(" and ")
        ),
        restart(),
    ))
}

fn check_wait_for_all(conf: &CorosyncConf, view: &QuorumView) -> Option<Finding> {
    // two_node implies wait_for_all, and has a finding of its own.
    if view.runs_with("quorum.two_node") {
        return None;
    }
    let key = "quorum.wait_for_all";
    let text = match (conf.is_set(key), view.runs_with(key)) {
        (true, false) => format!("corosync.conf sets {key}, but corosync is running without it"),
        (false, true) => {
            format!("corosync is still running with {key}, which corosync.conf does not set")
        }
        (true, true) | (false, false) => return None,
    };
    Some(Finding::warning(Code::RestartCorosync, text, restart()))
}

fn restart() -> Fix {
    Fix::restart_cluster([])
}

const UNDO: &str = "undo this change to corosync.conf";

fn check_votes(
    conf: &CorosyncConf,
    view: &QuorumView,
    loaded_nodes: Option<usize>,
    has_device: bool,
) -> Option<Finding> {
    let votes = conf.votes();
    if (view.device_votes == 0 || !has_device) && votes.device_votes() != 0 {
        return Some(Finding::error(
            Code::ConfNotLoaded,
            "corosync has not loaded the quorum.device section of corosync.conf",
            JOIN,
        ));
    }
    let mut differences = Vec::new();
    let nodes = votes.node_count();
    match loaded_nodes {
        Some(loaded) if loaded != nodes => {
            differences.push(format!("{loaded} nodes instead of {nodes}"));
        }
        Some(_) | None => {}
    }
    let running = view.device_votes;
    let wanted = votes.device_votes();
    if u64::from(running) != wanted {
        differences.push(format!("{running} device votes instead of {wanted}"));
    }
    // votequorum raises the expected votes as nodes join. With tracking it takes them from a file
    // of its own.
    let least = votes.expected_at_start();
    let most = least.max(votes.node_votes() + votes.device_votes());
    let running = u64::from(view.expected_votes);
    if !(least..=most).contains(&running) && !conf.is_set("quorum.expected_votes_tracking") {
        differences.push(format!("{running} expected votes instead of {most}"));
    }
    if differences.is_empty() {
        return None;
    }
    Some(Finding::error(
        Code::ConfNotLoaded,
        format!(
            "The votes that corosync is using differ from those in corosync.conf: {}",
            differences.join(", ")
        ),
        by_hand("give every node the same corosync.conf").then([Step::Reload]),
    ))
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;
    use libqdevice::base::NodeId;
    use libqdevice::report::{Heading, Moment, Severity};
    use qdevice_health::checks::text;

    /// Returns the state of a votequorum that has loaded the votes of `example.conf`.
    pub(in crate::doctor) fn running_with(flags: &[&str]) -> QuorumView {
        QuorumView {
            heading: Heading::of("qdevice-quorum", Moment(0)),
            node: NodeId(1),
            quorate: true,
            expected_votes: 3,
            highest_expected: 3,
            total_votes: 3,
            quorum: 2,
            flags: flags.iter().map(|&flag| flag.to_owned()).collect(),
            nodes: Vec::new(),
            device_votes: 1,
            token_ms: None,
            consensus_ms: None,
        }
    }

    fn findings(setting: &str, view: &QuorumView, nodes: usize) -> Vec<Finding> {
        let text =
            include_str!("example.conf").replace("device {", &format!("{setting}\ndevice {{"));
        check(
            &CorosyncConf::parse(text.as_bytes()),
            view,
            Some(nodes),
            true,
        )
    }

    #[test]
    fn device_of_another_node_is_not_loaded() {
        let conf = CorosyncConf::parse(include_bytes!("example.conf"));
        let findings = check(&conf, &running_with(&[]), None, false);
        assert_eq!(findings[0].remedy, Some(JOIN.into()));
    }

    #[test]
    fn loaded_file_has_no_finding() {
        let mut view = running_with(&["wait-for-all"]);
        for expected in [2, 3] {
            view.expected_votes = expected;
            assert_eq!(findings("wait_for_all: 1", &view, 2), []);
        }
    }

    #[test]
    fn keys_of_the_start_need_restart_of_corosync() {
        for (setting, flag, severity) in [
            ("", "auto-tie-breaker", Severity::Error),
            ("", "last-man-standing", Severity::Error),
            ("", "allow-downscale", Severity::Error),
            ("", "wait-for-all", Severity::Warning),
            ("wait_for_all: 1", "quorate", Severity::Warning),
        ] {
            let found = findings(setting, &running_with(&[flag]), 2);
            assert_eq!(found[0].severity, severity, "{flag}");
            assert_eq!(found[0].remedy, Some(restart()));
        }
    }

    #[test]
    fn new_device_is_loaded_by_join() {
        let view = QuorumView {
            device_votes: 0,
            ..running_with(&[])
        };
        assert_eq!(findings("", &view, 2)[0].remedy, Some(JOIN.into()));
    }

    #[test]
    fn other_votes_need_reload() {
        for (expected_votes, device_votes, nodes, difference) in [
            (1, 1, 2, "1 expected votes instead of 3"),
            (4, 1, 2, "4 expected votes instead of 3"),
            (3, 2, 2, "2 device votes instead of 1"),
            (3, 1, 3, "3 nodes instead of 2"),
        ] {
            let view = QuorumView {
                expected_votes,
                device_votes,
                ..running_with(&[])
            };
            let found = text(&findings("", &view, nodes), "Fix");
            assert!(
                found.contains(difference) && found.contains("cfgtool -R"),
                "{found}"
            );
        }
    }
}
