//! Compares the subject of a mail with what its host sees at that moment. The test world does this
//! for every mail.

use super::sight::{ARBITER, N1, N2, RING, Sight};

/// Whether a subject is true. `sights` are the views of the nodes that the host knows: its own, or
/// the reports at the arbiter.
pub(super) fn is_true(subject: &str, host: usize, sights: [Option<Sight>; 2]) -> bool {
    let Some((_, headline)) = subject.split_once("cluster K: ") else {
        return true;
    };
    let (claim, level) = headline.rsplit_once(" (").unwrap();
    let known = || sights.iter().flatten();
    let is_missing = |node: usize| match host {
        ARBITER => sights[node].is_none(),
        _ => known().all(|sight| !sight.links[node]),
    };
    let is_split = known().any(|sight| !sight.links[RING]);
    let has_quorum = known().any(|sight| sight.is_quorate());
    let claim = match claim.strip_prefix("quorum is back, but ") {
        Some(_) if !has_quorum => return false,
        Some(rest) => rest,
        None => claim,
    };
    let is_healthy = !is_missing(N1) && !is_missing(N2) && !is_split;
    if claim.contains("all clear") || level == "ok)" {
        return headline == "all clear (ok)" && is_healthy;
    }
    // An unstable problem is open although it comes and goes.
    if claim.contains(" keep") || claim == "no longer monitored" {
        return true;
    }
    // The nodes do not see a copy of their cluster.
    if claim.contains("second cluster") {
        return host == ARBITER;
    }
    let says = |phrases: &[&str]| phrases.iter().any(|phrase| claim.contains(phrase));
    let node = usize::from(claim.starts_with("n2"));
    let is_claim_true = if says(&["lost all nodes", "quorum device cleanly"]) {
        known().next().is_none()
    } else if says(&["rejecting"]) {
        is_missing(N1) || is_missing(N2)
    } else if says(&["no node with quorum"]) {
        !has_quorum
    } else if says(&["no quorum", "no vote", "separated from"]) {
        sights[node].is_some_and(|sight| !sight.has_vote)
    } else if says(&["has no connection"]) {
        is_missing(node)
    } else if says(&["not connected to", "had no connection"])
        || claim.ends_with("corosync-qdevice")
    {
        // A node without its arbiter cannot tell whether the other one has reconnected.
        !is_split && (is_missing(node) || host != ARBITER && is_missing(host))
    } else {
        assert!(
            says(&["responding", "down", "unreachable", "left"]),
            "{claim}"
        );
        is_split
    };
    is_claim_true && (level != "inquorate)" || !has_quorum)
}

#[test]
fn false_subjects_are_found() {
    let sight = |links| {
        let has_vote = true;
        [Some(Sight { links, has_vote }), None]
    };
    for (subject, links, expected) in [
        ("all clear (ok)", [true; 3], true),
        ("all clear (ok)", [true, true, false], false),
        ("all clear, but earlier: n2 is down (ok)", [true; 3], false),
        ("n2 is down or cut off (degraded)", [true; 3], false),
        (
            "n2 is down or cut off (degraded)",
            [true, false, false],
            true,
        ),
        (
            "n2 is down or cut off (inquorate)",
            [true, false, false],
            false,
        ),
    ] {
        let subject = format!("cluster K: {subject}");
        assert_eq!(is_true(&subject, N1, sight(links)), expected, "{subject}");
    }
}

#[test]
fn return_of_quorum_needs_quorum() {
    for has_vote in [true, false] {
        let links = [true, false, false];
        let sights = [Some(Sight { links, has_vote }), None];
        let subject = "cluster K: quorum is back, but n2 is down (degraded)";
        assert_eq!(is_true(subject, N1, sights), has_vote);
    }
}
