//! The mail hook. `tests/packages/mail.sh` tries it with real mail servers, and in the sandbox of
//! the arbiter.

use openssl::base64::decode_block;
use std::fs;
use std::io::{Read as _, Write as _};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::process::Command;
use std::thread;
use test_support::refusing::RefusingPort;
use test_support::script;

/// A host named `arbiter`. Its directory replaces `/etc`, `/proc`, `/var` and the programs that
/// would reach the real mail server or log.
struct Host {
    directory: tempfile::TempDir,
    /// The summary of the event, and the start of its text.
    news: String,
}

impl Host {
    fn new() -> Self {
        let host = Self {
            directory: tempfile::tempdir().unwrap(),
            news: "n1 is missing".to_owned(),
        };
        host.program("uname", "echo arbiter");
        host.program("hostname", "echo arbiter");
        host.program("postconf", "exit 127");
        host.program("postdrop", "exit 127");
        host.program("logger", "cat >log");
        host.program("sendmail", "{ echo \"$@\"; cat; } >sent");
        host.write("proc/self/status", "NoNewPrivs: 0");
        host
    }

    fn program(&self, name: &str, body: &str) {
        script::install(
            &self.directory.path().join(name),
            0o755,
            &format!("#!/bin/sh\n{body}\n"),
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
    fn run(&self, event: &str) -> (i32, String) {
        self.run_with_port(event, RefusingPort::reserve().address().port())
    }

    fn run_with_port(&self, event: &str, port: u16) -> (i32, String) {
        let hook = include_str!("../../../../examples/hooks/mail");
        assert!(hook.contains("/127.0.0.1/25;"));
        let mut hook = hook.replace("/127.0.0.1/25;", &format!("/127.0.0.1/{port};"));
        let root = self.directory.path().display();
        for directory in ["/var/", "/etc/", "/proc/"] {
            hook = hook.replace(directory, &format!("{root}{directory}"));
        }
        let output = Command::new("/bin/bash")
            .args(["-c", &hook])
            .current_dir(self.directory.path())
            .env_clear()
            .env("PATH", format!("{root}:/usr/bin:/bin"))
            .env("TZ", "UTC")
            .env("COROSYNC_EVENT", event)
            .env("COROSYNC_EVENT_SOURCE", "qnetd")
            .env("COROSYNC_EVENT_AT_MS", "86400000")
            .env("COROSYNC_EVENT_CLUSTER", "K")
            .env("COROSYNC_EVENT_NEW", "degraded")
            .env("LANG", "C.UTF-8")
            .env("COROSYNC_EVENT_TEXT", format!("{}. Check it.", self.news))
            .env("COROSYNC_EVENT_SUMMARY", &self.news)
            .env("COROSYNC_EVENT_JSON", "{\"node\":1}")
            .output()
            .unwrap();
        (
            output.status.code().unwrap(),
            String::from_utf8(output.stdout).unwrap(),
        )
    }

    /// Sends an alarm from the sandbox to a server that has these replies. Returns the exit status,
    /// and what the server has received.
    fn run_with_server(&self, replies: &'static str) -> (i32, String) {
        self.write("proc/self/status", "NoNewPrivs: 1");
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let port = listener.local_addr().unwrap().port();
        let accepting = listener.try_clone().unwrap();
        let server = thread::spawn(move || {
            let (mut client, _) = accepting.accept().unwrap();
            for code in replies.split_whitespace() {
                write!(client, "{code}-first\r\n{code} last\r\n").unwrap();
            }
            client.shutdown(Shutdown::Write).unwrap();
            let mut received = String::new();
            client.read_to_string(&mut received).unwrap();
            received
        });
        let (status, _) = self.run_with_port(ALARM, port);
        // This ends the server if the hook has not connected.
        let _ = TcpStream::connect(("127.0.0.1", port));
        (status, server.join().unwrap())
    }
}

const ALARM: &str = "health-changed";
const SETTINGS: &str = "etc/corosync/qdevice-mail.conf";

#[track_caller]
fn assert_has(text: &str, part: &str) {
    assert!(text.contains(part), "no {part:?} in {text}");
}

#[test]
fn reports_health_and_no_steps() {
    let host = Host::new();
    for event in ["vote-changed", "quorum-changed", "node-disconnected"] {
        assert_eq!((host.run(event).0, host.sent()), (0, String::new()));
    }
    assert_eq!(host.run(ALARM).0, 0);
    assert_has(&host.sent(), ": cluster K: n1 is missing (degraded)\n");
    assert_has(&host.sent(), "\nDate: Fri, 02 Jan 1970 00:00:00 +0000\n");
    assert_has(
        &host.sent(),
        "\n\nn1 is missing.\nCheck it.\n\n{\"node\":1}\n",
    );
    assert_eq!(host.run("mail").0, 0);
    assert_has(&host.sent(), " on arbiter: n1 is missing\n");
    assert_eq!(host.run("hook-test").0, 0);
    assert_has(&host.sent(), ": hook-test\n");
}

#[test]
fn sender_has_the_best_known_domain() {
    let host = Host::new();
    let sends = |arguments: &str, sender: &str| {
        host.write("proc/self/status", "NoNewPrivs: 0");
        assert_eq!(host.run(ALARM).0, 0);
        assert_has(
            &host.sent(),
            &format!("{arguments}\nFrom: corosync-qnetd <{sender}>"),
        );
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
        "# Ours\r\n\r\nto = \"ops\" # all\nfrom=ha@own.example",
    );
    sends("-i -f ha@own.example ops", "ha@own.example");
}

#[test]
fn reads_settings_of_a67c8df8() {
    let host = Host::new();
    let settings = include_str!("../../../released/files/a67c8df8/qdevice-mail.conf");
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
        "recipient=a",
    ] {
        let host = Host::new();
        host.write(SETTINGS, line);
        let (status, output) = host.run(ALARM);
        assert_eq!(status, 1);
        assert_has(&output, &format!("Ignored \"{line}\""));
        assert_has(&host.sent(), "\nTo: root@arbiter\n");
        // The daemon would repeat a mail after any other status.
        assert_eq!(host.run("mail").0, 78);
    }
}

#[test]
fn every_recipient_gets_the_mail() {
    let host = Host::new();
    host.write(SETTINGS, "to=a@example.org\nto=ops\n");
    assert_eq!(host.run(ALARM).0, 0);
    assert_has(&host.sent(), "-i a@example.org ops\n");
    assert_has(&host.sent(), "\nTo: a@example.org,\n ops@arbiter\n");
    let (status, received) = host.run_with_server("220 250 250 250 250 354 250");
    assert_has(&received, "TO:<a@example.org>\r\nRCPT TO:<ops>\r\nDATA");
    assert_eq!(status, 0);
    // The first one is rejected, so the run fails, but the second one gets the mail.
    let (status, received) = host.run_with_server("220 250 250 550 250 354 250");
    assert_has(&received, "RCPT TO:<ops>\r\nDATA");
    assert_eq!(status, 1);

    host.write("proc/self/status", "NoNewPrivs: 0");
    host.program(
        "sendmail",
        "cat >/dev/null; test \"$*\" = '-i ops' || exit 65; echo ops >sent",
    );
    assert_eq!((host.run("mail").0, host.sent()), (78, "ops\n".to_owned()));
}

/// Checks the limits of RFC 5321 and 5322. dma also refuses a line of exactly 998 bytes.
#[test]
fn message_needs_no_extension_of_smtp() {
    let mut host = Host::new();
    for (news, is_encoded) in [
        ("x".repeat(2_000), false),
        ("K\u{f6}ln \u{1f4a5}".repeat(200), true),
        ("bare\rreturn".to_owned(), true),
    ] {
        host.news = news;
        let (status, received) = host.run_with_server("220 250 250 250 354 250");
        assert_eq!(status, 0);
        let (_, message) = received.split_once("DATA\r\n").unwrap();
        for line in message.split("\r\n") {
            let is_printable = line.bytes().all(|byte| matches!(byte, b' '..=b'~'));
            let limit = if line.contains("=?") { 76 } else { 997 };
            assert!(is_printable && line.len() <= limit, "{line:?}");
        }
        let (header, body) = message.split_once("\r\n\r\n").unwrap();
        for name in ["From", "To", "Subject", "Date", "Message-ID"] {
            assert_eq!(header.matches(&format!("{name}: ")).count(), 1, "{header}");
        }
        assert_eq!(header.contains("Encoding: base64"), is_encoded);
        if is_encoded {
            let (encoded, _) = body.split_once('.').unwrap();
            let body = decode_block(&encoded.replace("\r\n", "")).unwrap();
            assert!(body.starts_with(host.news.as_bytes()));
            let words = header.split("=?utf-8?B?").skip(1);
            let words = words.map(|word| decode_block(word.split_once("?=").unwrap().0));
            let subject: String = words
                .map(|word| String::from_utf8(word.unwrap()).unwrap())
                .collect();
            assert_has(&subject, &host.news.chars().take(100).collect::<String>());
        }
    }
}

#[test]
fn only_temporary_failures_ask_for_a_retry() {
    let host = Host::new();
    for (of_sendmail, status) in [(75, 75), (69, 75), (67, 1), (127, 1)] {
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
    let host = Host::new();
    host.write("proc/self/status", "NoNewPrivs: 1");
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
