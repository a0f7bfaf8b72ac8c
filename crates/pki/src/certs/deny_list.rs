use super::error::{CertError, DenyFault};
use libqdevice::base::{Fingerprint, check_version, text_version};
use std::collections::BTreeSet;
use std::fs;
use std::io::ErrorKind;
use std::path::Path;

/// List of revoked certificates.
///
/// The file is text with one certificate per line: fingerprint, blank, note. Empty lines and lines
/// that start with `#` are ignored. New lines are appended, existing ones stay unchanged.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct DenyList {
    denied: BTreeSet<Fingerprint>,
    /// The part of `denied` that is only listed as the other form of a certificate.
    twins: BTreeSet<Fingerprint>,
    /// Numbers of the invalid lines.
    invalid: Vec<usize>,
    /// Number of the first line with bytes that no editor writes. They may have replaced other
    /// lines.
    damaged: Option<usize>,
    text: Vec<u8>,
}

impl DenyList {
    /// Name of the file with the list, in the directory of the server's certificate database.
    pub const FILE: &'static str = "revoked.txt";

    /// Note on the line with the other form of a revoked certificate.
    pub const TWIN_NOTE: &'static str = "the same with another form of its signature";

    /// Parses a list. [`DenyList::fault`] reports invalid lines. All others count.
    #[must_use]
    pub fn parse(text: Vec<u8>) -> Self {
        let (decoded, encoding, _) = encoding_rs::UTF_8.decode(&text);
        let lines = decoded.replace("\r\n", "\n");
        // Comments may have any encoding, so only UTF-16 is converted for the next write.
        let text = if encoding == encoding_rs::UTF_8 {
            text
        } else {
            decoded.into_owned().into_bytes()
        };
        let mut invalid = Vec::new();
        let mut damaged = None;
        let mut twins = BTreeSet::new();
        let mut originals = BTreeSet::new();
        for (index, line) in lines.split(['\n', '\r']).enumerate() {
            let line = line.trim_start_matches(|c: char| c.is_whitespace() || c == BYTE_ORDER_MARK);
            let is_note = line.starts_with('#') || line.starts_with("version ");
            let is_blank = !is_note && Fingerprint::skip_label(line).is_empty();
            // A crash leaves zeros. Erased flash memory reads as 0xff, which is not UTF-8.
            if line.contains('\0') || (is_blank && line.contains("\u{fffd}\u{fffd}")) {
                damaged = damaged.or(Some(index + 1));
            }
            if is_note || is_blank {
                continue;
            }
            match Fingerprint::parse_start(line) {
                Ok((fingerprint, note)) if note.trim() == Self::TWIN_NOTE => {
                    twins.insert(fingerprint);
                }
                Ok((fingerprint, _)) => {
                    originals.insert(fingerprint);
                }
                Err(_) => invalid.push(index + 1),
            }
        }
        Self {
            denied: &originals | &twins,
            twins: &twins - &originals,
            invalid,
            damaged,
            text,
        }
    }

    /// Returns the error if some lines of the file at `path` are invalid. Certificates on these
    /// lines are not rejected.
    #[must_use]
    pub fn fault(&self, path: &Path) -> Option<CertError> {
        if let Some(line) = self.damaged {
            let reason = format!(
                "the file is damaged: line {line} contains binary data. Restore the file from a backup, or delete the binary \
                 data and revoke the missing certificates again"
            );
            let path = path.to_owned();
            return Some(CertError::File { path, reason });
        }
        if self.invalid.is_empty() {
            return None;
        }
        Some(CertError::DenyList {
            path: path.to_owned(),
            fault: DenyFault {
                lines: self.invalid.clone(),
            },
        })
    }

    /// Returns whether the certificate is revoked.
    #[must_use]
    pub fn contains(&self, certificate: &Fingerprint) -> bool {
        self.denied.contains(certificate)
    }

    /// Returns whether the certificate is revoked together with the other form of its signature.
    ///
    /// A line with [`Self::TWIN_NOTE`] has no such effect, so that deleting the line before it
    /// undoes a revocation.
    #[must_use]
    pub fn contains_with_twin(&self, certificate: &Fingerprint) -> bool {
        self.contains(certificate) && !self.twins.contains(certificate)
    }

    /// Returns the fingerprints of all revoked certificates.
    #[must_use]
    pub const fn fingerprints(&self) -> &BTreeSet<Fingerprint> {
        &self.denied
    }

    /// Also rejects these certificates. The text of the file stays unchanged.
    pub fn reject(&mut self, certificates: &BTreeSet<Fingerprint>) {
        self.denied.extend(certificates);
    }

    /// Appends a certificate with a note. Returns false if it was already listed.
    pub fn add(&mut self, certificate: Fingerprint, note: &str) -> bool {
        if !self.denied.insert(certificate) {
            return false;
        }
        if note == Self::TWIN_NOTE {
            self.twins.insert(certificate);
        }
        if self.text.is_empty() {
            self.text.extend(HEAD.as_bytes());
        } else if !self.text.ends_with(b"\n") {
            self.text.push(b'\n');
        }
        let note = note.replace(char::is_control, " ");
        let line = format!("{certificate} {note}");
        self.text.extend(line.trim_end().as_bytes());
        self.text.push(b'\n');
        true
    }

    /// Returns the list as the text of its file.
    #[must_use]
    pub fn text(&self) -> &[u8] {
        &self.text
    }
}

const BYTE_ORDER_MARK: char = '\u{feff}';

