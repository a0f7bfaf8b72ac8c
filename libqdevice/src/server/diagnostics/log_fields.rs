//! Log level and structured fields of the server's notices.

use super::{ClientInfo, Notice};
use crate::base::{ClusterName, Facts, Level, RejectReason, Repeats, VoteReason};
use crate::server::Cause;

impl Notice {
    /// Returns the log level and the structured fields of the log line.
    #[expect(clippy::too_many_lines, reason = "one arm for each notice")]
    pub fn facts(&self) -> (Level, Facts<'_>) {
        match self {
            Self::TooManyClients { address } => {
                let reason = RejectReason::TooManyClients.word();
                (Level::Error, failure(of_address(address), reason, None))
            }
            Self::Refused(client, refusal) => {
                let reason = refusal.code().word();
                (Level::Error, failure(of_client(client), reason, None))
            }
            Self::Malformed(client, malformed) => {
                let reason = malformed.reply_code().word();
                (Level::Warning, failure(of_client(client), reason, None))
            }
            Self::Dropped(client, cause) => (level(*cause), dropped(client, *cause)),
            Self::TlsFailed(client, text) => {
                let reason = RejectReason::TlsFailed.word();
                (Level::Error, failure(of_client(client), reason, Some(text)))
            }
            Self::TlsDiffers(client, _) => {
                (Level::Error, failure(of_client(client), TLS_DIFFERS, None))
            }
            Self::LeftAfterGreeting(client, _) => {
                (Level::Notice, failure(of_client(client), TLS_DIFFERS, None))
            }
            Self::JoinRefused(client, text) => {
                let reason = RejectReason::JoinRefused.word();
                (
                    Level::Warning,
                    failure(of_client(client), reason, Some(text)),
                )
            }
            Self::Connected { address } => (Level::Debug, of_address(address)),
            Self::Admitted { client, .. } => {
                let repeats = Repeats::Ended;
                (
                    Level::Debug,
                    Facts {
                        repeats,
                        ..of_client(client)
                    },
                )
            }
            Self::Left { client, .. }
            | Self::Tested(client)
            | Self::WasAbsent(client, _)
            | Self::Confirmed { client, .. } => (Level::Debug, of_client(client)),
            Self::TestAlgorithm(client) | Self::Unprotected(client, _) => {
                (Level::Warning, of_client(client))
            }
            Self::GoingDown => (Level::Debug, Facts::default()),
            Self::Enrolled {
                address, cluster, ..
            } => {
                let peer = Some(&**address);
                (
                    Level::Notice,
                    Facts {
                        peer,
                        repeats: Repeats::Ended,
                        ..of_cluster(cluster)
                    },
                )
            }
            Self::OtherServer(cluster) => (Level::Warning, of_cluster(cluster)),
            Self::AddressesChanged(client, _) => (Level::Notice, of_client(client)),
            Self::Reported {
                client,
                ring,
                heuristics,
                ..
            } => {
                let facts = Facts {
                    ring: Some(*ring),
                    heuristics: Some(heuristics.new.word()),
                    ..of_client(client)
                };
                (Level::Debug, facts)
            }
            Self::Answered {
                client, vote, ring, ..
            }
            | Self::Announced {
                client, vote, ring, ..
            } => {
                let facts = Facts {
                    ring: Some(*ring),
                    vote: Some(vote.word()),
                    ..of_client(client)
                };
                (Level::Debug, facts)
            }
            Self::Judged {
                cluster,
                finding,
                changed,
                ..
            } => {
                let reason = finding.vote_reason().map(VoteReason::word);
                let level = if *changed { Level::Info } else { Level::Debug };
                (
                    level,
                    Facts {
                        reason,
                        ..of_cluster(cluster)
                    },
                )
            }
            Self::HandoverDelayed {
                cluster,
                holder,
                names,
                ..
            } => {
                let facts = Facts {
                    node: Some(*holder),
                    node_name: names.unique(*holder),
                    reason: Some(HELD_UP),
                    ..of_cluster(cluster)
                };
                (Level::Info, facts)
            }
        }
    }

    pub fn level(&self) -> Level {
        self.facts().0
    }
}

fn of_address(address: &str) -> Facts<'_> {
    Facts {
        peer: Some(address),
        ..Facts::default()
    }
}

fn of_client(client: &ClientInfo) -> Facts<'_> {
    Facts {
        cluster: client.cluster.as_ref(),
        node: client.node,
        node_name: client.name(),
        ..of_address(&client.address)
    }
}

fn of_cluster(cluster: &ClusterName) -> Facts<'_> {
    Facts {
        cluster: Some(cluster),
        ..Facts::default()
    }
}

