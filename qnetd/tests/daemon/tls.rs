//! Tests of TLS connections and certificates.

use crate::keys::{Keys, fingerprint_of};
use crate::support::{Client, Daemon, PROGRAM, TestEnv, is_installed, output, stderr};
use jiff::Timestamp;
use libqdevice::wire::{Echo, Message, Plain, PreInit};
use openssl::ssl::{Ssl, SslContext, SslMethod, SslStream, SslVerifyMode};
use qdevice_pki::certs::{Credential, Days, twin_fingerprint};
use rustix::net::sockopt::set_socket_linger;
use std::fs;
use std::io::{ErrorKind, Read as _, Write as _};
use std::net::{TcpListener, TcpStream};
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

const C_PROGRAM: &str = "/usr/bin/corosync-qnetd";

impl TestEnv {
    /// Returns the options that select a TLS mode and the certificate database of the test.
    fn with_tls(&self, mode: &str) -> Vec<String> {
        let dir = format!("nss_db_dir={}", self.database().display());
        ["-s", mode, "-S", &dir].map(str::to_owned).to_vec()
    }

    pub(crate) fn database(&self) -> std::path::PathBuf {
        self.path("nssdb")
    }

    pub(crate) fn start_tls(&self, mode: &str) -> Daemon {
        let owned = self.with_tls(mode);
        let options: Vec<&str> = owned.iter().map(String::as_str).collect();
        self.start(&options)
    }

    /// Connects with TLS, optionally with a client certificate.
    pub(crate) fn tls_client(
        &self,
        cluster: &str,
        certificate: Option<&Credential>,
    ) -> Client<SslStream<TcpStream>> {
        let stream = self.after_starttls(cluster).stream;
        let mut context = SslContext::builder(SslMethod::tls_client()).unwrap();
        context.set_verify(SslVerifyMode::NONE);
        if let Some(certificate) = certificate {
            context.set_certificate(&certificate.certificate).unwrap();
            context.set_private_key(&certificate.key).unwrap();
        }
        let mut ssl = Ssl::new(&context.build()).unwrap();
        // The C client sends this name.
        ssl.set_hostname("Qnetd Server").unwrap();
        Client::over(ssl.connect(stream).unwrap())
    }

    /// Connects, names the cluster and sends STARTTLS, but does not start the handshake.
    fn after_starttls(&self, cluster: &str) -> Client {
        let mut client = self.client();
        let cluster = Some(cluster.into());
        client
            .ask(&Message::PreInit(PreInit {
                seq: Some(1),
                cluster,
                ..PreInit::default()
            }))
            .unwrap();
        client.send(&Message::StartTls(Plain { seq: Some(2) }));
        client
    }
}

/// Whether the server closes the connection. Ignores data received before.
fn is_closed(client: &mut Client<SslStream<TcpStream>>) -> bool {
    let result = client.stream.read_to_end(&mut Vec::new());
    !result.is_err_and(|error| error.kind() == ErrorKind::WouldBlock)
}

#[test]
fn admits_client_with_cluster_certificate() {
    let keys = Keys::new();
    for program in [PROGRAM, C_PROGRAM] {
        if !is_installed(program) {
            continue;
        }
        let env = TestEnv::new();
        if !keys.install(&env.database()) {
            return;
        }
        fs::write(env.database().join("pkcs11.txt"), MODULE_LIST).unwrap();
        let mut command = env.command_of(program);
        command.args(env.with_tls("req"));
        let _daemon = env.start_with(command);
        let certificate = keys.cluster("alpha");
        let _node = env
            .tls_client("alpha", Some(&certificate))
            .admitted("alpha", 1, 10_000);
        let status = env.ask("status\n");
        assert!(
            status.contains("TLS:\t\t\t\tRequired (client certificate required)\n"),
            "{program}: {status}"
        );
        let list = env.ask("list verbose\n");
        assert!(
            list.contains("        TLS active:\t\tYes (client certificate verified)\n"),
            "{program}: {list}"
        );
    }
}

