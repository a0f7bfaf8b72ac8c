//! A model of a cluster on which plans run. It shares no rule with the judge, so that it can refute
//! it.

use super::votes::{Voter, Votes, keys};
use crate::fixture;
use crate::setup::answers::final_arbiters;
use crate::setup::plan::{arbiters_to_ask, earlier_lists, overruled};
use crate::setup::step::{Step, Stored};
use crate::setup::wish::{Address, Answer, Answers, Wish};
use crate::site::{
    Conf, Corosync, Daemon, Fencing, Process, Sbd, Site, TWO_NODE, Watchdog, arbiters_of,
};
use libqdevice::base::{NodeId, NodeState, TieBreaker, TlsSupport};
use libqdevice::client::QdeviceSettings;
use libqdevice::report::{AwaitedFor, AwaitedNode, BackingServer, ConnectionState, QuorumView};
use qdevice_admin::Enrolment;
use qdevice_cli::service::Start;
use qdevice_system::corosync_conf::CorosyncConf;
use std::collections::BTreeMap;

/// Arbiters by name, each with its CA. All others are unreachable.
pub(super) type Arbiters = BTreeMap<&'static str, u8>;

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct World {
    pub(super) nodes: Vec<Machine>,
    pub(super) arbiters: Arbiters,
    pub(super) has_fence_devices: bool,
    /// False with an empty `server_file`.
    pub(super) has_records: bool,
    /// False if the nodes cannot agree on their arbiters, as beside a C program.
    pub(super) has_agreements: bool,
}

#[derive(Debug, Clone, PartialEq, Eq)]
#[expect(
    clippy::struct_excessive_bools,
    reason = "they stand for independent files"
)]
pub(super) struct Machine {
    pub(super) file: CorosyncConf,
    /// The file with which corosync runs. `None` while the node is down.
    pub(super) loaded: Option<CorosyncConf>,
    /// Arbiters with which the daemon has started. `None` unless it runs.
    pub(super) daemon: Option<Vec<String>>,
    pub(super) is_enabled: bool,
    pub(super) is_joining: bool,
    /// Whether the file that holds the vote back was created beside a daemon that works. Only the
    /// next daemon reads it.
    pub(super) has_unread_wait: bool,
    /// Whether the wait is only for a change of the arbiters.
    pub(super) is_changing: bool,
    pub(super) has_voted: bool,
    /// The arbiters of its last vote.
    pub(super) voted_with: Option<Vec<String>>,
    pub(super) before_join: Option<CorosyncConf>,
    /// The CA of its certificate.
    pub(super) ca: Option<u8>,
    pub(super) sbd: Option<SbdModel>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct SbdModel {
    pub(super) has_disk: bool,
    pub(super) running_seconds: u64,
    pub(super) configured_seconds: u64,
    /// The last value of `two_node` that sbd has seen.
    pub(super) two_node: bool,
}

impl Machine {
    pub(super) fn new(file: &CorosyncConf, sbd: Option<SbdModel>) -> Self {
        Self {
            file: file.clone(),
            loaded: Some(file.clone()),
            daemon: None,
            is_enabled: false,
            is_joining: false,
            has_unread_wait: false,
            is_changing: false,
            has_voted: false,
            voted_with: None,
            before_join: None,
            ca: None,
            sbd,
        }
    }

    /// Starts the programs from the files. corosync stays down if it rejects its file.
    pub(super) fn boot(&mut self) {
        self.switch_off();
        if keys(&self.file).conflict().is_some() {
            return;
        }
        self.loaded = Some(self.file.clone());
        if let Some(sbd) = &mut self.sbd {
            (sbd.running_seconds, sbd.two_node) =
                (sbd.configured_seconds, self.file.is_set(TWO_NODE));
        }
        if self.is_enabled {
            self.start_daemon();
        }
    }

    pub(super) fn switch_off(&mut self) {
        self.loaded = None;
        self.stop_daemon();
    }

