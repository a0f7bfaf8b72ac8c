//! A corosync that reads another file than the usual one, because of its option `-c`.

use qdevice_system::option_files::OptionFiles;
use std::ffi::OsString;
use std::fs;
use std::path::{Path, PathBuf};

/// Returns the file that corosync has read, or will read at its next start, if that is not `usual`.
pub(super) fn other_file(usual: &Path) -> Option<PathBuf> {
    let at_start = OptionFiles::read(Path::new("/etc"), "corosync");
    let files = [
        running_options().and_then(|options| named_file(&options)),
        named_file(at_start.used()),
    ];
    let is_other = |file: &PathBuf| fs::canonicalize(file).ok() != fs::canonicalize(usual).ok();
    files.into_iter().flatten().find(is_other)
}

fn running_options() -> Option<Vec<OsString>> {
    let pid = fs::read_to_string("/run/corosync.pid").ok()?;
    let line = fs::read_to_string(Path::new("/proc").join(pid.trim()).join("cmdline")).ok()?;
    let mut words = line.split('\0');
    // The file outlives a crash, and another program may have got the number.
    let is_corosync = Path::new(words.next()?).ends_with("corosync");
    is_corosync.then(|| words.map(OsString::from).collect())
}

/// Returns the value of the last `-c`. [C: exec/main.c, `main`]
fn named_file(options: &[OsString]) -> Option<PathBuf> {
    let mut words = options.iter().map(|word| word.to_string_lossy());
    let mut file = None;
    while let Some(word) = words.next() {
        let letters = word.strip_prefix('-').unwrap_or_default();
        match letters.trim_start_matches('f').strip_prefix('c') {
            Some("") => file = words.next().map(|next| PathBuf::from(&*next)),
            Some(attached) => file = Some(attached.into()),
            None => {}
        }
    }
    file
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn finds_file_in_each_form_of_the_option() {
        for (line, file) in [
            ("-f", None),
            ("-l corosync.lock", None),
            ("-f -c a", Some("a")),
            ("-fc a", Some("a")),
            ("-c a -cb -f", Some("b")),
        ] {
            let options: Vec<OsString> = line.split(' ').map(OsString::from).collect();
            assert_eq!(named_file(&options), file.map(PathBuf::from), "{line}");
        }
    }
}