/// Content of `pkcs11.txt`. The C daemon requires this file in the database directory.
const MODULE_LIST: &str = "library=\nname=NSS Internal PKCS #11 Module\n";

#[test]
fn rejects_certificate_of_another_cluster() {
    let (keys, env) = (Keys::new(), TestEnv::new());
    if !keys.install(&env.database()) {
        return;
    }
    let daemon = env.start_tls("on");
    let certificate = keys.cluster("alpha");
    let mut client = env.tls_client("beta", Some(&certificate));
    client.send(&Message::EchoRequest(Echo::new(1)));
    assert!(is_closed(&mut client));
    daemon.wait_for_log("Client doesn't sent certificate with valid CN. Disconnecting client");
    daemon.wait_for_log("(cluster beta)");
}

#[test]
fn logs_why_client_certificate_is_rejected() {
    let (keys, other, env) = (Keys::new(), Keys::new(), TestEnv::new());
    if !keys.install(&env.database()) {
        return;
    }
    let daemon = env.start_tls("on");
    let mut client = env.tls_client("alpha", None);
    assert!(is_closed(&mut client));
    daemon.wait_for_log("TLS handshake failed: the client has no certificate");
    let foreign = other.cluster("alpha");
    let mut client = env.tls_client("alpha", Some(&foreign));
    assert!(is_closed(&mut client));
    daemon.wait_for_log("(CN=alpha) is not signed by a CA that this arbiter trusts");
    let mut client = env.after_starttls("alpha");
    client.stream.write_all(b"no hello of anybody").unwrap();
    // The server may reset the connection, because it has not read everything.
    if let Err(error) = client.stream.read_to_end(&mut Vec::new()) {
        assert_eq!(error.kind(), ErrorKind::ConnectionReset);
    }
    daemon.wait_for_log("the client does not speak TLS");
    let text = env.ask("security\n");
    assert!(text.contains("Failed TLS handshakes:\t\t3\n"), "{text}");
}

/// A node stops or changes its arbiters at any moment. The doctor must not take that for a
/// rejection.
#[test]
fn closing_during_handshake_is_no_failure() {
    let (keys, env) = (Keys::new(), TestEnv::new());
    if !keys.install(&env.database()) {
        return;
    }
    let daemon = env.start_tls("on");
    // The system sends a reset in place of the usual end if the socket does not linger.
    for linger in [None, Some(Duration::ZERO)] {
        let client = env.after_starttls("alpha");
        assert!(env.client().is_served());
        set_socket_linger(&client.stream, linger).unwrap();
    }
    while !env.ask("status\n").contains("Connected clients:\t\t0\n") {
        assert!(!daemon.log().contains("TLS handshake failed"));
    }
    let text = env.ask("security\n");
    assert!(text.contains("Failed TLS handshakes:\t\t0\n"), "{text}");
}

/// Nodes mail a reset at once, and take an orderly close for planned work.
#[test]
fn only_a_crash_resets_connections() {
    let end = |mut stream: &TcpStream| {
        stream
            .read_to_end(&mut Vec::new())
            .err()
            .map(|it| it.kind())
    };
    for (signal, expected) in [("TERM", None), ("KILL", Some(ErrorKind::ConnectionReset))] {
        let (keys, env) = (Keys::new(), TestEnv::new());
        if !keys.install(&env.database()) {
            return;
        }
        let daemon = env.start_tls("on");
        let plain = env.client().admitted("alpha", 1, 10_000);
        let encrypted = env
            .tls_client("beta", Some(&keys.cluster("beta")))
            .admitted("beta", 1, 10_000);
        let silent = env.client().admitted("gamma", 1, 1_000);
        assert_eq!(end(&silent.stream), None);
        daemon.signal(signal);
        let (_, log) = daemon.wait();
        assert_eq!(end(&plain.stream), expected, "{signal}: {log}");
        assert_eq!(end(encrypted.stream.get_ref()), expected, "{signal}");
    }
}