    fn stop_daemon(&mut self) {
        self.daemon = None;
        self.is_joining |= std::mem::take(&mut self.has_unread_wait);
    }

    fn start_daemon(&mut self) {
        self.stop_daemon();
        let loaded = self.loaded.as_ref().filter(|loaded| loaded.has_device());
        self.daemon = loaded.map(arbiters_of);
    }

    fn reload(&mut self) {
        if self.loaded.is_none() {
            return;
        }
        self.loaded = Some(self.file.clone());
        if !self.file.has_device() {
            self.stop_daemon();
        }
        if let (Some(sbd), Some(_)) = (&mut self.sbd, self.file.key(TWO_NODE)) {
            sbd.two_node = self.file.is_set(TWO_NODE);
        }
    }

    /// Whether sbd distrusts the quorum of a partition with this number of nodes.
    pub(super) fn is_distrusted(&self, members: usize) -> bool {
        let (Some(sbd), Some(loaded)) = (&self.sbd, &self.loaded) else {
            return false;
        };
        loaded.has_device() && sbd.running_seconds < 30 || sbd.two_node && members == 1
    }
}

impl World {
    /// Returns the indexes of the nodes that are up.
    pub(super) fn up(&self) -> Vec<usize> {
        let all = 0..self.nodes.len();
        all.filter(|node| self.nodes[*node].loaded.is_some())
            .collect()
    }

    fn reaches_arbiter(&self, node: &Machine) -> bool {
        let mut hosts = node.daemon.iter().flatten();
        hosts.any(|host| node.ca.is_some() && self.arbiters.get(&**host) == node.ca.as_ref())
    }

    /// Whether the device of a node casts the vote if its arbiter chooses its partition.
    pub(super) fn can_vote(&self, node: usize) -> bool {
        let node = &self.nodes[node];
        !node.is_joining && self.reaches_arbiter(node)
    }

    /// Whether the daemon of a node waits, and every node that has not joined is down.
    pub(super) fn waits_only_for_absent_nodes(&self, node: usize) -> bool {
        let (up, own) = (self.up(), &self.nodes[node]);
        let waits = |other: &usize| {
            let other = &self.nodes[*other];
            other.is_joining && other.daemon.is_some() && other.daemon == own.daemon
        };
        up.len() < self.nodes.len() && up.contains(&node) && up.iter().all(waits)
    }

    /// Whether a node has had its last vote from an arbiter that still runs, but that its file no
    /// longer names.
    pub(super) fn has_left_running_arbiter(&self, node: usize) -> bool {
        let node = &self.nodes[node];
        let mut earlier = node.voted_with.iter().flatten();
        earlier.any(|host| {
            self.arbiters.contains_key(&**host) && !arbiters_of(&node.file).contains(host)
        })
    }

    pub(super) fn votequorum(&self) -> Votes {
        let voter = |(index, node): (usize, &Machine)| {
            Some(Voter::new(node.loaded.as_ref()?, self.can_vote(index)))
        };
        Votes(self.nodes.iter().enumerate().map(voter).collect())
    }

    /// See [`Votes::is_quorate`].
    pub(super) fn is_quorate(&self, node: usize, members: &[usize], is_chosen: bool) -> bool {
        self.votequorum().is_quorate(node, members, is_chosen)
    }

    /// Lets the daemons end their wait after `join`, and vote.
    pub(super) fn settle(&mut self) {
        let works = |node: &Machine| node.daemon.is_some() && !node.is_joining;
        let may_vote =
            self.nodes.iter().all(|node| node.daemon.is_some()) || self.nodes.iter().any(works);
        for index in 0..self.nodes.len() {
            if may_vote && self.reaches_arbiter(&self.nodes[index]) {
                let node = &mut self.nodes[index];
                (node.is_joining, node.has_voted, node.before_join) = (false, true, None);
                node.voted_with.clone_from(&node.daemon);
            }
        }
    }

