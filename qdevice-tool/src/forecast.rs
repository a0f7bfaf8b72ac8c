//! Implements `forecast`: shows the effect of every single failure.

use crate::doctor::{self, Purpose};
use crate::site::Votequorum;
use libqdevice::base::{NodeId, NodeNames};
use libqdevice::report::HeuristicsRun;
use qdevice_cli::cli::Context;
use qdevice_cli::tool::{Exit, print, print_json};
use qdevice_cli::words;
use qdevice_health::checks;
use qdevice_health::forecast::{Forecast, Prediction, SingleFailure};
use qdevice_system::answer::{Failed, Source};
use qdevice_system::ipc::QdeviceJson;
use qdevice_system::problem::{FIX_LABEL, Problem, fix_sentence};
use qdevice_system::{Format, deadline};

/// Runs `forecast`.
pub(super) fn run(context: &Context, votequorum: Votequorum) -> Exit {
    deadline::within(deadline::DOCTOR, || show(context, votequorum))
}

fn show(context: &Context, votequorum: Votequorum) -> Exit {
    let socket = qdevice_system::daemon_options::qdevice_socket(&context.socket);
    let (situation, diagnosis) = doctor::diagnose_quickly(&socket, votequorum, Purpose::Forecast);
    let Some(mut forecast) = doctor::forecast(&situation) else {
        return context.tool.failed(&fault(Source::at(&socket), votequorum));
    };
    let names = situation.names();
    let risks = diagnosis.verdict.risks;
    // The diagnosis may know a better fix than the report of the daemon.
    if let Some(health) = &mut forecast.health {
        let mut findings = diagnosis.findings.iter();
        if let Some(same) = findings.find(|one| one.text == health.finding.text) {
            health.finding = same.clone();
        }
    }
    forecast.findings = diagnosis.findings;
    forecast.findings.retain(doctor::is_risk);
    forecast.sentences = [sentences(&names, &forecast), risks.clone()].concat();
    match context.format {
        Format::Text => print(&text(&names, &forecast, &risks)),
        Format::Json => print_json(&forecast),
    }
}

/// Returns the fault that prevents a forecast.
fn fault(daemon: Source<'_>, votequorum: Votequorum) -> Failed {
    let reply: Result<HeuristicsRun, Failed> = daemon.read(&QdeviceJson::Heuristics.line());
    reply.err().unwrap_or_else(|| {
        let reason = "corosync or corosync-qdevice did not respond in time";
        let late = Problem::by_hand(reason, "run this command again");
        Failed::Quorum(votequorum.view().err().unwrap_or_else(|| late.to_string()))
    })
}

/// Formats a forecast as text. `risks` are the sentences of the verdict about reboots and resets.
fn text(names: &NodeNames, forecast: &Forecast, risks: &[String]) -> String {
    let failures = forecast.predictions.iter();
    let labels: Vec<String> = failures
        .map(|prediction| label(names, forecast, &prediction.failure))
        .collect();
    let width = labels
        .iter()
        .map(|label| label.chars().count())
        .max()
        .unwrap_or_default();
    let rows: Vec<String> = labels
        .iter()
        .zip(&forecast.predictions)
        .map(|(label, prediction)| {
            format!("{label:width$}  {}\n", effect(names, forecast, prediction))
        })
        .collect();
    let rows = rows.concat();
    let findings = checks::text(&forecast.findings, FIX_LABEL);
    let lines =
        |lines: &[String]| -> String { lines.iter().flat_map(|line| [line, "\n"]).collect() };
    lines(now(names, forecast).as_slice())
        + &rows
        + &lines(risks)
        + &assumptions(forecast)
        + &findings
}

/// Says what this node cannot know.
fn assumptions(forecast: &Forecast) -> String {
    if !forecast.quorate {
        return String::new();
    }
    let mut text = "This forecast assumes that the other nodes have the same settings and a fast link to the arbiter, and that \
        no arbiter runs in a guest hosted on a cluster node.\n".to_owned();
    if !forecast.absent.is_empty() {
        text += "This forecast assumes that the missing nodes are down.\n";
    }
    text
}

