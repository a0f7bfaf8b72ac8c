//! `--backup`, `--restore` and `--move`: the identity of the server in one file.
//!
//! The file is a tar archive with the certificate database, the list of revoked certificates and
//! the certificates of all clusters and nodes. It does not contain the tokens.

use crate::server::archive::{self, Files};
use crate::server::ca::AUTHORITY_FILE;
use crate::server::joined::{JoinedDir, make_for};
use crate::server::revocation::warn_of_invalid_list;
use crate::shared::command_line::ServerCall;
use crate::shared::env::Env;
use crate::shared::failure::Failure;
use crate::shared::files::{Owner, lock, open_unlinked};
use crate::shared::inventory::from_files;
use chrono::Utc;
use libqdevice::certs::{
    CertError, Database, DenyList, FileOwner, Identity, LockedDir, SERVER_NICKNAME, Side,
    certificate_der, random,
};
use libqdevice::io::ipc_client;
use libqdevice::io::lock_file::{LockFile, lock_directory};
use libqdevice::server::QnetdSettings;
use rustix::fs::{CWD, FlockOperation, OFlags, RenameFlags, renameat_with};
use rustix::io::Errno;
use std::fs::{self, File, OpenOptions};
use std::io::{self, Read, Write};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::{Component, Path, PathBuf};
use std::sync::mpsc;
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
    let locked = Database::files(&dir)
        .is_some()
        .then(|| lock(&dir))
        .transpose()?;
    let parent = env.server_dir();
    let new = beside(&dir, "new");
    remove(&new)?;
    let owner = Owner::of(&parent);
    let unpacked = unpack(&files, &new, &dir, owner).and_then(|()| {
        let is_restored = locked.is_some() && same_authority(&new, &dir);
        if locked.is_some() && !is_restored {
            must_be_unused(&dir)?;
        }
        Ok(is_restored)
    });
    if !matches!(unpacked, Ok(false)) {
        remove(&new)?;
    }
    let failed = |error: io::Error| CertError::file(&dir, error);
    if unpacked? {
        // Another machine may have given votes under this identity. The server ignores state that is older than its database.
        let touched = File::open(&dir).and_then(|dir| dir.set_modified(Utc::now().into()));
        touched.map_err(failed)?;
        env.print(
            "This server already has the identity in the file. Nothing was changed. Start it: systemctl start \
             corosync-qnetd",
        );
        return Ok(());
    }
    if dir.exists() {
        let old = beside(&dir, &format!("old-{}", Utc::now().format("%Y%m%d%H%M%S")));
        fs::rename(&dir, &old).map_err(failed)?;
        env.print(format_args!(
            "The unused database that was here is now in {}",
            old.display()
        ));
    }
    fs::rename(&new, &dir).map_err(failed)?;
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

