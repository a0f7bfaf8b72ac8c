use super::NodeId;
use serde::{Deserialize, Serialize, Serializer};
use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

/// Name of a node, for people: letters, digits, `-`, `.` and `_`.
///
/// A client may send anything. So the name is harmless in tables, log lines, commands, terminals
/// and HTML.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Deserialize)]
#[serde(from = "String")]
pub struct NodeName(Arc<str>);

impl NodeName {
    /// Creates a name. Replaces all other characters by `_` and omits what is too long.
    pub fn new(bytes: &[u8]) -> Self {
        // A character has at most 4 bytes.
        let start = &bytes[..bytes.len().min(4 * LENGTH_MAX)];
        let is_plain = |c: &char| c.is_alphanumeric() || "-._".contains(*c);
        let text = String::from_utf8_lossy(start);
        let plain: String = text
            .chars()
            .take(LENGTH_MAX)
            .map(|c| if is_plain(&c) { c } else { '_' })
            .collect();
        Self(plain.into())
    }

    pub fn as_str(&self) -> &str {
        &self.0
    }
}

/// Maximum length in characters, as for host names on Linux.
const LENGTH_MAX: usize = 64;

impl From<String> for NodeName {
    fn from(text: String) -> Self {
        Self::new(text.as_bytes())
    }
}

#[cfg(feature = "schema")]
impl schemars::JsonSchema for NodeName {
    fn schema_name() -> std::borrow::Cow<'static, str> {
        "NodeName".into()
    }

    fn json_schema(generator: &mut schemars::SchemaGenerator) -> schemars::Schema {
        String::json_schema(generator)
    }
}

impl Serialize for NodeName {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(&self.0)
    }
}

impl fmt::Display for NodeName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

/// Names of the nodes of a cluster, as far as they are known. Cheap to clone.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Default)]
pub struct NodeNames(Arc<BTreeMap<NodeId, NodeName>>);

impl NodeNames {
    pub fn get(&self, node: NodeId) -> Option<&NodeName> {
        self.0.get(&node)
    }

    pub fn set(&mut self, node: NodeId, name: NodeName) {
        if self.get(node) != Some(&name) {
            Arc::make_mut(&mut self.0).insert(node, name);
        }
    }

    /// Takes over all names of `others`.
    pub fn update(&mut self, others: &Self) {
        for (node, name) in others.iter() {
            self.set(node, name.clone());
        }
    }

    /// Returns all names, ordered by node id.
    pub fn iter(&self) -> impl Iterator<Item = (NodeId, &NodeName)> {
        self.0.iter().map(|(node, name)| (*node, name))
    }

    pub fn len(&self) -> usize {
        self.0.len()
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns the node with this name. `None` if there is none, or if several nodes have it.
    pub fn find(&self, name: &str) -> Option<NodeId> {
        let mut nodes = self.iter().filter(|(_, known)| known.as_str() == name);
        match (nodes.next(), nodes.next()) {
            (Some((node, _)), None) => Some(node),
            (None, _) | (Some(_), Some(_)) => None,
        }
    }

    /// Returns the name of a node for people. `None` if it does not identify the node: two nodes
    /// may have the same name, and a number would look like an id.
    pub fn unique(&self, node: NodeId) -> Option<&NodeName> {
        let name = self.get(node)?;
        let is_number = name.as_str().bytes().all(|byte| byte.is_ascii_digit());
        if is_number || self.find(name.as_str()).is_none() {
            return None;
        }
        Some(name)
    }

    /// Returns the name of a node, or its id if the name does not identify it.
    pub fn label(&self, node: NodeId) -> String {
        self.unique(node)
            .map_or_else(|| node.to_string(), NodeName::to_string)
    }

    /// Returns a node for a sentence: `db1`, or `node 1` if its name does not identify it.
    pub fn phrase(&self, node: NodeId) -> String {
        self.unique(node)
            .map_or_else(|| format!("node {node}"), NodeName::to_string)
    }

    /// Returns the labels of nodes, separated by commas.
    pub fn list<'a>(&self, nodes: impl IntoIterator<Item = &'a NodeId>) -> String {
        let labels: Vec<String> = nodes.into_iter().map(|node| self.label(*node)).collect();
        labels.join(", ")
    }
}

impl FromIterator<(NodeId, NodeName)> for NodeNames {
    fn from_iter<I: IntoIterator<Item = (NodeId, NodeName)>>(names: I) -> Self {
        Self(Arc::new(names.into_iter().collect()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn name_has_only_plain_characters() {
        let shown = |bytes: &[u8]| NodeName::new(bytes).to_string();
        assert_eq!(shown(b"db-1.example.org"), "db-1.example.org");
        assert_eq!(shown("K\u{f6}ln_2".as_bytes()), "K\u{f6}ln_2");
        assert_eq!(shown(b"a\n\x1b[31m<b>\0/,'\""), "a___31m_b______");
        assert_eq!(shown("a\u{202e}b\u{feff}".as_bytes()), "a_b_");
        assert_eq!(shown(b"K\xf6ln"), "K_ln");
        assert_eq!(shown(&b"a".repeat(70_000)).len(), 64);
        assert_eq!(shown(&"\u{f6}".repeat(99).into_bytes()).chars().count(), 64);
    }

    #[test]
    fn ambiguous_names_are_not_shown() {
        let given = ["a", "b", "a", "7", ""].map(|name| NodeName::new(name.as_bytes()));
        let names: NodeNames = (1..).map(NodeId).zip(given).collect();
        let nodes: Vec<NodeId> = (1..=6).map(NodeId).collect();
        assert_eq!(names.list(&nodes), "1, b, 3, 4, 5, 6");
        assert_eq!([1, 2].map(|id| names.phrase(NodeId(id))), ["node 1", "b"]);
        assert_eq!(names.find("b"), Some(NodeId(2)));
        assert_eq!(names.find("a"), None);
    }
}
