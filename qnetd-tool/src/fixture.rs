//! Sample reports for tests.

use libqdevice::report::{ClusterList, ServerReport};
use serde_json::json;

/// Returns two clusters. One is split, and the other has a single waiting node without a name.
pub(crate) fn list() -> ClusterList {
    let node = |id: u32, ring: u32, sees: &[u32], vote: &str, may_cast: bool| {
        json!({"id": id, "name": format!("east{id}"), "address": format!("192.0.2.{id}:40{id:03}"), "protection": "verified",
               "connected_at_ms": 1_764_000_000_000_u64, "last_heard_at_ms": 1_764_072_184_125_u64,
               "heartbeat_ms": 8000, "configuration_version": 3,
               "configured": configured(&[1, 2, 3, 4]),
               "ring": {"node": ring, "seq": 44}, "membership": sees,
               "heuristics": {"latest": "pass", "membership": "pass", "regular": "undefined"},
               "quorate": may_cast, "vote": "no-change", "ruling": vote, "current_vote": vote,
               "may_cast": may_cast})
    };
    let mut waiting = node(1, 1, &[1, 2], "ack", false);
    waiting["name"] = json!(null);
    waiting["configured"] = json!([1, 2, 3, 4].map(|id| json!({"id": id, "data_center": 0})));
    waiting["vote"] = json!("wait-for-reply");
    waiting["current_vote"] = json!("wait-for-reply");
    waiting["ruling"] = json!(null);
    waiting["address"] = json!("2001:db8:1234:5678:9abc:def0:1234:5678:40001");
    waiting["protection"] = json!("plain");
    let cluster = |name: &str, algorithm: &str, finding, nodes| {
        json!({"name": name, "algorithm": algorithm, "tie_breaker": {"rule": "lowest"},
               "keep_active_partition": false, "finding": finding, "last_decision": 9, "waits_for": null,
               "counts": {"votes_sent": {"ack": 4, "nack": 2}, "disconnects": {"silent": 1}},
               "nodes": nodes})
    };
    let part = json!({"seen": "partition", "nodes": [1, 2], "reason": "tie-breaker"});
    let halves = json!([
        node(1, 1, &[1, 2], "ack", true),
        node(2, 1, &[1, 2], "ack", true),
        node(3, 3, &[3, 4], "nack", false),
        node(4, 3, &[3, 4], "nack", false),
    ]);
    read(
        json!({"schema": 1, "report": "qnetd-list", "version": "1", "at_ms": 1_764_072_184_525_u64,
        "clusters": [
            cluster("hospital-east", "ffsplit", part, halves),
            cluster("a b", "lms", json!({"seen": "unsettled"}), json!([waiting])),
        ]}),
    )
}

/// Returns the status of a server with the clusters of [`list`].
pub(crate) fn server() -> ServerReport {
    read(
        json!({"schema": 1, "report": "qnetd-status", "version": "1",
        "at_ms": 1_764_072_184_525_u64, "started_at_ms": 1_764_000_000_000_u64,
        "listen": "*:5403", "tls": "supported", "client_certificate_required": true,
        "clients": {"connected": 5, "maximum": null, "not_admitted": 0, "verified": 4,
            "encrypted": 0, "plain": 1},
        "clusters": 2, "max_receive_bytes": 32768, "max_send_bytes": 32768,
        "event_loop_lag_ms": 0, "auth_failures": {}, "too_many_clients": 0,
        "revoked_certificates": 0, "certificates": [], "failures": []}),
    )
}

fn read<T: serde::de::DeserializeOwned>(report: serde_json::Value) -> T {
    serde_json::from_value(report).expect("the sample matches the report type")
}

fn configured(ids: &[u32]) -> Vec<serde_json::Value> {
    let node = |id: &u32| json!({"id": id, "name": format!("east{id}"), "data_center": 0});
    ids.iter().map(node).collect()
}
