//! The sentences of an incident.

use super::entry::between;
use super::incident::{Blackout, End, Fact, Ground, Incident, Period, Step, Wait};
use crate::events::{Restart, Source};
use crate::times::{TimeText, duration};
use libqdevice::base::phrases::{nodes, sentence, verb};
use libqdevice::base::{DisconnectReason, NodeId, ServerLoss, VoteReason, is_unprintable};
use libqdevice::report::Moment;

impl Incident {
    /// Returns the account: what happened to the quorum, the steps, what the daemon cannot know,
    /// and the end. Each element is a line, and a routine incident has only one.
    pub fn account(&self, time_text: TimeText) -> Vec<String> {
        let writer = Writer {
            incident: self,
            time_text,
            start: time_text(self.began_at),
        };
        let lines = if self.is_routine() {
            vec![writer.routine().join(" ")]
        } else {
            writer.full()
        };
        // Parts of an alarm and of the cluster's name come from the network.
        let lines = lines.iter().map(|line| line.replace(is_unprintable, " "));
        lines.collect()
    }

    /// Returns the account after the time of the start, with its further lines indented.
    pub fn paragraph(&self, time_text: TimeText) -> String {
        let lines = self.account(time_text).join("\n    ");
        format!("{} {lines}", time_text(self.began_at))
    }
}

struct Writer<'a> {
    incident: &'a Incident,
    time_text: TimeText,
    /// The formatted start of the incident.
    start: String,
}

/// Nodes that have nearly the same period.
type Group = (Vec<NodeId>, Period);

