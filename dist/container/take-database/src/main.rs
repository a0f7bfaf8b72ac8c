//! Makes the user of the image the owner of a certificate database that another image has left in a
//! volume.
//!
//! This program is setuid root, so its caller can choose nothing: the paths and the user are fixed,
//! and it follows no links.

use std::fs::{self, File};
use std::io::{self, ErrorKind};
use std::os::fd::AsRawFd as _;
use std::os::unix::fs::{MetadataExt as _, fchown};
use std::path::{Path, PathBuf};
use std::process::ExitCode;

const USER: u32 = 5403;

/// The directories that can contain `nssdb`. The first is a link to the second, unless a volume is
/// mounted on `/etc/corosync`.
const HOMES: [&str; 2] = ["etc/corosync/qnetd", "data/qnetd"];

fn main() -> ExitCode {
    if std::env::args_os().len() > 1 {
        eprintln!("take-database takes no arguments");
        return ExitCode::from(2);
    }
    match take_database() {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("Cannot give the certificates to user {USER}: {error}");
            ExitCode::FAILURE
        }
    }
}

fn take_database() -> io::Result<()> {
    for path in HOMES {
        if let Some(home) = open_from_root(path)? {
            take(&home)?;
            return take_tree(&path_of(&home).join("nssdb"));
        }
    }
    Err(ErrorKind::NotFound.into())
}

/// Keeps the group, so that the other image can still read the file.
fn take(file: &File) -> io::Result<()> {
    fchown(file, Some(USER), None)
}

fn take_tree(path: &Path) -> io::Result<()> {
    let Some(file) = open(path)? else {
        return Ok(());
    };
    if file.metadata()?.is_dir() {
        for entry in fs::read_dir(path_of(&file))? {
            take_tree(&entry?.path())?;
        }
    }
    take(&file)
}

/// Like [`open`], but checks every part of the path.
fn open_from_root(path: &str) -> io::Result<Option<File>> {
    let mut dir = File::open("/")?;
    for name in path.split('/') {
        match open(&path_of(&dir).join(name))? {
            Some(next) => dir = next,
            None => return Ok(None),
        }
    }
    Ok(Some(dir))
}

/// Opens a directory or a regular file. Returns `None` for anything else, and for a file with a
/// second hard link.
fn open(path: &Path) -> io::Result<Option<File>> {
    let named = match path.symlink_metadata() {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(None),
        result => result?,
    };
    let is_plain = named.is_dir() || named.is_file() && named.nlink() == 1;
    if !is_plain {
        return Ok(None);
    }
    let file = File::open(path)?;
    // The caller may have replaced the entry with a link in the meantime.
    let opened = file.metadata()?;
    let is_same = (opened.dev(), opened.ino()) == (named.dev(), named.ino());
    Ok(is_same.then_some(file))
}

/// Returns a path that leads to an open directory, even if somebody renames it.
fn path_of(dir: &File) -> PathBuf {
    format!("/proc/self/fd/{}", dir.as_raw_fd()).into()
}
