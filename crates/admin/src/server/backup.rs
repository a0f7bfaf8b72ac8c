//! Writes the identity of the server to one file.
//!
//! The file is a tar archive with the certificate database, the list of revoked certificates and
//! the certificates of all clusters and nodes, the settings (`host_files`) and the history. It
//! contains neither the tokens nor saved votes.

use crate::server::archive::{self, Backup, Files};
use crate::server::authorities::{check_server_certificate, existing_authority};
use crate::server::database_dir::{self, FILES, is_ours, server_dir};
use crate::server::host_files::{self, HostFiles};
use crate::server::joined::JoinedDir;
use crate::server::last_backup::LastBackup;
use crate::server::new_file::{NewFile, create};
use crate::server::saved_history::Packed;
use crate::server::site::ArbiterSite;
use crate::shared::failure::Failure;
use crate::shared::files::{MAX_SIZE, lock, names_in};
use crate::shared::inventory::read_crls;
use libqdevice::base::shell_word;
use qdevice_health::events::EventKind;
use qdevice_pki::certs::{
    AUTHORITY_FILE, CertError, Database, DenyList, LockedDir, MOVED_SUFFIX, Side,
};
use qdevice_system::lock_file::{LockFile, lock_directory};
use qdevice_system::problem::Problem;
use qdevice_system::supervisor::Supervisor;
use qdevice_system::{durable, ipc_client};
use rustix::fs::FlockOperation;
use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io::{self, Write};
use std::os::unix::net::UnixStream;
use std::path::{Path, PathBuf};
use std::time::Duration;

/// Fails if [`backup`] would.
pub(super) fn check_backup(site: &ArbiterSite, file: &Path) -> Result<(), Failure> {
    Database::existing_files(&site.database)?;
    check_target(file)?;
    check_replace(site, file)
}

/// Fails if [`replace_backup`] would.
pub(super) fn check_replace(site: &ArbiterSite, file: &Path) -> Result<(), Failure> {
    check_place(file, pack(&lock(&site.database)?, site)?.archive.len())
}

/// Writes the backup to a new file, or to `out` if that is `-`. The server can keep running.
///
/// Returns a warning for each file that the backup lacks.
pub fn backup(
    site: &ArbiterSite,
    file: &Path,
    out: &mut dyn Write,
) -> Result<Vec<String>, Failure> {
    Database::existing_files(&site.database)?;
    save(site, file, |archive| write_new(file, out, archive))
}

/// Like [`backup`], but replaces an earlier backup atomically.
pub(super) fn replace_backup(site: &ArbiterSite, file: &Path) -> Result<Vec<String>, Failure> {
    save(site, file, |archive| replace_file(file, archive))
}

fn save(
    site: &ArbiterSite,
    file: &Path,
    write: impl FnMut(&[u8]) -> Result<(), Failure>,
) -> Result<Vec<String>, Failure> {
    let record = LastBackup::of(&site.database);
    let mut packed = pack(&lock(&site.database)?, site)?;
    packed.write(site, file, write)?;
    record.store(site);
    site.record(EventKind::BackupCreated, None, Some(destination(file)));
    Ok(packed.left_out)
}

/// Returns the place of a backup for the history.
fn destination(file: &Path) -> String {
    if file == Path::new("-") {
        return "the standard output".to_owned();
    }
    let path = std::path::absolute(file);
    path.as_deref().unwrap_or(file).display().to_string()
}

/// Whether a file is a backup of this server that has nothing more than the server.
///
/// Any other backup may have the only copy of a CA, of a node's certificate or of a revocation.
pub(super) fn is_own_backup(dir: &Path, file: &Path) -> bool {
    if !file.symlink_metadata().is_ok_and(|found| found.is_file()) {
        return false;
    }
    let (Ok(backup), Ok((own, _))) = (Backup::read(file), read_files(dir)) else {
        return false;
    };
    let saved = backup.files();
    // A database that was made by hand may lack the file of the CA.
    let marks = [AUTHORITY_FILE, "key4.db", "key3.db"].map(Path::new);
    let mark = marks.into_iter().find(|name| own.contains_key(*name));
    let mut certificates = saved
        .keys()
        .filter(|name| name.extension().is_some_and(|it| it == "crt"));
    // This usually saves a temporary copy of the keys, which a killed program would leave behind.
    let has_same_database = ["cert9.db", "cert8.db"]
        .map(Path::new)
        .into_iter()
        .all(|name| saved.get(name) == own.get(name));
    mark.is_some_and(|name| saved.get(name) == own.get(name))
        && certificates.all(|name| own.contains_key(name))
        && revocations(saved).is_subset(&revocations(&own))
        && (has_same_database || has_crls_of(saved, dir).unwrap_or(false))
}

