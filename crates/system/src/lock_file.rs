//! Lock file that prevents a second instance of a daemon.

use super::os_error::Numbered;
use rustix::fs::{FlockOperation, fcntl_lock, flock};
use rustix::io::Errno;
use std::fs::{DirBuilder, File, OpenOptions};
use std::io::{self, Write};
use std::os::unix::fs::{DirBuilderExt, OpenOptionsExt};
use std::path::{Path, PathBuf};

/// Locked file that contains the process id. [C: utils.c, `utils_flock`]
///
/// Dropping it or ending the process releases the lock. The file stays.
#[derive(Debug)]
pub struct LockFile(#[expect(dead_code, reason = "kept open because the lock ends with it")] File);

/// Why the lock file could not be locked. The text begins like the log line of the C programs.
#[derive(Debug, thiserror::Error)]
pub enum LockError {
    #[error("Another instance is running: it holds {}", .0.display())]
    AnotherInstance(PathBuf),
    #[error("Can't acquire lock {}: {}", Numbered(.1), .0.display())]
    Failed(PathBuf, #[source] io::Error),
}

impl LockFile {
    /// Takes the lock without waiting and writes the process id.
    ///
    /// Creates the directory if it is missing. Normally the service manager creates it.
    pub fn acquire(path: &Path) -> Result<Self, LockError> {
        if let Some(dir) = path.parent() {
            // If this fails, opening the file reports why.
            let _ = DirBuilder::new().mode(0o770).create(dir);
        }
        match locked(path) {
            Ok(Some(file)) => Ok(Self(file)),
            Ok(None) => Err(LockError::AnotherInstance(path.to_owned())),
            Err(error) => Err(LockError::Failed(path.to_owned(), error)),
        }
    }
}

/// Returns the locked file with our process id. `None` if another process holds the lock.
fn locked(path: &Path) -> io::Result<Option<File>> {
    let mut file = OpenOptions::new()
        .write(true)
        .create(true)
        .truncate(false)
        .mode(0o640)
        // The user of the daemon owns the directory, but root opens the file too.
        .custom_flags(NOFOLLOW)
        .open(path)?;
    loop {
        match fcntl_lock(&file, FlockOperation::NonBlockingLockExclusive) {
            Ok(()) => break,
            Err(Errno::INTR) => {}
            Err(Errno::AGAIN | Errno::ACCESS) => return Ok(None),
            Err(error) => return Err(error.into()),
        }
    }
    file.set_len(0)?;
    file.write_all(format!("{}\n", std::process::id()).as_bytes())?;
    Ok(Some(file))
}

/// Locks the directory that contains the certificate database of a server. Returns the lock.
///
/// A running server holds a shared lock. Moving or restoring a server needs an exclusive lock.
///
/// `None` if the directory cannot be opened, or its file system has no locks.
///
/// # Errors
///
/// Another process holds a conflicting lock.
pub fn lock_directory(dir: &Path, operation: FlockOperation) -> io::Result<Option<File>> {
    let Ok(file) = File::open(dir) else {
        return Ok(None);
    };
    match flock(&file, operation) {
        Err(Errno::WOULDBLOCK) => Err(Errno::WOULDBLOCK.into()),
        Err(_) => Ok(None),
        Ok(()) => Ok(Some(file)),
    }
}

/// `O_NOFOLLOW`, as [`OpenOptionsExt::custom_flags`] expects it.
const NOFOLLOW: i32 = i32::from_ne_bytes(rustix::fs::OFlags::NOFOLLOW.bits().to_ne_bytes());

#[cfg(test)]
mod tests {
    use super::*;
    use std::fs;
    use std::os::unix::fs::PermissionsExt;
    use tempfile::TempDir;

    // Locks do not conflict within a process, so the tests of the daemons cover a second instance.

    #[test]
    fn lock_file_contains_only_process_id() {
        let dir = TempDir::new().unwrap();
        let path = dir.path().join("made").join("lock");
        drop(LockFile::acquire(&path).unwrap());
        fs::write(&path, "1234567890 and more\n").unwrap();
        drop(LockFile::acquire(&path).unwrap());
        assert_eq!(
            fs::read_to_string(&path).unwrap(),
            format!("{}\n", std::process::id())
        );
        assert_eq!(fs::metadata(&path).unwrap().permissions().mode() & 0o027, 0);
    }

    #[test]
    fn lock_file_is_no_link() {
        let dir = TempDir::new().unwrap();
        let (file, link) = (dir.path().join("file"), dir.path().join("lock"));
        fs::write(&file, "important").unwrap();
        std::os::unix::fs::symlink(&file, &link).unwrap();
        assert!(LockFile::acquire(&link).is_err());
        assert_eq!(fs::read_to_string(&file).unwrap(), "important");
    }

    #[test]
    fn running_server_excludes_move() {
        let dir = TempDir::new().unwrap();
        let lock = |operation| lock_directory(dir.path(), operation);
        let server = lock(FlockOperation::NonBlockingLockShared).unwrap();
        assert!(lock(FlockOperation::NonBlockingLockExclusive).is_err());
        drop(server);
        let moving = lock(FlockOperation::NonBlockingLockExclusive).unwrap();
        assert!(moving.is_some());
        assert!(lock(FlockOperation::NonBlockingLockShared).is_err());
    }

    #[test]
    fn lock_error_names_path_and_reason() {
        let dir = TempDir::new().unwrap();
        let path = dir.path().join("a/b/lock");
        let error = LockFile::acquire(&path).unwrap_err();
        let text = "Can't acquire lock (2): No such file or directory";
        assert_eq!(error.to_string(), format!("{text}: {}", path.display()));
    }
}
