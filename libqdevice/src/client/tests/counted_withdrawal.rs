//! When a node confirms a NACK.

use super::harness::{
    Bench, OTHER_RING, config, confirmation, init_reply, init_reply_without, vote_info,
};
use crate::base::{Millis, Quorate, RingId, Vote};
use crate::client::{Action, CastFault, Corosync};
use crate::vote::WaitForAll;
use crate::wire::{InitReply, Message, OptType};

const NEXT_RING: RingId = RingId::new(1, 100);

fn server_with_leases() -> InitReply {
    InitReply {
        supported_options: Some(OptType::offered().map(OptType::number).collect()),
        ..init_reply(2)
    }
}

/// Returns a node that is quorate only by the vote of this server.
fn serving(server: InitReply) -> Bench {
    let mut bench = Bench::init_sent(config());
    bench.receive(Message::InitReply(server));
    bench.membership(OTHER_RING, &[1]);
    bench.receive(vote_info(1, Vote::Ack, OTHER_RING));
    bench.quorum(Quorate::Yes);
    bench.actions();
    bench
}

fn confirms(bench: &mut Bench, seq: u32) -> bool {
    let confirmation = Action::Confirm(confirmation(seq));
    bench.actions().contains(&confirmation)
}

/// Without the token, no quorum notification follows the poll.
#[test]
fn nack_is_confirmed_after_loss_of_quorum() {
    let mut bench = serving(server_with_leases());
    bench.receive(vote_info(2, Vote::Nack, OTHER_RING));
    assert_eq!(bench.last_poll(), Some((bench.time(), false)));
    bench.wait_with_server(60_000);
    assert!(!confirms(&mut bench, 2));
    bench.quorum(Quorate::No);
    assert!(confirms(&mut bench, 2));
}

/// The ring has all nodes, but claims the quorum of the old one until it has formed.
#[test]
fn forming_ring_confirms_when_it_has_formed() {
    let mut bench = serving(server_with_leases());
    bench.membership(NEXT_RING, &[1, 2]);
    bench.receive(vote_info(2, Vote::Nack, NEXT_RING));
    assert!(!confirms(&mut bench, 2));
    bench.quorum(Quorate::Yes);
    assert!(confirms(&mut bench, 2));
}

#[test]
fn later_ack_replaces_held_confirmation() {
    let mut bench = serving(server_with_leases());
    bench.receive(vote_info(2, Vote::Nack, OTHER_RING));
    bench.receive(vote_info(3, Vote::Ack, OTHER_RING));
    bench.quorum(Quorate::No);
    let actions = bench.actions();
    assert!(actions.contains(&Action::Send(confirmation(3))));
    assert!(!actions.contains(&Action::Confirm(confirmation(2))));
}

#[test]
fn c_server_gets_confirmation_at_once() {
    let mut bench = serving(init_reply_without(OptType::Lease, 2));
    bench.receive(vote_info(2, Vote::Nack, OTHER_RING));
    assert!(confirms(&mut bench, 2));
}

/// A member without a daemon keeps the ring from forming. The winner waits for the vote no longer
/// than `sync_timeout`.
#[test]
fn stuck_ring_confirms_before_sync_timeout() {
    let mut bench = serving(server_with_leases());
    bench.membership(NEXT_RING, &[1, 2]);
    bench.receive(vote_info(2, Vote::Nack, NEXT_RING));
    bench.wait_with_server(19_999);
    assert!(!confirms(&mut bench, 2));
    bench.wait_with_server(1);
    assert!(confirms(&mut bench, 2));
}

/// No echo is due when the time ends.
#[test]
fn stuck_ring_has_its_own_timer() {
    let mut bench = serving(server_with_leases());
    bench.wait_with_server(333);
    bench.membership(NEXT_RING, &[1, 2]);
    bench.wait_with_server(111);
    bench.receive(vote_info(2, Vote::Nack, NEXT_RING));
    bench.wait_with_server(19_889);
    assert!(confirms(&mut bench, 2));
}

#[test]
fn stuck_ring_still_waits_for_busy_corosync() {
    let mut bench = serving(server_with_leases());
    bench.membership(NEXT_RING, &[1, 2]);
    bench.wait_with_server(20_333);
    bench.receive(vote_info(2, Vote::Nack, NEXT_RING));
    bench.actions();
    bench.corosync(Corosync::CastFailed(CastFault::TryAgain));
    assert_eq!(
        bench.node.next_deadline(),
        Some(bench.time().after(Millis(100)))
    );
    bench.wait(100);
    assert!(confirms(&mut bench, 2));
}

/// Returns a quorate node of Proxmox VE.
fn on_proxmox() -> Bench {
    let mut bench = serving(server_with_leases());
    bench.node.set_proxmox(true);
    bench
}

/// Makes a quorate node withdraw its vote in a forming ring without other members.
fn excluded(mut bench: Bench) -> Bench {
    bench.membership(NEXT_RING, &[1]);
    bench.wait_with_server(3_000);
    bench.receive(vote_info(2, Vote::Nack, NEXT_RING));
    assert_eq!(bench.last_poll(), Some((bench.time(), false)));
    bench
}

