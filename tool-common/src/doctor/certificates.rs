use super::unknown::no_permission;
use libqdevice::io::os_error::Plain;
use libqdevice::report::Code;
use libqdevice::report::checks::Finding;
use libqdevice::report::fix::by_hand;
use serde::Deserialize;
use std::io::ErrorKind;
use std::path::Path;

/// Runs a certificate program with `--check`. The program checks the database, the certificates,
/// the names and, on a node, a TLS handshake.
pub fn check_certificates(program: &Path, database: &str) -> Vec<Finding> {
    let unchecked = |reason: String| {
        vec![Finding::warning(
            Code::CheckFailed,
            format!(
                "Cannot check the certificates: {}{reason}",
                program.display()
            ),
            by_hand("install the certificate program of the same version"),
        )]
    };
    let args = ["--check", "--json", "--database", database];
    let output = match crate::program::run(&program.to_string_lossy(), &args, &[]) {
        Ok(output) => output,
        // The late sources have a finding of their own.
        Err(error) if error.kind() == ErrorKind::TimedOut => return Vec::new(),
        Err(error) => return unchecked(format!(": {}", Plain(&error))),
    };
    let Ok(Report { findings }) = serde_json::from_slice(&output.stdout) else {
        // The script of the C package has no --check.
        return unchecked(" does not support --check".to_owned());
    };
    of_certificate_check(findings, database)
}

/// Converts the results of `--check` to findings of a doctor.
pub fn of_certificate_check(mut findings: Vec<Finding>, database: &str) -> Vec<Finding> {
    if findings.iter().any(|one| one.code == Code::NoPermission) {
        return vec![no_permission(format_args!(
            "the certificates in {database}"
        ))];
    }
    for finding in &mut findings {
        // The fixes of the certificate programs are bare commands.
        if let Some(remedy) = &mut finding.remedy {
            *remedy = by_hand(format!("run {remedy}"));
        }
    }
    findings
}

#[derive(Deserialize)]
struct Report {
    findings: Vec<Finding>,
}
