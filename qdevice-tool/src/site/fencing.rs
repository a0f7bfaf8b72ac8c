//! The fence devices of Pacemaker, from the configuration that all nodes share.
//!
//! The local fencer cannot be asked instead: it ignores a device that is banned from its node, as most are from their target.
//! Only the shapes that pcs and crmsh usually write are understood. A device in any other shape does not count.

use super::pacemaker::{CIB, is_true};
use super::{Known, Unknown};
use roxmltree::{Document, Node};
use std::path::Path;
use tool_common::service::output_of;

/// The devices that can switch off a quorate node. A watchdog is not one.
#[derive(Debug, Clone, Default)]
pub(crate) struct Fencing {
    devices: Vec<Device>,
    topology: Vec<Level>,
    /// Whether it is unknown which nodes can use some further device.
    pub(crate) has_unknown_device: bool,
}

/// A level of the fencing topology. Pacemaker fences a node that has levels only with their devices.
#[derive(Debug, Clone)]
struct Level {
    target: String,
    devices: Vec<String>,
}

#[derive(Debug, Clone)]
struct Device {
    id: String,
    /// Names of the nodes that the device fences. Empty if its agent finds them itself.
    targets: Vec<String>,
    /// Names of the nodes that must not use the device.
    banned: Vec<String>,
}

impl Fencing {
    /// Asks Pacemaker. A machine on which it has never run has no devices.
    pub(super) fn look() -> Known<Self> {
        if !Path::new(CIB).exists() {
            return Ok(Self::default());
        }
        match output_of("cibadmin", &["--query", "--scope", "configuration"]) {
            Ok(configuration) => Self::parse(&configuration),
            Err(_) => Err(Unknown("Pacemaker does not answer on this node".to_owned())),
        }
    }

    pub(crate) fn parse(xml: &str) -> Known<Self> {
        let document = Document::parse(xml)
            .map_err(|error| Unknown(format!("The XML of Pacemaker is invalid: {error}")))?;
        let root = document.root();
        let mut fencing = Self::default();
        if is_off(root, "stonith-enabled") || is_off(root, "fencing-enabled") {
            return Ok(fencing);
        }
        let mut is_usual = !is_off(root, "symmetric-cluster");
        for level in elements(root, "fencing-level") {
            match (level.attribute("target"), level.attribute("devices")) {
                (Some(target), Some(devices)) => fencing.topology.push(Level {
                    target: target.to_owned(),
                    devices: devices.split(',').map(str::to_owned).collect(),
                }),
                (None, _) | (_, None) => is_usual = false,
            }
        }
        for resource in elements(root, "primitive").filter(|it| is_enabled_device(*it)) {
            match device(resource) {
                Some(device) if is_usual => fencing.devices.push(device),
                Some(_) | None => fencing.has_unknown_device = true,
            }
        }
        Ok(fencing)
    }

    /// Whether one node can switch off another one.
    pub(crate) fn can_fence(&self, by: &str, target: &str) -> bool {
        let mut levels = self.topology.clone();
        levels.retain(|level| level.target.eq_ignore_ascii_case(target));
        self.devices.iter().any(|device| {
            (device.targets.is_empty() || has_node(&device.targets, target))
                && !has_node(&device.banned, by)
                && (levels.is_empty() || levels.iter().any(|it| it.devices.contains(&device.id)))
        })
    }
}

fn has_node(list: &[String], node: &str) -> bool {
    list.iter().any(|one| one.eq_ignore_ascii_case(node))
}

/// Whether an option whose default is true has another value in any set.
fn is_off(root: Node<'_, '_>, option: &str) -> bool {
    values(root, option).any(|value| !is_true(&value.to_lowercase()))
}

fn is_enabled_device(resource: Node<'_, '_>) -> bool {
    let agent = resource.attribute("type");
    resource.attribute("class") == Some("stonith")
        && agent.is_some_and(|agent| !NO_FENCE_DEVICES.contains(&agent))
        && !role(resource).is_some_and(|role| role.eq_ignore_ascii_case("stopped"))
}

/// Returns the role of a resource. Without one of its own, it inherits that of its group or clone, or the default.
fn role<'a>(resource: Node<'a, '_>) -> Option<&'a str> {
    let defaults = elements(resource.document().root(), "rsc_defaults");
    let owners = resource.ancestors().chain(defaults);
    owners
        .flat_map(|owner| owner.children())
        .filter(|set| set.has_tag_name("meta_attributes"))
        .find_map(|set| values(set, "target-role").next())
}

