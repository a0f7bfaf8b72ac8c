//! Compares our programs with the scripts of the C packages: same output, exit status and files.

use crate::host::{
    AUTHORITY, BUNDLE, GARBAGE, Host, NODE_DB, OURS, Programs, REQUEST, RunResult, SCRIPTS,
    SERVER_DB, Stages, Start, is_nss_output, signed,
};
use std::fs;
use std::os::unix::fs::{PermissionsExt as _, chown};

/// Selects the server's or the node's program.
type Pick = fn(Programs) -> &'static str;

/// Removes the lines printed by NSS's tools. Programs that call the scripts ignore them.
fn without_nss_output(result: &RunResult) -> RunResult {
    let kept = |text: &str| {
        let lines: Vec<&str> = text.lines().filter(|line| !is_nss_output(line)).collect();
        lines.join("\n")
    };
    RunResult {
        exit: result.exit,
        out: kept(&result.out),
        err: kept(&result.err),
    }
}

/// Runs the original script on one host and our program on an equal one, with the same arguments.
/// Compares output, exit status and files.
fn assert_same(theirs: &Host, ours: &Host, pick: Pick, args: &[&str]) {
    let expected = without_nss_output(&theirs.run(pick(SCRIPTS), args));
    let result = without_nss_output(&ours.run(pick(OURS), args));
    assert_eq!(result, expected, "{args:?}");
    assert_same_files(theirs, ours, args);
}

fn assert_same_files(theirs: &Host, ours: &Host, args: &[&str]) {
    for dir in ["qnetd", "qnetd/nssdb", "qdevice/net", "qdevice/net/nssdb"] {
        let mut kept = ours.files(dir);
        // Ours keeps replaced certificates, so that they can be revoked.
        kept.retain(|file, _| !file.starts_with("replaced-"));
        assert_eq!(kept, theirs.files(dir), "{args:?}: {dir}");
    }
}

fn server(programs: Programs) -> &'static str {
    programs.server
}

fn node(programs: Programs) -> &'static str {
    programs.node
}

const ABSENT: &str = "/etc/corosync/absent";

/// Compares our programs with the scripts on new hosts.
fn assert_same_on_new_hosts(pick: Pick, calls: &[&[&str]]) {
    let (Some(theirs), Some(ours)) = (Host::with_scripts(), Host::with_scripts()) else {
        return;
    };
    for host in [&theirs, &ours] {
        fs::write(host.path("garbage"), "this is nothing\n").unwrap();
    }
    for args in calls {
        assert_same(&theirs, &ours, pick, args);
    }
}

#[test]
fn usage_keeps_synopsis_and_exit_status() {
    let (Some(theirs), Some(ours)) = (Host::with_scripts(), Host::with_scripts()) else {
        return;
    };
    // Older scripts have fewer options, in another order. That of a node also lists a `-s` that it
    // lacks.
    let letters = |result: &RunResult| -> Vec<char> {
        let synopsis = result.out.lines().next().unwrap().replace("|-s|", "|");
        assert!(synopsis.starts_with("PROGRAM: [-"), "{synopsis}");
        let options = synopsis.split('-').skip(1);
        options.filter_map(|option| option.chars().next()).collect()
    };
    let calls: [(Pick, &[&str]); 10] = [
        (server, &[]),
        (server, &["-h"]),
        (server, &["-h", "-x"]),
        (server, &["-hx"]),
        (server, &["-G"]),
        (server, &["-n", "c"]),
        (server, &["operand", "-i"]),
        (server, &["-c", "-h"]),
        (node, &[]),
        (node, &["-h"]),
    ];
    for (pick, args) in calls {
        let expected = theirs.run(pick(SCRIPTS), args);
        let result = ours.run(pick(OURS), args);
        assert!(result.out.contains("--help"), "{args:?}: {result:?}");
        let known = letters(&result);
        assert!(
            letters(&expected).iter().all(|it| known.contains(it)),
            "{args:?}: {known:?}"
        );
        assert_eq!(
            (result.exit, result.err),
            (expected.exit, expected.err),
            "{args:?}"
        );
        assert_same_files(&theirs, &ours, args);
    }
}

#[test]
fn server_usage_errors_match_script() {
    assert_same_on_new_hosts(
        server,
        &[
            &["-xh"],
            &["-x", "-h"],
            &["-c"],
            &["-i", "-n"],
            &["-s"],
            &["-s", "-n", "c"],
            &["-s", "-c", ABSENT],
            &["-s", "-c", GARBAGE],
            &["-s", "-c", GARBAGE, "-n", ""],
            &["-s", "-c", GARBAGE, "-n", "c"],
            &["-is", "-c", GARBAGE],
            &["-sc", ABSENT],
        ],
    );
}

