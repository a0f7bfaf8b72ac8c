//! The fence devices of Pacemaker, from the configuration that all nodes share.
//!
//! The local fencer cannot be asked instead: it ignores a device that is banned from its node, as most are from their target.

use super::pacemaker::CIB;
use super::{Known, Unknown};
use std::collections::BTreeMap;
use std::path::Path;
use tool_common::service::output_of;

/// The devices that can switch off a quorate node. A watchdog is not one.
#[derive(Debug, Clone, Default)]
pub(crate) struct Fencing {
    devices: Vec<Device>,
    topology: Vec<Level>,
}

/// A level of the fencing topology. Pacemaker fences a node that has levels only with their devices.
#[derive(Debug, Clone)]
struct Level {
    /// `None` if a pattern or an attribute selects the nodes.
    target: Option<String>,
    devices: Vec<String>,
}

#[derive(Debug, Clone)]
struct Device {
    id: String,
    /// Names of the nodes that the device fences. Empty if its agent finds them itself.
    targets: Vec<String>,
    bans: Vec<Ban>,
}

/// Nodes that must not use a device.
#[derive(Debug, Clone)]
enum Ban {
    Node(String),
    /// Only these nodes may use the device, as in an opt-in cluster.
    AllBut(Vec<String>),
    /// A rule selects the nodes, so it may be any of them.
    Any,
}

impl Fencing {
    /// Asks Pacemaker. A machine on which it has never run has no devices.
    pub(super) fn look() -> Known<Self> {
        if !Path::new(CIB).exists() {
            return Ok(Self::default());
        }
        match output_of("cibadmin", &["--query", "--scope", "configuration"]) {
            Ok(configuration) => Ok(Self::parse(&configuration)),
            Err(_) => Err(Unknown("Pacemaker does not answer on this node".to_owned())),
        }
    }

    pub(crate) fn parse(configuration: &str) -> Self {
        if is_off(configuration, &["stonith-enabled", "fencing-enabled"]) {
            return Self::default();
        }
        let resources = elements(configuration, "primitive");
        let devices =
            resources.filter_map(|(resource, body)| device(configuration, &resource, body));
        let levels = elements(configuration, "fencing-level").map(|(level, _)| {
            let devices = level
                .get("devices")
                .into_iter()
                .flat_map(|it| it.split(','));
            Level {
                target: level.get("target").map(ToString::to_string),
                devices: devices.map(str::to_owned).collect(),
            }
        });
        Self {
            devices: devices.collect(),
            topology: levels.collect(),
        }
    }

    /// Whether one node can switch off another one.
    pub(crate) fn can_fence(&self, by: &str, target: &str) -> bool {
        let names =
            |list: &[String], node: &str| list.iter().any(|one| one.eq_ignore_ascii_case(node));
        let is_banned = |ban: &Ban| match ban {
            Ban::Node(node) => node.eq_ignore_ascii_case(by),
            Ban::AllBut(nodes) => !names(nodes, by),
            Ban::Any => true,
        };
        let levels = self.levels_of(target);
        self.devices.iter().any(|device| {
            (device.targets.is_empty() || names(&device.targets, target))
                && !device.bans.iter().any(is_banned)
                && (levels.is_empty() || levels.iter().any(|it| it.devices.contains(&device.id)))
        })
    }

    /// Returns the levels that name a node. Without such levels, returns those that may select it in another way.
    fn levels_of(&self, node: &str) -> Vec<&Level> {
        let (named, selecting): (Vec<_>, Vec<_>) = self
            .topology
            .iter()
            .filter(|level| {
                level
                    .target
                    .as_ref()
                    .is_none_or(|it| it.eq_ignore_ascii_case(node))
            })
            .partition(|level| level.target.is_some());
        if named.is_empty() { selecting } else { named }
    }
}