/// Adds the reason of a failure and marks the log line as rate-limited. Otherwise a client could
/// flood the log.
fn failure<'a>(facts: Facts<'a>, reason: &'static str, detail: Option<&'a str>) -> Facts<'a> {
    Facts {
        reason: Some(reason),
        detail,
        repeats: Repeats::Counted,
        ..facts
    }
}

fn dropped(client: &ClientInfo, cause: Cause) -> Facts<'_> {
    let detail = if let Cause::OtherProtocol { protocol, .. } = cause {
        Some(protocol)
    } else {
        None
    };
    let reason = if let Cause::Excluded(refusal) = cause {
        refusal.code().word()
    } else {
        cause.key()
    };
    let facts = failure(of_client(client), reason, detail);
    // An admitted node cannot cause these often.
    let is_rare = matches!(cause, Cause::Silent(_) | Cause::Revoked | Cause::Asked);
    if client.node.is_some() && is_rare {
        let repeats = Repeats::Written;
        return Facts { repeats, ..facts };
    }
    facts
}

const fn level(cause: Cause) -> Level {
    match cause {
        Cause::SendFailed(_)
        | Cause::NoTls
        | Cause::NoCertificate
        | Cause::WrongCertificate
        | Cause::Revoked
        | Cause::Excluded(_) => Level::Error,
        Cause::Silent(_) | Cause::OtherProtocol { .. } | Cause::Asked => Level::Warning,
    }
}

const HELD_UP: &str = "held-up";
const TLS_DIFFERS: &str = "tls-differs";

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::{Millis, NodeId, NodeNames, RingId, Vote};
    use crate::server::Refusal;
    use crate::vote::Finding;
    use crate::wire::{Malformed, ReplyErrorCode, SendFault};

    fn client(node: Option<u32>) -> ClientInfo {
        ClientInfo {
            address: "192.0.2.1:40000".into(),
            cluster: Some("K".into()),
            node: node.map(NodeId),
            ..ClientInfo::default()
        }
    }

    #[test]
    fn refusal_is_rate_limited_with_details() {
        let notice = Notice::Refused(client(None), Refusal::DuplicateNodeId);
        let cluster = "K".into();
        let expected = Facts {
            cluster: Some(&cluster),
            peer: Some("192.0.2.1:40000"),
            reason: Some("duplicate-node-id"),
            repeats: Repeats::Counted,
            ..Facts::default()
        };
        assert_eq!(notice.facts().1, expected);
    }

    #[test]
    fn vote_changes_are_always_logged() {
        let ring = RingId::new(1, 8);
        let client = client(Some(1));
        let finding = Finding::Partition {
            nodes: [NodeId(1)].into(),
            reason: VoteReason::TieBreaker,
        };
        for notice in [
            Notice::Answered {
                client: client.clone(),
                vote: Vote::Nack,
                ring,
                change: None,
            },
            Notice::Announced {
                client: client.clone(),
                seq: 1,
                vote: Vote::Ack,
                ring,
                change: None,
            },
            Notice::Judged {
                cluster: "K".into(),
                finding,
                names: NodeNames::default(),
                changed: true,
            },
            Notice::HandoverDelayed {
                cluster: "K".into(),
                holder: NodeId(1),
                names: NodeNames::default(),
                millis: 1,
            },
            Notice::Dropped(client, Cause::Silent(Millis(1))),
        ] {
            let facts = notice.facts().1;
            assert_eq!(facts.repeats, Repeats::Written, "{notice}");
            assert!(facts.cluster.is_some(), "{notice}");
        }
    }

    #[test]
    fn peer_failures_are_rate_limited() {
        let silent = Cause::Silent(Millis(1));
        let unreadable = Malformed::TooLong(1);
        for notice in [
            Notice::TooManyClients {
                address: "192.0.2.1:1".into(),
            },
            Notice::Malformed(client(Some(1)), unreadable),
            Notice::Dropped(client(None), silent),
            Notice::Dropped(client(Some(1)), Cause::SendFailed(SendFault::QueueFull)),
            Notice::TlsFailed(client(None), String::new()),
        ] {
            let facts = notice.facts().1;
            assert_eq!(facts.repeats, Repeats::Counted, "{notice}");
            assert!(facts.peer.is_some() && facts.reason.is_some(), "{notice}");
        }
    }

    #[test]
    fn journal_doc_lists_every_refusal_reason() {
        let path = concat!(env!("CARGO_MANIFEST_DIR"), "/../docs/reference/journal.md");
        let document = std::fs::read_to_string(path).unwrap();
        let words = ReplyErrorCode::ALL.iter().map(|known| known.word());
        for word in words.chain([HELD_UP]) {
            assert!(document.contains(&format!("`{word}`")), "{word}");
        }
    }
}
