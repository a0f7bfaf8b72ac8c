//! Tests an arbiter and two nodes on the loopback interface. Runs with our arbiter and, if
//! installed, the C version.

#![expect(clippy::unwrap_used, reason = "a test fails by panicking")]

use e2e::report::ReportKind;
use e2e::stage::{LEFT, Programs, RIGHT, Signal, TOGETHER, Testbed, upstream_arbiter};
use libqdevice::base::RingId;
use qdevice_system::clock;
use std::io::{Read as _, Write as _};
use std::net::TcpListener;
use std::path::PathBuf;
use std::thread;
use std::time::Duration;

const HEALED: RingId = RingId::new(1, 12);

/// Runs a test with each available arbiter.
fn with_each_arbiter(test: fn(Testbed)) {
    let ours = vec![env!("CARGO_BIN_EXE_loopback-demo").into(), "qnetd".into()];
    test(testbed(ours));
    match upstream_arbiter() {
        Some(path) => test(testbed(vec![path])),
        None => bed::skip::because("corosync-qnetd is not installed"),
    }
}

fn testbed(arbiter: Vec<PathBuf>) -> Testbed {
    let node = vec![env!("CARGO_BIN_EXE_fake-node").into()];
    Testbed::new(Programs {
        arbiter,
        node,
        timeout: Some(4_000),
    })
    .unwrap()
}

/// Starts two nodes and waits until both have the vote and no message is in transit.
///
/// Node 1 gets the vote a second time when node 2 joins. If the next round starts before node 1 has
/// confirmed this vote, the C arbiter sends no vote in that round.
fn boot(testbed: &mut Testbed) {
    testbed.start_arbiter().unwrap();
    for node in [1, 2] {
        testbed.start_node(node, &[1, 2], &[]).unwrap();
        testbed.send_event(node, "ring 1/4 sees 1 2").unwrap();
        testbed.until_cast(&[node], TOGETHER, true).unwrap();
    }
    // A poll does not show that the vote has arrived, because the node also repeats the first one.
    let confirmations = |testbed: &Testbed| {
        let logs = testbed.logs();
        logs.matches("replied back to vote info message").count()
    };
    testbed
        .until("three confirmations", |testbed| confirmations(testbed) >= 3)
        .unwrap();
}

fn split(testbed: &mut Testbed) {
    testbed.send_event(1, "ring 1/8 sees 1").unwrap();
    testbed.send_event(2, "ring 2/8 sees 2").unwrap();
    let half = |testbed: &Testbed| {
        testbed.vote_state(1).is_quorate_with_vote(LEFT)
            && testbed.vote_state(2).cast == Some((RIGHT, false))
            && testbed.vote_state(2).quorate == Some(false)
    };
    testbed
        .until("node 1 to be quorate and node 2 to be inquorate", half)
        .unwrap();
}

/// Returns the time of a node's first report of this kind, in microseconds.
fn moment(testbed: &Testbed, node: u32, kind: ReportKind) -> Option<u64> {
    let found = testbed
        .history()
        .iter()
        .find(|(id, report)| *id == node && report.kind == kind);
    found.map(|(_, report)| report.micros)
}

#[test]
fn loser_withdraws_vote_before_winner_gets_it() {
    with_each_arbiter(|mut testbed| {
        boot(&mut testbed);
        split(&mut testbed);
        let withdrawn = moment(&testbed, 2, ReportKind::CastAgainst(RIGHT)).unwrap();
        assert!(withdrawn < moment(&testbed, 1, ReportKind::CastFor(LEFT)).unwrap());

        for node in [1, 2] {
            testbed.send_event(node, "ring 1/12 sees 1 2").unwrap();
        }
        testbed.until_cast(&[1, 2], HEALED, true).unwrap();
        assert_eq!(
            moment(&testbed, 2, ReportKind::CastFor(RIGHT)),
            None,
            "the loser has never voted"
        );
    });
}

