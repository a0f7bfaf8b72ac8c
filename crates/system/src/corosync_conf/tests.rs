use super::*;
use libqdevice::base::Algorithm;
use qdevice_health::remedy::Remedy;

const CLINIC: &str = "\
# cluster of the clinic
totem {
\tversion: 2
\tcluster_name: clinic
}
nodelist {
\tnode {
\t\tring0_addr: 10.1.1.1
\t\tnodeid: 1
\t}
\tnode {
\t\tring0_addr: 10.1.1.2
\t\tnodeid: 2
\t}
}
quorum {
\t# two nodes
\tprovider: corosync_votequorum
}
";

/// Returns the file with these lines in section `quorum`.
fn clinic(quorum: &str) -> String {
    let provider = "\tprovider: corosync_votequorum\n";
    CLINIC.replace(provider, &format!("{provider}{quorum}"))
}

/// Adds a device. Returns the new file and the changes of other settings.
fn configured(old: &str) -> (String, Vec<String>) {
    let mut conf = CorosyncConf::parse(old.as_bytes());
    let conflicts = conf.add_device("h", 5403).unwrap();
    let new = String::from_utf8(conf.bytes()).unwrap();
    let again = CorosyncConf::parse(new.as_bytes()).add_device("h", 5403);
    assert_eq!(again, Ok(Vec::new()), "twice is the same");
    let remedies = conflicts.iter().map(|found| found.remedy.to_string());
    (new, remedies.collect())
}

fn refusal(conf: &str) -> String {
    let refused = CorosyncConf::parse(conf.as_bytes()).add_device("h", 5403);
    refused.unwrap_err().to_string()
}

fn keys(conf: &str) -> Vec<String> {
    let conf = CorosyncConf::parse(conf.as_bytes());
    assert_eq!(conf.fault(), None);
    conf.keys()
        .map(|key| format!("{}={}", key.name, String::from_utf8_lossy(key.value)))
        .collect()
}

#[test]
fn names_are_those_of_cmap() {
    let text = "a.b: 1\r\n nodelist: {\n node {\n name: x:y \t\n }\nnode{\nname :z\n}\n}\nlogging {\nlogger_subsys {\ndebug: on\n\
                subsys: QDEVICE\n}\n}\ntotem {\ninterface {\nlinknumber: 1\nmcastport: 5\n}\n}\nlast: }";
    let expected = [
        "a.b=1",
        "nodelist.node.0.name=x:y",
        "nodelist.node.1.name=z",
        "logging.logger_subsys.QDEVICE.debug=on",
        "logging.logger_subsys.QDEVICE.subsys=QDEVICE",
        "totem.interface.1.linknumber=1",
        "totem.interface.1.mcastport=5",
        "last=}",
    ];
    assert_eq!(keys(text), expected);
}

#[test]
fn faults_name_line_and_reason() {
    let long = format!("aaa:\n#{}\n", "x".repeat(510));
    for (text, expected) in [
        ("totem\n{\n}\n", "line 1: \"totem\" is neither"),
        ("totem {\n}\n{\n", "line 3: a section needs a name"),
        ("totem { # x\n", "line 1: nothing may follow"),
        (
            "totem {\n} # end\n",
            "line 2: \"}\" must be on a line of its own",
        ),
        ("}\n", "line 1: this \"}\" does not close any section"),
        (
            "totem {\n",
            "line 1: the file ends before the closing \"}\" of section totem",
        ),
        (
            "\u{feff}totem {\nversion: 2\n}\n",
            "line 2: \"\u{feff}totem.version\" is not a valid key name",
        ),
        (long.as_str(), "line 2: it is longer than 510 bytes"),
        (
            "totem {\ntoken: 1000 # ms\n}\n",
            "line 2: totem.token must be a number up to 4294967295, not \"1000 # ms\". Comments must be on a line of their own",
        ),
        (
            "quorum {\ntwo_node: 256\n}\n",
            "line 2: quorum.two_node must be a number up to 255",
        ),
    ] {
        let found = refusal(text);
        assert!(found.starts_with(expected), "{found}");
    }
}

#[test]
fn refuses_name_that_depends_on_the_version() {
    for name in ["clinic\u{a0}", "città"] {
        let found = refusal(&CLINIC.replace("clinic\n", &format!("{name}\n")));
        assert!(found.starts_with("line 4: cluster_name \""), "{found}");
    }
}

#[test]
fn new_device_keeps_all_bytes() {
    let (new, changes) = configured(CLINIC);
    let device = "\tdevice {\n\t\tmodel: net\n\t\tvotes: 1\n\t\tnet {\n\t\t\talgorithm: ffsplit\n\t\t\thost: h\n\t\t\ttls: \
                  required\n\t\t}\n\t}\n";
    assert_eq!(new, clinic(device));
    assert_eq!(changes, [""; 0]);
    let windows = CLINIC.replace('\n', "\r\n");
    assert_eq!(configured(&windows).0, new.replace('\n', "\r\n"));
}

