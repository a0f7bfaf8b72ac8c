use std::fmt;
use std::path::Path;
use thiserror::Error;

/// Nickname of the CA's certificate, on the server and on every node.
pub const AUTHORITY_NICKNAME: &str = "QNet CA";
/// Nickname of the server's certificate in the server's database (setting `cert_nickname`).
pub const SERVER_NICKNAME: &str = "QNetd Cert";
/// Nickname of the cluster's certificate in a node's database (setting
/// `net_nss_client_cert_nickname`).
pub const CLUSTER_NICKNAME: &str = "Cluster Cert";
/// File in the server's database directory with the CA's certificate, for the nodes.
pub const AUTHORITY_FILE: &str = "qnetd-cacert.crt";
/// Common name of the CA.
pub const AUTHORITY_NAME: &str = "QNet CA";
/// Common name of the server. Every node compares it with the name in the server's certificate
/// (setting `net_nss_qnetd_cn`).
pub const SERVER_NAME: &str = "Qnetd Server";

/// Returns the name of the file to which `-C` exports the CA with this nickname.
#[must_use]
pub fn authority_file(nickname: &str) -> String {
    format!("qnetd-cacert-{nickname}.crt")
}

/// Kind of host that holds a certificate database.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Side {
    /// The host of `corosync-qnetd`, with the CA and its key.
    Server,
    /// A cluster node, with the CA's certificate, the cluster's certificate and its key.
    Node,
}

impl Side {
    /// Returns the default directory of the database.
    #[must_use]
    pub fn default_dir(self) -> &'static Path {
        Path::new(match self {
            Self::Server => "/etc/corosync/qnetd/nssdb",
            Self::Node => "/etc/corosync/qdevice/net/nssdb",
        })
    }

    /// Returns the name of the certificate program.
    #[must_use]
    pub const fn program(self) -> &'static str {
        match self {
            Self::Server => "corosync-qnetd-certutil",
            Self::Node => "corosync-qdevice-net-certutil",
        }
    }
}

/// Cluster name that is allowed in a certificate, in a file name and in a line of output.
///
/// Stricter than [`libqdevice::base::ClusterName`], which holds any bytes a peer sends.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct CertifiedName(String);

impl CertifiedName {
    /// Creates a name. Fails if it is not allowed in a certificate.
    pub fn parse(bytes: &[u8]) -> Result<Self, NameFault> {
        let name = std::str::from_utf8(bytes).map_err(|_| NameFault::NotText)?;
        if name.is_empty() {
            Err(NameFault::Empty)
        } else if name.len() > Self::LONGEST {
            Err(NameFault::Long)
        } else if name.contains('/') {
            Err(NameFault::Slash)
        } else if name.chars().any(char::is_control) {
            Err(NameFault::Control)
        } else if name.contains('*') {
            Err(NameFault::Wildcard)
        } else if [SERVER_NAME, AUTHORITY_NAME]
            .iter()
            .any(|taken| taken.eq_ignore_ascii_case(name))
        {
            Err(NameFault::Taken)
        } else {
            Ok(Self(name.to_owned()))
        }
    }

    /// Returns the name.
    #[must_use]
    pub fn as_str(&self) -> &str {
        &self.0
    }

    /// Maximum length in bytes: `cluster-NAME.crt` must fit into a file name.
    pub const LONGEST: usize = 243;
}

impl fmt::Display for CertifiedName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

/// Reason why a cluster name is not allowed in a certificate.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Error)]
pub enum NameFault {
    /// The name is empty.
    #[error("it is empty")]
    Empty,
    /// The name is too long for a file name.
    #[error("it is longer than {} bytes", CertifiedName::LONGEST)]
    Long,
    /// The name is not UTF-8.
    #[error("it is not UTF-8")]
    NotText,
    /// The name contains a slash. A file with this name would be in another directory.
    #[error("it contains a slash")]
    Slash,
    /// The name contains a control character, which would break a line of output.
    #[error("it contains a control character")]
    Control,
    /// The name contains an asterisk, which some programs treat as a wildcard for other clusters.
    #[error("it contains an asterisk")]
    Wildcard,
    /// The name is reserved. A cluster with this name in its certificate could impersonate the
    /// server.
    #[error("it is reserved for the arbiter or its CA")]
    Taken,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn accepts_names_allowed_by_corosync() {
        for name in [
            "hacluster",
            "my cluster",
            "a,b=c",
            "über",
            "..",
            "-n",
            "a.b'c\"d$e",
        ] {
            let parsed = CertifiedName::parse(name.as_bytes());
            assert_eq!(parsed.map(|n| n.to_string()), Ok(name.to_owned()));
        }
    }

    #[test]
    fn rejects_unsafe_names() {
        let fault = |name: &[u8]| CertifiedName::parse(name).unwrap_err();
        assert_eq!(fault(b"../x"), NameFault::Slash);
        assert_eq!(fault(b"a\nb"), NameFault::Control);
        assert_eq!(fault(b"a\0b"), NameFault::Control);
        assert_eq!(fault(b"*.site"), NameFault::Wildcard);
        assert_eq!(fault(b"qnetd server"), NameFault::Taken);
        assert_eq!(fault(b"QNet CA"), NameFault::Taken);
        assert_eq!(fault(b"\xff"), NameFault::NotText);
        assert_eq!(fault(b""), NameFault::Empty);
    }

    #[test]
    fn longest_name_fits_into_file_name() {
        let longest = "n".repeat(CertifiedName::LONGEST);
        assert_eq!(format!("cluster-{longest}.crt").len(), 255);
        assert!(CertifiedName::parse(longest.as_bytes()).is_ok());
        let longer = longest + "n";
        assert_eq!(
            CertifiedName::parse(longer.as_bytes()),
            Err(NameFault::Long)
        );
    }
}
