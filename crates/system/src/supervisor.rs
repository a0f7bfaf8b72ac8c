//! The words of advice that starts or stops a daemon. The image of the server has no service
//! manager.

use libqdevice::base::shell_word;
use std::path::Path;

/// The program that starts a daemon, and keeps its options and its log.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Supervisor {
    Systemd,
    /// Docker or podman, with our image.
    Container,
}

impl Supervisor {
    pub fn find() -> Self {
        if Path::new(IMAGE_MARKER).exists() {
            Self::Container
        } else {
            Self::Systemd
        }
    }

    /// Returns the command for an action such as `start` or `stop`.
    pub fn command(self, action: &str, daemon: &str) -> String {
        match self {
            Self::Systemd => format!("systemctl {action} {daemon}"),
            Self::Container => format!("{} {action} CONTAINER", engine()),
        }
    }

    /// Returns the advice for an action such as `restart`. It names no command if the daemon may
    /// have been started in any way.
    pub fn advice(self, action: &str, daemon: &str) -> String {
        if self.is_unknown(daemon) {
            format!("{action} {daemon}")
        } else {
            format!("run {}", self.command(action, daemon))
        }
    }

    /// Whether the arbiter runs with neither systemd nor our image, as it does in other people's
    /// containers.
    pub fn is_unknown(self, daemon: &str) -> bool {
        self == Self::Systemd && daemon == "corosync-qnetd" && !has_systemd()
    }

    /// Returns the command line that runs shell commands as root, on the files of the daemon.
    pub fn as_root(self, commands: &str) -> String {
        match self {
            Self::Systemd => commands.to_owned(),
            Self::Container => format!(
                "{} run --rm -u 0 --volumes-from CONTAINER --entrypoint sh IMAGE -c {}",
                engine(),
                shell_word(commands)
            ),
        }
    }

    /// Returns the command that shows the log. `filter` is an option of journalctl.
    pub fn log_command(self, filter: &str, daemon: &str) -> String {
        match self {
            Self::Systemd => format!("journalctl {filter} {daemon}"),
            Self::Container => self.command("logs", daemon),
        }
    }
}

/// Whether systemd manages this machine, by the test of `sd_booted(3)`.
pub fn has_systemd() -> bool {
    Path::new("/run/systemd/system").is_dir()
}

/// Returns the program that runs this container. Only podman creates that file.
pub fn engine() -> &'static str {
    if Path::new("/run/.containerenv").exists() {
        "podman"
    } else {
        "docker"
    }
}

/// A file that only `dist/container/image` creates.
const IMAGE_MARKER: &str = "/etc/corosync-qnetd-image";
