//! Runs all cases against our server and, if installed, the C server.

use bed::daemon::Server;
use bed::servers::{self, CServer};
use conformance::{Case, Dialect, cases, run, table_cases};
use std::path::Path;

/// Runs all cases. Returns the failures.
fn failures(program: &Path, dialect: Dialect) -> Vec<String> {
    std::thread::scope(|scope| {
        let threads: Vec<_> = cases::by_server("")
            .into_iter()
            .map(|(options, cases)| {
                scope.spawn(move || {
                    let all = [dialect.options(), options].concat();
                    let mut server = Server::start(program, &all).expect("the server starts");
                    // Cases with special options mostly wait for timers, so they run in parallel.
                    let at_once = if options.is_empty() { 1 } else { cases.len() };
                    let failed: Vec<_> = cases
                        .chunks(at_once)
                        .flat_map(|cases| run_parallel(cases, dialect, &server))
                        .collect();
                    assert_eq!(server.daemon.end(), None);
                    failed
                })
            })
            .collect();
        threads
            .into_iter()
            .flat_map(|thread| thread.join().expect("no panic"))
            .collect()
    })
}

fn run_parallel(cases: &[&Case], dialect: Dialect, server: &Server) -> Vec<String> {
    std::thread::scope(|scope| {
        let threads: Vec<_> = cases
            .iter()
            .map(|case| scope.spawn(move || failure(case, dialect, server)))
            .collect();
        threads
            .into_iter()
            .filter_map(|thread| thread.join().expect("no panic"))
            .collect()
    })
}

/// Runs a case, up to three times if it depends on timers. Returns the last failure if all runs
/// fail.
fn failure(case: &Case, dialect: Dialect, server: &Server) -> Option<String> {
    let script = case.script(dialect);
    let attempts = if script.is_timed() { 3 } else { 1 };
    let mut failure = None;
    for _ in 0..attempts {
        failure = Some(run(&script, server.address(), &mut |_| {}).err()?);
    }
    Some(format!("{} [{}] {}", case.name, case.rule, failure?))
}

/// Plays the decision tables. Returns the cases in which the server decides differently.
///
/// The C server does not play the cases that are marked as "unlike C".
/// `tests/protocol/differential` knows its decisions there.
fn wrong_decisions(program: &Path, dialect: Dialect) -> Vec<String> {
    let mut server = Server::start(program, dialect.options()).expect("the server starts");
    let address = server.address();
    let mut cases = table_cases();
    cases.retain(|case| dialect == Dialect::Ours || !case.is_unlike_c);
    let wrong = std::thread::scope(|scope| {
        let threads: Vec<_> = cases
            .iter()
            .map(|case| {
                scope.spawn(move || {
                    let result = run(&case.script(dialect), address, &mut |_| {});
                    Some(format!("{}: {}", case.title, result.err()?))
                })
            })
            .collect();
        let results = threads
            .into_iter()
            .map(|thread| thread.join().expect("no panic"));
        results.flatten().collect()
    });
    assert_eq!(server.daemon.end(), None);
    wrong
}

#[test]
fn c_server_decides_as_in_tables() {
    if let Some(server) = CServer::find() {
        let dialect = Dialect::Theirs(server.release());
        server.expect_none(&wrong_decisions(&server.path, dialect));
    }
}

#[test]
fn our_server_decides_as_in_tables() {
    let wrong = wrong_decisions(&servers::ours("corosync-qnetd"), Dialect::Ours);
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

#[test]
fn c_server_passes_all_cases() {
    if let Some(server) = CServer::find() {
        let dialect = Dialect::Theirs(server.release());
        server.expect_none(&failures(&server.path, dialect));
    }
}

#[test]
fn our_server_passes_all_cases() {
    let failed = failures(&servers::ours("corosync-qnetd"), Dialect::Ours);
    assert!(failed.is_empty(), "{}", failed.join("\n"));
}
