//! Parsers for the values of command line options.

use crate::shared::failure::Failure;
use libqdevice::base::Fingerprint;
pub use qdevice_pki::certs::Days;
use qdevice_pki::certs::{CertError, CertifiedName, KeyKind, parse_address};
use qdevice_system::options::Given;
use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt as _;
use std::path::PathBuf;
use std::time::Duration;

/// Handling of a database or certificate that already exists.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Existing {
    /// Keep it, and create no new one.
    Keep,
    /// Create a new one. The old one stays under another name, or until it expires.
    Replace,
}

impl Existing {
    pub const fn replace_if(replaces: bool) -> Self {
        if replaces { Self::Replace } else { Self::Keep }
    }
}

/// Fails if the value of an option is invalid, even if a later option replaces it or the operation
/// does not use it.
pub fn check_value(Given { long, value, .. }: &Given) -> Result<(), Failure> {
    match long.as_deref() {
        Some("key-type") => parse(value, key_kind).map(drop),
        Some("days") => parse(value, days).map(drop),
        Some("database") => directory(value).map(drop),
        Some(_) | None => Ok(()),
    }
}

/// Fails if an option is misplaced: it is given without one of the operations that use it.
pub fn only_with(option: &str, operations: &str, is_misplaced: bool) -> Result<(), Failure> {
    if is_misplaced {
        let text = format!("Option {option} is only valid with {operations}");
        return Err(Failure::usage(text));
    }
    Ok(())
}

/// Checks the cluster name of option `-n`.
pub fn cluster_name(name: &OsStr) -> Result<CertifiedName, Failure> {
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

/// Returns the absolute path of a directory, so that commands in messages work in every working
/// directory.
pub fn directory(value: &OsStr) -> Result<PathBuf, Failure> {
    std::path::absolute(value)
        .map_err(|_| Failure::usage("The path of the database directory is empty"))
}

/// The signature that clap takes, so `corosync-qnetd-tool` has the same parsers.
pub type Parser<T> = fn(&str) -> Result<T, String>;

pub fn parse<T>(value: &OsStr, parser: Parser<T>) -> Result<T, Failure> {
    parser(&value.to_string_lossy()).map_err(Failure::usage)
}

pub fn key_kind(text: &str) -> Result<KeyKind, String> {
    let names = KeyKind::NAMES.map(|(name, _)| name).join(", ");
    KeyKind::named(text.trim()).ok_or_else(|| format!("The key type must be one of {names}"))
}

pub fn days(text: &str) -> Result<Days, String> {
    match text.trim().parse() {
        Ok(days @ 1..=MOST_DAYS) => Ok(Days::new(days)),
        _ => Err(format!("The number of days must be from 1 to {MOST_DAYS}")),
    }
}

/// Longest lifetime in days: 100 years, which is also the default.
const MOST_DAYS: u32 = 36525;

pub fn host(text: &str) -> Result<(String, u16), String> {
    let address = parse_address(text.trim()).map(|(host, port)| (host, port.unwrap_or(5403)));
    address.ok_or_else(|| "The address must be HOST, HOST:PORT or [IPV6]:PORT".to_owned())
}

/// Parses a duration: a number of seconds, or a number with the unit `s`, `m`, `h` or `d`.
pub fn ttl(text: &str) -> Result<Duration, String> {
    let text = text.trim();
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
    Err("The lifetime must be a duration such as 30m, 1h or 2d, and at most 30d".to_owned())
}

pub fn uses(text: &str) -> Result<u32, String> {
    match text.trim().parse() {
        Ok(uses @ 1..=MOST_USES) => Ok(uses),
        _ => Err(format!("The number of nodes must be from 1 to {MOST_USES}")),
    }
}

/// Longest lifetime of a token.
const MOST_TTL_SECONDS: u64 = 30 * 24 * 60 * 60;

/// Largest number of nodes that can use a token.
const MOST_USES: u32 = 1000;

pub fn fingerprint(text: &str) -> Result<Fingerprint, String> {
    let rule = "The fingerprint must be the SHA-256 hash of a certificate, as shown by certs list";
    text.parse().map_err(|_| rule.to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_fingerprint_with_capitals_and_colons() {
        let written = "AB:".repeat(31) + "AB";
        assert_eq!(fingerprint(&written).unwrap().0, [0xab; 32]);
    }

    #[test]
    fn limits_lifetime_of_token() {
        assert_eq!(ttl("30d"), Ok(Duration::from_secs(MOST_TTL_SECONDS)));
        assert!(ttl("31d").is_err() && ttl("2w").is_err());
    }
}
