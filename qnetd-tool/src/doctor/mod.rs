//! Implements `--doctor`: finds problems of the server on this host.
//!
//! This file checks the daemon, its files and the clock.
//!
//! ```text
//! firewall      checks that the firewall accepts nodes
//! clusters      finds nodes that fail or keep reconnecting
//! cluster_names finds clusters that share a name, and clusters with two names
//! ```

mod cluster_names;
mod clusters;
mod firewall;

use libqdevice::base::TlsSupport;
use libqdevice::io::os_error::Plain;
use libqdevice::ipc::QnetdJson;
use libqdevice::report::checks::Finding;
use libqdevice::report::{ClusterList, ServerReport};
use libqdevice::server::QnetdSettings;
use rustix::fs::statvfs;
use std::fs::{self, Metadata};
use std::io::ErrorKind;
use std::net::{IpAddr, Ipv4Addr, TcpListener};
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::process::Command;
use tool_common::answer::{Failed, Source};
use tool_common::cli::Format;
use tool_common::doctor::{self, DaemonOptions, Output};
use tool_common::tool::Exit;

/// Directories, program and port that the checks of the server use. Tests use other values.
#[derive(Debug)]
struct Places {
    /// Directory of the NSS database. Its parent belongs to the user of the daemon.
    database: PathBuf,
    /// Directory in which the daemon saves votes. `None` if it does not.
    state: Option<PathBuf>,
    certificate_program: PathBuf,
    /// Directory of the hooks.
    hooks: PathBuf,
    /// Port to check if the daemon is not running.
    port: u16,
}

impl Places {
    /// Returns those that the daemon uses.
    fn of(daemon: Source<'_>) -> Self {
        let options = DaemonOptions::of(daemon, DAEMON);
        let settings: QnetdSettings = options.settings();
        let port = options
            .value('p')
            .and_then(|port| port.to_str()?.parse().ok());
        Self {
            database: settings.nss_db_dir.into(),
            state: Path::new(&settings.state_file).parent().map(Path::to_owned),
            certificate_program: "corosync-qnetd-certutil".into(),
            hooks: settings.event_hook.into(),
            port: port.unwrap_or(5403),
        }
    }
}

const DAEMON: &str = "corosync-qnetd";

/// Runs `--doctor`.
pub(super) fn run(socket: &Path, format: Format) -> Exit {
    let socket = doctor::socket(socket, DAEMON, |it: QnetdSettings| it.local_socket_file);
    let daemon = Source::at(&socket);
    let mut findings = examine(&Places::of(daemon), daemon);
    findings.extend(doctor::check_option_files("/etc".as_ref(), DAEMON));
    Output::new(format).finish("qnetd-doctor", &findings)
}

/// Runs all checks.
fn examine(places: &Places, daemon: Source<'_>) -> Vec<Finding> {
    let status: Result<ServerReport, Failed> = daemon.ask(&QnetdJson::Status);
    let running = check_daemon(&status, places.port);
    let status = status.ok();
    let mut findings = Vec::new();
    let user = daemon.user().or_else(|| {
        let home = fs::metadata(places.database.parent()?).ok()?;
        Some((home.uid(), home.gid()))
    });
    if status
        .as_ref()
        .is_some_and(|status| status.tls == TlsSupport::Unsupported)
    {
        findings.push(Finding::warning(
            "The server runs with -s off: anybody on the network path can change votes",
            "remove -s off from COROSYNC_QNETD_OPTIONS, then run systemctl restart corosync-qnetd",
        ));
    } else {
        findings.extend(user.and_then(|user| check_access(&places.database, user)));
        findings.extend(doctor::check_certificates(
            &places.certificate_program,
            &places.database.to_string_lossy(),
        ));
    }
    findings.extend(check_clock());
    let state = places.state.as_ref();
    findings.extend(state.map(|state| check_state(state, user)));
    findings.extend(doctor::check_hooks(&places.hooks));
    let listen = status
        .as_ref()
        .and_then(|status| split_address(&status.listen));
    let port = listen.map_or(places.port, |(_, port)| port);
    // A forwarder may have any port.
    if !status.as_ref().is_some_and(listens_on_loopback) {
        findings.extend(firewall::check(port, || has_nodes(daemon)));
    }
    // After the problems that keep it from starting.
    findings.push(running);
    if let Some(status) = status {
        match daemon.ask::<ClusterList>(&QnetdJson::List(None)) {
            Ok(list) => findings.extend(clusters::check(&status, &list.clusters)),
            Err(error) => findings.push(Finding::warning(
                format!("Cannot read the list of clusters: {error}"),
                "run corosync-qnetd-tool -l",
            )),
        }
    }
    findings
}

