use crate::support::{TestEnv, output, stderr};
use std::fs;
use std::net::TcpListener;
use std::process::Command;

#[test]
fn signal_removes_socket_but_keeps_lock_file() {
    for name in ["INT", "TERM"] {
        let env = TestEnv::new();
        let daemon = env.start(&[]);
        let pid = daemon.child.id();
        let mut client = env.client().admitted("alpha", 1, 10_000);
        daemon.signal(name);
        assert_eq!(client.receive(), None);
        assert_eq!(daemon.wait().0, Some(0));
        assert!(!env.path("socket").exists());
        assert_eq!(
            fs::read_to_string(env.path("lock")).unwrap(),
            format!("{pid}\n")
        );
    }
}

#[test]
fn shutdown_request_is_answered() {
    let env = TestEnv::new();
    let daemon = env.start(&[]);
    assert_eq!(env.ask("shutdown\n"), "");
    assert_eq!(daemon.wait().0, Some(0));
    assert!(!env.path("socket").exists());
}

#[test]
fn second_instance_is_rejected() {
    let env = TestEnv::new();
    let _daemon = env.start(&[]);
    let mut second = env.command();
    second.arg("-f");
    let refused = output(second);
    assert_eq!(refused.status.code(), Some(1));
    let lock = env.path("lock");
    let text = format!(
        " error   Another instance is running: it holds {}\n",
        lock.display()
    );
    assert!(stderr(&refused).ends_with(&text), "{}", stderr(&refused));
    assert!(env.ask("status\n").starts_with("QNetd address:"));
}

#[test]
fn does_not_take_over_socket_in_use() {
    let env = TestEnv::new();
    let _daemon = env.start(&[]);
    let other_env = TestEnv::new();
    let mut second = env.command();
    second.args(["-f", "-l", &other_env.address.ip().to_string(), "-S"]);
    second.arg(format!("lock_file={}", other_env.path("lock").display()));
    let refused = output(second);
    assert_eq!(refused.status.code(), Some(1));
    let text = " error   Can't create unix socket (98): Address already in use: ";
    assert!(stderr(&refused).contains(text), "{}", stderr(&refused));
    assert!(env.ask("status\n").starts_with("QNetd address:"));
}

/// Kills a daemon in the background if the test fails before the daemon was shut down.
struct KillOnDrop<'a>(&'a TestEnv);

impl Drop for KillOnDrop<'_> {
    fn drop(&mut self) {
        if let (true, Ok(pid)) = (
            self.0.path("socket").exists(),
            fs::read_to_string(self.0.path("lock")),
        ) {
            let _ = Command::new("kill")
                .args(["-s", "KILL", pid.trim()])
                .status();
        }
    }
}

#[test]
fn parent_exits_when_daemon_is_ready() {
    if bed::skip::without(&["ps", "kill"]) {
        return;
    }
    let env = TestEnv::new();
    let _kill_on_drop = KillOnDrop(&env);
    let parent = output(env.command());
    assert_eq!(parent.status.code(), Some(0));
    // The only expected message: no syslog daemon is running.
    let text = stderr(&parent);
    assert!(
        text.is_empty() || text.contains("log messages will be lost"),
        "{text}"
    );
    assert!(env.client().is_served());

    let pid = fs::read_to_string(env.path("lock")).unwrap();
    let ps = |column: &str| {
        let mut command = Command::new("ps");
        command.args(["-o", column, "-p", pid.trim()]);
        String::from_utf8(output(command).stdout)
            .unwrap()
            .trim()
            .to_owned()
    };
    assert_eq!(ps("comm="), "corosync-qnetd");
    assert_eq!(
        (ps("sid="), ps("tty=")),
        (pid.trim().to_owned(), "?".to_owned())
    );
    assert_eq!(env.ask("shutdown\n"), "");
}

#[test]
fn parent_reports_startup_error() {
    let env = TestEnv::new();
    let taken = TcpListener::bind(env.address).unwrap();
    let parent = output(env.command());
    assert_eq!(parent.status.code(), Some(1));
    let address = taken.local_addr().unwrap();
    let text = format!("corosync-qnetd: Can't listen on {address} (98): Address already in use\n");
    assert!(stderr(&parent).ends_with(&text), "{}", stderr(&parent));
    assert!(!env.path("socket").exists());
}

#[test]
fn only_option_d_logs_debug_messages() {
    for (extra, shown) in [(&[][..], false), (&["-d"][..], true)] {
        let env = TestEnv::new();
        let daemon = env.start(extra);
        daemon.signal("TERM");
        let (_, log) = daemon.wait();
        assert_eq!(
            log.contains(" debug   QNetd ready to provide service\n"),
            shown,
            "{log}"
        );
        assert_eq!(log.is_empty(), !shown, "{log}");
    }
}
