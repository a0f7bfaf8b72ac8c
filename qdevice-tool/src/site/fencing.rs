//! The fence devices of Pacemaker, from the configuration that all nodes share.
//!
//! The local fencer cannot be asked instead: it ignores a device that is banned from its node, as
//! most are from their target. Only the shapes that pcs and crmsh usually write are understood. A
//! device does not count if any other shape may disable it.

use super::pacemaker::{CIB, is_true};
use super::{Known, Unknown};
use qdevice_system::program::output_of;
use roxmltree::{Document, Node};
use std::path::Path;

/// The devices that can switch off a quorate node. A watchdog is not one.
#[derive(Debug, Clone, Default)]
pub(crate) struct Fencing {
    devices: Vec<Device>,
    topology: Vec<Level>,
    /// Whether it is unknown which nodes can use some further device.
    pub(crate) has_unknown_device: bool,
}

/// A level of the fencing topology. Pacemaker fences a node that has levels only with their
/// devices.
#[derive(Debug, Clone)]
struct Level {
    target: Target,
    devices: Vec<String>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
enum Target {
    Node(String),
    /// A pattern or an attribute, which may select any node.
    Selector(Vec<String>),
}

#[derive(Debug, Clone)]
struct Device {
    id: String,
    /// Names of the nodes that the device fences. Empty if its agent finds them itself.
    targets: Vec<String>,
    /// Names of the nodes that must not use the device.
    banned: Vec<String>,
    /// Names of the only nodes that may use it, as in an opt-in cluster.
    allowed: Option<Vec<String>>,
}

impl Fencing {
    /// Asks Pacemaker. A machine on which it has never run has no devices.
    pub(super) fn look() -> Known<Self> {
        if !Path::new(CIB).exists() {
            return Ok(Self::default());
        }
        match output_of("cibadmin", &["--query", "--scope", "configuration"]) {
            Ok(configuration) => Self::parse(&configuration),
            Err(_) => Err(Unknown(
                "Pacemaker is not responding on this node".to_owned(),
            )),
        }
    }

    pub(crate) fn parse(xml: &str) -> Known<Self> {
        let document = Document::parse(xml)
            .map_err(|error| Unknown(format!("Pacemaker returned invalid XML: {error}")))?;
        let root = document.root();
        let mut fencing = Self::default();
        if is_off(root, "stonith-enabled") || is_off(root, "fencing-enabled") {
            return Ok(fencing);
        }
        fencing.topology = elements(root, "fencing-level").map(level).collect();
        for resource in elements(root, "primitive").filter(|it| is_enabled_device(*it)) {
            match device(resource) {
                Some(device) => fencing.devices.push(device),
                None => fencing.has_unknown_device = true,
            }
        }
        Ok(fencing)
    }

