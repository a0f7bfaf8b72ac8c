use super::unknown::no_permission;
use libqdevice::report::Code;
use qdevice_health::checks::Finding;

/// Returns the findings about a database, or a single one if the caller may not read it.
pub fn of_certificate_check(findings: Vec<Finding>, database: &str) -> Vec<Finding> {
    if findings.iter().any(|one| one.code == Code::NoPermission) {
        return vec![no_permission(format_args!(
            "the certificates in {database}"
        ))];
    }
    findings
}