/// Programs that read `corosync-quorumtool` find their node only without the text.
#[test]
fn only_inquorate_nodes_have_a_text() {
    with_each_arbiter(|mut testbed| {
        boot(&mut testbed);
        split(&mut testbed);
        let last = |testbed: &Testbed, node: u32| {
            let of_text = |kind| matches!(kind, ReportKind::TextAttached | ReportKind::TextRemoved);
            let mut kinds = testbed.history().iter().rev();
            let found = kinds.find(|(id, report)| *id == node && of_text(report.kind));
            found.map(|(_, report)| report.kind)
        };
        let is_right = |testbed: &Testbed| {
            last(testbed, 1) == Some(ReportKind::TextRemoved)
                && last(testbed, 2) == Some(ReportKind::TextAttached)
        };
        testbed.until("a text on node 2 alone", is_right).unwrap();
    });
}

#[test]
fn vote_returns_when_arbiter_restarts() {
    with_each_arbiter(|mut testbed| {
        boot(&mut testbed);
        testbed.kill_arbiter().unwrap();
        testbed.until_cast(&[1, 2], TOGETHER, false).unwrap();
        testbed.start_arbiter().unwrap();
        testbed.until_cast(&[1, 2], TOGETHER, true).unwrap();
    });
}

/// So it is with a container that is made anew: it has the same name, but no state.
#[test]
fn arbiter_without_its_state_is_the_same() {
    let program = env!("CARGO_BIN_EXE_loopback-demo");
    let mut testbed = testbed(vec![program.into(), "qnetd".into()]);
    boot(&mut testbed);
    testbed.signal(2, Signal::TERM).unwrap();
    testbed.end_of(2).unwrap();
    testbed.send_event(1, "ring 1/8 sees 1").unwrap();
    testbed.until_cast(&[1], LEFT, true).unwrap();
    testbed.replace_arbiter().unwrap();
    let gives_vote = |testbed: &Testbed| {
        let status = testbed.ask_arbiter("list verbose");
        status.is_ok_and(|status| status.contains("\tACK") || status.contains("(ACK)"))
    };
    testbed
        .until("the new arbiter to give the vote", gives_vote)
        .unwrap();
    testbed.until_cast(&[1], LEFT, true).unwrap();
}

/// After a token loss, votequorum restores an old vote in the new ring. The device must withdraw
/// it.
///
/// The device timeout is long, so that no periodic poll corrects the vote.
#[test]
fn vote_restored_by_votequorum_is_withdrawn() {
    let mut testbed = Testbed::new(Programs {
        arbiter: vec![env!("CARGO_BIN_EXE_loopback-demo").into(), "qnetd".into()],
        node: vec![env!("CARGO_BIN_EXE_fake-node").into()],
        timeout: Some(60_000),
    })
    .unwrap();
    let quick = ["--set", "quorum.device.net.connect_timeout=1000"];
    for node in [1, 2] {
        testbed.start_node(node, &[1, 2], &quick).unwrap();
        testbed.send_event(node, "ring 1/4 sees 1 2").unwrap();
        testbed.until_cast(&[node], TOGETHER, false).unwrap();
        testbed.send_event(node, "lose token").unwrap();
    }
    testbed.start_arbiter().unwrap();
    testbed.until_cast(&[1, 2], TOGETHER, true).unwrap();
    testbed.send_event(1, "ring 1/8 sees 1").unwrap();
    testbed.send_event(2, "ring 2/8 sees 2").unwrap();
    let restored = |testbed: &Testbed| moment(testbed, 2, ReportKind::Quorate(RIGHT)).is_some();
    testbed
        .until("node 2 to restore its old vote", restored)
        .unwrap();
    let corrected = |testbed: &Testbed| testbed.vote_state(2).quorate == Some(false);
    testbed
        .until("node 2 to become inquorate again", corrected)
        .unwrap();
}