#[test]
fn required_tls_rejects_plain_text() {
    let (keys, env) = (Keys::new(), TestEnv::new());
    if !keys.install(&env.database()) {
        return;
    }
    let _daemon = env.start_tls("req");
    let mut client = env.client();
    let result = client.ask(&Message::EchoRequest(Echo::new(1)));
    let Some(Message::ServerError(result)) = result else {
        panic!("{result:?}");
    };
    assert_eq!(result.error, Some(3));
}

#[test]
fn stalled_handshakes_do_not_block_others() {
    let (keys, env) = (Keys::new(), TestEnv::new());
    if !keys.install(&env.database()) {
        return;
    }
    let _daemon = env.start_tls("on");
    let stalled: Vec<Client> = (0..100).map(|_| env.after_starttls("alpha")).collect();
    let certificate = keys.cluster("alpha");
    let mut node = env
        .tls_client("alpha", Some(&certificate))
        .admitted("alpha", 1, 10_000);
    assert!(node.is_served());
    assert!(env.client().is_served());
    drop(stalled);
}

#[test]
fn reloaded_keys_apply_to_new_connections() {
    let (old, new, env) = (Keys::new(), Keys::new(), TestEnv::new());
    if !old.install(&env.database()) {
        return;
    }
    let daemon = env.start_tls("req");
    let certificate = old.cluster("alpha");
    let mut node = env
        .tls_client("alpha", Some(&certificate))
        .admitted("alpha", 1, 10_000);
    // Build the new database elsewhere and rename it, like an administrator.
    assert!(new.install(&env.path("new")));
    fs::rename(env.database(), env.path("old")).unwrap();
    fs::rename(env.path("new"), env.database()).unwrap();
    daemon.wait_for_log("Certificates reloaded");
    assert!(node.is_served());
    let renewed = new.cluster("alpha");
    let mut other = env
        .tls_client("alpha", Some(&renewed))
        .admitted("alpha", 2, 10_000);
    assert!(other.is_served());
    let mut stale = env.tls_client("alpha", Some(&certificate));
    assert!(is_closed(&mut stale));
}

/// The server's database is created again while nodes are connected. The nodes still trust the old
/// CA.
#[test]
fn new_database_is_explained_to_old_nodes() {
    let (old, new, env) = (Keys::new(), Keys::new(), TestEnv::new());
    if !old.install(&env.database()) {
        return;
    }
    let daemon = env.start_tls("req");
    let certificate = old.cluster("alpha");
    let node = env
        .tls_client("alpha", Some(&certificate))
        .admitted("alpha", 1, 10_000);
    fs::remove_dir_all(env.database()).unwrap();
    assert!(new.install(&env.database()));
    daemon.wait_for_log("Certificates reloaded");
    drop(node);
    let mut context = SslContext::builder(SslMethod::tls_client()).unwrap();
    context.set_verify(SslVerifyMode::PEER);
    let store = context.cert_store_mut();
    store.add_cert(old.authority().to_owned()).unwrap();
    let stream = env.after_starttls("alpha").stream;
    let refused = Ssl::new(&context.build()).unwrap().connect(stream);
    assert!(refused.is_err());
    let reason = "TLS handshake failed: the client rejected this arbiter's certificate";
    daemon.wait_for_log(reason);
    let reply = env.ask("json history cluster \"alpha\"\n");
    let history: serde_json::Value = serde_json::from_str(&reply).unwrap();
    let failure = &history["failures"][0];
    assert!(
        failure["text"].as_str().unwrap().starts_with(reason),
        "{history}"
    );
    assert_eq!(failure["address"], "127.0.0.1", "{history}");
}

