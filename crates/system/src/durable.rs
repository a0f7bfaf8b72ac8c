//! Changes of names in the file system that survive a power failure.
//!
//! To replace a file or directory, write the new one beside it, sync its content, and call
//! [`rename`].

use rustix::fs::{CWD, Mode, OFlags, RenameFlags, fsync, open, renameat_with};
use rustix::io::Errno;
use std::fs;
use std::io;
use std::path::Path;

/// Renames a file or directory, and writes both directories to the disk.
///
/// # Errors
///
/// If only the disk has failed, the new name exists all the same.
pub fn rename(from: &Path, to: &Path) -> io::Result<()> {
    fs::rename(from, to)?;
    sync_name(to)?;
    if from.parent() != to.parent() {
        sync_name(from)?;
    }
    Ok(())
}

/// Like [`rename`] within one directory, but fails if `to` exists.
pub fn rename_to_new(from: &Path, to: &Path) -> io::Result<()> {
    match renameat_with(CWD, from, CWD, to, RenameFlags::NOREPLACE) {
        Ok(()) => sync_name(to),
        // The file system has no such operation, or Linux is older than 3.15.
        Err(Errno::INVAL | Errno::NOSYS) if !to.exists() => rename(from, to),
        Err(error) => Err(error.into()),
    }
}

/// Exchanges two entries of one directory, atomically if the file system supports this. Otherwise
/// it needs the free name `spare`.
pub fn exchange(one: &Path, other: &Path, spare: &Path) -> io::Result<()> {
    if renameat_with(CWD, one, CWD, other, RenameFlags::EXCHANGE).is_ok() {
        return sync_name(other);
    }
    rename(other, spare)?;
    rename(one, other)?;
    rename(spare, one)
}

/// Writes to the disk that a name was created or deleted.
pub fn sync_name(path: &Path) -> io::Result<()> {
    // A bare name has no directory.
    let path = std::path::absolute(path)?;
    path.parent().map_or(Ok(()), sync_dir)
}

/// Writes the names in a directory to the disk.
pub fn sync_dir(dir: &Path) -> io::Result<()> {
    let flags = OFlags::RDONLY | OFlags::DIRECTORY | OFlags::CLOEXEC;
    match open(dir, flags, Mode::empty()).and_then(fsync) {
        // Some network file systems cannot sync a directory, and a user may only be allowed to
        // write to one.
        Ok(()) | Err(Errno::INVAL | Errno::ACCESS) => Ok(()),
        Err(error) => Err(error.into()),
    }
}
