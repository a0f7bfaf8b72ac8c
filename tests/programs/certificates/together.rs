//! Tests programs that use the same database at the same time.

use crate::host::{AUTHORITY, Host, NODE_DB, OURS, REQUEST, RunResult, Stages, Start};
use qdevice_pki::certs::{Access, Database, parse_certificate};
use std::collections::BTreeSet;
use std::{fs, thread};

/// Runs a program several times at once.
fn at_once(host: &Host, program: &str, calls: &[Vec<&str>]) -> Vec<RunResult> {
    thread::scope(|scope| {
        let runs: Vec<_> = calls
            .iter()
            .map(|args| scope.spawn(|| host.run(program, args)))
            .collect();
        runs.into_iter().map(|run| run.join().unwrap()).collect()
    })
}

fn count_successes(answers: &[RunResult]) -> usize {
    answers
        .iter()
        .filter(|result| result.exit == Some(0))
        .count()
}

#[test]
fn only_one_concurrent_init_succeeds() {
    let Some(host) = Host::new() else {
        return;
    };
    for (program, args, exists_message) in [
        (
            OURS.server,
            // Generating this key takes long enough that all runs meet.
            vec!["-i", "--key-type", "rsa2048"],
            "already exists. Delete it to initialize new db\n",
        ),
        (
            OURS.node,
            vec!["-i", "-c", AUTHORITY],
            "already exists. Delete it to continue\n",
        ),
    ] {
        let answers = at_once(&host, program, &vec![args; 4]);
        assert_eq!(count_successes(&answers), 1, "{answers:?}");
        let losers: Vec<_> = answers
            .iter()
            .filter(|result| result.exit == Some(1))
            .collect();
        assert_eq!(losers.len(), 3, "{answers:?}");
        assert!(
            losers
                .iter()
                .all(|result| result.err.ends_with(exists_message)),
            "{losers:?}"
        );
    }
    host.run_ok(OURS.node, &["-r", "-n", "c"]);
    host.run_ok(OURS.server, &["-s", "-c", REQUEST, "-n", "c"]);
}

#[test]
fn concurrent_signing_uses_unique_serials() {
    let Some(host) = Stages::new(OURS).map(|stages| stages.host(Start::Requested)) else {
        return;
    };
    let names = ["a", "b", "c", "c", "d"];
    let calls = names.map(|name| vec!["-s", "-c", REQUEST, "-n", name]);
    let answers = at_once(&host, OURS.server, &calls);
    assert_eq!(count_successes(&answers), names.len(), "{answers:?}");
    let mut serials = BTreeSet::new();
    for name in ["a", "b", "c", "d"] {
        let file = host.path("qnetd/nssdb").join(format!("cluster-{name}.crt"));
        let certificate = parse_certificate(&fs::read(file).unwrap()).unwrap();
        let serial = certificate.serial_number().to_bn().unwrap();
        serials.insert(serial.to_vec());
    }
    assert_eq!(serials.len(), 4);
    assert!(
        host.files("qnetd/nssdb")
            .keys()
            .all(|name| !name.starts_with('.'))
    );
}

#[test]
fn concurrent_writes_keep_all_keys() {
    const RUNS: usize = 4;
    let Some(host) = Stages::new(OURS).map(|stages| stages.host(Start::Node)) else {
        return;
    };
    let dir = host.path("qdevice/net/nssdb");
    let answers = thread::scope(|scope| {
        let writers = scope.spawn(|| at_once(&host, OURS.node, &vec![vec!["-r", "-n", "c"]; RUNS]));
        while !writers.is_finished() {
            let database = Database::open(&dir, Access::Read).unwrap();
            assert_eq!(database.named("QNet CA").unwrap().len(), 1);
        }
        writers.join().unwrap()
    });
    assert_eq!(count_successes(&answers), RUNS, "{answers:?}");
    if !bed::skip::without(&["certutil"]) {
        let keys = host.run_ok("certutil", &["-K", "-d", NODE_DB]);
        assert_eq!(keys.matches("(orphan)").count(), RUNS, "{keys}");
    }
}
