//! Tests of a name that the agreement spells in another way than corosync.conf.

use crate::base::Vote;
use crate::client::tests::agreeing_node::{Node, agreed_on};

#[test]
fn stored_spelling_counts_the_configured_link() {
    let mut node = Node::new(&["a.example"], agreed_on(&[&[("A.Example.", 5)]]));
    node.connect(0, 5);
    node.vote(0, Vote::Ack);
    assert!(node.servers.view().is_cast());
    assert!(node.servers.hosts().eq(["a.example"]));
}

#[test]
fn spelling_does_not_excuse_another_identity() {
    let mut node = Node::new(&["a"], agreed_on(&[&[("A", 5)]]));
    node.connect(0, 6);
    node.vote(0, Vote::Ack);
    assert!(!node.servers.view().is_cast());
    assert!(node.servers.view().is_foreign(0));
}

#[test]
fn two_spellings_in_one_set_count_once() {
    let stored = agreed_on(&[&[("a", 5), ("A", 5), ("b", 5)]]);
    let mut node = Node::new(&["a", "b"], stored);
    node.connect(0, 5);
    node.vote(0, Vote::Ack);
    assert!(!node.servers.view().is_cast());
    node.connect(1, 5);
    node.vote(1, Vote::Ack);
    assert!(node.servers.view().is_cast());
}
