//! File that keeps the votes of the nodes from a clean stop until the next start.

use libqdevice::base::{StoredFault, Time, TlsSupport, check_version, text_version};
use libqdevice::server::{Memory, QnetdSettings, ServerConfig};
use qdevice_pki::certs::Database;
use qdevice_system::clock;
use qdevice_system::disk_work::STOP_TIMEOUT;
use qdevice_system::log::tell;
use qdevice_system::os_error::Numbered;
use qdevice_system::stored_file::{self, PRIVATE};
use std::io::{self, Write as _};
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::sync::mpsc;
use std::time::{Duration, SystemTime};
use std::{fs, thread};
use tokio::sync::oneshot;
use tokio::time::timeout;

/// The state file.
#[derive(Clone)]
pub(crate) struct StateFile {
    path: PathBuf,
    /// When the last server started and stopped. `None` if unknown.
    last_run: Option<(SystemTime, Time)>,
    /// Directory with the certificates of this server, if it has any.
    database: PathBuf,
    tls: TlsSupport,
}

impl StateFile {
    /// Returns the state file configured in `settings`, or `None` if the file is disabled.
    ///
    /// This must be called before the server creates its lock file and local socket, because it
    /// inspects what the previous server left at those paths.
    pub(crate) fn new(settings: &QnetdSettings, tls: TlsSupport) -> Option<Self> {
        if settings.state_file.is_empty() {
            return None;
        }
        Some(Self {
            path: PathBuf::from(&settings.state_file),
            last_run: last_run(settings),
            database: PathBuf::from(&settings.nss_db_dir),
            tls,
        })
    }

    /// Reads the saved state and deletes the file, so that a later start cannot load outdated
    /// votes.
    ///
    /// Returns `None` if the file is missing, is damaged, has an unknown version, predates a
    /// reboot, or may have been saved under another identity. The server then does not know which
    /// nodes still have a vote.
    fn take(&self, identity: Option<u64>) -> Option<Memory> {
        match self.read_and_delete() {
            // Without TLS, the nodes of such a server are still told that it has no identity.
            Ok(Some(memory))
                if self.tls == TlsSupport::Unsupported && !memory.is_of_other_server(None) =>
            {
                Some(memory.without_identity())
            }
            Ok(Some(memory)) if !self.is_own(&memory, identity) => {
                tell!(
                    Notice,
                    "The certificate database has been changed or touched since the last shutdown. \
                     Votes granted before the restart are unknown"
                );
                None
            }
            Ok(memory) => memory,
            Err(reason) => {
                tell!(
                    Warning,
                    "{reason}. Votes granted before the restart are unknown"
                );
                None
            }
        }
    }

    /// Whether the state was saved under this identity, and the certificate database has not
    /// changed since.
    ///
    /// A changed database may have been moved or restored from another machine, where a server with
    /// the same certificates may have granted votes. Older releases did not record the identity, so
    /// their state is checked by the database's timestamps alone.
    fn is_own(&self, memory: &Memory, identity: Option<u64>) -> bool {
        let is_in_place = |dir: &Path| {
            let files = Database::files(dir).into_iter().flatten();
            let mut paths = files.map(|name| dir.join(name)).chain([dir.to_owned()]);
            paths.all(|path| is_unchanged_since(&path, memory.saved_at()))
        };
        !memory.is_of_other_server(identity) && is_in_place(&self.database)
    }

    fn read_and_delete(&self) -> Result<Option<Memory>, String> {
        let path = &self.path;
        // Check that the last server wrote the file. It may have been the C server, which leaves
        // the same traces of a clean stop.
        let is_writer = |(start, _): &_| changed(path).is_some_and(|written| written >= *start);
        let last_run = self.last_run.filter(is_writer);
        let Some(memory) = stored_file::read(path, Memory::from_text)? else {
            return Ok(None);
        };
        fs::remove_file(path)
            .map_err(|error| format!("Can't delete {}: {}", path.display(), Numbered(&error)))?;
        let Some(boot_id) = clock::boot_id() else {
            return Ok(None);
        };
        let memory = match last_run {
            Some((_, at)) => memory.or_saved(boot_id, at),
            None => memory,
        };
        if memory.boot_id() != boot_id {
            return Ok(None);
        }
        Ok(Some(memory))
    }

