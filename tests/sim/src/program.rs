//! A running program: ours, or the model of the C program.

use crate::c_model::{CDevice, CServer};
use libqdevice::base::Time;
use libqdevice::client::{self, Link, Node};
use libqdevice::server::{self, Server};

/// A running `corosync-qdevice`.
#[derive(Debug)]
pub(crate) enum DeviceProgram {
    Ours(Box<Node>),
    C(Box<CDevice>),
}

/// Actions of a node, each with the index of its connection.
pub(crate) type DeviceActions = Vec<(usize, client::Action)>;

impl DeviceProgram {
    pub(crate) fn ours(&self) -> Option<&Node> {
        match self {
            Self::Ours(node) => Some(node),
            Self::C(_) => None,
        }
    }

    /// Returns whether the node takes itself for connected to enough servers.
    pub(crate) fn is_connected(&self) -> bool {
        match self {
            Self::Ours(node) => node.view().reaches_majority(),
            Self::C(device) => device.is_online(),
        }
    }

    pub(crate) fn handle(&mut self, now: Time, event: client::Event) -> DeviceActions {
        match self {
            Self::Ours(node) => collect(|out| node.handle(now, event, out)),
            Self::C(device) => on_only_connection(device.handle(now, event)),
        }
    }

    pub(crate) fn handle_link(&mut self, now: Time, server: usize, event: Link) -> DeviceActions {
        match self {
            Self::Ours(node) => collect(|out| node.handle_link(now, server, event, out)),
            Self::C(_) => self.handle(now, client::Event::Link(event)),
        }
    }

    pub(crate) fn handle_timeout(&mut self, now: Time) -> DeviceActions {
        match self {
            Self::Ours(node) => collect(|out| node.handle_timeout(now, out)),
            Self::C(device) => on_only_connection(device.handle_timeout(now)),
        }
    }

    pub(crate) fn next_deadline(&self) -> Option<Time> {
        match self {
            Self::Ours(node) => node.next_deadline(),
            Self::C(device) => device.next_deadline(),
        }
    }
}

/// A running `corosync-qnetd`.
#[derive(Debug)]
pub(crate) enum ServerProgram {
    Ours(Box<Server>),
    C(Box<CServer>),
}

impl ServerProgram {
    pub(crate) fn ours(&self) -> Option<&Server> {
        match self {
            Self::Ours(server) => Some(server),
            Self::C(_) => None,
        }
    }

    pub(crate) fn handle(&mut self, now: Time, event: server::Event) -> Vec<server::Action> {
        match self {
            Self::Ours(server) => collect(|out| server.handle(now, event, out)),
            Self::C(server) => collect(|out| server.handle(now, event, out)),
        }
    }

    pub(crate) fn handle_timeout(&mut self, now: Time) -> Vec<server::Action> {
        match self {
            Self::Ours(server) => collect(|out| server.handle_timeout(now, out)),
            Self::C(server) => collect(|out| server.handle_timeout(now, out)),
        }
    }

    pub(crate) fn next_deadline(&self) -> Option<Time> {
        match self {
            Self::Ours(server) => server.next_deadline(),
            Self::C(server) => server.next_deadline(),
        }
    }
}

fn collect<T>(act: impl FnOnce(&mut Vec<T>)) -> Vec<T> {
    let mut actions = Vec::new();
    act(&mut actions);
    actions
}

fn on_only_connection(actions: Vec<client::Action>) -> DeviceActions {
    actions.into_iter().map(|action| (0, action)).collect()
}