/// Returns `None` if the targets or the constraints of a device have an unusual shape.
fn device(resource: Node<'_, '_>) -> Option<Device> {
    let mut targets = Vec::new();
    // Such as "n1,n2", and in a map "n1:1;n2:2,3". The last two belong to the agents of Linux-HA.
    for name in ["pcmk_host_list", "pcmk_host_map", "hostname", "hostlist"] {
        let entries = values(resource, name).flat_map(|list| list.split([' ', ',', ';']));
        let nodes = entries.filter_map(|entry| entry.split([':', '=']).next());
        targets.extend(nodes.filter(|node| !node.is_empty()).map(str::to_owned));
    }
    if targets.is_empty() && values(resource, "pcmk_host_check").any(|it| it == "static-list") {
        return None;
    }
    let mut banned = Vec::new();
    for location in elements(resource.document().root(), "rsc_location") {
        if may_concern(location, resource) {
            let (node, score) = node_and_score(location)?;
            // Any negative score disables a device.
            if score.starts_with('-') {
                banned.push(node.to_owned());
            }
        }
    }
    Some(Device {
        id: resource.attribute("id")?.to_owned(),
        targets,
        banned,
    })
}

/// Whether a constraint has a pattern, or names a resource, its group or its clone.
fn may_concern(location: Node<'_, '_>, resource: Node<'_, '_>) -> bool {
    let members = elements(location, "resource_ref").filter_map(|it| it.attribute("id"));
    let mut named = members.chain(location.attribute("rsc"));
    location.has_attribute("rsc-pattern")
        || named.any(|id| {
            resource
                .ancestors()
                .any(|it| it.attribute("id") == Some(id))
        })
}

/// Reads a constraint that gives one resource a score on one node, directly or by a rule. `None` for any other shape.
fn node_and_score<'a>(location: Node<'a, '_>) -> Option<(&'a str, &'a str)> {
    if !location.has_attribute("rsc")
        || location.attribute("resource-discovery") == Some("exclusive")
    {
        return None;
    }
    let parts: Vec<_> = location.descendants().filter(Node::is_element).collect();
    match parts[..] {
        [_] => location.attribute("node").zip(location.attribute("score")),
        [_, rule, test]
            if test.attribute("attribute") == Some("#uname")
                && test.attribute("operation") == Some("eq") =>
        {
            test.attribute("value").zip(rule.attribute("score"))
        }
        _ => None,
    }
}

/// Returns all values with this name below an element.
fn values<'a>(parent: Node<'a, '_>, name: &str) -> impl Iterator<Item = &'a str> {
    elements(parent, "nvpair")
        .filter(move |pair| pair.attribute("name") == Some(name))
        .map(|pair| pair.attribute("value").unwrap_or_default())
}

fn elements<'a, 'xml>(
    parent: Node<'a, 'xml>,
    name: &'static str,
) -> impl Iterator<Item = Node<'a, 'xml>> {
    parent.descendants().filter(move |it| it.has_tag_name(name))
}

/// Agents of class `stonith` that do not stop a node which is quorate and cut off.
const NO_FENCE_DEVICES: [&str; 8] = [
    "fence_watchdog",
    "fence_kdump",
    "fence_heuristics_ping",
    "fence_dummy",
    "external/kdumpcheck",
    "external/ssh",
    "null",
    "suicide",
];

#[cfg(test)]
mod tests {
    use super::*;

    fn pair(name: &str, value: &str) -> String {
        format!(
            r#"<meta_attributes><nvpair id="p" name="{name}" value="{value}"/></meta_attributes>"#
        )
    }

    fn parse(elements: &str) -> Fencing {
        Fencing::parse(&format!("<configuration>{elements}</configuration>")).unwrap()
    }

    /// Whether n1 can fence n2 with a device that has these contents, beside other elements.
    fn can_fence(agent: &str, contents: &str, others: &str) -> bool {
        let xml = format!(
            r#"<primitive id="address" class="ocf" provider="heartbeat" type="IPaddr2"/>
            <primitive id="bmc" class="stonith" type="{agent}">{contents}</primitive>{others}"#
        );
        parse(&xml).can_fence("n1", "n2")
    }

    #[test]
    fn watchdog_is_not_a_fence_device() {
        assert!(can_fence("fence_sbd", "", ""));
        assert!(!can_fence("fence_watchdog", "", ""));
    }

    #[test]
    fn devices_count_only_while_fencing_is_on() {
        for (value, counts) in [("false", false), ("Off", false), ("TRUE", true)] {
            let option = pair("stonith-enabled", value);
            assert_eq!(can_fence("fence_ipmilan", "", &option), counts, "{value}");
        }
    }

    #[test]
    fn device_must_be_enabled_and_list_its_target() {
        for (name, value, counts) in [
            ("pcmk_host_list", "n1, n2", true),
            ("pcmk_host_list", "n1 n22", false),
            ("pcmk_host_map", "n1:1;N2:2,3", true),
            ("hostname", "n1", false),
            ("pcmk_host_check", "static-list", false),
            ("target-role", "Stopped", false),
        ] {
            let found = can_fence("fence_ipmilan", &pair(name, value), "");
            assert_eq!(found, counts, "{name}={value}");
        }
    }

