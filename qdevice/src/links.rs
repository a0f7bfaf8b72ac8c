//! Connections to all servers of the cluster.

use crate::link::Link;
use libqdevice::client::{Link as Event, Node};
use qdevice_pki::tls::Connector;
use std::future::{Future, poll_fn};
use std::task::Poll;

/// One connection for each server, in the order of the configuration.
pub(crate) struct Links(Vec<Link>);

impl Links {
    pub(crate) fn new(first: Link) -> Self {
        Self(vec![first])
    }

    /// Returns the connection to a server.
    pub(crate) fn to(&mut self, server: usize) -> &mut Link {
        &mut self.0[server]
    }

    /// Adds a connection for each new server. The servers of a node have the same port and
    /// settings.
    pub(crate) fn add_missing(&mut self, node: &Node) {
        for host in node.hosts().skip(self.0.len()) {
            let link = self.0[0].to_other(host);
            self.0.push(link);
        }
    }

    /// Lets each link that has reached another server than the agreed one look for the arbiter at
    /// its other addresses.
    pub(crate) fn avoid_foreign_servers(&mut self, node: &Node) {
        let view = node.view();
        for (server, link) in self.0.iter_mut().enumerate() {
            match link.probe() {
                Some(probe) if view.is_foreign(server) => probe.search_elsewhere(),
                Some(probe) => probe.stay(),
                None => {}
            }
        }
    }

    /// Replaces the TLS configuration for later connections.
    pub(crate) fn set_connector(&mut self, connector: &Connector) {
        for link in &mut self.0 {
            link.set_connector(connector.clone());
        }
    }

    /// Returns the next event, with the index of its server. Cancel safe.
    pub(crate) async fn next(&mut self) -> (usize, Event) {
        if let [link] = &mut self.0[..] {
            return (0, link.next().await);
        }
        let links = self.0.iter_mut().enumerate();
        let mut events: Vec<_> = links
            .map(|(server, link)| Box::pin(async move { (server, link.next().await) }))
            .collect();
        poll_fn(|context| {
            for event in &mut events {
                if let ready @ Poll::Ready(_) = event.as_mut().poll(context) {
                    return ready;
                }
            }
            Poll::Pending
        })
        .await
    }
}
