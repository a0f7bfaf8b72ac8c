//! Descriptions of objects, from the XML files of their interfaces.

use super::{BusService, Object};
use std::collections::BTreeMap;

/// Describes an object. Of the objects below it, only the names are listed: with some thousand
/// clusters, the answer would be longer than the bus accepts.
pub(super) fn describe<S: BusService>(object: &Object, path: &str) -> String {
    let names = interfaces::<S>(object, path);
    let element = |name: &&str| {
        let files = [S::DESCRIPTION, STANDARD];
        files.iter().find_map(|file| element(file, name))
    };
    let interfaces: String = names.iter().filter_map(element).collect();
    let child = |name: &String| format!("  <node name=\"{name}\"/>\n");
    let children: String = object.children.iter().map(child).collect();
    format!("{HEAD}<node>\n{interfaces}{children}</node>\n")
}

/// Returns the names of all interfaces of an object, with the standard ones.
pub(super) fn interfaces<S: BusService>(object: &Object, path: &str) -> Vec<&'static str> {
    let mut names: Vec<&str> = object.interfaces.iter().map(|one| one.name).collect();
    names.extend([INTROSPECTABLE, PEER, PROPERTIES]);
    if path == S::ROOT {
        names.push(OBJECT_MANAGER);
    }
    names
}

/// Returns the element of an interface.
fn element<'a>(file: &'a str, name: &str) -> Option<&'a str> {
    let start = file.find(&format!("  <interface name=\"{name}\">"))?;
    let (element, _) = file[start..].split_once(END)?;
    file.get(start..start + element.len() + END.len())
}

/// Returns the interface of each signal in an XML file.
pub(super) fn signals(file: &str) -> BTreeMap<&str, &str> {
    members(file, "<signal")
}

/// Returns the interface that has a method. No two methods of a daemon have the same name.
pub(super) fn interface_of<S: BusService>(method: &str) -> Option<&'static str> {
    [S::DESCRIPTION, STANDARD]
        .into_iter()
        .find_map(|file| members(file, "<method").remove(method))
}

/// Returns the interface of each member whose element starts with `tag`.
fn members<'a>(file: &'a str, tag: &str) -> BTreeMap<&'a str, &'a str> {
    let mut interface = "";
    let mut members = BTreeMap::new();
    for line in file.lines() {
        let name = line.split('"').nth(1).unwrap_or_default();
        match line.split_whitespace().next() {
            Some("<interface") => interface = name,
            Some(start) if start == tag => {
                members.insert(name, interface);
            }
            _ => {}
        }
    }
    members
}

pub(super) const INTROSPECTABLE: &str = "org.freedesktop.DBus.Introspectable";
pub(super) const OBJECT_MANAGER: &str = "org.freedesktop.DBus.ObjectManager";
pub(super) const PEER: &str = "org.freedesktop.DBus.Peer";
pub(super) const PROPERTIES: &str = "org.freedesktop.DBus.Properties";

/// Interfaces that the D-Bus specification defines.
const STANDARD: &str = include_str!("standard.xml");

const END: &str = "  </interface>\n";

const HEAD: &str = "<!DOCTYPE node PUBLIC \"-//freedesktop//DTD D-BUS Object Introspection 1.0//EN\"\n \
     \"http://www.freedesktop.org/standards/dbus/1.0/introspect.dtd\">\n";
