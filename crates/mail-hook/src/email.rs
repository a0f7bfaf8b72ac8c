//! Builds the email from the daemon's text, and chooses its sender.

use crate::host::{Host, has_full_domain};
use crate::settings::with_domain;
use email_encoding::headers::{rfc2047, writer::EmailWriter};
use lettre::Message;
use lettre::message::header::{ContentType, HeaderName, HeaderValue};
use lettre::message::{Mailbox, SinglePart};
use std::time::{SystemTime, UNIX_EPOCH};
use std::{env, fmt, process};

/// The environment of the hook.
#[derive(Debug)]
pub(crate) struct Input {
    /// Whether an administrator has run `test-hooks`.
    pub(crate) is_test: bool,
    /// `qnetd` or `qdevice`.
    pub(crate) source: String,
    pub(crate) subject: String,
    pub(crate) text: String,
    /// The only recipient, if the daemon repeats an email that the others already have.
    pub(crate) only: Option<String>,
    /// Recipients that must get an older email first.
    pub(crate) skipped: Vec<String>,
}

impl Input {
    /// Returns `None` for single events, which a wrapper or a second copy of this hook gets.
    pub(crate) fn from_environment() -> Option<Self> {
        let variable = |name: &str| env::var(format!("COROSYNC_EVENT{name}")).unwrap_or_default();
        let (is_test, subject) = match variable("").as_str() {
            "mail" => (false, variable("_SUMMARY")),
            "hook-test" => (true, variable("")),
            _ => return None,
        };
        Some(Self {
            is_test,
            source: variable("_SOURCE"),
            subject,
            text: variable("_TEXT"),
            only: env::var("COROSYNC_EVENT_TO").ok(),
            skipped: variable("_SKIP")
                .split_whitespace()
                .map(str::to_owned)
                .collect(),
        })
    }
}

#[derive(Debug)]
pub(crate) struct Sender {
    pub(crate) address: String,
    /// Whether `sendmail` must be given the address. Otherwise it knows best: msmtp, for example,
    /// has the only sender that its provider accepts.
    pub(crate) overrides_sendmail: bool,
}

impl Sender {
    /// Prefers a full domain name, because relays reject a sender without one.
    pub(crate) fn choose(host: &Host, configured: Option<&str>) -> Self {
        if let Some(address) = configured {
            return Self {
                address: address.to_owned(),
                overrides_sendmail: true,
            };
        }
        let is_full = |domain: &String| domain.contains('.');
        let of_mail_server = host.mail_domain();
        let is_too_short = of_mail_server
            .as_ref()
            .is_some_and(|domain| !is_full(domain));
        // DNS is asked last, because it may be part of the outage.
        let full = of_mail_server
            .into_iter()
            .chain([host.name.clone()])
            .find(is_full)
            .or_else(|| {
                host.output("timeout", &["30", "hostname", "-f"])
                    .filter(is_full)
            });
        Self {
            overrides_sendmail: is_too_short && full.is_some(),
            address: format!("root@{}", full.as_ref().unwrap_or(&host.name)),
        }
    }

    pub(crate) fn has_full_domain(&self) -> bool {
        has_full_domain(&self.address)
    }
}

#[derive(Debug)]
pub(crate) struct Email<'a> {
    pub(crate) sender: &'a Sender,
    /// The domain of the sender, or the name of the host.
    pub(crate) domain: String,
    /// Header and body, with CRLF at the end of each line.
    pub(crate) content: Vec<u8>,
}

impl<'a> Email<'a> {
    pub(crate) fn new(
        host: &Host,
        input: &Input,
        sender: &'a Sender,
        recipients: &[String],
    ) -> Result<Self, String> {
        let daemon = format!("corosync-{}", input.source);
        let from = with_domain(&sender.address, &host.name)?;
        let domain = from.domain().to_owned();
        let subject: String = input.subject.chars().take(MAX_SUBJECT).collect();
        let subject = format!("{daemon} on {}: {}", host.name, subject.replace('\n', " "));
        let subject = subject_header(subject)
            .map_err(|error| format!("Cannot encode the subject: {error}"))?;
        #[expect(clippy::disallowed_methods, reason = "it only makes the id unique")]
        let now = SystemTime::now().duration_since(UNIX_EPOCH);
        let id = format!(
            "<{}.{}@{domain}>",
            now.unwrap_or_default().as_nanos(),
            process::id()
        );
        let automatic = HeaderName::new_from_ascii_str("Auto-Submitted");
        let mut message = Message::builder()
            .raw_header(subject)
            .from(Mailbox::new(Some(daemon), from))
            .message_id(Some(id))
            .raw_header(HeaderValue::new(automatic, "auto-generated".to_owned()));
        for recipient in recipients {
            message = message.to(with_domain(recipient, &host.name)?.into());
        }
        let body = SinglePart::builder()
            .header(ContentType::TEXT_PLAIN)
            .body(input.text.replace(". ", ".\n"));
        let message = message
            .singlepart(body)
            .map_err(|error| format!("Cannot create the email: {error}"))?;
        Ok(Self {
            sender,
            domain,
            content: message.formatted(),
        })
    }
}

/// Encodes a subject that looks like an encoded word of RFC 2047. lettre would leave it as it is,
/// and mail readers would then decode it.
fn subject_header(text: String) -> Result<HeaderValue, fmt::Error> {
    let name = HeaderName::new_from_ascii_str("Subject");
    if !text.contains("=?") {
        return Ok(HeaderValue::new(name, text));
    }
    let mut encoded = String::new();
    rfc2047::encode(
        &text,
        &mut EmailWriter::new(&mut encoded, "Subject: ".len(), 0, false),
    )?;
    Ok(HeaderValue::dangerous_new_pre_encoded(name, text, encoded))
}

/// Maximum number of characters that the subject takes from the daemon's summary.
const MAX_SUBJECT: usize = 400;
