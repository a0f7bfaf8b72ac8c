//! Cases that running daemons show only for a moment.
//! `tests/programs/e2e/tests/monitoring/health.rs` has the others.

mod links;

use super::*;
use libqdevice::report::{Code, FailureCause, HealthState, Severity};
use libqdevice::report::{NoTakeOver, check_take_over};
use serde_json::{Value, from_value, json};

/// Returns the report of a healthy node n1, with these fields replaced.
fn report(changes: &Value) -> DeviceReport {
    let node = |id: u32| json!({"id": id, "name": format!("n{id}"), "data_center": 0});
    let mut report = json!({"schema": 1, "report": "qdevice-status", "version": "1", "at_ms": 60_000, "node": 1,
        "cluster": "K", "timeout_ms": 10_000, "sync_timeout_ms": 30_000, "configuration_version": 1,
        "configured": [node(1), node(2)], "ring": {"node": 1, "seq": 4}, "membership": [1, 2],
        "quorate": true, "quorum_nodes": [], "expected_votes": 3, "expected_votes_at_start": 3,
        "keeps_vote": false,
        "server": {"host": "a", "port": 5403, "tls": "supported", "algorithm": "ffsplit",
            "tie_breaker": {"rule": "lowest"}, "keep_active_partition": true, "connect_timeout_ms": 1, "heartbeat_ms": 1},
        "link": link("connected"), "cast": cast("ack"),
        "heuristics": {"mode": "off", "latest": "undefined", "regular": "undefined", "membership": "undefined",
            "connect": "undefined", "sync_timeout_ms": 0},
        "certificates": [], "history": []});
    for (key, value) in changes.as_object().unwrap() {
        report[key] = value.clone();
    }
    if report["reaching"].is_null() {
        let is_connected = report["link"]["state"] == "connected";
        report["reaching"] = json!(Vec::from_iter(is_connected.then_some(1)));
    }
    from_value(report).unwrap()
}

fn link(state: &str) -> Value {
    json!({"state": state, "connects": 1})
}

fn cast(vote: &str) -> Value {
    json!({"vote": vote, "active": true, "interval_ms": 1})
}

fn server(host: &str, state: &str, vote: &str) -> Value {
    json!({"host": host, "port": 5403, "vote": vote, "counts": true, "link": link(state)})
}

fn change(old: &str, new: &str, reason: &str) -> Value {
    json!({"servers": [old], "configured": [new], "is_configured": false, "awaited": [{"node": 2, "reason": reason}]})
}

fn votequorum(flag: &str) -> QuorumView {
    let voter = json!({"id": 2, "state": "member", "votes": 1, "device": [flag]});
    let view = json!({"schema": 1, "report": "qdevice-quorum", "version": "1", "at_ms": 1, "node": 1, "quorate": false,
        "expected_votes": 3, "highest_expected": 3, "total_votes": 2, "quorum": 2, "flags": [flag], "nodes": [voter],
        "device_votes": 1});
    from_value(view).unwrap()
}

#[track_caller]
fn expect(changes: &Value, state: HealthState, part: &str) {
    let health = judge(&report(changes), None);
    assert_eq!(health.state, state, "{health}");
    assert!(health.to_string().contains(part), "{health}");
}

#[test]
fn undecided_split_points_to_the_network() {
    let changes = json!({"cast": cast("wait-for-reply"), "membership": [1]});
    expect(&changes, HealthState::Waiting, "network between the nodes");
}

#[test]
fn undecided_arbiter_has_not_refused() {
    let changes = json!({"cast": cast("wait-for-reply")});
    expect(
        &changes,
        HealthState::Waiting,
        "is waiting for the vote from a",
    );
    let changes = json!({"cast": cast("nack")});
    expect(
        &changes,
        HealthState::NotChosen,
        "although it contains all nodes",
    );
}

#[test]
fn missing_quorum_claims_no_vote() {
    let changes = json!({"membership": [1], "quorate": false});
    expect(&changes, HealthState::NoQuorum, "No quorum. n2 is down");
}