/// Whether nodes of other hosts are connected.
fn has_nodes(daemon: Source<'_>) -> bool {
    let list = daemon.ask::<ClusterList>(&QnetdJson::List(None));
    let clusters = list.iter().flat_map(|list| &list.clusters);
    let nodes = clusters.flat_map(|cluster| &cluster.nodes);
    let mut addresses = nodes.filter_map(|node| split_address(&node.address)?.0.parse().ok());
    // Only an address of this host can be bound.
    addresses.any(|address: IpAddr| TcpListener::bind((address.to_canonical(), 0)).is_err())
}

/// Checks that the daemon runs and listens on an address that nodes can reach.
fn check_daemon(status: &Result<ServerReport, Failed>, port: u16) -> Finding {
    match status {
        Ok(status) => {
            let listen = &status.listen;
            // Connected nodes show that a forwarder or a tunnel leads there.
            if listens_on_loopback(status) && status.clusters == 0 {
                return Finding::error(
                    format!(
                        "corosync-qnetd listens on {listen}, which other hosts cannot reach without a forwarder, and no node is connected"
                    ),
                    "remove -l from COROSYNC_QNETD_OPTIONS, then run systemctl restart corosync-qnetd",
                );
            }
            Finding::ok(format!("corosync-qnetd is running and listens on {listen}"))
        }
        Err(Failed::Connect(error)) if error.kind() == ErrorKind::PermissionDenied => {
            Finding::error(
                format!("Cannot connect to corosync-qnetd: {}", Plain(error)),
                "run corosync-qnetd-tool --doctor as root",
            )
        }
        Err(Failed::Connect(_)) if is_in_use(port) => Finding::error(
            format!("corosync-qnetd is not running, and another program uses its port {port}"),
            format!("run ss -Hltnp sport = :{port} to find that program, and stop it"),
        ),
        Err(Failed::Connect(error)) => Finding::error(
            format!("Cannot connect to corosync-qnetd: {}", Plain(error)),
            "run systemctl start corosync-qnetd",
        ),
        Err(Failed::NoJson) => Finding::ok(
            "corosync-qnetd is running. It is the C program: see corosync-qnetd-tool -s for its state",
        ),
        Err(error) => Finding::warning(
            format!("Cannot read the status of corosync-qnetd: {error}"),
            "run corosync-qnetd-tool -s",
        ),
    }
}

fn listens_on_loopback(status: &ServerReport) -> bool {
    let host = split_address(&status.listen).and_then(|(host, _)| host.parse().ok());
    host.is_some_and(|host: IpAddr| host.to_canonical().is_loopback())
}

/// Splits `host:port`. IPv6 addresses have no brackets.
fn split_address(listen: &str) -> Option<(&str, u16)> {
    let (host, port) = listen.rsplit_once(':')?;
    Some((host, port.parse().ok()?))
}

fn is_in_use(port: u16) -> bool {
    let bound = TcpListener::bind((Ipv4Addr::UNSPECIFIED, port));
    bound.is_err_and(|error| error.kind() == ErrorKind::AddrInUse)
}

/// Checks that the daemon's user, and nobody else, can read the private keys.
fn check_access(database: &Path, user: (u32, u32)) -> Option<Finding> {
    let shown = database.display();
    // A missing database is reported by the certificate program.
    let dir = fs::metadata(database).ok()?;
    let found = |name| fs::metadata(database.join(name)).ok();
    let keys: Vec<Metadata> = KEYS.into_iter().filter_map(found).collect();
    // An empty password needs no file.
    let password = found("pwdfile.txt").filter(|file| file.len() > 1);
    let others = READ_BESIDE_KEYS
        .into_iter()
        .filter_map(found)
        .chain(password);
    let mut files = others.chain(keys.iter().cloned());
    if !may(&dir, user, ENTER) || !files.all(|file| may(&file, user, READ)) {
        return Some(Finding::error(
            format!("User {} of corosync-qnetd cannot read {shown}", user.0),
            format!("run chown -R {} {shown}", user.0),
        ));
    }
    let is_open = |file: &Metadata| file.mode() & READ != 0;
    (dir.mode() & ENTER != 0 && keys.iter().any(is_open)).then(|| {
        Finding::warning(
            format!("Every user of this host can read the private keys in {shown}"),
            format!("run chmod o-rwx {shown}"),
        )
    })
}

