//! Sends an email with the `sendmail` program.

use crate::delivery::{Outcome, Status};
use crate::email::Email;
use crate::host::Host;
use rustix::fs::{Access, Mode, access};
use std::io::{self, Write as _};
use std::os::unix::fs::MetadataExt as _;
use std::process::{Output, Stdio};
use std::slice;

pub(crate) fn send(host: &Host, email: &Email<'_>) -> Outcome {
    let mut outcome = submit(host, email, email.recipients);
    // dma refuses the whole email if one recipient is unknown.
    if outcome.status == Status::Failed && email.recipients.len() > 1 {
        for recipient in email.recipients {
            if submit(host, email, slice::from_ref(recipient)).status == Status::Sent {
                outcome.status = Status::SentDespiteMistake;
            }
        }
    }
    outcome
}

/// Whether `sendmail` fails in a sandbox. That of Postfix hangs there, and that of Exim fails.
pub(crate) fn needs_privileges(host: &Host) -> bool {
    let has_bit = |program, bit: Mode| {
        let metadata = host.find(program).and_then(|path| path.metadata().ok());
        metadata.is_some_and(|file| file.mode() & bit.bits() != 0)
    };
    let can_queue = access(host.path("/var/spool/postfix/maildrop"), Access::WRITE_OK).is_ok();
    (has_bit("postdrop", Mode::SGID) && !can_queue)
        || (has_bit("sendmail", Mode::SUID) && !rustix::process::geteuid().is_root())
}

fn submit(host: &Host, email: &Email<'_>, recipients: &[String]) -> Outcome {
    let output = match run(host, email, recipients) {
        Ok(output) => output,
        Err(error) => {
            let reason = format!("Cannot run sendmail: {error}. Install a mail server.");
            return Outcome::new(Status::Failed, reason);
        }
    };
    let complaints = String::from_utf8_lossy(&output.stderr);
    let mut lines: Vec<String> = complaints.lines().map(str::to_owned).collect();
    let status = match output.status.code() {
        Some(0) => Status::Sent,
        // Waiting does not fix a wrong address or configuration. [sysexits.h]
        Some(64 | 65 | 67 | 77 | 78) => Status::Failed,
        Some(_) | None => Status::TryAgain,
    };
    if status != Status::Sent && lines.is_empty() {
        lines.push(format!(
            "sendmail failed ({}). See the mail log for the reason.",
            output.status
        ));
    }
    Outcome { status, lines }
}

fn run(host: &Host, email: &Email<'_>, recipients: &[String]) -> io::Result<Output> {
    let mut sendmail = host.command("sendmail");
    sendmail
        .arg("-i")
        .stdin(Stdio::piped())
        .stdout(Stdio::null());
    // SELinux logs a denial if Postfix's postdrop inherits a pipe of this hook.
    if host.path("/sys/fs/selinux/enforce").exists() && host.find("postdrop").is_some() {
        sendmail.stderr(Stdio::null());
    } else {
        sendmail.stderr(Stdio::piped());
    }
    if email.sender.overrides_sendmail {
        sendmail.args(["-f", &email.sender.address]);
    }
    let mut child = sendmail.args(recipients).spawn()?;
    if let Some(mut input) = child.stdin.take() {
        let text = String::from_utf8_lossy(&email.content).replace("\r\n", "\n");
        // If sendmail has stopped reading, its exit status says why.
        let _ = input.write_all(text.as_bytes());
    }
    child.wait_with_output()
}
