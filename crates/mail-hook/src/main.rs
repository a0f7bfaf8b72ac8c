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
use std::io::{self, Write as _};
use std::process::ExitCode;
use std::sync::mpsc;
use std::thread;

const SINGLE_EVENT: &str = "Sent no email, because the mail hook was run with a single event. Only \
    the first hook with the line \"# corosync-hook: mail\" gets emails. Add that line to your \
    wrapper, or remove the other hooks that have it.";

fn main() -> ExitCode {
    let Some(input) = Input::from_environment() else {
        Host::this().log(SINGLE_EVENT);
        return ExitCode::FAILURE;
    };
    // The daemon may have stopped reading, which must not end the delivery.
    let mut print = |line: &str| drop(writeln!(io::stdout(), "{line}"));
    let outcome = run(&Host::this(), &input, &mut print);
    // test-hooks shows the standard output.
    for line in &outcome.lines {
        print(line);
    }
    ExitCode::from(outcome.status as u8)
}

fn run(host: &Host, input: &Input, print: &mut dyn FnMut(&str)) -> Outcome {
    let settings = Settings::read(host);
    let mut recipients = settings.to.clone();
    if let Some(only) = &input.only {
        recipients.retain(|to| to == only);
    }
    let sender = Sender::choose(host, settings.from.as_deref());
    let (sent, accepted) = match Email::new(host, input, &sender, &settings.to) {
        Ok(email) => send_to_each(host, input, &email, &recipients, print),
        Err(reason) => (Outcome::new(Status::Failed, reason), Vec::new()),
    };
    let mut status = sent.status;
    if status == Status::Sent && !settings.mistakes.is_empty() {
        status = Status::SentDespiteMistake;
    }
    let mut lines = [settings.mistakes, sent.lines].concat();
    for line in &lines {
        host.log(line);
    }
    if accepted.is_empty() {
        return Outcome { status, lines };
    }
    lines.push(format!(
        "The local mail server has accepted an email from {} to {}.",
        sender.address,
        accepted.join(" ")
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

/// Sends to all recipients at once and separately, so that none waits for another or fails with it.
/// Also returns those that have the email.
fn send_to_each<'a>(
    host: &Host,
    input: &Input,
    email: &Email<'_>,
    recipients: &'a [String],
    print: &mut dyn FnMut(&str),
) -> (Outcome, Vec<&'a str>) {
    let mut deferred: Vec<&str> = recipients.iter().map(String::as_str).collect();
    let (mut accepted, mut lines) = (Vec::new(), Vec::new());
    thread::scope(|scope| {
        let (sender, results) = mpsc::channel();
        for to in recipients.iter().filter(|to| !input.skipped.contains(to)) {
            let sender = sender.clone();
            scope.spawn(move || sender.send((to.as_str(), send(host, input, email, to))));
        }
        drop(sender);
        for (to, outcome) in results {
            if outcome.status == Status::Sent {
                accepted.push(to);
            }
            if outcome.status != Status::TryAgain {
                deferred.retain(|other| *other != to);
            }
            // The daemon needs this at once, because it ends the hook if another recipient stalls.
            if !accepted.is_empty() && !input.is_test {
                print(&format!("corosync-hook: deferred {}", deferred.join(" ")));
            }
            for line in outcome.lines {
                if !lines.contains(&line) {
                    lines.push(line);
                }
            }
        }
    });
    let status = if accepted.len() == recipients.len() {
        Status::Sent
    } else if !deferred.is_empty() {
        // If a wrapper discards the list, the daemon then sends duplicates rather than nothing.
        Status::TryAgain
    } else if accepted.is_empty() {
        Status::Failed
    } else {
        Status::SentDespiteMistake
    };
    (Outcome { status, lines }, accepted)
}

/// Uses SMTP in the arbiter's sandbox, which denies the privileges that `sendmail` usually needs.
fn send(host: &Host, input: &Input, email: &Email<'_>, to: &str) -> Outcome {
    if !host.is_sandboxed {
        return sendmail::send(host, email, to);
    }
    match smtp::send(host.smtp_port, email, to) {
        Some(outcome) => outcome,
        None if sendmail::needs_privileges(host) => Outcome::new(
            Status::TryAgain,
            "Cannot connect to the mail server on 127.0.0.1, port 25. Make sure that it is \
             running and listening on that address.",
        ),
        None => {
            let mut outcome = sendmail::send(host, email, to);
            if outcome.status != Status::Sent && input.source == "qnetd" {
                if let Some(advice) = sendmail::sandbox_advice(host) {
                    outcome.lines = vec![advice.to_owned()];
                }
            }
            outcome
        }
    }
}