/// Checks that the daemon can save the votes for its next start.
fn check_state(dir: &Path, user: Option<(u32, u32)>) -> Finding {
    let shown = dir.display();
    let harm = "after a restart of the server, clusters may have to wait for their vote";
    let checked = fs::metadata(dir).and_then(|found| Ok((found, statvfs(dir)?)));
    let (found, space) = match checked {
        Ok(checked) => checked,
        Err(error) => {
            let owner = user.map_or_else(String::new, |(user, _)| format!("-o {user} "));
            return Finding::warning(
                format!("Cannot save votes in {shown}: {}; {harm}", Plain(&error)),
                format!("run install -d {owner}-m 750 {shown}"),
            );
        }
    };
    let free = space.f_bavail.saturating_mul(space.f_frsize);
    // Some file systems have no fixed number of files.
    let has_files = space.f_files == 0 || space.f_favail > 0;
    if free < MIN_FREE || !has_files {
        return Finding::error(
            format!("The file system of {shown} is full: {harm}"),
            "delete files that you do not need from this file system",
        );
    }
    match user {
        Some(user) if !may(&found, user, WRITE | ENTER) => Finding::warning(
            format!(
                "User {} of corosync-qnetd cannot save votes in {shown}: {harm}",
                user.0
            ),
            format!("run chown -R {} {shown}", user.0),
        ),
        Some(_) | None => Finding::ok(format!("Votes can be saved in {shown}")),
    }
}

/// Whether a user has the permissions for a file. `permissions` is a combination of [`READ`],
/// [`WRITE`] and [`ENTER`].
fn may(file: &Metadata, (user, group): (u32, u32), permissions: u32) -> bool {
    let granted = if file.uid() == user {
        file.mode() >> 6
    } else if file.gid() == group {
        file.mode() >> 3
    } else {
        file.mode()
    };
    user == 0 || granted & permissions == permissions
}

/// Checks that the clock is synchronised. `None` if systemd does not know.
fn check_clock() -> Option<Finding> {
    let asked = ["show", "--property=NTPSynchronized", "--value"];
    let output = Command::new("timedatectl").args(asked).output().ok()?;
    judge_clock(&output.stdout)
}

fn judge_clock(answer: &[u8]) -> Option<Finding> {
    match answer {
        b"yes\n" => Some(Finding::ok("The clock is synchronised")),
        b"no\n" => Some(Finding::warning(
            "The clock is not synchronised: if it is wrong, nodes and server reject each other's certificates",
            "run timedatectl set-ntp true, or install an NTP client such as chrony",
        )),
        _ => None,
    }
}

/// Files of a certificate database with private keys, in the current and in the old format.
const KEYS: [&str; 2] = ["key4.db", "key3.db"];

/// Files without private keys that the daemon reads. The certificate programs use further ones.
const READ_BESIDE_KEYS: [&str; 3] = ["cert9.db", "cert8.db", "revoked.txt"];

/// Permission to read a file, for [`may`].
const READ: u32 = 0o4;
const WRITE: u32 = 0o2;
const ENTER: u32 = 0o1;

/// Free space below which a file system counts as full, in bytes.
const MIN_FREE: u64 = 1 << 20;

#[cfg(test)]
mod tests {
    use super::*;
    use libqdevice::report::checks::Severity;
    use std::os::unix::fs::{PermissionsExt as _, chown};
    use test_support::namespaces::IsolatedTest;
    use test_support::script::apply;

    /// User id and group id of an unprivileged user.
    const USER: (u32, u32) = (65_534, 65_534);

    #[test]
    fn proposed_owner_can_read_the_database() {
        if test_support::skip::without_root() {
            return;
        }
        let dir = tempfile::tempdir().unwrap();
        fs::write(dir.path().join("key4.db"), "").unwrap();
        fs::set_permissions(
            dir.path().join("key4.db"),
            fs::Permissions::from_mode(0o600),
        )
        .unwrap();
        // The C package leaves such files.
        fs::write(dir.path().join("noise.txt"), "a7").unwrap();
        fs::set_permissions(
            dir.path().join("noise.txt"),
            fs::Permissions::from_mode(0o600),
        )
        .unwrap();
        let finding = check_access(dir.path(), USER).unwrap();
        assert_eq!(finding.severity, Severity::Error);
        apply(finding.remedy.as_deref());
        chown(dir.path().join("noise.txt"), Some(0), Some(0)).unwrap();
        assert_eq!(check_access(dir.path(), USER), None);
    }

