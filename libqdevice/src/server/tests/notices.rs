//! Notices of the server, for the log, the journal and the hooks.

use super::*;
use crate::base::VoteReason;
use crate::server::Refusal;
use crate::vote::ReportFault;

const SPLIT: RingId = RingId::new(1, 12);

fn two_nodes() -> Bench {
    Bench::new().with_nodes(&[1, 2])
}

#[test]
fn report_has_news_if_ring_or_nodes_differ() {
    let ring = RingId::new(1, 8);
    for (message, expected) in [
        (membership(ring, &[1, 2]), (2, false)),
        (membership(ring, &[1]), (1, true)),
        (membership(SPLIT, &[1, 2]), (2, true)),
        (config(&[1, 2]), (2, false)),
        (config(&[1, 2, 3]), (3, true)),
    ] {
        let notices = two_nodes().notices_after(1, message);
        let Notice::Reported {
            nodes, has_news, ..
        } = &notices[0]
        else {
            panic!("{notices:?}");
        };
        assert_eq!((nodes.len(), *has_news), expected);
    }
}

#[test]
fn only_another_decision_is_logged_as_change() {
    let mut bench = two_nodes();
    bench.send(2, membership(RingId::new(2, 12), &[2]));
    let mut judged = || {
        let notices = bench.notices_after(1, membership(SPLIT, &[1]));
        let judged = notices
            .iter()
            .find(|one| matches!(one, Notice::Judged { .. }))
            .unwrap();
        let (level, facts) = judged.facts();
        assert!(facts.reason.is_some());
        assert!(
            judged.to_string().contains("partition 1 gets the vote"),
            "{judged}"
        );
        level
    };
    assert_eq!(judged(), Level::Info);
    judged();
    assert_eq!(judged(), Level::Debug);
}

#[test]
fn vote_change_has_old_vote_and_reason() {
    let mut bench = two_nodes();
    let mut changes = |peer, message| -> Vec<_> {
        let change = |notice| {
            let (Notice::Answered { change, .. } | Notice::Announced { change, .. }) = notice
            else {
                return None;
            };
            change.map(|change| (change.old.unwrap(), change.new.unwrap(), change.reason))
        };
        bench
            .notices_after(peer, message)
            .into_iter()
            .filter_map(change)
            .collect()
    };
    let (ack, nack, wait) = (Vote::Ack, Vote::Nack, Vote::WaitForReply);
    assert_eq!(
        changes(1, membership(SPLIT, &[1])),
        [(ack, wait, VoteReason::Unsettled)]
    );
    assert_eq!(changes(1, membership(SPLIT, &[1])), []);
    assert_eq!(
        changes(2, membership(RingId::new(2, 12), &[2])),
        [(ack, nack, VoteReason::TieBreaker)]
    );
}

#[test]
fn journal_fields_name_node_ring_and_vote() {
    let notices = two_nodes().notices_after(1, membership(SPLIT, &[1]));
    let fields = |notice: &Notice| {
        let (_, facts) = notice.facts();
        (
            facts.node,
            facts.ring,
            facts.vote,
            facts.heuristics.is_some(),
        )
    };
    let (node, ring) = (Some(NodeId(1)), Some(SPLIT));
    assert_eq!(fields(&notices[0]), (node, ring, None, true));
    let wait = Some(Vote::WaitForReply.word());
    assert_eq!(fields(notices.last().unwrap()), (node, ring, wait, false));
}

#[test]
fn delayed_handover_names_the_holder() {
    let (holder, name) = (NodeId(2), crate::base::NodeName::new(b"two"));
    let notice = Notice::HandoverDelayed {
        cluster: "K".into(),
        holder,
        names: [(holder, name.clone())].into_iter().collect(),
        millis: 5,
    };
    let (_, facts) = notice.facts();
    assert_eq!((facts.node, facts.node_name), (Some(holder), Some(&name)));
    assert!(facts.reason.is_some());
}

#[test]
fn empty_list_is_refused_as_empty() {
    for (message, fault) in [
        (config(&[]), ReportFault::EmptyConfig),
        (membership(SPLIT, &[]), ReportFault::EmptyMembership),
    ] {
        let notices = two_nodes().notices_after(1, message);
        let failure = notices.iter().find_map(Notice::failure);
        assert_eq!(failure, Some(Refusal::ReportFault(fault).to_string()));
    }
}
