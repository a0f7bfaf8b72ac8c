//! The goal of a command, and the replies of the arbiters that it concerns.

use libqdevice::base::{Algorithm, NodeId, host_text};
use libqdevice::client::ClientConfig;
use qdevice_admin::{Enrolment, Terms};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::net::IpAddr;

#[derive(Debug, Clone)]
pub(super) enum Wish {
    Join(Join),
    SetArbiters(SetArbiters),
    Remove,
}

#[derive(Debug, Clone, Default)]
pub(super) struct Join {
    /// Arbiter of the token, if there is one.
    pub(super) arbiter: Option<Address>,
    pub(super) algorithm: Option<Algorithm>,
    /// Whether to replace a certificate that works.
    pub(super) renew: bool,
    /// The administrator's word that the absent nodes, or their arbiter, are off.
    pub(super) take_over: bool,
    /// `None` until this command has got a certificate.
    pub(super) enrolled: Option<Enrolled>,
    /// Statements of the arbiter of the token. They outlast the token, which the certificate may
    /// use up.
    pub(super) terms: Terms,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Enrolled {
    /// The node had no certificate, or one of the same CA.
    WithSameCa,
    WithOtherCa,
}

#[derive(Debug, Clone)]
pub(super) struct SetArbiters {
    pub(super) hosts: Vec<String>,
    /// `None` keeps the port.
    pub(super) port: Option<u16>,
    /// See [`Join::take_over`].
    pub(super) take_over: bool,
}

impl Wish {
    pub(super) const fn takes_over(&self) -> bool {
        match self {
            Self::Join(Join { take_over, .. })
            | Self::SetArbiters(SetArbiters { take_over, .. }) => *take_over,
            Self::Remove => false,
        }
    }

    /// Whether this is `join` with a token, even if the token has been used by now.
    pub(super) const fn has_token(&self) -> bool {
        matches!(self, Self::Join(join) if join.arbiter.is_some())
    }

    pub(super) fn note_terms(&mut self, terms: Option<Terms>) {
        if let (Self::Join(join), Some(terms)) = (self, terms) {
            join.terms = terms;
        }
    }

    /// Leaves out what a new certificate has fulfilled.
    pub(super) const fn note_certificate(&mut self, is_other_ca: bool) {
        if let Self::Join(join) = self {
            join.enrolled = Some(if is_other_ca {
                Enrolled::WithOtherCa
            } else {
                Enrolled::WithSameCa
            });
        }
    }
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Address {
    pub(super) host: String,
    pub(super) port: u16,
}

impl Address {
    pub(super) fn new(host: &str, port: u16) -> Self {
        let host = host.to_owned();
        Self { host, port }
    }

    /// Returns the addresses of these hosts, which all use the same port.
    pub(super) fn each(hosts: &[String], port: u16) -> Vec<Self> {
        hosts.iter().map(|host| Self::new(host, port)).collect()
    }
}

impl fmt::Display for Address {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&host_text(&self.host, self.port))
    }
}

/// Results of the trials before a plan. The arbiters reply to this node with its present
/// certificates.
#[derive(Debug, Clone, Default)]
pub(super) struct Answers {
    /// Reply of the arbiter of the token.
    pub(super) enrolment: Option<Enrolment>,
    /// Statements of the arbiter of the token, if it has been asked.
    pub(super) terms: Option<Terms>,
    pub(super) arbiters: BTreeMap<Address, Answer>,
    /// Arbiters that count and are connected, but that would not accept a new connection. Each has
    /// a reason.
    pub(super) lost_at_restart: BTreeMap<String, String>,
    /// Whether this command has already got a certificate of another CA.
    pub(super) has_new_ca: bool,
    /// Whether the command ends `tls: off` on purpose, if the node has that setting.
    pub(super) wants_tls: bool,
    /// Whether this machine has no cluster, and is the arbiter of the token.
    pub(super) is_on_arbiter: bool,
    /// The node whose address this machine has. Only while corosync does not run, and so cannot say
    /// it.
    pub(super) own_node: Option<NodeId>,
    /// Why the disk of this node would not take the agreement of the nodes.
    pub(super) disk_fault: Option<String>,
    /// Earlier arbiters that still answer, and that the new ones would overrule. Only a take-over
    /// asks them.
    pub(super) earlier: BTreeSet<Address>,
    /// Facts about the hosts that the wish names.
    pub(super) hosts: BTreeMap<String, Host>,
}

/// The machine behind the name of an arbiter, as far as it is known.
#[derive(Debug, Clone, Default)]
pub(super) struct Host {
    pub(super) addresses: Vec<IpAddr>,
    /// Random numbers of the server processes at these addresses. The C program has none.
    pub(super) processes: BTreeSet<u64>,
    /// The addresses at which no server has answered the request for its number.
    pub(super) silent: Vec<IpAddr>,
    /// Whether this is a new name of the C arbiter of a daemon without an agreement.
    pub(super) is_new_name: bool,
    /// Set if the machine is a node of this cluster. The text can follow "runs on".
    pub(super) node: Option<String>,
}

impl Host {
    /// Returns an address that may belong to a second machine. One address of each IP version is
    /// usual for a single one.
    pub(super) fn unchecked_address(&self) -> Option<IpAddr> {
        self.silent.iter().copied().find(|silent| {
            let mut addresses = self.addresses.iter();
            addresses.any(|other| other != silent && other.is_ipv4() == silent.is_ipv4())
        })
    }

    pub(super) fn is_same(&self, other: &Self) -> bool {
        !self.processes.is_disjoint(&other.processes)
            || self
                .addresses
                .iter()
                .any(|one| other.addresses.contains(one))
    }
}

/// Reply of an arbiter. Each text is a reason that can follow "because".
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Answer {
    Accepts,
    Unreachable(String),
    WithoutTls(String),
    /// Arbiter and node do not accept each other's certificates.
    Rejects(String),
}

impl Answer {
    pub(super) fn fault(&self) -> Option<&str> {
        match self {
            Self::Accepts => None,
            Self::Unreachable(why) | Self::WithoutTls(why) | Self::Rejects(why) => Some(why),
        }
    }
}

impl Answers {
    /// Whether these settings only give the arbiter of the daemon another name. No node can then
    /// count another server.
    pub(super) fn renames_arbiter(&self, config: &ClientConfig) -> bool {
        self.hosts
            .get(&config.host)
            .is_some_and(|it| it.is_new_name)
    }

    pub(super) fn of(&self, arbiter: &Address) -> Answer {
        match self.arbiters.get(arbiter) {
            Some(answer) => answer.clone(),
            None => Answer::Rejects("it was not asked".to_owned()),
        }
    }
}
