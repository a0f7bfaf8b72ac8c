use libqdevice::base::{Algorithm, Heuristics, NodeId, NodeName, Vote, VoteReason, is_unprintable};
use libqdevice::report::{ClusterReport, LinkFailure, Moment, VoteChange};
use qdevice_health::times::duration;
use std::net::Ipv4Addr;

pub use libqdevice::base::phrases::{nodes, sentence, verb};
pub use qdevice_health::explanation::{finding, tie_breaker, trigger};
pub use qdevice_system::clock::precise_time_text as local;

/// Formats the cell of a node in a table: `1 db1`. Omits the domain, because tables are narrow.
pub fn cell(id: NodeId, name: Option<&NodeName>) -> String {
    let Some(name) = name.map(NodeName::as_str) else {
        return id.to_string();
    };
    match name.split_once('.') {
        Some((host, _)) if name.parse::<Ipv4Addr>().is_err() => format!("{id} {host}"),
        Some(_) | None => format!("{id} {name}"),
    }
}

/// Proposes how a cluster that had another server before gets the vote from this one.
///
/// The command is that of a node, because only a node can check that the other server is off.
pub fn take_over(cluster: &ClusterReport) -> String {
    let names = cluster.names();
    // The C daemon sends no name and has no take-over. A node that is still joining has no record
    // of the other server.
    let nodes_here = cluster.nodes.iter();
    let best = nodes_here.min_by_key(|node| (node.name.is_none(), node.joining));
    format!(
        "Connect {} to this arbiter, or run corosync-qdevice-tool take-over on {} if the other arbiter is no longer running",
        nodes(&names, &cluster.missing()),
        best.map_or_else(|| "a node".to_owned(), |node| names.phrase(node.id))
    )
}

pub const fn algorithm(algorithm: Algorithm) -> &'static str {
    match algorithm {
        Algorithm::Test => "test (every partition gets the vote)",
        Algorithm::FfSplit => "fifty-fifty split",
        Algorithm::TwoNodeLms => "last man standing for two nodes",
        Algorithm::Lms => "last man standing",
    }
}

/// Returns the reason for the vote of a node as a clause.
pub fn why(change: &VoteChange) -> &'static str {
    match (change.reason, change.new) {
        (VoteReason::ServerDecision, Vote::Ack) => "the arbiter has chosen this node's partition",
        (VoteReason::ServerDecision, _) => "the arbiter has not chosen this node's partition",
        (reason, _) => reason.clause(),
    }
}

pub const fn vote(vote: Vote) -> &'static str {
    match vote {
        Vote::Ack => "ACK (has the vote)",
        Vote::Nack => "NACK (does not get the vote)",
        Vote::AskLater => "ask later",
        Vote::WaitForReply => "wait",
        Vote::NoChange => "no change",
    }
}

pub const fn heuristics(heuristics: Heuristics) -> &'static str {
    match heuristics {
        Heuristics::Undefined => "no heuristics result",
        Heuristics::Pass => "heuristics passed",
        Heuristics::Fail => "heuristics failed",
    }
}

/// Formats the time since a moment.
pub fn ago(then: Moment, now: Moment) -> String {
    duration(now.0.saturating_sub(then.0))
}

/// Describes the last failure of the connection to the server.
pub fn failure(failure: &LinkFailure, now: Moment) -> String {
    // The text may come from the server.
    let printable = failure.text.replace(is_unprintable, " ");
    let text = printable.trim_end_matches('.');
    format!("Last failure {} ago: {text}", ago(failure.at_ms, now))
}

#[cfg(test)]
mod tests {
    use super::*;
    use libqdevice::base::NodeNames;
    use libqdevice::report::{CommandResult, Decision};
    use serde_json::{from_value, json};

    #[test]
    fn cell_omits_domain_but_keeps_ip_address() {
        let of = |name: &str| cell(NodeId(1), Some(&NodeName::new(name.as_bytes())));
        assert_eq!(of("db1.example.org"), "1 db1");
        assert_eq!(of("10.0.0.7"), "1 10.0.0.7");
    }

    #[test]
    fn reads_words_of_later_releases() {
        let unnamed = NodeNames::default();
        let ring = json!({"node": 1, "seq": 8});
        let json = json!({"sequence": 1, "at_ms": 1, "old": "ack", "new": "nack", "ring": ring, "reason": "later"});
        let change: VoteChange = from_value(json).unwrap();
        assert_eq!(
            change.reason.clause(),
            "this version does not recognise the reason"
        );
        let decided = json!({"sequence": 1, "at_ms": 1, "trigger": "later", "node": 1, "inputs": [], "reply": null, "told": [],
            "finding": {"seen": "partition", "nodes": [1], "reason": "later"}});
        let decision: Decision = from_value(decided).unwrap();
        assert_eq!(
            trigger(&unnamed, decision.trigger, decision.node),
            "node 1 did something that this version does not recognise"
        );
        assert_eq!(
            finding(&unnamed, &decision.finding),
            "partition 1 is chosen for the vote: this version does not recognise the reason"
        );
        let ended = json!({"name": "a", "pass": false, "end": "later", "status": null, "signal": null, "error": null,
            "took_ms": 1, "stderr": []});
        assert!(from_value::<CommandResult>(ended).is_ok());
    }
}
