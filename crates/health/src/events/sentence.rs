//! Descriptions of events as sentences, for hooks that send mail and for `watch`.

use super::{Event, EventKind, Restart};
use crate::times::duration;
use libqdevice::base::phrases::{unmapped, with_port};
use libqdevice::base::{Absence, Vote, VoteReason};
use libqdevice::report::HealthLevel;
use std::fmt;

impl fmt::Display for Event {
    #[expect(clippy::too_many_lines, reason = "one arm for each event")]
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // A field that an event does not have is empty here, and its sentence does not use it.
        let cluster = self
            .cluster
            .as_ref()
            .map(ToString::to_string)
            .unwrap_or_default();
        // A name keeps its case at the start of a sentence.
        let id = self.node.unwrap_or_default();
        let name = self.node_name.as_ref().map(ToString::to_string);
        let of_cluster = |word: &str| {
            let node = name.clone().unwrap_or_else(|| format!("{word} {id}"));
            format!("{node} of cluster {cluster}")
        };
        let (first, node) = (of_cluster("Node"), of_cluster("node"));
        let (old, new) = self
            .change
            .map_or(("", ""), |change| (change.old, change.new));
        let reason = self.reason.unwrap_or_default();
        let text = self.text.as_deref().unwrap_or_default();
        match &self.kind {
            EventKind::VoteChanged { winners, .. } => {
                write!(f, "{first} {}", vote_text(new))?;
                // If there is a winner, the reason describes its partition.
                if winners.contains(&id) {
                    f.write_str(". Its partition wins")?;
                } else if let Some(winner) = winners.first() {
                    write!(
                        f,
                        ". The partition with {} wins",
                        self.names.phrase(*winner)
                    )?;
                }
                write!(f, ", because {}", reason_text(reason))
            }
            EventKind::PartitionChosen { names, .. } if names.is_empty() => {
                write!(
                    f,
                    "No partition of cluster {cluster} gets the vote ({reason})"
                )
            }
            EventKind::PartitionChosen { names, .. } => write!(
                f,
                "Partition {} of cluster {cluster} is chosen for the vote ({reason})",
                names.join(", ")
            ),
            EventKind::ClusterAppeared { .. } => {
                write!(f, "The first node of cluster {cluster} has connected")
            }
            EventKind::ClusterGone => {
                write!(f, "The last node of cluster {cluster} has disconnected")
            }
            EventKind::NodeConnected {
                address,
                protection,
            } => {
                let (address, protection) = (unmapped(address), protection.word());
                write!(f, "{first} has connected from {address} ({protection})")
            }
            EventKind::NodeDisconnected { address } => {
                let address = unmapped(address);
                write!(f, "{first} at {address} has disconnected ({reason})")?;
                if self.text.is_some() {
                    write!(f, ", because {text}")?;
                }
                Ok(())
            }
            EventKind::NodeEnrolled { host, address } => write!(
                f,
                "Node {host} at {} has joined cluster {cluster} with a token",
                unmapped(address)
            ),
            EventKind::MembershipReported { ring, membership } => {
                let nodes = self.names.list(membership);
                write!(f, "{first} is in ring {ring} with nodes {nodes}")
            }
            EventKind::ConfigurationReported { configured, .. } => {
                let nodes = self.names.list(configured);
                write!(f, "{first} is configured with nodes {nodes}")
            }
            EventKind::QuorumReported { quorum } => write!(f, "{first} is {quorum}"),
            EventKind::AddressesChanged {
                old_addresses,
                new_addresses,
            } => write!(
                f,
                "The address of {first} has changed from {} to {}",
                old_addresses.join(" for "),
                new_addresses.join(" for ")
            ),
            EventKind::HeuristicsChanged => write!(
                f,
                "The heuristics result of {node} changed from {old} to {new}"
            ),
            EventKind::ClientRejected { address } => {
                write!(f, "Client {}", unmapped(address))?;
                if self.cluster.is_some() {
                    write!(f, " of cluster {cluster}")?;
                }
                write!(f, " was rejected: {text}")
            }
            EventKind::ServerConnected { host, port } => {
                write!(f, "Connected to arbiter {}", with_port(host, *port))
            }
            EventKind::ServerDisconnected => write!(f, "Disconnected from the arbiter: {text}"),
            EventKind::ServerUnavailable => write!(f, "The arbiter is unavailable: {text}"),
            EventKind::ServerRefused => write!(f, "The arbiter is still unavailable: {text}"),
            EventKind::QuorumChanged => write!(f, "The partition of {node} is {new}"),
            EventKind::ForceChanged => match self.reason {
                Some(reason) => write!(f, "The vote of {node} is no longer forced ({reason})"),
                None => write!(f, "An administrator has forced the vote of {node} ({new})"),
            },
            EventKind::CertificateExpiring { .. } => f.write_str(text),
            EventKind::CertificatesReloaded { directory } => {
                write!(f, "Certificates reloaded from {directory}")
            }
            EventKind::CertificatesKept { .. } => write!(
                f,
                "Cannot reload certificates, still using the old ones: {text}"
            ),
            EventKind::HealthChanged | EventKind::HealthReported => {
                write!(f, "Cluster {cluster}{}: {text}", level_text(new))
            }
            EventKind::UnplannedRestart => write!(
                f,
                "This daemon has started again, but had not recorded a clean stop. {}, or the disk \
                 may be full or read-only. Look for the cause in the logs, and check your services",
                restart_text(Restart::of_word(self.reason))
            ),
            EventKind::ClockSet { step_ms } => write!(
                f,
                "The clock of this host has been set {} by {}",
                if *step_ms < 0 { "back" } else { "forward" },
                duration(step_ms.unsigned_abs())
            ),
            EventKind::AbsenceReported(absence) => write!(f, "{first} {}", absence_text(absence)),
            EventKind::VoteWithheld {
                at_most_ms: Some(millis),
            } => write!(
                f,
                "The vote of cluster {cluster} is withheld for up to {}, because {} is \
                 disconnected and may still hold it",
                duration(*millis),
                self.names.phrase(id)
            ),
            EventKind::VoteWithheld { at_most_ms: None } => write!(
                f,
                "The vote of cluster {cluster} is withheld until all nodes are connected, because \
                 the cluster has used another arbiter"
            ),
            EventKind::DaemonStarted { version } => {
                write!(f, "This daemon has started (version {version})")
            }
            EventKind::DaemonStopped => f.write_str("This daemon has been told to stop"),
            EventKind::TakeOverRequested => write!(
                f,
                "An administrator has requested a takeover of cluster {cluster}"
            ),
            EventKind::MailMuted { length_ms } => write!(
                f,
                "An administrator has muted the mail about cluster {cluster} for {}",
                duration((*length_ms).into())
            ),
            EventKind::MailUnmuted => write!(
                f,
                "An administrator has unmuted the mail about cluster {cluster}"
            ),
            EventKind::CertificateSigned => write!(f, "Signed {text}"),
            EventKind::CertificateRevoked => write!(f, "Revoked {text}"),
            EventKind::TokenCreated => write!(f, "Created a token for cluster {cluster}, {text}"),
            EventKind::ClusterForgotten => write!(f, "Forgot cluster {cluster} on request"),
            EventKind::BackupCreated => write!(f, "Wrote a backup to {text}"),
            EventKind::BackupRestored => write!(f, "Restored {text}"),
            EventKind::HookTest => f.write_str("An administrator is testing the hooks"),
        }
    }
}

