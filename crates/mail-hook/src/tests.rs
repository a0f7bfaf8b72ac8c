//! `tests/packages/mail.sh` also tries the hook with real mail servers.

use crate::email::Input;
use bed::refusing::RefusingPort;
use bed::script;
use std::fs;
use std::io::{BufRead as _, BufReader, Write as _};
use std::net::{TcpListener, TcpStream};
use std::thread;

/// A host whose directory replaces the root, and has the programs that would reach the real mail
/// server or log.
struct Host {
    name: &'static str,
    directory: tempfile::TempDir,
    /// The summary of the email, and the start of its text.
    news: String,
    is_sandboxed: bool,
    only: Option<String>,
    skipped: Vec<String>,
}

impl Host {
    fn new() -> Self {
        let host = Self {
            name: "arbiter",
            directory: tempfile::tempdir().unwrap(),
            news: "n1 is missing".to_owned(),
            is_sandboxed: false,
            only: None,
            skipped: Vec::new(),
        };
        host.program("hostname", "echo arbiter");
        host.program("postconf", "exit 127");
        host.program("postdrop", "exit 127");
        host.program("logger", "exit 0");
        host.program("sendmail", "{ echo \"$@\"; cat; } >sent");
        host
    }

    fn program(&self, name: &str, body: &str) {
        script::install(
            &self.directory.path().join(name),
            0o755,
            &format!("#!/bin/sh\ncd \"${{0%/*}}\"\n{body}\n"),
        );
    }

    fn write(&self, name: &str, text: &str) {
        let path = self.directory.path().join(name);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(path, text).unwrap();
    }

    /// Returns the arguments and the input of the last `sendmail`.
    fn sent(&self) -> String {
        fs::read_to_string(self.directory.path().join("sent")).unwrap_or_default()
    }

    /// Returns the exit status and the output of the hook. Nothing listens for SMTP.
    fn run(&self, event: &str) -> (u8, String) {
        let refusing = RefusingPort::reserve();
        self.run_with_port(event, refusing.address().port(), self.is_sandboxed)
    }

    fn run_with_port(&self, event: &str, smtp_port: u16, is_sandboxed: bool) -> (u8, String) {
        let root = self.directory.path();
        let host = crate::Host {
            name: self.name.to_owned(),
            root: root.to_owned(),
            search_path: format!("{}:/usr/bin:/bin", root.display()).into(),
            smtp_port,
            is_sandboxed,
        };
        let input = Input {
            is_test: event == "hook-test",
            source: "qnetd".to_owned(),
            subject: self.news.clone(),
            text: format!("{}. Check it.", self.news),
            only: self.only.clone(),
            skipped: self.skipped.clone(),
        };
        let mut lines = Vec::new();
        let outcome = crate::run(&host, &input, &mut |line| lines.push(line.to_owned()));
        (
            outcome.status as u8,
            [lines, outcome.lines].concat().join("\n"),
        )
    }

    /// Sends an alarm from the sandbox to a server that has these replies. Returns the exit status,
    /// and what the server has received.
    fn run_with_server(&self, replies: &'static str) -> (u8, String) {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let port = listener.local_addr().unwrap().port();
        let server = thread::spawn(move || serve(&listener.accept().unwrap().0, replies));
        let (status, _) = self.run_with_port(ALARM, port, true);
        (status, server.join().unwrap())
    }
}

/// Sends each reply and reads the next command, or the email after reply 354.
fn serve(mut client: &TcpStream, replies: &str) -> String {
    let (mut reader, mut received) = (BufReader::new(client), String::new());
    for code in replies.split_whitespace() {
        write!(client, "{code}-first\r\n{code} last\r\n").unwrap();
        while reader
            .read_line(&mut received)
            .is_ok_and(|length| length > 0)
        {
            if code != "354" || received.ends_with("\r\n.\r\n") {
                break;
            }
        }
    }
    received
}

