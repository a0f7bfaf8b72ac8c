//! A few random walks of the guards, for `cargo xtask test`, which does not optimise. `guards.rs`
//! runs lower seeds.

use model::guards::{Setup, Voting, walk};

#[test]
fn sample_of_walks_is_safe() {
    for (nodes, servers, voting) in [
        (2, 1, Voting::FfSplit),
        (2, 3, Voting::FfSplit),
        (4, 1, Voting::Lms),
    ] {
        let setup = Setup {
            nodes,
            servers,
            voting,
        };
        let tally = walk(setup, 1_000..1_040).unwrap_or_else(|how| panic!("{how}"));
        assert!(tally.casts > 0, "{setup:?}: {tally:?}");
    }
}
