//! Writes a file that has no name until it is complete, so that a killed program leaves nothing.

use crate::shared::failure::Failure;
use crate::shared::files::{beside, names_in};
use qdevice_pki::certs::{CertError, random};
use qdevice_system::problem::Problem;
use qdevice_system::{durable, secret_output};
use rustix::fs::{Advice, AtFlags, CWD, Mode, OFlags, fadvise, linkat};
use std::fs::{self, File, OpenOptions};
use std::io::{self, Seek as _, Write as _};
use std::os::fd::{AsFd as _, AsRawFd as _};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::{Path, PathBuf};

/// A file that only its owner can read. It is on the disk, but not at its path yet. Dropping it
/// removes it.
pub(super) struct NewFile<'a> {
    path: &'a Path,
    file: File,
    /// Temporary name, for file systems such as NFS that have no files without a name.
    temporary: Option<PathBuf>,
}

impl<'a> NewFile<'a> {
    /// Writes the file, unless other users could read it.
    pub(super) fn write(path: &'a Path, bytes: &[u8]) -> Result<Self, Failure> {
        let failed = |error| CertError::file(path, error);
        let mut new = Self::create(path).map_err(failed)?;
        secret_output::restrict(new.file.as_fd()).map_err(|error| {
            let reason = format!(
                "Cannot make {} private: {error}. No key was written, because other users could \
                 read it",
                path.display()
            );
            let fix = "choose another file system, or mount this one with the option umask=077 \
                       (FAT, exFAT, NTFS) or file_mode=0600 (SMB)";
            Problem::by_hand(reason, fix)
        })?;
        let written = new.file.write_all(bytes).and_then(|()| new.file.sync_all());
        written.map_err(failed)?;
        Ok(new)
    }

    fn create(path: &'a Path) -> io::Result<Self> {
        remove_leftovers(path);
        let (file, temporary) = if let Some(file) = unnamed_beside(path) {
            (file, None)
        } else {
            let temporary = temporary_name(path)?;
            (create(&temporary, b"")?, Some(temporary))
        };
        Ok(Self {
            path,
            file,
            temporary,
        })
    }

    /// Returns a reader that gets the contents from the disk, and not from the kernel's cache.
    pub(super) fn read_back(&mut self) -> io::Result<&File> {
        fadvise(&self.file, 0, None, Advice::DontNeed)?;
        self.file.rewind()?;
        Ok(&self.file)
    }

    /// Gives the file its name, which must be free. After a failure, the file does not exist.
    pub(super) fn publish(self) -> io::Result<()> {
        let result = if let Some(temporary) = &self.temporary {
            match durable::rename_to_new(temporary, self.path) {
                Err(error) if temporary.exists() => return Err(error),
                renamed => renamed,
            }
        } else {
            self.link(self.path)?;
            durable::sync_name(self.path)
        };
        if result.is_err() {
            // Only the sync has failed. A move must not leave its backup beside a server that can
            // start.
            let _ = fs::remove_file(self.path);
        }
        result
    }

    /// Replaces the file at the path atomically.
    pub(super) fn replace(mut self) -> io::Result<()> {
        if let Some(temporary) = &self.temporary {
            return durable::rename(temporary, self.path);
        }
        // A link cannot replace a file.
        let temporary = temporary_name(self.path)?;
        self.link(&temporary)?;
        durable::rename(self.temporary.insert(temporary), self.path)
    }

    fn link(&self, to: &Path) -> io::Result<()> {
        let from = path_in_proc(&self.file);
        linkat(CWD, from, CWD, to, AtFlags::SYMLINK_FOLLOW)?;
        self.file.sync_all()
    }
}

impl Drop for NewFile<'_> {
    fn drop(&mut self) {
        if let Some(temporary) = &self.temporary {
            // It no longer exists if it was renamed.
            let _ = fs::remove_file(temporary);
        }
    }
}

/// Writes a new file. Fails if the path exists, because the user of the daemon could have created a
/// link there.
pub(super) fn create(path: &Path, bytes: &[u8]) -> io::Result<File> {
    let mut options = OpenOptions::new();
    let mut file = options
        .read(true)
        .write(true)
        .create_new(true)
        .mode(0o600)
        .open(path)?;
    file.write_all(bytes)?;
    Ok(file)
}

/// Creates a file without a name. `None` if that fails, or if it could not get a name later.
fn unnamed_beside(path: &Path) -> Option<File> {
    let flags = OFlags::TMPFILE | OFlags::RDWR | OFlags::CLOEXEC;
    let path = std::path::absolute(path).ok()?;
    let file = File::from(rustix::fs::open(path.parent()?, flags, Mode::RUSR | Mode::WUSR).ok()?);
    path_in_proc(&file).exists().then_some(file)
}

pub(super) fn path_in_proc(file: &File) -> PathBuf {
    format!("/proc/self/fd/{}", file.as_raw_fd()).into()
}

fn temporary_name(path: &Path) -> io::Result<PathBuf> {
    let number = random::<4>().map_err(io::Error::other)?;
    Ok(beside(
        path,
        &format!("{UNFINISHED}{}", hex::encode(number)),
    ))
}

/// Removes the temporary files of killed programs that were writing to `path`.
fn remove_leftovers(path: &Path) {
    let start = beside(path, UNFINISHED);
    let start = start.file_name().unwrap_or_default().to_string_lossy();
    // The user may only be allowed to write to the directory.
    for name in names_in(&path.with_file_name(".")).into_iter().flatten() {
        let number = name.strip_prefix(&*start);
        if number.is_some_and(|it| it.len() == 8 && u32::from_str_radix(it, 16).is_ok()) {
            let _ = fs::remove_file(path.with_file_name(name));
        }
    }
}

/// Part of a temporary name between the final name and a random number.
const UNFINISHED: &str = "unfinished-";

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn removes_only_its_own_leftovers() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("a.tar");
        let kept = ["a.tar", "a.tar.20261222", "b.tar.unfinished-0123abcd"];
        for name in kept {
            fs::write(dir.path().join(name), "old").unwrap();
        }
        fs::write(temporary_name(&path).unwrap(), "").unwrap();
        assert!(NewFile::write(&path, b"new").unwrap().publish().is_err());
        assert_eq!(fs::read(&path).unwrap(), b"old");
        NewFile::write(&path, b"new").unwrap().replace().unwrap();
        assert_eq!(fs::read(&path).unwrap(), b"new");
        let mut names = names_in(dir.path()).unwrap();
        names.sort();
        assert_eq!(names, kept);
    }
}