/// Whether the database in `dir` has every entry of the revocation lists in a backup's database.
fn has_crls_of(saved: &Files, dir: &Path) -> Result<bool, CertError> {
    let failed = |error: io::Error| CertError::file(std::env::temp_dir(), error);
    let copy = tempfile::tempdir().map_err(failed)?;
    for name in FILES {
        if let Some(bytes) = saved.get(Path::new(name)) {
            create(&copy.path().join(name), bytes).map_err(failed)?;
        }
    }
    Ok(read_crls(copy.path())?.missing_from(&read_crls(dir)?) == 0)
}

/// Returns the lines of the list of revoked certificates.
fn revocations(files: &Files) -> BTreeSet<&[u8]> {
    let list = files.get(Path::new(DenyList::FILE));
    list.into_iter()
        .flat_map(|text| text.split(|byte| *byte == b'\n'))
        .map(<[u8]>::trim_ascii)
        .filter(|line| !line.is_empty())
        .collect()
}

/// Returns the warning that belongs to every backup.
pub fn secrecy_warning(file: &Path) -> String {
    format!(
        "{} contains this arbiter's keys. Keep it secret, because anyone who can read it can impersonate the arbiter and enrol nodes.",
        shown(file)
    )
}

/// A server that was stopped for good.
#[derive(Debug)]
pub struct Moved {
    site: ArbiterSite,
    was_running: bool,
    /// A warning for each file that the backup lacks.
    pub left_out: Vec<String>,
}

impl Moved {
    /// Says how to finish the move, or to undo it. `restore_command` restores the file whose name
    /// follows it.
    pub fn next_steps(&self, file: &Path, restore_command: &str) -> String {
        let (file, argument) = if file == Path::new("-") {
            ("the archive".to_owned(), "- <FILE".to_owned())
        } else {
            (shown(file), shown(file))
        };
        let disabled = disabled(&self.site.database);
        let [dir, disabled] =
            [&self.site.database, &disabled].map(|path| shell_word(&path.to_string_lossy()));
        let undo = if self.site.database.exists() {
            "/*"
        } else {
            ""
        };
        let way_back = match self.site.supervisor {
            Supervisor::Systemd => {
                format!(
                    "run: mv {disabled}{undo} {dir}, then {}",
                    self.site.control("start")
                )
            }
            Supervisor::Container => format!("restore {file} into a new volume"),
        };
        let steps = format!(
            "This arbiter has been stopped and can no longer start. Copy {file} to the new arbiter host and run there:\n  \
             {restore_command} {argument}\n\
             When all nodes are connected there, delete {file} and the files in {disabled}.\n\
             Keep that directory, because it prevents the daemon from starting without TLS.\n\
             To undo the move, stop the new arbiter permanently and {way_back}"
        );
        if self.was_running || !database_dir::is_mount_point(&self.site.database) {
            return steps;
        }
        format!(
            "{steps}\nThis program cannot see other containers that mount {dir}. If corosync-qnetd is running in one of them, stop it now."
        )
    }
}

/// Returns the place of the database after a move.
fn disabled(dir: &Path) -> PathBuf {
    database_dir::spare(dir, MOVED_SUFFIX)
}

/// Whether an interrupted move has already disabled the database.
fn is_resumed(dir: &Path) -> Result<bool, Failure> {
    let disabled = disabled(dir);
    match (Database::files(dir), Database::files(&disabled)) {
        (Some(_), _) => Ok(false),
        (None, Some(_)) => Ok(true),
        (None, None) => Err(CertError::NoDatabase {
            dir: dir.to_owned(),
        }
        .into()),
    }
}

