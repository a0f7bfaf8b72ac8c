//! Options of a daemon in `/etc/default` and `/etc/sysconfig`, read as systemd reads them.
//!
//! The units read both files, and the assignment in `/etc/sysconfig` replaces the other. crmsh
//! creates that file on every distribution. [systemd.exec(5), `EnvironmentFile=`;
//! systemd.service(5), "Command lines"]

use std::ffi::OsString;
use std::fs;
use std::iter::Peekable;
use std::os::unix::ffi::OsStringExt as _;
use std::path::Path;

/// Options in both files of a daemon.
#[derive(Debug)]
pub struct OptionFiles {
    default: Option<Vec<OsString>>,
    sysconfig: Option<Vec<OsString>>,
}

impl OptionFiles {
    /// Reads the files of a daemon such as `corosync-qnetd` below `etc`. An unreadable file has no
    /// options.
    pub fn read(etc: &Path, daemon: &str) -> Self {
        let variable = variable_of(daemon);
        let [default, sysconfig] = ["default", "sysconfig"].map(|dir| {
            let file = fs::read(etc.join(dir).join(daemon)).ok()?;
            Some(words(&last_value(&file, &variable)?))
        });
        Self { default, sysconfig }
    }

    /// Returns the options with which the unit starts the daemon.
    pub fn used(&self) -> &[OsString] {
        self.sysconfig
            .as_deref()
            .or(self.default.as_deref())
            .unwrap_or_default()
    }

    /// Returns the options in `/etc/default` if `/etc/sysconfig` replaces them.
    pub fn replaced(&self) -> &[OsString] {
        match (&self.sysconfig, &self.default) {
            (Some(_), Some(replaced)) => replaced,
            (None, _) | (_, None) => &[],
        }
    }
}

/// Returns the name of the variable with the options of a daemon.
pub fn variable_of(daemon: &str) -> String {
    format!("{}_OPTIONS", daemon.to_uppercase().replace('-', "_"))
}

/// Returns the value of the last assignment to `variable` in an `EnvironmentFile`.
pub fn last_value(file: &[u8], variable: &str) -> Option<Vec<u8>> {
    assignments(file, variable).pop().map(|(_, value)| value)
}

/// Returns the line number and value of each assignment to `variable` in an `EnvironmentFile`.
pub fn assignments(file: &[u8], variable: &str) -> Vec<(usize, Vec<u8>)> {
    let mut bytes = file.iter().copied().peekable();
    let mut found = Vec::new();
    while let Some(first) = bytes.find(|byte| !byte.is_ascii_whitespace()) {
        let read = &file[..file.len() - bytes.len()];
        let is_comment = b"#;".contains(&first);
        let is_in_name = |byte: &u8| !is_line_end(*byte) && (is_comment || *byte != b'=');
        let mut name = vec![first];
        name.extend(std::iter::from_fn(|| bytes.next_if(is_in_name)));
        if bytes.next() == Some(b'=') {
            let value = value(&mut bytes);
            if name.trim_ascii() == variable.as_bytes() {
                found.push((read.split(|byte| *byte == b'\n').count(), value));
            }
        }
    }
    found
}

/// Reads a value: any number of quoted parts, then the rest of the line, in which quotes are
/// literal.
fn value(bytes: &mut Peekable<impl Iterator<Item = u8>>) -> Vec<u8> {
    let mut value = Vec::new();
    while let Some(quote) = bytes.next_if(|byte| b" \t'\"".contains(byte)) {
        if quote.is_ascii_whitespace() {
            continue;
        }
        while let Some(byte) = bytes.next().filter(|byte| *byte != quote) {
            if (quote, byte) != (b'"', b'\\') {
                value.push(byte);
            } else if bytes.next_if_eq(&b'\n').is_none() {
                let escaped = bytes.next_if(|byte| b"\"\\`$".contains(byte));
                value.push(escaped.unwrap_or(byte));
            }
        }
    }
    while let Some(byte) = bytes.next().filter(|byte| !is_line_end(*byte)) {
        match byte {
            b'\\' => value.extend(bytes.next().filter(|byte| !is_line_end(*byte))),
            plain => value.push(plain),
        }
    }
    value
}

const fn is_line_end(byte: u8) -> bool {
    matches!(byte, b'\n' | b'\r')
}

/// Splits a value as `$VARIABLE` in `ExecStart=` does: at whitespace, with quotes and backslashes.
pub fn words(value: &[u8]) -> Vec<OsString> {
    let mut words = Vec::new();
    let mut word = None::<Vec<u8>>;
    let mut quote = None;
    let mut bytes = value.iter().copied();
    while let Some(byte) = bytes.next() {
        if quote.is_none() && byte.is_ascii_whitespace() {
            words.extend(word.take());
            continue;
        }
        let word = word.get_or_insert_default();
        match (byte, quote) {
            (b'\\', _) => word.extend(bytes.next()),
            (b'"' | b'\'', None) => quote = Some(byte),
            (_, Some(open)) if byte == open => quote = None,
            _ => word.push(byte),
        }
    }
    words
        .into_iter()
        .chain(word)
        .map(OsString::from_vec)
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// `tests/packages/parts/installed.sh` compares a file with all of these forms with systemd.
    #[test]
    fn reads_files_as_systemd_does() {
        for (file, expected) in [
            (&b"# B\xfcro's\nX=\"-s req\"\r\n"[..], Some("-s|req")),
            (b"X=\"-s \\\n  req\n-d\"\n", Some("-s|req|-d")),
            (b"X=-s \\\n  req", Some("-s|req")),
            (b"X=a\n X = '-S \"b c\"' \nY=d", Some("-S|b c")),
            (b"X=\"-S 'b c' \\\"d e\\\"\" -d", Some("-S|b c|d e-d")),
            (b"X=a\nX=\n", Some("")),
            (b"#X=a\n;X=a\nexport X=a\nX\nY=\"\nX=a\n\"", None),
        ] {
            let found = last_value(file, "X").map(|value| words(&value).join("|".as_ref()));
            assert_eq!(found, expected.map(Into::into), "{}", file.escape_ascii());
        }
    }
}
