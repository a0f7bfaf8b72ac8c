//! One test for each run of a scenario on real corosync, named `STAGE::SUITE::SCENARIO::PAIRING`.

use crate::test::{Stage, Test};
use bed::servers::build_directory;
use libtest_mimic::Arguments;
use real_cluster::program::{Pairing, Programs};
use real_cluster::scenario;
use real_cluster::suite::Suite;

/// Returns the tests that match the filter in `arguments`, which saves the dry runs of the others.
pub(crate) fn all(arguments: &Arguments) -> Vec<Test> {
    let programs = Programs {
        helper: build_directory().join("real-cluster"),
        ours: build_directory(),
    };
    let mut tests = Vec::new();
    for scenario in scenario::all() {
        for pairing in Pairing::ALL {
            let Some(suite) = Suite::of(&scenario, pairing) else {
                continue;
            };
            let test = test(&scenario.name, pairing, suite);
            if arguments
                .filter
                .as_ref()
                .is_some_and(|part| !test.name.contains(part))
            {
                continue;
            }
            // In the other suites, a scenario that leaves itself out is a mistake, and its test
            // fails.
            if suite != Suite::Mixed || scenario.applies_to(&programs, pairing) {
                tests.push(test);
            }
        }
    }
    tests
}

fn test(scenario: &str, pairing: Pairing, suite: Suite) -> Test {
    let stage = match suite {
        Suite::Quick | Suite::Usual => Stage::Ci,
        Suite::Mixed | Suite::Long => Stage::Cluster,
    };
    let seed = suite.seed();
    let name = format!("{}::{scenario}::{pairing}", suite.name());
    let command = format!(
        r#"exec "$BUILT/real-cluster" run --exact --scenario {scenario} --pairing {pairing} --seed {seed} --programs "$PROGRAMS" --keep "$TEST_LOGS""#
    );
    Test::new(stage, &name, &command)
}
