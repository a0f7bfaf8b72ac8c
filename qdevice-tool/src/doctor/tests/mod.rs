//! Runs all checks with files in a temporary directory.

mod reboots;
mod sbd_policy;
mod verdicts;

use super::situation::{Machine, Network};
use super::*;
use crate::site::{Conf, Corosync, Daemon, Fencing, Pacemaker, Process, Sbd, SbdFiles, Site};
use bed::refusing::RefusingPort;
use libqdevice::base::{NodeId, NodeState};
use libqdevice::client::QdeviceSettings;
use libqdevice::report::{ConnectionState, Heading, Moment, QuorumView};
use qdevice_cli::service::Start;
use qdevice_health::checks::text;
use qdevice_health::fix::{Place, Step, by_hand};
use qdevice_system::answer::Failed;
use serde_json::{from_value, json};
use std::collections::BTreeMap;
use std::fs;
use std::io::ErrorKind;
use std::net::TcpListener;

/// Returns the situation of a site on a machine that starts corosync at boot, before any test
/// connection.
pub(crate) fn situation_of(site: Site, file: CorosyncConf) -> Situation {
    let stopped = Failed::Connect(ErrorKind::NotFound.into());
    let is_silent = site.daemon.report().is_none();
    Situation {
        site,
        file: Ok(file),
        silence: is_silent.then(|| doctor::without_report(DAEMON, &stopped)),
        heuristics: Some(crate::fixture::run()),
        machine: Machine {
            is_root: true,
            is_proxmox: false,
            corosync_test: TestResult::Accepted,
            corosync_log: String::new(),
            starts_corosync_at_boot: Ok(true),
            is_daemon_masked: false,
            last_versions: BTreeMap::new(),
            pacemaker: Ok(Pacemaker::Unused),
            sbd_start_limit: None,
            pacemaker_delay: 0,
            has_proxmox_ha: false,
            file_tests: Vec::new(),
        },
        network: Network::default(),
        late: None,
        is_quorum_shown: false,
    }
}

/// Adds the results that the test connection and the check of the certificates would have.
pub(crate) fn model_test_connection(situation: &mut Situation, is_up: bool, has_certificate: bool) {
    let Some(Ok(config)) = situation.config() else {
        return;
    };
    let tests = &mut situation.network.tests;
    if !is_up {
        tests.push(Finding::error(
            Code::ServerUnreachable,
            "It is off",
            Step::Run(
                "systemctl start corosync-qnetd",
                Place::On("the arbiter host".to_owned()),
            ),
        ));
    }
    if !has_certificate {
        let remedy = crate::refusal::enrol(&config, Place::ThisNode);
        tests.push(Finding::error(Code::NoDatabase, "There is none", remedy));
    }
}

/// Files of a node in a temporary directory.
struct Node(tempfile::TempDir);

impl Node {
    fn new(conf: &str) -> Self {
        let dir = tempfile::tempdir().unwrap();
        fs::write(dir.path().join("conf"), conf).unwrap();
        Self(dir)
    }

    /// Runs all checks. Returns the report as text, and the highest severity that it contains.
    fn examined(&self) -> (String, Severity) {
        let findings = self.findings();
        (text(&findings, "Fix"), worst(&findings))
    }

    fn findings(&self) -> Vec<Finding> {
        let mut situation = self.stopped();
        situation.test_network(|_| {
            vec![Finding::error(
                Code::Unknown,
                "It has ended",
                by_hand("run renew"),
            )]
        });
        diagnose(&situation).findings
    }

    /// Returns the situation while neither corosync nor the daemon runs.
    fn stopped(&self) -> Situation {
        let place = |name: &str| self.0.path().join(name);
        let file = CorosyncConf::parse(&fs::read(place("conf")).unwrap());
        let conf = Conf::new(file.clone(), BTreeMap::new());
        let site = Site {
            conf: conf.map(Some).map_err(crate::refusal::refusal_of),
            corosync: Ok(None),
            is_corosync_masked: false,
            daemon: Daemon {
                settings: QdeviceSettings::default(),
                pending_options: None,
                process: Process::Stopped,
                start: Ok(Start::Together),
                has_joining_file: false,
                waits_for_change: false,
                has_voted: true,
                has_agreement: true,
                is_interrupted: false,
                has_certificates: true,
                arbiter_in_text: None,
                stored_arbiters: Vec::new(),
                verified_arbiters: [].into(),
            },
            sbd: Sbd::look(&SbdFiles {
                crmsh: "/no/such/crm".into(),
                conf: place("sbd"),
                pid: place("sbd.pid"),
                link: place("sbd.service"),
            }),
            fencing: Ok(Fencing::default()),
        };
        let mut situation = situation_of(site, file);
        situation.machine.is_proxmox = place("pve").exists();
        situation
    }