#[test]
fn node_usage_errors_match_script() {
    assert_same_on_new_hosts(
        node,
        &[
            &["-x"],
            &["-s"],
            &["-c"],
            &["-i"],
            &["-i", "-c", ABSENT],
            &["-r"],
            &["-r", "-n", "c"],
            &["-M"],
            &["-M", "-c", ABSENT],
            &["-M", "-c", GARBAGE],
            &["-m"],
            &["-m", "-c", GARBAGE],
            &["-Q"],
            &["-Q", "-n", "c"],
            &["-Q", "-n", "c", "server"],
            &["-Q", "server", "node"],
            &["-ri"],
            &["-ir"],
        ],
    );
}

#[test]
fn enrolment_steps_match_scripts() {
    let (Some(theirs), Some(ours)) = (Stages::new(SCRIPTS), Stages::new(OURS)) else {
        return;
    };
    let signed = signed("c");
    let calls: [(Start, Pick, &[&str]); 15] = [
        (Start::Nothing, server, &["-i"]),
        (Start::Nothing, server, &["-i", "-G"]),
        (Start::Nothing, server, &["-Gsi"]),
        (Start::Server, server, &["-i"]),
        (Start::Server, server, &["-s", "-c", ABSENT, "-n", "c"]),
        (Start::Server, node, &["-i", "-c", AUTHORITY]),
        (Start::Node, node, &["-i", "-c", AUTHORITY]),
        (Start::Node, node, &["-r", "-n", "c"]),
        (Start::Node, node, &["-r", "-n", "two words"]),
        (Start::Requested, node, &["-r", "-n", "c"]),
        (Start::Requested, server, &["-s", "-c", REQUEST, "-n", "c"]),
        (Start::Signed, server, &["-s", "-c", REQUEST, "-n", "c"]),
        (Start::Signed, node, &["-M", "-c", &signed]),
        (Start::Enrolled, node, &["-M", "-c", &signed]),
        (Start::Enrolled, node, &["-m", "-c", BUNDLE]),
    ];
    for (start, pick, args) in calls {
        assert_same(&theirs.host(start), &ours.host(start), pick, args);
    }
}

/// The packages and pcs create the directory and some files before they run `-i`.
#[test]
fn init_keeps_existing_directory() {
    let prepared = |programs: Programs| {
        let host = Host::with_scripts()?;
        host.run_ok(programs.server, &["-i"]);
        fs::create_dir(host.path("qdevice/net/nssdb")).unwrap();
        let mode = fs::Permissions::from_mode(0o700);
        fs::set_permissions(host.path("qdevice/net/nssdb"), mode).unwrap();
        let pushed = host.path("qdevice/net/nssdb/qnetd-cacert.crt");
        fs::copy(host.path("qnetd/nssdb/qnetd-cacert.crt"), pushed).unwrap();
        fs::write(host.path("qdevice/net/nssdb/noise.txt"), "noise\n").unwrap();
        Some(host)
    };
    let (Some(theirs), Some(ours)) = (prepared(SCRIPTS), prepared(OURS)) else {
        return;
    };
    let authority = format!("{NODE_DB}/qnetd-cacert.crt");
    let args = ["-i", "-c", &authority];
    let expected = without_nss_output(&theirs.run(SCRIPTS.node, &args));
    assert_eq!(without_nss_output(&ours.run(OURS.node, &args)), expected);
    for dir in ["qdevice/net", "qdevice/net/nssdb"] {
        assert_eq!(ours.files(dir), theirs.files(dir));
    }
}

#[test]
fn server_files_get_owner_of_directory() {
    let prepared = |programs: Programs| {
        let host = Host::with_scripts()?;
        chown(host.path("qnetd"), Some(4711), Some(4712)).unwrap();
        host.run_ok(programs.server, &["-i"]);
        Some(host)
    };
    let (Some(theirs), Some(ours)) = (prepared(SCRIPTS), prepared(OURS)) else {
        return;
    };
    assert_eq!(ours.files("qnetd/nssdb"), theirs.files("qnetd/nssdb"));
    assert_eq!(ours.files("qnetd"), theirs.files("qnetd"));
    let owned = ours.files("qnetd/nssdb");
    assert!(!owned.is_empty());
    assert!(
        owned.values().all(|file| file.contains(" 4711:4712 ")),
        "{owned:?}"
    );
}

