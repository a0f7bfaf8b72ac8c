//! The problem of a cluster whose certificate is also used by clients that the arbiter refuses.

use crate::checks::Finding;
use crate::fix::by_hand;
use libqdevice::report::{ClusterAddresses, ClusterReport, Code};
use std::collections::BTreeSet;

/// Returns the finding for `status` and `doctor`. `None` if no copy is being refused.
pub fn copy_finding(report: &ClusterReport) -> Option<Finding> {
    let text = format!(
        "Two clusters seem to use the name and the certificate of \"{}\": {}",
        report.name.escape_debug(),
        both_sides(report)?
    );
    Some(Finding::error(Code::NameShared, text, by_hand(COPY_FIX)))
}

/// Returns a clause with the addresses of both sides. `None` if no copy is being refused.
pub(crate) fn both_sides(report: &ClusterReport) -> Option<String> {
    let copy = report.refused_copy.as_ref()?;
    Some(format!(
        "the nodes at {} are connected and those at {} are refused, but the arbiter cannot know \
         which belong to the copy",
        place(&copy.connected),
        place(&copy.refused)
    ))
}

/// Gives the nodes' own addresses too if a NAT hides them.
fn place(addresses: &ClusterAddresses) -> String {
    let ClusterAddresses { hosts, local } = addresses;
    if local.is_empty() {
        return list(hosts, MAX_ADDRESSES);
    }
    let of_hosts = hosts.len().min(MAX_ADDRESSES - 1);
    let (hosts, local) = (list(hosts, of_hosts), list(local, MAX_ADDRESSES - of_hosts));
    format!("{hosts} (locally {local})")
}

fn list(addresses: &BTreeSet<String>, limit: usize) -> String {
    let shown: Vec<&str> = addresses.iter().take(limit).map(String::as_str).collect();
    match addresses.len() - shown.len() {
        0 => shown.join(", "),
        more => format!("{} and {more} more", shown.join(", ")),
    }
}

/// Limit for the addresses of one side. A mail cuts a long text, and would lose the fix at its end.
const MAX_ADDRESSES: usize = 3;

pub(crate) const COPY_FIX: &str = "stop corosync-qdevice on all nodes of the copy, and give that \
    cluster another cluster_name before you start it again. If the original is the one that is \
    refused, the arbiter admits it about 20 s later. If a refused node is real but has a new \
    address, repair the network between the nodes instead";
