//! Parsers for the values of command line options.

use crate::shared::failure::Failure;
use chrono::Days;
use libqdevice::base::Fingerprint;
use libqdevice::certs::{CertError, CertifiedName, KeyKind, parse_address};
use libqdevice::io::options::Given;
use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt as _;
use std::path::PathBuf;
use std::time::Duration;

/// Handling of a database or certificate that already exists.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Existing {
    /// Keep it, and create no new one.
    Keep,
    /// Create a new one. The old one stays under another name, or until it expires.
    Replace,
}

impl Existing {
    pub(crate) const fn replace_if(replaces: bool) -> Self {
        if replaces { Self::Replace } else { Self::Keep }
    }
}

/// Fails if the value of an option is invalid, even if a later option replaces it or the operation does not use it.
pub(super) fn check_value(Given { long, value, .. }: &Given) -> Result<(), Failure> {
    match long.as_deref() {
        Some("key-type") => key_kind(value).map(drop),
        Some("days") => days(value).map(drop),
        Some("host") => host(value).map(drop),
        Some("ttl") => ttl(value).map(drop),
        Some("uses") => uses(value).map(drop),
        Some("fingerprint") => fingerprint(value).map(drop),
        Some("database") => directory(value).map(drop),
        Some(_) | None => Ok(()),
    }
}

/// Fails if an option is misplaced: it is given without one of the operations that use it.
pub(crate) fn only_with(option: &str, operations: &str, is_misplaced: bool) -> Result<(), Failure> {
    if is_misplaced {
        let text = format!("Option {option} is only valid with {operations}");
        return Err(Failure::usage(text));
    }
    Ok(())
}

/// Checks the cluster name of option `-n`.
pub(crate) fn cluster_name(name: &OsStr) -> Result<CertifiedName, Failure> {
    if name.is_empty() {
        return Err(Failure::usage("You have to specify cluster name"));
    }
    CertifiedName::parse(name.as_bytes()).map_err(|fault| {
        Failure::with_exit(2)(CertError::Name {
            name: name.to_string_lossy().into_owned(),
            fault,
        })
    })
}

/// Returns a value without the blanks around it.
fn text(value: &OsStr) -> Option<&str> {
    value.to_str().map(str::trim)
}

pub(crate) fn key_kind(value: &OsStr) -> Result<KeyKind, Failure> {
    let kind = text(value).and_then(KeyKind::named);
    kind.ok_or_else(|| {
        let names = KeyKind::NAMES.map(|(name, _)| name).join(", ");
        Failure::usage(format!("The key type must be one of {names}"))
    })
}

pub(crate) fn days(value: &OsStr) -> Result<Days, Failure> {
    text(value)
        .and_then(|text| text.parse::<u64>().ok())
        .filter(|days| (1..=MOST_DAYS).contains(days))
        .map(Days::new)
        .ok_or_else(|| Failure::usage(format!("The number of days must be from 1 to {MOST_DAYS}")))
}

/// Longest lifetime in days: 100 years, which is also the default.
const MOST_DAYS: u64 = 36525;

/// Returns the absolute path of a directory, so that commands in messages work in every working
/// directory.
pub(crate) fn directory(value: &OsStr) -> Result<PathBuf, Failure> {
    std::path::absolute(value).map_err(|_| Failure::usage("The directory of the database is empty"))
}

pub(crate) fn host(value: &OsStr) -> Result<(String, u16), Failure> {
    address(value).map(|(host, port)| (host, port.unwrap_or(5403)))
}

/// Like [`host`], but returns a port only if the value has one.
pub(crate) fn address(value: &OsStr) -> Result<(String, Option<u16>), Failure> {
    let address = text(value).and_then(parse_address);
    address.ok_or_else(|| Failure::usage("The address must be HOST, HOST:PORT or [IPV6]:PORT"))
}

/// Parses a duration: a number of seconds, or a number with the unit `s`, `m`, `h` or `d`.
pub(crate) fn ttl(value: &OsStr) -> Result<Duration, Failure> {
    let text = text(value).unwrap_or_default();
    let digits = text.trim_end_matches(|c: char| c.is_ascii_alphabetic());
    let unit = match &text[digits.len()..] {
        "" | "s" => Some(1),
        "m" => Some(60),
        "h" => Some(60 * 60),
        "d" => Some(24 * 60 * 60),
        _ => None,
    };
    let number: Option<u32> = digits.trim_end().parse().ok();
    if let (Some(number), Some(unit)) = (number, unit) {
        let seconds = u64::from(number) * unit;
        if (1..=MOST_TTL_SECONDS).contains(&seconds) {
            return Ok(Duration::from_secs(seconds));
        }
    }
    Err(Failure::usage(
        "The lifetime must be a time such as 30m, 1h or 2d, and at most 30d",
    ))
}

pub(crate) fn uses(value: &OsStr) -> Result<u32, Failure> {
    text(value)
        .and_then(|text| text.parse().ok())
        .filter(|uses| (1..=MOST_USES).contains(uses))
        .ok_or_else(|| Failure::usage(format!("The number of nodes must be from 1 to {MOST_USES}")))
}

/// Default lifetime of a token.
pub(crate) const DEFAULT_TTL: Duration = Duration::from_secs(60 * 60);

/// Longest lifetime of a token.
const MOST_TTL_SECONDS: u64 = 30 * 24 * 60 * 60;

/// Default number of nodes that can use a token.
pub(crate) const DEFAULT_USES: u32 = 16;

/// Largest number of nodes that can use a token.
const MOST_USES: u32 = 1000;

/// Parses the fingerprint of a certificate.
pub(crate) fn fingerprint(value: &OsStr) -> Result<Fingerprint, Failure> {
    value.to_string_lossy().parse().map_err(|_| {
        Failure::usage("The fingerprint must be the SHA-256 of a certificate, as --list shows it")
    })
}

/// The parsers of this module, for the options of `corosync-qnetd-tool token`.
pub mod token_values {
    use crate::shared::failure::Failure;
    use anyhow::Result;
    use libqdevice::base::Fingerprint;
    use libqdevice::certs::Side;
    use std::time::Duration;

    pub fn host(text: &str) -> Result<(String, u16)> {
        super::host(text.as_ref()).map_err(error)
    }

    pub fn lifetime(text: &str) -> Result<Duration> {
        super::ttl(text.as_ref()).map_err(error)
    }

    pub fn uses(text: &str) -> Result<u32> {
        super::uses(text.as_ref()).map_err(error)
    }

    pub fn fingerprint(text: &str) -> Result<Fingerprint> {
        super::fingerprint(text.as_ref()).map_err(error)
    }

    fn error(failure: Failure) -> anyhow::Error {
        failure.for_tool(Side::Server)
    }
}
