//! The fact behind each phrase of a diagnosis or an event.
//!
//! Every text is searched for all these phrases, because texts quote each other. A text must also
//! contain a phrase of its own state or problem, so new wording cannot escape the check.

use super::claim::{
    Case, Channel, Claim, Speaker, bad, cause, good, never, recurring, second_arbiter, seen,
};
use super::exclusions::{self, is_refused, refuses_client};
use super::truth::Daemon;
use libqdevice::base::NodeId;
use libqdevice::report::{HealthLevel, HealthState};
use qdevice_health::Problem;

/// Returns the claims of the rows that have this state, in the table of a node or of an arbiter.
#[expect(clippy::too_many_lines, reason = "one arm for each state")]
pub(super) fn of_state(state: HealthState) -> Vec<Claim> {
    match state {
        HealthState::Healthy => vec![
            seen("{n} has the vote of {a}", |it| it.path().has_ack),
            good("all nodes has the vote of this arbiter", |it| {
                it.path().is_granted || it.machine().casts
            })
            .about_all(),
        ],
        HealthState::Forced => vec![never("an administrator has forced the vote")],
        HealthState::RingStalled => vec![bad("cannot complete a new membership", |it| {
            !it.machine().is_ring_intact
        })],
        HealthState::CannotStore => vec![bad("{n} cannot write", |it| it.machine().has_full_disk)],
        HealthState::OtherName => vec![never("has a different cluster_name")],
        HealthState::NamedTwice => vec![never("is the same arbiter")],
        HealthState::UnsafeVotes => vec![never("corosync expects too few votes")],
        HealthState::VoteNotCounted => {
            vec![
                never("is not in use yet"),
                never("its ca has changed"),
                good(
                    "it has a new ca or has turned tls on or off",
                    exclusions::has_switched_tls,
                ),
            ]
        }
        HealthState::ChangingArbiters => vec![
            never("the nodes is still using"),
            never("the arbiter by a different name"),
            good(
                "it has a new ca or has turned tls on or off",
                exclusions::has_switched_tls,
            ),
        ],
        HealthState::RestartCorosync => vec![never("corosync only reads it at startup")],
        HealthState::NoArbiter | HealthState::ArbiterMissing => vec![
            bad("{n} is not connected to {a}", |it| !it.path().is_connected),
            // The advice also covers a rejection, and a displaced node is not told the reason.
            bad("start corosync-qnetd on {a} or repair", |it| {
                it.machine().is_congested
                    || !it.truth.could_connect(it.node, it.arbiter)
                    || it.path().is_being_displaced
            }),
            bad("it cannot reach any other host", reaches_no_host),
            bad("it has no contact with another node or an arbiter", |it| {
                is_alone(it) && it.truth.connections(it.node) == 0
            }),
            bad("start {n} or", |it| it.is_absent()),
            cause("{a} rejected {n} because it still had a", |it| {
                it.path().is_held
            }),
            never("another client with the same cluster_name"),
            never("fix . if these is two separate clusters"),
            good("{n} cannot use {a} because", is_refused),
            never("the other nodes use"),
            good("to check the certificates", exclusions::is_refused_by_any),
        ],
        HealthState::SlowLink => vec![
            bad("the link to {a} is too slow", |it| {
                it.machine().is_congested || !it.truth.could_connect(it.node, it.arbiter)
            }),
            cause("corosync-qdevice was stalled", |it| {
                it.machine().daemon == Daemon::Stalled
            }),
        ],
        HealthState::Waiting => vec![
            // After new heuristics, a node keeps its old vote until the arbiter decides.
            seen("{n} is waiting for the vote", |it| {
                let mut paths = it.machine().paths.iter();
                let is_undecided = paths.any(|path| path.is_held && !path.is_granted);
                !it.machine().casts || !has_majority_of_acks(it) || is_undecided
            }),
            good("is waiting for the vote from {a}", |it| it.path().is_held),
            never("the device will not vote until"),
            never("is replacing another arbiter"),
        ],
        HealthState::NotChosen => vec![
            seen("was denied the vote by {a}", |it| it.path().has_nack),
            good("although it contains all nodes", |it| {
                it.all(|it| it.is_member())
            }),
            bad("{n} is without the vote of this arbiter", lacks_grant),
        ],
        HealthState::NoQuorum => vec![
            seen("{n} has the vote but", |it| it.machine().casts),
            bad("{n} is down or cut off", |it| it.is_absent()),
            seen("all nodes is present and {n} has the vote", |it| {
                it.machine().casts && it.machine().ring.iter().eq(it.truth.all_nodes())
            }),
            seen("votequorum has not reported quorum", |it| it.lacks_quorum()),
            seen("votequorum expects more votes", |it| {
                it.machine().casts && !it.machine().has_enough_votes
            }),
            seen("cut off wait_for_all", |it| it.machine().waits_for_all),
            seen("{n} is withholding the vote", |it| !it.machine().casts),
            bad("{n} is without quorum", |it| it.lacks_quorum()),
            bad("{n} is without quorum despite the vote", |it| {
                it.lacks_quorum() && (it.path().is_granted || it.machine().casts)
            }),
        ],
        HealthState::NodeApart => vec![
            bad("{n} is not connected to {a}", |it| !it.path().is_connected),
            bad("{n} is not connected to any of this node's", |it| {
                it.truth.connections(it.node) == 0
            }),
            // All nodes of these worlds use the same arbiters, and no arbiter has a copy.
            second_arbiter("but has a vote . if that vote comes from another arbiter"),
            bad("{n} is not connected to {a} but has a vote which", |it| {
                it.machine().casts && it.machine().keeps_votes
            }),
            never("another arbiter's vote could make both halves"),
        ],
        HealthState::NodeMissing => vec![
            bad("{n} is down or cut off", |it| it.is_absent()),
            bad("{n} is not connected to this arbiter", |it| {
                !it.has_arbiter()
            }),
            seen("no node is connected to this arbiter", has_no_node),
        ],
        HealthState::HeuristicsFail => vec![bad("the heuristics is failing on {n}", |it| {
            it.machine().fails_heuristics
        })],
        HealthState::Unstable => vec![
            recurring("{n} keeps dropping out of the cluster", |it| it.is_absent()),
            recurring("{n} keeps losing the connection to this arbiter", is_apart),
            recurring("{n} keeps losing the connection to the arbiter .", is_apart),
            recurring("keeps losing the connection to the arbiter at {a}", |it| {
                !it.path().is_connected
            }),
            recurring("{n} keeps losing the vote of", |it| !it.machine().casts),
            recurring("{n} keeps losing the vote or quorum", |it| {
                it.has_arbiter() && (lacks_grant(it) || it.lacks_quorum())
            }),
            recurring("{n} keeps losing quorum", |it| it.lacks_quorum()),
            recurring("keeps losing all nodes", has_no_node),
            recurring("keeps seeing the connected nodes lose", sees_no_quorum),
            recurring("keeps returning to state", |it| !it.truth.is_whole()),
            cause("keeps rejecting connections", refuses_client),
        ],
        HealthState::Unknown => Vec::new(),
    }
}