    /// Returns the situation of node 1 while both nodes have the vote, after a change of what
    /// votequorum and the daemon say.
    fn running(&self, change: impl FnOnce(&mut QuorumView, &mut DeviceReport)) -> Situation {
        let mut situation = self.stopped();
        let flags: &[&str] = &["registered", "alive", "cast-vote"];
        let mut view = QuorumView::example(&[(NodeState::Member, flags); 2]);
        let mut report = crate::fixture::device();
        report.membership.push(NodeId(2));
        let config =
            ClientConfig::from_cmap(&situation.cmap().unwrap(), &QdeviceSettings::default());
        if let Ok(config) = config {
            let server = &mut report.server;
            (server.host, server.tls, server.tie_breaker) =
                (config.host, config.tls, config.tie_breaker);
        }
        change(&mut view, &mut report);
        report.expected_votes_at_start = view.highest_expected.into();
        let corosync = Corosync::with(view, situation.file.as_ref().unwrap());
        situation.site.corosync = Ok(Some(corosync));
        situation.site.daemon.process = Process::Running(Box::new(report));
        situation.silence = None;
        situation
    }

    /// Lets sbd start with corosync, with this configuration.
    fn enable_sbd(&self, text: &str) {
        fs::write(self.0.path().join("sbd"), text).unwrap();
        std::os::unix::fs::symlink("unit", self.0.path().join("sbd.service")).unwrap();
    }

    /// Returns the report as JSON.
    fn report(&self) -> serde_json::Value {
        let findings = self.findings();
        let heading = Heading::of("qdevice-doctor", Moment(1));
        json!(doctor::Report::new(heading, findings))
    }
}

/// Returns the verdict and the worst finding, as `status` shows them.
fn status(situation: &Situation) -> String {
    let diagnosis = diagnose(situation);
    let worst = Vec::from_iter(diagnosis.problems().next().cloned());
    diagnosis.verdict.sentences.join("\n") + "\n" + &text(&worst, "Fix")
}

fn conf() -> String {
    include_str!("../example.conf").to_owned()
}

fn conf_with_port(port: u16) -> String {
    conf().replace("tls: off", &format!("tls: off\n port: {port}"))
}

#[test]
fn reports_two_node_beside_device() {
    let conf = conf().replace("quorum {", "quorum {\n two_node: 1");
    let (text, worst) = Node::new(&conf).examined();
    assert!(
        text.contains("ERROR    corosync.conf, line 6: corosync will not start if quorum.two_node"),
        "{text}"
    );
    assert_eq!(worst, Severity::Error);
}

#[test]
fn file_with_an_error_is_not_called_valid() {
    for key in ["last_man_standing", "two_node", "auto_tie_breaker"] {
        let conf = conf().replace("quorum {", &format!("quorum {{\n {key}: 1"));
        let (text, _) = Node::new(&conf).examined();
        assert!(text.contains("ERROR    corosync.conf, line 6"), "{text}");
        assert!(!text.contains("is valid"), "{text}");
    }
}

#[test]
fn stalled_tls_names_the_mtu() {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let conf = conf_with_port(listener.local_addr().unwrap().port());
    let node = Node::new(&conf.replace("tls: off", "tls: on"));
    let mut situation = node.stopped();
    situation.test_network(|_| vec![Finding::error(Code::TlsStalls, "Late", by_hand("doctor"))]);
    let text = text(&diagnose(&situation).findings, "Fix");
    assert!(text.contains("Fix: lower the MTU"), "{text}");
}

