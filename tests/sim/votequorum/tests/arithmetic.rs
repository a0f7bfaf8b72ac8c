//! Checks the arithmetic by which a node refuses its vote against the model of votequorum, for
//! every small corosync.conf.

#![expect(clippy::unwrap_used, reason = "a failed helper fails its test")]

use libqdevice::base::{Algorithm, ConfiguredVotes, NodeId, RingId};
use votequorum::{Conf, Votequorum, ring};

/// History of the nodes of a partition since their corosync started.
#[derive(Debug, Clone, Copy)]
enum Past {
    /// They have started by themselves.
    Apart,
    /// They have been in a ring with all nodes.
    Together,
    /// They have reloaded the file after the split.
    Reloaded,
}

const PASTS: [Past; 3] = [Past::Apart, Past::Together, Past::Reloaded];

/// Returns every file with which corosync starts: up to three nodes with 0 to 3 votes, and up to
/// five with 0 to 2.
fn files() -> Vec<Conf> {
    let mut files = Vec::new();
    for (count, most) in [(2, 3), (3, 3), (4, 2), (5, 2)] {
        for weights in ascending_weights(count, most) {
            let sum: u32 = weights.iter().sum();
            for device in options(sum + 1) {
                for expected_votes in options(sum + device.unwrap_or(0) + 1) {
                    files.push(Conf {
                        nodes: (1..).zip(weights.iter().copied()).collect(),
                        expected_votes,
                        ..Conf::of_nodes(count, device)
                    });
                }
            }
        }
    }
    files.retain(|file| file.conflict().is_none() && file.node_votes() > 0);
    files
}

/// Returns the votes of the nodes in ascending order. Other orders only rename the nodes.
fn ascending_weights(count: u32, most: u32) -> Vec<Vec<u32>> {
    if count == 0 {
        return vec![Vec::new()];
    }
    let mut all = Vec::new();
    for last in 0..=most {
        for mut weights in ascending_weights(count - 1, last) {
            weights.push(last);
            all.push(weights);
        }
    }
    all
}

/// Returns a missing key, and the values from 1 to `most`.
fn options(most: u32) -> impl Iterator<Item = Option<u32>> {
    std::iter::once(None).chain((1..=most).map(Some))
}

/// Returns each way to divide the nodes into two parts. A smaller second part is never quorate more
/// easily.
fn splits(file: &Conf) -> impl Iterator<Item = (Vec<u32>, Vec<u32>)> {
    let masks = 1..(1_u32 << file.nodes.len()) - 1;
    masks.map(|mask| {
        file.nodes
            .keys()
            .partition(|id| mask & (1 << (*id - 1)) != 0)
    })
}

fn votes_of(file: &Conf) -> ConfiguredVotes {
    let nodes = file.nodes.iter().map(|(id, votes)| (NodeId(*id), *votes));
    let device = file.device.and_then(|device| device.votes);
    ConfiguredVotes::new(nodes.collect(), device, file.expected_votes)
}

/// Lets the nodes form a ring, in which their devices poll.
fn form(nodes: &mut [Votequorum], seq: u64, cast: bool) {
    let members: Vec<u32> = nodes.iter().map(Votequorum::id).collect();
    let id = RingId::new(members[0], seq);
    let nodes = &mut nodes.iter_mut().collect::<Vec<_>>();
    let first = &mut |_| 0;
    for node in nodes.iter_mut() {
        node.enter_ring(id, members.clone(), 0);
    }
    ring::announce(nodes, first);
    for node in nodes.iter_mut() {
        node.register().unwrap();
    }
    ring::deliver(nodes, first);
    for node in nodes.iter_mut() {
        node.poll(id, cast, 0).unwrap();
    }
    ring::settle(nodes, first);
}

/// Returns whether a node of this partition is quorate in the model.
fn is_quorate(file: &Conf, members: &[u32], past: Past, cast: bool) -> bool {
    let start = |id: &u32| Votequorum::start(*id, file).unwrap();
    let mut nodes: Vec<Votequorum> = file.nodes.keys().map(start).collect();
    if !matches!(past, Past::Apart) {
        form(&mut nodes, 4, true);
    }
    nodes.retain(|node| members.contains(&node.id()));
    form(&mut nodes, 8, cast);
    if matches!(past, Past::Reloaded) {
        for node in &mut nodes {
            node.reload(file);
        }
        ring::settle(&mut nodes.iter_mut().collect::<Vec<_>>(), &mut |_| 0);
    }
    nodes.iter().any(Votequorum::is_quorate)
}

fn can_be_quorate(file: &Conf, members: &[u32], cast: bool) -> bool {
    PASTS
        .into_iter()
        .any(|past| is_quorate(file, members, past, cast))
}

/// The node refuses no vote without need, and the doctor reports exactly the files in which a
/// refusal matters.
#[test]
fn refuses_exactly_if_others_can_be_quorate() {
    let (mut safe, mut unsafe_files) = (0, 0);
    for file in files() {
        let votes = votes_of(&file);
        let mut has_split_brain = false;
        for (members, others) in splits(&file) {
            let is_refused = votes.are_absent_quorate(|node| members.contains(&node.0));
            let are_others_quorate = can_be_quorate(&file, &others, false);
            assert_eq!(is_refused, are_others_quorate, "{members:?} of {file:?}");
            has_split_brain |= are_others_quorate && can_be_quorate(&file, &members, true);
        }
        let is_reported = votes.allows_split_brain(Algorithm::Lms);
        assert_eq!(is_reported, has_split_brain, "{file:?}");
        if has_split_brain {
            unsafe_files += 1;
        } else {
            safe += 1;
        }
    }
    assert!(safe > 100 && unsafe_files > 100, "{safe} {unsafe_files}");
}

#[test]
fn wait_for_all_stops_every_partition() {
    let mut proved = 0;
    for mut file in files() {
        file.wait_for_all = Some(true);
        if !votes_of(&file).waits_for_every_node() {
            continue;
        }
        proved += 1;
        for (members, _) in splits(&file) {
            let is_quorate = is_quorate(&file, &members, Past::Apart, true);
            assert!(!is_quorate, "{members:?} of {file:?}");
        }
    }
    assert!(proved > 100, "{proved}");
}