const ALARM: &str = "mail";
const SETTINGS: &str = "etc/corosync/qdevice-mail.conf";

#[track_caller]
fn assert_has(text: &str, part: &str) {
    assert!(text.contains(part), "no {part:?} in {text}");
}

#[test]
fn email_has_summary_and_only_the_text() {
    let host = Host::new();
    assert_eq!(host.run(ALARM).0, 0);
    let sent = host.sent();
    assert_has(
        &sent,
        "\nSubject: corosync-qnetd on arbiter: n1 is missing\n",
    );
    assert_has(&sent, "\nAuto-Submitted: auto-generated\n");
    let (_, body) = sent.split_once("\n\n").unwrap();
    assert_eq!(body, "n1 is missing.\nCheck it.\n");
}

#[test]
fn host_name_may_have_an_underscore() {
    let host = Host {
        name: "pve_1",
        ..Host::new()
    };
    assert_eq!(host.run(ALARM).0, 0);
    assert!(host.sent().starts_with("-i root\n"), "{}", host.sent());
}

#[test]
fn mail_name_may_end_with_a_dot() {
    let host = Host::new();
    host.write("etc/mailname", "mailname.example.\n");
    assert_eq!(host.run(ALARM).0, 0);
}

#[test]
fn sender_has_the_best_known_domain() {
    let host = Host::new();
    let sends = |arguments: &str, sender: &str| {
        assert_eq!(host.run(ALARM).0, 0);
        assert!(
            host.sent().starts_with(&format!("{arguments}\n")),
            "{}",
            host.sent()
        );
        assert_has(&host.sent(), &format!("\nFrom: corosync-qnetd <{sender}>"));
        assert_has(
            &host.run_with_server("220 250 250 250 354 250").1,
            &format!("MAIL FROM:<{sender}>"),
        );
    };
    sends("-i root", "root@arbiter");
    host.program("hostname", "echo dns.example");
    sends("-i root", "root@dns.example");
    host.write("etc/mailname", "arbiter\n");
    sends("-i -f root@dns.example root", "root@dns.example");
    host.write("etc/mailname", "mailname.example\n");
    sends("-i root", "root@mailname.example");
    host.program("postconf", "echo origin.example");
    sends("-i root", "root@origin.example");
    host.write(
        SETTINGS,
        "\u{feff}# Ours\r\n\r\nto = \"ops\" # all\nfrom=ha@own.example",
    );
    sends("-i -f ha@own.example ops", "ha@own.example");
}

#[test]
fn reads_settings_of_a67c8df8() {
    let host = Host::new();
    let settings =
        include_str!("../../../tests/programs/released/files/a67c8df8/qdevice-mail.conf");
    host.write(SETTINGS, settings);
    assert_eq!(host.run(ALARM).0, 0);
    assert_has(&host.sent(), "-f cluster@example.org root@example.org");
}

#[test]
fn short_sender_fails_the_test_only_if_relayed() {
    for (file, text, status) in [
        ("etc/aliases", "root: alice", 0),
        ("etc/aliases", "root: ops@example.org", 1),
        (SETTINGS, "to=ops@example.org", 1),
        ("etc/exim4/update-exim4.conf.conf", "dc_smarthost=''", 0),
        (
            "etc/exim4/update-exim4.conf.conf",
            "dc_smarthost='relay'",
            1,
        ),
    ] {
        let host = Host::new();
        host.write(file, text);
        let (found, output) = host.run("hook-test");
        assert_eq!(found, status, "{text}");
        assert_has(&output, "set from=ADDRESS in");
        host.write("etc/mailname", "example.org");
        assert_eq!(host.run("hook-test").0, 0, "{text}");
    }
}

