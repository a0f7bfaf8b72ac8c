use libqdevice::base::Algorithm;
use libqdevice::client::ClientConfig;
use libqdevice::report::Code;
use libqdevice::vote::WaitForAll;
use qdevice_health::checks::Finding;
use qdevice_health::fix::{Fix, Step};

/// Finds numbers of nodes with which a quorum device does more harm than good.
pub(crate) fn check(config: &ClientConfig) -> Option<Finding> {
    let nodes = config.nodes.len();
    if nodes == 1 {
        return Some(Finding::warning(
            Code::NoRedundancy,
            "The cluster has a single node, which depends on the arbiter, so it stops if either machine fails",
            Fix::from(Step::Remove).or("Or add a second node"),
        ));
    }
    let is_lms = config.strategy.algorithm() == Algorithm::Lms;
    if is_lms
        && config.wait_for_all == WaitForAll::Yes
        && nodes > 2
        && config.each_server().len() == 1
    {
        return Some(Finding::ok(
            "With wait_for_all, the cluster keeps the vote after losing the arbiter only if no more than one node is missing. \
             To tolerate more failures, use three arbiters (see several-arbiters.md in the manual)",
        ));
    }
    if nodes.is_multiple_of(2) || config.strategy.algorithm() != Algorithm::FfSplit {
        return None;
    }
    Some(Finding::warning(
        Code::OddNodes,
        format!(
            "With ffsplit, a cluster of {nodes} nodes depends on the arbiter. It can lose {} while the arbiter is down, whereas \
             without a quorum device it could lose {} at any time",
            nodes_that_may_fail(nodes, 1),
            nodes_that_may_fail(nodes, 0)
        ),
        Fix::from(Step::Remove).or("Or add a node"),
    ))
}

/// Describes how many nodes can fail while the device gives no vote.
fn nodes_that_may_fail(nodes: usize, device_votes: usize) -> String {
    let expected = nodes + device_votes;
    match nodes - (expected / 2 + 1) {
        0 => "no nodes".to_owned(),
        1 => "1 node".to_owned(),
        many => format!("{many} nodes"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::site::cmap_of;
    use libqdevice::client::QdeviceSettings;
    use qdevice_system::corosync_conf::CorosyncConf;

    fn text(nodes: usize, algorithm: &str) -> String {
        let conf = include_str!("example.conf").replace("ffsplit", algorithm);
        let (before, _) = conf.split_once("nodelist").unwrap();
        let node =
            |id: usize| format!(" node {{\n  ring0_addr: 127.0.0.{id}\n  nodeid: {id}\n }}\n");
        let nodes: String = (1..=nodes).map(node).collect();
        let conf = format!("{before}nodelist {{\n{nodes}}}\n");
        let cmap = cmap_of(&CorosyncConf::parse(conf.as_bytes()));
        let config = ClientConfig::from_cmap(&cmap, &QdeviceSettings::default()).unwrap();
        check(&config).map_or(String::new(), |found| found.text)
    }

    #[test]
    fn warns_about_odd_numbers_of_nodes() {
        assert!(text(1, "ffsplit").starts_with("The cluster has a single node"));
        assert!(
            text(3, "ffsplit").ends_with(
                "no nodes while the arbiter is down, whereas without a quorum device it could lose 1 node at any time"
            )
        );
        assert!(text(5, "ffsplit").contains("It can lose 1 node while the arbiter is down"));
        for (nodes, algorithm) in [(2, "ffsplit"), (4, "ffsplit"), (3, "lms")] {
            assert_eq!(text(nodes, algorithm), "");
        }
    }
}
