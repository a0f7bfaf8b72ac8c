//! The name that the daemon of this node expects in the certificate of an arbiter.

use libqdevice::client::QdeviceSettings;
use std::path::Path;
use tool_common::answer::Source;
use tool_common::doctor::{self, DaemonOptions};

const DAEMON: &str = "corosync-qdevice";

/// Returns `net_nss_qnetd_cn` of the daemon as it runs, or as its unit would start it.
///
/// A test with another name would take a working arbiter for a broken one.
pub(crate) fn server_name() -> String {
    let socket_of = |settings: QdeviceSettings| settings.local_socket_file;
    let usual = socket_of(QdeviceSettings::default());
    let socket = doctor::socket(Path::new(&usual), DAEMON, socket_of);
    let settings: QdeviceSettings = DaemonOptions::of(Source::at(&socket), DAEMON).settings();
    settings.net_nss_qnetd_cn
}