impl Writer<'_> {
    fn full(&self) -> Vec<String> {
        let incident = self.incident;
        let mut lines = self.headline();
        // On a node, the lack of knowledge may be the main news.
        let mut unknown = self.unknown(&incident.unknown);
        if lines.is_empty() {
            lines.extend(unknown.take());
        }
        // A start is only news after a stop, and a death without a time already mentions it.
        let is_shown = |step: &&Step| {
            let is_told =
                |other: &Step| matches!(other.fact, Fact::DaemonDied { .. }) && other.at == step.at;
            step.at >= incident.began_at
                && (step.fact != Fact::DaemonStarted(None) || !incident.steps.iter().any(is_told))
        };
        let steps: Vec<&Step> = incident.steps.iter().filter(is_shown).collect();
        lines.extend(self.steps(&steps));
        lines.extend(unknown);
        lines.extend(self.ending());
        lines
    }

    fn routine(&self) -> Vec<String> {
        let incident = self.incident;
        let failures: Vec<&Step> = incident.failures().collect();
        let first = self.clause(failures[0]);
        let mut sentences = vec![format!("In cluster {}, {first}.", incident.cluster)];
        let is_update = |step: &&Step| matches!(step.fact, Fact::DaemonStarted(Some(_)));
        let mut others = failures[1..].to_vec();
        others.extend(incident.steps.iter().filter(is_update));
        others.sort_by_key(|step| step.at);
        sentences.extend(self.steps(&others));
        let has_blackout = incident.source == Source::Qnetd && !incident.blackouts.is_empty();
        if has_blackout {
            sentences.extend(self.blackouts());
        }
        sentences.extend(self.outages(&groups(&incident.outages)));
        // It goes without saying that a stopped daemon reports nothing about its own node.
        let mut unknown = incident.unknown.clone();
        unknown.retain(|period| {
            incident.source == Source::Qnetd
                && !has_blackout
                && !failures.iter().any(|it| it.nodes.contains(&period.node))
        });
        sentences.extend(self.unknown(&unknown));
        sentences.extend(self.ending());
        sentences
    }

    /// Returns what happened to the quorum. Empty on a node that does not know.
    fn headline(&self) -> Vec<String> {
        let incident = self.incident;
        let mut groups = groups(&incident.outages);
        let mut lines = Vec::new();
        match (incident.source, &incident.blackouts[..], &groups[..]) {
            (Source::Qdevice, _, [(ids, period), ..]) => {
                let (cluster, who, when) = (&incident.cluster, self.nodes(ids), self.when(period));
                lines.push(format!("In cluster {cluster}, {who} had no quorum {when}."));
                groups.remove(0);
            }
            (Source::Qdevice, _, []) if !incident.unknown.is_empty() => {}
            (_, [], [(ids, period), ..]) => {
                let (who, when) = (self.nodes(ids), self.when(period));
                lines.push(format!("{}, and {who} had none {when}.", self.kept()));
                groups.remove(0);
            }
            (_, [], []) => lines.push(format!("{}.", self.kept())),
            (_, [only], [_]) if only.is_certain => return self.blackouts(),
            (_, [_, ..], _) => lines = self.blackouts(),
        }
        lines.extend(self.outages(&groups));
        lines
    }

    /// Returns the start of a sentence about a cluster that always had a node with quorum.
    fn kept(&self) -> String {
        let incident = self.incident;
        let subject = if incident.has_gap {
            "As far as the history shows, cluster"
        } else {
            "Cluster"
        };
        let place = match incident.kept_on.len() {
            0 => " on at least one node at any time".to_owned(),
            count if count == incident.cluster_size => String::new(),
            _ => format!(" on {}", self.nodes(&incident.kept_on)),
        };
        format!("{subject} {} kept its quorum{place}", incident.cluster)
    }

    fn blackouts(&self) -> Vec<String> {
        let incident = self.incident;
        let (cluster, all) = (&incident.cluster, &incident.blackouts);
        let (shown, rest) = all.split_at(all.len().min(MAX_BLACKOUTS));
        let when = |it: &Blackout| self.uncertain_span(it.is_start_known, it.from, it.until);
        let mut sentences = Vec::new();
        for blackout in shown {
            let when = when(blackout);
            sentences.push(if blackout.is_certain {
                format!("Cluster {cluster} had no quorum {when}.")
            } else {
                format!("No node of cluster {cluster} is known to have had quorum {when}.")
            });
        }
        if let Some(last) = rest.last() {
            let count = rest.len() + incident.omitted.blackouts;
            sentences.push(format!(
                "There {} in which no node is known to have had quorum, the last one {}.",
                more(count, "period"),
                when(last)
            ));
        }
        if incident.restarted.len() >= incident.cluster_size && !incident.is_planned() {
            sentences.push(format!(
                "corosync-qdevice has started again on {}, as after a reboot.",
                self.nodes(&incident.restarted)
            ));
        }
        sentences
    }

    fn outages(&self, groups: &[Group]) -> Vec<String> {
        let (shown, rest) = groups.split_at(groups.len().min(MAX_OUTAGES));
        let mut sentences = Vec::new();
        for (ids, period) in shown {
            let (who, when) = (self.nodes(ids), self.when(period));
            sentences.push(format!("{} had no quorum {when}.", sentence(&who)));
        }
        if let Some((_, last)) = rest.last() {
            sentences.push(format!(
                "There {} on {}, the last one {}.",
                more(rest.len() + self.incident.omitted.outages, "outage"),
                self.nodes(&all_nodes(rest)),
                self.span(last.from_ms, last.until_ms)
            ));
        }
        sentences
    }

    fn when(&self, outage: &Period) -> String {
        let is_brief = |until| between(outage.from_ms, until) < 1_000;
        let span = self.span(outage.from_ms, outage.until_ms);
        if outage.is_start_known && outage.is_end_known {
            span
        } else if !outage.is_end_known && outage.until_ms.is_some_and(is_brief) {
            format!("from {}, for an unknown time", self.time(outage.from_ms))
        } else {
            format!("at least {span}")
        }
    }

    fn steps(&self, steps: &[&Step]) -> Vec<String> {
        let sentence = |step: &&Step| {
            let is_undated =
                matches!(step.fact, Fact::DaemonDied { started_at, .. } if started_at == step.at);
            let when = if is_undated {
                "Before its start at"
            } else if step.is_learnt_late {
                "At some time before"
            } else {
                "At"
            };
            format!("{when} {}, {}.", self.time(step.at), self.clause(step))
        };
        if steps.len() <= FIRST_STEPS + 1 + LAST_STEPS {
            return steps.iter().map(sentence).collect();
        }
        let omitted = steps.len() - FIRST_STEPS - LAST_STEPS;
        let mut sentences: Vec<String> = steps[..FIRST_STEPS].iter().map(sentence).collect();
        sentences.push(format!(
            "{} more changes followed, which history --events lists.",
            omitted + self.incident.omitted.steps
        ));
        sentences.extend(steps[FIRST_STEPS + omitted..].iter().map(sentence));
        sentences
    }

    fn unknown(&self, periods: &[Period]) -> Option<String> {
        let groups = groups(periods);
        let describe = |(ids, period): &Group| {
            let when = self.uncertain_span(period.is_start_known, period.from_ms, period.until_ms);
            format!("{} had quorum {when}", self.nodes(ids))
        };
        let what = match &groups[..] {
            [] => return None,
            [one] => describe(one),
            [one, two] => format!("{}, or whether {}", describe(one), describe(two)),
            _ => format!(
                "{} had quorum during {} periods without reports",
                self.nodes(&all_nodes(&groups)),
                groups.len() + self.incident.omitted.unknown
            ),
        };
        Some(format!("{} cannot know whether {what}.", self.observer()))
    }

    fn ending(&self) -> Vec<String> {
        let incident = self.incident;
        let at = self.time(incident.changed_at);
        let is_start_known = !incident.failures().next().is_some_and(
            |step| matches!(step.fact, Fact::DaemonDied { started_at, .. } if started_at == step.at),
        );
        let after = if is_start_known {
            let millis = between(incident.began_at, incident.changed_at);
            format!(", after {}", duration(millis))
        } else {
            String::new()
        };
        let mut sentences = Vec::new();
        if incident.repetitions > 0 {
            let count = incident.repetitions + 1;
            sentences.push(format!(
                "The failure occurred {count} times, with recoveries in between."
            ));
        }
        sentences.push(match incident.end {
            End::Healthy => format!("The cluster was healthy again at {at}{after}."),
            End::Unmonitored => format!("This host has not monitored the cluster since {at}."),
            End::Ongoing => "The history shows no recovery yet.".to_owned(),
        });
        if incident.has_gap {
            sentences.push("Events are missing, so this account may be incomplete.".to_owned());
        }
        sentences
    }

    fn clause(&self, step: &Step) -> String {
        let who = self.nodes(&step.nodes);
        let daemon = match self.incident.source {
            Source::Qnetd => "the arbiter",
            Source::Qdevice => "corosync-qdevice on this node",
        };
        match &step.fact {
            // A node sees only that the other daemon has ended before its node has left.
            Fact::NodeStopped if self.incident.source == Source::Qdevice => {
                format!("{who} stopped corosync-qdevice and left")
            }
            Fact::NodeStopped => format!("{who} stopped corosync-qdevice cleanly"),
            Fact::NodeRestarted => format!("{who} restarted corosync-qdevice"),
            Fact::Disconnected(reason) => disconnect_text(&who, *reason),
            Fact::Left => format!("{who} dropped out of the membership"),
            Fact::Split(parts) => {
                let list = |part: &Vec<NodeId>| format!("({})", self.incident.names.list(part));
                let parts: Vec<String> = parts.iter().map(list).collect();
                format!("the cluster split into {}", parts.join(" and "))
            }
            Fact::ArbiterLost(loss) => loss_text(*loss).to_owned(),
            Fact::ArbiterUnavailable(loss) => {
                format!("this node could not connect, because {}", loss_text(*loss))
            }
            Fact::Rejected(loss, why) if why.is_empty() => loss_text(Some(*loss)).to_owned(),
            Fact::Rejected(loss, why) => format!("{} ({why})", loss_text(Some(*loss))),
            Fact::BackupEnds => "the events that were restored from a backup end".into(),
            Fact::DaemonStopped => format!("{daemon} was stopped cleanly"),
            Fact::DaemonDied { restart, .. } => {
                let host = match restart {
                    Some(Restart::Host) => ", and its host rebooted, as after a power failure",
                    Some(Restart::Daemon) => ", but its host kept running",
                    None => "",
                };
                format!("{daemon} went down without a clean stop{host}")
            }
            Fact::Alarm(summary) => format!("{daemon} raised an alarm: {summary}"),
            Fact::DaemonStarted(None) => format!("{daemon} started"),
            Fact::DaemonStarted(Some(version)) => {
                format!("{daemon} started with the new version {version}")
            }
            Fact::HeuristicsFailed => format!("the heuristics of {who} failed"),
            Fact::Granted(ground, waits) if waits.is_empty() => self.grant(&step.nodes, ground),
            Fact::Granted(ground, waits) => {
                let grant = self.grant(&step.nodes, ground);
                format!("{grant}. It had waited {}", self.waits(waits))
            }
            Fact::Unanswered => format!(
                "the arbiter sent the vote to {who}, which then timed out, so no node is known to \
                 have got it"
            ),
            Fact::NotGranted(waits) => format!(
                "the partition of {who} was chosen for the vote, but the choice changed after it \
                 had waited {}",
                self.waits(waits)
            ),
            Fact::Denied(_) if step.nodes.is_empty() => "no partition could get the vote".into(),
            Fact::Denied(VoteReason::ServerDecision) => {
                format!("the arbiter denied {who} the vote")
            }
            Fact::Denied(reason) => format!("{who} lost the vote, because {}", reason.clause()),
            Fact::AwaitsAllNodes => "the arbiter withheld the vote until all nodes had connected, \
                                     because the cluster had used another arbiter"
                .to_owned(),
            Fact::Removed => format!(
                "{who} {} still absent without an alarm, as after a removal from the cluster",
                verb(&step.nodes, "was", "were")
            ),
        }
    }

    fn grant(&self, winners: &[NodeId], ground: &Ground) -> String {
        let who = self.nodes(winners);
        let why = match ground {
            Ground::Rule(VoteReason::Alone | VoteReason::ServerDecision)
                if winners.len() == 1 && self.incident.kept_on == winners =>
            {
                return format!("{who} got the vote and kept running alone");
            }
            Ground::Rule(VoteReason::ServerDecision) => String::new(),
            Ground::Rule(reason) => format!(", because {}", reason.clause()),
            Ground::Heuristics(ids) => {
                format!(", because the heuristics failed on {}", self.nodes(ids))
            }
        };
        format!("the partition of {who} got the vote{why}")
    }

    fn waits(&self, waits: &[(Wait, u64)]) -> String {
        let describe = |(wait, millis): &(Wait, u64)| {
            let what = match wait {
                Wait::Reports => "the other nodes to report or time out".to_owned(),
                Wait::Expiry(node) => format!("{}'s vote to expire", self.nodes(&[*node])),
                Wait::Withdrawal => "an earlier vote to be withdrawn or to expire".to_owned(),
                Wait::Decision => "the arbiter".to_owned(),
            };
            format!("{} for {what}", duration(*millis))
        };
        let texts: Vec<String> = waits.iter().map(describe).collect();
        texts.join(", and ")
    }

    const fn observer(&self) -> &'static str {
        match self.incident.source {
            Source::Qnetd => "The arbiter",
            Source::Qdevice => "This daemon",
        }
    }

    fn nodes(&self, ids: &[NodeId]) -> String {
        nodes(&self.incident.names, ids)
    }

    fn span(&self, from: Moment, until: Option<Moment>) -> String {
        let start = self.time(from);
        let Some(until) = until else {
            return format!("from {start} on");
        };
        let length = duration(between(from, until));
        format!("from {start} to {} ({length})", self.time(until))
    }

    /// Formats a time without reports. After a crash, `from` is only the earliest possible start.
    fn uncertain_span(&self, is_start_known: bool, from: Moment, until: Option<Moment>) -> String {
        match (is_start_known, until) {
            (true, Some(_)) => self.span(from, until),
            (true, None) => format!("after {}", self.time(from)),
            (false, Some(until)) => format!("for some time before {}", self.time(until)),
            (false, None) => "since this daemon went down".to_owned(),
        }
    }

    /// Formats a time, without its date and zone if they are those of the start.
    fn time(&self, at: Moment) -> String {
        let text = (self.time_text)(at);
        let own: Vec<&str> = text.split(' ').collect();
        match (&own[..], &self.start.split(' ').collect::<Vec<_>>()[..]) {
            ([date, time, zone], [start_date, _, start_zone])
                if date == start_date && zone == start_zone =>
            {
                (*time).to_owned()
            }
            _ => text,
        }
    }
}