    #[test]
    fn device_inherits_its_role() {
        let stopped = pair("target-role", "Stopped");
        let defaults = format!("<rsc_defaults>{stopped}</rsc_defaults>");
        assert!(!can_fence("fence_ipmilan", "", &defaults));
        assert!(can_fence(
            "fence_ipmilan",
            &pair("target-role", "Started"),
            &defaults
        ));

        let device = r#"<primitive id="bmc" class="stonith" type="fence_ipmilan"></primitive>"#;
        let other = format!(r#"<primitive id="other" class="ocf">{stopped}</primitive>"#);
        for (rest, counts) in [(&stopped, false), (&other, true)] {
            let group = format!(r#"<group id="all">{device}{rest}</group>"#);
            assert_eq!(parse(&group).can_fence("n1", "n2"), counts, "{rest}");
        }
    }

    #[test]
    fn topology_must_use_the_device() {
        let level = |target: &str, devices: &str| {
            format!(r#"<fencing-level id="l" {target} index="1" devices="{devices}"/>"#)
        };
        let (n1, n2, any) = (
            r#"target="n1""#,
            r#"target="n2""#,
            r#"target-pattern="n.*""#,
        );
        for (levels, counts) in [
            (level(n2, "watchdog"), false),
            (level(n1, "watchdog"), true),
            (level(n2, "kdump") + &level(n2, "ping,bmc"), true),
            (level(any, "watchdog"), false),
            (level(any, "bmc") + &level(n2, "watchdog"), false),
        ] {
            assert_eq!(can_fence("fence_ipmilan", "", &levels), counts, "{levels}");
        }
    }

    #[test]
    fn device_may_be_banned_only_from_its_target() {
        for (node, counts) in [("n2", true), ("n1", false)] {
            let ban =
                format!(r#"<rsc_location id="b" rsc="bmc" node="{node}" score="-INFINITY"/>"#);
            assert_eq!(can_fence("fence_ipmilan", "", &ban), counts, "{node}");
        }
    }

    #[test]
    fn scores_and_opt_in_can_disable_a_device() {
        let on = |node: &str, rest: &str| {
            format!(r#"<rsc_location id="l" rsc="bmc" node="{node}" {rest}/>"#)
        };
        let opt_in = pair("symmetric-cluster", "false");
        let exclusive = r#"score="0" resource-discovery="exclusive""#;
        for (others, counts) in [
            (on("n1", r#"score="-1""#), false),
            (on("n2", r#"score="-1""#), true),
            (on("n2", r#"score="INFINITY""#), true),
            (on("n2", exclusive), false),
            (opt_in.clone(), false),
            (on("n2", r#"score="10""#) + &opt_in, false),
        ] {
            assert_eq!(can_fence("fence_ipmilan", "", &others), counts, "{others}");
        }
    }

    #[test]
    fn unusual_shapes_are_unknown() {
        let device = r#"<primitive id="bmc" class="stonith" type="fence_ipmilan"/>"#;
        assert!(!parse(device).has_unknown_device);
        for shape in [
            &pair("symmetric-cluster", "false"),
            r#"<fencing-level target-pattern="n.*" devices="bmc"/>"#,
            r#"<rsc_location rsc="bmc" node="n1" score="0" resource-discovery="exclusive"/>"#,
            r#"<rsc_location rsc-pattern="b.*" node="n2" score="-INFINITY"/>"#,
        ] {
            let fencing = parse(&format!("{device}{shape}"));
            assert!(
                fencing.has_unknown_device && !fencing.can_fence("n1", "n2"),
                "{shape}"
            );
        }
    }

    #[test]
    fn every_kind_of_ban_counts() {
        let rule = |expression: &str| {
            format!(
                r#"rsc="bmc"><rule id="r" score="-INFINITY"><expression id="e" {expression}/></rule>"#
            )
        };
        let set = |id: &str| {
            format!(
                r#"node="n1" score="-INFINITY"><resource_set id="s"><resource_ref id="{id}"/></resource_set>"#
            )
        };
        let pattern = |node: &str| format!(r#"rsc-pattern="b.*" node="{node}" score="-INFINITY">"#);
        for (location, counts) in [
            (
                rule(r##"attribute="#uname" operation="eq" value="n2""##),
                true,
            ),
            (
                rule(r##"attribute="#uname" operation="eq" value="n1""##),
                false,
            ),
            (rule(r##"attribute="#uname" operation="defined""##), false),
            (set("address"), true),
            (set("bmc"), false),
            (pattern("n1"), false),
        ] {
            let ban = format!(r#"<rsc_location id="b" {location}</rsc_location>"#);
            assert_eq!(can_fence("fence_ipmilan", "", &ban), counts, "{ban}");
        }
        let group = r#"<group id="all"><primitive id="bmc" class="stonith" type="fence_ipmilan"></primitive></group>
            <rsc_location id="b" rsc="all" node="n1" score="-INFINITY"/>"#;
        assert!(!parse(group).can_fence("n1", "n2"));
    }
}
