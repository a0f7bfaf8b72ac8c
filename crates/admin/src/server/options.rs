//! The options of corosync-qnetd, as far as the commands on its host depend on them. No other code
//! of the commands interprets them.

use crate::server::listener::Listener;
use crate::shared::failure::Failure;
use libqdevice::server::{QnetdSettings, StoredRegistry};
use qdevice_pki::certs::parse_host;
use qdevice_system::address::is_own_address;
use qdevice_system::background_file::HEALTH;
use qdevice_system::daemon_options::qnetd::NAME;
use qdevice_system::daemon_options::{DaemonOptions, options_file};
use qdevice_system::stored_file;
use std::fs;
use std::net::{IpAddr, ToSocketAddrs as _, UdpSocket};
use std::path::{Path, PathBuf};

/// The options of the running daemon, of its unit, or in a backup.
///
/// Invalid ones are tolerated, so that a daemon that cannot start can still be examined and saved.
#[derive(Debug, Clone)]
pub struct ArbiterOptions {
    given: DaemonOptions,
    pub settings: QnetdSettings,
}

impl ArbiterOptions {
    pub(super) fn of(given: DaemonOptions) -> Self {
        Self {
            settings: given.settings(),
            given,
        }
    }

    /// Returns the options in the text of an options file. `None` if it has none.
    pub(super) fn in_text(text: &[u8]) -> Option<Self> {
        let given = DaemonOptions::in_text(text, NAME)?;
        (!given.is_empty()).then(|| Self::of(given))
    }

    /// Lists the options that the unit's files lack, as after a start by hand. `None` if there are
    /// none.
    pub(super) fn unsaved(&self) -> Option<String> {
        self.given.missing_in_files(NAME)
    }

    pub fn database(&self) -> &Path {
        self.settings.nss_db_dir.as_ref()
    }

    /// Whether the daemon has its database in `dir`, possibly by another path.
    pub(super) fn uses(&self, dir: &Path) -> bool {
        let paths = (fs::canonicalize(dir), fs::canonicalize(self.database()));
        dir == self.database() || matches!(paths, (Ok(one), Ok(other)) if one == other)
    }

    /// Returns the directory of the hooks, or the only hook.
    pub fn hooks(&self) -> &Path {
        self.settings.event_hook.as_ref()
    }

    /// Returns the directory in which the daemon saves votes. `None` if it does not.
    pub fn state_dir(&self) -> Option<&Path> {
        Path::new(&self.settings.state_file).parent()
    }

    /// Returns the file with this extension beside the state file. `None` if that is disabled.
    pub(super) fn state_file(&self, extension: &str) -> Option<PathBuf> {
        stored_file::beside(&self.settings.state_file, extension)
    }

    pub(super) fn registry_file(&self) -> Option<PathBuf> {
        self.state_file(StoredRegistry::EXTENSION)
    }

    pub(super) fn health_file(&self) -> Option<PathBuf> {
        self.state_file(HEALTH.extension)
    }

    /// Whether TLS is switched off, so that nodes need no certificates.
    pub fn is_plain(&self) -> bool {
        let tls = self.given.value('s');
        tls.is_some_and(|value| value.eq_ignore_ascii_case("off"))
    }

    /// Returns the port. `None` if `-p` is invalid.
    pub fn port(&self) -> Option<u16> {
        match self.given.value('p') {
            Some(port) => port.to_str()?.parse().ok(),
            None => Some(DEFAULT_PORT),
        }
    }

    pub(super) fn listener(&self) -> Result<Listener, Failure> {
        let invalid = "The -p option of corosync-qnetd is not a valid port number";
        let host = self
            .given
            .value('l')
            .and_then(|value| parse_host(value.to_str()?));
        Ok(Listener {
            host: host.map(|(host, _)| host),
            port: self.port().ok_or_else(|| Failure::failed(invalid))?,
            has_option_4: self.given.value('4').is_some(),
        })
    }

    /// Whether the daemon could listen on this machine. Its `-l` may name the address of another.
    pub(super) fn can_listen(&self) -> bool {
        let Some(host) = self.given.value('l') else {
            return true;
        };
        let found = (&*host.to_string_lossy(), 0).to_socket_addrs();
        // A machine without IPv6 lacks ::1.
        let has_loopback = |ip: IpAddr| ip.is_loopback() && UdpSocket::bind((ip, 0)).is_ok();
        let is_usable = |ip: IpAddr| ip.is_unspecified() || has_loopback(ip) || is_own_address(ip);
        found.is_ok_and(|mut addresses| addresses.any(|address| is_usable(address.ip())))
    }
}

/// Returns the options file. The unit reads both, and that in `/etc/sysconfig` wins if it sets the
/// options.
pub(super) fn options_in_effect() -> PathBuf {
    let [default, sysconfig] = ["default", "sysconfig"].map(|dir| format!("/etc/{dir}/{NAME}"));
    let is_set = |text: Vec<u8>| DaemonOptions::in_text(&text, NAME).is_some();
    if Path::new(&default).exists() && !fs::read(&sysconfig).is_ok_and(is_set) {
        return default.into();
    }
    options_file(NAME).into()
}

const DEFAULT_PORT: u16 = 5403;