#[test]
fn reloads_leak_no_memory() {
    let (keys, env) = (Keys::new(), TestEnv::new());
    if !keys.install(&env.database()) {
        return;
    }
    let mut command = env.command();
    // Otherwise each further thread gets a heap of its own.
    command
        .args(env.with_tls("req"))
        .env("MALLOC_ARENA_MAX", "1");
    let daemon = env.start_with(command);
    let mut sizes: Vec<i64> = Vec::new();
    for count in 1..=120 {
        daemon.signal("HUP");
        while daemon.log().matches("Certificates reloaded").count() < count {
            assert!(!daemon.log().contains("Cannot reload"));
            // Fails if the daemon has ended.
            env.ask("status\n");
        }
        let usage =
            fs::read_to_string(format!("/proc/{}/smaps_rollup", daemon.child.id())).unwrap();
        let (_, rest) = usage.split_once("Anonymous:").unwrap();
        sizes.push(rest.split_whitespace().next().unwrap().parse().unwrap());
    }
    // A further thread adds one step. A leak shows in every stretch: unloading NSS cost over 200
    // KiB in 30 reloads.
    let growth = sizes
        .windows(31)
        .map(|stretch| stretch[30] - stretch[0])
        .min();
    assert!(growth.unwrap() < 60, "{sizes:?}");
}

#[test]
fn unread_reply_is_no_error() {
    let (keys, env) = (Keys::new(), TestEnv::new());
    if !keys.install(&env.database()) {
        return;
    }
    let mut command = env.command();
    command.args(env.with_tls("req")).arg("-d");
    let daemon = env.start_with(command);
    let mut node = env
        .tls_client("alpha", Some(&keys.cluster("alpha")))
        .admitted("alpha", 1, 10_000);
    node.send(&Message::EchoRequest(Echo::new(9)));
    node.stream.get_ref().peek(&mut [0]).unwrap();
    drop(node);
    daemon.wait_for_log(" disconnected");
    assert!(
        !daemon.log().contains("Unhandled error"),
        "{}",
        daemon.log()
    );
}

#[test]
fn sighup_reloads_keys_or_keeps_old_ones() {
    let (keys, env) = (Keys::new(), TestEnv::new());
    if !keys.install(&env.database()) {
        return;
    }
    let daemon = env.start_tls("req");
    let certificate = keys.cluster("alpha");
    daemon.signal("HUP");
    daemon.wait_for_log("Certificates reloaded");
    fs::rename(env.database(), env.path("away")).unwrap();
    daemon.signal("HUP");
    daemon.wait_for_log(
        "Cannot reload certificates, still using the old ones: there is no certificate database in",
    );
    daemon.wait_for_log("Fix: corosync-qnetd-certutil --database ");
    let _node = env
        .tls_client("alpha", Some(&certificate))
        .admitted("alpha", 1, 10_000);
}

#[test]
fn revoked_certificate_is_disconnected() {
    let (keys, env) = (Keys::new(), TestEnv::new());
    if !keys.install(&env.database()) {
        return;
    }
    let list = env.database().join("revoked.txt");
    let daemon = env.start_tls("on");
    let (bad, good) = (keys.cluster("alpha"), keys.cluster("beta"));
    let mut revoked = env
        .tls_client("alpha", Some(&bad))
        .admitted("alpha", 1, 10_000);
    let mut other = env
        .tls_client("beta", Some(&good))
        .admitted("beta", 1, 10_000);
    fs::write(&list, format!("# lost\n{} alpha\n", fingerprint_of(&bad))).unwrap();
    daemon.wait_for_log("The client's certificate is revoked. Disconnecting client");
    assert!(is_closed(&mut revoked));
    assert!(other.is_served());
    assert!(is_closed(&mut env.tls_client("alpha", Some(&bad))));
    daemon.wait_for_log("the client's certificate (CN=alpha) is revoked");
    // A typing error neither readmits a certificate nor hides the other lines.
    let openssl = fingerprint_of(&good).0.map(|byte| format!("{byte:02X}"));
    let text = format!(
        "\u{feff}{} alpha\r\n SHA256 Fingerprint={}\r\n",
        &fingerprint_of(&bad).to_string()[1..],
        openssl.join(":")
    );
    fs::write(&list, text).unwrap();
    daemon.wait_for_log("revoked.txt: line 1 does not start with");
    assert!(is_closed(&mut other));
    assert!(is_closed(&mut env.tls_client("alpha", Some(&bad))));
    assert!(is_closed(&mut env.tls_client("beta", Some(&good))));
}

