//! Versions of the formats that our programs store.

use serde::Deserialize;
use serde::de::DeserializeOwned;

/// Why stored data cannot be used.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum StoredFault {
    /// Incomplete or unexpected content.
    #[error("it is damaged ({0})")]
    Damaged(String),
    /// Written by a program that uses another version of the format.
    #[error("it has version {found}, but this program supports version {supported}")]
    Version { found: u64, supported: u64 },
}

/// Checks the version of stored data. `supported` lists the versions that the program can read, the
/// newest last.
///
/// `None` stands for version 1: the first version of a format has no number.
///
/// # Errors
///
/// The version is not in the list.
pub fn check_version(found: Option<u64>, supported: &[u64]) -> Result<(), StoredFault> {
    let found = found.unwrap_or(1);
    if supported.contains(&found) {
        return Ok(());
    }
    let supported = supported.last().copied().unwrap_or(1);
    Err(StoredFault::Version { found, supported })
}

/// Returns the version in the first line of a text: `version N`. `None` if there is none.
///
/// Empty lines and comments may precede it.
pub fn text_version(text: &[u8]) -> Option<u64> {
    let first_line = text
        .split(|byte| *byte == b'\n')
        .map(<[u8]>::trim_ascii)
        .find(|line| !line.is_empty() && !line.starts_with(b"#"))?;
    let version = first_line.strip_prefix(b"version ")?;
    std::str::from_utf8(version).ok()?.trim().parse().ok()
}

/// Parses a JSON object after it has checked the version in its field `version`.
pub fn parse_stored<T: DeserializeOwned>(text: &[u8], supported: &[u64]) -> Result<T, StoredFault> {
    #[derive(Deserialize)]
    struct Header {
        version: Option<u64>,
    }
    let damaged = |error: serde_json::Error| StoredFault::Damaged(error.to_string());
    let Header { version } = serde_json::from_slice(text).map_err(damaged)?;
    check_version(version, supported)?;
    serde_json::from_slice(text).map_err(damaged)
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeMap;

    #[test]
    fn version_of_text_is_its_first_line() {
        for (text, version) in [
            ("# Comment\n\nversion 2 \r\n1", Some(2)),
            ("1\nversion 2", None),
            ("version\n", None),
            ("", None),
        ] {
            assert_eq!(text_version(text.as_bytes()), version, "{text}");
        }
    }

    #[test]
    fn missing_version_is_the_first() {
        let parse = |text: &str| parse_stored::<BTreeMap<String, u8>>(text.as_bytes(), &[1, 3]);
        assert!(parse(r#"{"a": 1}"#).is_ok());
        assert!(parse(r#"{"version": 3}"#).is_ok());
        assert!(matches!(parse("{"), Err(StoredFault::Damaged(_))));
        for found in [0, 2, 99] {
            let fault = parse(&format!(r#"{{"a": "?", "version": {found}}}"#)).unwrap_err();
            let expected = format!("it has version {found}, but this program supports version 3");
            assert_eq!(fault.to_string(), expected);
        }
    }
}
