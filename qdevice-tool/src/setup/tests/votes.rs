//! Asks the model of votequorum whether the nodes of a partition are quorate.
//!
//! Each partition forms anew from the files that its nodes have loaded. So `wait_for_all` and
//! earlier rings play no part.

use crate::site::TWO_NODE;
use libqdevice::base::{Algorithm, RingId};
use qdevice_system::corosync_conf::CorosyncConf;
use std::cell::RefCell;
use votequorum::{Conf, Device, Info, Votequorum, ring};

/// The nodes of a cluster, by index. `None` for a node that is down.
#[derive(Debug)]
pub(super) struct Votes(pub(super) Vec<Option<Voter>>);

#[derive(Debug, Clone)]
pub(super) struct Voter {
    conf: Conf,
    is_lms: bool,
    /// Whether the device casts the vote if the arbiter chooses its partition.
    can_vote: bool,
}

impl Voter {
    pub(super) fn new(loaded: &CorosyncConf, can_vote: bool) -> Self {
        Self {
            conf: keys(loaded),
            is_lms: loaded.algorithm() == Algorithm::Lms,
            can_vote,
        }
    }
}

/// Returns the keys of a file that votequorum reads.
pub(super) fn keys(file: &CorosyncConf) -> Conf {
    let number = |key: &str| file.text(key)?.parse().ok();
    let count = file.votes().node_count().try_into().unwrap();
    let votes = |id: u32| number(&format!("nodelist.node.{}.quorum_votes", id - 1)).unwrap_or(1);
    Conf {
        nodes: (1..=count).map(|id| (id, votes(id))).collect(),
        device: file.has_device().then(|| Device {
            votes: number("quorum.device.votes"),
            ..Device::default()
        }),
        expected_votes: number("quorum.expected_votes"),
        wait_for_all: Some(false),
        two_node: file.is_set(TWO_NODE),
        ..Conf::of_nodes(count, None)
    }
}

/// Id and keys of a member, and whether its device casts the vote.
type Member = (u32, Conf, bool);

/// The state of each member, by partition.
#[expect(
    clippy::disallowed_types,
    reason = "the keys have no order, and nothing iterates over them"
)]
type Formed = std::collections::HashMap<Vec<Member>, Vec<(bool, Info)>>;

impl Votes {
    /// Whether a node of a partition is quorate, if the arbiter chooses that partition or not.
    pub(super) fn is_quorate(&self, node: usize, members: &[usize], is_chosen: bool) -> bool {
        let state = self.state(node, members, is_chosen);
        state.is_some_and(|(is_quorate, _)| is_quorate)
    }

    /// Returns whether a node is quorate, and its count of the votes. `None` unless it is a member
    /// that is up.
    pub(super) fn state(
        &self,
        node: usize,
        members: &[usize],
        is_chosen: bool,
    ) -> Option<(bool, Info)> {
        thread_local! {
            // The trials ask about few partitions, but very often.
            static FORMED: RefCell<Formed> = RefCell::default();
        }
        let id = |index: usize| u32::try_from(index).unwrap() + 1;
        let member = |index: &usize| {
            let voter = self.0[*index].as_ref()?;
            let may_win = voter.is_lms || members.len() * 2 >= self.0.len();
            let casts = is_chosen && may_win && voter.can_vote;
            Some((id(*index), voter.conf.clone(), casts))
        };
        let partition: Vec<Member> = members.iter().filter_map(member).collect();
        let position = partition.iter().position(|one| one.0 == id(node))?;
        FORMED.with_borrow_mut(|formed| {
            Some(formed.entry(partition).or_insert_with_key(|it| form(it))[position])
        })
    }
}

/// Starts the members, and lets them form a ring. Returns the state of each one.
fn form(members: &[Member]) -> Vec<(bool, Info)> {
    let ids: Vec<u32> = members.iter().map(|member| member.0).collect();
    let ring_id = RingId::new(ids[0], 1);
    let mut started: Vec<Votequorum> = members.iter().map(start).collect();
    let mut nodes: Vec<&mut Votequorum> = started.iter_mut().collect();
    for node in &mut nodes {
        node.enter_ring(ring_id, ids.clone(), 0);
    }
    ring::announce(&mut nodes, &mut |_| 0);
    ring::settle(&mut nodes, &mut |_| 0);
    for (index, (_, _, casts)) in members.iter().enumerate() {
        if *casts && nodes[index].register().is_ok() {
            ring::deliver(&mut nodes, &mut |_| 0);
            nodes[index].poll(ring_id, true, 0).unwrap();
            ring::deliver(&mut nodes, &mut |_| 0);
        }
    }
    let state = |node: &Votequorum| (node.is_quorate(), node.info(node.id()).unwrap());
    started.iter().map(state).collect()
}

/// Only a reload can give votequorum a file with which it does not start.
fn start((id, conf, _): &Member) -> Votequorum {
    Votequorum::start(*id, conf).unwrap_or_else(|_| {
        let plain = Conf {
            device: None,
            ..conf.clone()
        };
        let mut node = Votequorum::start(*id, &plain).unwrap();
        node.reload(conf);
        node
    })
}
