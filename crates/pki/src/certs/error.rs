use super::names::{AUTHORITY_NICKNAME, NameFault, SERVER_NICKNAME, Side};
use super::renewal::{Role, enrol_command, new_authority_command, renewal_command};
use libqdevice::base::{StoredFault, shell_word};
use std::fmt;
use std::path::{Path, PathBuf};
use thiserror::Error;

/// Error of a certificate operation.
///
/// The text says what is wrong. [`CertError::remedy`] returns the command that fixes it, if there
/// is one.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum CertError {
    #[error(
        "the NSS library libsoftokn3.so cannot be loaded ({reason}): install the package libnss3 (Debian, Ubuntu), nss-softokn \
         (Fedora, RHEL) or libsoftokn3 (SUSE)"
    )]
    NoLibrary { reason: String },
    #[error("there is no certificate database in {}", dir.display())]
    NoDatabase { dir: PathBuf },
    #[error("{} already contains a certificate database", dir.display())]
    Exists { dir: PathBuf },
    /// A file or directory could not be used.
    #[error("{}: {reason}", path.display())]
    File { path: PathBuf, reason: String },
    /// The user has no permission to open a file of the database.
    #[error("{}: {reason}; run as root or as the owner of {}", path.display(), parent(path).display())]
    Closed { path: PathBuf, reason: String },
    /// A file of the database is cut off or overwritten.
    #[error("{} is damaged: {reason}", path.display())]
    Damaged { path: PathBuf, reason: String },
    #[error("an update of the database in {} was interrupted; no data was lost, but root must open the database for writing \
        once to roll the update back", dir.display())]
    Interrupted { dir: PathBuf },
    #[error("{} is locked by another process; try again later", dir.display())]
    Busy { dir: PathBuf },
    #[error("another program changed {} at the same time, so nothing was written; try again", dir.display())]
    ChangedMeanwhile { dir: PathBuf },
    #[error("the database in {} is password-protected: put the password in {}", dir.display(), dir.join("pwdfile.txt").display())]
    PasswordNeeded { dir: PathBuf },
    #[error("the password in {} does not match the database", dir.join("pwdfile.txt").display())]
    PasswordWrong { dir: PathBuf },
    #[error("the database in {} has no certificate \"{nickname}\"", dir.display())]
    NoCertificate { dir: PathBuf, nickname: String },
    #[error("the database in {} contains the certificate \"{nickname}\" but not its private key", dir.display())]
    NoKey { dir: PathBuf, nickname: String },
    #[error("the database in {} has no trusted certificate authority", dir.display())]
    NoAnchor { dir: PathBuf },
    #[error("the database in {} does not trust any CA to issue the certificates of nodes", dir.display())]
    NoClientAnchor { dir: PathBuf },
    /// The input is not a valid certificate, request or bundle.
    #[error("this is {}not {wanted}", found.map_or_else(String::new, |found| format!("{found}, ")))]
    Unreadable {
        /// Kind of the input, if it is known.
        found: Option<&'static str>,
        /// Expected kind of input, for example "a certificate".
        wanted: &'static str,
    },
    #[error(
        "this is the certificate of {subject}, not that of its CA, {issuer}. The CA certificate is in qnetd-cacert.crt on the \
         arbiter host"
    )]
    NoAuthority { subject: String, issuer: String },
    #[error("the cluster name {name:?} cannot be used in a certificate: {fault}")]
    Name { name: String, fault: NameFault },
    /// The list of revoked certificates has invalid lines. The certificates on these lines are not
    /// rejected.
    #[error("{}: {fault}. Correct the entry, or comment it out with #", path.display())]
    DenyList { path: PathBuf, fault: DenyFault },
    /// The certificate to import is from another CA than the one in the node's database.
    #[error("the database in {} and this certificate belong to different arbiters, so the database has to be replaced", dir.display())]
    OtherServer { dir: PathBuf },
    #[error("the request cannot be signed: {0}")]
    Request(&'static str),
    #[error("the database in {} already contains a different certificate with the same issuer and serial number", dir.display())]
    SerialTaken { dir: PathBuf },
    #[error("the certificate \"{nickname}\" in {} was issued for a different name ({name})", dir.display())]
    NicknameTaken {
        dir: PathBuf,
        nickname: String,
        name: String,
    },
    #[error("{0} is not supported")]
    Unsupported(&'static str),
    /// A library of this host cannot use this type of key.
    #[error(
        "{library} on this host does not support {key} keys. Upgrade it, or use an RSA or EC key"
    )]
    KeyType { key: String, library: String },
    /// A daemon cannot use one of its own certificates.
    #[error("the certificate \"{nickname}\" ({key}) cannot be used: {reason}")]
    Unusable {
        nickname: String,
        key: String,
        reason: String,
    },
    /// An NSS call failed.
    #[error("{operation} failed: {reason}")]
    Softoken {
        operation: &'static str,
        reason: String,
    },
    /// An OpenSSL call failed.
    #[error("{operation} failed: {reason}")]
    OpenSsl {
        operation: &'static str,
        reason: String,
    },
}