/// Groups consecutive periods that differ only by the moment at which each node has noticed them.
fn groups(periods: &[Period]) -> Vec<Group> {
    const CLOSE_MS: u64 = 1_000;
    let is_close = |one: Moment, other: Moment| one.0.abs_diff(other.0) <= CLOSE_MS;
    let mut groups: Vec<Group> = Vec::new();
    for period in periods {
        let is_same = |(ids, first): &&mut Group| {
            let has_same_end = match (first.until_ms, period.until_ms) {
                (Some(one), Some(other)) => is_close(one, other),
                (one, other) => one == other,
            };
            has_same_end
                && is_close(first.from_ms, period.from_ms)
                && first.is_start_known == period.is_start_known
                && first.is_end_known == period.is_end_known
                && !ids.contains(&period.node)
        };
        match groups.last_mut().filter(is_same) {
            Some((ids, _)) => {
                ids.push(period.node);
                ids.sort_unstable();
            }
            None => groups.push((vec![period.node], *period)),
        }
    }
    groups
}

fn more(count: usize, noun: &str) -> String {
    match count {
        1 => format!("was 1 more {noun}"),
        _ => format!("were {count} more {noun}s"),
    }
}

fn all_nodes(groups: &[Group]) -> Vec<NodeId> {
    let mut ids: Vec<NodeId> = groups.iter().flat_map(|(ids, _)| ids.clone()).collect();
    ids.sort_unstable();
    ids.dedup();
    ids
}

