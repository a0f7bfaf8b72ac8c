use libqdevice::base::{ClusterName, Time};
use libqdevice::report::Failure;
use libqdevice::server::Notice;
use qdevice_system::clock;
use std::collections::VecDeque;

/// Last failure of each client, for `explain` and `doctor`.
///
/// Clients are distinguished by cluster name and IP address.
#[derive(Debug, Default)]
pub(crate) struct Failures(VecDeque<Failure>);

impl Failures {
    /// Stores the failure that a notice reports. Ignores all other notices. Replaces an earlier
    /// failure of the same client.
    pub(crate) fn note(&mut self, now: Time, notice: &Notice) {
        if let Notice::Enrolled { address, .. } = notice {
            // Its earlier attempts to join no longer matter.
            let address = ip(address);
            self.0
                .retain(|old| old.cluster.is_some() || old.address != address);
        }
        let Some(text) = notice.failure() else {
            return;
        };
        let (_, facts) = notice.facts();
        let peer = facts.peer.unwrap_or_default();
        let failure = Failure {
            at_ms: clock::wall_moment(now),
            cluster: facts.cluster.map(|name| short(&name.to_text().0)),
            node: facts.node,
            address: ip(peer).to_owned(),
            reason: facts.reason.unwrap_or_default().to_owned(),
            text: short(&text),
        };
        let is_same =
            |old: &Failure| (&old.cluster, &old.address) == (&failure.cluster, &failure.address);
        self.0.retain(|old| !is_same(old));
        if self.0.len() == CAPACITY {
            self.0.pop_front();
        }
        self.0.push_back(failure);
    }

    /// Returns all failures, oldest first.
    pub(crate) fn all(&self) -> Vec<Failure> {
        self.0.iter().cloned().collect()
    }

    /// Returns the failures of the clients of a cluster, oldest first.
    pub(crate) fn of(&self, cluster: &ClusterName) -> Vec<Failure> {
        let name = short(&cluster.to_text().0);
        let is_its = |failure: &&Failure| failure.cluster.as_ref() == Some(&name);
        self.0.iter().filter(is_its).cloned().collect()
    }
}

/// Returns the address without its port.
fn ip(peer: &str) -> &str {
    peer.rsplit_once(':').map_or(peer, |(ip, _)| ip)
}

/// Shortens a text that a client may have chosen.
fn short(text: &str) -> String {
    text.chars().take(TEXT_MAX).collect()
}

/// Maximum number of failures. Anyone can cause them, so the newest replace the oldest.
const CAPACITY: usize = 64;

/// Maximum length of a text, in characters.
const TEXT_MAX: usize = 400;

#[cfg(test)]
mod tests {
    use super::*;
    use libqdevice::server::{Cause, ClientInfo};

    fn failed(address: &str, cluster: Option<&str>, text: &str) -> Notice {
        let client = ClientInfo {
            address: address.into(),
            cluster: cluster.map(ClusterName::from),
            ..ClientInfo::default()
        };
        Notice::TlsFailed(client, text.to_owned())
    }

    #[test]
    fn keeps_last_failure_of_each_client() {
        let mut failures = Failures::default();
        for notice in [
            failed("192.0.2.1:1", Some("K"), "first"),
            failed("192.0.2.2:1", Some("K"), "other node"),
            failed("192.0.2.1:2", Some("K"), "second"),
            failed("192.0.2.1:3", None, "no cluster"),
        ] {
            failures.note(Time::default(), &notice);
        }
        let texts = |failures: Vec<Failure>| failures.into_iter().map(|failure| failure.text);
        let of_cluster: Vec<_> = texts(failures.of(&"K".into())).collect();
        assert_eq!(
            of_cluster,
            [
                "TLS handshake failed: other node",
                "TLS handshake failed: second"
            ]
        );
        assert_eq!(texts(failures.all()).count(), 3);
    }

    #[test]
    fn forgets_failed_joins_of_enrolled_node() {
        let mut failures = Failures::default();
        failures.note(Time::default(), &failed("192.0.2.1:1", None, "join"));
        failures.note(Time::default(), &failed("192.0.2.2:1", None, "other"));
        let enrolled = Notice::Enrolled {
            address: "192.0.2.1:2".into(),
            cluster: "K".into(),
            host: "n1".to_owned(),
        };
        failures.note(Time::default(), &enrolled);
        let kept: Vec<String> = failures
            .all()
            .into_iter()
            .map(|kept| kept.address)
            .collect();
        assert_eq!(kept, ["192.0.2.2"]);
    }

    #[test]
    fn ignores_notices_without_failure() {
        let mut failures = Failures::default();
        let address = "192.0.2.1:1".into();
        failures.note(Time::default(), &Notice::Connected { address });
        assert_eq!(failures.all(), []);
    }

    #[test]
    fn memory_is_bounded() {
        let mut failures = Failures::default();
        let long = "x".repeat(100_000);
        for number in 0..1000 {
            let notice = failed(&format!("{number}:1"), Some(&long), &long);
            failures.note(Time::default(), &notice);
        }
        let kept = failures.all();
        assert_eq!((kept.len(), kept[0].address.as_str()), (CAPACITY, "936"));
        let longest = kept
            .iter()
            .map(|kept| kept.text.len() + kept.cluster.as_ref().unwrap().len());
        assert_eq!(longest.max(), Some(2 * TEXT_MAX));
    }

    #[test]
    fn dropped_client_is_a_failure() {
        let Notice::TlsFailed(client, _) = failed("2001:db8::1:7", None, "") else {
            unreachable!("built above")
        };
        let mut failures = Failures::default();
        let cause = Cause::OtherProtocol {
            msg_type: u16::from_be_bytes(*b"SS"),
            protocol: "SSH",
        };
        let dropped = Notice::Dropped(client, cause);
        failures.note(Time::default(), &dropped);
        let kept = &failures.all()[0];
        assert_eq!(
            (kept.address.as_str(), kept.reason.as_str()),
            ("2001:db8::1", "other-protocol")
        );
    }
}