    /// Waits until the disk responds, so that [`save`](Self::save) will not block. Returns `None`
    /// on a timeout.
    ///
    /// The server must keep answering nodes during this wait. Exiting early would not help: a
    /// process cannot terminate while one of its threads is blocked on disk I/O, so systemd would
    /// not start a new server.
    pub(crate) async fn when_writable(self) -> Option<Self> {
        let (sender, mut done) = oneshot::channel();
        let probe = self.path.with_extension("probe");
        in_thread(move || {
            // Errors can be ignored here, because `save` reports them.
            let _ = stored_file::replace(&probe, PRIVATE, |file| file.write_all(b"\n"));
            let _ = fs::remove_file(&probe);
            let _ = sender.send(());
        });
        if timeout(DISK_TIMEOUT, &mut done).await.is_ok() {
            return Some(self);
        }
        tell!(
            Warning,
            "The disk containing {} is not responding. The arbiter will stop as soon as the disk responds, or after {} s at the \
             latest, and will keep voting as usual until then",
            self.path.display(),
            STOP_TIMEOUT.as_secs()
        );
        match timeout(STOP_TIMEOUT, done).await {
            Ok(_) => Some(self),
            Err(_) => None,
        }
    }

    /// Writes the state file at a clean stop. Errors are only logged, because the server can start
    /// without the file.
    ///
    /// The file is not synced to disk. Syncing only matters after a power failure, and the file is
    /// ignored after any reboot.
    pub(crate) fn save(&self, memory: &Memory) {
        if let Err(error) = stored_file::replace(&self.path, PRIVATE, |file| memory.write(file)) {
            tell!(
                Warning,
                "Can't write {}: {}. After a restart, the arbiter will not know which nodes have the vote. Fix: {}, or disable \
                 the file with -S state_file=",
                self.path.display(),
                Numbered(&error),
                remedy(&error)
            );
        }
    }
}

fn remedy(error: &io::Error) -> &'static str {
    use io::ErrorKind::{NotFound, PermissionDenied, QuotaExceeded, StorageFull};
    let is_one_of = |kinds: &[io::ErrorKind]| kinds.contains(&error.kind());
    if is_one_of(&[NotFound]) {
        "create its directory and make the daemon's user the owner"
    } else if is_one_of(&[PermissionDenied]) {
        "make its directory writable by the daemon's user"
    } else if is_one_of(&[StorageFull, QuotaExceeded]) {
        "free up space on its file system"
    } else {
        "check its directory and file system"
    }
}

/// Returns when the previous server started and stopped, or `None` if there has been no clean stop
/// since the machine booted.
///
/// The start time is the modification time of the lock file, which does not survive a reboot. The
/// stop time is the modification time of the socket's directory. Only a clean stop removes the
/// socket, and removing it updates that time.
fn last_run(settings: &QnetdSettings) -> Option<(SystemTime, Time)> {
    let started = changed(Path::new(&settings.lock_file))?;
    let socket = Path::new(&settings.local_socket_file);
    if fs::symlink_metadata(socket).err()?.kind() != io::ErrorKind::NotFound {
        return None;
    }
    Some((started, clock::since_boot(changed(socket.parent()?)?)?))
}

fn changed(path: &Path) -> Option<SystemTime> {
    fs::metadata(path).and_then(|found| found.modified()).ok()
}

/// Whether the file has been neither written nor renamed since `moment`.
///
/// This checks ctime rather than mtime, because copying a file or extracting it from an archive can
/// preserve an old mtime.
fn is_unchanged_since(path: &Path, moment: Time) -> bool {
    let age = i64::try_from(clock::now().since(moment)).unwrap_or(i64::MAX);
    let limit = clock::wall_now()
        .timestamp()
        .as_millisecond()
        .saturating_sub(age);
    fs::metadata(path).is_ok_and(|found| {
        let seconds = found.ctime().saturating_mul(1000);
        seconds.saturating_add(found.ctime_nsec() / 1_000_000) <= limit
    })
}

/// Loads the [server id](server_id) and the [saved votes](StateFile::take). A value that cannot be
/// read from disk in time is returned as `None`.
pub(crate) fn load(
    settings: &QnetdSettings,
    identity: Option<u64>,
    file: Option<StateFile>,
) -> (Option<u64>, Option<Memory>) {
    // Use separate channels, because the id may be readable even if writes to the disk hang.
    let ((id_sender, id), (memory_sender, memory)) = (mpsc::channel(), mpsc::channel());
    let own = settings.clone();
    in_thread(move || {
        // Sending fails after the timeout.
        let _ = id_sender.send(server_id(&own, identity));
        let _ = memory_sender.send(file.and_then(|file| file.take(identity)));
    });
    let memory = memory.recv_timeout(DISK_TIMEOUT).unwrap_or_else(|_| {
        tell!(
            Warning,
            "The disk containing {} is not responding. Votes granted before the restart are unknown",
            settings.state_file
        );
        None
    });
    (id.try_recv().ok().flatten(), memory)
}