    pub(super) fn take(&mut self, index: usize, step: &Step) {
        let node = &mut self.nodes[index];
        if step.begins_wait() {
            node.is_changing = *step == Step::HoldChangeBack;
        }
        match step {
            Step::Enrol { arbiter, .. } => node.ca = Some(self.arbiters[&*arbiter.host]),
            Step::HoldVoteBack | Step::HoldChangeBack
                if node.daemon.is_some() && !node.is_joining =>
            {
                node.has_unread_wait = true;
            }
            Step::HoldVoteBack | Step::HoldChangeBack => node.is_joining = true,
            Step::ReleaseVote | Step::Delete(Stored::Joining) => {
                (node.is_joining, node.has_unread_wait, node.before_join) = (false, false, None);
            }
            Step::Change(_, edits) => {
                if (node.is_joining || node.has_unread_wait) && node.before_join.is_none() {
                    node.before_join = Some(node.file.clone());
                }
                node.file = edits.apply(&node.file).unwrap();
            }
            Step::StartCorosync | Step::RestartCorosync => node.boot(),
            Step::Load => node.reload(),
            Step::Reload => self.nodes.iter_mut().for_each(Machine::reload),
            Step::Enable => node.is_enabled = true,
            Step::Disable => node.is_enabled = false,
            Step::StartDaemon if node.daemon.is_some() => {}
            Step::StartDaemon | Step::RestartDaemon => node.start_daemon(),
            Step::StopDaemon => node.stop_daemon(),
            Step::Delete(Stored::Interrupted) => {}
            Step::Delete(Stored::Servers) => (node.has_voted, node.voted_with) = (false, None),
            Step::Delete(Stored::Certificates) => node.ca = None,
        }
        self.settle();
    }

    /// Returns what a look at a node finds.
    pub(super) fn site(&self, index: usize) -> Site {
        let node = &self.nodes[index];
        let mut conf = Conf::new(node.file.clone(), BTreeMap::new()).unwrap();
        conf.before_join.clone_from(&node.before_join);
        let watchdog = |sbd: SbdModel, seconds| Watchdog {
            seconds,
            disk: sbd.has_disk.then(|| "/dev/disk".to_owned()),
            msgwait: None,
            may_be_newer: false,
        };
        let device = r#"<primitive id="power" class="stonith" type="fence_ipmilan"/>"#;
        Site {
            conf: Ok(Some(conf)),
            corosync: Ok(node
                .loaded
                .as_ref()
                .map(|loaded| Corosync::with(self.view(index), loaded))),
            is_corosync_masked: false,
            daemon: Daemon {
                settings: QdeviceSettings::default(),
                pending_options: None,
                process: self.process(node),
                start: Ok(if node.is_enabled {
                    Start::Together
                } else {
                    Start::ByHand
                }),
                has_joining_file: node.is_joining || node.has_unread_wait,
                waits_for_change: node.is_changing && (node.is_joining || node.has_unread_wait),
                has_voted: node.has_voted && self.has_records,
                has_agreement: node.has_voted && self.has_records && self.has_agreements,
                is_interrupted: false,
                has_certificates: node.ca.is_some(),
                arbiter_in_text: None,
                verified_arbiters: [].into(),
                stored_arbiters: match &node.voted_with {
                    Some(hosts) if self.has_records => hosts.clone(),
                    Some(_) | None => Vec::new(),
                },
            },
            sbd: node.sbd.map(|sbd| Sbd {
                has_crmsh: false,
                file: "/etc/default/sbd".into(),
                is_file_newer: false,
                delay: None,
                running: node
                    .loaded
                    .as_ref()
                    .map(|_| Ok(watchdog(sbd, sbd.running_seconds))),
                configured: Ok(watchdog(sbd, sbd.configured_seconds)),
            }),
            fencing: if self.has_fence_devices {
                Fencing::parse(device)
            } else {
                Ok(Fencing::default())
            },
        }
    }

