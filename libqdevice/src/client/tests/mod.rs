//! Tests of the whole client, one file for each subject.

mod agreeing_node;
mod agreement;
mod casting;
mod counted_withdrawal;
mod disconnect;
mod forced;
mod group;
mod handshake;
pub(super) mod harness;
mod heartbeat;
mod heuristics;
mod identity;
mod joining;
mod kept_vote;
mod majority;
mod membership;
mod other_names;
mod properties;
mod rare_events;
mod reload;
mod restart;
mod return_plan;
mod returning;
mod running_votes;
mod servers;
mod session;
mod slow_link;
mod spelling;

use crate::base::NodeId;
use crate::client::tests::harness::config;
use crate::client::{ClientConfig, Node, StartFacts};
use crate::vote::{NodeVotes, VoteFacts};

#[test]
fn rejects_votes_unsuitable_for_algorithm() {
    let text = |config, facts| {
        let start = StartFacts {
            expected_votes: 3,
            facts,
            last_server: None,
            has_old_vote: false,
            left_vote: None,
        };
        Node::new(config, start, |_| None, 0)
            .unwrap_err()
            .to_string()
    };
    assert_eq!(
        text(
            ClientConfig {
                device_votes: None,
                ..config()
            },
            VoteFacts::default()
        ),
        "50:50 split algorithm works only if quorum.device.votes configuration key is set to 1!"
    );
    let votes = NodeVotes {
        node_votes: 4,
        qdevice_votes: 1,
    };
    assert_eq!(
        text(config(), VoteFacts::from_iter([(NodeId(2), Ok(votes))])),
        "50:50 split algorithm works only if all nodes have exactly 1 vote. Node 2 has 4 votes!"
    );
}