/// Runs `work` on a detached thread, which the runtime does not wait for at shutdown.
fn in_thread(work: impl FnOnce() + Send + 'static) {
    // If the thread cannot be started, `work` is dropped and the caller sees its channel close.
    let _ = thread::Builder::new().name("state".to_owned()).spawn(work);
}

/// Time after which the disk is considered unresponsive. The timeout is short so that a restart
/// finishes within 5 s, in which case the nodes keep their vote.
const DISK_TIMEOUT: Duration = Duration::from_secs(2);

/// Returns the server id, which is normally the identity derived from the certificates.
///
/// The first build of 4.0.0-rc.1 stored a random id next to the state file. If that file exists,
/// its id is used, so that nodes still recognise the server after an upgrade.
///
/// Returns `None` if that file exists but is unusable. Falling back to the certificates would
/// change the server's id, which would make clusters lose the vote.
fn server_id(settings: &QnetdSettings, identity: Option<u64>) -> Option<u64> {
    let path = Path::new(&settings.state_file).with_extension("id");
    let stored = read_id(&path).inspect_err(|reason| {
        tell!(
            Warning,
            "Can't use {}: {reason}. Nodes will not notice if another arbiter replaces this one",
            path.display()
        );
    });
    Some(
        stored
            .ok()?
            .or(identity)
            .unwrap_or(ServerConfig::ID_WITHOUT_CERTIFICATES),
    )
}