#[test]
fn adds_missing_section_and_provider() {
    let old = CLINIC.split("quorum {").next().unwrap().trim_end();
    let (new, changes) = configured(old);
    assert!(new.starts_with(old), "{new}");
    assert!(
        new.contains("}\nquorum {\n\tprovider: corosync_votequorum\n\tdevice {\n"),
        "{new}"
    );
    assert_eq!(changes, ["set quorum.provider to corosync_votequorum"]);
}

#[test]
fn existing_device_keeps_its_settings() {
    let old = "device {\n  model: net\n  timeout: 9\n  votes: 1\n  heuristics {\n   exec_x: /bin/sh -c \"true; }\"\n  }\n  net {\n\
               \x20  host :  old\n   port: 1 # x\n   algorithm: lms\n  }\n}\n";
    let (new, changes) = configured(&clinic(old));
    let expected = old
        .replace("old", "h")
        .replace("1 # x", "5403")
        .replace("lms\n", "lms\n   tls: required\n");
    assert_eq!(new, clinic(&expected));
    assert_eq!(changes, [""; 0]);
    let other = refusal(&clinic(&old.replace("net\n", "disk\n")));
    assert!(
        other.starts_with("line 20: the existing quorum device uses the model \"disk\""),
        "{other}"
    );
}

#[test]
fn host_stays_one_name_with_three_servers() {
    let with = |old: &str, hosts: &str| {
        let mut conf = CorosyncConf::parse(old.as_bytes());
        conf.add_device(hosts, 5403).unwrap();
        assert_eq!(conf.servers().as_deref(), Some(hosts));
        assert_eq!(conf.lines_unfit_for_proxmox(), []);
        String::from_utf8(conf.bytes()).unwrap()
    };
    let any = with(CLINIC, "a");
    let ipv6 = any.replace("host: a\n", "host: a\n\t\t\tforce_ip_version: 6\n");
    for (one, word) in [(any, "any"), (ipv6, "ipv6")] {
        let three = with(&one, "a,b,c");
        let version = format!("force_ip_version: {word}\n");
        for line in ["\thost: a\n", "\tmore_hosts: b,c\n", &version] {
            assert!(three.contains(line), "{three}");
        }
        assert_eq!(with(&three, "a,b,c"), three);
        assert_eq!(with(&three, "a"), one);
    }
}

#[test]
fn settings_that_exclude_a_device_are_corrected() {
    for (setting, change) in [
        ("two_node: 1", "remove quorum.two_node"),
        ("auto_tie_breaker: 1", "remove quorum.auto_tie_breaker"),
        ("last_man_standing: 1", "remove quorum.last_man_standing"),
        ("allow_downscale: 1", "remove quorum.allow_downscale"),
        ("expected_votes: 2", "set quorum.expected_votes to 3"),
    ] {
        let (new, changes) = configured(&clinic(&format!("\t{setting}\n")));
        assert_eq!(changes, [change]);
        assert!(!new.contains(setting), "{new}");
    }
    for (file, setting) in [(CLINIC, "expected_votes: 3"), (CLINIC, "two_node: 0")] {
        let provider = "votequorum\n";
        let file = file.replace(provider, &format!("{provider}{setting}\n"));
        assert!(configured(&file).0.contains(setting));
    }
}

#[test]
fn ffsplit_refuses_nodes_with_several_votes() {
    let uneven = CLINIC.replace("nodeid: 2\n", "nodeid: 2\n\t\tquorum_votes: 2\n");
    let expected = "line 14: With ffsplit, corosync-qdevice will not start unless every node has one vote. First set \
        quorum_votes to 1 for all nodes, or use the lms algorithm and set quorum.device.votes to 2 and quorum.expected_votes to \
        5";
    assert_eq!(refusal(&uneven), expected);
}

#[test]
fn votes_of_existing_lms_device_fit_the_nodes() {
    let lms = "device {\nmodel: net\nnet {\nalgorithm: lms\nhost: x\n}\n}\n";
    assert_eq!(configured(&clinic(lms)).1, [""; 0]);
    let expected = configured(&clinic(&format!("expected_votes: 2\n{lms}"))).1;
    assert_eq!(expected, ["remove quorum.expected_votes"]);
    let uneven = clinic(lms).replace("nodeid: 2\n", "nodeid: 2\nquorum_votes: 3\n");
    assert_eq!(configured(&uneven).1, ["set quorum.device.votes to 3"]);
}

#[test]
fn time_grows_with_the_size_at_most() {
    let node = "node {\nname: node.example.org\nquorum_votes: 1\n}\n";
    let large = CLINIC.replace(
        "nodelist {\n",
        &format!("nodelist {{\n{}", node.repeat(20_000)),
    );
    assert!(large.len() > 700_000);
    // A quadratic step would take minutes.
    assert!(refusal(&large).contains("corosync cannot handle 20003 votes"));
}