/// The list has only one form of the certificate, as after `certs revoke --fingerprint` for a
/// certificate of which the arbiter has no record.
#[test]
fn revoking_other_form_disconnects_client() {
    let (keys, env) = (Keys::new(), TestEnv::new());
    if !keys.install(&env.database()) {
        return;
    }
    let daemon = env.start_tls("req");
    let (bad, good) = (keys.cluster("alpha"), keys.cluster("alpha"));
    let mut revoked = env
        .tls_client("alpha", Some(&bad))
        .admitted("alpha", 1, 60_000);
    let mut other = env
        .tls_client("alpha", Some(&good))
        .admitted("alpha", 2, 60_000);
    // The connections are older than the keys in use.
    daemon.signal("HUP");
    daemon.wait_for_log("Certificates reloaded");
    let twin = twin_fingerprint(&bad.certificate).unwrap().unwrap();
    fs::write(env.database().join("revoked.txt"), format!("{twin}\n")).unwrap();
    daemon.wait_for_log("The client's certificate is revoked. Disconnecting client");
    assert!(is_closed(&mut revoked));
    assert!(other.is_served());
}

#[test]
fn crlutil_disconnects_and_locks_out_client() {
    let (keys, env) = (Keys::new(), TestEnv::new());
    if bed::skip::without(&["crlutil"]) || !keys.install(&env.database()) {
        return;
    }
    let daemon = env.start_tls("req");
    let [bad, good] = [77, 78].map(|serial| keys.cluster_with_serial("alpha", serial));
    let mut revoked = env
        .tls_client("alpha", Some(&bad))
        .admitted("alpha", 1, 60_000);
    let mut other = env
        .tls_client("alpha", Some(&good))
        .admitted("alpha", 2, 60_000);
    keys.add_to_crl(&env.database(), &bad);
    daemon.wait_for_log("The client's certificate is revoked. Disconnecting client");
    assert!(is_closed(&mut revoked));
    assert!(other.is_served());
    assert!(is_closed(&mut env.tls_client("alpha", Some(&bad))));
    daemon.wait_for_log("the client's certificate (CN=alpha) is revoked");
}

/// After an upgrade of NSS, the library that the daemon has loaded fails in the same way.
#[test]
fn revocation_works_while_database_is_unreadable() {
    let (keys, env) = (Keys::new(), TestEnv::new());
    if !keys.install(&env.database()) {
        return;
    }
    let daemon = env.start_tls("on");
    let (bad, good) = (keys.cluster("alpha"), keys.cluster("beta"));
    let mut revoked = env
        .tls_client("alpha", Some(&bad))
        .admitted("alpha", 1, 10_000);
    fs::write(env.database().join("key4.db"), "not a database").unwrap();
    let list = env.database().join("revoked.txt");
    fs::write(list, format!("{}\n", fingerprint_of(&bad))).unwrap();
    daemon.wait_for_log("key4.db is damaged");
    daemon.wait_for_log("The client's certificate is revoked. Disconnecting client");
    assert!(is_closed(&mut revoked));
    assert!(is_closed(&mut env.tls_client("alpha", Some(&bad))));
    let mut other = env
        .tls_client("beta", Some(&good))
        .admitted("beta", 1, 10_000);
    assert!(other.is_served());
}

#[test]
fn starts_with_invalid_line_in_revocation_list() {
    let (keys, env) = (Keys::new(), TestEnv::new());
    if !keys.install(&env.database()) {
        return;
    }
    let (bad, good) = (keys.cluster("alpha"), keys.cluster("beta"));
    let text = format!("beta\n{}\n", fingerprint_of(&bad));
    fs::write(env.database().join("revoked.txt"), text).unwrap();
    let daemon = env.start_tls("on");
    daemon.wait_for_log("error   Some revoked certificates may be accepted: ");
    daemon.wait_for_log("revoked.txt: line 1 does not start with");
    assert!(is_closed(&mut env.tls_client("alpha", Some(&bad))));
    let _node = env
        .tls_client("beta", Some(&good))
        .admitted("beta", 1, 10_000);
}

