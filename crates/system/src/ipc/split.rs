use super::RequestError;
use libqdevice::base::{NodeId, NodeNames};
use std::collections::BTreeSet;

/// Simulated split of a cluster.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct Split {
    /// Partitions; every node is in exactly one.
    pub parts: Vec<BTreeSet<NodeId>>,
    /// Nodes without a connection to the server.
    pub unreachable: BTreeSet<NodeId>,
}

impl Split {
    /// Parses partitions such as `1,2/3` and unreachable nodes such as `2`. Nodes may also have
    /// their names: `db1,db2/db3`.
    ///
    /// # Errors
    ///
    /// A partition is empty, a node is in two partitions, or an unreachable node is in no
    /// partition.
    pub fn parse(
        parts: &[u8],
        unreachable: &[u8],
        names: &NodeNames,
    ) -> Result<Self, RequestError> {
        let invalid = |text: &[u8]| RequestError::InvalidSplit(text.to_vec());
        let ids = |text: &[u8]| ids(text, names);
        let read = parts
            .split(|&byte| byte == b'/')
            .map(ids)
            .collect::<Option<Vec<_>>>()
            .ok_or_else(|| invalid(parts))?;
        let all: BTreeSet<NodeId> = read.iter().flatten().copied().collect();
        if all.len() != read.iter().map(BTreeSet::len).sum::<usize>() {
            return Err(invalid(parts));
        }
        let cut_off = if unreachable.is_empty() {
            BTreeSet::new()
        } else {
            ids(unreachable).ok_or_else(|| invalid(unreachable))?
        };
        if !cut_off.is_subset(&all) {
            return Err(invalid(unreachable));
        }
        Ok(Self {
            parts: read,
            unreachable: cut_off,
        })
    }

    /// Returns the partitions in the form that `parse` accepts.
    pub fn parts_text(&self) -> String {
        let parts: Vec<String> = self.parts.iter().map(text).collect();
        parts.join("/")
    }

    /// Returns the unreachable nodes in the form that `parse` accepts.
    pub fn unreachable_text(&self) -> String {
        text(&self.unreachable)
    }
}

/// Parses ids or names of nodes, separated by commas. `None` if one is invalid or repeated, or if
/// there are none.
fn ids(text: &[u8], names: &NodeNames) -> Option<BTreeSet<NodeId>> {
    let mut found = BTreeSet::new();
    for word in std::str::from_utf8(text).ok()?.split(',') {
        let word = word.trim();
        let id = word.parse().ok().map(NodeId).or_else(|| names.find(word))?;
        if id == NodeId(0) || !found.insert(id) {
            return None;
        }
    }
    Some(found)
}

fn text(ids: &BTreeSet<NodeId>) -> String {
    let ids: Vec<String> = ids.iter().map(NodeId::to_string).collect();
    ids.join(",")
}

#[cfg(test)]
mod tests {
    use super::*;
    use libqdevice::base::NodeName;

    #[test]
    fn split_is_parsed_and_printed_alike() {
        let split = Split::parse(b"3,1/2", b"1,2", &NodeNames::default()).unwrap();
        assert_eq!(split.parts_text(), "1,3/2");
        assert_eq!(split.unreachable_text(), "1,2");
    }

    #[test]
    fn split_accepts_names_of_nodes() {
        let given = [("a", 1), ("b.example", 2), ("c", 3), ("c", 4)]
            .map(|(name, id)| (NodeId(id), NodeName::new(name.as_bytes())));
        let names = NodeNames::from_iter(given);
        let split = Split::parse(b"a, 3/ b.example", b"b.example", &names).unwrap();
        assert_eq!(split.parts_text(), "1,3/2");
        assert_eq!(split.unreachable_text(), "2");
        for text in ["a/1", "a/c", "a/unknown"] {
            let split = Split::parse(text.as_bytes(), b"", &names);
            assert!(split.is_err(), "{text}");
        }
    }

    #[test]
    fn rejects_invalid_splits() {
        for (parts, cut_off) in [
            ("", ""),
            ("1/", ""),
            ("1,1", ""),
            ("1/1", ""),
            ("0", ""),
            ("1,a", ""),
            ("99999999999", ""),
            ("1/2", "3"),
            ("1/2", ","),
        ] {
            let read = Split::parse(parts.as_bytes(), cut_off.as_bytes(), &NodeNames::default());
            assert!(read.is_err(), "{parts} without {cut_off}");
        }
    }
}