#[test]
fn missing_device_proposes_join_and_no_start() {
    let conf = conf().replace("device {", "other {");
    let (text, _) = Node::new(&conf).examined();
    assert!(
        text.contains("Fix: run corosync-qnetd-tool token hospital"),
        "{text}"
    );
    assert!(!text.contains("start corosync-qdevice"), "{text}");
}

#[test]
fn names_blank_in_value_only_on_proxmox() {
    let node = Node::new(&conf().replace("tls: off", "tls: off\n x: a, b"));
    assert!(!node.examined().0.contains("Proxmox"));
    fs::write(node.0.path().join("pve"), "").unwrap();
    let (text, _) = node.examined();
    assert!(text.contains("the value contains a space"), "{text}");
}

#[test]
fn proposes_shared_file_on_proxmox() {
    let node = Node::new(&conf().replace("device {", "device {\n sync_timeout: 5000"));
    fs::write(node.0.path().join("pve"), "").unwrap();
    let text = text(&diagnose(&node.running(|_, _| {})).findings, "Fix");
    assert!(text.contains("in the file that all nodes share:"), "{text}");
    assert!(
        text.contains("/etc/pve/corosync.conf\n         Then run systemctl restart"),
        "{text}"
    );
    assert!(!text.contains("on every node, then run"), "{text}");
}

#[test]
fn reports_stopped_corosync() {
    let (text, _) = Node::new(&conf()).examined();
    assert!(text.contains("ERROR    corosync is not running"), "{text}");
}

#[test]
fn reports_reachable_server_without_tls() {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let port = listener.local_addr().unwrap().port();
    let (text, _) = Node::new(&conf_with_port(port)).examined();
    assert!(text.contains("accepts connections at 127.0.0.1"), "{text}");
    assert!(
        text.contains("tls: off, so anyone on the network path can tamper with votes"),
        "{text}"
    );
    assert!(
        text.contains("ERROR    Cannot connect to corosync-qdevice"),
        "{text}"
    );
}

#[test]
fn reports_unreachable_server_with_fix() {
    let port = RefusingPort::reserve();
    let node = Node::new(&conf_with_port(port.address().port()));
    let (text, worst) = node.examined();
    assert!(
        text.contains("ERROR    Cannot connect to the arbiter"),
        "{text}"
    );
    assert!(
        text.contains("Fix: run systemctl start corosync-qnetd on the arbiter host"),
        "{text}"
    );
    assert_eq!(worst, Severity::Error);
}

#[test]
fn fix_prepares_what_join_would_refuse() {
    let node = Node::new(&conf().replace("device {", "other {"));
    node.enable_sbd("SBD_WATCHDOG_TIMEOUT=5");
    let fix = node.findings().remove(0).remedy.unwrap();
    assert!(
        fix.contains("set SBD_WATCHDOG_TIMEOUT=35") && !fix.contains("token"),
        "{fix}"
    );
}

#[test]
fn deleted_node_is_not_called_down() {
    let mut situation = Node::new(&conf()).running(|view, report| {
        let voter = json!({"id": 3, "state": "dead", "votes": 1, "device": []});
        view.nodes.push(from_value(voter).unwrap());
        let node = json!({"id": 3, "data_center": 0});
        report.configured.push(from_value(node).unwrap());
    });
    assert!(!status(&situation).contains("down or cut off"));
    situation.site.daemon.process = Process::Stopped;
    assert!(!status(&situation).contains("down or cut off"));
}

#[test]
fn own_certificate_is_not_blamed_on_the_server() {
    let cause = Finding::error(Code::WrongCertificate, "It is revoked", by_hand("enrol"));
    for (quorate, count) in [(true, 1), (false, 2)] {
        let situation = Node::new(&conf()).running(|_, report| {
            (report.link.state, report.quorate) = (ConnectionState::Connecting, quorate);
            report.reaching.clear();
        });
        let mut found = vec![cause.clone()];
        state::add(&situation, &mut found);
        assert_eq!(found.len(), count);
        assert!(
            found.iter().all(|one| one.remedy == cause.remedy),
            "{found:?}"
        );
    }
}