#[test]
fn bad_setting_fails_but_root_gets_the_mail() {
    for line in [
        "to=a@example.org, b@example.org",
        "to=",
        "to=-t",
        "to=-t@example.org",
        "to=#a@example.org",
        "recipient=a",
    ] {
        let host = Host::new();
        host.write(SETTINGS, line);
        let (status, output) = host.run("hook-test");
        assert_eq!(status, 1);
        assert_has(&output, &format!("Ignored \"{line}\""));
        assert_has(&host.sent(), "\nTo: root@arbiter\n");
        // The daemon would repeat a mail after any other status.
        assert_eq!(host.run("mail").0, 78);
    }
}

/// Returns the recipients in the last line for the daemon.
fn deferred(output: &str) -> Option<&str> {
    let mut lines = output.lines().rev();
    lines.find_map(|line| line.strip_prefix("corosync-hook: deferred "))
}

/// Returns a host whose `sendmail` defers `busy`, rejects `unknown`, and lists other recipients.
fn host_with_recipients(recipients: &str) -> Host {
    let host = Host::new();
    let lines: Vec<_> = recipients.split(' ').map(|to| format!("to={to}")).collect();
    host.write(SETTINGS, &lines.join("\n"));
    host.program(
        "sendmail",
        "cat >\"mail-$2\"; case $2 in busy) exit 75;; unknown) exit 67;; esac; echo $2 >>sent",
    );
    host
}

#[test]
fn every_recipient_gets_the_mail_once() {
    let host = host_with_recipients("a@example.org ops ops");
    let (status, output) = host.run(ALARM);
    assert_eq!((status, deferred(&output)), (0, Some("")));
    let mut sent: Vec<String> = host.sent().lines().map(str::to_owned).collect();
    sent.sort();
    assert_eq!(sent, ["a@example.org", "ops"]);
    let mail = fs::read_to_string(host.directory.path().join("mail-ops")).unwrap();
    assert_has(&mail, "\nTo: a@example.org, ops@arbiter\n");
}

#[test]
fn failing_recipient_holds_up_no_other() {
    for (recipients, status, left, sent) in [
        ("busy unknown ops", 75, Some("busy"), "ops\n"),
        ("unknown ops", 78, Some(""), "ops\n"),
        ("busy unknown", 75, None, ""),
    ] {
        let host = host_with_recipients(recipients);
        let (found, output) = host.run(ALARM);
        assert_eq!(
            (found, deferred(&output), &*host.sent()),
            (status, left, sent)
        );
    }
    let (status, output) = host_with_recipients("busy ops").run("hook-test");
    assert_eq!((status, deferred(&output)), (75, None));
    assert_has(&output, "from root@arbiter to ops.");
}

#[test]
fn stalled_recipient_holds_up_no_other() {
    let host = host_with_recipients("slow ops");
    host.program(
        "sendmail",
        "test $2 = ops || timeout 20 sh -c 'until test -e sent; do sleep 0.1; done'
        echo $2 >>sent",
    );
    assert_eq!((host.run(ALARM).0, &*host.sent()), (0, "ops\nslow\n"));
}

#[test]
fn daemon_selects_the_recipients() {
    let mut host = host_with_recipients("late ops");
    host.skipped = vec!["late".to_owned(), "removed".to_owned()];
    assert_eq!(deferred(&host.run(ALARM).1), Some("late"));
    host.skipped.clear();
    for only in ["late", "removed"] {
        host.only = Some(only.to_owned());
        assert_eq!(host.run(ALARM).0, 0);
    }
    assert_eq!(host.sent(), "ops\nlate\n");
}

#[test]
fn accepts_unusual_valid_addresses() {
    for address in [
        "o'brien@example.org",
        "d'arcy.o'neil'@example.org",
        "+4917012345@sms.example.org",
        "ops+db=1/a#b@example.org",
        "{a}!$%&*?^`~|@example.org",
        "ops@[192.0.2.1]",
        "o'brien",
    ] {
        for value in ["A", "'A'", "\"A\"#it's ours", "A # \"#1\""] {
            let (host, value) = (Host::new(), value.replace('A', address));
            host.write(SETTINGS, &format!("to={value}"));
            assert_eq!(host.run(ALARM).0, 0, "{value}");
            assert_has(&host.sent(), &format!("-i {address}\n"));
            assert_has(&host.sent(), &format!("\nTo: {address}"));
        }
    }
}