/// Stops the server permanently and writes its identity to a file.
///
/// Disables the database before it writes the file. So there are never two servers that can start,
/// even if this program is killed.
pub(crate) fn relocate(env: &mut Env<'_>, call: &ServerCall) -> Result<(), Failure> {
    let dir = env.database(Side::Server);
    let disabled = beside(&dir, "moved");
    check_target(&call.file)?;
    let is_running = Database::files(&dir).is_some();
    if is_running {
        if disabled.exists() {
            return Err(Failure::failed(format!(
                "{0} is the database of an earlier move. If the new server works, delete it: rm -r {0}",
                disabled.display()
            )));
        }
        // With a damaged database, the server would not start again, neither here nor there.
        pack(&lock(&dir)?)?;
        stop_server(&env.server_dir())?;
        let _stopped = Stopped::check(&env.server_dir())?;
        let locked = lock(&dir)?;
        locked.roll_back()?;
        fs::rename(&dir, &disabled).map_err(|error| CertError::file(&dir, error))?;
    } else if Database::files(&disabled).is_none() {
        return Err(CertError::NoDatabase { dir }.into());
    }
    // A killed run continues here.
    let written = lock(&disabled).map_err(Failure::from);
    let written = written.and_then(|locked| pack(&locked));
    if let Err(failure) = written.and_then(|archive| write_new(env, &call.file, &archive)) {
        // The file does not exist. Another program may have read a complete output.
        if is_running && call.file != Path::new("-") {
            fs::rename(&disabled, &dir).map_err(|error| CertError::file(&dir, error))?;
            env.print_error(
                "The server was not moved. Start it again: systemctl start corosync-qnetd",
            );
        }
        return Err(failure);
    }
    let (file, disabled) = (shown(&call.file), disabled.display());
    env.print_error(format_args!(
        "This server is stopped and can no longer start. Copy {file} to the new server and run there:\n  \
         corosync-qnetd-certutil --restore {file}\nWhen all nodes are connected there, delete {file} and {disabled}.\n\
         To stay here instead, stop the new server for good and run: mv {disabled} {}, then systemctl start corosync-qnetd",
        dir.display()
    ));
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
            let name = file?.file_name().to_string_lossy().into_owned();
            let name = Path::new(below).join(name).display().to_string();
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

fn is_ours(name: &str, prefix: &str) -> bool {
    let name = name.rsplit('/').next().unwrap_or(name);
    let is_certificate = name.strip_suffix(".crt").is_some() && !name.starts_with('.');
    name.starts_with(prefix) && (is_certificate || FILES.contains(&name))
}

/// Unpacks the archive into the new directory `new`, and checks that a server can use it. The
/// caller renames it to `dir`.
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
fn create(path: &Path, bytes: &[u8]) -> io::Result<()> {
    let mut options = OpenOptions::new();
    let mut file = options
        .write(true)
        .create_new(true)
        .mode(0o600)
        .open(path)?;
    file.write_all(bytes)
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

/// Fails if the server has already signed certificates.
fn must_be_unused(dir: &Path) -> Result<(), Failure> {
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
    Err(Failure::failed(format!(
        "This server has signed certificates for {}. They would stop working. To replace its database anyway, run \
         this first: mv {1} {1}.old",
        clusters.join(", "),
        dir.display()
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
        let dir = lock_directory(dir, FlockOperation::NonBlockingLockExclusive);
        let dir = dir.map_err(|_| running())?;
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

/// Asks a running server to stop and waits until it has stopped.
fn stop_server(dir: &Path) -> Result<(), Failure> {
    let socket = PathBuf::from(QnetdSettings::default().local_socket_file);
    // If this fails, it does not run, or this user may not stop it. The caller checks that.
    let Ok(server) = ipc_client::connect(&socket) else {
        return Ok(());
    };
    let process = fs::read_to_string(QnetdSettings::default().lock_file).unwrap_or_default();
    if process.trim() == "1" {
        return Err(Failure::failed(
            "corosync-qnetd is the main process of this container, and stopping it would end this command too. Stop \
             the container, then run this command in a new container with the same volume",
        ));
    }
    let _ = ipc_client::ask(server, b"shutdown\n", &mut io::sink(), &mut io::sink());
    for _ in 0..100 {
        if Stopped::check(dir).is_ok() {
            return Ok(());
        }
        let (_sender, never) = mpsc::channel::<()>();
        let _ = never.recv_timeout(Duration::from_millis(100));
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
    let number = u32::from_ne_bytes(random()?);
    let temporary = beside(file, &format!("{number:08x}"));
    let write = || {
        let mut options = OpenOptions::new();
        let mut new = options
            .write(true)
            .create_new(true)
            .mode(0o600)
            .open(&temporary)?;
        new.write_all(bytes)?;
        new.sync_all()?;
        match renameat_with(CWD, &temporary, CWD, file, RenameFlags::NOREPLACE) {
            // The file system has no such operation.
            Err(Errno::INVAL) if !file.exists() => fs::rename(&temporary, file),
            renamed => Ok(renamed?),
        }
    };
    let written: io::Result<()> = write();
    if written.is_err() {
        let _ = fs::remove_file(&temporary);
    }
    Ok(written.map_err(failed)?)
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

fn beside(path: &Path, suffix: &str) -> PathBuf {
    let mut name = path.file_name().unwrap_or_default().to_owned();
    name.push(format!(".{suffix}"));
    path.with_file_name(name)
}

/// Files to back up, in addition to the certificate files.
const FILES: [&str; 8] = [
    "cert9.db",
    "key4.db",
    "cert8.db",
    "key3.db",
    "secmod.db",
    "pwdfile.txt",
    "serial.txt",
    DenyList::FILE,
];

/// Maximum size of a backup. Thousands of clusters need a few megabytes.
const MAX_SIZE: u64 = 1 << 30;