#[test]
fn node_forms_memberships_without_arbiter() {
    with_each_arbiter(|mut testbed| {
        testbed.start_node(1, &[1, 2], &[]).unwrap();
        testbed.send_event(1, "ring 1/4 sees 1 2").unwrap();
        testbed.until_cast(&[1], TOGETHER, false).unwrap();
        testbed.send_event(1, "ring 1/8 sees 1").unwrap();
        testbed.until_cast(&[1], LEFT, false).unwrap();
        assert!(
            !testbed
                .ask(1, "status")
                .unwrap()
                .contains("State:\t\t\tConnected\n")
        );

        testbed.start_arbiter().unwrap();
        testbed.until_cast(&[1], LEFT, true).unwrap();
        assert!(
            testbed
                .ask(1, "status")
                .unwrap()
                .contains("State:\t\t\tConnected\n")
        );
    });
}

#[test]
fn shutdown_and_signal_withdraw_vote_first() {
    with_each_arbiter(|mut testbed| {
        boot(&mut testbed);
        split(&mut testbed);
        assert_eq!(testbed.ask(1, "shutdown").unwrap(), "");
        assert_eq!(testbed.end_of(1).unwrap().code(), Some(0));
        testbed.until_cast(&[2], RIGHT, true).unwrap();
        let withdrawn = moment(&testbed, 1, ReportKind::CastAgainst(LEFT)).unwrap();
        assert!(
            withdrawn < moment(&testbed, 2, ReportKind::CastFor(RIGHT)).unwrap(),
            "node 2 voted before node 1 had withdrawn its vote"
        );

        testbed.signal(2, Signal::TERM).unwrap();
        assert_eq!(testbed.end_of(2).unwrap().code(), Some(0));
        let last: Vec<ReportKind> = testbed
            .history()
            .iter()
            .rev()
            .take(2)
            .map(|(_, it)| it.kind)
            .collect();
        assert!(
            matches!(
                last[..],
                [ReportKind::Unregistered, ReportKind::Blocked(RIGHT)]
            ),
            "{last:?}"
        );
    });
}

#[test]
#[expect(
    clippy::disallowed_methods,
    reason = "no event shows that a process is idle"
)]
fn resumed_node_does_not_cast_lost_vote() {
    with_each_arbiter(|mut testbed| {
        boot(&mut testbed);
        split(&mut testbed);
        // Node 1 repeats its vote after the change of quorum. If it is stopped between the decision
        // and the poll, it can only withdraw the vote afterwards.
        thread::sleep(Duration::from_millis(200));
        testbed.signal(1, Signal::STOP).unwrap();
        testbed.until_cast(&[2], RIGHT, true).unwrap();
        testbed.signal(1, Signal::CONT).unwrap();
        testbed.until_cast(&[1], LEFT, false).unwrap();
        let given = moment(&testbed, 2, ReportKind::CastFor(RIGHT)).unwrap();
        let late = testbed.history().iter().find(|(node, report)| {
            *node == 1 && report.kind == ReportKind::CastFor(LEFT) && report.micros > given
        });
        assert_eq!(late, None);
    });
}

#[test]
fn arbiter_learns_changed_node_list() {
    with_each_arbiter(|mut testbed| {
        boot(&mut testbed);
        for node in [1, 2] {
            testbed.send_event(node, "nodes 1 2 3").unwrap();
            testbed.send_event(node, "ring 1/8 sees 1 2").unwrap();
        }
        testbed.until_cast(&[1, 2], LEFT, true).unwrap();
        let list = testbed.ask_arbiter("list verbose").unwrap();
        assert_eq!(
            list.matches("Configured node list:\t1, 2, 3\n").count(),
            2,
            "{list}"
        );
    });
}

#[test]
fn losing_corosync_ends_daemon_with_error() {
    for service in ["votequorum", "cmap"] {
        // The daemon waits 3 s for the reply of a frozen corosync, but must exit sooner if the
        // connection is closed. A busy machine may delay one attempt.
        let is_quick = (0..3).any(|_| time_to_end_without(service) < 3_000);
        assert!(is_quick, "{service}");
    }
}

