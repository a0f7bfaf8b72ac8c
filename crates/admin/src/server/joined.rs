//! Certificates issued to single nodes, by a token or in a bundle.
//!
//! They are files in the directory `joined` beside the server's database. Each starts with the name
//! of its node.

use crate::server::ca::after_certificates_of;
use crate::shared::failure::Failure;
use crate::shared::files::{Owner, open_unlinked};
use crate::shared::inventory::{JOINED, JOINED_FILE, JOINED_NODE};
use jiff::Timestamp;
use openssl::x509::X509;
use qdevice_pki::certs::{
    Authority, CertError, LockedDir, OpenTokens, Request, Side, fingerprint, random,
};
use qdevice_system::durable;
use rustix::fs::OFlags;
use std::fs;
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};
use std::time::Duration;

/// The locked directory `joined` of a database.
pub(crate) struct JoinedDir {
    database: PathBuf,
    locked: LockedDir,
    owner: Owner,
}

impl JoinedDir {
    /// Name of the directory with the certificates of single nodes.
    pub(crate) const NAME: &'static str = JOINED;

    /// Prefix of the files with certificates. The fingerprint follows.
    pub(crate) const PREFIX: &'static str = JOINED_FILE;

    /// Opens the directory `joined` of a database. Creates it if necessary. `owner` is the owner of
    /// new files.
    pub(crate) fn create(database: &LockedDir, owner: Owner) -> Result<Self, CertError> {
        let path = database.dir().join(Self::NAME);
        if !path.is_dir() {
            make_for(database.dir(), &path, owner)
                .map_err(|error| CertError::file(&path, error))?;
        }
        Self::open(database, owner)
    }

    /// Opens the directory `joined` of a database. Fails if it does not exist.
    pub(crate) fn open(database: &LockedDir, owner: Owner) -> Result<Self, CertError> {
        let path = database.dir().join(Self::NAME);
        check_place(&path).map_err(|error| CertError::file(&path, error))?;
        Ok(Self {
            database: database.dir().to_owned(),
            locked: LockedDir::lock(&path, LOCK_TIMEOUT)?,
            owner,
        })
    }

    /// Signs a node's request and stores the certificate.
    ///
    /// `node` consists of letters, digits, dots, dashes and underscores.
    pub(crate) fn issue(
        &self,
        authority: Authority,
        request: &Request,
        node: &str,
    ) -> Result<X509, Failure> {
        let authority = after_certificates_of(request.name(), &self.database, authority)?;
        let certificate = authority.certify_cluster(request, Timestamp::now())?;
        self.store(&certificate, node)?;
        Ok(certificate)
    }

    /// Stores a certificate with the name of its node.
    pub(crate) fn store(&self, certificate: &X509, node: &str) -> Result<(), CertError> {
        let pem = certificate
            .to_pem()
            .map_err(CertError::openssl("encoding a certificate"))?;
        self.write(
            &file_name(certificate)?,
            &[format!("{JOINED_NODE}{node}\n").as_bytes(), &pem].concat(),
        )
    }

    /// Deletes a certificate that nobody has received.
    pub(crate) fn withdraw(&self, certificate: &X509) -> Result<(), CertError> {
        let file = self.locked.dir().join(file_name(certificate)?);
        fs::remove_file(&file).map_err(|error| CertError::file(file, error))
    }

    /// Writes a file atomically. Only its owner can read it.
    pub(crate) fn write(&self, name: &str, bytes: &[u8]) -> Result<(), CertError> {
        let staging = self.locked.stage()?;
        staging.write(name, bytes)?;
        staging.publish(name, self.owner.with_mode(0o600))
    }

    /// Writes the tokens.
    pub(crate) fn write_tokens(&self, tokens: &OpenTokens) -> Result<(), CertError> {
        self.write("tokens.json", &tokens.text())
    }
}

fn file_name(certificate: &X509) -> Result<String, CertError> {
    let fingerprint = fingerprint(certificate)?;
    Ok(format!("{}{fingerprint}.crt", JoinedDir::PREFIX))
}

/// Creates the directory `joined` of a database at `path`.
///
/// For the default database, `path` is a symbolic link to a directory in the daemon's state
/// directory, because systemd lets the daemon write only there. The directory has a random name, so
/// that a new database does not use the tokens of an old one.
pub(crate) fn make_for(database: &Path, path: &Path, owner: Owner) -> io::Result<()> {
    if database != Side::Server.default_dir() {
        return create_dir(path, owner);
    }
    let target = if let Some(target) = linked(path)? {
        target
    } else {
        let random = random::<8>().map_err(io::Error::other)?;
        let target = Path::new(STATE_DIR).join(format!("joined-{}", hex::encode(random)));
        std::os::unix::fs::symlink(&target, path)?;
        target
    };
    if !Path::new(STATE_DIR).is_dir() {
        create_dir(Path::new(STATE_DIR), owner)?;
    }
    create_dir(&target, owner)
}

fn create_dir(path: &Path, owner: Owner) -> io::Result<()> {
    match fs::create_dir(path) {
        Err(error) if error.kind() != ErrorKind::AlreadyExists => return Err(error),
        Ok(()) | Err(_) => {}
    }
    let dir = open_unlinked(path, OFlags::DIRECTORY)?;
    owner.with_mode(0o750).give(&dir)?;
    durable::sync_name(path)
}

/// Returns the target of the link `path`. `None` if `path` is not a link.
///
/// Fails if the target is outside the state directory. The user of the daemon can replace the link,
/// and must not lead root to other directories.
pub(super) fn linked(path: &Path) -> io::Result<Option<PathBuf>> {
    match fs::read_link(path) {
        Ok(target) if target.parent() == Some(Path::new(STATE_DIR)) => Ok(Some(target)),
        Ok(target) => Err(io::Error::other(format!(
            "it points to {}, which is not in {STATE_DIR}",
            target.display()
        ))),
        Err(_) => Ok(None),
    }
}

/// Checks that `path` is a directory, or a link to one in the state directory.
fn check_place(path: &Path) -> io::Result<()> {
    let real = linked(path)?.unwrap_or_else(|| path.to_owned());
    if fs::symlink_metadata(&real)?.is_dir() {
        Ok(())
    } else {
        Err(ErrorKind::NotADirectory.into())
    }
}

/// State directory of the daemon (`StateDirectory` of its unit).
const STATE_DIR: &str = "/var/lib/corosync-qnetd";

/// Maximum time to wait for other programs that issue certificates.
const LOCK_TIMEOUT: Duration = Duration::from_secs(10);

#[cfg(test)]
mod tests {
    use super::*;
    use std::os::unix::fs::symlink;

    #[test]
    fn links_to_other_directories_are_refused() {
        let temporary = tempfile::tempdir().unwrap();
        let dir = temporary.path();
        let link = dir.join("joined");
        symlink(dir, &link).unwrap();
        assert!(check_place(&link).is_err());
        assert!(create_dir(&link, Owner::of(dir)).is_err());
        assert!(check_place(dir).is_ok());
    }
}