impl CertError {
    /// Returns the command that fixes this error. `side` says whether the error occurred on the
    /// server or on a node.
    ///
    /// Notes for the reader follow the command in parentheses. The result is `None` if no single
    /// command fixes the error.
    #[must_use]
    pub fn remedy(&self, side: Side) -> Option<String> {
        match (self, side) {
            // `-i` keeps an existing database, but opens it for writing, which rolls the change
            // back.
            (Self::NoDatabase { .. } | Self::Interrupted { .. }, Side::Server) => {
                Some("corosync-qnetd-certutil -i".to_owned())
            }
            (Self::NoDatabase { .. }, Side::Node) => Some(
                "corosync-qdevice-net-certutil -i -c qnetd-cacert.crt (copy this file from the arbiter host)"
                    .to_owned(),
            ),
            (Self::Damaged { path, .. }, Side::Server) => Some(format!(
                "mv {0} {0}.damaged && corosync-qnetd-certutil --restore qnetd.tar (qnetd.tar is your backup. Stop \
                 corosync-qnetd first. If you have no backup, use -i instead of --restore and enrol every cluster again)",
                shell_word(&parent(path).to_string_lossy())
            )),
            (Self::OtherServer { .. }, _) | (Self::Damaged { .. }, Side::Node) => Some(
                "corosync-qdevice-net-certutil -i --replace -c qnetd-cacert.crt (copy this file from the arbiter host, and \
                 enrol this node again afterwards)"
                    .to_owned(),
            ),
            (Self::NoCertificate { .. } | Self::NoKey { .. }, Side::Node) => Some(
                "corosync-qdevice-net-certutil -m -c qdevice-net-node.p12 (copy this file from a working node)"
                    .to_owned(),
            ),
            (Self::NoAnchor { .. } | Self::NicknameTaken { .. }, Side::Node) => {
                Some(enrol_command("CLUSTER", "SERVER"))
            }
            (
                Self::NoCertificate { nickname, .. } | Self::NoKey { nickname, .. },
                Side::Server,
            ) if nickname == SERVER_NICKNAME => Some(renewal_command(Role::Server, side, "")),
            (Self::NoKey { nickname, .. }, Side::Server) if nickname != AUTHORITY_NICKNAME => {
                Some(renewal_command(Role::Server, side, ""))
            }
            (Self::NoCertificate { nickname, .. }, Side::Server)
                if nickname != AUTHORITY_NICKNAME =>
            {
                Some("corosync-qnetd-tool certs list (then correct -S cert_nickname)".to_owned())
            }
            (Self::NoClientAnchor { .. }, _) => Some("corosync-qnetd-tool doctor".to_owned()),
            (Self::NoAnchor { dir }, Side::Server) => Some(new_authority_command(dir)),
            (
                Self::NoLibrary { .. }
                | Self::Interrupted { .. }
                | Self::Exists { .. }
                | Self::NoCertificate { .. }
                | Self::NoKey { .. }
                | Self::NicknameTaken { .. }
                | Self::File { .. }
                | Self::Closed { .. }
                | Self::Busy { .. }
                | Self::ChangedMeanwhile { .. }
                | Self::PasswordNeeded { .. }
                | Self::PasswordWrong { .. }
                | Self::Unreadable { .. }
                | Self::NoAuthority { .. }
                | Self::Name { .. }
                | Self::DenyList { .. }
                | Self::Request(_)
                | Self::SerialTaken { .. }
                | Self::Unsupported(_)
                | Self::KeyType { .. }
                | Self::Unusable { .. }
                | Self::Softoken { .. }
                | Self::OpenSsl { .. },
                _,
            ) => None,
        }
    }

