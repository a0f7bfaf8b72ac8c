//! A JSON file for which no vote waits. Threads read and write it, so a full, read-only or stalled
//! disk only costs its contents.
//!
//! A daemon must wait for [`disk_work::finish`] before it stops voting.

use super::disk_work::{self, DiskWork};
use super::durable;
use super::log::tell;
use super::os_error::Numbered;
use super::stored_file::{self, PRIVATE};
use libqdevice::base::StoredFault;
use serde::Serialize;
use std::io::{self, Write as _};
use std::mem::replace;
use std::path::PathBuf;
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError, mpsc};
use std::thread;
use std::time::Duration;

/// Name of a file, and the consequences that its warnings state.
#[derive(Debug, Clone, Copy)]
pub struct Purpose {
    /// Extension that replaces that of the daemon's state file.
    pub extension: &'static str,
    /// Consequence if the file cannot be read.
    pub if_unread: &'static str,
    /// Consequence if the file cannot be written.
    pub if_unwritten: &'static str,
}

/// The file with the open problems of a daemon.
pub const HEALTH: Purpose = Purpose {
    extension: "health",
    if_unread: "No all-clear will be sent for alarms raised before the restart, but votes are not affected",
    if_unwritten: "Open alarms will be lost on restart, but votes are not affected",
};

/// An open file. Dropping it waits briefly for the last write.
#[derive(Debug)]
pub struct BackgroundFile<T>(Option<Arc<Shared<T>>>);

#[derive(Debug)]
struct Shared<T> {
    path: PathBuf,
    purpose: Purpose,
    state: Mutex<State<T>>,
    idle: Condvar,
}

#[derive(Debug)]
struct State<T> {
    /// Newest contents that no write has begun with.
    unwritten: Option<T>,
    is_writing: bool,
    has_failed: bool,
}

impl<T: Serialize + Send + 'static> BackgroundFile<T> {
    /// Reads the file whose name is that of `state_file` with the extension of `purpose`. An
    /// empty name disables it.
    pub fn open(
        state_file: &str,
        purpose: Purpose,
        parse: fn(&[u8]) -> Result<T, StoredFault>,
    ) -> (Self, Option<T>) {
        let Some(path) = stored_file::beside(state_file, purpose.extension) else {
            return (Self(None), None);
        };
        let (sender, result) = mpsc::channel();
        let own = path.clone();
        // A thread that cannot start closes the channel.
        let _ = in_thread(move || drop(sender.send(stored_file::read(&own, parse))));
        let contents = result
            .recv_timeout(DISK_TIMEOUT)
            .unwrap_or_else(|_| Err(format!("Can't read {} in time", path.display())))
            .unwrap_or_else(|reason| {
                tell!(Warning, "{reason}. {}", purpose.if_unread);
                None
            });
        let state = Mutex::new(State {
            unwritten: None,
            is_writing: false,
            has_failed: false,
        });
        let idle = Condvar::new();
        (
            Self(Some(Arc::new(Shared {
                path,
                purpose,
                state,
                idle,
            }))),
            contents,
        )
    }

    /// Replaces the contents, without waiting for the disk.
    pub fn save(&self, contents: T) {
        let Some(shared) = &self.0 else {
            return;
        };
        let mut state = shared.lock();
        state.unwritten = Some(contents);
        if !state.is_writing {
            let shared = Arc::clone(shared);
            state.is_writing = in_thread(move || shared.write_all()).is_ok();
        }
    }
}

impl<T> Drop for BackgroundFile<T> {
    fn drop(&mut self) {
        if let Some(shared) = &self.0 {
            let is_busy = |state: &mut State<T>| state.is_writing;
            drop(
                shared
                    .idle
                    .wait_timeout_while(shared.lock(), DISK_TIMEOUT, is_busy),
            );
        }
    }
}

impl<T> Shared<T> {
    fn lock(&self) -> MutexGuard<'_, State<T>> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn next_contents(&self) -> Option<T> {
        let mut state = self.lock();
        state.is_writing = state.unwritten.is_some();
        self.idle.notify_all();
        state.unwritten.take()
    }
}

impl<T: Serialize> Shared<T> {
    fn write_all(&self) {
        while let Some(contents) = self.next_contents() {
            let result = self.write(&contents);
            let had_failed = replace(&mut self.lock().has_failed, result.is_err());
            if let (Err(error), false) = (result, had_failed) {
                tell!(
                    Warning,
                    "Can't write {}: {}. {}. Fix: make the directory writable, or free up disk space",
                    self.path.display(),
                    Numbered(&error),
                    self.purpose.if_unwritten
                );
            }
        }
    }

    /// Syncs the file, because a node that has lost its quorum is about to be fenced. A stopping
    /// daemon skips that, so that it waits for at most one slow sync.
    fn write(&self, contents: &T) -> io::Result<()> {
        stored_file::replace(&self.path, PRIVATE, |file| {
            serde_json::to_writer(&mut *file, contents)?;
            file.flush()?;
            if disk_work::is_stopping() {
                return Ok(());
            }
            file.get_ref().sync_all()
        })?;
        if disk_work::is_stopping() {
            return Ok(());
        }
        durable::sync_name(&self.path)
    }
}

fn in_thread(work: impl FnOnce() + Send + 'static) -> io::Result<()> {
    let builder = thread::Builder::new().name("file".to_owned());
    let guard = DiskWork::begin();
    let guarded = move || {
        work();
        drop(guard);
    };
    builder.spawn(guarded).map(drop)
}

/// Longest delay of a start, or of an exit after an error. A restart within 5 s costs no vote.
const DISK_TIMEOUT: Duration = Duration::from_secs(1);
