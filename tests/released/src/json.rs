//! Fields of the events, which `docs/json-schema.json` does not describe.

use crate::samples::TEXT;
use crate::{Names, events};
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};

pub(crate) fn names() -> Names {
    let mut fields = Fields::default();
    for event in events::all() {
        let name = event["event"].as_str().unwrap_or_default();
        fields.add(&format!("event:{name}"), &event);
    }
    let mut names = fields.always_there();
    names.extend(fields.names());
    names
}

/// Fields of JSON values, by path.
#[derive(Debug, Default)]
struct Fields(BTreeMap<String, Field>);

#[derive(Debug, Default)]
struct Field {
    count: usize,
    /// Type, or the word in quotes.
    kinds: BTreeSet<String>,
}

impl Fields {
    fn add(&mut self, path: &str, value: &Value) {
        let kind = match value {
            Value::Null => return,
            Value::Bool(_) => "boolean".to_owned(),
            Value::Number(_) => "number".to_owned(),
            Value::String(text) if text == TEXT => "string".to_owned(),
            Value::String(word) => format!("\"{word}\""),
            Value::Array(items) => {
                for item in items {
                    self.add(&format!("{path}[]"), item);
                }
                "array".to_owned()
            }
            Value::Object(fields) => {
                for (name, value) in fields {
                    self.add(&format!("{path}.{name}"), value);
                }
                "object".to_owned()
            }
        };
        let field = self.0.entry(path.to_owned()).or_default();
        field.count += 1;
        field.kinds.insert(kind);
    }

    /// Returns each field with its types and words.
    fn names(&self) -> Names {
        let kinds = |(path, field): (&String, &Field)| -> Vec<String> {
            let kinds = field.kinds.iter();
            kinds.map(|kind| format!("json {path} {kind}")).collect()
        };
        self.0.iter().flat_map(kinds).collect()
    }

    /// Returns the fields that every object has.
    fn always_there(&self) -> Names {
        let is_always_there = |path: &str, field: &Field| {
            let parent = path
                .rsplit_once('.')
                .and_then(|(parent, _)| self.0.get(parent));
            let is_element = path.ends_with(']');
            !is_element && parent.is_some_and(|parent| parent.count == field.count)
        };
        let fields = self
            .0
            .iter()
            .filter(|(path, field)| is_always_there(path, field));
        fields
            .map(|(path, _)| format!("json {path} is never missing or null"))
            .collect()
    }
}
