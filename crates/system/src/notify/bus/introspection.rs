//! Descriptions of objects, from the XML files of their interfaces.

use super::{BusService, Object};
use roxmltree::{Document, Node, ParsingOptions};
use std::collections::BTreeMap;

/// Describes an object. Of the objects below it, only the names are listed: with some thousand
/// clusters, the answer would be longer than the bus accepts.
pub(super) fn describe<S: BusService>(object: &Object, path: &str) -> String {
    let names = interfaces::<S>(object, path);
    let mut interfaces = String::new();
    for file in [S::DESCRIPTION, STANDARD] {
        for element in parse(file).root_element().children() {
            if element
                .attribute("name")
                .is_some_and(|name| names.contains(&name))
            {
                interfaces.extend(["  ", &file[element.range()], "\n"]);
            }
        }
    }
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

/// Returns the interface of each signal in an XML file.
pub(super) fn signals(file: &str) -> BTreeMap<&str, &str> {
    members(file, "signal")
}

/// Returns the interface that has a method. No two methods of a daemon have the same name.
pub(super) fn interface_of<S: BusService>(method: &str) -> Option<&'static str> {
    [S::DESCRIPTION, STANDARD]
        .into_iter()
        .find_map(|file| members(file, "method").remove(method))
}

/// Returns the interface of each member whose element has this `tag`.
fn members<'a>(file: &'a str, tag: &str) -> BTreeMap<&'a str, &'a str> {
    let name = |element: Node<'_, '_>| Some(&file[element.attribute_node("name")?.range_value()]);
    parse(file)
        .descendants()
        .filter(|element| element.has_tag_name(tag))
        .filter_map(|member| Some((name(member)?, name(member.parent()?)?)))
        .collect()
}

fn parse(file: &str) -> Document<'_> {
    let options = ParsingOptions {
        allow_dtd: true,
        ..ParsingOptions::default()
    };
    Document::parse_with_options(file, options).expect("the file is compiled in, and tested")
}

pub(super) const INTROSPECTABLE: &str = "org.freedesktop.DBus.Introspectable";
pub(super) const OBJECT_MANAGER: &str = "org.freedesktop.DBus.ObjectManager";
pub(super) const PEER: &str = "org.freedesktop.DBus.Peer";
pub(super) const PROPERTIES: &str = "org.freedesktop.DBus.Properties";

/// Interfaces that the D-Bus specification defines.
const STANDARD: &str = include_str!("standard.xml");

const HEAD: &str = "<!DOCTYPE node PUBLIC \"-//freedesktop//DTD D-BUS Object Introspection 1.0//EN\"\n \
     \"http://www.freedesktop.org/standards/dbus/1.0/introspect.dtd\">\n";