    fn view(&self, index: usize) -> QuorumView {
        let voter = |(index, node): (usize, &Machine)| -> (NodeState, &[&str]) {
            match (&node.loaded, &node.daemon) {
                (None, _) => (NodeState::Dead, &[]),
                (_, None) => (NodeState::Member, &[]),
                _ if node.is_joining => (NodeState::Member, &["registered"]),
                _ if self.can_vote(index) => {
                    (NodeState::Member, &["registered", "alive", "cast-vote"])
                }
                _ => (NodeState::Member, &["registered", "alive"]),
            }
        };
        let voters: Vec<_> = self.nodes.iter().enumerate().map(voter).collect();
        let (quorate, info) = self.votequorum().state(index, &self.up(), true).unwrap();
        QuorumView {
            node: id(index),
            quorate,
            quorum: info.quorum,
            device_votes: info.device_votes,
            ..QuorumView::example(&voters)
        }
    }

    fn process(&self, node: &Machine) -> Process {
        let Some(hosts) = &node.daemon else {
            return Process::Stopped;
        };
        let mut report = fixture::device();
        report.server.host.clone_from(&hosts[0]);
        report.server.algorithm = node.file.algorithm();
        report.server.tie_breaker = TieBreaker::Lowest;
        report.server.tls = match node.file.text("quorum.device.net.tls").as_deref() {
            Some("required") => TlsSupport::Required,
            Some("off") => TlsSupport::Unsupported,
            Some(_) | None => TlsSupport::Supported,
        };
        if !self.reaches_arbiter(node) {
            (report.link.state, report.reaching) = (ConnectionState::ConnectFailed, Vec::new());
        }
        if hosts.len() > 1 {
            let first = report.all_servers().remove(0);
            let server = |host: &String| BackingServer {
                host: host.clone(),
                ..first.clone()
            };
            report.servers = hosts.iter().map(server).collect();
        }
        let missing = (0..self.nodes.len()).filter(|other| self.nodes[*other].daemon.is_none());
        let awaited = missing.map(|other| AwaitedNode {
            node: id(other),
            reason: AwaitedFor::Connection,
        });
        report.joining = node.is_joining.then(|| awaited.collect());
        Process::Running(Box::new(report))
    }

    /// Returns the replies of the arbiters to a node.
    pub(super) fn answers(&self, index: usize, site: &Site, wish: &Wish) -> Answers {
        let own = self.nodes[index].ca;
        let mut answers = Answers {
            wants_tls: wish.has_token(),
            ..Answers::default()
        };
        if let Wish::Join(join) = wish {
            answers.enrolment = join.arbiter.as_ref().map(|arbiter| match own {
                None => Enrolment::Missing,
                Some(ca) if ca == self.arbiters[&*arbiter.host] => Enrolment::Accepted,
                Some(_) => Enrolment::OtherAuthority,
            });
        }
        for arbiter in arbiters_to_ask(site.node().unwrap().unwrap(), wish, answers.enrolment) {
            let answer = match self.arbiters.get(&*arbiter.host) {
                None => Answer::Unreachable("it is off".to_owned()),
                Some(ca) if own == Some(*ca) => Answer::Accepts,
                Some(_) => Answer::Rejects("it uses a different CA".to_owned()),
            };
            answers.arbiters.insert(arbiter, answer);
        }
        let node = site.node().unwrap().unwrap();
        let new = final_arbiters(node, wish);
        for list in earlier_lists(node) {
            answers.earlier.extend(overruled(&list, &new, Address::eq));
        }
        answers
            .earlier
            .retain(|one| self.arbiters.contains_key(&*one.host));
        answers
    }
}

fn id(index: usize) -> NodeId {
    NodeId(u32::try_from(index).unwrap() + 1)
}
