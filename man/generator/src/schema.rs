//! The JSON schema of the tools' output, from the types of the reports.

use libqdevice::base::{
    DisconnectReason, Heuristics, Quorate, RejectReason, ServerLoss, Vote, VoteReason,
};
use libqdevice::report::{
    ClusterList, DeviceReport, ForcedEnd, ForcedState, Heading, HealthLevel, HealthState,
    HeuristicsRun, History, Moment, QuorumView, SCHEMA, ServerReport, WhatIf,
};
use qdevice_cli::accounts::Accounts;
use qdevice_health::events::{self, Event, Source};
use qdevice_health::forecast::Forecast;
use schemars::generate::SchemaSettings;
use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde_json::{Value, json};

const DESCRIPTION: &str = "Schema version 1, generated from the types of the reports. A program \
    that follows the schema of the latest release keeps working, unless CHANGELOG.md gives an \
    upgrade step. Later releases may add fields, and may add values wherever arbitrary strings are \
    also allowed, so ignore anything that you do not recognise. Times are milliseconds since 1970. \
    The descriptions call the arbiter the server.";

/// The fields that every line of `watch --json` has. The others depend on the event.
#[derive(JsonSchema)]
#[schemars(extend("additionalProperties" = true))]
#[expect(dead_code, reason = "it only describes the output")]
struct Line {
    #[schemars(extend("const" = events::SCHEMA))]
    schema: u32,
    source: Source,
    /// Increases by one with every event of the daemon. `null` in `watching` and `events-missed`.
    sequence: Option<u64>,
    at_ms: Moment,
    /// Name of the event. `watching` marks the start of the stream, and `events-missed` means that
    /// `count` events were dropped because the reader was too slow.
    event: String,
}

/// The fields that every event of `history --json` has. Most events are those of `watch`.
#[derive(JsonSchema)]
#[schemars(extend("additionalProperties" = true))]
#[expect(dead_code, reason = "it only describes the output")]
struct StoredEvent {
    at_ms: Moment,
    /// Name of the event. `events-missed` marks a gap in the history.
    event: String,
    /// An English sentence whose wording may change.
    sentence: String,
}

/// The reports to which `history --json` adds its events.
const WITH_EVENTS: [&str; 3] = ["qnetd-history", "qdevice-status", "history"];

pub(crate) fn text() -> String {
    let generator = &mut SchemaSettings::draft2020_12()
        .for_serialize()
        .into_generator();
    let reports = [
        of_daemons(generator),
        qdevice_admin::schemas(generator),
        qdevice_cli::schemas(generator),
        corosync_qnetd_tool::schemas(generator),
        corosync_qdevice_tool::schemas(generator),
    ];
    let event = event(generator);
    let mut events = generator.subschema_for::<Vec<StoredEvent>>().to_value();
    events["description"] = json!("The events, oldest first. Only `history --json` has them.");
    let accounts = Accounts::json_schema(generator).to_value();
    let mut definitions = generator.take_definitions(true);
    let mut all = Vec::new();
    for (name, report) in reports.concat() {
        let mut report = report.to_value();
        report["properties"]["report"] = json!({"const": name});
        report["properties"]["schema"] = json!({"const": SCHEMA});
        if WITH_EVENTS.contains(&name) {
            report["properties"]["events"] = events.clone();
            for (field, rule) in accounts["properties"].as_object().into_iter().flatten() {
                report["properties"][field] = rule.clone();
            }
        }
        definitions.insert(name.to_owned(), report);
        all.push(name);
    }
    definitions.insert("event".to_owned(), event);
    all.push("event");
    let references: Vec<Value> = all
        .iter()
        .map(|name| json!({"$ref": format!("#/$defs/{name}")}))
        .collect();
    let schema = json!({
        "$schema": "https://json-schema.org/draft/2020-12/schema",
        "title": "Output of corosync-qnetd-tool and corosync-qdevice-tool with --json",
        "description": DESCRIPTION,
        "oneOf": references,
        "$defs": definitions,
    });
    // The descriptions are doc comments, in which `None` stands for `null`.
    format!("{schema:#}\n").replace("`None`", "`null`")
}

/// Returns the schema of a line of `watch --json`. The rules for an event apply by its name, so
/// that the events of later releases are valid too.
fn event(generator: &mut SchemaGenerator) -> Value {
    let mut fields = Event::json_schema(generator).to_value();
    let kinds = fields["oneOf"].take();
    let mut line = Line::json_schema(generator).to_value();
    for (name, rule) in fields["properties"].as_object().into_iter().flatten() {
        line["properties"][name] = rule.clone();
    }
    let mut rules = Vec::new();
    for kind in kinds.as_array().into_iter().flatten() {
        let name = &kind["properties"]["event"]["const"];
        let mut then = kind.clone();
        for (field, words) in words(name.as_str().unwrap_or_default(), generator) {
            then["properties"][field] = json!({"anyOf": [words, {"type": "string"}]});
        }
        rules.push(json!({"if": {"properties": {"event": {"const": name}}}, "then": then}));
    }
    line["allOf"] = rules.into();
    line
}

/// Returns the fields that all events share as text, with the words that they have in this event.
fn words(event: &str, generator: &mut SchemaGenerator) -> Vec<(&'static str, Schema)> {
    type Words = fn(&mut SchemaGenerator) -> Schema;
    fn of<T: JsonSchema>() -> Words {
        SchemaGenerator::subschema_for::<T>
    }
    let votes: Words = |generator| {
        let votes = generator.subschema_for::<Vote>();
        json_schema!({"anyOf": [votes, {"const": events::NO_VOTE}]})
    };
    let (change, reason) = match event {
        "vote-changed" => (Some(votes), Some(of::<VoteReason>())),
        "partition-chosen" => (None, Some(of::<VoteReason>())),
        "node-disconnected" => (None, Some(of::<DisconnectReason>())),
        "client-rejected" => (None, Some(of::<RejectReason>())),
        "server-disconnected" | "server-unavailable" => (None, Some(of::<ServerLoss>())),
        "heuristics-changed" => (Some(of::<Heuristics>()), None),
        "quorum-changed" => (Some(of::<Quorate>()), None),
        "quorum-reported" => return vec![("quorum", generator.subschema_for::<Quorate>())],
        "force-changed" => (Some(of::<ForcedState>()), Some(of::<ForcedEnd>())),
        "health-changed" | "health-reported" => {
            (Some(of::<HealthLevel>()), Some(of::<HealthState>()))
        }
        _ => (None, None),
    };
    let fields = [("old", change), ("new", change), ("reason", reason)].into_iter();
    fields
        .filter_map(|(name, words)| Some((name, words?(generator))))
        .collect()
}

fn of_daemons(generator: &mut SchemaGenerator) -> Vec<(&'static str, Schema)> {
    vec![
        ("qnetd-status", ServerReport::json_schema(generator)),
        ("qnetd-list", ClusterList::json_schema(generator)),
        ("qnetd-history", History::json_schema(generator)),
        ("history", Heading::json_schema(generator)),
        ("qnetd-what-if", WhatIf::json_schema(generator)),
        ("qdevice-status", DeviceReport::json_schema(generator)),
        ("qdevice-heuristics", HeuristicsRun::json_schema(generator)),
        ("qdevice-quorum", QuorumView::json_schema(generator)),
        ("qdevice-forecast", Forecast::json_schema(generator)),
    ]
}
