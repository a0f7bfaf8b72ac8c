use crate::server::site::ArbiterSite;
use crate::shared::env::Env;
use crate::shared::failure::{Deferred, Failure};
use crate::shared::files::{Owner, apply_umask, lock, must_exist, read_as};
use crate::shared::inventory::{REPLACED, must_not_be_revoked, of_cluster};
use crate::shared::new_database::{NewDatabase, StagedFile};
use chrono::{Days, Utc};
use openssl::x509::{X509, X509Ref};
use qdevice_pki::certs::{
    AUTHORITY_FILE, AUTHORITY_NICKNAME, Access, Authority, CertError, CertifiedName, Database,
    FileOwner, Identity, KeyKind, LockedDir, Request, SERVER_NICKNAME, Side, Staging, Stored,
    certificate_der, fingerprint, generate_key, parse_certificate, text_and_pem,
};
use std::path::{Path, PathBuf};

/// Options of `-i`.
#[derive(Debug, Clone, Copy)]
pub struct InitOptions {
    /// Kind of both keys. `None` selects the default of each.
    pub key_kind: Option<KeyKind>,
    /// Whether the group can write to new files.
    pub group_writes: bool,
}

/// Creates a CA and the server's certificate.
pub fn init(env: &mut Env<'_>, options: InitOptions) -> Result<(), Failure> {
    let dir = env.database(Side::Server);
    let parent = env.server_dir();
    let (dir_mode, mode) = if options.group_writes {
        (0o770, 0o660)
    } else {
        (0o750, 0o640)
    };
    let new = NewDatabase {
        dir: &dir,
        exists_message: format!(
            "Certificate database ({}) already exists. Delete it to initialize new db",
            dir.display()
        ),
        owner: &|| Owner::of(&parent),
        dir_mode,
        mode,
    };
    new.create(env, |env, database, staging, owner| {
        env.print("Creating new CA");
        create_authority(database, staging, options.key_kind)?;
        let mut staged_files = vec![StagedFile {
            name: AUTHORITY_FILE,
            file_owner: owner.with_mode(apply_umask(0o666)),
        }];
        if !dir.join(COUNTER_FILE).exists() {
            staging.write(COUNTER_FILE, b"100\n")?;
            let file_owner = owner.with_mode(mode);
            staged_files.push(StagedFile {
                name: COUNTER_FILE,
                file_owner,
            });
        }
        Ok(staged_files)
    })?;
    env.print(format_args!(
        "QNetd CA certificate is exported as {}",
        dir.join(AUTHORITY_FILE).display()
    ));
    Ok(())
}

/// Creates the CA, its certificate file for the nodes, and the server's certificate.
fn create_authority(
    database: &Database,
    staging: &Staging<'_>,
    kind: Option<KeyKind>,
) -> Result<(), CertError> {
    let now = Utc::now();
    let authority = Authority::new(generate_key(kind.unwrap_or(KeyKind::OF_AUTHORITY))?, now)?;
    database.import_key(authority.key())?;
    database.import_certificate(authority.certificate(), AUTHORITY_NICKNAME)?;
    database.trust_authority(authority.certificate(), Side::Server)?;
    staging.write(AUTHORITY_FILE, &text_and_pem(authority.certificate())?)?;
    let key = generate_key(kind.unwrap_or_default())?;
    let certificate = authority.certify_server(&key, now)?;
    database.import_key(&key)?;
    database.import_certificate(&certificate, SERVER_NICKNAME)
}

/// Issues the certificate for a cluster's request.
pub fn sign(
    env: &mut Env<'_>,
    site: &ArbiterSite,
    request: &Path,
    cluster: Deferred<CertifiedName>,
    days: Option<Days>,
) -> Result<(), Failure> {
    must_exist(request)?;
    let name = &cluster?;
    let dir = env.database_of_script(Side::Server)?;
    env.print("Signing cluster certificate");
    let request = read_as(request, Request::parse)?;
    if request.name() != name {
        env.print_error(format_args!(
            "Warning: the request is for cluster \"{}\", not for \"{name}\": only {0} can use the certificate",
            request.name()
        ));
    }
    let locked = lock(&dir)?;
    must_not_be_revoked(&dir, &*request.key()?, Utc::now())?;
    let file = SignedFile::of(&locked, name, Owner::of(&env.server_dir()));
    let authority = existing_authority(&dir)?.valid_for(days);
    let authority = after_certificates_of(request.name(), &dir, authority)?;
    let certificate = authority.certify_cluster(&request, Utc::now())?;
    file.write(&certificate)?;
    site.record_signing(request.name().as_str());
    let stored = file.path();
    env.print(format_args!("Certificate stored in {}", stored.display()));
    Ok(())
}

