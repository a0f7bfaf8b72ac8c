use crate::base::{Algorithm, Millis, NodeId, Vote};
use crate::client::tests::harness::{
    Bench, OTHER_RING, RING, cluster_config, config, list_reply, vote_info,
};
use crate::client::{
    Action, ClientConfig, ClusterConfig, ConfigFault, Corosync, Notice, PollTimeouts, Reason,
    StartKeys,
};
use crate::vote::{NodeVotes, Strategy, VoteFacts};
use crate::wire::{Message, NodeListKind};

const MODEL: &str = "quorum.device.model";
const VOTES: &str = "quorum.device.votes";

fn reload(bench: &mut Bench, config: ClusterConfig) {
    let facts = VoteFacts::default();
    let config = Ok(config);
    bench.corosync(Corosync::Reloaded { config, facts });
}

fn with_timeout(millis: u32) -> ClusterConfig {
    let timeouts = PollTimeouts {
        normal: Millis(millis),
        sync: Millis(3 * millis),
    };
    ClusterConfig {
        timeouts: Ok(timeouts),
        heartbeat: Millis(millis / 5 * 4),
        ..cluster_config()
    }
}

fn with_keys(keys: &[(&str, &str)]) -> ClusterConfig {
    ClusterConfig {
        start_keys: keys_of(keys),
        ..cluster_config()
    }
}

fn keys_of(keys: &[(&str, &str)]) -> StartKeys {
    StartKeys::from_cmap(&keys.iter().copied().collect())
}

#[test]
fn shorter_timeout_is_polled_in_time() {
    let mut bench = Bench::voting();
    bench.wait(1_000);
    reload(&mut bench, with_timeout(2_000));
    bench.actions();
    bench.wait(999);
    assert_eq!(bench.cast(), []);
    for _ in 0..3 {
        bench.wait(1);
        assert_eq!(bench.cast(), [(RING, true)]);
        bench.wait(999);
        assert_eq!(bench.cast(), []);
    }
}

#[test]
fn longer_timeout_applies_after_next_poll() {
    let mut bench = Bench::running();
    bench.receive(vote_info(1, Vote::Nack, RING));
    bench.wait_with_server(1_000);
    reload(&mut bench, with_timeout(60_000));
    bench.actions();
    bench.wait_with_server(4_000);
    assert_eq!(bench.cast(), [(RING, false)]);
    bench.wait_with_server(29_999);
    assert_eq!(bench.cast(), []);
    bench.wait_with_server(1);
    assert_eq!(bench.cast(), [(RING, false)]);
    assert_eq!(bench.node.config().sync_timeout, Millis(180_000));
}

#[test]
fn only_longer_timeout_changes_heartbeat() {
    for (timeout, heartbeat) in [(12_000, Some(Millis(9_600))), (5_000, None)] {
        let mut bench = Bench::voting();
        bench.membership(OTHER_RING, &[1]);
        bench.actions();
        reload(&mut bench, with_timeout(timeout));
        let announced = bench.sent().into_iter().find_map(|message| {
            if let Message::SetOption(options) = message {
                options.heartbeat
            } else {
                None
            }
        });
        assert_eq!(announced, heartbeat, "{timeout}");
    }
}

#[test]
fn invalid_timeout_keeps_old_one() {
    let mut bench = Bench::voting();
    let fault = ConfigFault::TimeoutTooShort(Millis(4));
    reload(
        &mut bench,
        ClusterConfig {
            timeouts: Err(fault.clone()),
            heuristics: Err(fault.clone()),
            ..cluster_config()
        },
    );
    assert_eq!(
        bench.notices(),
        [Notice::ConfigRefused(fault), Notice::TimeoutsKept]
    );
    assert_eq!(bench.node.config().cast_interval, Millis(5_000));
}

