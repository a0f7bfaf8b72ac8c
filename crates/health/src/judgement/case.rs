//! The facts that the rules and their wording read from a report.

use super::stale_votes::without_stale_votes;
use crate::fix::{Fix, Step};
use libqdevice::base::phrases::{nodes, verb};
use libqdevice::base::{NodeId, NodeNames, Vote, escape_controls};
use libqdevice::report::{
    AgreementReport, AwaitedFor, BackingServer, Code, DeviceReport, FailureKind, QuorumView,
};

/// Description of a problem, and its fix.
pub(super) struct Words {
    pub(super) code: Code,
    pub(super) text: String,
    pub(super) remedy: Fix,
}

impl Words {
    pub(super) fn new(code: Code, text: impl Into<String>, remedy: impl Into<Fix>) -> Self {
        Self {
            code,
            text: text.into(),
            remedy: remedy.into(),
        }
    }
}

pub(super) const TAKE_OVER: &str = "run corosync-qdevice-tool take-over";

/// A report, and the facts that several rules need.
pub(super) struct Case<'a> {
    pub(super) report: &'a DeviceReport,
    pub(super) votequorum: Option<&'a QuorumView>,
    pub(super) names: NodeNames,
    pub(super) servers: Vec<BackingServer>,
    /// Configured nodes that are not in this partition.
    pub(super) absent: Vec<NodeId>,
    /// The agreement, if it differs from corosync.conf.
    pub(super) change: Option<&'a AgreementReport>,
}

impl<'a> Case<'a> {
    pub(super) fn new(report: &'a DeviceReport, votequorum: Option<&'a QuorumView>) -> Self {
        Self {
            report,
            votequorum,
            names: report.names(),
            servers: report.all_servers(),
            absent: report.absent(),
            change: report.pending_change(),
        }
    }

    /// Returns two names in corosync.conf that lead to the same arbiter, which accepts only one
    /// connection of a node.
    pub(super) fn duplicate_names(&self) -> Option<(&str, &str)> {
        let is_configured = |host| {
            self.report
                .agreement
                .iter()
                .all(|all| all.configured.contains(host))
        };
        self.servers.iter().find_map(|server| {
            let connected = server.same_as.as_ref()?;
            (is_configured(connected) && is_configured(&server.host))
                .then_some((connected.as_str(), server.host.as_str()))
        })
    }

    /// Whether the next step is to run `join` on other nodes. The nodes that are up must first
    /// agree among themselves.
    pub(super) fn waits_for_join(&self) -> bool {
        let missing = self.report.awaited_after_join(&[AwaitedFor::Connection]);
        let disagreements = [AwaitedFor::Configuration, AwaitedFor::OtherServer];
        let do_members_agree = self.report.awaited_after_join(&disagreements).is_empty();
        missing
            .iter()
            .any(|node| do_members_agree || !self.absent.contains(node))
    }

    /// Whether an arbiter is worth repairing. One that corosync.conf no longer lists is not.
    pub(super) fn is_needed(&self, server: &BackingServer) -> bool {
        match self.change {
            Some(change) => change.configured.contains(&server.host),
            None => server.counts,
        }
    }

    /// Whether a member that is not connected to this node's arbiters casts a vote nevertheless.
    pub(super) fn has_vote_from_elsewhere(&self) -> bool {
        // Otherwise the member may have the vote of the arbiters that this node has lost.
        self.reaches_agreed()
            && self.votequorum.is_some_and(|view| {
                let view = without_stale_votes(self.report, view);
                self.report.apart.iter().any(|one| view.has_vote(one.node))
            })
    }

    pub(super) fn has_vote(&self) -> bool {
        self.report.cast.vote == Vote::Ack
    }

    /// Whether a connected server gives this node its vote.
    pub(super) fn is_backed(&self) -> bool {
        let mut servers = self.servers.iter();
        servers.any(|one| one.is_connected() && one.vote == Vote::Ack)
    }

    /// Whether the connected servers that count suffice for the vote.
    pub(super) fn reaches_agreed(&self) -> bool {
        self.report.reaches_arbiters()
    }

    /// Whether this node sees no other node and no server.
    pub(super) fn is_cut_off(&self) -> bool {
        let answers = |one: &BackingServer| one.is_connected() || one.rejects_node();
        self.report.membership.len() == 1 && !self.servers.iter().any(answers)
    }

    /// Whether this node is cut off, and has tried each server without a reply from its host.
    pub(super) fn hears_no_host(&self) -> bool {
        let is_silent = |one: &BackingServer| {
            let failure = one.link.last_failure.as_ref();
            failure.is_some_and(|failure| failure.kind == FailureKind::Unanswered)
        };
        self.is_cut_off() && self.servers.iter().all(is_silent)
    }

    pub(super) fn hosts(&self, matches: impl Fn(&BackingServer) -> bool) -> String {
        let servers = self.servers.iter().filter(|one| matches(one));
        let hosts: Vec<&str> = servers.map(|one| one.host.as_str()).collect();
        escape_controls(hosts.join(", ").into()).into_owned()
    }

    pub(super) fn nodes(&self, ids: &[NodeId]) -> String {
        nodes(&self.names, ids)
    }

    pub(super) fn down(&self) -> String {
        let verb = verb(&self.absent, "is", "are");
        format!("{} {verb} down or cut off", self.nodes(&self.absent))
    }

    pub(super) fn start_absent(&self) -> Step {
        Step::start_or_repair(&self.names, &self.absent)
    }
}

pub(super) fn denies_vote(server: &BackingServer) -> bool {
    server.counts && server.vote == Vote::Nack && server.is_connected() && !server.link.vote_expired
}

pub(super) const fn is_slow(server: &BackingServer) -> bool {
    server.counts && server.link.is_too_slow()
}

pub(super) fn is_missing(server: &BackingServer) -> bool {
    server.counts && !server.is_connected()
}
