//! The server as it is installed on this machine, whether or not it runs.

use anyhow::{Context as _, Result, bail};
use libqdevice::base::ClusterName;
use libqdevice::server::{Memory, QnetdSettings, StoredRegistry};
use qdevice_admin::server::daemon::is_same_dir;
use qdevice_admin::{Listener, ServerCertificates};
use qdevice_cli::change::Change;
use qdevice_cli::cli::Context;
use qdevice_cli::service::Service;
use qdevice_health::events;
use qdevice_pki::certs::moved_database;
use qdevice_system::answer::Source;
use qdevice_system::daemon_options;
use qdevice_system::daemon_options::DaemonOptions;
use qdevice_system::history::{Head, HistoryFile};
use qdevice_system::problem::Problem;
use std::fs::{self, Permissions};
use std::io::{self, ErrorKind};
use std::os::unix::fs::{PermissionsExt as _, chown};
use std::path::{Path, PathBuf};

pub(crate) const QNETD: Service = Service("corosync-qnetd");

#[derive(Debug)]
pub(crate) struct Installed {
    socket: PathBuf,
    database: PathBuf,
    /// False if the administrator has named another database than that of the daemon.
    pub(crate) uses_database: bool,
    pub(crate) certificates: ServerCertificates,
    pub(crate) listener: Listener,
    /// Whether its options switch TLS off, so that its nodes need no certificates.
    is_plain: bool,
    /// Whether `backup --move` has retired it.
    has_moved: bool,
    /// The file in which the server has left its clusters at its last stop.
    state_file: PathBuf,
}

impl Installed {
    /// Reads the options of the server. Fails if the caller may not read its certificates.
    pub(crate) fn find(context: &Context) -> Result<Self> {
        Self::with_database(context, None)
    }

    /// Like [`Self::find`], but works on the database in `given`, if there is one.
    pub(crate) fn with_database(context: &Context, given: Option<&Path>) -> Result<Self> {
        let socket = daemon_options::qnetd_socket(&context.socket);
        let options = DaemonOptions::of(Source::at(&socket), QNETD.0);
        let settings: QnetdSettings = options.settings();
        let used = PathBuf::from(settings.nss_db_dir);
        let dir = given.map_or_else(|| Ok(used.clone()), std::path::absolute)?;
        let uses_database = is_same_dir(&dir, &used);
        if dir
            .read_dir()
            .is_err_and(|error| error.kind() == ErrorKind::PermissionDenied)
        {
            let reason = format!("Cannot read {}: permission denied", dir.display());
            bail!(Problem::by_hand(reason, "run this command as root"));
        }
        Ok(Self {
            socket,
            uses_database,
            has_moved: moved_database(&dir).is_some(),
            certificates: ServerCertificates::at(dir.clone()),
            database: dir,
            listener: Listener::of(&options)
                .context("The -p option of corosync-qnetd is not a valid port number")?,
            state_file: settings.state_file.into(),
            is_plain: options
                .value('s')
                .is_some_and(|value| value.eq_ignore_ascii_case("off")),
        })
    }

    pub(crate) fn daemon(&self) -> Source<'_> {
        Source::at(&self.socket)
    }

    pub(crate) fn is_running(&self) -> bool {
        self.daemon().process().is_some()
    }

    /// Whether nodes may be waiting for this server. Without TLS, nothing shows that they are not.
    pub(crate) fn may_have_nodes(&self) -> Result<bool> {
        Ok(self.is_plain
            || self.has_moved
            || self.certificates.exist()
                && (self.has_left_clusters() || self.certificates.has_clusters()?))
    }

    /// Whether nothing shows that this machine has been a server before.
    pub(crate) fn is_new(&self) -> bool {
        !self.certificates.exist() && !self.has_left_clusters()
    }

    /// Whether the state file names a cluster.
    pub(crate) fn has_left_clusters(&self) -> bool {
        let text = fs::read(&self.state_file).unwrap_or_default();
        Memory::from_text(&text).is_ok_and(|memory| memory.has_clusters())
    }

    /// Returns the clusters whose names the server protects.
    pub(crate) fn registered_clusters(&self) -> Vec<ClusterName> {
        let file = self.state_file.with_extension(StoredRegistry::EXTENSION);
        // The daemon reports a file that it cannot use.
        let registry = StoredRegistry::from_text(&fs::read(file).unwrap_or_default());
        registry.map(|it| it.names()).unwrap_or_default()
    }

    /// Passes the events in the history to `visit`. The command `history` reports any faults.
    pub(crate) fn read_history(&self, mut visit: impl FnMut(&Head<'_>)) {
        let file = HistoryFile::beside(&self.state_file.to_string_lossy(), events::Source::Qnetd);
        if let Some(file) = file {
            let _ = file.read(|head, _| visit(head));
        }
    }

    /// Creates the directory above the database if it is missing, as the package does. A new
    /// database gets its owner.
    pub(crate) fn create_dir(&self, change: &mut Change) -> Result<()> {
        let Some(dir) = self
            .database
            .parent()
            .filter(|dir| dir.is_absolute() && !dir.exists())
        else {
            return Ok(());
        };
        if let Some(user) = QNETD.user() {
            let action = format!("Create {} for the daemon's user", dir.display());
            change.step(&action, || Ok(create_dir_for(dir, user)?))?;
        }
        Ok(())
    }

    /// Warns that no node can join a server without TLS.
    pub(crate) fn check_tls(&self, change: &mut Change) {
        if self.is_plain {
            let reason =
                "Warning: corosync-qnetd is configured with -s off, but joining requires TLS";
            let fix = "remove that option and restart the arbiter before using the token.";
            change.note(&Problem::by_hand(reason, fix).to_string());
        }
    }

    /// Warns if the list of revoked certificates is damaged.
    pub(crate) fn check_revocations(&self, change: &mut Change) {
        if let Some(warning) = self.certificates.fault_of_revocations() {
            change.note(&warning);
        }
    }

    /// Starts the service, and checks that the server answers.
    pub(crate) fn start(&self, change: &mut Change) -> Result<()> {
        QNETD.start(change)?;
        if !change.is_dry_run() && !self.is_running() {
            let reason = format!(
                "corosync-qnetd is not responding on {}",
                self.socket.display()
            );
            bail!(Problem::by_hand(reason, "run corosync-qnetd-tool doctor"));
        }
        Ok(())
    }
}

fn create_dir_for(dir: &Path, (user, group): (u32, u32)) -> io::Result<()> {
    fs::create_dir_all(dir)?;
    fs::set_permissions(dir, Permissions::from_mode(0o770))?;
    chown(dir, Some(user), Some(group))
}