/// Returns the same without a table.
fn sentences(names: &NodeNames, forecast: &Forecast) -> Vec<String> {
    let sentence = |one: &Prediction| {
        let label = label(names, forecast, &one.failure);
        format!("{label}: {}", effect(names, forecast, one))
    };
    let predictions = forecast.predictions.iter().map(sentence);
    now(names, forecast)
        .into_iter()
        .chain(predictions)
        .collect()
}

/// Describes what does not work already, and the failures that must not follow. `None` if
/// everything works.
fn now(names: &NodeNames, forecast: &Forecast) -> Option<String> {
    let health = &forecast.health.as_ref()?.finding;
    let remedy = health.remedy.as_ref()?;
    let fatal: Vec<String> = forecast
        .predictions
        .iter()
        .filter(|one| one.go_on.is_empty() && one.may_go_on.is_empty() && !one.stop.is_empty())
        .filter_map(|one| subject(names, forecast, &one.failure))
        .collect();
    let fatal = match &fatal[..] {
        [] => String::new(),
        [one] => format!(" If {one} fails, everything stops."),
        [some @ .., last] => {
            format!(" If {} or {last} fails, everything stops.", some.join(", "))
        }
    };
    let fix = fix_sentence(remedy);
    Some(format!("Now: {}.{fatal} {fix}", health.text))
}

/// Describes a failure, such as `If node 1 fails`.
fn label(names: &NodeNames, forecast: &Forecast, failure: &SingleFailure) -> String {
    match (subject(names, forecast, failure), failure) {
        (Some(subject), _) => format!("If {subject} fails"),
        (None, SingleFailure::Split { parts }) if parts.concat().len() > 2 => {
            let parts: Vec<String> = parts.iter().map(|part| words::nodes(names, part)).collect();
            format!("If {}", parts.join(" lose contact with "))
        }
        (None, _) => "If the nodes lose contact".to_owned(),
    }
}

/// Names the node or the arbiter that fails.
fn subject(names: &NodeNames, forecast: &Forecast, failure: &SingleFailure) -> Option<String> {
    match failure {
        SingleFailure::Node { node } => Some(names.phrase(*node)),
        SingleFailure::Server { host } => {
            let is_server = |one: &&Prediction| matches!(one.failure, SingleFailure::Server { .. });
            let servers = forecast.predictions.iter().filter(is_server).count();
            Some(if servers + forecast.unreachable.len() == 1 {
                "the arbiter".to_owned()
            } else {
                format!("arbiter {}", host.escape_debug())
            })
        }
        SingleFailure::Split { .. } => None,
    }
}

/// Describes the effect of a failure on the nodes, and on the guests of Proxmox VE.
fn effect(names: &NodeNames, forecast: &Forecast, prediction: &Prediction) -> String {
    let mut text = effect_on_quorum(names, prediction) + &doubt(names, prediction);
    if !forecast.has_proxmox_ha {
        return text;
    }
    let stopping = &prediction.stop;
    if prediction.depends_on_heuristics && !prediction.go_on.is_empty() && !stopping.is_empty() {
        text += "; the losing half may reset itself after 50 s";
    } else if !stopping.is_empty() {
        let reflexive = words::verb(stopping, "itself", "themselves");
        text = format!(
            "{text}; {} may reset {reflexive} after 50 s",
            words::nodes(names, stopping)
        );
    }
    let loses_node =
        !stopping.is_empty() || matches!(prediction.failure, SingleFailure::Node { .. });
    if loses_node && !prediction.go_on.is_empty() {
        text += "; lost HA guests restart after 2 to 3 minutes";
    }
    text
}

