//! Random messages of the relay, whose texts are valid announcements.

use arbitrary::{Result, Unstructured};
use libqdevice::base::{Millis, NodeId};
use libqdevice::client::Corosync;
use libqdevice::wire::{Agreement, Announcement, Arbiter, Relay};
use std::collections::BTreeSet;

/// Names of the servers.
pub(crate) const HOSTS: [&str; 4] = ["192.0.2.100", "192.0.2.101", "192.0.2.102", "192.0.2.103"];

/// Returns a message that a server may send.
pub(crate) fn relay_of_server(input: &mut Unstructured<'_>) -> Result<Relay> {
    let mut relay = Relay::default();
    match input.int_in_range(0..=7)? {
        0 | 1 => relay.server = Some(input.int_in_range(0..=2)?),
        2 => relay.take_over = true,
        3 => {
            (relay.node, relay.text) = (Some(NodeId(2)), input.arbitrary::<bool>()?.then(Vec::new));
        }
        _ => (relay.node, relay.text) = (Some(NodeId(2)), Some(announcement(input)?.to_text())),
    }
    Ok(relay)
}

/// Returns a message that a node may send.
pub(crate) fn relay_of_node(input: &mut Unstructured<'_>) -> Result<Relay> {
    let heartbeat = input.arbitrary::<Option<u16>>()?;
    Ok(Relay {
        heartbeat: heartbeat.map(|millis| Millis(millis.into())),
        text: Some(announcement(input)?.to_text()),
        ..Relay::default()
    })
}

/// Returns an event of the process group.
pub(crate) fn group_event(input: &mut Unstructured<'_>) -> Result<Corosync> {
    let node = NodeId(input.int_in_range(0..=2)?);
    if input.ratio(1, 3)? {
        return Ok(Corosync::Group([NodeId(1), node].into()));
    }
    let announcement = Announcement {
        cannot_store: input.arbitrary()?,
        waits_for_all: true,
        cluster: (*input.choose(&["c", "other"])?).to_owned(),
        runs: input.arbitrary::<Option<u64>>()?.into_iter().collect(),
        ..announcement(input)?
    };
    let text = announcement.to_text();
    Ok(Corosync::Announced { node, text })
}

fn announcement(input: &mut Unstructured<'_>) -> Result<Announcement> {
    let sets = (0..input.int_in_range(0..=2)?)
        .map(|_| arbiters(input))
        .collect::<Result<_>>()?;
    Ok(Announcement {
        number: input.arbitrary::<u8>()?.into(),
        nodes: [NodeId(1), NodeId(2)].into(),
        wanted: arbiters(input)?,
        is_ready: input.arbitrary()?,
        has_agreed_arbiters: input.arbitrary()?,
        waits_for_all: true,
        heartbeat: Millis(*input.choose(&[8_000, 24_000])?),
        agreement: Agreement {
            take_overs: input.int_in_range(0..=1)?,
            step: input.int_in_range(0..=3)?,
            sets,
            former: BTreeSet::new(),
        },
        ..Announcement::default()
    })
}

fn arbiters(input: &mut Unstructured<'_>) -> Result<BTreeSet<Arbiter>> {
    let mask: u8 = input.int_in_range(1..=15)?;
    let id = *input.choose(&[None, Some(1), Some(2)])?;
    let hosts = (0..HOSTS.len()).filter(|index| mask & (1 << index) != 0);
    let arbiter = |index: usize| Arbiter {
        host: HOSTS[index].to_owned(),
        id: id.into(),
    };
    Ok(hosts.map(arbiter).collect())
}
