//! Compares objects with their descriptions, which the daemons take from the files in `dist/dbus/`.

use crate::bus::{busctl, shown};
use serde_json::Value;
use std::collections::BTreeMap;

/// Checks that the object has the described properties, with their types.
pub(crate) fn check_properties(name: &str, path: &str) {
    let error = busctl(&["introspect", name, path]).stderr;
    assert_eq!(String::from_utf8_lossy(&error), "", "{name} {path}");
    let mut interfaces: BTreeMap<String, BTreeMap<String, String>> = BTreeMap::new();
    let mut interface = String::new();
    for line in introspect(name, path).lines() {
        let words: Vec<&str> = line.split('"').collect();
        if line.trim_start().starts_with("<interface") {
            words[1].clone_into(&mut interface);
        }
        if line.trim_start().starts_with("<property") {
            let properties = interfaces.entry(interface.clone()).or_default();
            properties.insert(words[1].to_owned(), words[3].to_owned());
        }
    }
    assert!(!interfaces.is_empty(), "{name} {path}");
    for (interface, described) in interfaces {
        let get_all = ["org.freedesktop.DBus.Properties", "GetAll", "s", &interface];
        let json = shown(&[&["--json=short", "call", name, path], &get_all[..]].concat());
        let answer: Value = serde_json::from_str(&json).unwrap();
        let properties = answer["data"][0].as_object().unwrap().iter();
        let types = properties.map(|(name, value)| {
            let word = value["type"].as_str().unwrap();
            (name.clone(), word.to_owned())
        });
        assert_eq!(types.collect::<BTreeMap<_, _>>(), described, "{path}");
    }
}

/// Checks that this object only names the objects below it. Otherwise the answer could be too long
/// for the bus.
pub(crate) fn check_children(name: &str, path: &str, child: &str) {
    let text = introspect(name, path);
    assert!(
        text.contains(&format!("  <node name=\"{child}\"/>\n")),
        "{text}"
    );
    assert_eq!(text.matches("<node").count(), 2, "{text}");
}

fn introspect(name: &str, path: &str) -> String {
    let introspectable = "org.freedesktop.DBus.Introspectable";
    let json = shown(&[
        "--json=short",
        "call",
        name,
        path,
        introspectable,
        "Introspect",
    ]);
    let answer: Value = serde_json::from_str(&json).unwrap();
    answer["data"][0].as_str().unwrap().to_owned()
}