/// Describes the effect of a failure, such as `node 1 continues after about 2 s, node 2 stops`.
fn effect_on_quorum(names: &NodeNames, prediction: &Prediction) -> String {
    let seconds = |millis: u64| (millis + 500) / 1000;
    let after = |millis: Option<u64>| match millis.map(seconds) {
        None | Some(0) => String::new(),
        Some(seconds) => format!(" after about {seconds} s"),
    };
    let go_on = |nodes: &[NodeId]| words::verb(nodes, "continues", "continue");
    let stop = |nodes: &[NodeId]| words::verb(nodes, "stops", "stop");
    if prediction.serving_parts() > 1 {
        return SPLIT_BRAIN.to_owned();
    }
    match (&prediction.go_on[..], &prediction.stop[..]) {
        ([], []) => "no node is left".to_owned(),
        ([], all) => format!(
            "{} {}{}",
            together(names, all),
            stop(all),
            after(prediction.stop_ms)
        ),
        (all, []) if prediction.resume_ms == Some(0) => {
            let next = if prediction.next_stops_all {
                "; the next failure stops the cluster"
            } else {
                ""
            };
            format!("{} {}{next}", together(names, all), go_on(all))
        }
        (some, others) => {
            let time = match prediction.resume_range_ms.map(|range| range.map(seconds)) {
                Some([first, last]) if first < last => format!(" after {first} to {last} s"),
                Some(_) | None => after(prediction.resume_ms),
            };
            if prediction.depends_on_heuristics {
                let nodes = words::nodes(names, some);
                return format!(
                    "depends on the heuristics: the half with better results continues{time}; with equal results, {nodes}"
                );
            }
            let some = format!("{} {}{time}", words::nodes(names, some), go_on(some));
            if others.is_empty() {
                some
            } else {
                format!("{some}, {} {}", words::nodes(names, others), stop(others))
            }
        }
    }
}

/// Gives the other outcome of a failure, if it depends on where the vote of a member comes from.
fn doubt(names: &NodeNames, prediction: &Prediction) -> String {
    let nodes = &prediction.may_go_on;
    if nodes.is_empty() {
        return String::new();
    }
    let other = Prediction {
        go_on: [&prediction.go_on[..], nodes].concat(),
        ..prediction.clone()
    };
    let outcome = if other.serving_parts() > 1 {
        SPLIT_BRAIN
    } else {
        words::verb(nodes, "it continues", "they continue")
    };
    let who = words::nodes(names, nodes);
    format!("; but if the vote of {who} comes from another arbiter, {outcome}")
}

const SPLIT_BRAIN: &str = "both halves continue: split brain";

