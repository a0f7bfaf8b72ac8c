//! Lists decisions with their inputs and the votes that were sent.

use libqdevice::base::NodeNames;
use libqdevice::report::{Decision, History, Input, Told};
use qdevice_cli::words;

/// Lists the decisions about a cluster.
pub(super) fn of_cluster(names: &NodeNames, history: &History) -> String {
    if history.decisions.is_empty() {
        return format!(
            "No decisions have been made for cluster \"{}\" yet.\n",
            history.cluster
        );
    }
    let decisions = history.decisions.iter();
    decisions.map(|one| decision(names, one)).collect()
}

fn decision(names: &NodeNames, decision: &Decision) -> String {
    let mut lines = vec![format!(
        "{} #{}: {}; {}",
        words::local(decision.at_ms),
        decision.sequence,
        words::trigger(names, decision.trigger, decision.node),
        words::finding(names, &decision.finding)
    )];
    lines.extend(decision.inputs.iter().map(|one| input(names, one)));
    lines.extend(decision.told.iter().map(|one| sent(names, one)));
    lines.join("\n") + "\n"
}

fn input(names: &NodeNames, input: &Input) -> String {
    let membership = if input.membership.is_empty() {
        "no membership yet".to_owned()
    } else {
        format!("nodes {}", names.list(&*input.membership))
    };
    format!(
        "    {} reports {membership} in ring {}, {}",
        names.phrase(input.node),
        input.ring,
        words::heuristics(input.heuristics)
    )
}

fn sent(names: &NodeNames, sent: &Told) -> String {
    format!(
        "    sent to {} for ring {}: {}",
        names.phrase(sent.node),
        sent.ring,
        words::vote(sent.vote)
    )
}
