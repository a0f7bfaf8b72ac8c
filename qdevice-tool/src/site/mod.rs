//! This node and its cluster as they run, in one value.
//!
//! The commands and the diagnosis share it. A look changes nothing and never fails: a fact that
//! cannot be read is [`Unknown`], which is not the same as "no". The commands decide from the value
//! alone.
//!
//! ```text
//! conf       corosync.conf as the daemon parses it, and the file that Proxmox VE shares
//! other_file the file that corosync reads instead, with its option -c
//! corosync   votequorum with the other nodes, and the keys that corosync has loaded
//! unloaded   the keys in which the file differs from those
//! daemon     corosync-qdevice: its report, its files, and when it starts
//! record     the arbiters that the next daemon will remember
//! outdated   the settings in which the file differs from that daemon
//! sbd        the watchdog of the running sbd, and of the next one
//! fencing    the fence devices in the cluster-wide configuration of Pacemaker
//! pacemaker  the settings with which Pacemaker can defeat the vote
//! names      resolves host names
//! votequorum asks votequorum, with a time limit
//! ```

mod conf;
mod corosync;
mod daemon;
mod fencing;
mod names;
mod other_file;
mod outdated;
mod pacemaker;
mod record;
mod sbd;
mod unloaded;
mod votequorum;

pub(crate) use conf::{
    CONF, Conf, ConfFile, SHARED_CONF, TWO_NODE, arbiters_of, cmap_of, cmap_without_lookup,
};
pub(crate) use corosync::{COROSYNC, Corosync, END_TRACKED_VOTES, RESTORE_DEVICE, corosync_log};
pub(crate) use daemon::{
    CHANGE_MARKER, Daemon, INTERRUPTED_FILE, Process, QDEVICE, has_change_marker, not_joined,
};
pub(crate) use fencing::Fencing;
pub(crate) use names::{Addresses, is_of_family, resolve};
pub(crate) use outdated::{OldSetting, old_settings};
pub(crate) use pacemaker::{Pacemaker, PacemakerSettings, QuorumPolicy};
pub(crate) use qdevice_system::address::is_own_address;
pub(crate) use sbd::{Sbd, SbdFiles, Watchdog};
pub(crate) use unloaded::{CLUSTER_SECTIONS, VOTE_SECTIONS};
pub use votequorum::Votequorum;

use crate::refusal::{refusal, refusal_of};
use libqdevice::base::{Algorithm, NodeId};
use libqdevice::client::ClientConfig;
use libqdevice::report::QuorumView;
use qdevice_cli::service::Start;
use qdevice_health::fix::by_hand;
use qdevice_system::answer::Failed;
use qdevice_system::corosync_conf::CorosyncConf;
use qdevice_system::deadline::{Question, ask};
use qdevice_system::problem::Problem;
use std::path::Path;

/// Advice for a node whose corosync is masked.
pub(crate) const MASKED_FIX: &str = "if this node was removed from its cluster, leave corosync masked and reinstall the \
    machine. With its old corosync.conf, it could be quorate separately from the others. Otherwise run systemctl unmask \
    corosync corosync-qdevice";

/// A fact, unless it could not be read.
pub(crate) type Known<T> = Result<T, Unknown>;

/// Reason why a fact could not be read.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub(crate) struct Unknown(pub(crate) String);

impl From<anyhow::Error> for Unknown {
    fn from(error: anyhow::Error) -> Self {
        Self(format!("{error:#}"))
    }
}

/// Waits for a fact. It is unknown if its source fails or is late.
pub(crate) fn known<T>(question: Question<Result<T, impl Into<Unknown>>>) -> Known<T> {
    match question.answer() {
        Ok(answer) => answer.map_err(Into::into),
        Err(late) => Err(Unknown(late.to_string())),
    }
}

#[derive(Debug, Clone)]
pub(crate) struct Site {
    /// `None` if the machine has no corosync.conf.
    pub(crate) conf: Result<Option<Conf>, Problem>,
    /// `None` while corosync does not run.
    pub(crate) corosync: Known<Option<Corosync>>,
    /// The guide that removes a node masks the unit of corosync.
    pub(crate) is_corosync_masked: bool,
    pub(crate) daemon: Daemon,
    /// `None` unless an sbd that depends on the quorum runs, or starts with corosync.
    pub(crate) sbd: Option<Sbd>,
    pub(crate) fencing: Known<Fencing>,
}