/// Names nodes that have the same fate.
fn together(names: &NodeNames, nodes: &[NodeId]) -> String {
    match nodes {
        [_] => words::nodes(names, nodes),
        [_, _] => "both".to_owned(),
        _ => "all nodes".to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use libqdevice::base::NodeName;
    use serde_json::{Value, json};

    fn shown(absent: &Value, predictions: &Value) -> String {
        shown_with(absent, predictions, |_| {})
    }

    fn shown_with(absent: &Value, predictions: &Value, change: impl Fn(&mut Forecast)) -> String {
        let health = (absent != &json!([])).then(|| {
            json!({"state": "node-missing", "severity": "warning", "code": "node-missing",
                "text": "node 3 is down or cut off",
                "remedy": "start node 3, or repair its network"})
        });
        let forecast = json!({"health": health, "schema": 1, "report": "qdevice-forecast", "version": "1", "at_ms": 1, "node": 1,
            "cluster": "K", "quorate": true, "has_vote": true, "absent": absent, "unreachable": [],
            "predictions": predictions, "sentences": [], "findings": []});
        // Node 3 has the name of node 4.
        let names = [(1, "db1"), (3, "db3"), (4, "db3")]
            .map(|(id, name)| (NodeId(id), NodeName::new(name.as_bytes())));
        let mut forecast = serde_json::from_value(forecast).unwrap();
        change(&mut forecast);
        text(&NodeNames::from_iter(names), &forecast, &[])
    }

    fn prediction(failure: &Value, go_on: &[u32], resume: u64, stop: &[u32], end: u64) -> Value {
        json!({"failure": failure, "go_on": go_on, "resume_ms": (!go_on.is_empty()).then_some(resume), "stop": stop,
            "stop_ms": (!stop.is_empty()).then_some(end), "next_stops_all": true})
    }

    #[test]
    fn says_who_goes_on_and_when() {
        let split = json!({"kind": "split", "parts": [[1], [2]]});
        let text = shown(
            &json!([]),
            &json!([
                prediction(&json!({"kind": "node", "node": 1}), &[2], 2500, &[], 0),
                prediction(&json!({"kind": "server", "host": "a"}), &[1, 2], 0, &[], 0),
                prediction(&split, &[1], 2200, &[2], 2200),
            ]),
        );
        assert_eq!(
            text,
            "If db1 fails               node 2 continues after about 3 s\n\
             If the arbiter fails       both continue; the next failure stops the cluster\n\
             If the nodes lose contact  db1 continues after about 2 s, node 2 stops\n\
             This forecast assumes that the other nodes have the same settings and a fast link to the arbiter, and that no \
             arbiter runs in a guest hosted on a cluster node.\n"
        );
    }

    #[test]
    fn proxmox_resets_node_and_restarts_guests() {
        let split = json!({"kind": "split", "parts": [[1], [2]]});
        let predictions = json!([
            prediction(&json!({"kind": "server", "host": "a"}), &[1, 2], 0, &[], 0),
            prediction(&split, &[1], 6600, &[2], 6600),
        ]);
        let text = shown_with(&json!([]), &predictions, |all| all.has_proxmox_ha = true);
        assert!(
            text.contains("the next failure stops the cluster\n"),
            "{text}"
        );
        let reset = "node 2 stops; node 2 may reset itself after 50 s; lost HA guests restart after 2 to 3 minutes\n";
        assert!(text.contains(reset), "{text}");
        assert!(text.ends_with("hosted on a cluster node.\n"), "{text}");
    }

    #[test]
    fn names_no_node_to_reset_if_heuristics_decide() {
        let split = json!({"kind": "split", "parts": [[1], [2]]});
        let mut split = prediction(&split, &[1], 6600, &[2], 6600);
        split["depends_on_heuristics"] = json!(true);
        let text = shown_with(&json!([]), &json!([split]), |all| all.has_proxmox_ha = true);
        assert!(text.contains("the losing half may reset itself"), "{text}");
        assert!(!text.contains("node 2"), "{text}");
    }

    #[test]
    fn says_what_this_node_cannot_know() {
        let mut node = prediction(&json!({"kind": "node", "node": 2}), &[1], 14_400, &[], 0);
        node["resume_range_ms"] = json!([10_400, 18_400]);
        let split = json!({"kind": "split", "parts": [[1], [2]]});
        let mut split = prediction(&split, &[1], 6600, &[2], 6600);
        split["depends_on_heuristics"] = json!(true);
        let text = shown(&json!([]), &json!([node, split]));
        assert!(
            text.contains("  db1 continues after 10 to 18 s\n"),
            "{text}"
        );
        let depends = "  depends on the heuristics: the half with better results continues after about 7 s; with equal results, db1\n";
        assert!(text.contains(depends), "{text}");
    }

    #[test]
    fn gives_both_outcomes_of_vote_that_may_be_kept() {
        let split = json!({"kind": "split", "parts": [[1], [2]]});
        let mut rows = [
            prediction(&json!({"kind": "node", "node": 1}), &[], 0, &[2], 2200),
            prediction(&split, &[1], 2200, &[2], 2200),
        ];
        for row in &mut rows {
            row["may_go_on"] = json!([2]);
        }
        let text = shown(&json!([3]), &json!(rows));
        let doubt = "but if the vote of node 2 comes from another arbiter";
        for row in [
            format!("node 2 stops after about 2 s; {doubt}, it continues\n"),
            format!("node 2 stops; {doubt}, both halves continue: split brain\n"),
        ] {
            assert!(text.contains(&row), "{text}");
        }
        assert!(!text.contains("everything stops"), "{text}");
    }

    #[test]
    fn begins_with_what_has_failed_already() {
        let text = shown(
            &json!([3]),
            &json!([
                prediction(&json!({"kind": "node", "node": 1}), &[], 0, &[2], 2200),
                prediction(&json!({"kind": "node", "node": 2}), &[], 0, &[1], 2200),
                prediction(
                    &json!({"kind": "server", "host": "a"}),
                    &[],
                    0,
                    &[1, 2],
                    10700
                ),
            ]),
        );
        let now = "Now: node 3 is down or cut off. If db1, node 2 or the arbiter fails, everything stops. Fix: start node 3, or repair its network\n";
        assert!(text.starts_with(now), "{text}");
        assert!(text.contains("both stop after about 11 s"), "{text}");
    }
}
