//! The messages that wait for a withdrawal.

use super::{Bench, confirmed};
use crate::base::ServerIdentity::Known;
use crate::base::{Quorate, Vote};
use crate::client::Action;
use crate::client::guard::Wish;
use crate::client::guard::outbox::Outbox;
use crate::client::tests::harness::{OTHER_RING, confirmation};
use crate::wire::{Message, Relay};

fn relay() -> Message {
    Message::Relay(Relay::default())
}

/// Returns an outbox with a confirmation and an announcement for each of two servers.
fn filled() -> Outbox {
    let mut outbox = Outbox::default();
    for server in [0, 1] {
        outbox.hold(server, confirmation(1));
        outbox.hold(server, relay());
    }
    outbox
}

fn take_ready(outbox: &mut Outbox) -> Vec<(usize, Message)> {
    let permits = outbox.take_ready(|_, _| true).into_iter();
    permits
        .map(|permit| {
            let (server, Action::Confirm(message)) = permit.into_action() else {
                panic!("the outbox has only confirmations and announcements");
            };
            (server, message)
        })
        .collect()
}

#[test]
fn message_replaces_its_kind_for_one_server() {
    let mut outbox = filled();
    outbox.hold(0, confirmation(2));
    outbox.forget_confirmation(1);
    assert_eq!(
        take_ready(&mut outbox),
        [(0, relay()), (1, relay()), (0, confirmation(2))]
    );
}

#[test]
fn closed_connection_gets_no_message() {
    let of_second = [(1, confirmation(1)), (1, relay())];
    let mut held = filled();
    held.forget(0);
    assert_eq!(take_ready(&mut held), of_second);

    let mut failed = filled();
    take_ready(&mut failed);
    failed.forget(0);
    failed.requeue();
    assert_eq!(take_ready(&mut failed), of_second);
}

#[test]
fn rejected_poll_holds_confirmation_again() {
    let mut bench = Bench::serving(1);
    bench.push_nack(0);
    bench.poll(Wish::NoPoll);
    bench.notify(Quorate::No);
    assert_eq!(bench.settle(Wish::Withdraw).1, confirmed());
    bench.guard.on_old_ring();
    assert_eq!(bench.settle(Wish::NoPoll).1, []);
    assert_eq!(bench.settle(Wish::Withdraw).1, confirmed());
    assert_eq!(bench.settle(Wish::Withdraw).1, []);
}

#[test]
fn only_held_message_waits_for_count() {
    let mut bench = Bench::with_servers(1);
    bench.enter(OTHER_RING, &[1]);
    bench.at(10_000).connect(0, Known(5));
    bench.guard.on_reply(0, Vote::Ack, OTHER_RING);
    assert_eq!(bench.deadline(), Some(21_200));
    bench.push_nack(0);
    assert_eq!(bench.deadline(), Some(20_000));
}
