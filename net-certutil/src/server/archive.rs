//! Format of a backup: a tar archive whose first file has the checksums of the others.
//!
//! Backups of 4.0.0-rc.1 have no checksums.

use crate::shared::failure::Failure;
use chrono::Utc;
use libqdevice::base::{Fingerprint, check_version, text_version};
use libqdevice::certs::{CertError, shell_word};
use openssl::sha::sha256;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::fs::File;
use std::io::{self, Read, Write as _};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::thread;
use tool_common::problem::Problem;

/// Contents of files by their path in the archive.
pub(crate) type Files = BTreeMap<PathBuf, Vec<u8>>;

/// The files of a complete backup.
pub struct Backup(Files);

/// Does not show the files, because they contain keys.
impl fmt::Debug for Backup {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Backup")
    }
}

impl Backup {
    /// Reads a backup, which may be compressed. `-` stands for the standard input.
    pub(super) fn read(file: &Path) -> Result<Self, Failure> {
        let bytes = if file == Path::new("-") {
            read_limited(io::stdin().lock())
        } else {
            File::open(file).and_then(read_limited)
        };
        let bytes = bytes.map_err(|error| CertError::file(file, error))?;
        let files = read(file, &decompress(bytes)?)?;
        check_is_backup(&files)?;
        Ok(Self(files))
    }

    pub(super) const fn files(&self) -> &Files {
        &self.0
    }
}

fn read_limited(source: impl Read) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    source.take(MAX_SIZE).read_to_end(&mut bytes)?;
    Ok(bytes)
}

/// Decompresses a file with the program that has compressed it. Returns any other file unchanged.
fn decompress(bytes: Vec<u8>) -> Result<Vec<u8>, Failure> {
    let Some((program, _)) = COMPRESSORS
        .iter()
        .find(|(_, magic)| bytes.starts_with(magic))
    else {
        return Ok(bytes);
    };
    let failed = |error: io::Error| {
        let reason = format!("Cannot decompress this file with {program}: {error}");
        let fix = format!("install {program}, or decompress the file on another machine");
        Failure::from(Problem::by_hand(reason, fix))
    };
    let mut command = Command::new(program);
    command
        .arg("-dc")
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::null());
    let mut child = command.spawn().map_err(failed)?;
    let input = child.stdin.take();
    let output = child.stdout.take();
    let plain = thread::scope(|scope| {
        // If the program stops reading, its exit status tells.
        scope.spawn(|| input.map(|mut input| input.write_all(&bytes)));
        output.map(read_limited).transpose()
    });
    match (
        child.wait().map_err(failed)?.success(),
        plain.map_err(failed)?,
    ) {
        (true, Some(plain)) => Ok(plain),
        _ => Err(incomplete()),
    }
}

/// Fails for an archive that somebody has made of the directory of the database, or of one above
/// it.
fn check_is_backup(files: &Files) -> Result<(), Failure> {
    let is_database = |path: &&PathBuf| path.ends_with("cert9.db") || path.ends_with("cert8.db");
    let dirs: Vec<&Path> = files
        .keys()
        .filter(is_database)
        .filter_map(|path| path.parent())
        .collect();
    // An archive of /etc/corosync may also have the database of a node, or older ones of the
    // server.
    let of_server = dirs.iter().find(|dir| dir.ends_with("qnetd/nssdb"));
    match of_server.or(dirs.first()) {
        Some(dir) if !dir.as_os_str().is_empty() => Err(Failure::from(Problem::by_hand(
            "This file is an archive of a directory, not a backup",
            format!(
                "unpack it in an empty directory, and run there: corosync-qnetd-certutil --database {} --backup \
                 qnetd.tar\nThen restore that new file",
                shell_word(&Path::new(".").join(dir).to_string_lossy())
            ),
        ))),
        Some(_) | None => Ok(()),
    }
}

/// Returns the archive with these files.
pub(crate) fn write(files: &Files) -> io::Result<Vec<u8>> {
    let mut archive = tar::Builder::new(Vec::new());
    let path = PathBuf::from(CHECKSUMS);
    let sums = checksums(files).into_bytes();
    for (path, bytes) in [(&path, &sums)].into_iter().chain(files) {
        let mut header = tar::Header::new_gnu();
        header.set_size(bytes.len() as u64);
        header.set_mode(0o600);
        header.set_mtime(Utc::now().timestamp().unsigned_abs());
        archive.append_data(&mut header, path, bytes.as_slice())?;
    }
    archive.into_inner()
}

