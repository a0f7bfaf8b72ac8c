//! Compares our server with the C server for a few seeds per algorithm. Also checks that the tester
//! detects injected errors.
//!
//! To compare more seeds:
//! `cargo run -p differential -- --algorithm all --seeds 0..2000 --malformed`.

use bed::servers::{self, CServer};
use differential::plan::{Malformed, ScenarioOptions, scenario};
use differential::run::{Fault, Programs, ServerPool, Statistics, shrink};
use differential::servers::{InjectedError, Program};
use differential::trace::Scenario;
use libqdevice::base::Algorithm;

/// Returns our server.
fn ours() -> Program {
    let _ = servers::ours("corosync-qnetd");
    Program::ours().expect("the server has been built")
}

/// Returns a pool that checks the second server by the rules of ours.
fn pool_of(theirs: Program, ours: Program) -> ServerPool {
    ServerPool::new(Programs {
        theirs,
        ours,
        twins: false,
    })
}

/// Runs one scenario. Returns the text of its failure, if any.
fn failure_of(pool: &mut ServerPool, scenario: &Scenario) -> Option<String> {
    let outcome = pool.run(scenario, &mut Statistics::default());
    let failure = outcome.expect("servers start").err()?;
    Some(failure.to_string())
}

/// Compares both servers for the first `seeds` seeds. Returns the first failure with its shortened
/// scenario, if any.
fn first_failure(
    programs: &Programs,
    algorithm: Algorithm,
    malformed: Malformed,
    seeds: u64,
) -> Option<String> {
    let mut pool = ServerPool::new(programs.clone());
    let mut statistics = Statistics::default();
    for seed in 0..seeds {
        let options = ScenarioOptions {
            algorithm,
            malformed,
        };
        let scenario = scenario(seed, options);
        let outcome = pool.run(&scenario, &mut statistics).expect("servers start");
        if let Err(failure) = outcome {
            let (scenario, failure) = shrink(&mut pool, &scenario, failure).expect("servers start");
            return Some(format!("{scenario}{failure}"));
        }
    }
    assert!(
        statistics.messages > seeds,
        "too few messages compared: {statistics:?}"
    );
    None
}

#[test]
fn c_server_does_not_differ_from_itself() {
    let Some(theirs) = Program::theirs() else {
        return;
    };
    for algorithm in Algorithm::ALL {
        let programs = Programs {
            ours: theirs.twin(),
            theirs: theirs.clone(),
            twins: true,
        };
        let failure = first_failure(&programs, algorithm, Malformed::Yes, 15);
        assert_eq!(failure, None);
    }
}

#[test]
fn our_server_has_only_known_differences() {
    let Some(server) = CServer::find() else {
        return;
    };
    let programs = Programs {
        theirs: Program::of(&server),
        ours: ours(),
        twins: false,
    };
    let mut failures = Vec::new();
    for algorithm in Algorithm::ALL {
        for malformed in [Malformed::No, Malformed::Yes] {
            failures.extend(first_failure(&programs, algorithm, malformed, 25));
        }
    }
    server.expect_none(&failures);
}

/// Compares two C servers with an error injected into the messages of the second one. Returns the
/// failure that the tester detects.
///
/// If `twins` is false, the tester checks the second server by the rules of our server. `None` if
/// the C server is not installed.
fn failure_with(injected_error: Option<InjectedError>, twins: bool) -> Option<Fault> {
    let theirs = Program::theirs()?;
    let mut pool = ServerPool::new(Programs {
        ours: theirs.twin(),
        theirs,
        twins,
    });
    pool.inject_error(injected_error);
    let options = ScenarioOptions {
        algorithm: Algorithm::FfSplit,
        malformed: Malformed::No,
    };
    for seed in 0..100 {
        let outcome = pool.run(&scenario(seed, options), &mut Statistics::default());
        if let Err(failure) = outcome.expect("servers start") {
            return Some(failure.fault);
        }
    }
    panic!("{injected_error:?} was not detected");
}

