//! The settings with which Pacemaker can defeat the vote: its quorum policy, fencing, and standby.
//! Resources are not read.

use super::{Known, Unknown};
use libqdevice::base::NodeId;
use qdevice_cli::service::Service;
use qdevice_system::program;
use roxmltree::{Document, Node};
use std::collections::BTreeSet;
use std::path::Path;
use std::process::Output;

/// This file exists once Pacemaker has run on a machine.
pub(super) const CIB: &str = "/var/lib/pacemaker/cib/cib.xml";

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Pacemaker {
    /// It is not installed, has never run on this node, or is masked.
    Unused,
    Stopped,
    Running(PacemakerSettings),
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct PacemakerSettings {
    pub(crate) policy: QuorumPolicy,
    pub(crate) has_fencing: bool,
    /// Whether Pacemaker assumes that a lost node has reset itself after a timeout.
    pub(crate) has_watchdog_timeout: bool,
    pub(crate) standby: BTreeSet<NodeId>,
}

/// Effect of `no-quorum-policy` on a partition without quorum.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum QuorumPolicy {
    /// It stops or demotes its resources.
    Stop,
    /// It fences itself.
    Fence,
    /// It keeps the resources that it runs.
    Freeze,
    /// It acts as if it had quorum.
    Ignore,
}

impl Pacemaker {
    pub(crate) fn look() -> Known<Self> {
        if !Path::new("/usr/sbin/pacemakerd").exists() || !Path::new(CIB).exists() {
            return Ok(Self::Unused);
        }
        let output = program::run("cibadmin", &["--query", "--xpath", SECTIONS], &[])
            .map_err(|error| Unknown(error.to_string()))?;
        let unit = Service("pacemaker");
        if output.status.success() {
            PacemakerSettings::parse(&String::from_utf8_lossy(&output.stdout)).map(Self::Running)
        } else if unit.is_masked() {
            Ok(Self::Unused)
        } else if !is_unreachable(&output) && unit.is_started()? {
            Err(Unknown(format!("cibadmin failed with {}", output.status)))
        } else {
            Ok(Self::Stopped)
        }
    }
}

/// Whether `cibadmin` has found no Pacemaker, as while its unit starts or fails again and again.
/// Another user may only lack the right.
fn is_unreachable(output: &Output) -> bool {
    // `CRM_EX_DISCONNECT` of Pacemaker.
    output.status.code() == Some(102) && rustix::process::geteuid().is_root()
}

/// The transient attributes have a standby that ends with the next reboot.
const SECTIONS: &str = "//crm_config|//nodes|//transient_attributes";

impl PacemakerSettings {
    fn parse(xml: &str) -> Known<Self> {
        let document = Document::parse(xml)
            .map_err(|error| Unknown(format!("its XML is invalid: {error}")))?;
        let policy = match property(&document, "no-quorum-policy").as_deref() {
            Some("ignore") => QuorumPolicy::Ignore,
            Some("freeze") => QuorumPolicy::Freeze,
            Some("suicide") => QuorumPolicy::Fence,
            Some("fence") if knows_policy_fence(&document) => QuorumPolicy::Fence,
            // Pacemaker replaces an unknown value with its default.
            Some(_) | None => QuorumPolicy::Stop,
        };
        let fencing = property(&document, "fencing-enabled")
            .or_else(|| property(&document, "stonith-enabled"));
        let watchdog_timeout = property(&document, "fencing-watchdog-timeout")
            .or_else(|| property(&document, "stonith-watchdog-timeout"));
        // Pacemaker takes the ids of the cluster nodes from corosync.
        let standby = document
            .descendants()
            .filter(|one| one.has_tag_name("node") || one.has_tag_name("transient_attributes"))
            .filter(|node| {
                node.children()
                    .find_map(|set| value(set, "standby"))
                    .is_some_and(|word| is_true(&word))
            })
            .filter_map(|node| node.attribute("id")?.parse().ok().map(NodeId))
            .collect();
        Ok(Self {
            policy,
            has_fencing: fencing.is_none_or(|word| is_true(&word)),
            // The value may have a unit, and a negative one is derived from the timeout of sbd.
            has_watchdog_timeout: watchdog_timeout
                .is_some_and(|value| value.contains(|digit| ('1'..='9').contains(&digit))),
            standby,
        })
    }
}