#[test]
fn changes_that_need_restart_are_logged_once() {
    let (host, port) = ("quorum.device.net.host", "quorum.device.net.port");
    let mut bench = Bench::init_sent(ClientConfig {
        start_keys: keys_of(&[(host, "a"), (port, "5403")]),
        ..config()
    });
    reload(&mut bench, with_keys(&[(host, "b")]));
    reload(&mut bench, with_keys(&[(host, "b")]));
    let notices: Vec<String> = bench.notices().iter().map(ToString::to_string).collect();
    assert_eq!(
        notices,
        [
            "Restart corosync-qdevice to apply the changes to quorum.device.net.host, quorum.device.net.port"
        ]
    );
    reload(&mut bench, with_keys(&[(host, "a"), (port, "5403")]));
    assert_eq!(bench.notices(), [], "all is as it was at the start");
    reload(&mut bench, with_keys(&[(host, "b"), (port, "5403")]));
    assert_eq!(bench.notices().len(), 1);
}

#[test]
fn key_of_other_algorithm_needs_no_restart() {
    for (algorithm, key) in [
        (Algorithm::FfSplit, VOTES),
        (Algorithm::FfSplit, MODEL),
        (Algorithm::TwoNodeLms, "totem.cluster_name"),
    ] {
        for one in Algorithm::ALL {
            let mut bench = Bench::voting();
            bench.config_mut().strategy = Strategy::of(one);
            reload(&mut bench, with_keys(&[(key, "x")]));
            let is_logged = !bench.notices().is_empty();
            let for_all = key != VOTES;
            assert_eq!(is_logged, for_all || one == algorithm, "{key} {one:?}");
        }
    }
}

#[test]
fn other_keys_need_no_restart() {
    let keys = [
        ("quorum.wait_for_all", "1"),
        ("quorum.device.timeout", "1"),
        ("quorum.device.heuristics.mode", "on"),
        ("totem.token", "1"),
        ("nodelist.node.0.name", "a"),
    ];
    assert_eq!(keys_of(&keys), StartKeys::default());
}

#[test]
fn changed_node_list_keeps_vote_until_server_decides() {
    let mut bench = Bench::voting();
    let reply = |vote| list_reply(NodeListKind::ChangedConfig, vote, RING);
    bench.receive(reply(Vote::WaitForReply));
    bench.wait_with_server(20_000);
    assert!(bench.has_kept_vote());
    assert_eq!(bench.server().vote(), Vote::Ack);
    bench.receive(reply(Vote::Nack));
    assert_eq!(bench.cast(), [(RING, false)]);
}

fn no_device_votes() -> VoteFacts {
    let votes = NodeVotes {
        node_votes: 1,
        qdevice_votes: 0,
    };
    VoteFacts::from_iter([(NodeId(1), Ok(votes))])
}

/// Removing the device causes two events: votequorum reports new votes, then cmap reports the
/// reload.
#[test]
fn removed_device_ends_daemon_successfully() {
    let mut bench = Bench::voting();
    let facts = no_device_votes();
    bench.corosync(Corosync::ExpectedVotes { votes: 2, facts });
    assert_eq!(bench.actions(), []);
    bench.corosync(Corosync::Reloaded {
        config: Err(ConfigFault::NoModel),
        facts: no_device_votes(),
    });
    let actions = bench.actions();
    assert!(actions.contains(&Action::Cast {
        ring: RING,
        vote: false
    }));
    assert!(actions.ends_with(&[Action::ForgetServers, Action::Exit { ok: true }]));
}

#[test]
fn device_without_votes_ends_daemon_with_error() {
    let mut bench = Bench::voting();
    bench.corosync(Corosync::Reloaded {
        config: Ok(cluster_config()),
        facts: no_device_votes(),
    });
    assert!(matches!(bench.reason(), Some(Reason::StrategyRefused(_))));
}

#[test]
fn short_heartbeat_must_be_shorter() {
    for (short, expected) in [(7_999, Some(Millis(7_999))), (8_000, None)] {
        let mut config = config();
        config.reload(ClusterConfig {
            short_heartbeat: Some(Millis(short)),
            ..cluster_config()
        });
        assert_eq!(config.short_heartbeat, expected);
    }
}