#[test]
fn file_modes_follow_umask_like_scripts() {
    let prepared = |programs: Programs| {
        let host = Host::with_scripts()?;
        // RSA keys of our programs would take most of the time.
        let key = if programs == OURS {
            "--key-type p256"
        } else {
            ""
        };
        let line = format!(
            "umask 000; {0} -i {key} && {1} -i -c {AUTHORITY} && {1} -r -n c {key} && \
             {0} -s -c {REQUEST} -n c && {1} -M -c {2}",
            programs.server,
            programs.node,
            signed("c")
        );
        host.run_ok("sh", &["-c", &line]);
        Some(host)
    };
    let (Some(theirs), Some(ours)) = (prepared(SCRIPTS), prepared(OURS)) else {
        return;
    };
    assert_same_files(&theirs, &ours, &["umask 000"]);
}

/// The original scripts report success although a step has failed. Ours must fail and leave no
/// file.
#[test]
fn failed_step_exits_with_error() {
    let cases: [(Start, Pick, &[&str], i32); 7] = [
        (Start::Server, server, &["-s", "-c", GARBAGE, "-n", "c"], 1),
        (
            Start::Server,
            server,
            &["-s", "-c", "/etc/corosync", "-n", "c"],
            1,
        ),
        (
            Start::Requested,
            server,
            &["-s", "-c", REQUEST, "-n", "../c"],
            2,
        ),
        (Start::Node, node, &["-r", "-n", "a/b"], 2),
        (Start::Requested, node, &["-M", "-c", GARBAGE], 1),
        (Start::Requested, node, &["-M", "-c", AUTHORITY], 1),
        (Start::Node, node, &["-m", "-c", GARBAGE], 18),
    ];
    let Some(stages) = Stages::new(OURS) else {
        return;
    };
    for (start, pick, args, exit) in cases {
        let host = stages.host(start);
        let before = (host.files("qnetd/nssdb"), host.files("qdevice/net/nssdb"));
        let result = host.run(pick(OURS), args);
        assert_eq!(result.exit, Some(exit), "{args:?}: {result:?}");
        assert!(!result.out.contains("stored in"), "{result:?}");
        assert!(!result.err.is_empty());
        let after = (host.files("qnetd/nssdb"), host.files("qdevice/net/nssdb"));
        assert_eq!(after, before, "{args:?}");
    }
}

#[test]
fn failed_init_leaves_nothing() {
    let Some(host) = Host::new() else {
        return;
    };
    host.run_ok(OURS.server, &["-i"]);
    fs::write(host.path("garbage"), "this is nothing\n").unwrap();
    let result = host.run(OURS.node, &["-i", "-c", GARBAGE]);
    assert_eq!(result.exit, Some(255), "{result:?}");
    assert!(host.files("qdevice/net").is_empty());
    host.run_ok(OURS.node, &["-i", "-c", AUTHORITY]);
}

#[test]
fn warns_about_request_for_another_cluster() {
    let Some(host) = Host::new() else {
        return;
    };
    host.run_ok(OURS.server, &["-i"]);
    host.run_ok(OURS.node, &["-i", "-c", AUTHORITY]);
    host.run_ok(OURS.node, &["-r", "-n", "c"]);
    let result = host.run(OURS.server, &["-s", "-c", REQUEST, "-n", "d"]);
    assert_eq!(result.exit, Some(0));
    assert!(
        result
            .err
            .contains("the request is for cluster \"c\", not for \"d\""),
        "{result:?}"
    );
    assert!(host.path("qnetd/nssdb/cluster-d.crt").is_file());
}

#[test]
fn enrols_without_other_programs() {
    let Some(host) = Host::new() else {
        return;
    };
    let [server, node] = [OURS.server, OURS.node];
    let line = format!(
        "export PATH=/nonexistent; {server} -i --key-type p256 && {node} -i -c {AUTHORITY} && {node} -r -n c && \
         {server} -s -c {REQUEST} -n c && {node} -M -c {SERVER_DB}/cluster-c.crt && {node} -m -c {BUNDLE}"
    );
    host.run_ok("sh", &["-c", &line]);
    // The default without `--key-type`.
    let listed = host.run_ok(node, &["--list"]);
    assert!(
        listed.contains("P-256") && !listed.contains("RSA"),
        "{listed}"
    );
}
