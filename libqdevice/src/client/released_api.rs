//! [`Client`] and [`ServerSet`] of earlier releases, as wrappers around [`Node`]. Our programs do
//! not use them.

use super::arbiters::StoredAgreement;
use super::config::{ClientConfig, HeuristicsPlan};
use super::diagnostics::status::link_text;
use super::event::{Action, Event, Link};
use super::node::{Node, StartFacts};
use crate::base::{Diagnostic, Time, Verbosity};
use crate::vote::StrategyFault;
use std::ops::Deref;
use std::sync::OnceLock;

/// One cluster node and its connection to one server. See [`Node`].
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct Client {
    node: Node,
    /// Configuration with the name of this server.
    config: ClientConfig,
    server: usize,
    start: (StartFacts, u64),
}

impl Client {
    /// Creates a client without a membership. See [`Node::new`].
    pub fn new(config: ClientConfig, start: StartFacts, seed: u64) -> Result<Self, StrategyFault> {
        Ok(Self {
            node: Node::new(config.clone(), start.clone(), |_| start.last_server, seed)?,
            config,
            server: 0,
            start: (start, seed),
        })
    }

    /// Returns the current configuration, including changes by reloads.
    pub const fn config(&self) -> &ClientConfig {
        &self.config
    }

    /// Returns the current heuristics settings, including changes by reloads.
    pub const fn heuristics(&self) -> &HeuristicsPlan {
        &self.config.heuristics
    }

    /// Handles an event at `now` and appends the resulting actions to `out`.
    pub fn handle(&mut self, now: Time, event: Event, out: &mut Vec<Action>) {
        self.call(out, |node, actions| node.handle(now, event, actions));
    }

    /// Runs the timers that are due at `now`.
    pub fn handle_timeout(&mut self, now: Time, out: &mut Vec<Action>) {
        self.call(out, |node, actions| node.handle_timeout(now, actions));
    }

    /// Returns when to call [`handle_timeout`](Self::handle_timeout) next.
    pub fn next_deadline(&self) -> Option<Time> {
        self.node.next_deadline()
    }

    fn call(
        &mut self,
        out: &mut Vec<Action>,
        call: impl FnOnce(&mut Node, &mut Vec<(usize, Action)>),
    ) {
        let mut actions = Vec::new();
        call(&mut self.node, &mut actions);
        self.config.clone_from(self.node.config());
        out.extend(actions.into_iter().map(|(_, action)| action));
    }
}

/// Returns the status text of a client. `wall` formats a time as local time: `YYYY-MM-DDThh:mm:ss`.
pub fn status_text(client: &Client, verbosity: Verbosity, wall: &dyn Fn(Time) -> String) -> String {
    let view = client.node.view();
    link_text(&view, client.server, verbosity, wall)
}

/// One cluster node and its servers. See [`Node`].
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct ServerSet {
    node: Node,
    /// Copies for [`clients`](Self::clients), made on request.
    clients: Diagnostic<OnceLock<Vec<Client>>>,
}

impl Deref for ServerSet {
    type Target = Node;

    fn deref(&self) -> &Node {
        &self.node
    }
}

impl ServerSet {
    /// Creates a set from new clients of all servers.
    ///
    /// # Panics
    ///
    /// `clients` is empty.
    pub fn new(clients: Vec<Client>) -> Self {
        let hosts: Vec<&str> = clients
            .iter()
            .map(|client| client.config.host.as_str())
            .collect();
        let config = ClientConfig {
            host: hosts.join(","),
            has_several_servers: clients.len() > 1,
            ..clients[0].config.clone()
        };
        let (start, seed) = clients[0].start.clone();
        let node = Node::new(config, start, |host| last_server_at(host, &clients), seed);
        Self::of(node.expect("the first client has passed the same checks"))
    }

    fn of(node: Node) -> Self {
        Self {
            node,
            clients: Diagnostic::default(),
        }
    }

    /// See [`Node::agreeing`].
    #[must_use]
    pub fn agreeing(self, stored: StoredAgreement, number: u64) -> Self {
        Self::of(self.node.agreeing(stored, number))
    }

    /// Returns the clients in the order of the configuration.
    pub fn clients(&self) -> &[Client] {
        self.clients.get_or_init(|| {
            let hosts = self.hosts().enumerate();
            hosts
                .map(|(server, host)| self.client(server, host))
                .collect()
        })
    }

    fn client(&self, server: usize, host: &str) -> Client {
        Client {
            node: self.node.clone(),
            config: ClientConfig {
                host: host.to_owned(),
                ..self.config().clone()
            },
            server,
            start: Default::default(),
        }
    }

    /// See [`Node::handle_link`].
    pub fn handle_link(
        &mut self,
        now: Time,
        server: usize,
        link: Link,
        out: &mut Vec<(usize, Action)>,
    ) {
        self.node_mut().handle_link(now, server, link, out);
    }

    /// See [`Node::handle`].
    pub fn handle(&mut self, now: Time, event: Event, out: &mut Vec<(usize, Action)>) {
        self.node_mut().handle(now, event, out);
    }