/// Returns one problem of each kind.
fn problems() -> [Problem; 11] {
    let node = NodeId(1);
    [
        Problem::ClientRejected,
        Problem::ClusterLost,
        Problem::ClusterStopped,
        Problem::NoQuorum,
        Problem::Fault(HealthState::SlowLink),
        Problem::NameShared,
        Problem::NodeMissing(node),
        Problem::ArbiterLost(String::new()),
        Problem::NodeApart(node),
        Problem::NoVote(node),
        Problem::NodeStopped(node),
    ]
}

/// Returns the kind of problem that has this word in an event. A fault has the word of its state.
pub(super) fn problem_named(word: Option<&str>) -> Problem {
    let mut all = problems().into_iter();
    let found = all.find(|problem| Some(problem.word()) == word);
    found.unwrap_or(Problem::Fault(HealthState::Unknown))
}

/// Returns the claims of an event about the beginning or the end of a problem.
#[expect(clippy::too_many_lines, reason = "one arm for each problem")]
pub(super) fn of_problem(problem: &Problem) -> Vec<Claim> {
    match problem {
        Problem::NameShared => vec![
            cause("is refusing a second cluster", |it| {
                it.truth.has_recent_copy
            }),
            good("is no longer refusing a second cluster", |it| {
                !it.any(|it| is_refused(it) && it.is_in_cluster())
            }),
        ],
        Problem::ClientRejected => vec![
            cause("is rejecting connections", refuses_client),
            // The problem only concerns the members, so namesakes may still be rejected.
            good("is no longer rejecting connections", |it| {
                !it.any(|it| is_refused(it) && it.is_in_cluster())
            }),
        ],
        Problem::ClusterLost => vec![
            seen("has lost all nodes", has_no_node),
            good("is in contact with the cluster again", |it| {
                it.any(|it| it.has_arbiter())
            }),
            cause("{n} stopped corosync-qdevice cleanly", |it| {
                it.machine().daemon == Daemon::Stopped
            }),
        ],
        Problem::ClusterStopped => vec![cause("the last node shut down its quorum", |it| {
            has_no_node(it) && it.any(|it| it.machine().daemon == Daemon::Stopped)
        })],
        Problem::NoQuorum => vec![
            bad("{n} has no quorum", |it| it.lacks_quorum()),
            seen("without quorum {n} must not run", |it| it.lacks_quorum()),
            bad("sees no node with quorum", sees_no_quorum),
            good("sees a node with quorum again", |it| {
                it.any(|it| it.has_quorum())
            }),
            seen("the arbiter has not chosen {n}", |it| {
                it.machine().paths.iter().any(|path| path.has_nack)
            }),
            bad("no node may run services", |it| {
                it.all(|it| it.lacks_quorum())
            }),
        ],
        Problem::Fault(_) => vec![
            bad("{n} is in state", |it| {
                !it.truth.is_whole() || it.machine().is_congested
            }),
            seen("{n} is no longer in state", |it| it.machine().is_up),
        ],
        Problem::NodeMissing(_) => vec![
            bad("{n} is down or cut off", |it| it.is_absent()),
            bad("{n} is unreachable from here", |it| it.is_absent()),
            bad("{n} stopped responding", |it| match it.speaker {
                Speaker::Node(_) => it.is_absent(),
                Speaker::Arbiter(_) => !it.has_arbiter(),
            }),
            bad(
                "{n} stopped responding no shutdown was announced and the rest",
                |it| it.is_absent(),
            ),
            good("{n} is reachable in the cluster again", |it| it.is_member()),
            good("{n} is connected to this arbiter again", |it| {
                it.has_arbiter()
            }),
            never("is no longer configured"),
        ],
        Problem::ArbiterLost(_) => vec![
            seen("has no connection to the arbiter at {a}", |it| {
                !it.path().is_connected
            }),
            cause("{a} it closed the connection so it was probably", |it| {
                it.truth.arbiters[it.arbiter].daemon == Daemon::Stopped
            }),
            good("has reconnected to the arbiter at {a}", |it| {
                it.path().is_connected
            }),
            cause("was able to reach the arbiter at {a} again", |it| {
                it.path().is_connected
            }),
            never("the handshake fails"),
            never("no longer uses"),
        ],
        Problem::NodeApart(_) => vec![
            bad("{n} is in the cluster but", |it| it.is_in_cluster()),
            bad("{n} is in the cluster but not connected", |it| {
                !it.has_arbiter()
            }),
            bad("{n} is not connected to the arbiter", |it| {
                !it.has_arbiter()
            }),
            bad("{n} is not connected to this arbiter", |it| {
                !it.has_arbiter()
            }),
            bad("{n} is in the cluster but without a running", has_no_daemon),
            cause("{n} stopped corosync-qdevice", has_ended_daemon),
            cause("{n} had no connection to the arbiter", |it| {
                !it.has_arbiter()
            }),
            cause("{n} had reconnected to the arbiter", |it| it.has_arbiter()),
            bad("doctor on {n} to check the daemon", |it| it.machine().is_up),
            good("{n} is connected to the arbiter again", |it| {
                it.truth.connections(it.node) > 0
            }),
        ],
        Problem::NoVote(_) => vec![
            seen("{n} has no vote from the arbiter", |it| {
                !it.machine().casts || !has_majority_of_acks(it)
            }),
            seen("{n} still has no vote", |it| !it.machine().casts),
            seen("{n} has the vote again", has_majority_of_acks),
            bad("{n} has no vote from this arbiter", lacks_grant),
            bad("{n} has no quorum", |it| it.lacks_quorum()),
            bad("{n} is still without quorum", |it| it.lacks_quorum()),
            bad("{n} is cut off by a network split", |it| {
                let mut others = it.truth.all_nodes();
                others.any(|other| is_split_from(it, other))
            }),
            bad("{n} is separated from other nodes", is_separated),
            good("{n} has the vote and quorum again", |it| {
                it.path().is_granted && it.has_quorum()
            }),
        ],
        Problem::NodeStopped(_) => vec![
            bad("{n} stopped corosync-qdevice and left", |it| it.is_absent()),
            bad("{n} shut down cleanly", |it| it.is_absent()),
            cause("{n} shut down cleanly", |it| {
                !it.machine().is_up && has_stopped_daemon(it)
            }),
        ],
    }
}

