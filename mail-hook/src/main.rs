//! The mail hook, which hands an email of a daemon to the mail server of its host.
//!
//! The daemon decides what to send and when. `docs/reference/hooks.md` describes the input and the
//! exit statuses.

mod delivery;
mod email;
mod host;
mod sendmail;
mod settings;
mod smtp;
#[cfg(test)]
mod tests;

use delivery::{Outcome, Status};
use email::{Email, Input, Sender};
use host::Host;
use settings::Settings;
use std::process::ExitCode;

const SINGLE_EVENT: &str = "Sent no email, because the mail hook was run with a single event. Only \
    the first hook with the line \"# corosync-hook: mail\" gets emails. Add that line to your \
    wrapper, or remove the other hooks that have it.";

fn main() -> ExitCode {
    let Some(input) = Input::from_environment() else {
        Host::this().log(SINGLE_EVENT);
        return ExitCode::FAILURE;
    };
    let outcome = run(&Host::this(), &input);
    // test-hooks shows the standard output.
    for line in &outcome.lines {
        println!("{line}");
    }
    ExitCode::from(outcome.status as u8)
}

fn run(host: &Host, input: &Input) -> Outcome {
    let settings = Settings::read(host);
    let sender = Sender::choose(host, settings.from.as_deref());
    let sent = match Email::new(host, input, &sender, &settings.to) {
        Ok(email) => send(host, &email),
        Err(reason) => Outcome::new(Status::Failed, reason),
    };
    let mut status = sent.status;
    if status == Status::Sent && !settings.mistakes.is_empty() {
        status = Status::SentDespiteMistake;
    }
    let mut lines = [settings.mistakes, sent.lines].concat();
    for line in &lines {
        host.log(line);
    }
    if matches!(status, Status::Failed | Status::TryAgain) {
        return Outcome { status, lines };
    }
    lines.push(format!(
        "The local mail server has accepted an email from {} to {}.",
        sender.address,
        settings.to.join(" ")
    ));
    if input.is_test && !sender.has_full_domain() {
        lines.push(format!(
            "Other mail servers may reject that sender, because it has no fully qualified domain \
             name. To change the sender, set from=ADDRESS in {}.",
            settings::FILE
        ));
        if host.relays_mail_to(&settings.to) {
            status = Status::Failed;
        }
    }
    if input.is_test && status == Status::SentDespiteMistake {
        status = Status::Failed;
    }
    Outcome { status, lines }
}

/// Uses SMTP in the arbiter's sandbox, which denies the privileges that `sendmail` usually needs.
fn send(host: &Host, email: &Email<'_>) -> Outcome {
    if !host.is_sandboxed {
        return sendmail::send(host, email);
    }
    match smtp::send(host.smtp_port, email) {
        Some(outcome) => outcome,
        None if sendmail::needs_privileges(host) => Outcome::new(
            Status::TryAgain,
            "Cannot connect to the mail server on 127.0.0.1, port 25. Make sure that it is \
             running and listening on that address.",
        ),
        None => sendmail::send(host, email),
    }
}