/// Whether one of these options has another value than true, which is their default.
fn is_off(configuration: &str, options: &[&str]) -> bool {
    elements(configuration, "nvpair").any(|(pair, _)| {
        let value = pair.get("value").map(|value| value.to_lowercase());
        pair.get("name").is_some_and(|name| options.contains(name))
            && !matches!(value.as_deref(), Some("true" | "yes" | "y" | "on" | "1"))
    })
}

/// Returns `None` unless a resource is a fence device that is enabled.
fn device(configuration: &str, resource: &Attributes<'_>, body: &str) -> Option<Device> {
    if *resource.get("class")? != "stonith" || NO_FENCE_DEVICES.contains(resource.get("type")?) {
        return None;
    }
    if is_stopped(configuration, resource.get("id")?, body) {
        return None;
    }
    let mut targets = Vec::new();
    for (pair, _) in elements(body, "nvpair") {
        // Such as "n1,n2", and in a map "n1:1;n2:2,3". The last two belong to the agents of Linux-HA.
        if let ("pcmk_host_list" | "pcmk_host_map" | "hostname" | "hostlist", Some(list)) =
            (*pair.get("name")?, pair.get("value"))
        {
            let entries = list
                .split([' ', ',', ';'])
                .filter(|entry| !entry.is_empty());
            let nodes = entries.filter_map(|entry| entry.split([':', '=']).next());
            targets.extend(nodes.map(str::to_owned));
        }
    }
    let needs_list = elements(body, "nvpair").any(|(pair, _)| {
        pair.get("name") == Some(&"pcmk_host_check") && pair.get("value") == Some(&"static-list")
    });
    if needs_list && targets.is_empty() {
        return None;
    }
    let id = resource.get("id")?;
    Some(Device {
        id: (*id).to_owned(),
        targets,
        bans: bans(configuration, id),
    })
}

/// Returns the bans that may apply to a resource. A pattern of resources may match it.
fn bans(configuration: &str, id: &str) -> Vec<Ban> {
    let mut ids = vec![id];
    ids.extend(parents(configuration, id).filter_map(|(parent, _)| parent.get("id").copied()));
    let is_ours = |id: Option<&&str>| id.is_some_and(|id| ids.contains(id));
    // Any negative score disables a device. Without a score, an attribute of the node has it.
    let forbids =
        |element: &Attributes<'_>| element.get("score").is_none_or(|it| it.starts_with('-'));
    let (mut bans, mut allowed, mut exclusive) = (Vec::new(), Vec::new(), None);
    for (location, body) in elements(configuration, "rsc_location") {
        let applies = is_ours(location.get("rsc"))
            || location.contains_key("rsc-pattern")
            || elements(body, "resource_ref").any(|(one, _)| is_ours(one.get("id")));
        if !applies {
            continue;
        }
        let node = location.get("node").map(|node| (*node).to_owned());
        if location.get("resource-discovery") == Some(&"exclusive") {
            exclusive.get_or_insert_with(Vec::new).extend(node.clone());
        }
        if forbids(&location) {
            bans.extend(node.map(Ban::Node));
        } else if !location.contains_key("rsc-pattern") {
            allowed.extend(node);
        }
        if elements(body, "rule").any(|(rule, _)| forbids(&rule)) {
            bans.push(ban_of_rules(body));
        }
    }
    bans.extend(exclusive.map(Ban::AllBut));
    if is_off(configuration, &["symmetric-cluster"]) {
        bans.push(Ban::AllBut(allowed));
    }
    bans
}

/// Understands only a rule that names one node.
fn ban_of_rules(rules: &str) -> Ban {
    let expressions: Vec<_> = elements(rules, "expression").map(|(one, _)| one).collect();
    let [only] = &expressions[..] else {
        return Ban::Any;
    };
    match ["attribute", "operation", "value"].map(|name| only.get(name).copied()) {
        [Some("#uname"), Some("eq"), Some(node)] => Ban::Node(node.to_owned()),
        _ => Ban::Any,
    }
}