fn assert_confirms_after(bench: &mut Bench, seq: u32, millis: u64) {
    bench.wait_with_server(millis - 1);
    assert!(!confirms(bench, seq));
    bench.wait_with_server(1);
    assert!(confirms(bench, seq));
}

#[test]
fn lone_ring_confirms_2_s_after_withdrawal() {
    assert_confirms_after(&mut excluded(on_proxmox()), 2, 2_000);
}

/// Without fencing, Pacemaker would otherwise start a service twice after a shorter outage.
#[test]
fn lone_ring_keeps_waiting_without_proxmox() {
    let bench = serving(server_with_leases());
    assert_confirms_after(&mut excluded(bench), 2, 17_000);
}

#[test]
fn lone_ring_keeps_waiting_beside_diskless_sbd() {
    let mut bench = on_proxmox();
    bench.node.set_diskless_sbd(true);
    assert_confirms_after(&mut excluded(bench), 2, 17_000);
}

#[test]
fn lone_ring_keeps_waiting_without_knet() {
    let mut bench = on_proxmox();
    bench.config_mut().has_knet = false;
    bench.membership(NEXT_RING, &[1]);
    bench.receive(vote_info(2, Vote::Nack, NEXT_RING));
    assert_confirms_after(&mut bench, 2, 20_000);
}

#[test]
fn repeated_nack_does_not_restart_lone_wait() {
    let mut bench = excluded(on_proxmox());
    bench.wait_with_server(1_500);
    bench.receive(vote_info(3, Vote::Nack, NEXT_RING));
    assert_confirms_after(&mut bench, 3, 500);
}

#[test]
fn lone_wait_starts_when_busy_corosync_accepts() {
    let mut bench = excluded(on_proxmox());
    for _ in 0..30 {
        bench.corosync(Corosync::CastFailed(CastFault::TryAgain));
        bench.wait_with_server(100);
    }
    assert_confirms_after(&mut bench, 2, 2_000);
}

#[test]
fn rejected_withdrawal_starts_no_lone_wait() {
    let mut bench = excluded(on_proxmox());
    bench.corosync(Corosync::CastFailed(CastFault::OldRing));
    bench.wait_with_server(3_000);
    bench.membership(RingId::new(1, 104), &[1]);
    assert_confirms_after(&mut bench, 2, 2_000);
}

/// The new member may have no daemon.
#[test]
fn larger_ring_ends_lone_wait() {
    let mut bench = excluded(on_proxmox());
    bench.wait_with_server(1_000);
    bench.membership(RingId::new(1, 104), &[1, 2]);
    assert_confirms_after(&mut bench, 2, 16_000);
}

#[test]
fn lone_wait_ends_with_the_usual_one_at_last() {
    let mut bench = on_proxmox();
    bench.membership(NEXT_RING, &[1]);
    bench.wait_with_server(19_000);
    bench.receive(vote_info(2, Vote::Nack, NEXT_RING));
    assert_confirms_after(&mut bench, 2, 1_000);
}

#[test]
fn vote_ends_lone_wait() {
    let mut bench = excluded(on_proxmox());
    bench.receive(vote_info(3, Vote::Ack, NEXT_RING));
    bench.wait_with_server(3_000);
    bench.receive(vote_info(4, Vote::Nack, NEXT_RING));
    assert_confirms_after(&mut bench, 4, 2_000);
}

/// The driver skips the goodbye if the poll before it fails.
#[test]
fn goodbye_follows_a_poll_even_without_vote() {
    let mut bench = serving(server_with_leases());
    bench.receive(vote_info(2, Vote::Nack, OTHER_RING));
    bench.wait(11_199);
    bench.actions();
    bench.wait(1);
    let actions = bench.actions();
    let is_expected = matches!(
        actions[..],
        [Action::Cast { vote: false, .. }, Action::SendGoodbye(_), ..]
    );
    assert!(is_expected, "{actions:?}");
}

#[test]
fn end_of_wait_is_reported_only_with_leases() {
    for (server, reports) in [(server_with_leases(), 1), (init_reply(2), 0)] {
        let mut bench = serving(server);
        bench.start_with(WaitForAll::Yes);
        // A ring that has served can use the vote in any case.
        bench.membership(NEXT_RING, &[1]);
        bench.quorum(Quorate::No);
        bench.actions();
        bench.corosync(Corosync::WaitsForAll(false));
        assert_eq!(bench.sent().len(), reports);
    }
}

#[test]
fn quorum_report_has_time_for_a_new_ring() {
    let mut bench = serving(server_with_leases());
    bench.config_mut().ring_time = Millis(6_600);
    bench.quorum(Quorate::Yes);
    let Some(Message::NodeList(report)) = bench.sent().pop() else {
        panic!("no report");
    };
    assert_eq!(report.ring_time, Some(Millis(6_600)));
}