const fn restart_text(restart: Option<Restart>) -> &'static str {
    match restart {
        Some(Restart::Host) => "Its host has rebooted, so it may have lost power or been fenced",
        Some(Restart::Daemon) => {
            "Its host has not rebooted, so the daemon or corosync may have exited unexpectedly"
        }
        None => {
            "Its host may have lost power or been fenced, the daemon or corosync may have exited \
             unexpectedly"
        }
    }
}

/// Returns the statement of a node as the rest of a sentence about that node.
fn absence_text(absence: &Absence) -> String {
    let contact = match absence.lost_ago_ms {
        Some(millis) => format!("lost its connection {} ago", duration(millis)),
        None => "has not been connected since its daemon started".to_owned(),
    };
    let mut periods = Vec::new();
    for period in &absence.without_quorum {
        let began = duration(period.began_ago_ms);
        periods.push(match period.ended_ago_ms {
            Some(ended) => format!("from {began} ago until {} ago", duration(ended)),
            None => format!("for the last {began}"),
        });
    }
    if periods.is_empty() {
        let known = duration(absence.known_ago_ms);
        return format!("{contact}, and has had quorum for the last {known}");
    }
    format!("{contact}, and had no quorum {}", periods.join(" and "))
}

/// Returns what a level says about the cluster. A host without quorum or without nodes cannot know
/// whether it serves elsewhere.
fn level_text(word: &str) -> String {
    if word == HealthLevel::Inquorate.word() || word == HealthLevel::Gone.word() {
        String::new()
    } else {
        format!(" is {word}")
    }
}

/// Returns what a vote means for a node. `word` is that of the vote.
fn vote_text(word: &str) -> &'static str {
    Vote::ALL
        .into_iter()
        .find(|vote| vote.word() == word)
        .map_or("has no vote", Vote::clause)
}

/// Returns the reason of a vote as a clause. `word` is that of the reason.
fn reason_text(word: &str) -> &'static str {
    VoteReason::ALL
        .into_iter()
        .find(|reason| reason.word() == word)
        .unwrap_or(VoteReason::Unknown)
        .clause()
}