#[test]
fn vote_in_forming_ring_is_not_from_elsewhere() {
    for (state, is_suspected) in [("dead", false), ("member", true)] {
        let changes = json!({"apart": [{"node": 2, "since_ms": 0}],
            "quorum_nodes": [{"id": 2, "state": state}]});
        let health = judge(&report(&changes), Some(&votequorum("cast-vote")));
        assert_eq!(health.state, HealthState::NodeApart, "{health}");
        let text = health.to_string();
        assert_eq!(text.contains("another arbiter"), is_suspected, "{text}");
    }
}

#[test]
fn kept_vote_without_connection_is_a_problem() {
    let changes = json!({"link": link("connecting")});
    expect(&changes, HealthState::NoArbiter, "not connected to a");
}

#[test]
fn arbiter_that_never_answered_may_be_replaced() {
    let mut changes = json!({"link": link("connecting")});
    let health = judge(&report(&changes), None);
    assert!(!health.to_string().contains("leave"), "{health}");
    changes["link"]["connects"] = json!(0);
    expect(&changes, HealthState::NoArbiter, "was down, leave a off");
}

#[test]
fn stopped_arbiter_does_not_hide_tls_mismatch() {
    let mut servers = ["a", "b", "c"].map(|host| server(host, "connecting", "nack"));
    servers[1]["link"]["last_failure"] =
        json!({"at_ms": 1, "text": "", "cause": FailureCause::NodeRequiresTls});
    let changes = json!({"cast": cast("nack"), "link": link("connecting"), "servers": servers});
    expect(&changes, HealthState::NoArbiter, "cannot use b, because");
}

#[test]
fn member_is_not_called_disconnected() {
    let changes = json!({"cast": cast("nack"), "link": link("connecting"), "agreement": change("old", "c", "connection"),
        "servers": [server("c", "connected", "ack"), server("old", "connecting", "nack")]});
    let cause = "is not receiving messages from corosync-qdevice on n2";
    expect(&changes, HealthState::VoteNotCounted, cause);
    // That node may have loaded a file without a device, so a restart would fail.
    let fix = "run corosync-qdevice-tool doctor on n2";
    expect(&changes, HealthState::VoteNotCounted, fix);
}

#[test]
fn arbiter_with_another_ca_is_named() {
    let changes = json!({"cast": cast("nack"), "membership": [1], "quorate": false, "reaching": [],
        "agreement": change("a", "a", "configuration"), "servers": [server("a", "connected", "ack")]});
    let cause = "The vote from a is being ignored, because it has a new CA or has turned TLS \
        on or off. All nodes must agree to the change, but n2 is down";
    expect(&changes, HealthState::VoteNotCounted, cause);
}

#[test]
fn new_name_of_connected_arbiter_is_not_lost() {
    let changes = json!({"agreement": change("old", "new", "configuration"),
        "servers": [server("new", "disconnected", "nack"), server("old", "connected", "ack")]});
    expect(
        &changes,
        HealthState::ChangingArbiters,
        "n2 was started with different arbiters",
    );
    let severity = judge(&report(&changes), None).finding.severity;
    assert_eq!(severity, Severity::Warning);
}

#[test]
fn only_two_configured_names_are_a_problem() {
    let mut changes = json!({"agreement": change("old", "new", "configuration"),
        "servers": [server("new", "disconnected", "nack"), server("old", "connected", "ack")]});
    changes["servers"][0]["same_as"] = json!("old");
    expect(
        &changes,
        HealthState::ChangingArbiters,
        "although corosync.conf specifies new",
    );
    changes["agreement"] = Value::Null;
    expect(
        &changes,
        HealthState::NamedTwice,
        "old and new are the same arbiter",
    );
}

#[test]
fn returning_node_does_not_revive_old_arbiter() {
    let mut changes = json!({"cast": cast("nack"), "agreement": change("new", "old", "configuration"), "reaching": [2],
        "servers": [server("old", "connecting", "nack"), server("new", "connecting", "nack")]});
    changes["servers"][0]["counts"] = json!(false);
    expect(
        &changes,
        HealthState::NoArbiter,
        "leave old off. Run corosync-qnetd-tool token --add CLUSTER on new",
    );
    changes["servers"][1] = server("new", "connected", "ack");
    changes["cast"] = cast("ack");
    changes["reaching"] = json!([1, 2]);
    changes["agreement"]["awaited"] = json!([{"node": 1, "reason": "new-servers"}]);
    expect(
        &changes,
        HealthState::ChangingArbiters,
        "leave it off, and run corosync-qdevice-tool arbiters set new",
    );
}

