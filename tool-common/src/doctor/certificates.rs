use super::unknown::no_permission;
use libqdevice::report::Code;
use libqdevice::report::checks::Finding;
use libqdevice::report::fix::by_hand;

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
