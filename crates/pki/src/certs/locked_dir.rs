use super::error::CertError;
use super::nss::{Access, Database, is_interrupted};
use rustix::fs::{
    FlockOperation, Gid, Mode, OFlags, Uid, fchmod, fchown, flock, fsync, mkdirat, openat, renameat,
};
use rustix::io::Errno;
use std::fs::{self, File};
use std::io::{self, Write as _};
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::sync::mpsc;
use std::thread;
use std::time::Duration;

/// Directory of a certificate database, locked against other processes of this project.
///
/// The lock is on the directory itself. It needs no lock file and ends with the process.
#[derive(Debug)]
pub struct LockedDir {
    dir: PathBuf,
    handle: File,
}

impl LockedDir {
    /// Locks the directory. If another process holds the lock, waits for at most `timeout`.
    pub fn lock(dir: &Path, timeout: Duration) -> Result<Self, CertError> {
        loop {
            let handle = lock_handle(open(dir)?, timeout).map_err(|error| {
                if error.kind() == io::ErrorKind::TimedOut {
                    let dir = dir.to_owned();
                    CertError::Busy { dir }
                } else {
                    CertError::file(dir, error)
                }
            })?;
            // The directory may have been replaced while we waited. Our lock would then be on the
            // old one.
            let held = handle.metadata().map_err(|e| CertError::file(dir, e))?;
            let found = fs::metadata(dir).map_err(|e| CertError::file(dir, e))?;
            if (held.dev(), held.ino()) == (found.dev(), found.ino()) {
                return Ok(Self {
                    dir: dir.to_owned(),
                    handle,
                });
            }
        }
    }

    /// Returns the path of the database's directory.
    #[must_use]
    pub fn dir(&self) -> &Path {
        &self.dir
    }

    /// Creates an empty staging directory. Removes an old one that a killed process has left
    /// behind.
    pub fn stage(&self) -> Result<Staging<'_>, CertError> {
        Staging::begin(&self.dir, &self.handle)
    }

    /// Undoes a change that another program did not finish.
    pub fn roll_back(&self) -> Result<(), CertError> {
        if !is_interrupted(&self.dir) {
            return Ok(());
        }
        // SQLite rolls back when it opens the file for writing.
        drop(Database::open(&self.dir, Access::Write)?);
        if is_interrupted(&self.dir) {
            return Err(CertError::Busy {
                dir: self.dir.clone(),
            });
        }
        Ok(())
    }

    /// Changes the database atomically: readers see either the old or the new content.
    ///
    /// The change is made to a copy, whose files then replace the old ones. The key file comes
    /// first, because a certificate must never be visible without its key.
    pub fn change<T>(
        &self,
        change: impl FnOnce(&Database) -> Result<T, CertError>,
    ) -> Result<T, CertError> {
        let files = Database::existing_files(&self.dir)?;
        self.roll_back()?;
        let before = self.file_states(files)?;
        let [certificates, keys] =
            [files[0], files[1]].map(|file| FileOwner::of(&self.dir.join(file)));
        let certificates = certificates?;
        let keys = keys?;
        let staging = self.stage()?;
        for (file, _) in &before {
            staging.copy(file)?;
        }
        let database = Database::open_at(staging.path(), &self.dir, Access::Write)?;
        let result = change(&database)?;
        drop(database);
        // Other programs do not know our lock and may have written to the database.
        if self.file_states(files)? != before || is_interrupted(&self.dir) {
            return Err(CertError::ChangedMeanwhile {
                dir: self.dir.clone(),
            });
        }
        if !self.dir.join("pkcs11.txt").exists() {
            staging.write("pkcs11.txt", &Database::module_list(&self.dir))?;
            staging.publish("pkcs11.txt", certificates)?;
        }
        staging.publish("key4.db", keys)?;
        staging.publish("cert9.db", certificates)?;
        Ok(result)
    }

    /// Returns inode, size and modification time of the files, to detect writes by other programs.
    fn file_states(
        &self,
        files: [&'static str; 2],
    ) -> Result<Vec<(&'static str, FileState)>, CertError> {
        let state = |file: &&'static str| {
            let path = self.dir.join(file);
            let found = fs::symlink_metadata(&path).map_err(|e| CertError::file(&path, e))?;
            if !found.is_file() {
                return Err(CertError::File {
                    path,
                    reason: "not a regular file".to_owned(),
                });
            }
            let changed = (found.mtime(), found.mtime_nsec());
            Ok((*file, (found.ino(), found.size(), changed)))
        };
        files.iter().map(state).collect()
    }
}

type FileState = (u64, u64, (i64, i64));

fn open(dir: &Path) -> Result<File, CertError> {
    match File::open(dir) {
        Ok(handle) => Ok(handle),
        Err(error) if error.kind() == io::ErrorKind::PermissionDenied => Err(CertError::Closed {
            path: dir.to_owned(),
            reason: error.to_string(),
        }),
        Err(error) => Err(CertError::file(dir, error)),
    }
}

