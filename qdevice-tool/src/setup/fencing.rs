//! Asks Pacemaker whether the nodes can switch each other off.

use std::collections::BTreeMap;
use tool_common::service::output_of;

/// Whether Pacemaker runs, fences, and has a fence device for each of these nodes. A watchdog is not one.
///
/// False if Pacemaker does not answer, because only a proof allows `two_node`.
pub(super) fn has_fence_devices(nodes: &[&str]) -> bool {
    let query = ["--query", "--scope", "configuration"];
    let Ok(configuration) = output_of("cibadmin", &query) else {
        return false;
    };
    let devices = fence_devices(&configuration);
    nodes.iter().all(|node| {
        output_of("stonith_admin", &["--list", node])
            .is_ok_and(|able| able.lines().any(|line| devices.contains(&line.trim())))
    })
}

/// Returns the ids of the resources that can fence a quorate node. Empty if fencing is switched off.
fn fence_devices(configuration: &str) -> Vec<&str> {
    let is_switched_off = elements(configuration, "nvpair").any(|pair| {
        let value = pair.get("value").map(|value| value.to_lowercase());
        matches!(
            pair.get("name"),
            Some(&("stonith-enabled" | "fencing-enabled"))
        ) && !matches!(value.as_deref(), Some("true" | "yes" | "y" | "on" | "1"))
    });
    if is_switched_off {
        return Vec::new();
    }
    elements(configuration, "primitive")
        .filter(|resource| resource.get("class") == Some(&"stonith"))
        .filter(|resource| {
            resource
                .get("type")
                .is_some_and(|agent| !NO_FENCE_DEVICES.contains(agent))
        })
        .filter_map(|resource| resource.get("id").copied())
        .collect()
}

/// Returns the attributes of each element with this name. Pacemaker writes `NAME="VALUE"`, and escapes quotes and brackets.
fn elements<'a>(xml: &'a str, name: &'a str) -> impl Iterator<Item = BTreeMap<&'a str, &'a str>> {
    xml.split('<').filter_map(move |tag| {
        let mut parts = tag.strip_prefix(name)?.strip_prefix(' ')?.split('"');
        let mut attributes = BTreeMap::new();
        while let (Some(key), Some(value)) = (parts.next(), parts.next()) {
            attributes.insert(key.trim().trim_end_matches('='), value);
        }
        Some(attributes)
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

    const RESOURCES: &str = r#"<resources>
        <primitive class="stonith" id="dog" type="fence_watchdog"/>
        <primitive id="bmc" class="stonith" type="fence_ipmilan">
        <primitive id="address" class="ocf" provider="heartbeat" type="IPaddr2"/></resources>"#;

    #[test]
    fn watchdog_is_not_a_fence_device() {
        assert_eq!(fence_devices(RESOURCES), ["bmc"]);
    }

    #[test]
    fn devices_count_only_while_fencing_is_on() {
        for (value, count) in [("false", 0), ("Off", 0), ("TRUE", 1)] {
            let xml =
                format!(r#"<nvpair id="o" name="stonith-enabled" value="{value}"/>{RESOURCES}"#);
            assert_eq!(fence_devices(&xml).len(), count, "{value}");
        }
    }
}
