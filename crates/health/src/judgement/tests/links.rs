//! Diagnoses of a link that is rejected, unreachable or slow.

use super::*;
use libqdevice::client::{LinkFault, Reason};

#[test]
fn rejected_node_does_not_blame_the_server() {
    for (cause, code, part) in [
        (
            "tie-breaker-differs",
            Code::SettingsDiffer,
            "use a different tie_breaker",
        ),
        (
            "algorithm-differs",
            Code::SettingsDiffer,
            "use a different algorithm",
        ),
        ("duplicate-node-id", Code::NameShared, "same cluster_name"),
        ("tls", Code::NoArbiter, "check the certificates"),
        (
            "arbiter-requires-tls",
            Code::TlsDiffers,
            "tls: off, but the arbiter is running with -s req",
        ),
        (
            "node-requires-tls",
            Code::TlsDiffers,
            "tls: required, but the arbiter is running with -s off",
        ),
        ("tls-withdrawn", Code::TlsDiffers, "with TLS before"),
        (
            "certificate-in-use",
            Code::CertificateRequired,
            "a node that does is connected",
        ),
        (
            "cluster-requires-tls",
            Code::CertificateRequired,
            "have reported tls: required",
        ),
        (
            "other-addresses",
            Code::NameShared,
            "does not recognise the node",
        ),
    ] {
        let mut changes = json!({"link": link("connecting"), "cast": cast("nack")});
        changes["link"]["last_failure"] = json!({"at_ms": 1, "text": "Failed", "cause": cause});
        expect(&changes, HealthState::NoArbiter, part);
        let health = judge(&report(&changes), None);
        assert_eq!(health.finding.code, code);
        assert!(
            !health.to_string().contains("Fix: start corosync-qnetd"),
            "{health}"
        );
    }
}

#[test]
fn node_that_reaches_nobody_suspects_its_network() {
    let mut changes = json!({"link": link("connecting"), "cast": cast("nack"), "membership": [1], "quorate": false});
    expect(&changes, HealthState::NoArbiter, "Fix: start n2, or");
    // The text must not decide.
    let failed = |fault: fn(String) -> LinkFault| Reason::LinkLost(fault("error".to_owned()));
    let own_network = "Fix: check this node's network first";
    for (reason, advice) in [
        (Reason::ConnectTimeout, own_network),
        (Reason::EchoTimeout, own_network),
        (failed(LinkFault::ConnectFailed), own_network),
        (failed(LinkFault::ConnectRefused), "Fix: start n2, or"),
        (Reason::LinkLost(LinkFault::Closed), "Fix: start n2, or"),
        (Reason::Overslept(60_000), "Fix: start n2, or"),
    ] {
        changes["link"]["last_failure"] =
            json!({"at_ms": 1, "text": reason.to_string(), "kind": reason.kind()});
        expect(&changes, HealthState::NoArbiter, advice);
    }
}

#[test]
fn slow_link_is_named_despite_vote() {
    let mut changes = json!({"link": link("connected")});
    changes["link"]["round_trip_limit_ms"] = json!(4_000);
    changes["link"]["round_trip_ms"] = json!(4_000);
    expect(&changes, HealthState::Healthy, "has the vote");
    changes["link"]["round_trip_ms"] = json!(4_600);
    expect(&changes, HealthState::SlowLink, "set timeout: 19000");
}