    /// See [`Node::handle_timeout`].
    pub fn handle_timeout(&mut self, now: Time, out: &mut Vec<(usize, Action)>) {
        self.node_mut().handle_timeout(now, out);
    }

    fn node_mut(&mut self) -> &mut Node {
        self.clients.take();
        &mut self.node
    }

    /// See [`Node::next_deadline`].
    pub fn next_deadline(&self) -> Option<Time> {
        self.node.next_deadline()
    }

    /// See [`Node::config`].
    pub const fn config(&self) -> &ClientConfig {
        self.node.config()
    }

    /// Returns the current heuristics settings, including changes by reloads.
    pub const fn heuristics(&self) -> &HeuristicsPlan {
        &self.config().heuristics
    }

    /// See [`View::names_servers`](super::View::names_servers).
    pub fn is_combined(&self) -> bool {
        self.view().names_servers()
    }

    /// See [`View::is_cast`](super::View::is_cast).
    pub fn is_cast(&self) -> bool {
        self.view().is_cast()
    }

    /// See [`View::suffice`](super::View::suffice).
    pub fn suffice(&self, backs: impl Fn(usize) -> bool) -> bool {
        self.view().suffice(backs)
    }

    /// See [`View::reaches_majority`](super::View::reaches_majority).
    pub fn reaches_majority(&self) -> bool {
        self.view().reaches_majority()
    }

    /// See [`View::backing`](super::View::backing).
    pub fn backing(&self) -> (usize, usize) {
        self.view().backing()
    }
}

fn last_server_at(host: &str, clients: &[Client]) -> Option<u64> {
    let client = clients.iter().find(|client| client.config.host == host)?;
    client.start.0.last_server
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::NodeList;
    use crate::client::tests::harness::{Bench, RING, config, config_with_servers, node};
    use crate::client::{Corosync, summary};

    const NOW: Time = Time::from_millis(1_000);

    fn start() -> StartFacts {
        StartFacts {
            expected_votes: 3,
            ..StartFacts::default()
        }
    }

    fn membership() -> Event {
        let nodes = NodeList::of_ids([1]);
        Event::Corosync(Corosync::Membership { ring: RING, nodes })
    }

    #[test]
    fn client_acts_like_node() {
        let (mut client, mut actions) = (Client::new(config(), start(), 7).unwrap(), Vec::new());
        client.handle(NOW, membership(), &mut actions);
        client.handle_timeout(client.next_deadline().unwrap(), &mut actions);
        let (mut node, mut expected) = (node(config(), start(), 7), Vec::new());
        node.handle(NOW, membership(), &mut expected);
        node.handle_timeout(node.next_deadline().unwrap(), &mut expected);
        assert!(actions.contains(&Action::Connect));
        assert!(actions.iter().eq(expected.iter().map(|(_, action)| action)));
    }

    #[test]
    fn server_set_has_a_client_for_each_server() {
        let configs = config_with_servers(&["a", "b", "c"]).each_server();
        let client = |config| Client::new(config, start(), 7).unwrap();
        let mut servers = ServerSet::new(configs.into_iter().map(client).collect())
            .agreeing(StoredAgreement::default(), 1);
        let text = |servers: &ServerSet| {
            status_text(&servers.clients()[1], Verbosity::Brief, &|_| String::new())
        };
        assert!(text(&servers).contains("QNetd host:\t\tb:5403"));
        let mut actions = Vec::new();
        servers.handle(NOW, membership(), &mut actions);
        assert!(actions.contains(&(2, Action::Connect)));
        assert!(text(&servers).contains("Membership node list:\t1\n"));
        assert_eq!(servers.clients()[2].config().host, "c");
        assert_eq!(
            summary(&servers),
            "0 of 3 arbiters grant the vote, voting no"
        );
    }

    #[test]
    fn server_set_acts_like_node() {
        let state = |set: &ServerSet| {
            (
                set.is_combined(),
                set.is_cast(),
                set.reaches_majority(),
                set.backing(),
            )
        };
        let voting = ServerSet::of(Bench::voting().node);
        assert_eq!(state(&voting), (false, true, true, (1, 1)));

        let mut node = node(config_with_servers(&["a", "b", "c"]), start(), 7);
        node.handle(NOW, membership(), &mut Vec::new());
        let mut set = ServerSet::of(node.clone());
        assert_eq!(state(&set), (true, false, false, (0, 3)));
        assert!(set.suffice(|server| server > 0) && !set.suffice(|server| server == 0));
        let (mut actions, mut expected) = (Vec::new(), Vec::new());
        set.handle_link(NOW, 1, Link::Up, &mut actions);
        node.handle_link(NOW, 1, Link::Up, &mut expected);
        set.handle_timeout(set.next_deadline().unwrap(), &mut actions);
        node.handle_timeout(node.next_deadline().unwrap(), &mut expected);
        assert_eq!((actions, set.node), (expected, node));
    }
}