#[test]
fn no_take_over_while_old_arbiter_answers() {
    let mut changes = json!({"cast": cast("nack"), "agreement": change("old", "new", "configuration"), "reaching": [2],
        "servers": [server("new", "connected", "ack"), server("old", "connecting", "nack")]});
    let refusal = check_take_over(&report(&changes)).unwrap_err().to_string();
    assert!(refusal.starts_with("n2 can still reach old."), "{refusal}");
    assert!(
        !judge(&report(&changes), None)
            .to_string()
            .contains("take-over")
    );
    changes["reaching"] = json!([]);
    assert_eq!(check_take_over(&report(&changes)), Ok(()));
}

#[test]
fn no_take_over_beside_another_server() {
    let mut changes = json!({"cast": cast("nack"), "agreement": change("old", "new", "other-server"), "reaching": [],
        "servers": [server("new", "connected", "ack"), server("old", "connecting", "nack")]});
    let refusal = NoTakeOver::OtherServer("n2".into());
    assert_eq!(check_take_over(&report(&changes)), Err(refusal));
    let advice = judge(&report(&changes), None).to_string();
    assert!(
        advice.contains("/etc/hosts") && !advice.contains("take-over"),
        "{advice}"
    );
    changes["membership"] = json!([1]);
    assert_eq!(check_take_over(&report(&changes)), Ok(()));
}

#[test]
fn members_agree_before_a_take_over() {
    let node = |id: u32| json!({"id": id, "name": format!("n{id}"), "data_center": 0});
    for (reason, fix) in [
        ("other-server", "/etc/hosts"),
        (
            "configuration",
            "on n2, run corosync-qdevice-tool arbiters set a",
        ),
        ("new-servers", "--take-over"),
    ] {
        let changes = json!({"cast": cast("nack"), "configured": [node(1), node(2), node(3)],
            "joining": [{"node": 2, "reason": reason}, {"node": 3, "reason": "connection"}]});
        expect(&changes, HealthState::Waiting, fix);
    }
}

#[test]
fn node_yields_to_other_cluster_name() {
    let cause = "n2 has a different cluster_name from this node. Fix";
    expect(&json!({"other_name": [2]}), HealthState::OtherName, cause);
    let mut changes = json!({"yields_to": [2], "cast": cast("nack"), "reaching": []});
    expect(
        &changes,
        HealthState::OtherName,
        "This node is withholding the vote",
    );
    let refusal = NoTakeOver::OtherName("n2".into());
    assert_eq!(check_take_over(&report(&changes)), Err(refusal));
    changes["membership"] = json!([1]);
    expect(&changes, HealthState::OtherName, "tool take-over");
}

#[test]
fn full_disk_does_not_hide_lost_arbiter() {
    let mut changes = json!({"storage": {"failing": [2], "file": "/f", "error": null}});
    expect(
        &changes,
        HealthState::CannotStore,
        "n2 cannot write its server_file",
    );
    (changes["link"], changes["cast"]) = (link("connecting"), cast("nack"));
    expect(&changes, HealthState::NoArbiter, "not connected to a");
}

#[test]
fn fix_quotes_names_from_the_network() {
    let mut agreement = change("a", "a", "configuration");
    agreement["servers"] = json!(["a", "b", "third;date"]);
    let fix = "arbiters set a b 'third;date' on this node";
    expect(
        &json!({"agreement": agreement}),
        HealthState::ChangingArbiters,
        fix,
    );
}

