//! Implements `--doctor`: finds problems of the quorum device on this node.
//!
//! ```text
//! conf          checks corosync.conf and converts it to cmap keys for the daemon's own parser
//! timing        compares the timeouts with each other and with the SBD watchdog
//! combinations  finds clusters that a quorum device harms
//! commands      checks the heuristics commands
//! quorum        finds dangerous states of votequorum, and explains a missing quorum if the daemon cannot
//! loaded        compares the running votequorum with corosync.conf
//! new_device    says how to add a quorum device
//! proxmox       finds what Proxmox VE cannot read, or would delete
//! reach         checks the server and the certificates
//! running       checks the daemon and compares its settings with corosync.conf
//! ```

mod combinations;
mod commands;
mod conf;
mod loaded;
mod new_device;
mod proxmox;
mod quorum;
mod reach;
mod running;
mod timing;

use conf::Edit;
pub(super) use conf::cmap_of;
use libqdevice::base::NodeNames;
use libqdevice::client::{self, ClientConfig, ConfigFault, QdeviceSettings};
use libqdevice::corosync_conf::CorosyncConf;
use libqdevice::io::corosync_conf::{self, TestResult};
use libqdevice::ipc::QdeviceJson;
use libqdevice::report::QuorumView;
use libqdevice::report::checks::{Finding, Severity, worst};
use std::fs;
use std::path::{Path, PathBuf};
use tool_common::answer::{Failed, Source};
use tool_common::cli::Format;
use tool_common::doctor::{self, DaemonOptions, Output};
use tool_common::tool::Exit;

/// Paths of the examined files. Tests use other paths.
#[derive(Debug)]
pub(super) struct Places {
    conf: PathBuf,
    /// File that all nodes share on Proxmox.
    proxmox: PathBuf,
    /// Paths of the SBD configuration, first on Debian and then on other distributions.
    sbd: [PathBuf; 2],
    /// Files that show that SBD is active. One of them is sufficient.
    sbd_active: [PathBuf; 2],
    certificate_program: PathBuf,
    /// Asks corosync whether it accepts the configuration.
    corosync_test: fn(&[u8]) -> TestResult,
}

impl Default for Places {
    fn default() -> Self {
        Self {
            conf: CONF.into(),
            proxmox: "/etc/pve/corosync.conf".into(),
            sbd: ["/etc/default/sbd".into(), "/etc/sysconfig/sbd".into()],
            sbd_active: [
                "/run/sbd.pid".into(),
                "/etc/systemd/system/corosync.service.requires/sbd.service".into(),
            ],
            certificate_program: "corosync-qdevice-net-certutil".into(),
            corosync_test: corosync_conf::test,
        }
    }
}

impl Places {
    fn edit(&self) -> Edit {
        if self.proxmox.exists() {
            Edit::Proxmox
        } else {
            Edit::EachNode
        }
    }
}

/// Path of the corosync configuration.
pub(super) const CONF: &str = "/etc/corosync/corosync.conf";

const DAEMON: &str = "corosync-qdevice";

/// Runs `--doctor`.
pub(super) fn run(socket: &Path, format: Format, quorum: &Result<QuorumView, String>) -> Exit {
    let socket = doctor::socket(socket, DAEMON, |it: QdeviceSettings| it.local_socket_file);
    let (daemon, mut output) = (Source::at(&socket), Output::new(format));
    let mut findings = examine(&Places::default(), daemon, quorum, &mut |known| {
        output.begin(known);
    });
    findings.extend(doctor::check_option_files("/etc".as_ref(), DAEMON));
    output.finish("qdevice-doctor", &findings)
}