/// Returns the id in a file. `None` if the file is missing or empty.
fn read_id(path: &Path) -> Result<Option<u64>, String> {
    let text = match fs::read(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        text => text.map_err(|error| Numbered(&error).to_string())?,
    };
    check_version(text_version(&text), &[1]).map_err(|fault| fault.to_string())?;
    let decoded = String::from_utf8_lossy(&text);
    let text = decoded.trim();
    if text.is_empty() {
        return Ok(None);
    }
    match text.parse::<u64>() {
        Ok(id) => Ok(Some(id)),
        Err(error) => Err(StoredFault::Damaged(error.to_string()).to_string()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use libqdevice::server::{Server, ServerConfig};
    use std::fs::File;
    use std::time::Duration;

    /// Directory of one test, with the files that a server leaves after a clean stop.
    struct Dir(tempfile::TempDir);

    impl Dir {
        fn new() -> Self {
            let dir = tempfile::tempdir().unwrap();
            fs::write(dir.path().join("lock"), "1\n").unwrap();
            Self(dir)
        }

        fn settings(&self) -> QnetdSettings {
            let path = |name| self.0.path().join(name).to_string_lossy().into_owned();
            QnetdSettings {
                state_file: path("state.json"),
                nss_db_dir: path("qnetd/nssdb"),
                lock_file: path("lock"),
                local_socket_file: path("socket"),
                ..QnetdSettings::default()
            }
        }

        fn state_file(&self) -> StateFile {
            StateFile::new(&self.settings(), TlsSupport::Unsupported).unwrap()
        }

        fn write(&self, name: &str, text: &str) {
            fs::write(self.0.path().join(name), text).unwrap();
        }

        fn read(&self, name: &str) -> String {
            fs::read_to_string(self.0.path().join(name)).unwrap()
        }
    }

    fn memory(boot_id: String) -> Memory {
        Server::new(ServerConfig::default()).memory(clock::now(), boot_id)
    }

    #[test]
    fn full_disk_needs_space_not_a_directory() {
        let remedy = |number| remedy(&io::Error::from_raw_os_error(number));
        assert_eq!(remedy(28), "free up space on its file system");
        assert!(remedy(2).starts_with("create its directory"));
    }

    #[test]
    fn saved_state_is_used_once() {
        let dir = Dir::new();
        let file = dir.state_file();
        file.save(&memory(clock::boot_id().unwrap().to_owned()));
        assert!(file.take(None).is_some());
        assert!(file.take(None).is_none());
        assert_eq!(fs::read_dir(dir.0.path()).unwrap().count(), 1);
    }

    #[test]
    #[expect(
        clippy::disallowed_methods,
        reason = "the times of files lag behind the clock by up to 10 ms"
    )]
    fn any_change_of_the_database_discards_state() {
        for (command, is_kept) in [
            ("cat nssdb/cert9.db", true),
            ("cp -a ../copy/. nssdb", false),
            ("echo more >>nssdb/cert9.db", false),
            ("mv nssdb moved && mv moved nssdb", false),
            ("tar -cf ../backup nssdb && tar -xf ../backup", false),
            // This leaves the same traces as the copy above.
            ("chmod -R u+r nssdb", false),
        ] {
            let dir = Dir::new();
            let home = dir.0.path().join("qnetd");
            let run = |command: &str| {
                let mut shell = std::process::Command::new("sh");
                let status = shell.args(["-c", command]).current_dir(&home).status();
                assert!(status.unwrap().success(), "{command}");
            };
            fs::create_dir_all(home.join("nssdb")).unwrap();
            run("touch nssdb/cert9.db nssdb/key4.db && cp -a nssdb ../copy");
            let file = StateFile::new(&dir.settings(), TlsSupport::Supported).unwrap();
            thread::sleep(Duration::from_millis(20));
            file.save(&memory(clock::boot_id().unwrap().to_owned()));
            thread::sleep(Duration::from_millis(20));
            run(command);
            assert_eq!(file.take(None).is_some(), is_kept, "{command}");
        }
    }

    #[test]
    fn ignores_state_of_another_boot() {
        let dir = Dir::new();
        dir.state_file().save(&memory("another boot".into()));
        assert!(dir.0.path().join("state.json").exists());
        assert!(dir.state_file().take(None).is_none());
    }

    /// State of 4.0.0-alpha.1 does not contain the time of the stop.
    #[test]
    fn undated_state_needs_traces_of_clean_stop() {
        let dir = Dir::new();
        let write = || dir.write("state.json", r#"{"version": 1, "clusters": []}"#);
        let take = || {
            write();
            dir.state_file().take(None)
        };
        assert!(take().is_some());
        write();
        let written = fs::metadata(dir.0.path().join("state.json")).unwrap();
        let later = written.modified().unwrap() + Duration::from_secs(1);
        let lock = File::options()
            .write(true)
            .open(dir.0.path().join("lock"))
            .unwrap();
        lock.set_modified(later).unwrap();
        assert!(dir.state_file().take(None).is_none(), "after the C server");
        dir.write("lock", "1\n");
        dir.write("socket", "");
        assert!(take().is_none(), "after a crash");
        fs::remove_file(dir.0.path().join("socket")).unwrap();
        fs::remove_file(dir.0.path().join("lock")).unwrap();
        assert!(take().is_none(), "after a reboot");
    }

    /// A newer server has stopped, this one runs for a while, and the newer one starts again.
    #[test]
    fn keeps_state_that_it_cannot_read() {
        let dir = Dir::new();
        for (text, reason) in [
            (
                r#"{"version": 4, "clusters": {}}"#,
                "it has version 4, but this program supports version 3",
            ),
            (r#"{"version": 3, "clus"#, "it is damaged"),
        ] {
            dir.write("state.json", text);
            let fault = dir.state_file().read_and_delete().unwrap_err();
            let path = dir.0.path().join("state.json");
            let start = format!("Can't use {}: {reason}", path.display());
            assert!(fault.starts_with(&start), "{fault}");
            let kept = fault.rsplit('/').next().unwrap();
            assert_eq!(dir.read(kept), text);
            dir.state_file()
                .save(&memory(clock::boot_id().unwrap().to_owned()));
            assert_eq!(dir.read(kept), text);
            assert!(dir.state_file().take(None).is_some());
        }
    }

    #[test]
    fn stored_id_comes_before_identity() {
        let dir = Dir::new();
        assert_eq!(server_id(&dir.settings(), None), Some(1));
        assert_eq!(server_id(&dir.settings(), Some(5)), Some(5));
        dir.write("state.id", "77\n");
        assert_eq!(server_id(&dir.settings(), Some(5)), Some(77));
        let state_file = String::new();
        let settings = QnetdSettings {
            state_file,
            ..dir.settings()
        };
        assert_eq!(server_id(&settings, Some(5)), Some(5));
    }

    #[test]
    fn reads_id_of_018da59() {
        let files = Path::new(env!("CARGO_MANIFEST_DIR")).join("../tests/programs/released/files");
        let id = read_id(&files.join("018da59/state.id"));
        let text = fs::read_to_string(files.join("018da59/servers.json")).unwrap();
        // The node has stored the same id.
        assert!(
            text.contains(&format!(":{}}}", id.unwrap().unwrap())),
            "{text}"
        );
    }

    #[test]
    fn ignores_only_empty_id() {
        let dir = Dir::new();
        for text in ["version 2\n7\n", "12 34\n"] {
            dir.write("state.id", text);
            assert_eq!(server_id(&dir.settings(), Some(5)), None);
            assert_eq!(dir.read("state.id"), text);
        }
        dir.write("state.id", "version 2\n7\n");
        let fault = read_id(&dir.0.path().join("state.id")).unwrap_err();
        assert_eq!(
            fault,
            "it has version 2, but this program supports version 1"
        );
        dir.write("state.id", "");
        assert_eq!(server_id(&dir.settings(), Some(5)), Some(5));
    }
}