/// Fails if [`relocate`] would.
pub(super) fn check_relocate(site: &ArbiterSite, file: &Path) -> Result<(), Failure> {
    let dir = &site.database;
    check_target(file)?;
    check_outside(dir, file)?;
    find_server(site)?;
    if is_resumed(dir)? {
        Ok(())
    } else {
        check_backup(site, file)
    }
}

/// Fails if the file would be in the directory that the move takes away.
fn check_outside(dir: &Path, file: &Path) -> Result<(), Failure> {
    let folder = std::path::absolute(file).ok();
    let folder = folder.and_then(|file| file.parent()?.canonicalize().ok());
    match (folder, dir.canonicalize()) {
        (Some(folder), Ok(dir)) if folder.starts_with(&dir) && file != Path::new("-") => {
            Err(Failure::usage(format!(
                "The move renames {}, so the file cannot be stored there. Choose another directory",
                dir.display()
            )))
        }
        _ => Ok(()),
    }
}

/// Stops the server permanently and writes its identity to a file.
///
/// Disables the database before it writes the file. So there are never two servers that can start,
/// even if this program is killed. Stops the server as late as possible, so that a failure leaves
/// it running.
pub fn relocate(site: &ArbiterSite, file: &Path, out: &mut dyn Write) -> Result<Moved, Failure> {
    let dir = &site.database;
    let disabled = disabled(dir);
    let failed = |error: io::Error| CertError::file(dir, error);
    check_target(file)?;
    check_outside(dir, file)?;
    let is_resumed = is_resumed(dir)?;
    let server = find_server(site)?;
    let was_running = server.is_some();
    let finish = |packed: Packed| {
        let text = format!(
            "{}, and stopped this arbiter permanently",
            destination(file)
        );
        site.record(EventKind::BackupCreated, None, Some(text));
        Moved {
            site: site.clone(),
            was_running,
            left_out: packed.left_out,
        }
    };
    if is_resumed {
        // The earlier run may have been killed between two files.
        database_dir::take_out(dir, &disabled).map_err(failed)?;
        stop_server(server, site)?;
        let mut packed = pack(&lock(&disabled)?, site)?;
        packed.write(site, file, |archive| write_new(file, out, archive))?;
        return Ok(finish(packed));
    }
    let locked = lock(dir)?;
    // With a damaged database, the server would not start again, neither here nor there.
    let mut packed = pack(&locked, site)?;
    check_place(file, packed.archive.len())?;
    if !was_running {
        // A server that this program cannot reach may run nevertheless.
        Stopped::check(site)?;
    }
    if Database::files(&disabled).is_some() {
        // The server has moved away and back before.
        durable::rename(&disabled, &database_dir::old(dir)).map_err(failed)?;
    }
    let stopped = database_dir::take_out(dir, &disabled)
        .map_err(|error| failed(error).into())
        .and_then(|()| stop_server(server, site));
    if stopped.is_err() {
        database_dir::put_in(&disabled, dir).map_err(failed)?;
    }
    let _stopped = stopped?;
    let Err(failure) = packed.write(site, file, |archive| write_new(file, out, archive)) else {
        return Ok(finish(packed));
    };
    let state = if file == Path::new("-") {
        // Another program may have read a complete output, so the database stays disabled.
        "The arbiter has been stopped and can no longer start. Run this command again.".to_owned()
    } else {
        database_dir::put_in(&disabled, dir).map_err(failed)?;
        format!(
            "The arbiter was not moved. Start it again: {}",
            site.control("start")
        )
    };
    let cause = failure.lines(Side::Server).join("\n");
    Err(Failure::failed(format!("{state}\n{cause}")).exiting_with(failure.exit()))
}

/// Packs the files of a locked database directory into an archive. Fails if `--restore` would
/// refuse it.
///
/// After an interrupted move, that directory is not the database of `site`.
fn pack(locked: &LockedDir, site: &ArbiterSite) -> Result<Packed, Failure> {
    locked.roll_back()?;
    let dir = locked.dir();
    let (mut files, mut left_out) = read_files(dir)?;
    check_usable(dir)?;
    // Other programs do not know our lock.
    if read_files(dir)?.0 != files {
        let dir = dir.to_owned();
        return Err(CertError::ChangedMeanwhile { dir }.into());
    }
    let failed = |error| CertError::file(dir, error);
    let settings = HostFiles::read(site);
    if let Some(inner) = settings.pack().map_err(failed)? {
        files.insert(host_files::ARCHIVE.into(), inner);
    }
    left_out.extend(settings.left_out);
    let archive = archive::write(&files).map_err(failed)?;
    Ok(Packed {
        files,
        archive,
        left_out,
    })
}

