//! The file with the recipients and the sender.

use crate::host::Host;
use lettre::Address;
use std::fs;
use std::io::ErrorKind;

pub(crate) const FILE: &str = "/etc/corosync/qdevice-mail.conf";

/// The valid lines apply even if others have mistakes, so that the email reaches somebody.
#[derive(Debug, Default)]
pub(crate) struct Settings {
    /// Addresses, or names of local users. Never empty.
    pub(crate) to: Vec<String>,
    pub(crate) from: Option<String>,
    pub(crate) mistakes: Vec<String>,
}

impl Settings {
    pub(crate) fn read(host: &Host) -> Self {
        let mut settings = Self::default();
        match fs::read(host.path(FILE)) {
            Ok(bytes) => {
                for line in encoding_rs::UTF_8.decode(&bytes).0.lines() {
                    settings.apply(line.trim());
                }
            }
            Err(error) if error.kind() == ErrorKind::NotFound => {}
            Err(error) => settings.mistakes.push(format!(
                "Cannot read {FILE}: {error}. Run chmod 644 {FILE}."
            )),
        }
        if settings.to.is_empty() {
            settings.to.push("root".to_owned());
        }
        settings
    }

    fn apply(&mut self, line: &str) {
        if line.is_empty() || line.starts_with('#') {
            return;
        }
        let (key, value) = line.split_once('=').unwrap_or((line, ""));
        match (key.trim(), address_in(value)) {
            ("to", Some(address)) if self.to.iter().any(|to| to == address) => {}
            ("to", Some(address)) => self.to.push(address.to_owned()),
            ("from", Some(address)) => self.from = Some(address.to_owned()),
            _ => self.mistakes.push(format!(
                "Ignored \"{line}\" in {FILE}. Use to=ADDRESS or from=ADDRESS, with one address \
                 per line."
            )),
        }
    }
}

/// Returns the only address or user name in a value, without quotes and a comment.
fn address_in(value: &str) -> Option<&str> {
    const QUOTES: [char; 2] = ['"', '\''];
    let value = value.trim();
    let closed = value.split_once("\"#").or_else(|| value.split_once("'#"));
    let mut words = closed
        .map_or(value, |(quoted, _)| quoted)
        .split_whitespace();
    let address = words.next()?.trim_matches(QUOTES);
    // sendmail would take some signs for an option, a program or a file.
    let has_valid_start = address.starts_with(|c: char| c.is_alphanumeric() || c == '_')
        || (address.contains('@') && !address.starts_with(['-', '|', '/', '#']));
    let is_valid = has_valid_start
        && with_domain(address, "localhost").is_ok()
        && words.next().is_none_or(|word| word.starts_with('#'));
    is_valid.then_some(address)
}

/// Parses an address. The name of a local user gets `domain`.
pub(crate) fn with_domain(address: &str, domain: &str) -> Result<Address, String> {
    let (user, domain) = address.rsplit_once('@').unwrap_or((address, domain));
    // Some host names have an underscore or a final dot, which the domain of an address must not
    // have.
    Address::new(user, domain.trim_end_matches('.').replace('_', "-")).map_err(|error| {
        format!("Cannot use the address {user}@{domain}: {error}. Set a valid one in {FILE}.")
    })
}
