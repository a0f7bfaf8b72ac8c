//! Tests of the state file, which keeps granted votes across a clean restart.

use crate::keys::Keys;
use crate::support::TestEnv;
use libqdevice::base::Vote;
use libqdevice::wire::{Message, NodeListKind};
use serde_json::Value;
use std::fs;
use std::time::Duration;

const BLOCKED: &str = "disconnected node 1 may still hold it";

/// Gives the vote to node 1 and stops the daemon.
fn give_vote_to_node_1(env: &TestEnv, signal: &str) {
    let daemon = env.start(&[]);
    let mut one = env.client().admitted("alpha", 1, 60_000);
    one.report(NodeListKind::InitialConfig, &[1, 2]);
    let votes = one.report(NodeListKind::Membership, &[1]);
    assert!(matches!(&votes[0], Message::VoteInfo(info) if info.vote == Some(Vote::Ack)));
    daemon.signal(signal);
    let _ = daemon.wait();
}

/// Reports a membership with only node 2. Returns the vote in the reply.
fn vote_of_node_2(env: &TestEnv) -> Option<Vote> {
    let mut two = env.client().admitted("alpha", 2, 60_000);
    two.report(NodeListKind::InitialConfig, &[1, 2]);
    let messages = two.report(NodeListKind::Membership, &[2]);
    match messages.last() {
        Some(Message::NodeListReply(reply)) => reply.vote,
        other => panic!("{other:?}"),
    }
}

#[test]
fn restart_keeps_unexpired_grants() {
    for signal in ["KILL", "TERM"] {
        let env = TestEnv::new();
        give_vote_to_node_1(&env, signal);
        assert_eq!(env.path("state").exists(), signal == "TERM");
        let daemon = env.start(&[]);
        assert!(!env.path("state").exists(), "no start may use it again");
        assert_eq!(vote_of_node_2(&env), Some(Vote::WaitForReply));
        daemon.wait_for_log(BLOCKED);
    }
}

#[test]
fn clean_restart_does_not_wait_without_grants() {
    let env = TestEnv::new();
    for _ in 0..2 {
        let daemon = env.start(&[]);
        daemon.signal("TERM");
        let _ = daemon.wait();
    }
    let _daemon = env.start(&[]);
    assert_eq!(vote_of_node_2(&env), Some(Vote::NoChange));
}

/// The file of 4.0.0-alpha.1 does not say when it was written.
#[test]
fn clean_update_from_73f043d_does_not_wait() {
    let env = TestEnv::new();
    for signal in ["KILL", "TERM"] {
        let daemon = env.start(&[]);
        daemon.signal(signal);
        let _ = daemon.wait();
        fs::write(env.path("state"), r#"{"version": 1, "clusters": []}"#).unwrap();
        let daemon = env.start(&[]);
        let known = signal == "TERM";
        let vote = if known {
            Vote::NoChange
        } else {
            Vote::WaitForReply
        };
        assert_eq!(vote_of_node_2(&env), Some(vote));
        daemon.signal("TERM");
        let _ = daemon.wait();
    }
}

/// Lets a server with certificates save its state, makes a change, and returns the vote of the next
/// server.
///
/// `None` if NSS is not installed.
fn vote_after(change: impl FnOnce(&TestEnv)) -> Option<Vote> {
    let env = TestEnv::new();
    if !Keys::new().install(&env.database()) || !Keys::new().install(&env.path("other")) {
        return None;
    }
    let daemon = env.start_tls("on");
    daemon.signal("TERM");
    let _ = daemon.wait();
    #[expect(
        clippy::disallowed_methods,
        reason = "the times of files lag behind the clock by up to 10 ms"
    )]
    std::thread::sleep(Duration::from_millis(20));
    change(&env);
    let _daemon = env.start_tls("on");
    Some(vote_of_node_2(&env).unwrap())
}

fn change_identity_in_state(env: &TestEnv, identity: Option<u64>) {
    let mut state: Value = serde_json::from_slice(&fs::read(env.path("state")).unwrap()).unwrap();
    let fields = state.as_object_mut().unwrap();
    assert!(fields.remove("identity").is_some());
    fields.extend(identity.map(|identity| ("identity".to_owned(), identity.into())));
    fs::write(env.path("state"), state.to_string()).unwrap();
}

fn replace_database(env: &TestEnv) {
    fs::rename(env.database(), env.path("old")).unwrap();
    fs::rename(env.path("other"), env.database()).unwrap();
}

#[test]
fn same_certificates_do_not_wait() {
    let Some(restarted) = vote_after(|_| ()) else {
        return;
    };
    assert_eq!(restarted, Vote::NoChange);
    let updated = vote_after(|env| change_identity_in_state(env, None));
    assert_eq!(updated, Some(Vote::NoChange));
}

#[test]
fn changed_certificates_discard_state() {
    let changes: [fn(&TestEnv); 4] = [
        replace_database,
        |env| change_identity_in_state(env, Some(7)),
        // The state of an earlier release.
        |env| {
            change_identity_in_state(env, None);
            replace_database(env);
        },
        // A move to another machine and back.
        |env| {
            fs::rename(env.database(), env.path("moved")).unwrap();
            fs::rename(env.path("moved"), env.database()).unwrap();
        },
    ];
    for (number, change) in changes.into_iter().enumerate() {
        let Some(vote) = vote_after(change) else {
            return;
        };
        assert_eq!(vote, Vote::WaitForReply, "change {number}");
    }
}

#[test]
fn running_server_waits_after_change_of_identity() {
    let env = TestEnv::new();
    if !Keys::new().install(&env.database()) || !Keys::new().install(&env.path("other")) {
        return;
    }
    let daemon = env.start_tls("on");
    replace_database(&env);
    daemon.signal("HUP");
    daemon.wait_for_log("Certificates reloaded");
    assert_eq!(vote_of_node_2(&env), Some(Vote::WaitForReply));
}

#[test]
fn damaged_state_file_is_logged_and_not_trusted() {
    let env = TestEnv::new();
    give_vote_to_node_1(&env, "TERM");
    let text = fs::read(env.path("state")).unwrap();
    fs::write(env.path("state"), &text[..text.len() / 2]).unwrap();
    let daemon = env.start(&[]);
    daemon.wait_for_log("it is damaged");
    assert_eq!(vote_of_node_2(&env), Some(Vote::WaitForReply));
}

#[test]
fn c_timing_ignores_grants_from_before_restart() {
    let env = TestEnv::new();
    give_vote_to_node_1(&env, "TERM");
    let daemon = env.start(&["-S", "vote_handover=c"]);
    assert_eq!(vote_of_node_2(&env), Some(Vote::NoChange));
    daemon.signal("TERM");
    let _ = daemon.wait();
    assert!(
        !env.path("state").exists(),
        "it no longer says who has the vote"
    );
}

#[test]
fn unwritable_state_file_is_logged_at_stop() {
    let env = TestEnv::new();
    let daemon = env.start(&["-S", "state_file=/no/such/folder/state"]);
    daemon.signal("TERM");
    daemon.wait_for_log("Can't write /no/such/folder/state: (2): No such file or directory");
}
