//! The guards of node and server keep the rules under any policy.
//!
//! `GUARD_WALKS` sets the number of walks for each cluster, `GUARD_FROM` their first seed, and
//! `GUARD_INSERTIONS` the depth of the searches.

use model::guards::{Setup, Story, Voting, walk};
use model::search;

fn number(variable: &str, default: usize) -> usize {
    std::env::var(variable).map_or(default, |text| text.parse().expect("a number"))
}

fn check_walks(nodes: usize, servers: usize, voting: Voting) {
    let setup = Setup {
        nodes,
        servers,
        voting,
    };
    let walks = number("GUARD_WALKS", 1_200 / nodes / servers);
    let first = number("GUARD_FROM", 0) as u64;
    let tally = walk(setup, first..first + walks as u64).unwrap_or_else(|how| panic!("{how}"));
    println!("{setup:?}, {walks} walks: {tally:?}");
    // With `wait_for_all`, a partition that has lost the quorum cannot use the vote until all nodes
    // have met.
    let walks_per_move = if voting == Voting::LmsWaitingForAll {
        300
    } else {
        20
    };
    assert!(tally.casts >= walks / 5, "{tally:?}");
    assert!(tally.moves >= walks / walks_per_move, "{tally:?}");
}

#[test]
fn walk_is_safe_with_two_nodes() {
    check_walks(2, 1, Voting::FfSplit);
}

#[test]
fn walk_is_safe_with_two_nodes_three_servers() {
    check_walks(2, 3, Voting::FfSplit);
}

#[test]
fn walk_is_safe_with_four_nodes() {
    check_walks(4, 1, Voting::FfSplit);
}

#[test]
fn walk_is_safe_with_four_nodes_three_servers() {
    check_walks(4, 3, Voting::FfSplit);
}

#[test]
fn walk_is_safe_with_lms() {
    check_walks(4, 1, Voting::Lms);
}

#[test]
fn walk_is_safe_with_wait_for_all() {
    check_walks(2, 1, Voting::LmsWaitingForAll);
}

fn check_story(story: fn(Setup, usize) -> Story, voting: Voting) {
    let insertions = number("GUARD_INSERTIONS", 2);
    // Three servers have about three times as many steps.
    for (servers, insertions) in [(1, insertions), (3, insertions.saturating_sub(1))] {
        let setup = Setup {
            nodes: 2,
            servers,
            voting,
        };
        let search = search(&story(setup, insertions), usize::MAX);
        println!(
            "{setup:?}, {insertions} insertions: {} states",
            search.states
        );
        assert_eq!(search.counterexample, None, "{setup:?}");
    }
}

#[test]
fn handover_by_confirmation_is_safe() {
    check_story(Story::with_confirmation, Voting::FfSplit);
}

#[test]
fn handover_by_expiry_is_safe() {
    check_story(Story::with_expiry, Voting::FfSplit);
}

#[test]
fn regained_vote_is_safe_beside_late_node() {
    check_story(Story::with_late_node, Voting::LmsWaitingForAll);
}

#[test]
fn regained_vote_is_safe_after_server_crash() {
    check_story(Story::with_late_node_and_crash, Voting::LmsWaitingForAll);
}
