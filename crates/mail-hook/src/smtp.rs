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
pub(crate) fn send(port: u16, email: &Email<'_>, to: &str) -> Option<Outcome> {
    let name = ClientId::Domain(email.domain.clone());
    let result = SmtpConnection::connect((Ipv4Addr::LOCALHOST, port), None, &name, None, None)
        .and_then(|mut server| {
            let result = transfer(&mut server, email, to);
            // The result is known, so a server that stalls now must not cause a second email.
            if server.set_timeout(Some(Duration::from_secs(1))).is_ok() {
                let _ = server.quit();
            }
            result
        });
    match result {
        Ok(()) => Some(Outcome {
            status: Status::Sent,
            lines: Vec::new(),
        }),
        Err(error) if is_refused(&error) => None,
        Err(error) => {
            let status = if error.is_permanent() {
                Status::Failed
            } else {
                Status::TryAgain
            };
            let reason = format!("The mail server has not accepted the email to {to}: {error}");
            Some(Outcome::new(status, reason))
        }
    }
}

fn is_refused(error: &Error) -> bool {
    let cause: Option<&io::Error> = error.source().and_then(|cause| cause.downcast_ref());
    cause.is_some_and(|cause| cause.kind() == io::ErrorKind::ConnectionRefused)
}

/// Sends each command itself, because lettre's transport needs a domain for local users.
fn transfer(server: &mut SmtpConnection, email: &Email<'_>, to: &str) -> Result<(), Error> {
    server.command(format!("MAIL FROM:<{}>\r\n", email.sender.address))?;
    add_recipient(server, to)?;
    server.command(Data)?;
    server.message(&email.content)?;
    Ok(())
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
