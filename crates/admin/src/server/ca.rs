use crate::server::authorities::{existing_authority, named_authority, own_authorities};
use crate::server::site::ArbiterSite;
use crate::shared::env::Env;
use crate::shared::failure::{Deferred, Failure};
use crate::shared::files::{Owner, apply_umask, lock, must_exist, read_as};
use crate::shared::inventory::{REPLACED, is_of_server, must_not_be_revoked, of_cluster};
use crate::shared::new_database::{NewDatabase, StagedFile};
use jiff::Timestamp;
use openssl::x509::{X509, X509Ref};
use qdevice_pki::certs::{
    AUTHORITY_FILE, AUTHORITY_NICKNAME, Access, Authority, CertError, CertifiedName, Database,
    Days, FileOwner, KeyKind, LockedDir, Request, SERVER_NAME, SERVER_NICKNAME, Side, Staging,
    Stored, authority_file, certificate_der, fingerprint, generate_key, kind_of, parse_certificate,
    text_and_pem,
};
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

/// Options of `-i` and `-I`.
#[derive(Debug, Clone)]
pub struct InitOptions {
    /// Kind of both keys. `None` selects the default of each.
    pub key_kind: Option<KeyKind>,
    /// Whether the group can write to new files.
    pub group_writes: bool,
    /// Nickname and common name of the CA, if `-C` has given one.
    pub authority: Option<String>,
    /// Nickname of the server's certificate, if `-S` has given one.
    pub server: Option<String>,
}

impl InitOptions {
    fn nicknames(&self) -> [&str; 2] {
        [
            self.authority.as_deref().unwrap_or(AUTHORITY_NICKNAME),
            self.server.as_deref().unwrap_or(SERVER_NICKNAME),
        ]
    }

    /// Returns the name of the file with the CA's certificate.
    fn exported(&self) -> String {
        let named = self.authority.as_deref().map(authority_file);
        named.unwrap_or_else(|| AUTHORITY_FILE.to_owned())
    }

    /// Fails if a nickname is not suitable. That of the CA becomes part of a file name.
    fn check_nicknames(&self) -> Result<(), Failure> {
        let [authority, server] = self.nicknames();
        let is_bad = |nickname: &str| nickname.is_empty() || nickname.contains(char::is_control);
        let rule = if is_bad(authority) || is_bad(server) {
            "A nickname must not be empty or contain a control character"
        } else if authority.contains('/') || authority.eq_ignore_ascii_case(SERVER_NAME) {
            "The nickname of a CA must not contain a slash or be the name of the arbiter"
        } else if authority == server
            || authority == SERVER_NICKNAME
            || server == AUTHORITY_NICKNAME
        {
            "The CA (-C) and the arbiter's certificate (-S) must not have each other's nickname"
        } else {
            return Ok(());
        };
        Err(Failure::usage(rule))
    }
}

/// Creates a CA and the server's certificate.
pub fn init(env: &mut Env<'_>, options: &InitOptions) -> Result<(), Failure> {
    options.check_nicknames()?;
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
        let authority = create_authority(database, options, None)?;
        staging.write(&options.exported(), &text_and_pem(&authority)?)?;
        let mut staged_files = vec![StagedFile {
            name: options.exported(),
            file_owner: owner.with_mode(apply_umask(0o666)),
        }];
        if !dir.join(COUNTER_FILE).exists() {
            staging.write(COUNTER_FILE, b"100\n")?;
            let file_owner = owner.with_mode(mode);
            staged_files.push(StagedFile {
                name: COUNTER_FILE.to_owned(),
                file_owner,
            });
        }
        Ok(staged_files)
    })?;
    print_exported(env, &dir, options);
    Ok(())
}