impl Site {
    /// Looks at this machine. `socket` is that of the daemon.
    pub(crate) fn look(socket: &Path, votequorum: Votequorum) -> Self {
        Self {
            fencing: Fencing::look(),
            ..Self::look_without_pacemaker(socket, votequorum).0
        }
    }

    /// Leaves the fence devices unknown, because Pacemaker may be slow. Also returns why the daemon
    /// has sent no report.
    pub(crate) fn look_without_pacemaker(
        socket: &Path,
        votequorum: Votequorum,
    ) -> (Self, Option<Failed>) {
        let daemon = Daemon::ask(socket);
        let is_masked = ask("the corosync unit", || COROSYNC.is_masked());
        let sbd = ask("sbd", || Sbd::look(&SbdFiles::default()));
        let corosync = known(ask("corosync", move || Corosync::look(votequorum)));
        let running = corosync.clone().ok().flatten();
        let view = running.as_ref().map(|one| one.view.clone());
        let conf = ask("the file system that holds corosync.conf", move || {
            Conf::look(view.as_ref())
        });
        let conf = conf.answer().unwrap_or_else(|late| Err(late.into()));
        let conf = conf.map_err(refusal_of);
        let cluster = conf
            .iter()
            .flatten()
            .find_map(|conf| conf.text.text("totem.cluster_name"))
            .unwrap_or_default();
        let usable = conf.clone().ok().flatten();
        let (daemon, silence) = Daemon::look(daemon, move |file| {
            record::read(
                file,
                &cluster.as_str().into(),
                usable.as_ref(),
                running.as_ref(),
            )
        });
        let site = Self {
            conf,
            corosync,
            is_corosync_masked: is_masked.answer() == Ok(true),
            daemon,
            sbd: sbd.answer().ok().flatten(),
            fencing: Err(Unknown("Pacemaker was not queried".to_owned())),
        };
        (site, silence)
    }

    /// Returns the site of a machine with a corosync.conf, or `None` without one.
    pub(crate) fn node(&self) -> Result<Option<Node<'_>>, Problem> {
        let Some(conf) = self.conf.as_ref().map_err(Problem::clone)? else {
            return Ok(None);
        };
        let fix = "check journalctl -u corosync. If corosync is running without the corosync_votequorum provider, stop it on all nodes";
        let corosync = self.corosync.as_ref();
        let corosync = corosync.map_err(|why| refusal(why.to_string(), by_hand(fix)))?;
        Ok(Some(Node {
            site: self,
            conf,
            corosync: corosync.as_ref(),
        }))
    }
}

/// A site of which both corosync.conf and the state of corosync are known.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Node<'a> {
    pub(crate) site: &'a Site,
    pub(crate) conf: &'a Conf,
    /// `None` while corosync does not run.
    pub(crate) corosync: Option<&'a Corosync>,
}

