//! Validates JSON with docs/json-schema.json.

use serde_json::{Value, json};

/// A JSON schema.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Schema {
    is_strict: bool,
}

impl Schema {
    /// Returns the schema in docs/, as readers of the reports use it. It allows fields and words of
    /// later releases.
    #[must_use]
    pub fn published() -> Self {
        Self { is_strict: false }
    }

    /// Returns the same schema for reports of today's programs: it must name all their fields and
    /// words.
    #[must_use]
    pub fn strict() -> Self {
        Self { is_strict: true }
    }

    /// Returns the rules as JSON.
    #[must_use]
    pub fn document(self) -> Value {
        let text = include_str!("../../../docs/json-schema.json");
        let mut document = serde_json::from_str(text).unwrap_or_default();
        if self.is_strict {
            tighten(&mut document);
        }
        document
    }

    /// Validates a report or an event.
    ///
    /// # Errors
    ///
    /// The paths of the invalid values, and the reasons.
    pub fn check(self, report: &Value) -> Result<(), String> {
        // Events, the lines of watch, have no field `report`.
        let name = report["report"].as_str().unwrap_or("event");
        validate(self, name, report)
    }
}

#[cfg(feature = "validator")]
fn validate(schema: Schema, name: &str, report: &Value) -> Result<(), String> {
    use std::collections::btree_map::{BTreeMap, Entry};
    use std::sync::{Mutex, PoisonError};

    // Compiling a rule takes much longer than checking a report.
    static COMPILED: Mutex<BTreeMap<(Schema, String), Rule>> = Mutex::new(BTreeMap::new());
    let mut compiled = COMPILED.lock().unwrap_or_else(PoisonError::into_inner);
    let (rules, index) = match compiled.entry((schema, name.to_owned())) {
        Entry::Occupied(entry) => entry.into_mut(),
        Entry::Vacant(entry) => entry.insert(compile(schema, name)?),
    };
    let valid = rules.validate(report, *index);
    valid.map_err(|error| error.to_string())
}

#[cfg(feature = "validator")]
type Rule = (boon::Schemas, boon::SchemaIndex);

#[cfg(feature = "validator")]
fn compile(schema: Schema, name: &str) -> Result<Rule, String> {
    const FILE: &str = "file:///json-schema.json";
    let (mut compiler, mut rules) = (boon::Compiler::new(), boon::Schemas::new());
    let broken = |error| format!("{error:#}");
    compiler
        .add_resource(FILE, schema.document())
        .map_err(broken)?;
    let index = compiler.compile(&format!("{FILE}#/$defs/{name}"), &mut rules);
    Ok((rules, index.map_err(broken)?))
}

#[cfg(not(feature = "validator"))]
fn validate(_: Schema, _: &str, _: &Value) -> Result<(), String> {
    Err("bed is built without its feature validator".to_owned())
}

/// Makes a rule and all below it reject what they do not name.
fn tighten(rule: &mut Value) {
    if rule.get("properties").is_some() && rule.get("additionalProperties").is_none() {
        rule["additionalProperties"] = json!(false);
    }
    for (keyword, below) in rule.as_object_mut().into_iter().flatten() {
        match (keyword.as_str(), below) {
            ("$defs" | "properties", Value::Object(rules)) => {
                for rule in rules.values_mut() {
                    tighten(rule);
                }
            }
            ("items" | "additionalProperties", below) => tighten(below),
            ("oneOf", Value::Array(rules)) => {
                for rule in rules {
                    tighten(rule);
                }
            }
            ("anyOf", Value::Array(rules)) => {
                // Next to a list of words, any string stands for the words of later releases.
                rules.retain(|rule| *rule != json!({"type": "string"}));
                for rule in rules {
                    tighten(rule);
                }
            }
            _ => {}
        }
    }
}

#[cfg(test)]
#[cfg(feature = "validator")]
mod tests {
    use super::*;

    #[test]
    fn names_path_of_invalid_value() {
        let report = |run: Value| {
            json!({"schema": 1, "report": "qdevice-heuristics", "version": "x", "at_ms": 1,
                   "run": run, "ended_at_ms": null, "result": "pass", "commands": []})
        };
        let schema = Schema::strict();
        assert_eq!(schema.check(&report(json!(3))), Ok(()));
        assert_eq!(schema.check(&report(Value::Null)), Ok(()));
        assert!(
            schema
                .check(&report(json!("3")))
                .unwrap_err()
                .contains("at '/run'")
        );
        assert!(
            schema
                .check(&report(json!(-1)))
                .unwrap_err()
                .contains("at '/run'")
        );
        let mut wrong = report(json!(3));
        wrong["result"] = json!("good");
        assert!(schema.check(&wrong).unwrap_err().contains("at '/result'"));
        wrong["result"] = json!("pass");
        wrong["more"] = json!(1);
        assert!(schema.check(&wrong).unwrap_err().contains("'more'"));
        assert!(schema.check(&json!({"report": "weather"})).is_err());
    }

    #[test]
    fn published_schema_allows_additions() {
        let event = |reason: &str| {
            json!({"schema": 1, "source": "qnetd", "sequence": 1, "at_ms": 1, "event": "vote-changed",
                   "reason": reason, "ring": {"node": 1, "seq": 4}, "winners": []})
        };
        let ring = json!({"node": 1, "seq": 4, "later": true});
        let heuristics = json!({"schema": 1, "report": "qdevice-heuristics", "version": "x", "at_ms": 1,
            "run": 1, "ended_at_ms": null, "result": "pass", "commands": [], "later": ring});
        assert_eq!(Schema::published().check(&heuristics), Ok(()));
        assert!(Schema::strict().check(&heuristics).is_err());
        // Later versions have more reasons.
        assert_eq!(Schema::strict().check(&event("later")), Ok(()));
        let mut other = event("later");
        other["winners"] = json!("all");
        assert!(Schema::published().check(&other).is_err());
        other["event"] = json!("later");
        assert_eq!(Schema::published().check(&other), Ok(()));
        let published = include_str!("../../../docs/json-schema.json");
        assert!(!published.contains("\"additionalProperties\": false"));
    }
}
