//! Orders that the daemon carries out after a wait, and only while the command that gave them runs.

use anyhow::{Result, bail};
use qdevice_system::answer::{Failed, Source};
use qdevice_system::ipc_client::{AskError, connect};
use std::io::{self, BufRead as _, BufReader, Read, Write as _};

/// Sends an order. While it waits, the daemon drops it when the returned connection closes.
pub(crate) fn give(daemon: Source<'_>, order: &str) -> Result<impl Read + use<>> {
    let mut connection = connect(daemon.socket()).map_err(Failed::Connect)?;
    connection.write_all(format!("{order} attached\n").as_bytes())?;
    let mut reply = BufReader::new(connection);
    let mut status = String::new();
    reply.read_line(&mut status)?;
    match status.as_str() {
        "OK\n" => Ok(reply),
        "" => Err(AskError::NoAnswer.into()),
        _ => bail!("{}", io::read_to_string(reply)?),
    }
}
