//! Files in which a daemon keeps what its next start needs.

use super::durable;
use super::os_error::Numbered;
use std::ffi::OsString;
use std::fmt::Display;
use std::fs::{self, File, OpenOptions};
use std::io::{self, BufWriter, Read, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};

/// Reads a file and parses it. Returns `None` if it is missing or empty.
///
/// A file that this program cannot use gets another name: another version may need it, and the next
/// [`replace`] must not overwrite it.
///
/// # Errors
///
/// The file cannot be used. The text says why and names the file.
pub fn read<T, E: Display>(
    path: &Path,
    parse: impl FnOnce(&[u8]) -> Result<T, E>,
) -> Result<Option<T>, String> {
    let reason = match read_text(path) {
        Ok(text) if text.is_empty() => return Ok(None),
        Ok(text) => match parse(&text) {
            Ok(content) => return Ok(Some(content)),
            Err(fault) => fault.to_string(),
        },
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        Err(error) => Numbered(&error).to_string(),
    };
    let kept = match set_aside(path) {
        Ok(name) => format!("The file has been renamed to {}", name.display()),
        Err(error) => format!("Can't rename the file: {}", Numbered(&error)),
    };
    Err(format!("Can't use {}: {reason}. {kept}", path.display()))
}

fn read_text(path: &Path) -> io::Result<Vec<u8>> {
    let mut text = Vec::new();
    File::open(path)?.take(MAX_SIZE).read_to_end(&mut text)?;
    Ok(text)
}

/// Renames a file to the first free name of `PATH.unused-1`, `PATH.unused-2` and so on.
pub(crate) fn set_aside(path: &Path) -> io::Result<PathBuf> {
    let mut number = 1;
    loop {
        let name = with_suffix(path, &format!(".unused-{number}"));
        match fs::symlink_metadata(&name) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => {
                fs::rename(path, &name)?;
                return Ok(name);
            }
            result => result?,
        };
        number += 1;
    }
}

/// Permissions of a file that only its owner can read.
pub const PRIVATE: u32 = 0o600;

/// Permissions of a file that all users can read, unless the umask forbids it.
pub const READABLE: u32 = 0o666;

/// Replaces a file atomically.
///
/// # Errors
///
/// The file cannot be written, for example because the disk is full. It is unchanged then.
pub fn replace(
    path: &Path,
    mode: u32,
    write: impl FnOnce(&mut BufWriter<File>) -> io::Result<()>,
) -> io::Result<()> {
    let temporary = with_suffix(path, ".new");
    // A killed process may have left one, possibly of another user.
    let _ = fs::remove_file(&temporary);
    let mut options = OpenOptions::new();
    options.write(true).create_new(true).mode(mode);
    let mut file = BufWriter::new(options.open(&temporary)?);
    let written = write(&mut file)
        .and_then(|()| file.flush())
        .and_then(|()| fs::rename(&temporary, path));
    if written.is_err() {
        let _ = fs::remove_file(&temporary);
    }
    written
}

/// Deletes a file, unless it is missing. No power failure brings it back.
pub fn remove(path: &Path) -> io::Result<()> {
    match fs::remove_file(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
        other => other?,
    }
    durable::sync_name(path)
}

/// Returns the file with this extension that belongs to a daemon's state file. `None` if the name
/// of the state file is empty, which disables all of them.
pub fn beside(state_file: &str, extension: &str) -> Option<PathBuf> {
    (!state_file.is_empty()).then(|| Path::new(state_file).with_extension(extension))
}

/// Returns the path with this text appended to it.
pub fn with_suffix(path: &Path, suffix: &str) -> PathBuf {
    let mut name = OsString::from(path);
    name.push(suffix);
    name.into()
}

/// Maximum size in bytes. The votes of 10,000 clusters of 32 nodes need less.
const MAX_SIZE: u64 = 256 << 20;

#[cfg(test)]
mod tests {
    use super::*;
    use tempfile::TempDir;

    fn parse(text: &[u8]) -> Result<Vec<u8>, &'static str> {
        if text == b"good" {
            Ok(text.to_owned())
        } else {
            Err("it is bad")
        }
    }

    #[test]
    fn keeps_every_unusable_file() {
        let dir = TempDir::new().unwrap();
        let path = dir.path().join("state");
        assert_eq!(read(&path, parse), Ok(None));
        for number in [1, 2] {
            fs::write(&path, format!("bad {number}")).unwrap();
            let (path, kept) = (
                path.display(),
                format!("{}.unused-{number}", path.display()),
            );
            let fault = format!("Can't use {path}: it is bad. The file has been renamed to {kept}");
            assert_eq!(read(&dir.path().join("state"), parse), Err(fault));
            assert_eq!(fs::read(kept).unwrap(), format!("bad {number}").as_bytes());
        }
        fs::create_dir(&path).unwrap();
        assert!(read(&path, parse).is_err());
        replace(&path, PRIVATE, |file| file.write_all(b"good")).unwrap();
        assert_eq!(read(&path, parse), Ok(Some(b"good".to_vec())));
        assert_eq!(fs::read_dir(dir.path()).unwrap().count(), 4);
    }

    #[test]
    fn failed_write_changes_nothing() {
        use std::os::unix::fs::PermissionsExt;
        let dir = TempDir::new().unwrap();
        let path = dir.path().join("state");
        replace(&path, PRIVATE, |file| file.write_all(b"good")).unwrap();
        let mode = fs::metadata(&path).unwrap().permissions().mode();
        assert_eq!(mode & 0o777, 0o600);
        let full = |file: &mut BufWriter<File>| {
            file.write_all(b"ba")?;
            Err(io::ErrorKind::StorageFull.into())
        };
        assert!(replace(&path, PRIVATE, full).is_err());
        assert_eq!(read(&path, parse), Ok(Some(b"good".to_vec())));
        assert_eq!(fs::read_dir(dir.path()).unwrap().count(), 1);
    }
}
