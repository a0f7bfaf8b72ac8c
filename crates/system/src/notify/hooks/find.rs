use libqdevice::base::shell_word;
use std::fmt;
use std::fs::{self, File, Metadata};
use std::io::{self, Read as _};
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

/// Hooks found, sorted by name.
#[derive(Debug, Default)]
pub struct Found {
    /// Programs that run.
    pub hooks: Vec<PathBuf>,
    /// Errors: hooks that cannot be run.
    pub refused: Vec<Refusal>,
    /// Messages about programs that are not run because of their names.
    pub skipped: Vec<String>,
}

/// Reason why a hook does not run. `Display` is the log line.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Refusal {
    pub text: String,
    /// Shell command that fixes it, if there is one.
    pub command: Option<String>,
    /// Error of the system, if the hook could not be examined.
    pub error: Option<io::ErrorKind>,
}

impl Refusal {
    const fn new(text: String, command: Option<String>) -> Self {
        Self {
            text,
            command,
            error: None,
        }
    }
}

impl fmt::Display for Refusal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.command {
            Some(command) => write!(f, "{}. Fix: {command}", self.text),
            None => f.write_str(&self.text),
        }
    }
}

/// Finds the hooks at `path`: the program itself, or all programs in the directory. Empty if `path`
/// does not exist.
///
/// Hooks must belong to `owner`, and no other user may have write permission. Otherwise any user
/// could run commands with the rights of a hook.
pub(super) fn hooks(path: &Path, owner: u32) -> Found {
    let mut found = Found::default();
    found.search(path, owner);
    if found.hooks.len() > MAX_HOOKS {
        let text = format!(
            "Running only the first {MAX_HOOKS} hooks in {}",
            path.display()
        );
        found.refused.push(Refusal::new(text, None));
        found.hooks.truncate(MAX_HOOKS);
    }
    found
}

/// Whether the first 1024 bytes of a hook contain this line. Those of an unreadable hook do not.
pub fn has_line(hook: &Path, wanted: &str) -> bool {
    let mut head = Vec::new();
    let read = File::open(hook).and_then(|file| file.take(1024).read_to_end(&mut head));
    read.is_ok()
        && head
            .split(|byte| *byte == b'\n')
            .any(|line| line.trim_ascii() == wanted.as_bytes())
}

impl Found {
    fn search(&mut self, path: &Path, owner: u32) {
        match look(path, owner) {
            Ok(Some(Kind::Program)) => self.hooks.push(path.to_owned()),
            Ok(Some(Kind::Directory)) => match entries(path) {
                Ok(entries) => {
                    for entry in &entries {
                        self.take(entry, owner);
                    }
                }
                Err(error) => self.refused.push(unreadable(path, &error)),
            },
            Ok(Some(Kind::Other)) => self.refused.push(Refusal::new(
                format!("Cannot run hook {}: not an executable file", path.display()),
                Some(format!("chmod 755 {}", shell_word(&path.to_string_lossy()))),
            )),
            Ok(None) => {}
            Err(refused) if refused.error.is_none() && path.is_dir() => {
                self.refuse_directory(path, owner, refused);
            }
            Err(refused) => self.refused.push(refused),
        }
    }

    /// Refuses a directory that others can change, unless it has no programs. The fix covers these
    /// too, because `chown -R` on a directory above has usually changed them as well.
    fn refuse_directory(&mut self, directory: &Path, owner: u32, mut refused: Refusal) {
        let Ok(mut programs) = entries(directory) else {
            return self.refused.push(refused);
        };
        programs.retain(|entry| fs::metadata(entry).is_ok_and(|found| is_program(&found)));
        if programs.is_empty() {
            return;
        }
        let mut paths = shell_word(&directory.to_string_lossy());
        for program in programs.iter().filter(|one| look(one, owner).is_err()) {
            paths = format!("{paths} {}", shell_word(&program.to_string_lossy()));
        }
        // The group stays, because the daemon may need it to run a hook.
        refused.command = Some(format!("chown root {paths}; chmod go-w {paths}"));
        self.refused.push(refused);
    }