/// Waits for the lock in a thread, because `flock` has no timeout.
fn lock_handle(handle: File, timeout: Duration) -> io::Result<File> {
    let (done, wait) = mpsc::channel();
    thread::Builder::new()
        .name("lock".to_owned())
        .spawn(move || {
            let outcome = flock(&handle, FlockOperation::LockExclusive);
            // After the timeout nobody receives the handle. It is then dropped, which releases the
            // lock.
            let _ = done.send(outcome.map(|()| handle));
        })?;
    match wait.recv_timeout(timeout) {
        Ok(outcome) => Ok(outcome?),
        Err(_) => Err(io::ErrorKind::TimedOut.into()),
    }
}

/// Private directory inside the database's directory. It holds files that are not published yet.
///
/// The directory is removed on drop. If the process is killed, the next call of
/// [`LockedDir::stage`] removes it.
#[derive(Debug)]
pub struct Staging<'a> {
    dir: &'a Path,
    target: &'a File,
    path: PathBuf,
    handle: File,
}

impl<'a> Staging<'a> {
    /// Name of the staging directory.
    pub const NAME: &'static str = ".corosync-certutil";

    pub(super) fn begin(dir: &'a Path, target: &'a File) -> Result<Self, CertError> {
        let path = dir.join(Self::NAME);
        let failed = |error| CertError::file(&path, error);
        match fs::remove_dir_all(&path) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(failed(error)),
            Ok(()) | Err(_) => {}
        }
        mkdirat(target, Self::NAME, Mode::RWXU).map_err(|e| failed(e.into()))?;
        // Another user with write access may have replaced the directory, so check that it is ours.
        let flags = OFlags::RDONLY | OFlags::DIRECTORY | OFlags::NOFOLLOW | OFlags::CLOEXEC;
        let handle = openat(target, Self::NAME, flags, Mode::empty())
            .map(File::from)
            .map_err(|e| failed(e.into()))?;
        let owner = handle.metadata().map_err(failed)?.uid();
        if owner != rustix::process::geteuid().as_raw() {
            return Err(failed(io::ErrorKind::PermissionDenied.into()));
        }
        Ok(Self {
            dir,
            target,
            path: path.clone(),
            handle,
        })
    }

    /// Returns the path of the staging directory.
    #[must_use]
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Writes a file that only this user can read.
    pub fn write(&self, name: &str, bytes: &[u8]) -> Result<(), CertError> {
        let flags = OFlags::WRONLY | OFlags::CREATE | OFlags::EXCL | OFlags::CLOEXEC;
        let failed = |error| CertError::file(self.path.join(name), error);
        let mut file = openat(&self.handle, name, flags, Mode::RUSR | Mode::WUSR)
            .map(File::from)
            .map_err(|e| failed(e.into()))?;
        file.write_all(bytes).map_err(failed)
    }

    /// Copies the file `name` from the database's directory to the staging directory.
    pub(super) fn copy(&self, name: &str) -> Result<(), CertError> {
        let source = self.dir.join(name);
        let bytes = fs::read(&source).map_err(|e| CertError::file(source, e))?;
        self.write(name, &bytes)
    }

    /// Moves the file `name` from the staging directory to the database's directory, atomically and
    /// durably.
    pub fn publish(&self, name: &str, file_owner: FileOwner) -> Result<(), CertError> {
        let publish = || -> io::Result<()> {
            let flags = OFlags::RDONLY | OFlags::NOFOLLOW | OFlags::CLOEXEC;
            let file = File::from(openat(&self.handle, name, flags, Mode::empty())?);
            file_owner.give(&file)?;
            file.sync_all()?;
            renameat(&self.handle, name, self.target, name)?;
            Ok(fsync(self.target)?)
        };
        publish().map_err(|error| CertError::file(self.dir.join(name), error))
    }
}

impl Drop for Staging<'_> {
    fn drop(&mut self) {
        // Ignores errors: the next run removes the rest.
        let _ = fs::remove_dir_all(&self.path);
    }
}

/// Mode and owner of a file.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct FileOwner {
    /// Permission bits, set regardless of the umask.
    pub mode: u32,
    /// User and group id. `None` keeps those of the calling user.
    pub owner: Option<(u32, u32)>,
}

impl FileOwner {
    /// Reads mode and owner of an existing file.
    pub fn of(path: &Path) -> Result<Self, CertError> {
        let found = fs::metadata(path).map_err(|error| CertError::file(path, error))?;
        Ok(Self {
            mode: found.mode() & 0o7777,
            owner: Some((found.uid(), found.gid())),
        })
    }