#[test]
fn encoded_word_stays_text_in_the_subject() {
    let mut host = Host::new();
    host.news = "=?utf-8?q?x?=".to_owned();
    assert_eq!(host.run(ALARM).0, 0);
    // "corosync-qnetd on arbiter: =?utf-8?q?x?=" in base64.
    let subject = "Subject: =?utf-8?b?Y29yb3N5bmMtcW5ldGQgb24gYXJiaXRlcjogPT91dGYtOD9xP3g/?=\n \
        =?utf-8?b?PQ==?=\n";
    assert_has(&host.sent(), subject);
}

#[test]
fn failure_in_the_sandbox_has_advice() {
    let mut host = Host::new();
    let sendmail = host.directory.path().join("sendmail");
    script::install(&sendmail, 0o2755, "#!/bin/sh\necho Complaint >&2; exit 1\n");
    host.program("stat", "echo mail");
    host.program("id", "echo coroqnetd");
    assert_eq!(host.run("hook-test").1, "Complaint");
    host.is_sandboxed = true;
    assert_has(&host.run("hook-test").1, "usermod -aG mail");
    host.program("id", "echo coroqnetd mail");
    assert_eq!(host.run("hook-test").1, "Complaint");
    host.program("nullmailer-queue", "exit 1");
    assert_has(&host.run("hook-test").1, "nullmailer cannot send");
}

/// Checks the limits of RFC 5321 and 5322. dma also refuses a line of exactly 998 bytes.
#[test]
fn message_needs_no_extension_of_smtp() {
    let mut host = Host::new();
    for news in [
        "x".repeat(2_000),
        "K\u{f6}ln \u{1f4a5}".repeat(200),
        "bare\rreturn".to_owned(),
        "=?\r".repeat(200),
    ] {
        host.news = news;
        let (status, received) = host.run_with_server("220 250 250 250 354 250");
        assert_eq!(status, 0);
        let (_, message) = received.split_once("DATA\r\n").unwrap();
        for line in message.split("\r\n") {
            let is_printable = line.bytes().all(|byte| matches!(byte, b' '..=b'~'));
            assert!(is_printable && line.len() < 998, "{line:?}");
        }
        let (header, _) = message.split_once("\r\n\r\n").unwrap();
        for name in ["From", "To", "Subject", "Date", "Message-ID"] {
            assert_eq!(header.matches(&format!("{name}: ")).count(), 1, "{header}");
        }
    }
}

#[test]
fn only_temporary_failures_ask_for_a_retry() {
    let host = Host::new();
    for (of_sendmail, status) in [(75, 75), (69, 75), (67, 1)] {
        host.program("sendmail", &format!("exit {of_sendmail}"));
        assert_eq!(host.run(ALARM).0, status, "{of_sendmail}");
    }
    for (replies, status) in [
        ("", 75),
        ("421", 75),
        ("220 250 250 451", 75),
        ("220 250 250 250 354", 75),
        ("220 250 504", 1),
        ("220 250 250 550 550", 1),
        ("220 250 250 501 250 354 250", 0),
    ] {
        assert_eq!(host.run_with_server(replies).0, status, "{replies}");
    }
}

#[test]
fn sandbox_uses_only_an_unprivileged_sendmail() {
    let mut host = Host::new();
    host.is_sandboxed = true;
    script::install(
        &host.directory.path().join("postdrop"),
        0o2755,
        "#!/bin/sh\n",
    );
    assert_eq!((host.run(ALARM).0, host.sent()), (75, String::new()));
    host.program("postdrop", "exit 127");
    assert_eq!(host.run(ALARM).0, 0);
    assert_has(&host.sent(), "n1 is missing");
}
