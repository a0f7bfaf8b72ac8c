use super::arbiters::StoredAgreement;
use crate::base::{ClusterName, StoredFault, parse_stored};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// Id that no server has. Stands for a server that is no longer configured.
pub const OTHER_SERVER: u64 = 0;

/// Servers that gave this node the vote, and the agreement of the nodes. The daemon stores them in a file.
///
/// A new server gives the vote to no partition until all nodes have left the earlier server. Without this list, a
/// restarted node could not tell that it had an earlier server.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Default, Serialize, Deserialize)]
pub struct LastServers {
    cluster: String,
    /// Server ids by host name.
    ids: BTreeMap<String, u64>,
    /// See [`Action::StoreAgreement`](super::Action::StoreAgreement).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub agreement: Option<StoredAgreement>,
}

impl LastServers {
    /// Returns an empty list.
    pub fn new(cluster: &ClusterName) -> Self {
        Self {
            cluster: cluster.to_string(),
            ..Self::default()
        }
    }

    /// Parses the contents of the file. Returns an empty list if they belong to another cluster.
    pub fn from_text(text: &[u8], cluster: &ClusterName) -> Result<Self, StoredFault> {
        let stored: Self = parse_stored(text, &[1])?;
        if stored.cluster == cluster.to_string() {
            Ok(stored)
        } else {
            Ok(Self::new(cluster))
        }
    }

    /// Returns the contents of the file.
    pub fn to_text(&self) -> String {
        // A map of texts and numbers can always be written.
        serde_json::to_string(self).unwrap_or_default() + "\n"
    }

    /// Returns [`StartFacts::last_server`](super::StartFacts::last_server) for the connection to `host`.
    pub fn id(&self, host: &str) -> Option<u64> {
        let known = self.ids.get(host).copied();
        known.or((!self.ids.is_empty()).then_some(OTHER_SERVER))
    }

    /// Stores the id of the server at `host`. Removes servers that are no longer configured.
    pub fn store(&mut self, host: &str, id: u64, configured: &[&str]) {
        self.ids
            .retain(|host, _| configured.contains(&host.as_str()));
        self.ids.insert(host.to_owned(), id);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn new_host_is_another_server() {
        let cluster = ClusterName::from("demo");
        let mut servers = LastServers::new(&cluster);
        assert_eq!(servers.id("a"), None);
        servers.store("a", 5, &["a"]);
        assert_eq!(servers.id("a"), Some(5));
        assert_eq!(servers.id("b"), Some(OTHER_SERVER));
        let text = servers.to_text();
        assert_eq!(text, "{\"cluster\":\"demo\",\"ids\":{\"a\":5}}\n");
        let read = |cluster| LastServers::from_text(text.as_bytes(), cluster).unwrap();
        assert_eq!(read(&cluster), servers);
        let other_cluster = read(&"other".into());
        assert_eq!(other_cluster.id("a"), None);
    }

    #[test]
    fn removed_server_is_forgotten() {
        let mut servers = LastServers::default();
        servers.store("a", 5, &["a", "b"]);
        servers.store("b", 6, &["b", "c"]);
        assert_eq!(servers.id("a"), Some(OTHER_SERVER));
        assert_eq!(servers.id("b"), Some(6));
    }
}
