//! The files and programs of the host, which tests replace with a directory.

use std::ffi::OsString;
use std::path::PathBuf;
use std::process::{Command, Stdio};
use std::{env, fs};

#[derive(Debug)]
pub(crate) struct Host {
    pub(crate) name: String,
    pub(crate) root: PathBuf,
    /// The value of `PATH`.
    pub(crate) search_path: OsString,
    pub(crate) smtp_port: u16,
    /// Whether setuid and setgid programs run without their privileges.
    pub(crate) is_sandboxed: bool,
}

impl Host {
    pub(crate) fn this() -> Self {
        Self {
            name: rustix::system::uname().nodename().to_string_lossy().into(),
            root: "/".into(),
            search_path: env::var_os("PATH").unwrap_or_default(),
            smtp_port: 25,
            is_sandboxed: rustix::thread::no_new_privs() == Ok(true),
        }
    }

    pub(crate) fn path(&self, absolute: &str) -> PathBuf {
        self.root.join(absolute.trim_start_matches('/'))
    }

    /// Returns the path of a program, if it is installed.
    pub(crate) fn find(&self, program: &str) -> Option<PathBuf> {
        which::which_in(program, Some(&self.search_path), "/").ok()
    }

    pub(crate) fn command(&self, program: &str) -> Command {
        let mut command = Command::new(program);
        command.env("PATH", &self.search_path);
        command
    }

    /// Returns the output of a program. `None` if it is missing or fails.
    pub(crate) fn output(&self, program: &str, args: &[&str]) -> Option<String> {
        let mut command = self.command(program);
        let output = command.args(args).stderr(Stdio::null()).output().ok()?;
        let text = String::from_utf8_lossy(&output.stdout);
        output.status.success().then(|| text.trim().to_owned())
    }

    pub(crate) fn log(&self, warning: &str) {
        let args = ["-t", "corosync-mail", "-p", "daemon.warning", "--", warning];
        self.output("logger", &args);
    }

    /// Returns the domain that the mail server appends to local senders, if it is known.
    pub(crate) fn mail_domain(&self) -> Option<String> {
        let origin = self.output("postconf", &["-xh", "myorigin"]);
        let origin = origin.unwrap_or_else(|| "/etc/mailname".to_owned());
        // Postfix may name a file too.
        let domain = if origin.starts_with('/') {
            self.text(&origin).lines().next()?.trim().to_owned()
        } else {
            origin
        };
        (!domain.is_empty()).then_some(domain)
    }

    /// Whether a recipient or the settings of the mail server show that mail goes to other hosts.
    pub(crate) fn relays_mail_to(&self, recipients: &[String]) -> bool {
        let aliases = self.text("/etc/aliases");
        let is_forwarded = |user: &str| {
            let mut entries = aliases.lines().filter_map(|line| line.split_once(':'));
            entries.any(|(name, targets)| name == user && targets.contains('@'))
        };
        let has_smarthost = self
            .text("/etc/exim4/update-exim4.conf.conf")
            .lines()
            .filter_map(|line| line.strip_prefix("dc_smarthost='"))
            .any(|value| !value.starts_with('\''));
        let relay = self.output("postconf", &["-h", "relayhost"]);
        recipients
            .iter()
            .any(|to| has_full_domain(to) || is_forwarded(to))
            || has_smarthost
            || relay.is_some_and(|relay| !relay.is_empty())
    }

    /// Returns the content of a file that many hosts lack, or an empty text.
    fn text(&self, file: &str) -> String {
        String::from_utf8_lossy(&fs::read(self.path(file)).unwrap_or_default()).into()
    }
}

pub(crate) fn has_full_domain(address: &str) -> bool {
    address
        .split_once('@')
        .is_some_and(|(_, domain)| domain.contains('.'))
}