#[test]
fn shorter_list_is_not_the_default() {
    let mut agreement = change("a", "a", "configuration");
    agreement["servers"] = json!(["a", "b", "c"]);
    let fix = "Fix: run corosync-qdevice-tool arbiters set a b c on this node";
    let state = HealthState::ChangingArbiters;
    expect(&json!({"agreement": agreement}), state, fix);
    agreement["configured"] = json!(["address-of-a"]);
    expect(&json!({"agreement": agreement}), state, fix);
    agreement["configured"] = json!(["a", "b", "d"]);
    let fix = "Fix: on n2, run corosync-qdevice-tool arbiters set a b d";
    expect(&json!({"agreement": agreement}), state, fix);
}

#[test]
fn full_disk_delays_the_first_vote() {
    let changes = json!({"cast": cast("nack"), "joining": [{"node": 2, "reason": "disk"}],
        "storage": {"failing": [2], "file": "/f", "error": null}});
    expect(&changes, HealthState::CannotStore, "cannot agree on");
}

#[test]
fn votequorum_confirms_vote_from_elsewhere() {
    let apart = |since: u64| report(&json!({"apart": [{"node": 2, "since_ms": since}]}));
    let severity = |since, flag| {
        judge(&apart(since), Some(&votequorum(flag)))
            .finding
            .severity
    };
    assert_eq!(severity(0, "cast-vote"), Severity::Error);
    assert_eq!(severity(0, "alive"), Severity::Warning);
    assert_eq!(severity(59_000, "cast-vote"), Severity::Ok);
}

#[test]
fn dead_member_has_no_vote_from_elsewhere() {
    let mut view = votequorum("cast-vote");
    (view.token_ms, view.consensus_ms) = (Some(30_000), Some(36_000));
    let judge_after = |age: u64, keeps_vote: bool| {
        let apart = json!([{"node": 2, "since_ms": 0}]);
        let changes = json!({"at_ms": age, "apart": apart, "keeps_vote": keeps_vote});
        judge(&report(&changes), Some(&view)).finding
    };
    assert_eq!(judge_after(96_000, false).text, "n2 is not connected to a");
    assert_eq!(judge_after(96_001, false).severity, Severity::Error);
    assert_eq!(judge_after(96_000, true).severity, Severity::Warning);
    let kept = judge_after(96_001, true);
    assert_eq!(kept.severity, Severity::Error);
    assert!(kept.text.contains("may have kept"), "{}", kept.text);
    assert!(kept.remedy.unwrap().to_string().contains("a duplicate"));
}

#[test]
fn released_arbiter_needs_no_repair() {
    let mut released = server("a", "disconnected", "nack");
    released["link"]["last_failure"] = json!({"at_ms": 1, "text": "x", "cause": "vote-released"});
    let mut changes = json!({"servers": [released, server("b", "connecting", "nack"), server("c", "connected", "ack")],
        "link": link("connecting"), "cast": cast("nack")});
    expect(
        &changes,
        HealthState::NoArbiter,
        "start corosync-qnetd on b,",
    );
    changes["servers"][1] = server("b", "connected", "ack");
    (changes["link"], changes["cast"]) = (link("connected"), cast("ack"));
    expect(
        &changes,
        HealthState::ArbiterMissing,
        "Fix: wait a few seconds",
    );
}

#[test]
fn votequorum_confirms_wait_for_all() {
    let alone = report(&json!({"membership": [1], "quorate": false}));
    let text = |flag| judge(&alone, Some(&votequorum(flag))).to_string();
    assert!(text("wait-for-all").ends_with("quorum.cancel_wait_for_all u8 1"));
    assert!(text("qdevice").ends_with("Fix: start n2, or repair its network"));
}

#[test]
fn reinstalled_arbiter_needs_a_take_over() {
    let mut changes = json!({"link": link("connecting"), "cast": cast("nack"), "membership": [1], "quorate": false});
    changes["link"]["last_failure"] = json!({"at_ms": 1, "text": "unknown CA", "cause": "tls"});
    expect(&changes, HealthState::NoArbiter, ", adding --take-over");
    let advice = judge(&report(&changes), None).to_string();
    for wrong in ["force-quorum", "has no contact with"] {
        assert!(!advice.contains(wrong), "{advice}");
    }
}

