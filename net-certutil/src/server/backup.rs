//! `--backup`, `--restore` and `--move`: the identity of the server in one file.
//!
//! The file is a tar archive with the certificate database, the list of revoked certificates and
//! the certificates of all clusters and nodes. It does not contain the tokens.

use crate::server::archive::{self, Files};
use crate::server::ca::AUTHORITY_FILE;
use crate::server::database_dir::{self, FILES, beside, is_ours};
use crate::server::joined::{JoinedDir, make_for};
use crate::server::revocation::warn_of_invalid_list;
use crate::shared::command_line::ServerCall;
use crate::shared::env::Env;
use crate::shared::failure::Failure;
use crate::shared::files::{Owner, lock, open_unlinked};
use crate::shared::inventory::from_files;
use chrono::Utc;
use libqdevice::certs::{
    CertError, Database, FileOwner, Identity, LockedDir, SERVER_NICKNAME, Side, certificate_der,
    random,
};
use libqdevice::io::ipc_client;
use libqdevice::io::lock_file::{LockFile, lock_directory};
use libqdevice::server::QnetdSettings;
use rustix::fs::{CWD, FlockOperation, OFlags, RenameFlags, renameat_with};
use rustix::io::Errno;
use std::fs::{self, File, OpenOptions};
use std::io::{self, Read, Write};
use std::os::unix::fs::OpenOptionsExt as _;
use std::os::unix::net::UnixStream;
use std::path::{Component, Path, PathBuf};
use std::time::Duration;

/// Writes the backup. The server can keep running.
pub(crate) fn backup(env: &mut Env<'_>, call: &ServerCall) -> Result<(), Failure> {
    let dir = env.existing_database(Side::Server)?;
    let archive = pack(&lock(&dir)?)?;
    write_new(env, &call.file, &archive)?;
    warn_of_invalid_list(env, &dir);
    env.print_error(format_args!(
        "{} has the keys of this server: who reads it can act as the arbiter and admit nodes. Keep it secret.",
        shown(&call.file)
    ));
    Ok(())
}

/// Restores the identity of a server from a backup. The server must be stopped.
pub(crate) fn restore(env: &mut Env<'_>, call: &ServerCall) -> Result<(), Failure> {
    let dir = env.database(Side::Server);
    let files = archive::read(&call.file, &read(&call.file)?)?;
    let stopped = Stopped::check(&env.server_dir())?;
    let locked = if dir.exists() {
        Some(lock(&dir)?)
    } else {
        None
    };
    let new = database_dir::spare(&dir, "new");
    remove(&new)?;
    let owner = Owner::of(&env.server_dir());
    let identity = unpack(&files, &new, &dir, owner).and_then(|()| compare_identity(&new, &dir));
    if !matches!(identity, Ok(Present::Replaceable)) {
        remove(&new)?;
    }
    let failed = |error: io::Error| CertError::file(&dir, error);
    if identity? == Present::Same {
        // Another machine may have given votes under this identity. The server ignores state that is older than its database.
        let touched = File::open(&dir).and_then(|dir| dir.set_modified(Utc::now().into()));
        touched.map_err(failed)?;
        env.print(
            "This server already has the identity in the file. Nothing was changed. Start it: systemctl start \
             corosync-qnetd",
        );
        return Ok(());
    }
    if database_dir::has_files(&dir).map_err(failed)? {
        let suffix = format!("old-{}", Utc::now().format("%Y%m%d%H%M%S"));
        let old = database_dir::spare(&dir, &suffix);
        database_dir::take_out(&dir, &old).map_err(failed)?;
        env.print(format_args!(
            "The unused database that was here is now in {}",
            old.display()
        ));
    }
    database_dir::put_in(&new, &dir).map_err(failed)?;
    drop((locked, stopped));
    warn_of_invalid_list(env, &dir);
    env.print(
        "This server now has the identity in the file, but not the options of the old one, such as -s req.\n\
         Two servers must never answer under one name or address: both halves of a cluster could get the vote.\n\
         Start it: systemctl start corosync-qnetd\nIf its address has changed, run on each node: \
         corosync-qdevice-net-certutil --configure HOST",
    );
    Ok(())
}

/// The identity that a server has before `--restore`.
#[derive(Debug, PartialEq, Eq)]
enum Present {
    /// The server has the identity of the backup.
    Same,
    /// The server has no identity, or one that no cluster uses.
    Replaceable,
}

/// Compares the unpacked backup in `new` with the database in `dir`. Fails if clusters use another identity there.
fn compare_identity(new: &Path, dir: &Path) -> Result<Present, Failure> {
    let Some([certificates, _]) = Database::files(dir) else {
        return Ok(Present::Replaceable);
    };
    if same_authority(new, dir) {
        return Ok(Present::Same);
    }
    must_be_unused(dir, certificates)?;
    Ok(Present::Replaceable)
}