/// Reads the files to back up. Also returns a warning for each one that is too large for a
/// certificate.
fn read_files(dir: &Path) -> Result<(Files, Vec<String>), CertError> {
    let (mut files, mut left_out) = (Files::new(), Vec::new());
    for name in names(dir).map_err(|error| CertError::file(dir, error))? {
        let path = dir.join(&name);
        let is_large = path.metadata().is_ok_and(|found| found.len() > MAX_SIZE);
        if is_large && !FILES.contains(&name.as_str()) {
            let reason = format!("a certificate must not exceed {} MiB", MAX_SIZE >> 20);
            left_out.push(host_files::left_out_warning(&path, reason));
            continue;
        }
        let bytes = fs::read(&path).map_err(|error| CertError::file(path, error))?;
        files.insert(name.into(), bytes);
    }
    let is_left_out = |name: &&str| !files.contains_key(Path::new(name)) && dir.join(name).exists();
    match FILES.into_iter().find(is_left_out) {
        Some(name) => Err(CertError::File {
            path: dir.join(name),
            reason: "backups do not follow links; replace it with a regular file".to_owned(),
        }),
        None => Ok((files, left_out)),
    }
}

/// Fails if a file that a server needs is missing or damaged.
pub(super) fn check_usable(dir: &Path) -> Result<(), CertError> {
    check_server_certificate(dir)?;
    existing_authority(dir).map(drop)
}

/// Returns the names of the files to back up.
fn names(dir: &Path) -> io::Result<Vec<String>> {
    let mut names = Vec::new();
    for (below, prefix) in [("", ""), (JoinedDir::NAME, JoinedDir::PREFIX)] {
        let files = match names_in(&dir.join(below)) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => continue,
            files => files?,
        };
        for file in files {
            let name = Path::new(below).join(file).display().to_string();
            // The user of the daemon could create a link to a file of root.
            let is_file =
                |path: PathBuf| path.symlink_metadata().is_ok_and(|found| found.is_file());
            if is_ours(&name, prefix) && is_file(dir.join(&name)) {
                names.push(name);
            }
        }
    }
    names.sort();
    Ok(names)
}

/// Locks which prove that corosync-qnetd is stopped. It cannot start while they are held.
#[expect(dead_code, reason = "the locks are kept until the end")]
pub(super) struct Stopped {
    dir: Option<File>,
    process: Option<LockFile>,
}

impl Stopped {
    /// Takes both locks of the server. Fails if the server runs.
    ///
    /// The lock on the directory above the database also detects a server in another container. The
    /// C server locks only the file with its process id.
    pub(super) fn check(site: &ArbiterSite) -> Result<Self, Failure> {
        let running = || {
            Failure::failed(format!(
                "corosync-qnetd is running. Stop it first: {}",
                site.control("stop")
            ))
        };
        let dir = lock_directory(
            server_dir(&site.database),
            FlockOperation::NonBlockingLockExclusive,
        )
        .map_err(|_| running())?;
        let path = PathBuf::from(&site.options.settings.lock_file);
        // A file that we create would belong to root, and the server could not open it.
        let process = if path.exists() {
            Some(LockFile::acquire(&path).map_err(|_| running())?)
        } else {
            None
        };
        Ok(Self { dir, process })
    }
}

/// Connects to the running server. Returns `None` if it does not run, or if this user may not stop
/// it.
fn find_server(site: &ArbiterSite) -> Result<Option<UnixStream>, Failure> {
    let Ok(server) = ipc_client::connect(site.daemon().socket()) else {
        return Ok(None);
    };
    let is_first = fs::read_to_string(&site.options.settings.lock_file)
        .is_ok_and(|process| process.trim() == "1");
    if is_first || site.supervisor == Supervisor::Container {
        return Err(Failure::failed(
            "corosync-qnetd is the main process of this container, and stopping it would terminate this command too. Stop the \
             container, then run this command in a new container with the same volume",
        ));
    }
    Ok(Some(server))
}

