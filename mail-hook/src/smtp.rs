//! Sends an email to the mail server on the loopback address.

use crate::delivery::{Outcome, Status};
use crate::email::Email;
use lettre::transport::smtp::Error;
use lettre::transport::smtp::client::SmtpConnection;
use lettre::transport::smtp::commands::Data;
use lettre::transport::smtp::extension::ClientId;
use std::error::Error as _;
use std::io;
use std::net::Ipv4Addr;
use std::time::Duration;

/// Returns `None` if no mail server is listening. The daemon limits the time.
pub(crate) fn send(port: u16, email: &Email<'_>) -> Option<Outcome> {
    let name = ClientId::Domain(email.domain.clone());
    let mut lines = Vec::new();
    let result = SmtpConnection::connect((Ipv4Addr::LOCALHOST, port), None, &name, None, None)
        .and_then(|mut server| transfer(&mut server, email, &mut lines));
    let status = match result {
        Ok(status) => status,
        Err(error) if is_refused(&error) => return None,
        Err(error) => {
            lines.push(format!(
                "The mail server has not accepted the email: {error}"
            ));
            if error.is_permanent() {
                Status::Failed
            } else {
                Status::TryAgain
            }
        }
    };
    Some(Outcome { status, lines })
}

fn is_refused(error: &Error) -> bool {
    let cause: Option<&io::Error> = error.source().and_then(|cause| cause.downcast_ref());
    cause.is_some_and(|cause| cause.kind() == io::ErrorKind::ConnectionRefused)
}

/// Sends each command itself, because lettre's transport needs a domain for local users, and gives
/// up if one recipient is rejected.
fn transfer(
    server: &mut SmtpConnection,
    email: &Email<'_>,
    rejections: &mut Vec<String>,
) -> Result<Status, Error> {
    server.command(format!("MAIL FROM:<{}>\r\n", email.sender.address))?;
    for to in email.recipients {
        match add_recipient(server, to) {
            Err(error) if error.is_permanent() => {
                rejections.push(format!("The mail server has rejected {to}: {error}"));
            }
            result => result?,
        }
    }
    if rejections.len() == email.recipients.len() {
        return Ok(Status::Failed);
    }
    server.command(Data)?;
    server.message(&email.content)?;
    // The email is accepted, so a server that stalls now must not cause a second one.
    if server.set_timeout(Some(Duration::from_secs(1))).is_ok() {
        let _ = server.quit();
    }
    Ok(if rejections.is_empty() {
        Status::Sent
    } else {
        Status::SentDespiteMistake
    })
}

fn add_recipient(server: &mut SmtpConnection, to: &str) -> Result<(), Error> {
    match server.command(format!("RCPT TO:<{to}>\r\n")) {
        // Exim accepts a local user only with a domain.
        Err(error) if error.is_permanent() && !to.contains('@') => {
            add_recipient(server, &format!("{to}@localhost"))
        }
        result => result.map(drop),
    }
}
