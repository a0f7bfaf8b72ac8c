//! Checks what the daemons say. The option `--statements` of the simulator runs more worlds.

use sim::Survey;

/// Phrases that must occur, so that other worlds or new wording cannot empty the check.
const REACHED: [&str; 12] = [
    "{n} is not connected to {a}",
    "{n} is not connected to the arbiter",
    "{n} is separated from other nodes",
    "{n} stopped corosync-qdevice and left",
    "{n} keeps dropping out of the cluster",
    "{a} rejected {n} because it still had a",
    "has lost all nodes",
    "no node or vote is missing",
    "the link to {a} is too slow",
    "was denied the vote by {a}",
    "verdict: does not survive",
    "verdict: some nodes lose quorum",
];

#[test]
fn daemons_tell_the_truth_and_miss_nothing() {
    let survey = Survey::of(0..500, 2);
    assert!(
        survey.wrong.is_empty(),
        "to see the events, run cargo run -p sim -- --statements --seed N:\n{:#?}",
        survey.wrong
    );
    for phrase in REACHED {
        assert!(survey.reached.contains(phrase), "nobody said '{phrase}'");
    }
}
