//! D-Bus object paths.

use libqdevice::base::{ClusterName, NodeId};
use std::fmt::Write as _;

/// Returns the path of a cluster below `root`.
///
/// The name is escaped as in sd-bus. Letters and digits stay, except a leading digit. Every other
/// byte becomes `_` and two hexadecimal digits. An empty name becomes `_`.
pub fn cluster(root: &str, name: &ClusterName) -> String {
    format!("{root}/cluster/{}", cluster_element(name))
}

/// Returns the last element of the path of a cluster.
pub fn cluster_element(name: &ClusterName) -> String {
    escaped(name.as_bytes())
}

/// Returns the path of a node below `root`.
pub fn node(root: &str, name: &ClusterName, node: NodeId) -> String {
    format!("{}/node/{node}", cluster(root, name))
}

/// Returns the cluster of an object: its own or that of a node.
pub fn cluster_of(root: &str, path: &str) -> Option<ClusterName> {
    let below = path.strip_prefix(root)?.strip_prefix("/cluster/")?;
    let element = below.split('/').next()?;
    if element == "_" {
        return Some(ClusterName::new(""));
    }
    let mut parts = element.split('_');
    let mut name = parts.next()?.as_bytes().to_vec();
    for part in parts {
        let (digits, rest) = part.split_at_checked(2)?;
        name.extend(hex::decode(digits).ok()?);
        name.extend(rest.as_bytes());
    }
    let name = ClusterName::new(name);
    // Each cluster has only one path, although others would lead to its name.
    (cluster_element(&name) == element).then_some(name)
}

fn escaped(bytes: &[u8]) -> String {
    if bytes.is_empty() {
        return "_".to_owned();
    }
    let mut text = String::new();
    for (index, byte) in bytes.iter().enumerate() {
        let stays = byte.is_ascii_alphabetic() || (index > 0 && byte.is_ascii_digit());
        if stays {
            text.push(char::from(*byte));
        } else {
            // Writing to a String cannot fail.
            let _ = write!(text, "_{byte:02x}");
        }
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeSet;

    #[test]
    fn names_are_escaped_like_sd_bus() {
        for (name, path) in [
            ("prod", "/r/cluster/prod"),
            ("7nodes-2", "/r/cluster/_37nodes_2d2"),
            ("a_b", "/r/cluster/a_5fb"),
            ("", "/r/cluster/_"),
            ("\u{f6}", "/r/cluster/_c3_b6"),
        ] {
            assert_eq!(cluster("/r", &name.into()), path);
            assert_eq!(cluster_of("/r", path), Some(name.into()));
            let node = format!("{path}/node/7");
            assert_eq!(cluster_of("/r", &node), Some(name.into()));
        }
        assert_eq!(node("/r", &"a".into(), NodeId(7)), "/r/cluster/a/node/7");
        for path in [
            "/r",
            "/r/cluster",
            "/r/cluster/",
            "/r/cluster/a-b",
            "/r/cluster/a_2",
            "/r/cluster/_61",
            "/r/cluster/a_5F",
        ] {
            assert_eq!(cluster_of("/r", path), None, "{path}");
        }
    }

    #[test]
    fn escaped_names_are_unique() {
        let names: Vec<Vec<u8>> = (0..=255)
            .flat_map(|byte| [vec![byte], vec![b'a', byte], vec![b'_', byte]])
            .collect();
        let paths: BTreeSet<_> = names.iter().map(|name| escaped(name)).collect();
        assert_eq!(paths.len(), names.len());
    }
}