/// Runs all checks, from the configuration to the running daemon.
///
/// `quorum` is the state of votequorum, or the reason why it cannot be read. `known` gets the first findings before
/// the checks that wait for the network.
fn examine(
    places: &Places,
    daemon: Source<'_>,
    quorum: &Result<QuorumView, String>,
    known: &mut dyn FnMut(&[Finding]),
) -> Vec<Finding> {
    let shown = places.conf.display();
    let bytes = match corosync_conf::read(&places.conf) {
        Ok(bytes) => bytes,
        Err(error) => {
            return vec![Finding::error(
                format!("Cannot read {shown}: {error}"),
                "run corosync-qdevice-tool --doctor as root on a cluster node",
            )];
        }
    };
    let edit = places.edit();
    let conf = CorosyncConf::parse(&bytes);
    let cmap = cmap_of(&conf);
    let names = &client::node_names(&cmap);
    let status = running::status(daemon);
    let is_stopped = matches!(status, Err(Failed::Connect(_)));
    let votequorum = quorum.as_ref().ok();
    let first = match &status {
        Ok(report) => running::urgent(report, votequorum),
        Err(_) => votequorum.and_then(|view| quorum::without_report(names, view, is_stopped)),
    };
    let mut findings: Vec<Finding> = first.into_iter().collect();
    // The first finding then says whether the daemon runs.
    let is_blocked = worst(&findings) == Severity::Error;
    let settings: QdeviceSettings = DaemonOptions::of(daemon, DAEMON).settings();
    let syntax = conf::check_syntax(&conf, (places.corosync_test)(&bytes), edit);
    let quorum = quorum::check_state(quorum, edit);
    if conf.fault().is_some() {
        return findings.into_iter().chain(syntax).chain(quorum).collect();
    }
    let config = match ClientConfig::from_cmap(&cmap, &settings) {
        Ok(config) => config,
        Err(ConfigFault::NoModel) => {
            let remedy = new_device::steps(&conf, votequorum, edit);
            let missing = Finding::error(format!("{shown} has no quorum device"), remedy);
            return [findings, vec![missing], quorum].concat();
        }
        Err(fault) => {
            let wrong = Finding::error(
                format!("{shown}: {fault}"),
                edit.remedy("correct this value (corosync-qdevice(8) lists all keys)"),
            );
            return [findings, vec![wrong], quorum].concat();
        }
    };
    let device = format!(
        "cluster \"{}\", server {}:{}",
        config.cluster_name,
        config.host.escape_debug(),
        config.port
    );
    let conflicts = conf::check_conflicts(&conf, edit);
    let values = combinations::check(&config, edit).into_iter();
    let values: Vec<Finding> = values.chain(timing::check(&config, edit)).collect();
    let loaded_nodes = status.as_ref().ok().map(|report| report.configured.len());
    let unloaded = votequorum.map_or(Vec::new(), |view| loaded::check(&conf, view, loaded_nodes));
    let has_error = [&conflicts, &values, &unloaded]
        .iter()
        .any(|found| worst(found) == Severity::Error);
    let is_valid = (!has_error).then(|| Finding::ok(format!("{shown} is valid: {device}")));
    findings.extend(syntax.or(is_valid));
    let notices = config
        .notices
        .iter()
        .map(|remark| Finding::warning(remark.to_string(), edit.remedy("correct this")));
    findings.extend(notices);
    findings.extend(conflicts);
    findings.extend(quorum);
    findings.extend(unloaded);
    findings.extend(values);
    findings.extend(watchdog(places, &config));
    let last_run = daemon.read(&QdeviceJson::Heuristics.line()).ok();
    let use_path = settings.heuristics_use_execvp;
    findings.extend(commands::check(&config, use_path, last_run.as_ref(), edit));
    findings.extend(doctor::check_hooks(settings.event_hook.as_ref()));
    if edit == Edit::Proxmox {
        findings.extend(proxmox::check_lines(&conf));
        findings.extend(proxmox::check_hooks(settings.event_hook.as_ref()));
    }
    known(&findings);
    let network = reach::network(
        &config,
        &cmap,
        &places.certificate_program,
        &settings.net_nss_db_dir,
        edit,
    );
    let is_explained = worst(&network) == Severity::Error;
    findings.extend(network);
    if !(is_stopped && is_blocked) {
        findings.extend(running::check(&status, &config, is_explained));
    }
    if let Ok(status) = &status {
        let ring = votequorum.and_then(|view| Some(view.token_ms? + view.consensus_ms?));
        findings.extend(ring.and_then(|ring| timing::check_c_nodes(status, ring, edit)));
    }
    findings
}

/// Returns the names of the nodes in corosync.conf. Empty if it cannot be read.
pub(super) fn node_names(places: &Places) -> NodeNames {
    let bytes = corosync_conf::read(&places.conf).unwrap_or_default();
    client::node_names(&cmap_of(&CorosyncConf::parse(&bytes)))
}

/// Finds settings that make failures worse. Empty if corosync.conf cannot be read.
pub(super) fn risky_settings(places: &Places) -> Vec<Finding> {
    let Ok(bytes) = corosync_conf::read(&places.conf) else {
        return Vec::new();
    };
    let cmap = cmap_of(&CorosyncConf::parse(&bytes));
    let Ok(config) = ClientConfig::from_cmap(&cmap, &QdeviceSettings::default()) else {
        return Vec::new();
    };
    let watchdog = watchdog(places, &config);
    let watchdog = watchdog.filter(|finding| finding.severity != Severity::Ok);
    let combination = combinations::check(&config, places.edit());
    combination.into_iter().chain(watchdog).collect()
}

