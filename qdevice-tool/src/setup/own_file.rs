//! Replaces the corosync.conf of this node, and keeps a copy of the old file.

use jiff::{SignedDuration, Timestamp};
use qdevice_pki::certs::FileOwner;
use qdevice_system::corosync_conf::file::read;
use qdevice_system::durable;
use qdevice_system::stored_file::with_suffix;
use std::fs::{self, OpenOptions};
use std::io::{self, ErrorKind, Write as _};
use std::path::{Path, PathBuf};
use tempfile::TempPath;

/// Replaces a file, atomically if it is not a mount point, and keeps its owner and mode. Returns
/// the path of a copy of `old`.
///
/// Fails if another program has changed the file since `old` was read.
pub(super) fn replace(file: &Path, old: &[u8], new: &[u8]) -> io::Result<PathBuf> {
    // The file itself, not a link to it.
    let target = fs::canonicalize(file)?;
    let owner = FileOwner::of(&target).map_err(io::Error::other)?;
    let kept = write_copy(&target, owner, old)?;
    let written = write_new(&with_suffix(&kept, ".new"), owner, new)?;
    if read(&target)? != old {
        let changed = "another program has just changed it. Try again";
        return Err(io::Error::other(changed));
    }
    match durable::rename(&written, &target) {
        // The file itself is mounted, as in a container.
        Err(error) if error.kind() == ErrorKind::ResourceBusy => {
            if let Err(error) = overwrite(&target, new) {
                if overwrite(&target, old).is_err() {
                    kept.keep()?;
                }
                return Err(error);
            }
            durable::sync_name(&kept)?;
        }
        renamed => renamed?,
    }
    Ok(kept.keep()?)
}

/// Writes a copy of a file beside it, with the current time in its name. Returns the path of the
/// copy.
pub(super) fn keep_copy(file: &Path) -> io::Result<PathBuf> {
    let owner = FileOwner::of(file).map_err(io::Error::other)?;
    Ok(write_copy(file, owner, &read(file)?)?.keep()?)
}

/// Writes a file with the name of `file` and the current time.
fn write_copy(file: &Path, owner: FileOwner, bytes: &[u8]) -> io::Result<TempPath> {
    let mut time = Timestamp::now();
    loop {
        let path = with_suffix(file, &time.strftime(".%Y%m%d%H%M%S").to_string());
        match write_new(&path, owner, bytes) {
            Err(error) if error.kind() == ErrorKind::AlreadyExists => {
                time += SignedDuration::from_secs(1);
            }
            written => return written,
        }
    }
}

fn write_new(path: &Path, owner: FileOwner, bytes: &[u8]) -> io::Result<TempPath> {
    let mut file = tempfile::Builder::new()
        .prefix(path.file_name().unwrap_or_default())
        .rand_bytes(0)
        .tempfile_in(path.parent().unwrap_or(path))?;
    file.write_all(bytes)?;
    owner.give(file.as_file())?;
    file.as_file().sync_all()?;
    Ok(file.into_temp_path())
}

/// Overwrites a file that cannot be replaced.
fn overwrite(path: &Path, bytes: &[u8]) -> io::Result<()> {
    let mut file = OpenOptions::new().write(true).open(path)?;
    file.write_all(bytes)?;
    file.set_len(bytes.len() as u64)?;
    file.sync_all()
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::os::unix::fs::{MetadataExt as _, OpenOptionsExt as _, symlink};

    struct Dir(tempfile::TempDir);

    impl Dir {
        fn new() -> Self {
            Self(tempfile::tempdir().unwrap())
        }

        fn names(&self) -> Vec<String> {
            let found = fs::read_dir(self.0.path()).unwrap();
            let mut names: Vec<_> = found
                .map(|entry| entry.unwrap().file_name().into_string().unwrap())
                .collect();
            names.sort();
            names
        }
    }

    #[test]
    fn target_of_link_changes_and_keeps_its_mode() {
        let dir = Dir::new();
        let (target, link) = (
            dir.0.path().join("real.conf"),
            dir.0.path().join("corosync.conf"),
        );
        let mut file = OpenOptions::new()
            .write(true)
            .create_new(true)
            .mode(0o640)
            .open(&target)
            .unwrap();
        file.write_all(b"old").unwrap();
        symlink("real.conf", &link).unwrap();
        fs::write(
            dir.0.path().join("corosync.conf.new"),
            "of the administrator",
        )
        .unwrap();
        // Both in the same second.
        for (old, new) in [("old", "new"), ("new", "newer")] {
            let kept = replace(&link, old.as_bytes(), new.as_bytes()).unwrap();
            assert_eq!(fs::read_to_string(kept).unwrap(), old);
            assert_eq!(fs::read_to_string(&target).unwrap(), new);
        }
        assert!(fs::symlink_metadata(&link).unwrap().is_symlink());
        assert_eq!(fs::metadata(&target).unwrap().mode() & 0o777, 0o640);
        let names = dir.names();
        assert_eq!(names.len(), 5, "{names:?}");
        assert!(names.contains(&"corosync.conf.new".to_owned()), "{names:?}");
    }

    #[test]
    fn unfinished_change_leaves_nothing() {
        let dir = Dir::new();
        let file = dir.0.path().join("corosync.conf");
        fs::write(&file, "edited").unwrap();
        assert!(replace(&file, b"old", b"new").is_err());
        assert_eq!(dir.names(), ["corosync.conf"]);
        assert_eq!(fs::read_to_string(&file).unwrap(), "edited");
    }

    #[test]
    fn huge_file_is_refused() {
        let dir = Dir::new();
        let file = dir.0.path().join("corosync.conf");
        fs::File::create(&file).unwrap().set_len(1 << 40).unwrap();
        assert!(
            read(&file)
                .unwrap_err()
                .to_string()
                .contains("larger than 1 MiB")
        );
    }
}
