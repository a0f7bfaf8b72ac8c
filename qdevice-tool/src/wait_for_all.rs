//! Finds a `wait_for_all` that the quorum device defeats.

use crate::site::ConfFile;
use qdevice_health::fix::{Fix, Step};
use qdevice_health::remedy::Remedy;
use qdevice_system::corosync_conf::CorosyncConf;

/// Explains that the votes of the device can end the wait in place of a missing node.
///
/// It is not a warning, because many clusters want a single node to start, and their monitoring
/// must stay quiet.
pub(crate) fn note(conf: &CorosyncConf, file: ConfFile) -> Option<String> {
    let votes = conf.votes();
    let all = votes.node_votes() + votes.device_votes();
    let is_defeated = conf.is_set("quorum.wait_for_all")
        && votes.node_count() > 1
        && !votes.waits_for_every_node()
        // No setting makes votequorum wait for a node without votes.
        && votes.expected_at_start() < all;
    let change = Remedy::Set("quorum.expected_votes", all.to_string());
    let fix = match file {
        ConfFile::Own => Fix::new([Step::Edit(change, "corosync.conf"), Step::Reload]),
        ConfFile::Shared | ConfFile::SharedWithoutAllNodes | ConfFile::CopyOfShared => {
            Step::EditShared(change).into()
        }
    };
    is_defeated.then(|| {
        format!(
            "Despite wait_for_all, the cluster can start while a node is missing, and thus with outdated data, because the \
             arbiter's vote takes that node's place. You can restore the wait, but after a power failure the cluster then \
             stays down until all nodes and the arbiter are back. To do so once all nodes have joined, {fix}"
        )
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn notes_only_a_wait_that_ends_early() {
        for (keys, device, is_noted) in [
            ("wait_for_all: 1", "votes: 1", true),
            ("wait_for_all: 1\nexpected_votes: 3", "votes: 1", false),
            // corosync expects the votes of the device if it calculates them itself, as with lms.
            ("wait_for_all: 1", "", false),
            ("wait_for_all: 0", "votes: 1", false),
            ("", "votes: 1", false),
        ] {
            let text = include_str!("doctor/example.conf")
                .replace("votes: 1", device)
                .replace("device {", &format!("{keys}\ndevice {{"));
            let found = note(&CorosyncConf::parse(text.as_bytes()), ConfFile::Own);
            assert_eq!(found.is_some(), is_noted, "{text}");
        }
    }
}