/// Loads the first CA that has a private key: one with the usual nickname, or else an issuer of the
/// server's certificate.
pub(crate) fn existing_authority(dir: &Path) -> Result<Authority, CertError> {
    let mut candidates = Database::open(dir, Access::Read)?.certificates()?;
    candidates.retain(|stored| stored.nickname == AUTHORITY_NICKNAME);
    candidates.sort_by(Stored::longest_lasting_first);
    if candidates.is_empty() {
        let identity = Identity::load(dir, SERVER_NICKNAME, Side::Server, Utc::now())?;
        candidates = identity.anchors.own_issuers().to_vec();
    }
    let database = Database::open(dir, Access::Read)?;
    for Stored { certificate, .. } in candidates {
        if let Some(key) = database.private_key_of(&certificate)? {
            return Authority::of(certificate, key);
        }
    }
    Err(CertError::NoKey {
        dir: dir.to_owned(),
        nickname: AUTHORITY_NICKNAME.to_owned(),
    })
}

/// Lets a new certificate start later than all that the cluster and its nodes have got.
///
/// A node may have any of those. It uses the certificate that starts last.
pub(super) fn after_certificates_of(
    cluster: &CertifiedName,
    dir: &Path,
    authority: Authority,
) -> Result<Authority, CertError> {
    let issued = of_cluster(dir, cluster.as_str())?.into_iter();
    match issued.max_by_key(|entry| entry.description.begin) {
        Some(newest) => authority.replacing(&newest.certificate),
        None => Ok(authority),
    }
}

/// File with the latest certificate of a cluster, in the server's directory.
pub(crate) struct SignedFile<'a> {
    locked: &'a LockedDir,
    name: String,
    owner: Owner,
}

impl<'a> SignedFile<'a> {
    pub(crate) fn of(locked: &'a LockedDir, cluster: &CertifiedName, owner: Owner) -> Self {
        Self {
            locked,
            name: format!("cluster-{cluster}.crt"),
            owner,
        }
    }

    pub(crate) fn path(&self) -> PathBuf {
        self.locked.dir().join(&self.name)
    }

    /// Reads the certificate.
    pub(crate) fn read(&self) -> Result<X509, CertError> {
        read_as(&self.path(), parse_certificate)
    }

    /// Stores a certificate that another server of this CA has signed. The later one becomes the
    /// latest.
    pub(crate) fn add(&self, certificate: &X509Ref) -> Result<(), Failure> {
        match self.read() {
            Ok(latest) if latest.not_before() >= certificate.not_before() => {
                Ok(self.keep(&self.locked.stage()?, certificate)?)
            }
            Ok(_) | Err(_) => self.write(certificate),
        }
    }

    /// Writes a certificate atomically. Keeps the replaced one in another file, so that it can
    /// still be revoked.
    pub(crate) fn write(&self, certificate: &X509Ref) -> Result<(), Failure> {
        let bytes = certificate_der(certificate)?;
        let staging = self.locked.stage()?;
        if let Ok(old) = self.read() {
            if certificate_der(&old)? != bytes {
                self.keep(&staging, &old)?;
            }
        }
        staging.write(&self.name, &bytes)?;
        Ok(staging.publish(&self.name, self.file_owner())?)
    }

    /// Stores a certificate that is not the latest one.
    fn keep(&self, staging: &Staging<'_>, certificate: &X509Ref) -> Result<(), CertError> {
        let name = format!("{REPLACED}{}.crt", fingerprint(certificate)?);
        staging.write(&name, &certificate_der(certificate)?)?;
        staging.publish(&name, self.file_owner())
    }

    fn file_owner(&self) -> FileOwner {
        self.owner.with_mode(apply_umask(0o660))
    }
}

/// File with the serial number counter of the original scripts. We create it, but do not use it:
/// our serial numbers are random.
const COUNTER_FILE: &str = "serial.txt";