/// Asks a running server to stop and waits until it has stopped.
fn stop_server(server: Option<UnixStream>, site: &ArbiterSite) -> Result<Stopped, Failure> {
    let Some(server) = server else {
        return Stopped::check(site);
    };
    let _ = ipc_client::ask(server, b"shutdown\n", &mut io::sink(), &mut io::sink());
    for _ in 0..100 {
        if let Ok(stopped) = Stopped::check(site) {
            return Ok(stopped);
        }
        #[expect(
            clippy::disallowed_methods,
            reason = "nothing reports that the server has ended"
        )]
        std::thread::sleep(Duration::from_millis(100));
    }
    Err(Failure::failed(format!(
        "corosync-qnetd did not stop. Stop it manually: {}",
        site.control("stop")
    )))
}

/// Writes a new file that only its owner can read. Writes to `out` if `file` is `-`.
fn write_new(file: &Path, out: &mut dyn Write, bytes: &[u8]) -> Result<(), Failure> {
    let failed = |error: io::Error| CertError::file(file, error);
    if file == Path::new("-") {
        let written = out.write_all(bytes).and_then(|()| out.flush());
        return Ok(written.map_err(failed)?);
    }
    check_target(file)?;
    Ok(write_verified(file, bytes)?.publish().map_err(failed)?)
}

fn replace_file(file: &Path, archive: &[u8]) -> Result<(), Failure> {
    let replaced = write_verified(file, archive)?.replace();
    Ok(replaced.map_err(|error| CertError::file(file, error))?)
}

/// Writes an archive beside `file`, and reads it back as a restore would.
fn write_verified<'a>(file: &'a Path, archive: &[u8]) -> Result<NewFile<'a>, Failure> {
    let mut new = NewFile::write(file, archive)?;
    let mut verify = || -> Result<(), Failure> {
        let written = new
            .read_back()
            .map_err(|error| CertError::file(file, error))?;
        HostFiles::of(&Backup::read_from(file, written)?)?;
        Ok(())
    };
    if let Err(failure) = verify() {
        let cause = failure.lines(Side::Server).join("\n");
        let reason = format!(
            "The new backup could not be read back, so {} was not written: {}",
            file.display(),
            cause.lines().next().unwrap_or_default()
        );
        return Err(Problem::by_hand(reason, "check that disk, or choose another one").into());
    }
    Ok(new)
}

/// Checks that this user can write a private file of this size at the place of `file`.
fn check_place(file: &Path, size: usize) -> Result<(), Failure> {
    if file != Path::new("-") {
        NewFile::write(file, &vec![0; size])?;
    }
    Ok(())
}

/// Checks that a new file can have this path.
fn check_target(file: &Path) -> Result<(), Failure> {
    if file == Path::new("-") {
        return Ok(());
    }
    if file.exists() {
        return Err(Failure::usage(format!("{} already exists", file.display())));
    }
    let parent = file
        .parent()
        .filter(|parent| parent.is_dir() || parent.as_os_str().is_empty());
    if file.file_name().is_none() || parent.is_none() {
        let shown = file.display();
        return Err(Failure::usage(format!(
            "Cannot create the file '{shown}': its directory does not exist"
        )));
    }
    Ok(())
}

fn shown(file: &Path) -> String {
    match file.to_str() {
        Some("-") => "This output".to_owned(),
        _ => file.display().to_string(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unreadable_backup_replaces_nothing() {
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("a.tar");
        let archive = |name: &str| archive::write(&Files::from([(name.into(), vec![1; 999])]));
        let good = archive("cert9.db").unwrap();
        replace_file(&file, &good).unwrap();
        let mut changed = good.clone();
        changed[3 * 512] ^= 1;
        for bad in [
            &good[..2048],
            &changed,
            &archive(host_files::ARCHIVE).unwrap(),
        ] {
            let error = replace_file(&file, bad).unwrap_err().lines(Side::Server);
            assert!(error[0].contains("could not be read back"), "{error:?}");
            assert!(fs::read(&file).unwrap() == good);
            assert_eq!(names_in(dir.path()).unwrap(), ["a.tar"]);
        }
    }
}
