//! Reads a token from the command line or the standard input.

use crate::shared::failure::Failure;
use libqdevice::base::StoredFault;
use qdevice_pki::certs::JoinToken;
use std::ffi::OsStr;
use std::io::{self, BufRead as _, IsTerminal as _, Read as _};

/// Maximum length of the text in which a token is searched, in bytes.
const MAX_INPUT: u64 = 64 * 1024;

/// Parses the token of a command line. `-` stands for the standard input.
pub(crate) fn token_of(argument: &OsStr) -> Result<JoinToken, Failure> {
    let token = if argument == "-" {
        read_token()?
    } else {
        JoinToken::parse(&argument.to_string_lossy())
    };
    token.map_err(|fault| {
        Failure::usage(match fault {
            StoredFault::Damaged(_) => {
                "This token is damaged: a character is wrong or missing. Copy the whole line. An address cannot be used as a \
                 token; to get one, run corosync-qnetd-tool token CLUSTER on the arbiter host."
                    .to_owned()
            }
            StoredFault::Version { .. } => format!(
                "This token cannot be used: {fault}. Update corosync-qdevice on this node first."
            ),
        })
    })
}

/// Reads lines until they contain a token. On a terminal, an empty line ends the input.
fn read_token() -> Result<Result<JoinToken, StoredFault>, Failure> {
    let is_terminal = io::stdin().is_terminal();
    let mut input = io::stdin().lock().take(MAX_INPUT);
    let mut text = Vec::new();
    loop {
        let start = text.len();
        let read = input.read_until(b'\n', &mut text);
        read.map_err(|error| Failure::usage(format!("Cannot read the token: {error}")))?;
        let token = JoinToken::parse(&String::from_utf8_lossy(&text));
        let is_empty = text[start..].trim_ascii().is_empty();
        if token.is_ok() || text.len() == start || is_terminal && is_empty {
            return Ok(token);
        }
    }
}