    /// Whether one node can switch off another one.
    pub(crate) fn can_fence(&self, by: &str, target: &str) -> bool {
        let is_usable = |device: &&Device| {
            (device.targets.is_empty() || has_node(&device.targets, target))
                && !has_node(&device.banned, by)
                && device.allowed.as_ref().is_none_or(|it| has_node(it, by))
        };
        let usable: Vec<&Device> = self.devices.iter().filter(is_usable).collect();
        let has_device = |of: &Target| {
            let mut levels = self.topology.iter().filter(|level| level.target == *of);
            levels.any(|level| usable.iter().any(|it| level.devices.contains(&it.id)))
        };
        let own = Target::Node(target.to_lowercase());
        let mut targets = self.topology.iter().map(|level| &level.target);
        if targets.clone().any(|one| *one == own) {
            return has_device(&own);
        }
        !usable.is_empty() && targets.all(|one| matches!(one, Target::Node(_)) || has_device(one))
    }
}

fn level(level: Node<'_, '_>) -> Level {
    let selector = ["target-pattern", "target-attribute", "target-value"].into_iter();
    let selector = selector.filter_map(|name| level.attribute(name));
    let devices = level.attribute("devices").into_iter();
    Level {
        target: match level.attribute("target") {
            Some(node) => Target::Node(node.to_lowercase()),
            None => Target::Selector(selector.map(str::to_owned).collect()),
        },
        devices: devices
            .flat_map(|list| list.split(','))
            .map(str::to_owned)
            .collect(),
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

/// Returns the role of a resource. Without one of its own, it inherits that of its group or clone,
/// or the default.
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
    let (banned, allowed) = placement(resource)?;
    Some(Device {
        id: resource.attribute("id")?.to_owned(),
        targets,
        banned,
        allowed,
    })
}

/// Returns [`Device::banned`] and [`Device::allowed`]. `None` if a constraint that may disable the
/// device has an unusual shape.
fn placement(resource: Node<'_, '_>) -> Option<(Vec<String>, Option<Vec<String>>)> {
    let root = resource.document().root();
    let mut banned = Vec::new();
    let mut preferred = Vec::new();
    let mut exclusive = Vec::new();
    for location in elements(root, "rsc_location").filter(|it| may_concern(*it, resource)) {
        let node = || node_of(location).map(str::to_owned);
        let is_certain = !location.has_attribute("rsc-pattern") && !location.has_attribute("role");
        if location.attribute("resource-discovery") == Some("exclusive") {
            if !is_certain {
                return None;
            }
            exclusive.push(node()?);
        }
        if may_ban(location) {
            banned.push(node()?);
        } else if is_certain {
            preferred.extend(node());
        }
    }
    let allowed = if exclusive.is_empty() {
        is_off(root, "symmetric-cluster").then_some(preferred)
    } else {
        Some(exclusive)
    };
    // Patterns or rules may allow it somewhere.
    if allowed.as_ref().is_some_and(Vec::is_empty) {
        return None;
    }
    Some((banned, allowed))
}

/// Whether a constraint names a resource, its group or its clone, or has a pattern that may match
/// one of them.
fn may_concern(location: Node<'_, '_>, resource: Node<'_, '_>) -> bool {
    let members = elements(location, "resource_ref").filter_map(|it| it.attribute("id"));
    let named: Vec<&str> = members.chain(location.attribute("rsc")).collect();
    let pattern = location.attribute("rsc-pattern");
    let mut ids = resource.ancestors().filter_map(|it| it.attribute("id"));
    ids.any(|id| named.contains(&id) || pattern.is_some_and(|it| may_match(it, id)))
}

/// Whether a name has the text with which a regular expression begins. Pacemaker inverts one that
/// begins with `!`.
fn may_match(pattern: &str, name: &str) -> bool {
    if pattern.contains('|') {
        return true;
    }
    let rest = pattern.strip_prefix('^').unwrap_or(pattern);
    let is_plain = |one: char| one.is_ascii_alphanumeric() || matches!(one, '-' | '_');
    let (mut text, tail) = rest.split_at(rest.find(|one| !is_plain(one)).unwrap_or(rest.len()));
    // These operators can make the character before them optional, also after a `+`.
    if tail.starts_with(['?', '*', '{', '+']) {
        text = &text[..text.len().saturating_sub(1)];
    }
    if pattern.starts_with('^') {
        name.starts_with(text)
    } else {
        name.contains(text)
    }
}

/// Whether a constraint can give a negative score, which disables a device. A rule can take its
/// score from an attribute.
fn may_ban(location: Node<'_, '_>) -> bool {
    let rules = location.children().filter(|it| it.has_tag_name("rule"));
    let mut scores = rules.map(|rule| rule.attribute("score"));
    location.attribute("score").is_some_and(is_negative)
        || scores.any(|score| score.is_none_or(is_negative))
}

/// Pacemaker also accepts the names of colours, which stand for any number.
fn is_negative(score: &str) -> bool {
    score.starts_with('-') || ["red", "yellow", "green"].contains(&score)
}

/// Returns the one node that a constraint names, directly or by a rule. `None` for any other shape.
fn node_of<'a>(location: Node<'a, '_>) -> Option<&'a str> {
    let mut rules = location.children().filter(|it| it.has_tag_name("rule"));
    let Some(rule) = rules.next() else {
        return location.attribute("node");
    };
    let tests: Vec<_> = rule.children().filter(Node::is_element).collect();
    match (&tests[..], rules.next()) {
        ([test], None)
            if test.attribute("attribute") == Some("#uname")
                && test.attribute("operation") == Some("eq") =>
        {
            test.attribute("value")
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
            (level(any, "kdump") + &level(any, "bmc"), true),
            (
                level(any, "bmc") + &level(r#"target-pattern="2$""#, "watchdog"),
                false,
            ),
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
            (on("n1", exclusive), true),
            (opt_in.clone(), false),
            (on("n1", r#"score="10""#) + &opt_in, true),
            (on("n2", r#"score="10""#) + &opt_in, false),
        ] {
            assert_eq!(can_fence("fence_ipmilan", "", &others), counts, "{others}");
        }
    }

    #[test]
    fn pattern_is_ruled_out_only_by_its_first_text() {
        for pattern in [
            "^bm", "mc$", "^bmcx?", "^bmx*c", "^vm|bmc", "!^vm-", "^[a-c]", "*",
        ] {
            assert!(may_match(pattern, "bmc"), "{pattern}");
        }
        for pattern in ["^vm-", "^mc", "vm-.*", "^bmcx[0-9]"] {
            assert!(!may_match(pattern, "bmc"), "{pattern}");
        }
    }

    /// The file has the commands with which pcs has written it.
    #[test]
    fn usual_constraints_of_pcs_keep_the_devices() {
        let cib = include_str!("pcs.xml");
        let fencing = Fencing::parse(cib).unwrap();
        assert!(fencing.can_fence("n1", "n2") && fencing.can_fence("n2", "n1"));
        assert!(!fencing.can_fence("n1", "n1") && !fencing.has_unknown_device);
        let banned = Fencing::parse(&cib.replacen(r#""^db-""#, r#""^fence-""#, 1)).unwrap();
        assert!(banned.can_fence("n1", "n2") && !banned.can_fence("n2", "n1"));
    }

    #[test]
    fn unusual_shapes_are_unknown() {
        let device = r#"<primitive id="bmc" class="stonith" type="fence_ipmilan"/>"#;
        assert!(!parse(device).has_unknown_device);
        for shape in [
            &pair("symmetric-cluster", "false"),
            r#"<rsc_location rsc-pattern="b.*" node="n1" score="0" resource-discovery="exclusive"/>"#,
            r#"<rsc_location rsc="bmc"><rule score-attribute="ping"/></rsc_location>"#,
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
