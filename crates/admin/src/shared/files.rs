use crate::shared::failure::Failure;
use qdevice_pki::certs::{CertError, FileOwner, LockedDir};
use rustix::fs::{Mode, OFlags};
use rustix::process::{getegid, geteuid, umask};
use std::fs::{self, File};
use std::io::{self, Read as _};
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::time::Duration;

/// Maximum time to wait while another run of our programs locks the database. Generating the
/// server's keys takes a few seconds.
const LOCK_TIMEOUT: Duration = Duration::from_secs(60);

/// Maximum size of a file that is read. Certificates, requests and bundles are much smaller.
pub(crate) const MAX_SIZE: u64 = 1024 * 1024;

/// Checks that the file of option `-c` exists.
pub(crate) fn must_exist(file: &Path) -> Result<(), Failure> {
    if file.exists() {
        Ok(())
    } else {
        let shown = file.display();
        Err(Failure::usage(format!(
            "Can't open certificate file {shown}"
        )))
    }
}

/// Opens a file or directory to change its owner. `kind` is `OFlags::DIRECTORY` if it must be a
/// directory.
///
/// Fails if the path is a link, because the user of the daemon could have created it.
pub(crate) fn open_unlinked(path: &Path, kind: OFlags) -> io::Result<File> {
    let flags = OFlags::RDONLY | OFlags::NOFOLLOW | OFlags::CLOEXEC | kind;
    Ok(File::from(rustix::fs::open(path, flags, Mode::empty())?))
}

/// Reads a file.
pub(crate) fn read(file: &Path) -> Result<Vec<u8>, CertError> {
    let failed = |error: io::Error| CertError::file(file, error);
    // Without a capacity, even a small certificate takes seven system calls.
    let mut bytes = Vec::with_capacity(4096);
    let opened = File::open(file).map_err(failed)?;
    opened
        .take(MAX_SIZE)
        .read_to_end(&mut bytes)
        .map_err(failed)?;
    Ok(bytes)
}

/// Returns the names in a directory, in the order of the file system.
pub(crate) fn names_in(dir: &Path) -> io::Result<Vec<String>> {
    fs::read_dir(dir)?
        .map(|entry| Ok(entry?.file_name().to_string_lossy().into_owned()))
        .collect()
}

/// Returns the path with a dot and a suffix after its name.
pub(crate) fn beside(path: &Path, suffix: &str) -> PathBuf {
    let mut name = path.file_name().unwrap_or_default().to_owned();
    name.push(format!(".{suffix}"));
    path.with_file_name(name)
}

/// Reads a file and parses its content. Errors name the file.
pub(crate) fn read_as<T>(
    file: &Path,
    parse: impl FnOnce(&[u8]) -> Result<T, CertError>,
) -> Result<T, CertError> {
    parse(&read(file)?).map_err(|error| error.in_file(file))
}

/// Locks the directory of the database. Other runs of our programs wait until it is unlocked.
pub(crate) fn lock(dir: &Path) -> Result<LockedDir, CertError> {
    LockedDir::lock(dir, LOCK_TIMEOUT)
}

/// Applies the umask to a mode.
pub(crate) fn apply_umask(wanted: u32) -> u32 {
    let mask = umask(Mode::empty());
    umask(mask);
    wanted & !mask.as_raw_mode()
}

/// Owner of new files. `None` means the calling user.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Owner(Option<(u32, u32)>);

impl Owner {
    /// Returns root, or the calling user if the process does not run as root.
    pub(crate) fn root() -> Self {
        Self(geteuid().is_root().then_some((0, 0)))
    }

    /// Returns the owner of a directory, or the calling user if the process does not run as root.
    pub(crate) fn of(dir: &Path) -> Self {
        match fs::metadata(dir) {
            Ok(found) if geteuid().is_root() => Self(Some((found.uid(), found.gid()))),
            Ok(_) | Err(_) => Self(None),
        }
    }

    /// Returns the calling user.
    pub(crate) const fn caller() -> Self {
        Self(None)
    }

    /// Returns the ids of the user and the group.
    pub(crate) fn ids(self) -> (u32, u32) {
        self.0.unwrap_or((geteuid().as_raw(), getegid().as_raw()))
    }

    pub(crate) const fn with_mode(self, mode: u32) -> FileOwner {
        FileOwner {
            mode,
            owner: self.0,
        }
    }
}
