//! Descriptions and fixes for the rules about votes, nodes and settings. Each is called only if its
//! rule applies.

use super::case::{Case, TAKE_OVER, Words, denies_vote};
use crate::fix::{Fix, Step, by_hand};
use libqdevice::base::Heuristics;
use libqdevice::base::phrases::{sentence, verb};
use libqdevice::report::{BackingServer, Code, QuorumView};

impl Case<'_> {
    pub(super) fn other_name(&self) -> Words {
        let yields = !self.report.yields_to.is_empty();
        let others = if yields {
            &self.report.yields_to
        } else {
            &self.report.other_name
        };
        let who = self.nodes(others);
        let text = format!(
            "{} {} a different cluster_name from this node{}",
            sentence(&who),
            verb(others, "has", "have"),
            if yields {
                ". This node is withholding the vote, because a split could leave both halves quorate"
            } else {
                ""
            }
        );
        let mut remedy = "set the same cluster_name in corosync.conf on all nodes. On each node that you change, run systemctl \
            restart corosync corosync-qdevice".to_owned();
        if yields && libqdevice::report::check_take_over(self.report).is_ok() {
            remedy = format!("{remedy}. Or, if {who} will stay powered off, {TAKE_OVER}");
        }
        Words::new(Code::OtherName, text, by_hand(remedy))
    }

    pub(super) fn named_twice(&self) -> Words {
        let (one, other) = self.duplicate_names().unwrap_or_default();
        Words::new(
            Code::NamedTwice,
            format!(
                "{one} and {other} are the same arbiter, but corosync.conf lists them separately. Only one of them can provide a vote"
            ),
            by_hand(
                "give the arbiter a single name that resolves to both addresses, in DNS or in /etc/hosts on every node. Then \
                 run corosync-qdevice-tool arbiters set NAME on every node, listing the names of all arbiters",
            ),
        )
    }

    pub(super) fn unsafe_votes(&self) -> Words {
        let needed = self.report.needed_expected_votes.unwrap_or_default();
        let who = self.nodes(&self.absent);
        Words::new(
            Code::UnsafeVotes,
            format!(
                "This node is withholding the vote, because corosync expects too few votes after a restart, so {who} could be \
                 quorate without it"
            ),
            by_hand(format!(
                "{}. Once all nodes have rejoined, set quorum.expected_votes to {needed} in corosync.conf on every node and run \
                 corosync-cfgtool -R",
                self.start_absent()
            )),
        )
    }

    pub(super) fn cannot_store(&self) -> Words {
        let storage = self.report.storage.clone().unwrap_or_default();
        let who = self.nodes(&storage.failing);
        let file = &storage.file;
        let (what, remedy) = match &storage.error {
            Some(error) => (
                format!("{file}: {error}"),
                format!("on {who}, free up space on that disk or make it writable"),
            ),
            None => (
                "its server_file: the disk is full or read-only".to_owned(),
                format!(
                    "on {who}, free up space on that disk or make it writable. On this node, the file is {file}"
                ),
            ),
        };
        let text = format!(
            "{} cannot write {what}. As a result, the nodes cannot {} the arbiter{}",
            sentence(&who),
            if self.report.joining.is_some() {
                "agree on"
            } else {
                "change"
            },
            if self.has_vote() {
                ""
            } else {
                ", and this node has no vote"
            }
        );
        Words::new(Code::CannotStore, text, by_hand(remedy))
    }

    pub(super) fn no_arbiter(&self) -> Words {
        let is_needed = |one: &BackingServer| self.is_needed(one);
        let lost = self.lost(Code::NoArbiter, |one| is_needed(one) && !one.is_connected());
        let mut remedy = if self.report.quorate || self.absent.is_empty() {
            lost.remedy
        } else {
            let start = format!("{}, or {}", self.nodes(&self.absent), lost.remedy);
            if lost.code == Code::NoArbiter && self.hears_no_host() {
                let check = "check this node's network first, as it has no contact with another node or an arbiter";
                by_hand(format!("{check}. If the network is fine, start {start}"))
            } else {
                Step::StartNodes(start).into()
            }
        };
        // The other nodes may have taken over with another arbiter before this daemon started.
        if lost.code == Code::NoArbiter && self.servers.iter().all(|one| one.link.connects == 0) {
            let hosts = self.hosts(is_needed);
            remedy = remedy.or(format!(
                "If the arbiter was replaced while this node was down, leave {hosts} off"
            ));
        }
        if let Some(last_resort) = self.force_as_last_resort(lost.code) {
            remedy = remedy.or(last_resort);
        }
        Words::new(lost.code, lost.text, remedy)
    }

    pub(super) fn not_chosen(&self) -> Words {
        let hosts = self.hosts(denies_vote);
        let text = format!("This partition was denied the vote by {hosts}");
        if self.absent.is_empty() {
            Words::new(
                Code::NotChosen,
                text + ", although it contains all nodes",
                by_hand(format!("run corosync-qnetd-tool doctor on {hosts}")),
            )
        } else {
            let heuristics = match self.report.heuristics.latest {
                Heuristics::Fail => ". The heuristics are failing on this node",
                Heuristics::Pass | Heuristics::Undefined => "",
            };
            Words::new(
                Code::NotChosen,
                format!("{text}, and {}{heuristics}", self.down()),
                Fix::from(self.start_absent()).or("Check the links with corosync-cfgtool -s"),
            )
        }
    }

    pub(super) fn no_quorum(&self) -> Words {
        let waits_for_all = self.votequorum.is_some_and(QuorumView::waits_for_all);
        if self.absent.is_empty() {
            Words::new(
                Code::NoQuorum,
                "All nodes are present and this node has the vote, but votequorum has not reported quorum",
                by_hand(
                    "wait a few seconds. If the problem persists, run corosync-qdevice-tool doctor to check the vote \
                     counts against corosync.conf",
                ),
            )
        } else if waits_for_all {
            Words::new(
                Code::NoQuorum,
                format!("This node has the vote, but {} (wait_for_all)", self.down()),
                Fix::from(Step::StartNodes(self.nodes(&self.absent))).or(CANCEL_WAIT),
            )
        } else if self.votequorum.is_some_and(has_lost_wait) {
            let text = format!(
                "This node is withholding the vote, because {} and may still hold it (wait_for_all)",
                self.down()
            );
            Words::new(Code::NoQuorum, text, self.start_absent())
        } else {
            // corosync may have rejected the vote, because it is already forming another ring.
            Words::new(Code::NoQuorum, sentence(&self.down()), self.start_absent())
        }
    }

    pub(super) fn node_apart(&self) -> Words {
        let apart = self.report.long_apart();
        let who = self.nodes(&apart);
        let text = format!(
            "{} {} not connected to {}",
            sentence(&who),
            verb(&apart, "is", "are"),
            self.hosts(BackingServer::is_connected)
        );
        if self.has_vote_from_elsewhere() {
            // A vote that the member has kept looks the same as that of another arbiter.
            let kept = if self.report.keeps_vote {
                ", which lms with wait_for_all may have kept"
            } else {
                ""
            };
            Words::new(
                Code::NodeApart,
                format!(
                    "{text}, but has a vote{kept}. If that vote comes from another arbiter, a split \
                     could leave both halves quorate"
                ),
                by_hand(format!(
                    "run corosync-qdevice-tool doctor on {who}. If it reaches an arbiter, set the same cluster_name and \
                     quorum.device.net.host in corosync.conf on all nodes. If they already match, a duplicate of an arbiter is \
                     running: run corosync-qnetd-tool nodes on each arbiter host to see which nodes use it"
                )),
            )
        } else {
            Words::new(Code::NodeApart, text, by_hand(apart_fix(&who)))
        }
    }

    pub(super) fn node_missing(&self) -> Words {
        Words::new(
            Code::NodeMissing,
            sentence(&self.down()),
            self.start_absent(),
        )
    }

    pub(super) fn ring_stalled() -> Words {
        let text = "corosync cannot complete a new membership, probably because this node reaches only part of the cluster. \
            Its quorum state may be outdated";
        Words::new(Code::Split, text, by_hand(BROKEN_LINK_FIX))
    }

    pub(super) fn heuristics_fail() -> Words {
        Words::new(
            Code::HeuristicsFail,
            "The heuristics are failing on this node. In a split, a half whose nodes pass them would get the vote instead",
            by_hand("run corosync-qdevice-tool heuristics to see which command fails"),
        )
    }

    pub(super) fn restart_corosync(&self) -> Words {
        let keys = self.report.awaits_corosync_restart.join(", ");
        Words::new(
            Code::RestartCorosync,
            format!("{keys} has changed, but corosync only reads it at startup"),
            Fix::restart_cluster([]),
        )
    }

    pub(super) fn unstable(&self) -> Words {
        let finding = self
            .report
            .unstable
            .clone()
            .map(crate::checks::Finding::from);
        let (text, remedy) = finding
            .map(|one| (one.text, one.remedy))
            .unwrap_or_default();
        Words::new(
            Code::Unstable,
            text,
            remedy.unwrap_or_else(|| by_hand("check the network")),
        )
    }
}

/// Whether a node that the arbiter has chosen casts no vote, because votequorum has ended its wait
/// for all nodes too early.
fn has_lost_wait(view: &QuorumView) -> bool {
    view.has_flag("wait-for-all") && !view.has_vote(view.node)
}

/// Returns the fix for members that are not connected to an arbiter.
///
/// They may be down, because corosync can need much longer than an arbiter to notice that.
pub fn apart_fix(who: &str) -> String {
    format!(
        "run corosync-qdevice-tool doctor on {who}. If you cannot log in there, check the power and the network"
    )
}

/// Second fix for a partition that waits for all nodes.
pub const CANCEL_WAIT: &str = "If you are sure that the missing nodes are down, run corosync-cmapctl -s quorum.cancel_wait_for_all u8 1";

/// Fix for rings that never complete. Restarting a daemon would end the wait that protects diskless
/// SBD.
pub const BROKEN_LINK_FIX: &str = "repair the network between the nodes (corosync-cfgtool -s on each node shows its links), or \
    power off a node at one end of the broken link. Do not restart the daemons or the arbiter";
