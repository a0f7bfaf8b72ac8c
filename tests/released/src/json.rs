//! Fields of the JSON output that `docs/json-schema.json` does not describe: those of the events,
//! and the reports about certificates.

use crate::samples::TEXT;
use crate::{Names, events};
use anyhow::{Context, Result};
use corosync_net_certutil::{qdevice_net_certutil, qnetd_certutil};
use qdevice_admin::{ArbiterSite, Env, ServerCertificates};
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsString;

pub(crate) fn names() -> Result<Names> {
    let mut fields = Fields::default();
    for event in events::all() {
        let name = event["event"].as_str().unwrap_or_default();
        fields.add(&format!("event:{name}"), &event);
    }
    let mut names = fields.always_there();
    // Outputs of programs are only examples.
    certificates(&mut fields)?;
    names.extend(fields.names());
    Ok(names)
}

/// Adds the list of certificates, and the report of `--check`.
fn certificates(fields: &mut Fields) -> Result<()> {
    let dir = tempfile::tempdir()?;
    std::fs::create_dir_all(dir.path().join("qnetd"))?;
    let run = |program: fn(&mut Env<'_>, &[OsString]) -> u8, words: &str| {
        let (mut out, mut err) = (Vec::new(), Vec::new());
        let mut env = Env {
            program: "certutil".to_owned(),
            etc: dir.path().to_owned(),
            database: None,
            out: &mut out,
            err: &mut err,
            unwritten: None,
        };
        let words: Vec<OsString> = words.split(' ').map(OsString::from).collect();
        program(&mut env, &words);
        out
    };
    run(qnetd_certutil, "-i --key-type p256");
    let site = ArbiterSite::usual().with_database(dir.path().join("qnetd/nssdb"));
    let list = ServerCertificates::of(&site).list()?;
    fields.add_output("certutil-list", &serde_json::to_vec(&list)?)?;
    fields.add_output(
        "certutil-check",
        &run(qdevice_net_certutil, "--check --json"),
    )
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
    /// Adds the fields of a program's output.
    fn add_output(&mut self, report: &str, output: &[u8]) -> Result<()> {
        let mut value = serde_json::from_slice(output)
            .with_context(|| format!("{report}: {}", String::from_utf8_lossy(output)))?;
        hide_texts(&mut value);
        self.add(report, &value);
        Ok(())
    }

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

/// Replaces the texts that are not words.
fn hide_texts(value: &mut Value) {
    match value {
        Value::String(text) => TEXT.clone_into(text),
        Value::Array(items) => {
            for item in items {
                hide_texts(item);
            }
        }
        Value::Object(fields) => {
            let texts = fields
                .iter_mut()
                .filter(|(name, _)| !WORDS.contains(&name.as_str()));
            for (_, text) in texts {
                hide_texts(text);
            }
        }
        Value::Null | Value::Bool(_) | Value::Number(_) => {}
    }
}

/// Fields of a program's output that have words.
const WORDS: [&str; 4] = ["key_type", "role", "side", "state"];