/// Returns the claims that say what the open problems mean, or that there are none.
pub(super) fn of_consequences() -> Vec<Claim> {
    vec![
        good("{n} has quorum", |it| it.has_quorum()),
        good("the cluster has quorum", |it| match it.speaker {
            Speaker::Node(_) => it.has_quorum(),
            Speaker::Arbiter(_) => it.any(|it| it.has_quorum()),
        }),
        good("the cluster has quorum on {n}", |it| it.has_quorum()),
        bad("but can lose it if", |it| !it.truth.is_whole()),
        bad("if {n} or the arbiter fails", needs_every_arbiter),
        bad("if {n} or this arbiter fails", needs_every_arbiter),
        good("no node or vote is missing", is_serving).about_all(),
        good("no node or vote is missing", has_connections).about_all(),
    ]
}

/// Returns the claims of a level.
pub(super) fn of_level(level: HealthLevel) -> Vec<Claim> {
    match level {
        HealthLevel::Starting => vec![never("level starting")],
        HealthLevel::Ok => vec![
            good("level ok", is_serving).about_all(),
            good("level ok", has_connections).about_all(),
        ],
        HealthLevel::Degraded => vec![good("level degraded", |it| match it.speaker {
            Speaker::Node(_) => it.has_quorum(),
            Speaker::Arbiter(_) => it.any(|it| it.has_quorum()),
        })],
        HealthLevel::Inquorate => vec![bad("level inquorate", |it| match it.speaker {
            Speaker::Node(_) => it.lacks_quorum(),
            Speaker::Arbiter(_) => sees_no_quorum(it),
        })],
        HealthLevel::Gone => vec![seen("level gone", has_no_node)],
    }
}