#[test]
fn last_node_learns_of_force_quorum() {
    let mut changes = json!({"link": link("connecting"), "cast": cast("nack"), "membership": [1], "quorate": false});
    let advice = "n2 is definitely powered off, run corosync-qdevice-tool force-quorum";
    expect(&changes, HealthState::NoArbiter, advice);
    changes["forced"] = json!({"is_cast": false, "starts_at_ms": 70_000});
    expect(
        &changes,
        HealthState::Forced,
        "will be cast once the leases",
    );
}

#[test]
fn take_over_needs_no_agreement() {
    let mut changes = json!({"link": link("connected"), "cast": cast("nack"), "membership": [1], "quorate": false});
    changes["link"]["replaces_server"] = json!(true);
    expect(&changes, HealthState::Waiting, "take-over");
    assert_eq!(check_take_over(&report(&changes)), Ok(()));
}

#[test]
fn withheld_vote_is_not_called_cast() {
    let alone = report(&json!({"quorate": false, "membership": [1]}));
    let view = QuorumView {
        total_votes: 1,
        ..votequorum("wait-for-all")
    };
    let text = judge(&alone, Some(&view)).finding.text;
    assert!(
        text.contains("is withholding the vote, because n2"),
        "{text}"
    );
}

#[test]
fn failure_of_tls_is_not_a_stopped_server() {
    let mut lost = link("disconnected");
    lost["last_failure"] = json!({"at_ms": 1, "text": "x", "cause": "tls"});
    let changes = json!({"link": lost, "cast": cast("nack")});
    expect(&changes, HealthState::NoArbiter, "check the certificates");
}

#[test]
fn stall_of_the_daemon_is_not_a_slow_network() {
    let link = json!({"state": "connected", "connects": 1, "round_trip_ms": 6_000, "round_trip_limit_ms": 4_000});
    for (stalled, blames_network) in [(None, true), (Some(1_999), true), (Some(2_000), false)] {
        let text = judge(&report(&json!({"link": link, "stalled_ms": stalled})), None).to_string();
        assert_eq!(
            text.contains("reduce the load on the link"),
            blames_network,
            "{text}"
        );
        assert_eq!(text.contains("was stalled"), !blames_network, "{text}");
    }
}

#[test]
fn level_says_whether_something_is_missing() {
    use libqdevice::report::HealthLevel::{Degraded, Inquorate, Ok};
    let three = [("a", "connected"), ("b", "connected"), ("c", "connecting")];
    let three = three.map(|(host, state)| server(host, state, "ack"));
    for (changes, level) in [
        (json!({}), Ok),
        (json!({"awaits_corosync_restart": ["key"]}), Ok),
        (json!({"other_host_names": [2]}), Ok),
        (json!({"membership": [1]}), Degraded),
        (json!({"link": link("connecting")}), Degraded),
        (json!({"cast": cast("wait-for-reply")}), Degraded),
        (json!({"apart": [{"node": 2, "since_ms": 0}]}), Degraded),
        (json!({"servers": three}), Degraded),
        (json!({"servers": three, "other_host_names": [2]}), Degraded),
        (json!({"membership": [1], "quorate": false}), Inquorate),
    ] {
        assert_eq!(node_condition(&report(&changes)).level, level, "{changes}");
    }
    let alone = node_condition(&report(&json!({"membership": [1]})));
    assert_eq!(alone.text, "n2 is down or cut off");
}

#[test]
fn words_what_the_state_machine_reports() {
    let restart = judge(
        &report(&json!({"awaits_corosync_restart": ["quorum.wait_for_all"]})),
        None,
    );
    assert_eq!(restart.state, HealthState::RestartCorosync);
    assert_eq!(
        restart.finding.remedy,
        Some(crate::fix::Fix::restart_cluster([]))
    );

    let mut changes = json!({"cast": cast("nack"), "membership": [1], "needed_expected_votes": 4});
    expect(&changes, HealthState::UnsafeVotes, "expected_votes to 4");
    changes = json!({"cast": cast("nack"), "link": link("connected"), "membership": [1]});
    assert_eq!(judge(&report(&changes), None).state, HealthState::NotChosen);
    changes["link"]["vote_expired"] = json!(true);
    assert_eq!(judge(&report(&changes), None).state, HealthState::Waiting);
}