impl<'a> Node<'a> {
    pub(crate) fn view(self) -> Option<&'a QuorumView> {
        self.corosync.map(|corosync| &corosync.view)
    }

    /// Returns the configured nodes that are not in this partition. Empty while corosync does not
    /// run.
    pub(crate) fn absent(self) -> Vec<NodeId> {
        self.select(|view, node| !view.is_member(node))
    }

    /// Returns the other nodes of this partition.
    pub(crate) fn peers(self) -> Vec<NodeId> {
        self.select(|view, node| node != view.node && view.is_member(node))
    }

    /// Returns the other nodes of this partition that have not run `join`.
    pub(crate) fn peers_without_device(self) -> Vec<NodeId> {
        // A failed start of the C program leaves a registration. Only a daemon that waits can tell
        // it from a real one.
        let awaited = self.site.daemon.report().map_or(Vec::new(), not_joined);
        self.select(|view, node| {
            let has_device = view.is_device_registered(node) && !awaited.contains(&node);
            node != view.node && view.is_member(node) && !has_device
        })
    }

    /// Whether the device of any node in this partition casts the vote.
    pub(crate) fn has_voting_member(self) -> bool {
        !self
            .select(|view, node| view.is_member(node) && view.has_vote(node))
            .is_empty()
    }

    /// Whether the device of this node casts a vote that will not expire by itself.
    pub(crate) fn has_lasting_vote(self) -> bool {
        let is_lasting = self.site.daemon.report().is_none_or(|report| {
            report.reaches_arbiters() || report.forced.is_some() || report.keeps_vote
        });
        is_lasting && self.view().is_some_and(|view| view.has_vote(view.node))
    }

    /// Whether the daemon of another node in this partition polls votequorum.
    pub(crate) fn has_working_peer(self) -> bool {
        let alive = self.select(|view, node| view.is_member(node) && view.is_device_alive(node));
        self.peers().iter().any(|peer| alive.contains(peer))
    }

    /// Returns the settings of the device in the file, but with the arbiters of the daemon, or else
    /// those that corosync has loaded.
    ///
    /// Other arbiters in the file are only a wish, of an interrupted command or of an editor. A
    /// reload does not move the daemon.
    pub(crate) fn present_device(self) -> anyhow::Result<ClientConfig> {
        let daemon = &self.site.daemon;
        let with = |arbiters: Option<(Vec<String>, u16)>| {
            let mut text = self.conf.text.clone();
            if let Some((hosts, port)) = arbiters {
                text.set_arbiters(&hosts, Some(port));
            }
            self.conf
                .config(&CorosyncConf::parse(&text.bytes()), &daemon.settings)
        };
        // The daemon may report the same names in another order.
        match with(self.corosync.and_then(Corosync::arbiters))? {
            loaded if daemon.has_other_arbiters(&loaded) => with(daemon.arbiters()),
            loaded => Ok(loaded),
        }
    }

    fn select(self, is_wanted: impl Fn(&QuorumView, NodeId) -> bool) -> Vec<NodeId> {
        let nodes = self.conf.nodes.iter().copied();
        match self.view() {
            Some(view) => nodes.filter(|node| is_wanted(view, *node)).collect(),
            None => Vec::new(),
        }
    }

    /// Whether corosync still runs as the cluster of one node that Debian starts on a new machine.
    pub(crate) fn is_new_machine(self) -> bool {
        self.corosync
            .is_some_and(|corosync| corosync.is_alone() && corosync.has_other_name(&self.conf.text))
    }

    /// Whether this node has worked with the device in its file. It must then vote also while
    /// another node is down.
    pub(crate) fn has_used_device(self) -> bool {
        let daemon = &self.site.daemon;
        let has_run =
            daemon.process.answers() || daemon.has_voted && !self.may_have_removed_device();
        self.conf.has_working_device()
            && (daemon.waits_for_change || has_run && !daemon.is_joining())
    }

    /// Whether the first vote of this node must wait for the other nodes, but nothing holds it back
    /// yet.
    pub(crate) fn lacks_first_wait(self) -> bool {
        let daemon = &self.site.daemon;
        !self.has_used_device() && (!daemon.is_joining() || daemon.waits_for_change)
    }

    /// Whether the cluster may have run without a device since the last vote of this node.
    ///
    /// Cluster tools and editors remove a device without deleting the stored arbiters. They disable
    /// the daemon.
    fn may_have_removed_device(self) -> bool {
        let is_enabled = matches!(self.site.daemon.start, Ok(Start::Together | Start::AtBoot));
        !self.has_working_peer() && (!is_enabled || !self.peers().is_empty())
    }

    /// Whether the device can make a minority quorate. corosync may still run with one that an
    /// editor has removed.
    pub(crate) fn lets_minority_win(self) -> bool {
        let has_other_algorithm = |it: &Corosync| {
            let algorithm = it.key("quorum.device.net.algorithm");
            it.has_device() && algorithm.is_some_and(|word| word != Algorithm::FfSplit.word())
        };
        self.conf.text.lets_minority_win()
            || self.corosync.is_some_and(has_other_algorithm)
                && self.conf.text.votes().node_votes() > 2
    }

    /// Whether a `join` has begun on this node, and no node of this partition has got the vote
    /// since.
    pub(crate) fn is_join_unfinished(self) -> bool {
        self.site.daemon.is_joining() && self.select(QuorumView::has_vote).is_empty()
    }

    /// Whether no node can have cast the vote yet, because one of this partition has not joined.
    pub(crate) fn holds_all_votes_back(self) -> bool {
        // An unfinished `remove` holds the vote back too.
        let before = self.conf.before_join.as_ref();
        before.is_some_and(|before| !before.has_device())
            && self.is_join_unfinished()
            && !self.peers_without_device().is_empty()
    }
}
