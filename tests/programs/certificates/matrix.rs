//! Runs all four pairings of our daemons and the C daemons on the databases in
//! `tests/programs/certificates/matrix.txt`.

use crate::daemons::CONF;
use crate::host::Host;
use bed::{servers, skip};
use serde_json::Value;
use std::{env, fs, thread};

const LINES: &str = include_str!("matrix.txt");
const SCRIPT: &str = include_str!("matrix.sh");

/// A line of the table.
struct Case {
    results: &'static str,
    name: &'static str,
    commands: &'static str,
    /// Words in our log that say why we refuse what the C version accepts.
    cause: Option<&'static str>,
}

fn cases() -> impl Iterator<Item = Case> {
    let lines = LINES.lines();
    let lines = lines.filter(|line| !line.is_empty() && !line.starts_with('#'));
    lines.map(|line| {
        let mut columns = line.split(" | ");
        Case {
            results: columns.next().unwrap(),
            name: columns.next().unwrap(),
            commands: columns.next().unwrap(),
            cause: columns.next(),
        }
    })
}

#[test]
fn common_databases_of_certutil() {
    check(cases().filter(|case| case.name.starts_with('*')));
}

/// The variable `DATABASES` selects the lines whose names contain its value.
#[test]
#[ignore = "takes minutes, and runs in the release check"]
fn all_databases_of_certutil() {
    let part = env::var("DATABASES").unwrap_or_default();
    check(cases().filter(|case| case.name.contains(&part)));
}

fn check(cases: impl Iterator<Item = Case>) {
    if skip::without(&[
        "certutil",
        "crlutil",
        "corosync",
        "corosync-qnetd",
        "corosync-qdevice",
        "ip",
    ]) {
        return;
    }
    if Host::new().is_none() {
        return;
    }
    let cases: Vec<Case> = cases.collect();
    let count = cases.len();
    // The daemons mostly wait, so several lines run at once.
    let faults: Vec<String> = thread::scope(|scope| {
        let parts = cases.chunks(count.div_ceil(4).max(1));
        let workers: Vec<_> = parts.map(|part| scope.spawn(|| faults_of(part))).collect();
        workers
            .into_iter()
            .flat_map(|worker| worker.join().unwrap())
            .collect()
    });
    println!("{count} databases, {} combinations", count * 4);
    assert!(count > 0 && faults.is_empty(), "{}", faults.join("\n"));
}

fn faults_of(cases: &[Case]) -> Vec<String> {
    let fault = |case: &Case| Some(format!("{}: {}", case.name, run(case).err()?));
    cases.iter().filter_map(fault).collect()
}

fn run(case: &Case) -> Result<(), String> {
    let host = Host::new().unwrap();
    fs::write(host.path("corosync.conf"), CONF).unwrap();
    let server = servers::ours("corosync-qnetd");
    let ours = server.parent().unwrap().to_str().unwrap();
    let namespaces = ["-n", "-p", "-f", "-i", "--kill-child", "--mount-proc"];
    let script = ["bash", "-c", SCRIPT, "matrix.sh", ours, case.commands];
    let output = host.run("unshare", &[&namespaces[..], &script].concat());
    if output.exit != Some(0) {
        return Err(format!("the script failed:\n{}", output.err));
    }
    let lines = |kind| {
        output
            .out
            .lines()
            .filter_map(move |line| line.strip_prefix(kind))
    };
    let results: String = lines("result ").collect();
    if results != case.results {
        let logs: Vec<&str> = lines("log ").collect();
        return Err(format!("the results are {results}\n{}", logs.join("\n")));
    }
    if results.starts_with('+') && results != "++++" {
        let expected = case.cause.ok_or("the line has no cause")?;
        let log: Vec<&str> = lines("log ours-ours: ").collect();
        if !log.iter().any(|line| line.contains(expected)) {
            return Err(format!("the log lacks the cause:\n{}", log.join("\n")));
        }
    }
    if results == "++++" {
        lines("report ").try_for_each(check_report)?;
    }
    Ok(())
}

/// Fails if `--check` or `doctor` has found an error, or advises a new CA.
fn check_report(line: &str) -> Result<(), String> {
    let (command, json) = line.split_once(": ").unwrap();
    let report: Value = serde_json::from_str(json).map_err(|error| format!("{line}: {error}"))?;
    for finding in report["findings"].as_array().unwrap() {
        let advises_new_ca = finding.to_string().contains("corosync-qnetd-certutil -i");
        if finding["severity"] == "error" || advises_new_ca {
            return Err(format!("{command} reports {finding}"));
        }
    }
    Ok(())
}