/// Returns the files of an archive that was read from `source`. Fails if it is incomplete, damaged
/// or of another version.
fn read(source: &Path, archive: &[u8]) -> Result<Files, Failure> {
    let files = regular_files(archive).ok_or_else(incomplete)?;
    let content = |name: &str| files.get(Path::new(name)).map_or(&[][..], Vec::as_slice);
    check_version(text_version(content("version")), &[1])
        .map_err(|fault| CertError::stored(source.to_owned(), &fault))?;
    let computed = checksums(&files);
    let found: BTreeSet<&str> = computed.lines().collect();
    let listed = String::from_utf8_lossy(content(CHECKSUMS));
    let Some(line) = listed.lines().find(|line| !found.contains(line)) else {
        return Ok(files);
    };
    let name = line.split_once("  ").map_or(CHECKSUMS, |(_, name)| name);
    Err(Failure::failed(format!(
        "This backup is damaged: {} is missing or has changed. Use another backup. If you have edited this one, \
         remove {CHECKSUMS} from it",
        name.escape_debug()
    )))
}

/// Returns the error for a file that is cut off, or is something else.
pub(crate) fn incomplete() -> Failure {
    Failure::failed("This file is not a complete backup of an arbiter")
}

/// Returns the regular files. `None` if the archive is invalid or cut off.
fn regular_files(archive: &[u8]) -> Option<Files> {
    let mut files = Files::new();
    let mut end = 0;
    for entry in tar::Archive::new(archive).entries().ok()? {
        let mut entry = entry.ok()?;
        end = entry.raw_file_position().checked_add(entry.size())?;
        if entry.header().entry_type().is_file() {
            let mut bytes = Vec::new();
            entry.read_to_end(&mut bytes).ok()?;
            files.insert(entry.path().ok()?.into_owned(), bytes);
        }
    }
    // Two blocks of zeros end an archive. The library does not require them.
    let end = usize::try_from(end).ok()?.checked_next_multiple_of(BLOCK)?;
    let rest = archive.get(end..)?;
    let is_ended = !rest.is_empty() && rest.iter().take(2 * BLOCK).all(|byte| *byte == 0);
    is_ended.then_some(files)
}

/// Returns a line for each file, in the format of `sha256sum`.
fn checksums(files: &Files) -> String {
    let line = |(path, bytes): (&PathBuf, &Vec<u8>)| {
        format!("{}  {}\n", Fingerprint(sha256(bytes)), path.display())
    };
    files.iter().map(line).collect()
}

/// Programs that compress files, with the first bytes of their output.
const COMPRESSORS: [(&str, &[u8]); 4] = [
    ("gzip", b"\x1f\x8b"),
    ("xz", b"\xfd7zXZ\0"),
    ("zstd", b"\x28\xb5\x2f\xfd"),
    ("bzip2", b"BZh"),
];

/// Maximum size of a backup. Thousands of clusters need a few megabytes.
const MAX_SIZE: u64 = 1 << 30;

const CHECKSUMS: &str = "SHA256SUMS";

/// Size of a block of tar in bytes.
const BLOCK: usize = 512;

#[cfg(test)]
mod tests {
    use super::*;

    const SOURCE: &str = "backup.tar";

    #[test]
    fn finds_every_cut_and_changed_byte() {
        let contents = ["key4.db", "revoked.txt"].map(|name| (name.into(), name.repeat(3).into()));
        let files = Files::from(contents);
        let archive = write(&files).unwrap();
        // Damage may hit padding, which is harmless.
        let is_refused_or_whole = |archive: &[u8]| match read(SOURCE.as_ref(), archive) {
            Ok(read) => read.is_empty() || files.iter().all(|(path, bytes)| read[path] == *bytes),
            Err(_) => true,
        };
        assert_eq!(read(SOURCE.as_ref(), &archive).unwrap().len(), 3);
        for at in 0..archive.len() {
            assert!(is_refused_or_whole(&archive[..at]), "cut at {at}");
            let mut changed = archive.clone();
            changed[at] ^= 1;
            assert!(is_refused_or_whole(&changed), "changed at {at}");
            changed[at..].fill(0);
            assert!(is_refused_or_whole(&changed), "zeros from {at}");
        }
    }

    #[test]
    fn finds_cut_in_backup_without_checksums() {
        let released = Path::new(env!("CARGO_MANIFEST_DIR")).join("../tests/released/files");
        for release in ["018da59", "d4d93e5"] {
            let archive = std::fs::read(released.join(release).join(SOURCE)).unwrap();
            assert!(read(SOURCE.as_ref(), &archive).is_ok());
            for at in (0..=archive.len() - 2 * BLOCK).step_by(BLOCK / 2) {
                let cut = read(SOURCE.as_ref(), &archive[..at]);
                assert_eq!(cut.err(), Some(incomplete()), "{release} at {at}");
            }
        }
    }
}
