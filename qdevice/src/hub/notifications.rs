//! Passes the notifications of corosync to the node.

use super::{Ended, Hub};
use crate::resolve::resolve_nodes;
use libqdevice::base::{Heuristics, NodeId, TlsSupport};
use libqdevice::client::{
    ClusterConfig, CmapSnapshot, Corosync as FromCorosync, Event, unresolved_names,
};
use libqdevice::report::HeuristicsMode;
use qdevice_corosync::{Corosync, CsError, Event as CorosyncEvent};
use qdevice_system::{clock, proxmox, sbd};
use std::time::Duration;
use tokio::time::{Instant, timeout, timeout_at};

/// Time for which a stop waits for cmap, which does not reply during a membership change.
const LAST_READ_TIME: Duration = Duration::from_millis(500);

/// Time for which a stop waits for the news that corosync has died before it.
const LAST_NEWS_TIME: Duration = Duration::from_millis(20);

impl<C: Corosync> Hub<'_, C> {
    /// Handles the signal to stop. systemd also sends it after a crash of corosync, and it can
    /// overtake the notification of that crash.
    pub(super) async fn begin_stop(&mut self) -> Option<Ended> {
        let end = Instant::now() + LAST_NEWS_TIME;
        while Instant::now() < end {
            let Ok(event) = timeout_at(end, self.corosync.next_event()).await else {
                break;
            };
            if let Some(ended) = self.on_corosync(event).await {
                return Some(ended);
            }
        }
        self.record_stop().await;
        self.report_end_of_tls().await
    }

    pub(super) async fn on_corosync(&mut self, event: CorosyncEvent) -> Option<Ended> {
        self.idle.end();
        let event = match event {
            CorosyncEvent::Votequorum(running) => FromCorosync::Votequorum(running),
            CorosyncEvent::WaitsForAll(is_waiting) => FromCorosync::WaitsForAll(is_waiting),
            CorosyncEvent::Membership { ring, nodes } => {
                self.event_publisher.publish(|builder, events| {
                    builder.learn_names(&self.node.config().names);
                    builder.membership(ring, &nodes, events);
                });
                self.node.set_diskless_sbd(sbd::runs_without_disk());
                self.node.set_proxmox(proxmox::is_running());
                FromCorosync::Membership { ring, nodes }
            }
            CorosyncEvent::RingStalled => {
                self.is_ring_stalled = true;
                return None;
            }
            CorosyncEvent::Quorum { quorate, nodes } => {
                self.is_ring_stalled = false;
                self.event_publisher
                    .publish(|builder, events| builder.quorum(quorate, events));
                FromCorosync::Quorum { quorate, nodes }
            }
            CorosyncEvent::ExpectedVotes(votes) => {
                let nodes = self.node.config().nodes.ids().collect();
                let facts = self.vote_facts(nodes).await;
                FromCorosync::ExpectedVotes { votes, facts }
            }
            CorosyncEvent::Config(snapshot) if unresolved_names(&snapshot).is_empty() => {
                return self.on_config(&snapshot).await;
            }
            CorosyncEvent::Config(snapshot) => {
                self.resolving = Some(Box::pin(resolve_nodes(snapshot)));
                return None;
            }
            CorosyncEvent::Group(members) => {
                self.node_health().on_group(clock::now(), &members);
                FromCorosync::Group(members)
            }
            CorosyncEvent::NoGroup => FromCorosync::NoGroup,
            CorosyncEvent::DaemonEnded(node) => {
                self.node_health().on_daemon_ended(clock::now(), node);
                return None;
            }
            CorosyncEvent::Announced { node, text } => FromCorosync::Announced { node, text },
            CorosyncEvent::Lost(service) => {
                FromCorosync::Closed(format!("Can't dispatch {service} messages"))
            }
        };
        self.handle(Event::Corosync(event)).await
    }

    pub(super) async fn on_config(&mut self, snapshot: &CmapSnapshot) -> Option<Ended> {
        self.resolving = None;
        self.debug.apply(snapshot);
        tracing::debug!("Configuration possibly changed");
        let config = ClusterConfig::from_cmap(snapshot, self.settings);
        let nodes = config
            .as_ref()
            .map_or(&self.node.config().nodes, |config| &config.nodes)
            .ids()
            .collect();
        let facts = self.vote_facts(nodes).await;
        let reloaded = FromCorosync::Reloaded { config, facts };
        let ended = self.handle(Event::Corosync(reloaded)).await;
        self.publish_heuristics();
        ended
    }

    /// Announces a new result of the heuristics. They have none after a reload has removed them,
    /// even if a run ends later.
    pub(super) fn publish_heuristics(&mut self) {
        if self.node.config().heuristics.mode == HeuristicsMode::Off {
            self.heuristics.forget_last();
        }
        let last = self.heuristics.last();
        let result = last.map_or(Heuristics::Undefined, |run| run.result);
        self.event_publisher
            .publish(|builder, events| builder.heuristics(result, events));
    }

    /// Applies a reload with `tls: off` whose notification the signal to stop has overtaken.
    ///
    /// The next process uses no certificate, so only this one can tell the servers that the cluster
    /// no longer requires TLS.
    pub(super) async fn report_end_of_tls(&mut self) -> Option<Ended> {
        if self.node.config().profile.tls != TlsSupport::Required {
            return None;
        }
        let Ok(Ok(snapshot)) = timeout(LAST_READ_TIME, self.corosync.snapshot()).await else {
            return None;
        };
        let profile = ClusterConfig::from_cmap(&snapshot, self.settings)
            .ok()?
            .profile?;
        if profile.tls != TlsSupport::Unsupported {
            return None;
        }
        self.on_config(&snapshot).await
    }

    async fn vote_facts(&mut self, nodes: Vec<NodeId>) -> libqdevice::vote::VoteFacts {
        tokio::select! {
            biased;
            facts = self.corosync.vote_facts(nodes.clone()) => facts,
            () = self.signals.shutdown_timeout() => {
                let failed = |node| (node, Err(CsError::TIMEOUT.to_string()));
                nodes.into_iter().map(failed).collect()
            }
        }
    }
}