    /// Sets owner and mode of a file or directory.
    ///
    /// Changing the owning user needs root and, in a container, a mapping for the user id.
    /// Otherwise only the group is changed, if possible.
    pub fn give(self, file: &File) -> io::Result<()> {
        if let Some((user, group)) = self.owner {
            let user = Some(Uid::from_raw(user));
            let group = Some(Gid::from_raw(group));
            match fchown(file, user, group) {
                Err(Errno::PERM | Errno::INVAL) => {
                    let _kept = fchown(file, None, group);
                }
                given => given?,
            }
        }
        Ok(fchmod(file, Mode::from_raw_mode(self.mode))?)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::certs::scratch::Scratch;
    use crate::certs::{Key, KeyKind, generate_key};
    use std::os::unix::fs::PermissionsExt as _;

    const SHORT: Duration = Duration::from_millis(50);
    const LONG: Duration = Duration::from_secs(60);

    fn key() -> Key {
        generate_key(KeyKind::P256).unwrap()
    }

    fn has(dir: &Path, key: &Key) -> bool {
        let database = Database::open(dir, Access::Read).unwrap();
        database.has_private_key(key).unwrap()
    }

    #[test]
    fn second_lock_times_out() {
        let dir = Scratch::new();
        let held = LockedDir::lock(&dir, LONG).unwrap();
        let error = LockedDir::lock(&dir, SHORT).unwrap_err();
        assert_eq!(
            error,
            CertError::Busy {
                dir: dir.to_owned()
            }
        );
        drop(held);
        assert!(LockedDir::lock(&dir, LONG).is_ok());
    }

    #[test]
    fn lock_follows_replaced_directory() {
        let dir = Scratch::new();
        let inside = dir.join("nssdb");
        fs::create_dir(&inside).unwrap();
        let held = LockedDir::lock(&inside, LONG).unwrap();
        thread::scope(|scope| {
            // For a moment the directory does not exist, and locking it fails.
            let retry = || loop {
                if let Ok(locked) = LockedDir::lock(&inside, LONG) {
                    return locked;
                }
            };
            let second = scope.spawn(retry);
            fs::rename(&inside, dir.join("old")).unwrap();
            fs::create_dir(&inside).unwrap();
            drop(held);
            let second = second.join().unwrap();
            let held = second.handle.metadata().unwrap().ino();
            assert_eq!(held, fs::metadata(&inside).unwrap().ino());
        });
    }

    #[test]
    fn change_keeps_modes_and_cleans_up() {
        let Some(dir) = Scratch::with_database() else {
            return;
        };
        for (file, mode) in [("key4.db", 0o640), ("cert9.db", 0o664)] {
            fs::set_permissions(dir.join(file), fs::Permissions::from_mode(mode)).unwrap();
        }
        let key = key();
        let locked = LockedDir::lock(&dir, LONG).unwrap();
        locked.change(|database| database.import_key(&key)).unwrap();
        assert!(has(&dir, &key));
        let mode = |file| fs::metadata(dir.join(file)).unwrap().mode() & 0o7777;
        assert_eq!((mode("key4.db"), mode("cert9.db")), (0o640, 0o664));
        let mut names: Vec<_> = fs::read_dir(&*dir)
            .unwrap()
            .map(|entry| entry.unwrap().file_name().into_string().unwrap())
            .collect();
        names.sort();
        assert_eq!(names, ["cert9.db", "key4.db", "pkcs11.txt"]);
    }

    #[test]
    fn failed_change_keeps_database() {
        let Some(dir) = Scratch::with_database() else {
            return;
        };
        let key = key();
        let locked = LockedDir::lock(&dir, LONG).unwrap();
        let outcome = locked.change(|database| {
            database.import_key(&key)?;
            Err::<(), _>(CertError::Unsupported("this test"))
        });
        assert_eq!(outcome, Err(CertError::Unsupported("this test")));
        assert!(!has(&dir, &key));
    }

    #[test]
    fn concurrent_write_aborts_change() {
        let Some(dir) = Scratch::with_database() else {
            return;
        };
        let key = key();
        let locked = LockedDir::lock(&dir, LONG).unwrap();
        let outcome = locked.change(|_| {
            let theirs = fs::read(dir.join("key4.db")).unwrap();
            fs::remove_file(dir.join("key4.db")).unwrap();
            fs::write(dir.join("key4.db"), theirs).unwrap();
            Ok(())
        });
        assert_eq!(
            outcome,
            Err(CertError::ChangedMeanwhile {
                dir: dir.to_owned()
            })
        );
        assert!(!has(&dir, &key));
    }

    #[test]
    fn removes_files_of_killed_run() {
        let Some(dir) = Scratch::with_database() else {
            return;
        };
        let left = dir.join(Staging::NAME);
        fs::create_dir(&left).unwrap();
        fs::write(left.join("key4.db"), "half").unwrap();
        let key = key();
        let locked = LockedDir::lock(&dir, LONG).unwrap();
        locked.change(|database| database.import_key(&key)).unwrap();
        assert!(has(&dir, &key));
        assert!(!left.exists());
    }

    #[test]
    fn does_not_replace_symlinked_database() {
        let Some(dir) = Scratch::with_database() else {
            return;
        };
        fs::rename(dir.join("key4.db"), dir.join("elsewhere")).unwrap();
        std::os::unix::fs::symlink("elsewhere", dir.join("key4.db")).unwrap();
        let locked = LockedDir::lock(&dir, LONG).unwrap();
        let outcome = locked.change(|_| Ok(()));
        assert!(
            matches!(outcome, Err(CertError::File { .. })),
            "{outcome:?}"
        );
    }
}
