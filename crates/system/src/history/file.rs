//! Appends to the history file, and keeps it within its limit.

use super::line::{self, HEADER};
use super::stamp::Stamp;
use super::trim;
use crate::{disk_work, durable, stored_file};
use qdevice_health::events::{Event, Source};
use rustix::fs::{FlockOperation, Mode, OFlags, flock, open, statvfs};
use rustix::process::geteuid;
use serde::{Deserialize, Serialize};
use std::fs::{self, File};
use std::io::{self, BufWriter, Write as _};
use std::os::unix::fs::{FileExt as _, MetadataExt as _, fchown};
use std::path::{Path, PathBuf};

/// The history file of a daemon. It need not exist.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct HistoryFile {
    pub(super) path: PathBuf,
    pub(super) source: Source,
    /// Size in bytes at which the daemon reduces the file by half.
    pub(super) limit: u64,
}

impl HistoryFile {
    /// Returns the file that belongs to a daemon's state file. `None` if that name is empty, which
    /// disables both.
    pub fn beside(state_file: &str, source: Source) -> Option<Self> {
        let limit = match source {
            Source::Qnetd => 64 << 20,
            Source::Qdevice => 4 << 20,
        };
        let path = stored_file::beside(state_file, "history")?;
        Some(Self {
            path,
            source,
            limit,
        })
    }

    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Adds an event on behalf of the daemon, whether or not it runs.
    pub fn add(&self, event: &Event) -> io::Result<()> {
        let mut line = Vec::new();
        line::write_event(&mut line, Stamp::now(), event)?;
        self.ensure_free(0)?;
        self.append(&line)
    }

    /// Appends whole lines. It syncs them, because a node that has lost its quorum is about to be
    /// fenced. A stopping daemon skips that, so that it waits for at most one slow sync.
    pub(super) fn append(&self, lines: &[u8]) -> io::Result<()> {
        let mut file = self.lock()?;
        let size = file.metadata()?.len();
        let mut last = [b'\n'];
        match size.checked_sub(1) {
            Some(end) => file.read_exact_at(&mut last, end)?,
            None => file.write_all(HEADER)?,
        }
        if last != [b'\n'] {
            // A power failure or a full disk has cut the last line short.
            file.write_all(b"\n")?;
        }
        if let Err(error) = file.write_all(lines) {
            // The caller reports all of these lines as lost.
            let _ = file.set_len(size);
            return Err(error);
        }
        flock(&file, FlockOperation::Unlock)?;
        if disk_work::is_stopping() {
            return Ok(());
        }
        file.sync_data()?;
        if size == 0 {
            durable::sync_name(&self.path)?;
        }
        Ok(())
    }

    /// Fails with [`StorageFull`](io::ErrorKind::StorageFull) if the daemon has too little space to
    /// add an event. A file at its limit needs space for a copy of its newer half.
    pub fn check_space(&self) -> io::Result<()> {
        self.ensure_free(if self.is_full() { self.limit / 2 } else { 0 })
    }

    /// Fails unless `bytes` can be written without taking the space that the daemon's other files
    /// need, on which votes depend.
    pub(super) fn ensure_free(&self, bytes: u64) -> io::Result<()> {
        let space = statvfs(self.directory()?)?;
        let size = space.f_blocks.saturating_mul(space.f_frsize);
        let free = space.f_bavail.saturating_mul(space.f_frsize);
        let needed = bytes.saturating_add(RESERVE.min(size / 4));
        // Some file systems report no sizes.
        if size == 0 || free >= needed {
            return Ok(());
        }
        let (free, needed) = (free >> 10, needed >> 10);
        let text = format!("the disk has only {free} KiB free, and the history needs {needed} KiB");
        Err(io::Error::new(io::ErrorKind::StorageFull, text))
    }

    fn directory(&self) -> io::Result<PathBuf> {
        Ok(std::path::absolute(&self.path)?.with_file_name("."))
    }

    pub(super) fn is_full(&self) -> bool {
        fs::metadata(&self.path).is_ok_and(|found| found.len() >= self.limit)
    }

    /// Deletes old events until the file has half the size of its limit.
    pub(super) fn trim(&self) -> io::Result<()> {
        let file = self.lock()?;
        let size = usize::try_from(self.limit / 2).map_err(io::Error::other)?;
        self.replace(|out| trim::copy_newest(&file, out, size))
    }

    /// Replaces the file, which the caller must have locked.
    pub(super) fn replace(
        &self,
        write: impl FnOnce(&mut BufWriter<File>) -> io::Result<()>,
    ) -> io::Result<()> {
        stored_file::replace(&self.path, MODE, |out| {
            self.give_to_daemon(out.get_ref())?;
            write(out)?;
            out.flush()?;
            out.get_ref().sync_all()
        })?;
        durable::sync_name(&self.path)
    }

    /// Deletes the copy that a process has left if it was killed during a trim. It would take the
    /// space that the next trim needs.
    pub(super) fn remove_unfinished_copy(&self) {
        let _ = fs::remove_file(stored_file::with_suffix(&self.path, ".new"));
    }

    /// Opens the file, and locks it against other writers. Renames a file of a later release.
    pub(super) fn lock(&self) -> io::Result<File> {
        loop {
            let file = self.open(OFlags::RDWR | OFlags::APPEND | OFlags::CREATE)?;
            if file.metadata()?.len() == 0 {
                self.give_to_daemon(&file)?;
            }
            flock(&file, FlockOperation::LockExclusive)?;
            if file.metadata()?.nlink() == 0 {
                // The daemon has trimmed the file in the meantime.
                continue;
            }
            match line::check_file(&file) {
                Err(error) if error.kind() == io::ErrorKind::Unsupported => {
                    stored_file::set_aside(&self.path)?;
                }
                result => return result.map(|()| file),
            }
        }
    }

    pub(super) fn open_to_read(&self) -> io::Result<File> {
        self.open(OFlags::RDONLY)
    }

    /// Opens the file. The daemon's user owns the directory, and must not be able to make root use
    /// another file.
    fn open(&self, access: OFlags) -> io::Result<File> {
        let flags = access | OFlags::NOFOLLOW | OFlags::NONBLOCK | OFlags::CLOEXEC;
        let file = File::from(open(&self.path, flags, Mode::from_raw_mode(MODE))?);
        let found = file.metadata()?;
        if !found.is_file() || found.nlink() > 1 {
            return Err(io::Error::other("it is not a regular file with one name"));
        }
        Ok(file)
    }

    fn give_to_daemon(&self, file: &File) -> io::Result<()> {
        if geteuid().is_root() {
            let dir = fs::metadata(self.directory()?)?;
            fchown(file, Some(dir.uid()), Some(dir.gid()))?;
        }
        Ok(())
    }
}

const MODE: u32 = 0o640;

/// Free space in bytes that the history leaves on its disk, or a quarter of a smaller disk.
const RESERVE: u64 = 16 << 20;
