use libqdevice::base::phrases::prefix;
use libqdevice::base::{ClusterName, Facts, NodeId, Repeats};
use std::fmt;

/// Structured fields of a log line as text, one for each field of the journal.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct Fields {
    pub(super) cluster: Option<String>,
    pub(super) node: Option<String>,
    pub(super) node_name: Option<String>,
    pub(super) ring: Option<String>,
    pub(super) vote: Option<&'static str>,
    pub(super) heuristics: Option<&'static str>,
    pub(super) reason: Option<&'static str>,
    pub(super) peer: Option<String>,
    pub(super) program: Option<String>,
    /// Not in the journal. See [`Facts::detail`].
    pub(super) detail: Option<String>,
    /// Number of similar lines that this line summarizes.
    pub(super) repeated: Option<String>,
    pub(super) repeats: Repeats,
}

impl From<&Facts<'_>> for Fields {
    fn from(facts: &Facts<'_>) -> Self {
        Self {
            cluster: facts.cluster.map(ToString::to_string),
            node: facts.node.map(|node| node.to_string()),
            node_name: facts.node_name.map(ToString::to_string),
            ring: facts.ring.map(|ring| ring.to_string()),
            vote: facts.vote,
            heuristics: facts.heuristics,
            reason: facts.reason,
            peer: facts.peer.map(str::to_owned),
            program: facts.program.map(str::to_owned),
            detail: facts
                .detail
                .map(|detail| detail.replace(char::is_numeric, "")),
            repeated: None,
            repeats: facts.repeats,
        }
    }
}

impl Fields {
    /// Returns the subject of a line. Repeats with the same reason and subject are rate-limited
    /// together.
    ///
    /// The port is omitted: two connections from one address are the same subject.
    pub(super) fn subject(&self) -> String {
        let names = [
            self.cluster.as_deref(),
            self.node.as_deref(),
            self.program.as_deref(),
            self.detail.as_deref(),
            self.peer.as_deref().map(host),
        ];
        names
            .map(|name| prefix(name.unwrap_or_default(), NAME_MAX))
            .join("\n")
    }

    /// Shortens the names, because rate-limited lines stay in memory.
    pub(super) fn shorten(&mut self) {
        let names = [
            &mut self.cluster,
            &mut self.peer,
            &mut self.program,
            &mut self.detail,
        ];
        for name in names.into_iter().flatten() {
            shorten(name, NAME_MAX);
        }
    }
}

/// Node and server of `corosync-qdevice`. Every log line names them.
#[derive(Debug, Clone)]
pub(super) struct Origin {
    cluster: String,
    node: String,
    server: String,
}

impl Origin {
    pub(super) fn new(cluster: &ClusterName, node: NodeId, server: &str) -> Self {
        Self {
            cluster: cluster.to_string(),
            node: node.to_string(),
            server: server.to_owned(),
        }
    }

    pub(super) fn server(&self) -> &str {
        &self.server
    }

    /// Adds the node and its server to the fields of a line, unless the line already has them.
    pub(super) fn complete(&self, fields: &mut Fields) {
        for (field, value) in [
            (&mut fields.cluster, &self.cluster),
            (&mut fields.node, &self.node),
            (&mut fields.peer, &self.server),
        ] {
            field.get_or_insert_with(|| value.clone());
        }
    }
}

impl fmt::Display for Origin {
    /// Writes the text that is appended to every log line:
    /// ` (cluster K, node_id 1, server 192.0.2.1:5403)`.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self {
            cluster,
            node,
            server,
        } = self;
        write!(f, " (cluster {cluster}, node_id {node}, server {server})")
    }
}

/// Shortens a text to `max` bytes without splitting a character.
pub(super) fn shorten(text: &mut String, max: usize) {
    text.truncate(prefix(text, max).len());
}

/// Whether a [subject](Fields::subject) is the connection to this peer. The failures of a program
/// do not end with it.
pub(super) fn is_connection_to(subject: &str, peer: &str) -> bool {
    let mut names = subject.rsplit('\n');
    let address = names.next();
    let program = names.nth(1);
    address == Some(prefix(host(peer), NAME_MAX)) && program == Some("")
}

/// Returns an address without its port.
fn host(peer: &str) -> &str {
    peer.rsplit_once(':').map_or(peer, |(host, _)| host)
}

/// Maximum length of a name in a subject, in bytes.
const NAME_MAX: usize = 256;

#[cfg(test)]
mod tests {
    use super::*;

    fn fields(cluster: &str, peer: &str) -> Fields {
        Fields {
            cluster: Some(cluster.to_owned()),
            peer: Some(peer.to_owned()),
            ..Fields::default()
        }
    }

    #[test]
    fn same_cluster_and_address_is_one_subject() {
        let first = fields("K", "2001:db8::1:40000").subject();
        assert_eq!(first, fields("K", "2001:db8::1:40001").subject());
        assert_ne!(first, fields("L", "2001:db8::1:40000").subject());
        assert_ne!(first, fields("K", "2001:db8::2:40000").subject());
    }

    #[test]
    fn long_names_are_cut_between_characters() {
        let mut long = fields(&"ä".repeat(10_000), "192.0.2.1:1");
        assert!(long.subject().len() < 300);
        long.shorten();
        assert_eq!(long.cluster.unwrap(), "ä".repeat(NAME_MAX / 2));
        assert_eq!(prefix("aä", 2), "a");
        assert_eq!(prefix("", 2), "");
    }

    #[test]
    fn identity_keeps_fields_of_the_line() {
        let mut own = fields("K", "192.0.2.7:5403");
        Origin::new(&"L".into(), NodeId(3), "arbiter:5403").complete(&mut own);
        assert_eq!(own.cluster.unwrap(), "K");
        assert_eq!(own.node.unwrap(), "3");
        assert_eq!(own.peer.unwrap(), "192.0.2.7:5403");
    }

    #[test]
    fn numbers_make_no_other_kind() {
        let subject = |detail| {
            Fields::from(&Facts {
                detail: Some(detail),
                ..Facts::default()
            })
            .subject()
        };
        assert_eq!(subject("expired, now 10:01"), subject("expired, now 10:02"));
        assert_ne!(subject("expired"), subject("revoked"));
    }
}
