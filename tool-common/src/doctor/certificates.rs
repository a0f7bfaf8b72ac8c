use libqdevice::io::os_error::Plain;
use libqdevice::report::checks::Finding;
use serde::Deserialize;
use std::path::Path;
use std::process::Command;

/// Runs a certificate program with `--check`. The program checks the database, the certificates,
/// the names and, on a node, a TLS handshake.
pub fn check_certificates(program: &Path, database: &str) -> Vec<Finding> {
    let remedy = "install the certificate program of the same version";
    let output = Command::new(program)
        .args(["--check", "--json", "--database", database])
        .output();
    let output = match output {
        Ok(output) => output,
        Err(error) => {
            let text = format!(
                "Cannot check the certificates: {}: {}",
                program.display(),
                Plain(&error)
            );
            return vec![Finding::warning(text, remedy)];
        }
    };
    match serde_json::from_slice::<Report>(&output.stdout) {
        Ok(report) => report.findings,
        // The script of the C package has no --check.
        Err(_) => vec![Finding::warning(
            format!(
                "Cannot check the certificates: {} does not support --check",
                program.display()
            ),
            remedy,
        )],
    }
}

#[derive(Deserialize)]
struct Report {
    findings: Vec<Finding>,
}
