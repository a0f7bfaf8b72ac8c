use crate::certs::DenyList;
use std::fs::{self, Metadata};
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::time::Duration;

/// Detects changes of a database's files.
///
/// Checks them once a second, because programs may replace the files or the whole directory.
#[derive(Debug)]
pub(super) struct Watch {
    files: Vec<PathBuf>,
    /// State of the files when a change was last reported.
    reported: Vec<Option<Stamp>>,
}

/// Inode, size and times of a file. They change if the file is written, replaced or given to
/// another owner.
type Stamp = ([u64; 2], [i64; 4]);

impl Watch {
    /// Watches the database in `dir` from now on.
    pub(super) fn new(dir: &Path) -> Self {
        let files: Vec<PathBuf> = FILES.iter().map(|file| dir.join(file)).collect();
        let reported = stamps(&files);
        Self { files, reported }
    }

    /// Waits until the files have changed, and then for a second without further changes. Cancel
    /// safe.
    pub(super) async fn changed(&mut self) {
        let mut last = self.reported.clone();
        loop {
            tokio::time::sleep(INTERVAL).await;
            let now = self.look().await;
            let is_settled = now == last;
            if is_settled && now != self.reported {
                self.reported = now;
                return;
            }
            last = now;
        }
    }

    /// Returns the state of the files. Runs on a blocking thread, because a file system may be
    /// slow.
    async fn look(&self) -> Vec<Option<Stamp>> {
        let files = self.files.clone();
        tokio::task::spawn_blocking(move || stamps(&files))
            .await
            .unwrap_or_else(|_| self.reported.clone())
    }
}

fn stamps(files: &[PathBuf]) -> Vec<Option<Stamp>> {
    let stamp = |file: &PathBuf| fs::metadata(file).ok().map(|found| stamp(&found));
    files.iter().map(stamp).collect()
}

fn stamp(found: &Metadata) -> Stamp {
    let times = [
        found.mtime(),
        found.mtime_nsec(),
        found.ctime(),
        found.ctime_nsec(),
    ];
    ([found.ino(), found.size()], times)
}

const INTERVAL: Duration = Duration::from_secs(1);

/// Files that a daemon reads from the database directory, for both NSS database formats.
const FILES: [&str; 6] = [
    "cert9.db",
    "key4.db",
    "cert8.db",
    "key3.db",
    "pwdfile.txt",
    DenyList::FILE,
];