/// Comment lines at the start of a new list.
const HEAD: &str = "\
# Certificates that corosync-qnetd rejects: SHA-256 of the DER form, then a note.
# A running server applies changes to this file at once and disconnects the clients concerned.
";

/// Reads the list of revoked certificates from `dir`, the directory of the server's certificate
/// database. If the file is missing, the list is empty.
pub fn read_deny_list(dir: &Path) -> Result<DenyList, CertError> {
    let path = dir.join(DenyList::FILE);
    match fs::read(&path) {
        Ok(text) => match check_version(text_version(&text), &[1]) {
            Ok(()) => Ok(DenyList::parse(text)),
            Err(fault) => Err(CertError::stored(path, &fault)),
        },
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(DenyList::default()),
        Err(error) if error.kind() == ErrorKind::PermissionDenied => Err(CertError::Closed {
            path,
            reason: error.to_string(),
        }),
        Err(error) => Err(CertError::file(path, error)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::certs::scratch::Scratch;

    fn fingerprint(byte: u8) -> Fingerprint {
        Fingerprint([byte; 32])
    }

    fn parse(text: &str) -> DenyList {
        DenyList::parse(text.as_bytes().to_vec())
    }

    #[test]
    fn parses_comments_and_fingerprints() {
        let text = format!(
            "# why\n\n{} alpha, 2026-11-25\r\n{}",
            fingerprint(1),
            fingerprint(0xab)
        );
        let list = parse(&text);
        assert!(list.contains(&fingerprint(1)) && list.contains(&fingerprint(0xab)));
        assert!(!list.contains(&fingerprint(2)));
        assert_eq!((list.text(), &*list.invalid), (text.as_bytes(), &[][..]));
    }

    #[test]
    fn parses_files_as_people_save_them() {
        let colons = ["AB"; 32].join(":");
        let text = format!(
            "\u{feff}# lost\r\n  SHA256 Fingerprint={colons}\r\nFingerprint (SHA-256):\r\n   {}\r\n",
            fingerprint(1)
        );
        let units = |encode: fn(u16) -> [u8; 2]| text.encode_utf16().flat_map(encode).collect();
        for saved in [
            text.clone().into_bytes(),
            text.replace('\n', "").into_bytes(),
            units(u16::to_le_bytes),
            units(u16::to_be_bytes),
        ] {
            let mut list = DenyList::parse(saved);
            assert_eq!(list.fingerprints().len(), 2);
            assert!(list.invalid.is_empty());
            list.add(fingerprint(2), "");
            let again = DenyList::parse(list.text().to_vec());
            assert_eq!(again.fingerprints().len(), 3);
        }
    }

    #[test]
    fn reports_invalid_lines_and_uses_others() {
        let good = fingerprint(0xab);
        let text = format!("#\n{}\n{good} note\nalpha\n", &good.to_string()[1..]);
        let list = parse(&text);
        assert!(list.contains(&good));
        let error = list.fault(Path::new("/revoked.txt")).unwrap().to_string();
        let expected = "/revoked.txt: lines 2, 4 do not start with the SHA-256 fingerprint";
        assert!(error.starts_with(expected), "{error}");
        assert_eq!(DenyList::parse(vec![0x80, b'z']).invalid, [1]);
    }

    #[test]
    fn reports_overwritten_parts() {
        let line = format!("{} note", fingerprint(1));
        for (start, filler, count) in [("", 0, 0), ("", 0xff, 0), ("# a", 0, 0), (&line, 0, 1)] {
            let list = DenyList::parse([start.as_bytes(), &[filler; 200]].concat());
            let fault = list.fault(Path::new("/revoked.txt")).unwrap().to_string();
            assert!(fault.contains("is damaged: line 1 "), "{fault}");
            assert_eq!(list.fingerprints().len(), count);
        }
        let decorated = DenyList::parse(b"-----\n# \xe0\xe1\xe2\n\xa0\n\x1a".to_vec());
        assert_eq!(decorated.fault(Path::new("/revoked.txt")), None);
    }

    #[test]
    fn adding_keeps_existing_lines() {
        let mut list = DenyList::parse(b"# f\xfcr mich\nalpha".to_vec());
        assert!(list.add(fingerprint(1), "alpha\nserial 7"));
        assert!(!list.add(fingerprint(1), "again"));
        assert!(list.add(fingerprint(2), ""));
        let added = format!("\n{} alpha serial 7\n{}\n", fingerprint(1), fingerprint(2));
        let text = [&b"# f\xfcr mich\nalpha"[..], added.as_bytes()].concat();
        assert_eq!(list.text(), text);
        assert_eq!(DenyList::parse(text), list);
    }

    #[test]
    fn new_list_starts_with_explanation() {
        let mut list = DenyList::default();
        list.add(fingerprint(1), "alpha");
        assert!(list.text().starts_with(b"# Certificates that"));
        assert_eq!(DenyList::parse(list.text().to_vec()), list);
    }

    #[test]
    fn rejects_newer_version_of_list() {
        let dir = Scratch::new();
        assert_eq!(read_deny_list(&dir), Ok(DenyList::default()));
        fs::write(dir.join("revoked.txt"), "# Newer\nversion 2\nx\n").unwrap();
        let error = read_deny_list(&dir).unwrap_err().to_string();
        let reason =
            "it has version 2, but this program supports version 1; install a newer corosync-qnetd";
        assert_eq!(error, format!("{}/revoked.txt: {reason}", dir.display()));
    }
}