    #[test]
    fn proposed_mode_hides_the_private_keys() {
        let dir = tempfile::tempdir().unwrap();
        fs::set_permissions(dir.path(), fs::Permissions::from_mode(0o755)).unwrap();
        fs::write(dir.path().join("key4.db"), "").unwrap();
        fs::set_permissions(
            dir.path().join("key4.db"),
            fs::Permissions::from_mode(0o644),
        )
        .unwrap();
        let own = fs::metadata(dir.path()).unwrap();
        let user = (own.uid(), own.gid());
        let finding = check_access(dir.path(), user).unwrap();
        assert!(finding.text.starts_with("Every user"), "{finding:?}");
        apply(finding.remedy.as_deref());
        assert_eq!(check_access(dir.path(), user), None);
    }

    #[test]
    fn proposed_directory_can_hold_the_state() {
        if test_support::skip::without_root() {
            return;
        }
        let dir = tempfile::tempdir().unwrap();
        let state = dir.path().join("state");
        for break_it in [
            |_: &Path| (),
            |state: &Path| chown(state, Some(0), Some(0)).unwrap(),
        ] {
            break_it(&state);
            let finding = check_state(&state, Some(USER));
            assert_eq!(finding.severity, Severity::Warning, "{finding:?}");
            apply(finding.remedy.as_deref());
            assert_eq!(check_state(&state, Some(USER)).severity, Severity::Ok);
        }
    }

    #[test]
    fn reports_full_file_system() {
        let isolated = IsolatedTest {
            options: &[],
            programs: &["mount"],
        };
        if !isolated.is_inside("doctor::tests::reports_full_file_system") {
            return;
        }
        let dir = tempfile::tempdir().unwrap();
        let mounted = Command::new("mount")
            .args(["-t", "tmpfs", "-o", "size=2m", "tmpfs"])
            .arg(dir.path())
            .status();
        assert!(mounted.unwrap().success());
        let file = dir.path().join("file");
        assert_eq!(check_state(dir.path(), None).severity, Severity::Ok);
        fs::write(&file, vec![0; 3 << 19]).unwrap();
        let finding = check_state(dir.path(), None);
        assert!(finding.text.contains("is full"), "{finding:?}");
        fs::remove_file(&file).unwrap();
        assert_eq!(check_state(dir.path(), None).severity, Severity::Ok);
        let unmounted = Command::new("umount").arg(dir.path()).status();
        assert!(unmounted.unwrap().success());
    }

    #[test]
    fn proposed_command_finds_program_on_the_port() {
        if test_support::skip::without(&["ss"]) {
            return;
        }
        let listener = TcpListener::bind("0.0.0.0:0").unwrap();
        let port = listener.local_addr().unwrap().port();
        let down = Err(Failed::Connect(ErrorKind::NotFound.into()));
        let finding = check_daemon(&down, port);
        assert!(
            finding.text.contains("another program uses its port"),
            "{finding:?}"
        );
        let name = std::env::current_exe().unwrap();
        let name = name.file_name().unwrap().to_str().unwrap().get(..15);
        let output = apply(finding.remedy.as_deref());
        assert!(output.contains(name.unwrap()), "{output}");
        drop(listener);
        let remedy = check_daemon(&down, port).remedy;
        assert_eq!(
            remedy.as_deref(),
            Some("run systemctl start corosync-qnetd")
        );
    }

    #[test]
    fn loopback_address_is_an_error_without_nodes() {
        let mut status = crate::fixture::server();
        for (listen, severity) in [
            ("*:5403", Severity::Ok),
            ("10.0.0.1:5403", Severity::Ok),
            ("127.0.0.1:5403", Severity::Error),
            ("::1:5403", Severity::Error),
        ] {
            listen.clone_into(&mut status.listen);
            for (clusters, severity) in [(0, severity), (1, Severity::Ok)] {
                status.clusters = clusters;
                let finding = check_daemon(&Ok(status.clone()), 0);
                assert_eq!(finding.severity, severity, "{listen} {clusters}");
            }
        }
    }

    #[test]
    fn clock_without_ntp_is_a_warning() {
        assert_eq!(judge_clock(b"yes\n").unwrap().severity, Severity::Ok);
        assert_eq!(judge_clock(b"no\n").unwrap().severity, Severity::Warning);
        assert_eq!(judge_clock(b""), None);
    }
}