/// Returns a file with a device, and with nodes that have these votes.
fn weighted(
    nodes: &[u32],
    algorithm: Algorithm,
    device: Option<u32>,
    expected: Option<u32>,
) -> CorosyncConf {
    let line =
        |key, value: Option<u32>| value.map_or(String::new(), |value| format!("{key}: {value}\n"));
    let nodes: Vec<String> = nodes
        .iter()
        .map(|&votes| format!("node {{\n{}}}\n", line("quorum_votes", Some(votes))))
        .collect();
    let text = format!(
        "nodelist {{\n{}}}\nquorum {{\nprovider: corosync_votequorum\n{}device {{\nmodel: net\n{}net {{\nalgorithm: {}\n}}\n}}\n}}\n",
        nodes.concat(),
        line("expected_votes", expected),
        line("votes", device),
        algorithm.word()
    );
    CorosyncConf::parse(text.as_bytes())
}

#[test]
fn advice_about_votes_is_one_complete_step() {
    for (nodes, device, expected, advice) in [
        (&[2, 3][..], 3, None, &[][..]),
        (&[2, 3], 2, Some(7), &[]),
        (&[2, 3], 2, None, &["set quorum.expected_votes to 7"]),
        (&[1, 1, 1], 1, None, &["set quorum.device.votes to 2"]),
        (
            &[1, 1, 1],
            1,
            Some(4),
            &["set quorum.device.votes to 2 and quorum.expected_votes to 5"],
        ),
        (&[1, 1], 1, Some(600), &["set quorum.expected_votes to 3"]),
        (&[100, 200], 1, None, &["give the nodes fewer votes"]),
    ] {
        let conflicts = weighted(nodes, Algorithm::Lms, Some(device), expected).conflicts();
        let found: Vec<String> = conflicts.iter().map(|one| one.remedy.to_string()).collect();
        assert_eq!(found, advice, "{nodes:?}, {device}, {expected:?}");
    }
}

#[test]
fn settings_of_pcs_and_proxmox_have_no_conflict() {
    for count in 1..=16 {
        for (algorithm, device) in [(Algorithm::FfSplit, Some(1)), (Algorithm::Lms, None)] {
            let conf = weighted(&vec![1; count], algorithm, device, None);
            assert_eq!(conf.conflicts(), [], "{count} nodes");
        }
    }
}

/// Tries up to three nodes with up to three votes each, and up to five nodes with up to two. Tries
/// all votes of the device and all expected votes that matter.
#[test]
fn no_advice_allows_split_brain() {
    let mut clusters = vec![Vec::new()];
    let mut unsafe_files = 0;
    while let Some(nodes) = clusters.pop() {
        if nodes.len() < 5 {
            let most_votes = if nodes.len() < 3 { 3 } else { 2 };
            // The order of the nodes does not matter.
            let votes = nodes.last().copied().unwrap_or(0)..=most_votes;
            clusters.extend(votes.map(|votes| [&nodes[..], &[votes]].concat()));
        }
        let sum: u32 = nodes.iter().sum();
        if sum == 0 {
            continue;
        }
        let up_to = |most| (0..=most).map(Some).chain([None]);
        for algorithm in [Algorithm::FfSplit, Algorithm::Lms, Algorithm::TwoNodeLms] {
            for device in up_to(sum) {
                for expected in up_to(sum + device.unwrap_or(sum) + 1) {
                    let conf = weighted(&nodes, algorithm, device, expected);
                    unsafe_files += u32::from(conf.votes().allows_split_brain(algorithm));
                    check_advice(&conf, &nodes, algorithm);
                }
            }
        }
    }
    assert!(unsafe_files > 0);
}

/// Checks that an unsafe file is an error, and that the file is safe after each advice and after
/// `add_device`.
fn check_advice(conf: &CorosyncConf, nodes: &[u32], algorithm: Algorithm) {
    let text = || String::from_utf8(conf.bytes()).unwrap();
    let is_safe = |conf: &CorosyncConf| !conf.votes().allows_split_brain(algorithm);
    let conflicts = conf.conflicts();
    let is_error = |one: &Conflict| !matches!(one.problem, Problem::VotesWithLms { .. });
    assert!(
        conflicts.iter().any(is_error) || is_safe(conf),
        "{}",
        text()
    );
    for conflict in conflicts {
        if let Remedy::EvenVotes { device, expected } = conflict.remedy {
            let lms = weighted(nodes, Algorithm::Lms, Some(device), Some(expected));
            assert!(
                !lms.votes().allows_split_brain(Algorithm::Lms),
                "{}",
                text()
            );
            return;
        }
        let mut advised = conf.clone();
        advised.apply(&conflict.remedy);
        assert!(is_safe(&advised), "{}: {}", conflict.remedy, text());
        let is_complete = advised.conflicts().is_empty();
        assert!(is_complete || conf.votes().node_votes() == 1, "{}", text());
    }
    let mut written = conf.clone();
    written.add_device("h", 5403).unwrap();
    assert!(is_safe(&written), "{}", text());
}
