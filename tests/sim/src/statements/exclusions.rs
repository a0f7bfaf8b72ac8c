//! The facts behind the reasons why an arbiter and a client cannot work together.

use super::claim::{Case, Claim, Speaker, good};
use super::truth::Host;
use libqdevice::base::TlsSupport::{self, Required, Supported, Unsupported};

/// Returns the claims of the reasons. A reason is that of the last attempt to connect, so it may be
/// as old as a silent connection.
pub(super) fn reasons() -> [Claim; 7] {
    [
        good("tls . off but the arbiter is running with -s req", |it| {
            has_settings(it, Unsupported, Required) || is_about_namesake(it)
        }),
        good(
            "tls . required but the arbiter is running with -s off",
            |it| has_settings(it, Required, Unsupported),
        ),
        good(
            "with tls before but the arbiter is now running with -s off",
            |it| has_settings(it, Supported, Unsupported) || is_about_namesake(it),
        ),
        good("a certificate but a node that does is connected", |it| {
            lacks_certificate(it, |host| host.has_verified_node)
        }),
        good("a certificate but nodes with the cluster name", |it| {
            lacks_certificate(it, |host| host.requires_tls)
        }),
        good("the arbiter does not recognise the node", |it| {
            it.machine().has_changed
        }),
        good("the client is not recognised as a node", |it| {
            it.truth.has_recent_namesake || it.machine().has_changed
        }),
    ]
}

/// Returns the claims of the advice that begins the fix for one of these reasons.
pub(super) fn advice() -> [Claim; 4] {
    [
        good("stop corosync-qdevice on all nodes of the copy", |it| {
            it.truth.has_recent_copy
        }),
        good("restart corosync-qnetd on {a} with -s on", |it| {
            it.truth.arbiters[it.arbiter].tls == Unsupported
        }),
        good("if that is this cluster", |it| {
            lacks_certificate(it, |_| true)
        }),
        good("if the address of", |it| it.machine().has_changed),
    ]
}

/// Whether the arbiter has a reason to refuse the node.
pub(super) fn is_refused(case: &Case<'_>) -> bool {
    case.truth.is_kept_out(case.node, case.arbiter) || waits_after_change(case)
}

pub(super) fn is_refused_by_any(case: &Case<'_>) -> bool {
    let mut arbiters = case.truth.all_arbiters();
    arbiters.any(|arbiter| is_refused(&Case { arbiter, ..*case }))
}

pub(super) fn refuses_client(case: &Case<'_>) -> bool {
    case.truth.has_recent_namesake || case.any(is_refused)
}

/// Whether an arbiter has run both with and without TLS.
pub(super) fn has_switched_tls(case: &Case<'_>) -> bool {
    let mut hosts = case.truth.arbiters.iter();
    hosts.any(|host| host.has_run_without_tls && host.has_run_with_tls)
}

fn waits_after_change(case: &Case<'_>) -> bool {
    case.machine().has_changed
        && case.truth.could_connect(case.node, case.arbiter)
        && !case.path().is_connected
}

/// Whether the speaker is part of a mismatch between these settings of a node and an arbiter.
fn has_settings(case: &Case<'_>, of_node: TlsSupport, of_arbiter: TlsSupport) -> bool {
    let truth = case.truth;
    let is_pair = |node: usize, arbiter: usize| {
        truth.nodes[node].tls == of_node
            && truth.arbiters[arbiter].tls == of_arbiter
            && truth.nodes[node].paths[arbiter].has_mismatch
    };
    match case.speaker {
        Speaker::Node(own) => truth.all_arbiters().any(|arbiter| is_pair(own, arbiter)),
        Speaker::Arbiter(own) => truth.all_nodes().any(|node| is_pair(node, own)),
    }
}

fn is_about_namesake(case: &Case<'_>) -> bool {
    matches!(case.speaker, Speaker::Arbiter(_)) && case.truth.has_recent_namesake
}

/// Whether the node lacks a certificate at an arbiter of which `why` is true.
fn lacks_certificate(case: &Case<'_>, why: fn(&Host) -> bool) -> bool {
    let mut paths = case.machine().paths.iter().zip(&case.truth.arbiters);
    paths.any(|(path, host)| path.lacks_certificate && why(host))
}