fn watchdog(places: &Places, config: &ClientConfig) -> Option<Finding> {
    if !places.sbd_active.iter().any(|place| place.exists()) {
        return None;
    }
    let mut files = places.sbd.iter();
    let (file, text) = files.find_map(|file| Some((file, fs::read_to_string(file).ok()?)))?;
    Some(timing::check_watchdog(&text, file, config.sync_timeout))
}

#[cfg(test)]
mod tests {
    use super::*;
    use libqdevice::report::checks::text;
    use libqdevice::report::{Heading, Moment};
    use std::net::TcpListener;
    use test_support::refusing::RefusingPort;

    /// Configuration files of a node in a temporary directory.
    struct Node(tempfile::TempDir);

    impl Node {
        fn new(conf: &str) -> Self {
            let dir = tempfile::tempdir().unwrap();
            fs::write(dir.path().join("conf"), conf).unwrap();
            let answer = r#"{"schema":1,"side":"node","result":"error","findings":[
                {"severity":"error","text":"It has ended","remedy":"renew it"}]}"#;
            let script = format!("#!/bin/sh\ncat <<'END'\n{answer}\nEND\n");
            test_support::script::install(&dir.path().join("certutil"), 0o755, &script);
            Self(dir)
        }

        /// Runs all checks. Returns the report as text, and the highest severity that it contains.
        fn examined(&self) -> (String, Severity) {
            let findings = self.findings();
            (text(&findings, "Fix"), worst(&findings))
        }

        fn findings(&self) -> Vec<Finding> {
            self.findings_after(&mut |_| ())
        }

        fn places(&self) -> Places {
            let place = |name: &str| self.0.path().join(name);
            Places {
                conf: place("conf"),
                proxmox: place("pve"),
                sbd: [place("sbd"), place("sbd2")],
                sbd_active: [place("sbd"), place("sbd.pid")],
                certificate_program: place("certutil"),
                corosync_test: |_| TestResult::Accepted,
            }
        }

        fn findings_after(&self, known: &mut dyn FnMut(&[Finding])) -> Vec<Finding> {
            let places = self.places();
            let quorum = Err("Error CS_ERR_LIBRARY".to_owned());
            examine(
                &places,
                Source::at(Path::new("/no/such/socket")),
                &quorum,
                known,
            )
        }

        /// Returns the report as JSON.
        fn report(&self) -> serde_json::Value {
            let findings = self.findings();
            let heading = Heading::of("qdevice-doctor", Moment(1));
            serde_json::from_str(&doctor::json(&findings, heading)).unwrap()
        }
    }

    fn conf() -> String {
        include_str!("example.conf").to_owned()
    }

    fn conf_with_port(port: u16) -> String {
        conf().replace("tls: off", &format!("tls: off\n port: {port}"))
    }

    #[test]
    fn reports_two_node_beside_device() {
        let conf = conf().replace("quorum {", "quorum {\n two_node: 1");
        let (text, worst) = Node::new(&conf).examined();
        assert!(
            text.contains(
                "ERROR    corosync.conf, line 6: corosync does not start with quorum.two_node"
            ),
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
        let script = fs::read_to_string(node.0.path().join("certutil")).unwrap();
        let script = script.replace("It has ended", "TLS stalls");
        test_support::script::install(&node.0.path().join("certutil"), 0o755, &script);
        let (text, _) = node.examined();
        assert!(text.contains("Fix: lower the MTU"), "{text}");
    }

    #[test]
    fn reports_missing_device_with_its_lines() {
        let conf = conf().replace("device {", "other {");
        let (text, _) = Node::new(&conf).examined();
        assert!(
            text.contains("has no quorum device\n         Fix: add"),
            "{text}"
        );
        assert!(text.contains("\n           device {\n"), "{text}");
    }

    #[test]
    fn names_blank_in_value_only_on_proxmox() {
        let node = Node::new(&conf().replace("tls: off", "tls: off\n x: a, b"));
        assert!(!node.examined().0.contains("Proxmox"));
        fs::write(node.0.path().join("pve"), "").unwrap();
        let (text, _) = node.examined();
        assert!(text.contains("the value contains a blank"), "{text}");
    }

    #[test]
    fn proposes_shared_file_on_proxmox() {
        let node = Node::new(&conf().replace("device {", "other {"));
        fs::write(node.0.path().join("pve"), "").unwrap();
        let (text, _) = node.examined();
        assert!(
            text.contains("Fix: run pvecm qdevice setup ADDRESS"),
            "{text}"
        );
        assert!(
            text.contains("\n           mv /etc/pve/corosync.conf.new /etc/pve/corosync.conf\n"),
            "{text}"
        );
        assert!(text.contains("\n           device {\n"), "{text}");
        let conf = conf().replace("device {", "device {\n sync_timeout: 5000");
        fs::write(node.0.path().join("conf"), conf).unwrap();
        let (text, _) = node.examined();
        assert!(text.contains("in the file that all nodes share:"), "{text}");
        assert!(!text.contains("on every node, then run"), "{text}");
    }

    #[test]
    fn reports_stopped_corosync() {
        let (text, _) = Node::new(&conf()).examined();
        assert!(
            text.contains("ERROR    corosync does not answer: Error CS_ERR_LIBRARY"),
            "{text}"
        );
    }

    #[test]
    fn reports_reachable_server_without_tls() {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let port = listener.local_addr().unwrap().port();
        let (text, _) = Node::new(&conf_with_port(port)).examined();
        assert!(text.contains("accepts connections at 127.0.0.1"), "{text}");
        assert!(
            text.contains("tls: off: anybody on the network path can change votes"),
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
            text.contains("ERROR    Cannot connect to the server"),
            "{text}"
        );
        assert!(
            text.contains("Fix: on the server, run systemctl start corosync-qnetd"),
            "{text}"
        );
        assert_eq!(worst, Severity::Error);
    }

    #[test]
    fn forecast_warns_about_watchdog() {
        let node = Node::new(&conf());
        let risky = || text(&risky_settings(&node.places()), "Fix");
        assert_eq!(risky(), "");
        fs::write(node.0.path().join("sbd"), "SBD_WATCHDOG_TIMEOUT=5").unwrap();
        assert!(risky().contains("a node may be reset while it waits for the quorum device"));
    }

    #[test]
    fn known_findings_need_no_network() {
        let node = Node::new(&conf());
        let mut known = Vec::new();
        let all = node.findings_after(&mut |findings| known = findings.to_vec());
        assert_eq!(known, all[..known.len()]);
        let (known, rest) = (text(&known, "Fix"), text(&all[known.len()..], "Fix"));
        assert!(known.contains("is valid: cluster"), "{known}");
        assert!(!known.contains("connect to the server"), "{known}");
        assert!(rest.contains("the server"), "{rest}");
    }

    #[test]
    fn reports_servers_that_fail_together() {
        let conf = conf().replace("host: 127.0.0.1", "host: 127.0.0.1, localhost");
        let (text, _) = Node::new(&conf).examined();
        assert!(
            text.contains("The servers 127.0.0.1 and localhost are the same machine"),
            "{text}"
        );
        assert!(!text.contains("is a node of this cluster"), "{text}");
        let conf = conf.replace("nodeid: 1", "nodeid: 1\n ring1_addr: 127.0.0.1");
        let (text, _) = Node::new(&conf).examined();
        assert!(
            text.contains("The server 127.0.0.1 is a node of this cluster"),
            "{text}"
        );
    }

    #[test]
    fn tls_includes_findings_of_certificate_program() {
        let node = Node::new(&conf().replace("tls: off", "tls: required"));
        let (text, _) = node.examined();
        assert!(
            text.contains("ERROR    It has ended\n         Fix: renew it"),
            "{text}"
        );
        let usage = "#!/bin/sh\necho usage\n";
        test_support::script::install(&node.0.path().join("certutil"), 0o755, usage);
        assert!(node.examined().0.contains("does not support --check"));
        fs::remove_file(node.0.path().join("certutil")).unwrap();
        assert!(node.examined().0.contains("No such file"));
    }

    #[test]
    fn json_matches_text_and_schema() {
        let node = Node::new(&conf().replace("tls: off", "tls: required"));
        let report = node.report();
        assert_eq!(report["report"], "qdevice-doctor");
        assert_eq!(report["result"], "error");
        let findings = report["findings"].as_array().unwrap();
        let of_program = findings
            .iter()
            .find(|found| found["text"] == "It has ended");
        assert_eq!(of_program.unwrap()["remedy"], "renew it");
        assert_eq!(findings[0]["severity"], "ok");
        assert_eq!(findings[0]["remedy"], serde_json::Value::Null);
        let schema = include_str!("../../../docs/json-schema.json");
        let schema: serde_json::Value = serde_json::from_str(schema).unwrap();
        let known = &schema["$defs"]["qdevice-doctor"]["properties"];
        for name in report.as_object().unwrap().keys() {
            assert!(known.get(name).is_some(), "{name}");
        }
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
            report("votes: 1", "votes: 2")
                .contains("does not start unless quorum.device.votes is 1")
        );
        assert!(report("votes: 1", "").contains("does not start unless"));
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
        fs::write(node.0.path().join("sbd"), "SBD_WATCHDOG_TIMEOUT=5\n").unwrap();
        assert!(node.examined().0.contains("set SBD_WATCHDOG_TIMEOUT=35 in"));
    }
}