/// Adds another CA and a certificate for the server. The daemon accepts nodes of the new CA at
/// once, but offers the certificate only if `-S cert_nickname` lists it.
pub fn add(env: &mut Env<'_>, options: &InitOptions) -> Result<(), Failure> {
    options.check_nicknames()?;
    let dir = env.database(Side::Server);
    if Database::files(&dir).is_none() {
        let program = &env.program;
        let text = format!("Certificate database doesn't exist. Use {program} -i to create it");
        return Err(Failure::failed(text));
    }
    let locked = lock(&dir)?;
    let stored = Database::open(&dir, Access::Read)?.certificates()?;
    for nickname in options.nicknames() {
        if stored.iter().any(|one| one.nickname == nickname) {
            return Err(Failure::failed(format!(
                "Certificate nickname \"{nickname}\" already exists in the database."
            )));
        }
    }
    env.print("Creating new CA");
    let latest = own_authorities(&dir)?.pop().map(|one| one.certificate);
    let authority =
        locked.change(|database| create_authority(database, options, latest.as_deref()))?;
    export(
        &locked,
        &options.exported(),
        &authority,
        Owner::of(&env.server_dir()),
    )?;
    print_exported(env, &dir, options);
    let [_, new] = options.nicknames();
    for old in rivals(&stored, options.key_kind.unwrap_or_default()) {
        env.print_error(format_args!(
            "Warning: \"{new}\" has the same type of key as \"{old}\". If -S cert_nickname lists \
             both, nodes only get the later one, and lose the vote unless they trust its CA."
        ));
    }
    Ok(())
}

/// Returns the nicknames of the server's certificates that one with a key of this kind replaces
/// when it is listed after them.
fn rivals(stored: &[Stored], kind: KeyKind) -> BTreeSet<&str> {
    let is_rival = |one: &&Stored| {
        let key = one.certificate.public_key().ok();
        match (key.and_then(|key| kind_of(&key)), kind) {
            (Some(KeyKind::Rsa(_)), KeyKind::Rsa(_)) => true,
            (old, new) => old == Some(new),
        }
    };
    let of_server = stored.iter().filter(|one| is_of_server(one));
    of_server
        .filter(is_rival)
        .map(|one| one.nickname.as_str())
        .collect()
}

/// Writes the certificate of a CA to the file that nodes import.
pub(super) fn export(
    locked: &LockedDir,
    name: &str,
    authority: &X509Ref,
    owner: Owner,
) -> Result<(), CertError> {
    let staging = locked.stage()?;
    staging.write(name, &text_and_pem(authority)?)?;
    staging.publish(name, owner.with_mode(apply_umask(0o666)))
}

fn print_exported(env: &mut Env<'_>, dir: &Path, options: &InitOptions) {
    let file = dir.join(options.exported());
    env.print(format_args!(
        "QNetd CA certificate is exported as {}",
        file.display()
    ));
}

/// Creates a CA and the server's certificate, and returns the certificate of the CA. `latest` is
/// the newest CA that the database already has.
fn create_authority(
    database: &Database,
    options: &InitOptions,
    latest: Option<&X509Ref>,
) -> Result<X509, CertError> {
    let [nickname, server] = options.nicknames();
    let kind = options.key_kind;
    let now = Timestamp::now();
    let key = generate_key(kind.unwrap_or(KeyKind::OF_AUTHORITY))?;
    let authority = Authority::named(nickname, key, latest, now)?;
    database.import_key(authority.key())?;
    database.import_certificate(authority.certificate(), nickname)?;
    database.trust_authority(authority.certificate(), Side::Server)?;
    let key = generate_key(kind.unwrap_or_default())?;
    let certificate = authority.certify_server(&key, now)?;
    database.import_key(&key)?;
    database.import_certificate(&certificate, server)?;
    Ok(authority.certificate().to_owned())
}

/// Issues the certificate for a cluster's request. `authority` is the nickname of the CA.
pub fn sign(
    env: &mut Env<'_>,
    site: &ArbiterSite,
    request: &Path,
    cluster: Deferred<CertifiedName>,
    days: Option<Days>,
    authority: Option<&str>,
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
    must_not_be_revoked(&dir, &*request.key()?, Timestamp::now())?;
    let file = SignedFile::of(&locked, name, Owner::of(&env.server_dir()));
    let authority = match authority {
        Some(nickname) => named_authority(&dir, nickname)?,
        None => existing_authority(&dir)?,
    };
    let authority = after_certificates_of(request.name(), &dir, authority.valid_for(days))?;
    let certificate = authority.certify_cluster(&request, Timestamp::now())?;
    file.write(&certificate)?;
    site.record_signing(request.name().as_str());
    let stored = file.path();
    env.print(format_args!("Certificate stored in {}", stored.display()));
    Ok(())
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
