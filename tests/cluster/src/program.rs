//! Programs of a cluster: where they are, and whether they are ours or the C ones.

use std::fmt;
use std::path::{Path, PathBuf};
use std::str::FromStr;

/// Origin of a program.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Side {
    /// Our programs, built from this workspace.
    Ours,
    /// The C programs, as installed by the distribution.
    C,
}

/// Program that exists in our version and in a C version.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Program {
    /// The arbiter.
    Qnetd,
    /// The device daemon of a node.
    Qdevice,
    /// The arbiter's tool.
    QnetdTool,
    /// The device's tool.
    QdeviceTool,
}

/// Choice of qdevice and qnetd. Each is either ours or the C one.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Pairing {
    /// Version of qdevice on the nodes.
    pub qdevice: Side,
    /// Version of qnetd on the arbiter's host.
    pub qnetd: Side,
}

/// Paths of the programs.
#[derive(Debug, Clone)]
pub struct Programs {
    /// The test program itself. Its commands `hold` and `watch` run inside the hosts.
    pub helper: PathBuf,
    /// Directory with our programs.
    pub ours: PathBuf,
}

impl Program {
    /// Returns the file name of the program.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Qnetd => "corosync-qnetd",
            Self::Qdevice => "corosync-qdevice",
            Self::QnetdTool => "corosync-qnetd-tool",
            Self::QdeviceTool => "corosync-qdevice-tool",
        }
    }
}

impl Pairing {
    /// All combinations of our programs and the C programs.
    pub const ALL: [Self; 4] = [
        Self::WITH_OURS[0],
        Self::WITH_OURS[1],
        Self::WITH_OURS[2],
        Self::CONTROL,
    ];

    /// The combinations that test our programs.
    pub const WITH_OURS: [Self; 3] = [
        Self::of(Side::Ours, Side::Ours),
        Self::of(Side::C, Side::Ours),
        Self::of(Side::Ours, Side::C),
    ];

    /// The C programs on the nodes and on the arbiter, as a reference.
    pub const CONTROL: Self = Self::of(Side::C, Side::C);

    const fn of(qdevice: Side, qnetd: Side) -> Self {
        Self { qdevice, qnetd }
    }
}

impl Programs {
    /// Returns the path of a program. If the program is missing, the error says how to build or
    /// install it.
    pub fn path(&self, side: Side, program: Program) -> Result<PathBuf, String> {
        let name = program.name();
        match side {
            Side::Ours => existing(self.ours.join(name)).ok_or_else(|| {
                format!(
                    "{name} is not in {} (run cargo build --bins)",
                    self.ours.display()
                )
            }),
            Side::C => installed(name).ok_or_else(|| {
                format!(
                    "the C {name} is not installed (install Debian package {})",
                    package(program)
                )
            }),
        }
    }

    /// Returns one message for each missing program of a pairing.
    #[must_use]
    pub fn missing(&self, pairing: Pairing) -> Vec<String> {
        let needed = [
            (pairing.qdevice, Program::Qdevice),
            (pairing.qdevice, Program::QdeviceTool),
            (pairing.qnetd, Program::Qnetd),
            (pairing.qnetd, Program::QnetdTool),
        ];
        let found = needed.map(|(side, program)| self.path(side, program));
        found.into_iter().filter_map(Result::err).collect()
    }
}

/// Returns one message for each missing system requirement of a cluster.
#[must_use]
pub fn missing_system() -> Vec<String> {
    let needed = [
        ("unshare", "util-linux"),
        ("nsenter", "util-linux"),
        ("ip", "iproute2"),
        ("iptables", "iptables"),
        ("corosync", "corosync"),
        ("corosync-quorumtool", "corosync"),
    ];
    let mut missing = Vec::new();
    if !bed::skip::may_create_namespaces() {
        missing.push(bed::skip::NO_NAMESPACES.to_owned());
    }
    for (name, package) in needed {
        if installed(name).is_none() {
            missing.push(format!(
                "{name} is not installed (install Debian package {package})"
            ));
        }
    }
    missing
}

fn package(program: Program) -> &'static str {
    match program {
        Program::Qnetd | Program::QnetdTool => "corosync-qnetd",
        Program::Qdevice | Program::QdeviceTool => "corosync-qdevice",
    }
}

fn installed(name: &str) -> Option<PathBuf> {
    ["/usr/sbin", "/usr/bin", "/sbin", "/bin"]
        .iter()
        .find_map(|folder| existing(Path::new(folder).join(name)))
}

fn existing(path: PathBuf) -> Option<PathBuf> {
    path.is_file().then_some(path)
}

impl fmt::Display for Side {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Ours => "ours",
            Self::C => "c",
        })
    }
}

/// Formats a pairing as `QDEVICE-QNETD`. For example, `c-ours` is the C qdevice with our qnetd.
impl fmt::Display for Pairing {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}-{}", self.qdevice, self.qnetd)
    }
}

impl FromStr for Pairing {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        Self::ALL
            .into_iter()
            .find(|pairing| pairing.to_string() == text)
            .ok_or_else(|| {
                format!("unknown pairing {text}; use ours-ours, c-ours, ours-c, c-c or all")
            })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pairing_names_the_qdevice_first() {
        for pairing in Pairing::ALL {
            assert_eq!(pairing.to_string().parse(), Ok(pairing));
        }
        let pairing: Pairing = "c-ours".parse().unwrap();
        assert_eq!((pairing.qdevice, pairing.qnetd), (Side::C, Side::Ours));
    }

    #[test]
    fn missing_program_names_build_command() {
        let programs = Programs {
            helper: "/nowhere/helper".into(),
            ours: "/nowhere".into(),
        };
        let why = programs.path(Side::Ours, Program::Qnetd).unwrap_err();
        assert_eq!(
            why,
            "corosync-qnetd is not in /nowhere (run cargo build --bins)"
        );
    }
}