#[test]
fn expiring_certificate_is_logged_at_start() {
    let (keys, env) = (Keys::new(), TestEnv::new());
    // Certificates are valid for 100 years. This one expires in ten days.
    let begin = Timestamp::now() - Days::new(36_524 - 10).duration();
    if !keys.install_from(&env.database(), begin) {
        return;
    }
    let daemon = env.start_tls("on");
    daemon.wait_for_log("warning The certificate CN=Qnetd Server expires in ");
}

/// Returns the error message of a daemon that cannot start with TLS.
fn startup_error(env: &TestEnv, database: &Path) -> String {
    let mut command = env.command();
    let dir = format!("nss_db_dir={}", database.display());
    command.args(["-f", "-s", "on", "-S", &dir]);
    let result = output(command);
    assert_eq!(result.status.code(), Some(1));
    let text = stderr(&result);
    assert_eq!(text.lines().count(), 1, "{text}");
    text
}

#[test]
fn missing_database_error_names_the_fix() {
    let env = TestEnv::new();
    let text = startup_error(&env, &env.path("nowhere"));
    assert!(
        text.contains("error   Can't open NSS DB directory "),
        "{text}"
    );
    assert!(text.contains("(2): No such file or directory"), "{text}");
    assert!(
        text.contains("Fix: corosync-qnetd-certutil --database "),
        "{text}"
    );
    let empty = env.path("empty");
    fs::create_dir(&empty).unwrap();
    let text = startup_error(&env, &empty);
    let expected = format!(
        "crit    NSS error: there is no certificate database in {0}. Fix: \
         corosync-qnetd-certutil --database {0} -i\n",
        empty.display()
    );
    assert!(text.ends_with(&expected), "{text}");
}

/// The database belongs to root, but the server runs as another user.
///
/// The error must name the owner. A user who created a new database would invalidate every
/// cluster's certificate.
#[test]
fn unreadable_database_error_names_its_owner() {
    if bed::skip::without_root() || !is_installed("/usr/bin/setpriv") {
        return;
    }
    let env = TestEnv::new();
    if !Keys::new().install(&env.database()) {
        return;
    }
    // The other user may not reach the build directory. A copy by this process could still be open
    // for writing in a child process of another test.
    let program = env.path("corosync-qnetd");
    fs::set_permissions(&env.dir, fs::Permissions::from_mode(0o777)).unwrap();
    let copied = Command::new("cp").arg(PROGRAM).arg(&program).status();
    assert!(copied.unwrap().success());
    let _listener = TcpListener::bind(env.address).unwrap();
    let (host, port) = (env.address.ip().to_string(), env.address.port().to_string());
    let start = || {
        let mut command = Command::new("setpriv");
        command
            .args(["--reuid=65534", "--regid=65534", "--clear-groups"])
            .arg(&program)
            // The port is in use, so the daemon ends after it has loaded the keys.
            .args(["-f", "-l", &host, "-p", &port, "-s", "on", "-S"])
            .arg(format!("nss_db_dir={}", env.database().display()))
            .arg("-S")
            .arg(format!("lock_file={}", env.path("lock").display()));
        stderr(&output(command))
    };
    let text = start();
    assert!(!text.contains("certutil"), "{text}");
    let (_, advice) = text.split_once("Fix: run ").unwrap();
    let (fix, _) = advice.split_once(", because").unwrap();
    assert!(fix.starts_with("chown -R 65534 "), "{text}");
    let fixed = Command::new("sh").args(["-c", fix]).status().unwrap();
    assert!(fixed.success());
    let text = start();
    assert!(text.contains("Address already in use"), "{text}");
}