/// Whether Pacemaker accepts `fence` as the new name of `suicide`, which it does since 2.1.9.
fn knows_policy_fence(document: &Document<'_>) -> bool {
    property(document, "dc-version").is_none_or(|version| {
        let numbers = version.split(|c: char| !c.is_ascii_digit());
        let numbers = numbers.map_while(|number| number.parse::<u32>().ok());
        numbers.ge([2, 1, 9])
    })
}

/// Returns a property of the cluster. The set that the cluster tools write has precedence.
fn property(document: &Document<'_>, name: &str) -> Option<String> {
    let mut sets: Vec<_> = document
        .descendants()
        .filter(|one| one.has_tag_name("cluster_property_set"))
        .collect();
    sets.sort_by_key(|set| set.attribute("id") != Some("cib-bootstrap-options"));
    sets.into_iter().find_map(|set| value(set, name))
}

/// Returns a value of a set in lower case. A set with a rule may not apply, so it does not count.
fn value(set: Node<'_, '_>, name: &str) -> Option<String> {
    if set.children().any(|child| child.has_tag_name("rule")) {
        return None;
    }
    let pair = set
        .children()
        .find(|pair| pair.attribute("name") == Some(name))?;
    pair.attribute("value").map(str::to_lowercase)
}

pub(super) fn is_true(word: &str) -> bool {
    ["true", "yes", "y", "on", "1"].contains(&word)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reads_policy_fencing_and_standby() {
        let xml = r#"<xpath-query><crm_config>
            <cluster_property_set id="other"><nvpair name="no-quorum-policy" value="ignore"/></cluster_property_set>
            <cluster_property_set id="cib-bootstrap-options">
              <nvpair name="no-quorum-policy" value="Freeze"/><nvpair name="stonith-enabled" value="no"/>
            </cluster_property_set></crm_config><nodes>
            <node id="1"><instance_attributes><nvpair name="standby" value="on"/></instance_attributes></node>
            <node id="2"><instance_attributes><nvpair name="standby" value="off"/></instance_attributes></node>
            <node id="3"><instance_attributes><rule/><nvpair name="standby" value="on"/></instance_attributes></node></nodes>
            <transient_attributes id="4"><instance_attributes><nvpair name="standby" value="true"/></instance_attributes>
            </transient_attributes></xpath-query>"#;
        let expected = PacemakerSettings {
            policy: QuorumPolicy::Freeze,
            has_fencing: false,
            has_watchdog_timeout: false,
            standby: [NodeId(1), NodeId(4)].into(),
        };
        assert_eq!(PacemakerSettings::parse(xml), Ok(expected));
        assert!(
            PacemakerSettings::parse("<crm_config/>")
                .unwrap()
                .has_fencing
        );
        assert!(PacemakerSettings::parse("<crm_config>").is_err());
    }

    fn with_properties(pairs: [(&str, &str); 2]) -> PacemakerSettings {
        let pairs = pairs.map(|(name, value)| format!("<nvpair name='{name}' value='{value}'/>"));
        let xml = format!(
            "<cluster_property_set>{}</cluster_property_set>",
            pairs.concat()
        );
        PacemakerSettings::parse(&xml).unwrap()
    }

    #[test]
    fn policy_fence_needs_a_recent_pacemaker() {
        for (value, version, policy) in [
            ("suicide", "2.1.5-a3f44794f94", QuorumPolicy::Fence),
            ("Suicide", "3.0.2-1", QuorumPolicy::Fence),
            ("fence", "2.1.8-99.el9-3980678f0", QuorumPolicy::Stop),
            ("fence", "2.1.9-49aab9983", QuorumPolicy::Fence),
            ("fence", "2.1.10+20250718.fdf796ebc8", QuorumPolicy::Fence),
            ("fence", "3.0.0-3.0.0", QuorumPolicy::Fence),
            ("demote", "3.0.0-3.0.0", QuorumPolicy::Stop),
        ] {
            let settings = with_properties([("no-quorum-policy", value), ("dc-version", version)]);
            assert_eq!(settings.policy, policy, "{value} {version}");
        }
    }

    #[test]
    fn reads_whether_the_watchdog_fences() {
        for (name, value, expected) in [
            ("other", "0", true),
            ("fencing-watchdog-timeout", "0s", false),
            ("fencing-watchdog-timeout", "-1", true),
        ] {
            let settings = with_properties([("stonith-watchdog-timeout", "70s"), (name, value)]);
            assert_eq!(settings.has_watchdog_timeout, expected, "{name} {value}");
        }
    }
}