/// Stops the server permanently and writes its identity to a file.
///
/// Disables the database before it writes the file. So there are never two servers that can start,
/// even if this program is killed. Stops the server as late as possible, so that a failure leaves it running.
pub(crate) fn relocate(env: &mut Env<'_>, call: &ServerCall) -> Result<(), Failure> {
    let dir = env.database(Side::Server);
    let disabled = database_dir::spare(&dir, "moved");
    let failed = |error: io::Error| CertError::file(&dir, error);
    check_target(&call.file)?;
    let is_resumed = match (Database::files(&dir), Database::files(&disabled)) {
        (Some(_), None) => false,
        (None, Some(_)) => true,
        (None, None) => return Err(CertError::NoDatabase { dir }.into()),
        (Some(_), Some(_)) => {
            return Err(Failure::failed(format!(
                "{0} is the database of an earlier move. If the new server works, delete it: rm -r {0}",
                disabled.display()
            )));
        }
    };
    let server = find_server()?;
    let was_running = server.is_some();
    if is_resumed {
        // The earlier run may have been killed between two files.
        database_dir::take_out(&dir, &disabled).map_err(failed)?;
        stop_server(server, &env.server_dir())?;
        write_new(env, &call.file, &pack(&lock(&disabled)?)?)?;
    } else {
        let locked = lock(&dir)?;
        // With a damaged database, the server would not start again, neither here nor there.
        let archive = pack(&locked)?;
        check_space(&call.file, archive.len())?;
        if !was_running {
            // A server that this program cannot reach may run nevertheless.
            Stopped::check(&env.server_dir())?;
        }
        let stopped = database_dir::take_out(&dir, &disabled)
            .map_err(|error| failed(error).into())
            .and_then(|()| stop_server(server, &env.server_dir()));
        if stopped.is_err() {
            database_dir::put_in(&disabled, &dir).map_err(failed)?;
        }
        let _stopped = stopped?;
        if let Err(failure) = write_new(env, &call.file, &archive) {
            if call.file == Path::new("-") {
                // Another program may have read a complete output, so the database stays disabled.
                env.print_error(
                    "The server is stopped and can no longer start. Run this command again.",
                );
            } else {
                database_dir::put_in(&disabled, &dir).map_err(failed)?;
                env.print_error(
                    "The server was not moved. Start it again: systemctl start corosync-qnetd",
                );
            }
            return Err(failure);
        }
    }
    let file = shown(&call.file);
    let undo = if dir.exists() { "/*" } else { "" };
    env.print_error(format_args!(
        "This server is stopped and can no longer start. Copy {file} to the new server and run there:\n  \
         corosync-qnetd-certutil --restore {file}\nWhen all nodes are connected there, delete {file} and {0}.\n\
         To stay here instead, stop the new server for good and run: mv {0}{undo} {1}, then systemctl start corosync-qnetd",
        disabled.display(),
        dir.display()
    ));
    if !was_running && database_dir::is_mount_point(&dir) {
        env.print_error(format_args!(
            "This program cannot see other containers that mount {}. If corosync-qnetd runs in one, stop it now.",
            dir.display()
        ));
    }
    Ok(())
}

/// Packs the files of a locked database directory into an archive. Fails if `--restore` would refuse it.
fn pack(locked: &LockedDir) -> Result<Vec<u8>, Failure> {
    locked.roll_back()?;
    let dir = locked.dir();
    let files = read_files(dir)?;
    check_usable(dir)?;
    // Other programs do not know our lock.
    if read_files(dir)? != files {
        let dir = dir.to_owned();
        return Err(CertError::ChangedMeanwhile { dir }.into());
    }
    Ok(archive::write(&files).map_err(|error| CertError::file(dir, error))?)
}

/// Reads the files to back up.
fn read_files(dir: &Path) -> Result<Files, CertError> {
    let mut files = Files::new();
    for name in names(dir).map_err(|error| CertError::file(dir, error))? {
        let path = dir.join(&name);
        let bytes = fs::read(&path).map_err(|error| CertError::file(path, error))?;
        files.insert(name.into(), bytes);
    }
    let is_left_out = |name: &&str| !files.contains_key(Path::new(name)) && dir.join(name).exists();
    match FILES.into_iter().find(is_left_out) {
        Some(name) => Err(CertError::File {
            path: dir.join(name),
            reason: "a backup follows no links; replace it with a regular file".to_owned(),
        }),
        None => Ok(files),
    }
}

