//! Sends an email with the `sendmail` program.

use crate::delivery::{Outcome, Status};
use crate::email::Email;
use crate::host::Host;
use rustix::fs::{Access, Mode, access};
use std::io::{self, Write as _};
use std::os::unix::fs::MetadataExt as _;
use std::process::{Output, Stdio};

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

/// Returns advice if the arbiter's sandbox explains a failure of `sendmail`, whose own complaint is
/// then misleading.
pub(crate) fn sandbox_advice(host: &Host) -> Option<&'static str> {
    let sendmail = host.find("sendmail")?;
    if host.find("nullmailer-queue").is_some() {
        return Some(
            "nullmailer cannot send from the arbiter's systemd sandbox, which ignores setuid bits. \
             Replace it with a mail server that listens on 127.0.0.1, such as Postfix or Exim.",
        );
    }
    let is_setgid = sendmail.metadata().ok()?.mode() & Mode::SGID.bits() != 0;
    let lacks_group = is_setgid
        && host.output("stat", &["-Lc", "%G", sendmail.to_str()?])? == "mail"
        && !host
            .output("id", &["-Gn"])?
            .split(' ')
            .any(|group| group == "mail");
    lacks_group.then_some(
        "sendmail needs the group mail, but the arbiter's systemd sandbox ignores its setgid bit. \
         Run \"usermod -aG mail coroqnetd && systemctl restart corosync-qnetd\".",
    )
}

pub(crate) fn send(host: &Host, email: &Email<'_>, to: &str) -> Outcome {
    let output = match run(host, email, to) {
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
            "sendmail failed for {to} ({}). See the mail log for the reason.",
            output.status
        ));
    }
    Outcome { status, lines }
}

fn run(host: &Host, email: &Email<'_>, to: &str) -> io::Result<Output> {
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
    let mut child = sendmail.arg(to).spawn()?;
    if let Some(mut input) = child.stdin.take() {
        let text = String::from_utf8_lossy(&email.content).replace("\r\n", "\n");
        // If sendmail has stopped reading, its exit status says why.
        let _ = input.write_all(text.as_bytes());
    }
    child.wait_with_output()
}
