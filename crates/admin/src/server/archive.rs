//! Format of a backup: a tar archive whose first file has the checksums of the others.
//!
//! Backups of 4.0.0-rc.1 have no checksums. The history is the last file and has none either, so
//! that damage to it never prevents the restore of the keys.

use crate::server::database_dir::is_ours;
use crate::shared::failure::Failure;
use crate::shared::inventory::date;
use jiff::Timestamp;
use libqdevice::base::{Fingerprint, check_version, shell_word, text_version};
use libqdevice::report::Moment;
use openssl::sha::sha256;
use qdevice_pki::certs::{CertError, utc};
use qdevice_system::problem::Problem;
use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::io::{self, Read};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::{fmt, thread};

/// Contents of files by their path in the archive.
pub(crate) type Files = BTreeMap<PathBuf, Vec<u8>>;

/// The files of a complete backup.
pub struct Backup {
    files: Files,
    made_at: Option<Timestamp>,
    /// Whether the archive ends within the history.
    pub(super) is_history_cut: bool,
}

/// Does not show the files, because they contain keys.
impl fmt::Debug for Backup {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Backup")
    }
}

impl Backup {
    /// Reads a backup, which may be compressed. `-` stands for the standard input.
    pub fn read(file: &Path) -> Result<Self, Failure> {
        let source: Box<dyn Read + Send> = if file == Path::new("-") {
            Box::new(io::stdin())
        } else {
            Box::new(File::open(file).map_err(|error| CertError::file(file, error))?)
        };
        Self::read_from(file, source)
    }

    /// Reads a backup from `source`, the content of `file`.
    pub(super) fn read_from(file: &Path, source: impl Read + Send) -> Result<Self, Failure> {
        let archive = decompress(file, source)?;
        let files = read(file, &archive)?;
        check_is_backup(&files)?;
        let made_at = oldest_time(&archive);
        let is_history_cut = history_end(&archive).is_some_and(|end| end > archive.len());
        Ok(Self {
            files,
            made_at,
            is_history_cut,
        })
    }

    pub const fn files(&self) -> &Files {
        &self.files
    }

    /// Returns when the backup was made.
    pub(super) fn made_at(&self) -> Option<Moment> {
        Some(Moment(self.made_at?.as_millisecond().try_into().ok()?))
    }

    /// Returns a phrase for the backup that says when it was made.
    pub(super) fn title(&self) -> String {
        match self.made_at {
            Some(at) => format!("a backup that was made on {}", date(utc(at))),
            None => "a backup of unknown age".to_owned(),
        }
    }
}

/// Returns the time of the oldest file. All files have the time of the backup, unless somebody has
/// edited them.
fn oldest_time(archive: &[u8]) -> Option<Timestamp> {
    let mut archive = tar::Archive::new(archive);
    let entries = archive.entries().ok()?.map_while(Result::ok);
    let times = entries.filter_map(|entry| entry.header().mtime().ok());
    Timestamp::from_second(times.filter(|time| *time > 0).min()?.try_into().ok()?).ok()
}

/// Returns the position at which the history ends according to its header.
fn history_end(archive: &[u8]) -> Option<usize> {
    let mut archive = tar::Archive::new(archive);
    let mut entries = archive.entries().ok()?.map_while(Result::ok);
    let entry = entries.find(|entry| *entry.path_bytes() == *HISTORY.as_bytes())?;
    let end = entry.raw_file_position().checked_add(entry.size())?;
    end.try_into().ok()
}

/// Reads an archive, but only the start of a file that is obviously something else.
fn read_limited(source: impl Read) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    let mut source = source.take(MAX_SIZE);
    source.by_ref().take(START).read_to_end(&mut bytes)?;
    if starts_like_backup(&bytes) {
        source.read_to_end(&mut bytes)?;
    }
    Ok(bytes)
}

/// Whether the start of an archive has any file that belongs into a backup.
fn starts_like_backup(start: &[u8]) -> bool {
    let mut archive = tar::Archive::new(start);
    let entries = archive.entries().into_iter().flatten();
    entries.map_while(Result::ok).any(|entry| {
        let name = String::from_utf8_lossy(&entry.path_bytes()).into_owned();
        name == CHECKSUMS || is_ours(&name, "")
    })
}