/// Returns the milliseconds from the loss of a service until the daemon exits with an error.
fn time_to_end_without(service: &str) -> u64 {
    let mut testbed = testbed(Vec::new());
    testbed.start_node(1, &[1, 2], &[]).unwrap();
    testbed.send_event(1, "ring 1/4 sees 1 2").unwrap();
    testbed.until_cast(&[1], TOGETHER, false).unwrap();
    let lost = clock::now();
    testbed.send_event(1, &format!("lose {service}")).unwrap();
    assert_eq!(testbed.end_of(1).unwrap().code(), Some(1));
    let took = clock::now().since(lost);
    let reason = format!("error   Can't dispatch {service} messages (");
    assert!(testbed.logs().contains(&reason));
    took
}

#[test]
fn frozen_corosync_does_not_block_shutdown() {
    // Three cases: no reply is outstanding, a reply is outstanding, and the device has repeated its
    // vote.
    let cases = [
        (&["freeze"][..], 1),
        (&["freeze", "ring 1/8 sees 1"], 1),
        (&["freeze"], 2),
    ];
    let frozen = cases.map(|(events, expected)| {
        let mut testbed = testbed(Vec::new());
        let often = ["--set", "quorum.device.timeout=2000"];
        testbed.start_node(1, &[1, 2], &often).unwrap();
        testbed.send_event(1, "ring 1/4 sees 1 2").unwrap();
        testbed.until_cast(&[1], TOGETHER, false).unwrap();
        for event in events {
            testbed.send_event(1, event).unwrap();
        }
        testbed
            .until("corosync to freeze", |testbed| {
                let reports = testbed.history().iter();
                let frozen_reports =
                    reports.filter(|(_, report)| report.kind == ReportKind::Frozen);
                frozen_reports.count() >= expected
            })
            .unwrap();
        testbed.signal(1, Signal::TERM).unwrap();
        testbed
    });
    for mut testbed in frozen {
        let status = testbed.end_of(1).unwrap();
        assert_eq!(status.code(), Some(1), "the vote cannot be withdrawn");
    }
}

#[test]
fn invalid_configuration_ends_start_with_reason() {
    for (options, reason) in [
        (
            &["--set", "quorum.device.heuristics.mode=perhaps"],
            "error   quorum.device.heuristics.mode value is not valid.\n",
        ),
        (
            &["--set", "quorum.device.model=disk"],
            "error   Configured device model disk is not supported.\n",
        ),
        (
            &["--set", "quorum.device.net.algorithm=dice"],
            "error   Unknown decision algorithm dice\n",
        ),
    ] {
        let mut testbed = testbed(Vec::new());
        testbed.start_node(1, &[1, 2], options).unwrap();
        assert_eq!(testbed.end_of(1).unwrap().code(), Some(1));
        assert!(testbed.logs().contains(reason), "{}", testbed.logs());
        let last = testbed.history().last().map(|(_, report)| report.kind);
        assert_eq!(
            last,
            Some(ReportKind::Unregistered),
            "the device is not unregistered"
        );
    }
}

#[test]
fn log_names_protocol_of_another_service() {
    for (greeting, protocol) in [
        ("SSH-2.0-OpenSSH_9.2\r\n", "SSH"),
        ("HTTP/1.1 400 Bad Request\r\n\r\n", "HTTP"),
    ] {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let port = listener.local_addr().unwrap().port();
        thread::spawn(move || {
            let (mut client, _) = listener.accept().unwrap();
            client.write_all(greeting.as_bytes()).unwrap();
            // Keeps the connection open until the client closes it.
            let _ = client.read_to_end(&mut Vec::new());
        });
        let mut testbed = testbed(Vec::new());
        let port = format!("quorum.device.net.port={port}");
        let host = "quorum.device.net.host=127.0.0.1";
        let options = ["--set", host, "--set", &port];
        testbed.start_node(1, &[1, 2], &options).unwrap();
        testbed.send_event(1, "ring 1/4 sees 1 2").unwrap();
        let text =
            format!("The remote service does not speak the qnetd protocol (looks like {protocol})");
        testbed
            .until(&text, |testbed| testbed.logs().contains(&text))
            .unwrap();
    }
}
