//! The record of the arbiters, as the next daemon will read it.

use super::{Conf, Corosync, is_own_address, resolve};
use libqdevice::base::ClusterName;
use libqdevice::client::{CmapSnapshot, LastServers};
use std::path::Path;

/// Reads the file. Like the daemon, ignores the record of another cluster, or of a node with other
/// addresses.
pub(super) fn read(
    file: &Path,
    cluster: &ClusterName,
    conf: Option<&Conf>,
    corosync: Option<&Corosync>,
) -> LastServers {
    let text = std::fs::read(file).unwrap_or_default();
    let mut record = LastServers::from_text(&text, cluster).unwrap_or_default();
    // A corosync with another name has to start again, and then takes the addresses of the file.
    let is_up_to_date = |it: &&Corosync| conf.is_none_or(|conf| !it.has_other_name(&conf.text));
    match (corosync.filter(is_up_to_date), conf) {
        (Some(corosync), _) => {
            let mut cmap = CmapSnapshot::default();
            for (key, value) in &corosync.loaded {
                cmap.set(key.as_str(), value.as_str().into());
            }
            record.bind(&cmap, corosync.view.node);
        }
        // Only a record is worth the wait for a name server.
        (None, Some(conf)) if record.knows_servers() => {
            record.bind_to(own_addresses(conf).iter().map(String::as_str));
        }
        (None, _) => {}
    }
    record
}

/// Returns the addresses of this machine among those of the nodes.
fn own_addresses(conf: &Conf) -> Vec<String> {
    let found = resolve(conf.links().into_iter().map(|(_, name)| name).collect());
    let addresses = found.into_values().flatten().flatten();
    addresses
        .filter(|address| is_own_address(*address))
        .map(|address| address.to_string())
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use libqdevice::base::NodeState;
    use libqdevice::report::QuorumView;
    use qdevice_system::corosync_conf::CorosyncConf;

    #[test]
    fn record_ends_with_a_move() {
        let cluster = "c".into();
        let mut record = LastServers::new(&cluster);
        record.bind_to(["192.0.2.1"].into_iter());
        record.store("a", 5, &["a"]);
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, record.to_text()).unwrap();
        let view = QuorumView::example(&[(NodeState::Member, &[])]);
        let key = format!("runtime.members.{}.ip", view.node);
        let mut corosync = Corosync::with(view, &CorosyncConf::parse(b""));
        for (address, stays) in [("192.0.2.1", true), ("192.0.2.9", false)] {
            let value = format!("r(0) ip({address}) ");
            corosync.loaded.insert(key.clone(), value);
            let found = read(file.path(), &cluster, None, Some(&corosync));
            assert_eq!(found.knows_servers(), stays, "{address}");
        }
    }
}