/// Returns the claims of all tables.
pub(super) fn all() -> Vec<Claim> {
    let of_states = HealthState::ALL.into_iter().flat_map(of_state);
    let of_problems = problems().into_iter().flat_map(|one| of_problem(&one));
    of_states
        .chain(of_problems)
        .chain(of_consequences())
        .chain(exclusions::reasons())
        .collect()
}

/// Whether the node has quorum. A node knows only the membership of the others.
fn is_serving(case: &Case<'_>) -> bool {
    match case.speaker {
        Speaker::Node(own) if own != case.node => case.is_member(),
        Speaker::Node(_) | Speaker::Arbiter(_) => case.has_quorum(),
    }
}

fn has_connections(case: &Case<'_>) -> bool {
    match case.speaker {
        Speaker::Node(own) if own != case.node => {
            // `status` gives a member time to connect, once the speaker can see that it has not.
            let is_hidden = !case.is_member() || !case.truth.reaches_majority(own);
            case.truth.connections(case.node) > 0 || case.channel == Channel::Shown && is_hidden
        }
        Speaker::Node(_) | Speaker::Arbiter(_) => case.path().is_connected,
    }
}

pub(super) fn is_separated(case: &Case<'_>) -> bool {
    let mut nodes = case.truth.all_nodes();
    nodes.any(|other| !case.truth.are_together(case.node, other))
}