#[test]
fn force_quorum_stays_beside_a_lost_name_server() {
    let mut situation = Node::new(&conf()).running(|view, report| {
        (view.quorate, view.expected_votes, view.nodes[1].state) = (false, 2, NodeState::Dead);
        (report.quorate, report.expected_votes) = (false, 2);
        (report.link.state, report.reaching) = (ConnectionState::ConnectFailed, Vec::new());
        report.membership.pop();
    });
    let cause = Finding::error(
        Code::NameUnresolved,
        "No such name",
        by_hand("add the name"),
    );
    situation.network.tests.push(cause);
    let text = status(&situation);
    assert!(
        text.contains(
            "Fix: add the name. If no arbiter is left and east2 is definitely powered off"
        ),
        "{text}"
    );
}

#[test]
fn reports_servers_that_fail_together() {
    let conf = conf().replace("host: 127.0.0.1", "host: 127.0.0.1, localhost");
    let (text, _) = Node::new(&conf).examined();
    assert!(
        text.contains("The arbiters 127.0.0.1 and localhost run on the same machine"),
        "{text}"
    );
    assert!(!text.contains("runs on a node of this cluster"), "{text}");
    let conf = conf.replace("nodeid: 1", "nodeid: 1\n ring1_addr: 127.0.0.1");
    let (text, _) = Node::new(&conf).examined();
    assert!(
        text.contains("The arbiter 127.0.0.1 runs on a node of this cluster"),
        "{text}"
    );
}

#[test]
fn tls_includes_findings_of_certificates() {
    let node = Node::new(&conf().replace("tls: off", "tls: required"));
    let (text, _) = node.examined();
    assert!(
        text.contains("ERROR    It has ended\n         Fix: run renew"),
        "{text}"
    );
}

#[test]
fn json_matches_text_and_schema() {
    let port = RefusingPort::reserve();
    let conf = conf_with_port(port.address().port());
    let node = Node::new(&conf.replace("tls: off", "tls: required"));
    let report = node.report();
    assert_eq!(report["report"], "qdevice-doctor");
    assert_eq!(report["result"], "error");
    let findings = report["findings"].as_array().unwrap();
    let of_program = findings
        .iter()
        .find(|found| found["text"] == "It has ended");
    assert_eq!(of_program.unwrap()["remedy"], "run renew");
    assert_eq!(findings[0]["code"], "server-unreachable");
    let passed = findings.last().unwrap();
    assert_eq!(passed["severity"], "ok");
    assert_eq!(passed["remedy"], serde_json::Value::Null);
}

#[test]
fn reports_configuration_errors_of_the_daemon() {
    for (from, to, expected) in [
        ("host: 127.0.0.1", "", "quorum.device.net.host"),
        ("cluster_name: hospital", "", "Cluster name"),
        (
            "tls: off",
            "port: 70000",
            "quorum.device.net.port must be in range",
        ),
        (
            "algorithm: ffsplit",
            "algorithm: best",
            "Unknown decision algorithm best",
        ),
    ] {
        let (text, worst) = Node::new(&conf().replace(from, to)).examined();
        assert!(text.contains(expected), "{text}");
        assert_eq!(worst, Severity::Error);
    }
}

#[test]
fn device_votes_must_suit_algorithm() {
    let report = |from, to| Node::new(&conf().replace(from, to)).examined().0;
    assert!(
        report("votes: 1", "votes: 2").contains("will not start unless quorum.device.votes is 1")
    );
    assert!(report("votes: 1", "").contains("will not start unless"));
    let lms = conf().replace("algorithm: ffsplit", "algorithm: lms");
    let suits = Node::new(&lms).examined().0;
    assert!(!suits.contains("The device has"), "{suits}");
    let three = Node::new(&lms.replace("votes: 1", "votes: 3"));
    assert!(
        three
            .examined()
            .0
            .contains("The device has 3 votes. With lms it should have 1")
    );
}

#[test]
fn checks_watchdog_only_if_sbd_is_active() {
    let node = Node::new(&conf());
    assert!(!node.examined().0.contains("SBD"));
    node.enable_sbd("SBD_WATCHDOG_TIMEOUT=29s\n");
    assert!(node.examined().0.contains("set SBD_WATCHDOG_TIMEOUT=35 in"));
}