/// Reads `source`, the content of `file`. Decompresses it with the program that has compressed it.
fn decompress(file: &Path, mut source: impl Read + Send) -> Result<Vec<u8>, Failure> {
    let unreadable = |error| Failure::from(CertError::file(file, error));
    let mut first = Vec::new();
    let read = source.by_ref().take(BLOCK as u64).read_to_end(&mut first);
    read.map_err(unreadable)?;
    let mut source = first.as_slice().chain(source);
    let program = match infer::get(&first).map(|kind| kind.extension()) {
        Some("gz") => "gzip",
        Some("xz") => "xz",
        Some("zst") => "zstd",
        Some("bz2") => "bzip2",
        _ => return read_limited(source).map_err(unreadable),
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
        scope.spawn(|| input.map(|mut input| io::copy(&mut source, &mut input)));
        output.map(read_limited).transpose()
    });
    match (
        child.wait().map_err(failed)?.success(),
        plain.map_err(failed)?,
    ) {
        (true, Some(plain)) => Ok(plain),
        (false, Some(mut plain)) => {
            // The history then counts as cut off, and the checksums decide about the other files.
            let end = history_end(&plain).ok_or_else(incomplete)?;
            plain.truncate(end - 1);
            Ok(plain)
        }
        (_, None) => Err(incomplete()),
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
pub fn write(files: &Files) -> io::Result<Vec<u8>> {
    let mut archive = tar::Builder::new(Vec::new());
    let path = PathBuf::from(CHECKSUMS);
    let sums = checksums(files).into_bytes();
    let mut all: Vec<_> = [(&path, &sums)].into_iter().chain(files).collect();
    all.sort_by_key(|(path, _)| *path == Path::new(HISTORY));
    for (path, bytes) in all {
        let mut header = tar::Header::new_gnu();
        header.set_size(bytes.len() as u64);
        header.set_mode(0o600);
        header.set_mtime(Timestamp::now().as_second().unsigned_abs());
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
pub fn incomplete() -> Failure {
    Failure::from(Problem::by_hand(
        "This file is not a complete backup of an arbiter",
        "if it is an archive of /etc, unpack it in an empty directory, and run there: \
         corosync-qnetd-certutil --database ./etc/corosync/qnetd/nssdb --backup qnetd.tar\n\
         Then restore that new file",
    ))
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
            let is_cut = end + BLOCK as u64 > archive.len() as u64;
            let path = entry.path().ok()?.into_owned();
            // The checksums show whether the other files are complete.
            let is_last = path == Path::new(HISTORY) && files.contains_key(Path::new(CHECKSUMS));
            files.insert(path, bytes);
            if is_cut && is_last {
                return Some(files);
            }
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
    let checked = files.iter().filter(|(path, _)| *path != Path::new(HISTORY));
    checked.map(line).collect()
}

/// Maximum size of a backup. Thousands of clusters need a few megabytes, and the history 64 MiB.
const MAX_SIZE: u64 = 1 << 30;

/// Number of bytes within which the first file of a backup must begin.
const START: u64 = 1 << 20;

pub(super) const HISTORY: &str = "state.history";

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
    fn damaged_history_leaves_the_keys_readable() {
        let names = ["key4.db", HISTORY, "zz.crt"];
        let files = Files::from(names.map(|name| (name.into(), name.repeat(400).into())));
        let mut archive = write(&files).unwrap();
        let inside = archive.len() - 6 * BLOCK;
        archive[inside] ^= 1;
        for length in [archive.len(), inside] {
            let read = read(SOURCE.as_ref(), &archive[..length]).unwrap();
            let is_whole = names.map(Path::new).map(|name| read[name] == files[name]);
            assert_eq!(is_whole, [true, false, true]);
        }
    }

    #[test]
    fn notices_cut_history() {
        let history: Vec<u8> = (0..8_000_u32)
            .flat_map(|it| sha256(&it.to_be_bytes()))
            .collect();
        let files = Files::from([("key4.db".into(), b"key".into()), (HISTORY.into(), history)]);
        let plain = write(&files).unwrap();
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, &plain).unwrap();
        let gzip = Command::new("gzip").arg("-c").arg(file.path()).output();
        for archive in [plain, gzip.unwrap().stdout] {
            let read = |length| Backup::read_from(SOURCE.as_ref(), &archive[..length]);
            assert!(!read(archive.len()).unwrap().is_history_cut);
            let cut = read(archive.len() / 2).unwrap();
            assert!(cut.is_history_cut);
            assert_eq!(cut.files[Path::new("key4.db")], b"key");
            assert!(read(60).is_err());
        }
    }

    #[test]
    fn reads_only_the_start_of_a_wrong_file() {
        const SIZE: u64 = 64 << 20;
        let mut header = tar::Header::new_gnu();
        header.set_path("disk.img").unwrap();
        header.set_size(SIZE);
        header.set_cksum();
        for start in [&b"QFI"[..], header.as_bytes(), b"\x1f\x8b\x08"] {
            let mut source = start.chain(io::repeat(b'x')).take(SIZE);
            let bytes = decompress(SOURCE.as_ref(), &mut source);
            let files = bytes.and_then(|bytes| read(SOURCE.as_ref(), &bytes));
            assert_eq!(files.err(), Some(incomplete()));
            assert!(SIZE - source.limit() < 2 * START);
        }
    }

    #[test]
    fn reads_a_long_backup_to_its_end() {
        let archive = write(&Files::from([("cert9.db".into(), vec![1; 3 << 20])])).unwrap();
        assert!(decompress(SOURCE.as_ref(), &archive[..]).unwrap() == archive);
    }

    #[test]
    fn finds_cut_in_backup_without_checksums() {
        let released =
            Path::new(env!("CARGO_MANIFEST_DIR")).join("../../tests/programs/released/files");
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
