use crate::shared::env::Env;
use crate::shared::failure::Failure;
use crate::shared::files::{Owner, apply_umask, lock, must_exist, read_as};
use crate::shared::new_database::NewDatabase;
use crate::shared::option_values::Existing;
use crate::shared::other_files::other_file;
use openssl::x509::{X509, X509Ref};
use qdevice_pki::certs::{
    AUTHORITY_NICKNAME, Access, Bundle, CLUSTER_NICKNAME, CertError, CertifiedName, Database,
    KeyKind, LockedDir, Request, Side, generate_key, issued_by, parse_authority, parse_certificate,
    shown_name,
};
use qdevice_system::durable;
use qdevice_system::problem::Problem;
use std::path::{Path, PathBuf};

/// Creates a database that trusts the server's CA.
pub fn init(env: &mut Env<'_>, file: &Path, existing: Existing) -> Result<(), Failure> {
    must_exist(file)?;
    let dir = env.database(Side::Node);
    let replaces = existing == Existing::Replace && Database::files(&dir).is_some();
    if !replaces {
        return create(env, &dir, file);
    }
    check_replaceable(&dir)?;
    let old = set_aside(&dir)?;
    let created = create(env, &dir, file);
    if created.is_ok() {
        env.print(format_args!(
            "The old database was moved to {}",
            old.display()
        ));
    } else {
        durable::rename(&old, &dir).map_err(|error| CertError::file(&old, error))?;
    }
    created
}

/// Fails if a new database would take the place of a directory that other programs use. The usual
/// directory is ours alone.
pub(super) fn check_replaceable(dir: &Path) -> Result<(), Failure> {
    let Some(name) = other_file(dir).filter(|_| !dir.ends_with("qdevice/net/nssdb")) else {
        return Ok(());
    };
    let reason = format!(
        "A new database would replace the directory {}, which also contains {name}. Nothing was changed",
        dir.display()
    );
    let fix = "move cert9.db and key4.db out of that directory, then run this command again";
    Err(Problem::by_hand(reason, fix).into())
}

/// Renames the directory of a database. Returns the new path.
fn set_aside(dir: &Path) -> Result<PathBuf, CertError> {
    // Waits for other runs of our programs.
    let _locked = lock(dir)?;
    let mut number = 1;
    loop {
        let old = PathBuf::from(format!("{}.old{number}", dir.display()));
        if !old.exists() {
            durable::rename(dir, &old).map_err(|error| CertError::file(dir, error))?;
            return Ok(old);
        }
        number += 1;
    }
}

fn create(env: &mut Env<'_>, dir: &Path, file: &Path) -> Result<(), Failure> {
    let new = NewDatabase {
        dir,
        exists_message: "Certificate database already exists. Delete it to continue".to_owned(),
        owner: &Owner::root,
        dir_mode: 0o770,
        mode: 0o660,
    };
    new.create(env, |env, database, _, _| {
        env.print("Importing CA");
        let import = || {
            let authority = read_as(file, parse_authority)?;
            database.import_certificate(&authority, AUTHORITY_NICKNAME)?;
            database.trust_authority(&authority, Side::Node)
        };
        // The script exits with the status of NSS's tool here.
        import().map_err(Failure::with_exit(255))?;
        Ok(Vec::new())
    })
}

/// Generates a key for the cluster and a request for its certificate.
pub fn request(env: &mut Env<'_>, name: &CertifiedName, kind: KeyKind) -> Result<(), Failure> {
    let dir = env.database_of_script(Side::Node)?;
    env.print("Creating new certificate request");
    let locked = lock(&dir)?;
    let key = generate_key(kind)?;
    let request = Request::new(name, &key)?.to_der()?;
    // Store the key first: a request without its key is useless.
    locked.change(|database| database.import_key(&key))?;
    publish(&locked, REQUEST_FILE, &request, apply_umask(0o660))?;
    env.print(format_args!(
        "Certificate request stored in {}",
        dir.join(REQUEST_FILE).display()
    ));
    Ok(())
}

/// Imports the signed certificate, and exports it with its key for the other nodes.
pub fn import_signed(env: &mut Env<'_>, file: &Path) -> Result<(), Failure> {
    must_exist(file)?;
    let dir = env.database_of_script(Side::Node)?;
    env.print("Importing signed cluster certificate");
    let locked = lock(&dir)?;
    let certificate = read_as(file, parse_certificate)?;
    let database = Database::open(&dir, Access::Read)?;
    let Some(key) = database.private_key_of(&certificate)? else {
        return Err(Failure::failed(
            "The private key of this certificate is not in the database. Import it on the node where its \
             request was created",
        ));
    };
    let chain = issuers(&database, &certificate)?;
    drop(database);
    let bundle = Bundle {
        certificate,
        key,
        nickname: None,
        chain,
    };
    let exported = bundle.to_der(CLUSTER_NICKNAME)?;
    locked.change(|database| database.import_certificate(&bundle.certificate, CLUSTER_NICKNAME))?;
    publish(&locked, BUNDLE_FILE, &exported, 0o600)?;
    env.print("pk12util: PKCS12 EXPORT SUCCESSFUL");
    let stored = dir.join(BUNDLE_FILE);
    env.print(format_args!("Certificate stored in {}", stored.display()));
    Ok(())
}

/// Imports the cluster's certificate and key that another node has exported.
pub fn import_bundle(env: &mut Env<'_>, file: &Path) -> Result<(), Failure> {
    must_exist(file)?;
    let dir = env.database_of_script(Side::Node)?;
    env.print("Importing cluster certificate and key");
    let locked = lock(&dir)?;
    // The script exits with the status of NSS's tool on failure.
    let bundle = read_as(file, Bundle::parse).map_err(Failure::with_exit(18))?;
    let database = Database::open(&dir, Access::Read)?;
    issuers(&database, &bundle.certificate)?;
    // As in NSS, certificates of the same subject share a nickname. So the daemon finds the new
    // one.
    let subject = shown_name(bundle.certificate.subject_name());
    let mut stored = database.certificates()?.into_iter();
    let earlier = stored.find(|one| shown_name(one.certificate.subject_name()) == subject);
    drop(database);
    let known = earlier.map(|stored| stored.nickname).or(bundle.nickname);
    let nickname = known.as_deref().unwrap_or(CLUSTER_NICKNAME);
    locked.change(|database| {
        database.import_key(&bundle.key)?;
        database.import_certificate(&bundle.certificate, nickname)
    })?;
    env.print("pk12util: PKCS12 IMPORT SUCCESSFUL");
    Ok(())
}

/// Returns the CAs in the database that have signed a certificate.
///
/// Fails if there is none. The database was then created for another server.
fn issuers(database: &Database, certificate: &X509Ref) -> Result<Vec<X509>, CertError> {
    let all = database.certificates()?.into_iter();
    let signers: Vec<X509> = all
        .map(|stored| stored.certificate)
        .filter(|authority| issued_by(certificate, authority))
        .collect();
    if signers.is_empty() {
        let dir = database.dir().to_owned();
        return Err(CertError::OtherServer { dir });
    }
    Ok(signers)
}

fn publish(locked: &LockedDir, name: &str, bytes: &[u8], mode: u32) -> Result<(), CertError> {
    let staging = locked.stage()?;
    staging.write(name, bytes)?;
    staging.publish(name, Owner::caller().with_mode(mode))
}

/// File with the request, for the server.
const REQUEST_FILE: &str = "qdevice-net-node.crq";

/// File with certificate and key, for the other nodes.
pub(crate) const BUNDLE_FILE: &str = "qdevice-net-node.p12";
