//! Facts about the daemon of this node that matter for a change of its certificates.

use jiff::Timestamp;
use libqdevice::client::QdeviceSettings;
use libqdevice::report::DeviceReport;
use qdevice_pki::certs::{CLUSTER_NICKNAME, CertError, Identity, Side};
use qdevice_pki::tls::Connector;
use qdevice_system::answer::Source;
use qdevice_system::daemon_options;
use qdevice_system::daemon_options::DaemonOptions;
use qdevice_system::ipc::QdeviceJson;
use std::path::{Path, PathBuf};

const DAEMON: &str = "corosync-qdevice";

/// Returns the name that the daemon expects in the certificate of an arbiter.
///
/// A test with another name would take a working arbiter for a broken one.
pub(crate) fn server_name() -> String {
    settings().net_nss_qnetd_cn
}

/// Loads the certificates as the daemon does.
pub(crate) fn identity(dir: &Path) -> Result<Identity, CertError> {
    Identity::load(dir, CLUSTER_NICKNAME, Side::Node, Timestamp::now())
}

/// Configures TLS as the daemon does. A server that asks for no certificate needs none.
pub(crate) fn connector(identity: &Identity) -> Result<Connector, CertError> {
    let own = identity.own.as_ref().ok();
    Connector::new(own, &identity.anchors, &server_name())
}

/// Warns if the daemon does not read the database in `dir`, with which this program has tested the
/// arbiter.
pub(crate) fn danger_of_other_database(dir: &Path) -> Option<String> {
    let used = settings().net_nss_db_dir;
    let real = |dir: &Path| dir.canonicalize().unwrap_or_else(|_| dir.to_owned());
    (real(used.as_ref()) != real(dir)).then(|| {
        format!(
            "Warning: {DAEMON} reads its certificates from {used}, not from {}. The cluster may get no vote and survive fewer \
             failures, so first set the daemon's -S net_nss_db_dir option to the right directory.",
            dir.display()
        )
    })
}

/// Whether the daemon keeps its vote without an arbiter while a node is down. A server with another
/// CA ends that vote.
pub(crate) fn has_kept_vote() -> bool {
    let report = Source::at(&socket()).read::<DeviceReport>(&QdeviceJson::Status.line());
    report.is_ok_and(|report| {
        report.keeps_vote && report.quorate && report.membership.len() < report.configured.len()
    })
}

/// Returns the settings of the daemon as it runs, or as its unit would start it.
fn settings() -> QdeviceSettings {
    DaemonOptions::of(Source::at(&socket()), DAEMON).settings()
}

fn socket() -> PathBuf {
    daemon_options::qdevice_socket(QdeviceSettings::default().local_socket_file.as_ref())
}