/// Fails if a file that a server needs is missing or damaged.
fn check_usable(dir: &Path) -> Result<(), CertError> {
    Identity::load(dir, SERVER_NICKNAME, Side::Server, Utc::now())?.own?;
    crate::server::ca::existing_authority(dir).map(drop)
}

/// Returns the names of the files to back up.
fn names(dir: &Path) -> io::Result<Vec<String>> {
    let mut names = Vec::new();
    for (below, prefix) in [("", ""), (JoinedDir::NAME, JoinedDir::PREFIX)] {
        let files = match fs::read_dir(dir.join(below)) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => continue,
            files => files?,
        };
        for file in files {
            let name = Path::new(below)
                .join(file?.file_name())
                .display()
                .to_string();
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

/// Unpacks the archive into the new directory `new`, and checks that a server can use it. The
/// caller moves it to `dir`.
fn unpack(files: &Files, new: &Path, dir: &Path, owner: Owner) -> Result<(), Failure> {
    let failed = |error: io::Error| CertError::file(new, error);
    fs::create_dir_all(new).map_err(failed)?;
    give(new, owner.with_mode(0o750)).map_err(failed)?;
    let joined = new.join(JoinedDir::NAME);
    make_for(dir, &joined, owner).map_err(failed)?;
    for (name, bytes) in files {
        let parts: Vec<_> = name.components().collect();
        let (below, prefix) = match parts[..] {
            [Component::Normal(_)] => (new, ""),
            [Component::Normal(below), Component::Normal(_)] if below == JoinedDir::NAME => {
                (joined.as_path(), JoinedDir::PREFIX)
            }
            _ => return Err(archive::incomplete()),
        };
        let name = name
            .file_name()
            .unwrap_or_default()
            .to_string_lossy()
            .into_owned();
        if !is_ours(&name, prefix) {
            continue;
        }
        let path = below.join(&name);
        let mode = if name == AUTHORITY_FILE { 0o644 } else { 0o640 };
        create(&path, bytes).map_err(failed)?;
        give(&path, owner.with_mode(mode)).map_err(failed)?;
    }
    create(&new.join("pkcs11.txt"), &Database::module_list(dir)).map_err(failed)?;
    give(&new.join("pkcs11.txt"), owner.with_mode(0o640)).map_err(failed)?;
    check_usable(new).map_err(|error| {
        // Its remedy would be one for the directory `new`, which is removed.
        Failure::failed(format!("A server cannot use this backup: {error}"))
    })
}

/// Writes a new file. Fails if the path exists, because the user of the daemon could have created a
/// link there.
fn create(path: &Path, bytes: &[u8]) -> io::Result<File> {
    let mut options = OpenOptions::new();
    let mut file = options
        .write(true)
        .create_new(true)
        .mode(0o600)
        .open(path)?;
    file.write_all(bytes)?;
    Ok(file)
}

fn give(path: &Path, file_owner: FileOwner) -> io::Result<()> {
    let file = open_unlinked(path, OFlags::empty())?;
    file_owner.give(&file)?;
    file.sync_all()
}

/// Returns whether two databases have the same CA.
fn same_authority(one: &Path, other: &Path) -> bool {
    let der = |dir| certificate_der(crate::server::ca::existing_authority(dir)?.certificate());
    matches!((der(one), der(other)), (Ok(one), Ok(other)) if one == other)
}

/// Fails if the server has already signed certificates. `certificates` names the file without which `dir` is not a database.
fn must_be_unused(dir: &Path, certificates: &str) -> Result<(), Failure> {
    let signed = from_files(dir, Utc::now())?;
    let mut clusters: Vec<String> = signed
        .into_iter()
        .flat_map(|entry| entry.clusters)
        .collect();
    clusters.sort();
    clusters.dedup();
    if clusters.is_empty() {
        return Ok(());
    }
    let obstacle = if database_dir::is_mount_point(dir) {
        dir.join(certificates)
    } else {
        dir.to_owned()
    };
    Err(Failure::failed(format!(
        "This server has signed certificates for {}. They would stop working. To replace its database anyway, run \
         this first: mv {1} {1}.old",
        clusters.join(", "),
        obstacle.display()
    )))
}

/// Locks which prove that corosync-qnetd is stopped. It cannot start while they are held.
#[expect(dead_code, reason = "the locks are kept until the end")]
struct Stopped {
    dir: Option<File>,
    process: Option<LockFile>,
}

impl Stopped {
    /// Takes both locks of the server whose database is in `dir`. Fails if the server runs.
    ///
    /// The lock on `dir` also detects a server in another container. The C server locks only the
    /// file with its process id.
    fn check(dir: &Path) -> Result<Self, Failure> {
        let running = || {
            Failure::failed(
                "corosync-qnetd is running. Stop it first: systemctl stop corosync-qnetd",
            )
        };
        let dir =
            lock_directory(dir, FlockOperation::NonBlockingLockExclusive).map_err(|_| running())?;
        let path = PathBuf::from(QnetdSettings::default().lock_file);
        // A file that we create would belong to root, and the server could not open it.
        let process = if path.exists() {
            Some(LockFile::acquire(&path).map_err(|_| running())?)
        } else {
            None
        };
        Ok(Self { dir, process })
    }
}

/// Connects to the running server. Returns `None` if it does not run, or if this user may not stop it.
fn find_server() -> Result<Option<UnixStream>, Failure> {
    let settings = QnetdSettings::default();
    let Ok(server) = ipc_client::connect(Path::new(&settings.local_socket_file)) else {
        return Ok(None);
    };
    if fs::read_to_string(settings.lock_file).is_ok_and(|process| process.trim() == "1") {
        return Err(Failure::failed(
            "corosync-qnetd is the main process of this container, and stopping it would end this command too. Stop \
             the container, then run this command in a new container with the same volume",
        ));
    }
    Ok(Some(server))
}

/// Asks a running server to stop and waits until it has stopped.
fn stop_server(server: Option<UnixStream>, dir: &Path) -> Result<Stopped, Failure> {
    let Some(server) = server else {
        return Stopped::check(dir);
    };
    let _ = ipc_client::ask(server, b"shutdown\n", &mut io::sink(), &mut io::sink());
    for _ in 0..100 {
        if let Ok(stopped) = Stopped::check(dir) {
            return Ok(stopped);
        }
        #[expect(
            clippy::disallowed_methods,
            reason = "nothing reports that the server has ended"
        )]
        std::thread::sleep(Duration::from_millis(100));
    }
    Err(Failure::failed(
        "corosync-qnetd does not stop. Stop it: systemctl stop corosync-qnetd",
    ))
}