    /// Adds the path of the file that contains something else than expected.
    #[must_use]
    pub fn in_file(self, path: &Path) -> Self {
        if !matches!(self, Self::Unreadable { .. } | Self::NoAuthority { .. }) {
            return self;
        }
        Self::File {
            path: path.to_owned(),
            reason: self.to_string(),
        }
    }

    /// Wraps a system error with its path.
    pub fn file(path: impl Into<PathBuf>, error: impl Into<std::io::Error>) -> Self {
        let reason = error.into().to_string();
        Self::File {
            path: path.into(),
            reason,
        }
    }

    /// Returns the error for a file of the server with content that cannot be used.
    #[must_use]
    pub fn stored(path: PathBuf, fault: &StoredFault) -> Self {
        let reason = match fault {
            StoredFault::Damaged(_) => {
                format!("{fault}; delete the file to continue without its contents")
            }
            StoredFault::Version { .. } => format!("{fault}; install a newer corosync-qnetd"),
        };
        Self::File { path, reason }
    }

    pub(crate) fn unsupported_by_openssl(key: String) -> Self {
        let words = openssl::version::version().split(' ');
        let library = words.take(2).collect::<Vec<_>>().join(" ");
        Self::KeyType { key, library }
    }

    /// Returns a function for `map_err` that wraps an OpenSSL error.
    pub fn openssl(operation: &'static str) -> impl Fn(openssl::error::ErrorStack) -> Self {
        move |error| Self::OpenSsl {
            operation,
            reason: error.to_string(),
        }
    }
}

fn parent(path: &Path) -> &Path {
    path.parent().unwrap_or(path)
}

/// Error: lines do not start with a fingerprint.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DenyFault {
    /// Line numbers, from 1.
    pub lines: Vec<usize>,
}

impl fmt::Display for DenyFault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let shown = self
            .lines
            .iter()
            .take(MAX_LINES)
            .map(usize::to_string)
            .collect::<Vec<_>>()
            .join(", ");
        match self.lines.len() {
            1 => write!(f, "line {shown} does not")?,
            2..=MAX_LINES => write!(f, "lines {shown} do not")?,
            count => write!(f, "lines {shown} and {} more do not", count - MAX_LINES)?,
        }
        f.write_str(" start with the SHA-256 fingerprint of a certificate (64 hexadecimal digits)")
    }
}

/// Maximum number of invalid lines that a message lists.
const MAX_LINES: usize = 5;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn missing_database_names_init_command() {
        let dir = PathBuf::from("/etc/corosync/qnetd/nssdb");
        let missing = CertError::NoDatabase { dir };
        assert_eq!(
            missing.to_string(),
            "there is no certificate database in /etc/corosync/qnetd/nssdb"
        );
        let remedy = missing.remedy(Side::Server);
        assert_eq!(remedy.as_deref(), Some("corosync-qnetd-certutil -i"));
    }
}