    fn take(&mut self, entry: &Path, owner: u32) {
        let name = entry.file_name().unwrap_or_default().to_string_lossy();
        if is_leftover(&name) {
            if let Ok(Some(Kind::Program)) = look(entry, owner) {
                self.skipped.push(format!(
                    "Not running hook {}: its name looks like that of a backup file or a disabled hook. Fix: rename the file if \
                     you want it to run",
                    entry.display()
                ));
            }
            return;
        }
        match look(entry, owner) {
            Ok(Some(Kind::Program)) => self.hooks.push(entry.to_owned()),
            Ok(None) if entry.is_symlink() => {
                let text = format!("Cannot run hook {}: it is a broken link", entry.display());
                self.refused.push(Refusal::new(text, None));
            }
            // Ignore other files: they may be notes, or hooks that are not enabled yet.
            Ok(Some(Kind::Other | Kind::Directory) | None) => {}
            Err(refused) => self.refused.push(refused),
        }
    }
}

enum Kind {
    Program,
    Directory,
    Other,
}

/// Returns the kind of the file at `path`, following symbolic links. `None` if the file does not
/// exist.
fn look(path: &Path, owner: u32) -> Result<Option<Kind>, Refusal> {
    let metadata = match fs::metadata(path) {
        Ok(metadata) => metadata,
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        Err(error) => return Err(unreadable(path, &error)),
    };
    let kind = if metadata.is_dir() {
        Kind::Directory
    } else if is_program(&metadata) {
        Kind::Program
    } else {
        return Ok(Some(Kind::Other));
    };
    if is_trusted(&metadata, owner) {
        return Ok(Some(kind));
    }
    let path = shell_word(&path.to_string_lossy());
    Err(Refusal::new(
        format!("Cannot run hooks from {path}: it must be owned by root and writable only by root"),
        Some(format!("chown root:root {path}; chmod go-w {path}")),
    ))
}

fn is_program(metadata: &Metadata) -> bool {
    metadata.is_file() && metadata.mode() & 0o111 != 0
}

/// Whether only `owner` can change a hook or its directory.
pub fn is_trusted(metadata: &Metadata, owner: u32) -> bool {
    metadata.uid() == owner && metadata.mode() & 0o022 == 0
}

/// Returns the files in a directory, sorted by name. Skips hidden files.
fn entries(directory: &Path) -> io::Result<Vec<PathBuf>> {
    let mut paths = Vec::new();
    for entry in fs::read_dir(directory)? {
        let entry = entry?;
        if !entry.file_name().as_encoded_bytes().starts_with(b".") {
            paths.push(entry.path());
        }
    }
    paths.sort();
    Ok(paths)
}

/// Returns whether the name is that of a backup, of a disabled hook, or of what an editor or
/// package left.
///
/// `run-parts` skips all names with a dot, but hooks such as `mail.py` are common.
fn is_leftover(name: &str) -> bool {
    let is_word = |part: &str| {
        let part = part.to_ascii_lowercase();
        let word = part.trim_end_matches(|c: char| c.is_ascii_digit() || c == '-');
        let packages = ["dpkg-", "ucf-", "rpm", "pac"];
        let is_of_package = |start: &&str| {
            word.strip_prefix(*start)
                .is_some_and(|end| PACKAGE_WORDS.contains(&end))
        };
        LEFTOVER_WORDS.contains(&word) || packages.iter().any(is_of_package)
    };
    name.ends_with(['~', '#']) || name.ends_with(",v") || name.split('.').skip(1).any(is_word)
}

/// Words after a dot in the names of hooks that are not run, such as `mail.bak` or `mail.save.1`.
const LEFTOVER_WORDS: [&str; 10] = [
    "bak", "backup", "disabled", "off", "old", "orig", "rej", "save", "swp", "tmp",
];

/// Such words after the name of a package manager, such as `mail.dpkg-old` or `mail.rpmsave`.
const PACKAGE_WORDS: [&str; 8] = ["bak", "dist", "new", "old", "orig", "remove", "save", "tmp"];

fn unreadable(path: &Path, error: &io::Error) -> Refusal {
    Refusal {
        text: format!("Cannot run hooks from {}: {error}", path.display()),
        command: None,
        error: Some(error.kind()),
    }
}

/// Maximum number of hooks.
const MAX_HOOKS: usize = 16;