/// Writes a new file that only its owner can read. Writes to standard output if `file` is `-`.
fn write_new(env: &mut Env<'_>, file: &Path, bytes: &[u8]) -> Result<(), Failure> {
    let failed = |error: io::Error| CertError::file(file, error);
    if file == Path::new("-") {
        let written = env.out.write_all(bytes).and_then(|()| env.out.flush());
        return Ok(written.map_err(failed)?);
    }
    check_target(file)?;
    let temporary = write_temporary(file, bytes)?;
    let renamed = match renameat_with(CWD, &temporary, CWD, file, RenameFlags::NOREPLACE) {
        // The file system has no such operation.
        Err(Errno::INVAL) if !file.exists() => fs::rename(&temporary, file),
        renamed => renamed.map_err(io::Error::from),
    };
    if renamed.is_err() {
        let _ = fs::remove_file(&temporary);
    }
    Ok(renamed.map_err(failed)?)
}

/// Checks that this user can write a file of this size at the place of `file`.
fn check_space(file: &Path, size: usize) -> Result<(), Failure> {
    if file != Path::new("-") {
        let trial = write_temporary(file, &vec![0; size])?;
        fs::remove_file(&trial).map_err(|error| CertError::file(trial, error))?;
    }
    Ok(())
}

/// Writes a file with a random name beside `file`, and returns its path.
fn write_temporary(file: &Path, bytes: &[u8]) -> Result<PathBuf, Failure> {
    let number = u32::from_ne_bytes(random()?);
    let temporary = beside(file, &format!("{number:08x}"));
    if let Err(error) = create(&temporary, bytes).and_then(|new| new.sync_all()) {
        let _ = fs::remove_file(&temporary);
        return Err(CertError::file(file, error).into());
    }
    Ok(temporary)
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

fn read(file: &Path) -> Result<Vec<u8>, Failure> {
    let mut bytes = Vec::new();
    let read = if file == Path::new("-") {
        io::stdin().lock().take(MAX_SIZE).read_to_end(&mut bytes)
    } else {
        File::open(file).and_then(|file| file.take(MAX_SIZE).read_to_end(&mut bytes))
    };
    read.map_err(|error| CertError::file(file, error))?;
    Ok(bytes)
}

fn remove(dir: &Path) -> Result<(), Failure> {
    match fs::remove_dir_all(dir) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => {
            Err(CertError::file(dir, error).into())
        }
        Ok(()) | Err(_) => Ok(()),
    }
}

fn shown(file: &Path) -> String {
    match file.to_str() {
        Some("-") => "This output".to_owned(),
        _ => file.display().to_string(),
    }
}

/// Maximum size of a backup. Thousands of clusters need a few megabytes.
const MAX_SIZE: u64 = 1 << 30;
