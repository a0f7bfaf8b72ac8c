//! Quorum state for `corosync-qdevice-tool`, as `corosync-quorumtool -s` shows it.

use crate::ffi::{Cmap, ConnectFault, Info, Votequorum};
use crate::{CsError, Event};
use libqdevice::base::{NodeId, NodeList};
use libqdevice::client::CmapValue;
use libqdevice::report::{Heading, QuorumView, VoterReport};
use rustix::event::{PollFd, PollFlags, Timespec, poll};

/// Queries votequorum. Blocks until corosync replies.
///
/// Returns an error message if that fails.
pub fn quorum_view(heading: Heading) -> Result<QuorumView, String> {
    let mut votequorum = Votequorum::connect().map_err(|fault| match fault {
        ConnectFault::Load(fault) => fault.to_string(),
        ConnectFault::Refused(error) => {
            format!("Can't query votequorum. Error {error}. Is corosync running, and are you root?")
        }
    })?;
    let failed = |error: CsError| format!("Can't query votequorum. Error {error}");
    let nodes = known_nodes(&mut votequorum)?;
    let own = votequorum.info(NodeId(0)).map_err(failed)?;
    let mut voters = Vec::new();
    // votequorum lists the device as node 0.
    for node in nodes.ids().filter(|node| node.0 != 0) {
        match votequorum.info(node) {
            Ok(info) => voters.extend(voter(&info)),
            Err(CsError::NOT_EXIST) => {}
            Err(error) => return Err(failed(error)),
        }
    }
    Ok(QuorumView {
        heading,
        node: own.node,
        quorate: own.flags & Info::QUORATE != 0,
        expected_votes: own.expected_votes,
        highest_expected: own.highest_expected,
        total_votes: own.total_votes,
        quorum: own.quorum,
        flags: names(own.flags, &CLUSTER_FLAGS),
        nodes: voters,
        device_votes: own.qdevice_votes,
        token_ms: totem("token"),
        consensus_ms: totem("consensus"),
    })
}

/// Returns a timeout that totem uses now, in milliseconds. `None` if corosync does not say it.
fn totem(name: &str) -> Option<u64> {
    let value = Cmap::connect()
        .ok()?
        .get(&format!("runtime.config.totem.{name}"));
    match value {
        Ok(Some(CmapValue::U32(millis))) => Some(millis.into()),
        Ok(_) | Err(_) => None,
    }
}

/// Returns the nodes in the first notification of votequorum.
fn known_nodes(votequorum: &mut Votequorum) -> Result<NodeList, String> {
    let failed = |error: CsError| format!("Can't track votequorum. Error {error}");
    votequorum.track().map_err(failed)?;
    loop {
        {
            let fd = votequorum.fd().map_err(failed)?;
            let mut fds = [PollFd::new(&fd, PollFlags::IN)];
            let ready = poll(&mut fds, Some(&TIMEOUT));
            if ready.map_err(|error| error.to_string())? == 0 {
                return Err("no notification from votequorum".to_owned());
            }
        }
        for event in votequorum.dispatch().map_err(failed)? {
            if let Event::Quorum { nodes, .. } = event {
                return Ok(nodes);
            }
        }
    }
}

/// Converts the information about a node. Returns `None` if the state of the node is unknown.
fn voter(info: &Info) -> Option<VoterReport> {
    Some(VoterReport {
        id: info.node,
        state: info.state?,
        votes: info.node_votes,
        device: names(info.flags, &DEVICE_FLAGS),
    })
}

fn names(flags: u32, of: &[(u32, &str)]) -> Vec<String> {
    let set = of.iter().filter(|(flag, _)| flags & flag != 0);
    set.map(|(_, name)| (*name).to_owned()).collect()
}

/// Names of votequorum's flags for the cluster. [C: votequorum.h, `VOTEQUORUM_INFO_*`]
const CLUSTER_FLAGS: [(u32, &str); 7] = [
    (1, "two-node"),
    (Info::QUORATE, "quorate"),
    (Info::WAIT_FOR_ALL, "wait-for-all"),
    (8, "last-man-standing"),
    (16, "auto-tie-breaker"),
    (32, "allow-downscale"),
    (Info::DEVICE_REGISTERED, "qdevice"),
];

/// Names of votequorum's flags for the quorum device of a node.
const DEVICE_FLAGS: [(u32, &str); 4] = [
    (Info::DEVICE_REGISTERED, "registered"),
    (Info::DEVICE_ALIVE, "alive"),
    (Info::DEVICE_CASTS_VOTE, "cast-vote"),
    (512, "master-wins"),
];

/// Timeout for the first notification, which votequorum sends at once.
const TIMEOUT: Timespec = Timespec {
    tv_sec: 5,
    tv_nsec: 0,
};

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_votequorum_flags() {
        assert_eq!(names(0, &CLUSTER_FLAGS), [""; 0]);
        assert_eq!(
            names(2 | 4 | 64 | 128, &CLUSTER_FLAGS),
            ["quorate", "wait-for-all", "qdevice"]
        );
        assert_eq!(
            names(64 | 128 | 256, &DEVICE_FLAGS),
            ["registered", "alive", "cast-vote"]
        );
    }
}