/// Whether corosync has the node in the ring of the speaker's side, although it lacks the arbiter.
///
/// A node that stays without its arbiter, and keeps rejoining the ring, also has this repeatedly.
fn is_apart(case: &Case<'_>) -> bool {
    let is_witness = |other: usize| match case.speaker {
        Speaker::Node(own) => other == own && case.truth.reaches_majority(own),
        Speaker::Arbiter(own) => case.truth.nodes[other].paths[own].is_held,
    };
    let mut nodes = case.truth.all_nodes();
    !case.has_arbiter()
        && nodes.any(|other| is_witness(other) && case.truth.nodes[other].ring.has(case.node))
}

pub(super) fn is_alone(case: &Case<'_>) -> bool {
    let mut nodes = case.truth.all_nodes();
    nodes.all(|other| other == case.node || !case.truth.are_together(case.node, other))
}

fn reaches_no_host(case: &Case<'_>) -> bool {
    let answers = |it: usize| case.truth.arbiters[it].is_up && case.machine().paths[it].is_open;
    is_alone(case) && !case.truth.all_arbiters().any(answers)
}

fn has_majority_of_acks(case: &Case<'_>) -> bool {
    let acks = case.machine().paths.iter().filter(|path| path.has_ack);
    acks.count() * 2 > case.truth.all_arbiters().len()
}

pub(super) fn lacks_grant(case: &Case<'_>) -> bool {
    !case.path().is_granted || !case.path().has_ack
}

pub(super) fn has_no_node(case: &Case<'_>) -> bool {
    !case.any(|it| it.has_arbiter())
}

pub(super) fn sees_no_quorum(case: &Case<'_>) -> bool {
    case.all(|it| !it.has_arbiter() || it.lacks_quorum())
}

fn has_no_daemon(case: &Case<'_>) -> bool {
    matches!(
        case.machine().daemon,
        Daemon::Stopped | Daemon::Killed | Daemon::Gone
    )
}

pub(super) fn has_ended_daemon(case: &Case<'_>) -> bool {
    matches!(case.machine().daemon, Daemon::Stopped | Daemon::Killed)
}

fn has_stopped_daemon(case: &Case<'_>) -> bool {
    case.machine().daemon == Daemon::Stopped
}

/// Whether the network separates the node from another one, although both reach the arbiter.
fn is_split_from(case: &Case<'_>, other: usize) -> bool {
    case.has_arbiter()
        && case.truth.is_connected(other, case.arbiter)
        && !case.truth.could_meet(case.node, other)
}

/// Whether the loss of one more arbiter would leave the node without a majority of them.
fn needs_every_arbiter(case: &Case<'_>) -> bool {
    case.truth.connections(case.node).saturating_sub(1) * 2 <= case.truth.all_arbiters().len()
}