#[test]
fn detects_inverted_vote() {
    for nth in [1, 2, 5] {
        let Some(fault) = failure_with(Some(InjectedError::FlipVote(nth)), true) else {
            return;
        };
        assert!(matches!(fault, Fault::Messages(_)), "{fault:?}");
    }
}

#[test]
fn detects_dropped_message() {
    for nth in [1, 4, 9] {
        let Some(fault) = failure_with(Some(InjectedError::DropMessage(nth)), true) else {
            return;
        };
        assert!(matches!(fault, Fault::Messages(_)), "{fault:?}");
    }
}

#[test]
fn detects_errors_with_every_algorithm() {
    let Some(theirs) = Program::theirs() else {
        return;
    };
    let mut pool = pool_of(theirs, ours());
    for algorithm in Algorithm::ALL {
        for injected_error in [InjectedError::FlipVote(2), InjectedError::DropMessage(4)] {
            pool.inject_error(Some(injected_error));
            let options = ScenarioOptions {
                algorithm,
                malformed: Malformed::No,
            };
            let noticed = (0..12)
                .filter(|&seed| failure_of(&mut pool, &scenario(seed, options)).is_some())
                .count();
            // Some errors have no effect, for example on a vote that is replaced at once.
            assert!(
                noticed >= 6,
                "{algorithm:?} {injected_error:?}: {noticed} of 12"
            );
        }
    }
}

#[test]
fn rejects_c_server_as_ours() {
    let Some(fault) = failure_with(None, false) else {
        return;
    };
    assert!(matches!(fault, Fault::Invariant(_)), "{fault:?}");
}

/// Returns a scenario in which node 1 wins, reports the list `nodes` and disconnects. Then node 2
/// is alone.
fn after_list_of_winner(algorithm: Algorithm, nodes: &str) -> Scenario {
    let settings = format!(
        "algorithm={} heartbeat=60000 tie=highest ring=1.4",
        algorithm.word()
    );
    let text = format!(
        "servers plain
connect A1
A1: preinit seq=1 cluster=A
A1: init seq=2 node=1 {settings}
A1: node-list seq=3 list=initial version=1 sees=1 sees=2
A1: node-list seq=4 list=membership ring=1.4 sees=1 sees=2
settle
connect A2
A2: preinit seq=5 cluster=A
A2: init seq=6 node=2 {settings}
A2: node-list seq=7 list=initial version=1 sees=1 sees=2
A2: node-list seq=8 list=membership ring=1.4 sees=1 sees=2
settle
A1: node-list seq=9 list=changed version=2 {nodes}
close A1
A2: node-list seq=10 list=membership ring=2.8 sees=2
settle
"
    );
    text.parse().expect("the scenario is valid")
}

/// The C server gives node 2 the vote in all these cases. [V4 in tests/differences.md]
#[test]
fn demands_refusal_only_beside_other_list() {
    let Some(theirs) = Program::theirs() else {
        return;
    };
    let [mut with_ours, mut with_c] =
        [ours(), theirs.twin()].map(|ours| pool_of(theirs.clone(), ours));
    for algorithm in [Algorithm::FfSplit, Algorithm::Lms] {
        for (nodes, must_refuse) in [
            ("sees=1", true),
            ("sees=1 sees=2 sees=3", true),
            ("sees=1 sees=2", false),
        ] {
            let scenario = after_list_of_winner(algorithm, nodes);
            assert_eq!(failure_of(&mut with_ours, &scenario), None, "{scenario}");
            let is_wrong_vote = failure_of(&mut with_c, &scenario)
                .map(|it| it.contains("wrong votes of nodes [2]"));
            assert_eq!(is_wrong_vote, must_refuse.then_some(true), "{scenario}");
        }
    }
}

/// In this scenario, a node reports a membership without any connected node.
#[test]
fn membership_without_sender_bars_nobody() {
    let Some(theirs) = Program::theirs() else {
        return;
    };
    let mut pool = pool_of(theirs, ours());
    let options = ScenarioOptions {
        algorithm: Algorithm::TwoNodeLms,
        malformed: Malformed::No,
    };
    assert_eq!(failure_of(&mut pool, &scenario(1197, options)), None);
}