fn disconnect_text(who: &str, reason: Option<DisconnectReason>) -> String {
    match reason {
        Some(DisconnectReason::Silent) => format!("{who} stopped responding"),
        Some(DisconnectReason::Closed) | None => format!("{who} disconnected from the arbiter"),
        Some(DisconnectReason::SendFailed) => format!("{who} stopped reading from the arbiter"),
        Some(DisconnectReason::Revoked) => {
            format!("the arbiter disconnected {who} because of a revoked certificate")
        }
        Some(DisconnectReason::Refused) => format!("the arbiter rejected a message of {who}"),
        Some(DisconnectReason::Asked) => format!("an administrator disconnected {who}"),
    }
}

const fn loss_text(loss: Option<ServerLoss>) -> &'static str {
    match loss {
        Some(ServerLoss::Closed) => "the connection to the arbiter was closed",
        Some(ServerLoss::LinkFailed) | None => "the connection to the arbiter failed",
        Some(ServerLoss::Unreachable) => "the arbiter was unreachable",
        Some(ServerLoss::ConnectTimeout) => "the arbiter did not respond in time",
        Some(ServerLoss::TlsFailed) => "the TLS handshake with the arbiter failed",
        Some(ServerLoss::Silent) => "the arbiter stopped responding",
        Some(ServerLoss::Overslept) => "this daemon resumed after it had been suspended",
        Some(ServerLoss::TooFewServers) => "too few arbiters voted for this node",
        Some(ServerLoss::Misbehaved) => "the arbiter violated the protocol",
        Some(ServerLoss::Refused) => "the arbiter rejected this node",
        Some(ServerLoss::Incompatible) => "the arbiter had incompatible settings",
        Some(ServerLoss::Corosync) => "corosync on this node became unavailable",
        Some(ServerLoss::Heuristics) => "the first run of the heuristics timed out",
        Some(ServerLoss::Shutdown) => "this daemon was shutting down",
    }
}

/// Numbers of outages and blackouts that get a sentence of their own.
const MAX_OUTAGES: usize = 3;
const MAX_BLACKOUTS: usize = 2;

/// Numbers of steps that the account of a long incident keeps at its start and at its end.
const FIRST_STEPS: usize = 8;
const LAST_STEPS: usize = 3;