/// Whether a resource has the role `Stopped`. Without a role of its own, it inherits that of its group or clone, or the default.
fn is_stopped(configuration: &str, id: &str, body: &str) -> bool {
    let of_parents = parents(configuration, id)
        .flat_map(|(_, members)| members.split("</primitive>"))
        .filter_map(|part| part.split("<primitive ").next());
    let defaults = configuration.split("<rsc_defaults>").skip(1);
    let defaults = defaults.filter_map(|rest| rest.split("</rsc_defaults>").next());
    let role = std::iter::once(body)
        .chain(of_parents)
        .chain(defaults)
        .flat_map(|text| elements(text, "nvpair"))
        .find(|(pair, _)| pair.get("name") == Some(&"target-role"));
    role.and_then(|(pair, _)| pair.get("value").copied())
        .is_some_and(|role| role.eq_ignore_ascii_case("stopped"))
}

/// Returns the groups and clones that contain a resource, as [`elements`] does.
fn parents<'a>(
    configuration: &'a str,
    id: &str,
) -> impl Iterator<Item = (Attributes<'a>, &'a str)> {
    let member = format!(" id=\"{id}\"");
    elements(configuration, "group")
        .chain(elements(configuration, "clone"))
        .filter(move |(_, members)| members.contains(&member))
}

type Attributes<'a> = BTreeMap<&'a str, &'a str>;

/// Returns the attributes and the contents of each element with this name, which must not be nested.
///
/// Pacemaker writes `NAME="VALUE"`, and escapes quotes and brackets.
fn elements<'a>(xml: &'a str, name: &str) -> impl Iterator<Item = (Attributes<'a>, &'a str)> {
    let end = format!("</{name}>");
    let starts: Vec<&str> = xml.split(&format!("<{name} ")).skip(1).collect();
    starts.into_iter().filter_map(move |text| {
        let (tag, rest) = text.split_once('>')?;
        let mut parts = tag.split('"');
        let mut attributes = BTreeMap::new();
        while let (Some(key), Some(value)) = (parts.next(), parts.next()) {
            attributes.insert(key.trim().trim_end_matches('='), value);
        }
        Some((
            attributes,
            rest.split_once(&end).map_or("", |(body, _)| body),
        ))
    })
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
        format!(r#"<nvpair id="p" name="{name}" value="{value}"/>"#)
    }

    /// Whether n1 can fence n2 with a device that has these contents, beside other elements.
    fn can_fence(agent: &str, contents: &str, others: &str) -> bool {
        let xml = format!(
            r#"<primitive id="address" class="ocf" provider="heartbeat" type="IPaddr2"/>
            <primitive id="bmc" class="stonith" type="{agent}">{contents}</primitive>{others}"#
        );
        Fencing::parse(&xml).can_fence("n1", "n2")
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
            assert_eq!(
                Fencing::parse(&group).can_fence("n1", "n2"),
                counts,
                "{rest}"
            );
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
            (level(any, "bmc"), true),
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
            (on("n1", exclusive), true),
            (on("n2", exclusive), false),
            (opt_in.clone(), false),
            (on("n2", r#"score="10""#) + &opt_in, false),
            (on("n1", r#"score="10""#) + &opt_in, true),
        ] {
            assert_eq!(can_fence("fence_ipmilan", "", &others), counts, "{others}");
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
            (pattern("n2"), true),
            (pattern("n1"), false),
        ] {
            let ban = format!(r#"<rsc_location id="b" {location}</rsc_location>"#);
            assert_eq!(can_fence("fence_ipmilan", "", &ban), counts, "{ban}");
        }
        let group = r#"<group id="all"><primitive id="bmc" class="stonith" type="fence_ipmilan"></primitive></group>
            <rsc_location id="b" rsc="all" node="n1" score="-INFINITY"/>"#;
        assert!(!Fencing::parse(group).can_fence("n1", "n2"));
    }
}
