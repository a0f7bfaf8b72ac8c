//! Nodes and servers in English sentences.

use crate::base::{NodeId, NodeNames, TlsSupport, shell_command};

/// Formats a list of nodes: `db1`, `db1 and node 2`, `nodes 1, 2 and 3`. An empty list gives
/// `no node`.
pub fn nodes(names: &NodeNames, ids: &[NodeId]) -> String {
    if ids.is_empty() {
        return "no node".to_owned();
    }
    if ids.len() > 1 && ids.iter().all(|id| names.unique(*id).is_none()) {
        let numbers: Vec<String> = ids.iter().map(NodeId::to_string).collect();
        return format!("nodes {}", joined(&numbers));
    }
    let phrases: Vec<String> = ids.iter().map(|id| names.phrase(*id)).collect();
    joined(&phrases)
}

/// Joins subjects with commas, and the last one with "and".
pub fn joined(subjects: &[String]) -> String {
    match subjects {
        [] => String::new(),
        [only] => only.clone(),
        [some @ .., last] => format!("{} and {last}", some.join(", ")),
    }
}

/// Formats the address of a client. An IPv4 client of an IPv6 socket has an IPv4 address.
pub fn unmapped(text: &str) -> &str {
    text.strip_prefix("::ffff:")
        .filter(|rest| rest.contains('.'))
        .unwrap_or(text)
}

/// Formats `HOST:PORT`, with brackets around an IPv6 address.
pub fn with_port(host: &str, port: u16) -> String {
    if host.contains(':') {
        format!("[{}]:{port}", host.escape_debug())
    } else {
        format!("{}:{port}", host.escape_debug())
    }
}

/// Returns the longest start of a text that has at most `limit` bytes.
pub fn prefix(text: &str, limit: usize) -> &str {
    (0..=limit.min(text.len()))
        .rev()
        .find_map(|end| text.get(..end))
        .unwrap_or_default()
}

/// Returns the TLS mode as written in corosync.conf and on the command line.
pub const fn tls_word(tls: TlsSupport) -> &'static str {
    match tls {
        TlsSupport::Unsupported => "off",
        TlsSupport::Supported => "on",
        TlsSupport::Required => "required",
    }
}

/// Formats the command that gives a node these arbiters. Their names may come from the network.
pub fn set_arbiters(hosts: &[impl AsRef<str>]) -> String {
    shell_command("corosync-qdevice-tool arbiters set", hosts)
}

/// Selects the singular or the plural of a verb.
pub const fn verb<'a>(ids: &[NodeId], one: &'a str, many: &'a str) -> &'a str {
    if ids.len() == 1 { one } else { many }
}

/// Capitalises a text about nodes for the start of a sentence, unless it begins with a name.
pub fn sentence(text: &str) -> String {
    let mut text = text.to_owned();
    let first = text.split(' ').next();
    if matches!(first, Some("no" | "node" | "nodes" | "this" | "the")) {
        text[..1].make_ascii_uppercase();
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::NodeName;

    #[test]
    fn joins_nodes_with_and() {
        let names = NodeNames::from_iter([(NodeId(2), NodeName::new(b"db2"))]);
        let of = |ids: &[u32]| nodes(&names, &ids.iter().copied().map(NodeId).collect::<Vec<_>>());
        assert_eq!(of(&[]), "no node");
        assert_eq!(of(&[7]), "node 7");
        assert_eq!(of(&[1, 2]), "node 1 and db2");
        assert_eq!(of(&[1, 2, 3]), "node 1, db2 and node 3");
        assert_eq!(of(&[1, 3]), "nodes 1 and 3");
        for (nodes, start) in [
            ("nodes 1 and 2", "Nodes 1 and 2"),
            ("no node", "No node"),
            ("this node", "This node"),
            ("node1 and north", "node1 and north"),
        ] {
            assert_eq!(sentence(nodes), start);
        }
    }
}
