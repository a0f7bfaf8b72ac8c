//! Reports with every field and word that docs/json-schema.json describes.

use anyhow::{Context, Result};
use bed::bus::top;
use serde_json::{Map, Value, json};

/// Text of fields that may contain any text.
pub(crate) const TEXT: &str = "text";

/// The published schema.
pub(crate) struct Schema(Value);

impl Schema {
    pub(crate) fn read() -> Result<Self> {
        let text = std::fs::read_to_string(top("docs/json-schema.json"))?;
        Ok(Self(serde_json::from_str(&text)?))
    }

    /// Returns reports that together have every alternative of each field. The first has every
    /// field.
    pub(crate) fn samples(&self, report: &str) -> Result<Vec<Value>> {
        let rule = self.0["$defs"]
            .get(report)
            .with_context(|| format!("{report} is not in the schema"))?;
        Ok((0..self.count(rule))
            .map(|turn| self.sample(rule, turn))
            .collect())
    }

    /// Returns how many samples show every alternative below a rule.
    fn count(&self, rule: &Value) -> usize {
        let most = |rules: &mut dyn Iterator<Item = &Value>| {
            rules.map(|rule| self.count(rule)).max().unwrap_or(1)
        };
        let rule = self.resolved(rule);
        let choices = choices(rule);
        if !choices.is_empty() {
            return choices.len() * most(&mut choices.into_iter());
        }
        if let Some(words) = rule["enum"].as_array() {
            return words.len();
        }
        let fields = rule["properties"]
            .as_object()
            .into_iter()
            .flatten()
            .map(|(name, field)| self.count(field) * if is_required(rule, name) { 1 } else { 2 })
            .max()
            .unwrap_or(1);
        let types = rule["type"].as_array().map_or(1, Vec::len);
        types * fields.max(most(&mut rule.get("items").into_iter()))
    }

    /// Creates a value. `turn` selects the alternatives.
    fn sample(&self, rule: &Value, turn: usize) -> Value {
        let rule = self.resolved(rule);
        let choices = choices(rule);
        if !choices.is_empty() {
            return self.sample(choices[turn % choices.len()], turn / choices.len());
        }
        if let Some(only) = rule.get("const") {
            return only.clone();
        }
        if let Some(words) = rule["enum"].as_array() {
            return words[turn % words.len()].clone();
        }
        let mut types: Vec<&str> = match rule["type"].as_array() {
            Some(types) => types.iter().filter_map(Value::as_str).collect(),
            None => rule["type"].as_str().into_iter().collect(),
        };
        types.sort_by_key(|name| *name == "null");
        let (kind, turn) = match types.len() {
            0 => ("object", turn),
            count => (types[turn % count], turn / count),
        };
        match kind {
            "null" => Value::Null,
            "boolean" => json!(turn % 2 == 0),
            "integer" | "number" => json!(rule["minimum"].as_u64().unwrap_or(1).max(1)),
            "string" => json!(TEXT),
            "array" => json!([self.sample(&rule["items"], turn)]),
            _ => self.object(rule, turn),
        }
    }

    fn object(&self, rule: &Value, turn: usize) -> Value {
        let mut object = Map::new();
        for (name, field) in rule["properties"].as_object().into_iter().flatten() {
            if is_required(rule, name) {
                object.insert(name.clone(), self.sample(field, turn));
            } else if turn.is_multiple_of(2) {
                object.insert(name.clone(), self.sample(field, turn / 2));
            }
        }
        if let Some(others) = rule
            .get("additionalProperties")
            .filter(|rule| rule.is_object())
        {
            object.insert(TEXT.to_owned(), self.sample(others, turn));
        }
        Value::Object(object)
    }

    fn resolved<'a>(&'a self, rule: &'a Value) -> &'a Value {
        match rule["$ref"]
            .as_str()
            .and_then(|name| name.rsplit('/').next())
        {
            Some(name) => self.resolved(&self.0["$defs"][name]),
            None => rule,
        }
    }
}

/// Returns the alternatives of a rule, `null` last.
fn choices(rule: &Value) -> Vec<&Value> {
    let mut choices: Vec<&Value> = rule["oneOf"]
        .as_array()
        .or(rule["anyOf"].as_array())
        .into_iter()
        .flatten()
        .collect();
    // Next to a list of words, any string stands for the words of later releases.
    if choices.iter().any(|choice| choice.get("enum").is_some()) {
        choices.retain(|choice| **choice != json!({"type": "string"}));
    }
    choices.sort_by_key(|choice| choice["type"] == "null");
    choices
}

fn is_required(rule: &Value, name: &str) -> bool {
    let mut required = rule["required"].as_array().into_iter().flatten();
    required.any(|required| required == name)
}
