use super::module::{Access, Softoken, StartError, nss_error, quoted};
use super::sqlite::{MAGIC, find_damage, is_interrupted, is_locked};
use crate::certs::{CertError, MlDsa};
use cryptoki::error::{Error, RvError};
use cryptoki::mechanism::MechanismType;
use cryptoki::session::{Session, UserType};
use cryptoki::types::AuthPin;
use std::fs::{self, File};
use std::io::{self, Read as _};
use std::path::{Path, PathBuf};
use zeroize::Zeroizing;

/// An open NSS database.
///
/// A process can have only one open database. Opening another one blocks until the first is
/// dropped.
#[derive(Debug)]
pub struct Database {
    // Fields are dropped in this order: the session must end before the library is finalized.
    session: Session,
    library: Softoken,
    dir: PathBuf,
}

impl Database {
    /// Opens the database in `dir`. Reads its password, if any, from `pwdfile.txt`.
    ///
    /// A database in the old format (`cert8.db`) can be read. Opening it for writing converts it.
    pub fn open(dir: &Path, access: Access) -> Result<Self, CertError> {
        for file in Self::existing_files(dir)? {
            check_file(&dir.join(file))?;
        }
        Self::open_at(dir, dir, access)
    }

    /// Opens the database in `at`, a copy of the database in `dir`.
    ///
    /// Reads the password from `dir`, because the copy has no password file.
    pub(in crate::certs) fn open_at(
        at: &Path,
        dir: &Path,
        access: Access,
    ) -> Result<Self, CertError> {
        Self::try_open(at, dir, access).map_err(|error| find_damage(dir).unwrap_or(error))
    }

    fn try_open(at: &Path, dir: &Path, access: Access) -> Result<Self, CertError> {
        let mut attempts = 1..=MAX_ATTEMPTS;
        let mut was_locked = false;
        loop {
            let started = Self::start(at, dir, access);
            was_locked |= started.is_err() && is_locked(at);
            match started {
                Err(StartError::CannotOpen) if attempts.next().is_some() => {}
                Err(StartError::CannotOpen) if !is_interrupted(at) => {
                    let dir = dir.to_owned();
                    if was_locked {
                        return Err(CertError::Busy { dir });
                    }
                    let reason = "NSS cannot open the database, although no other process has locked it. It is \
                                  probably damaged";
                    let path = dir;
                    let reason = reason.to_owned();
                    return Err(CertError::File { path, reason });
                }
                Err(StartError::CannotOpen) => break,
                Err(StartError::Failed(error)) => return Err(error),
                Ok(database) => return Ok(database),
            }
        }
        // A program died while it wrote. SQLite rolls back as soon as someone opens the file for
        // writing.
        let rolled_back = access == Access::Read && Self::start(at, dir, Access::Write).is_ok();
        let interrupted = CertError::Interrupted {
            dir: dir.to_owned(),
        };
        if !rolled_back {
            return Err(interrupted);
        }
        Self::start(at, dir, access).map_err(|_| interrupted)
    }

    /// Creates a database with an empty password. Fails if the directory already contains one.
    pub fn create(dir: &Path) -> Result<Self, CertError> {
        if Self::files(dir).is_some() {
            return Err(CertError::Exists {
                dir: dir.to_owned(),
            });
        }
        let library = Softoken::start(dir, Access::Write).map_err(|error| match error {
            StartError::CannotOpen => CertError::File {
                path: dir.to_owned(),
                reason: "NSS cannot create its files in this directory".to_owned(),
            },
            StartError::Failed(error) => error,
        })?;
        let slot = library.slot()?;
        let failed = nss_error("setting the empty password");
        let empty = AuthPin::from(String::new());
        let session = library.context().open_rw_session(slot).map_err(&failed)?;
        session
            .login(UserType::So, Some(&empty))
            .and_then(|()| session.init_pin(&empty))
            .and_then(|()| session.logout())
            .map_err(&failed)?;
        Ok(Self {
            session,
            library,
            dir: dir.to_owned(),
        })
    }

    /// Returns the names of the certificate file and the key file in `dir`, in the current or the
    /// old format.
    ///
    /// `None` if there is no database.
    #[must_use]
    pub fn files(dir: &Path) -> Option<[&'static str; 2]> {
        let formats = [["cert9.db", "key4.db"], ["cert8.db", "key3.db"]];
        formats
            .into_iter()
            .find(|[certificates, _]| dir.join(certificates).is_file())
    }

    /// Like [`Self::files`], but fails without a database. A directory that the user may not search
    /// is not called empty.
    pub fn existing_files(dir: &Path) -> Result<[&'static str; 2], CertError> {
        if let Some(files) = Self::files(dir) {
            return Ok(files);
        }
        let path = dir.join("cert9.db");
        Err(match path.metadata() {
            Err(error) if error.kind() == io::ErrorKind::PermissionDenied => CertError::Closed {
                path,
                reason: error.to_string(),
            },
            Ok(_) | Err(_) => CertError::NoDatabase {
                dir: dir.to_owned(),
            },
        })
    }

    /// Returns the content of `pkcs11.txt` as `certutil -N` writes it. NSS's own programs need this
    /// file.
    #[must_use]
    pub fn module_list(dir: &Path) -> Vec<u8> {
        let mut text =
            b"library=\nname=NSS Internal PKCS #11 Module\nparameters=configdir=".to_vec();
        text.extend(quoted(b"", dir));
        text.extend(MODULE_LIST_REST.as_bytes());
        text
    }

    /// Returns the directory of the database.
    #[must_use]
    pub fn dir(&self) -> &Path {
        &self.dir
    }

    pub(super) fn session(&self) -> &Session {
        &self.session
    }

    /// Returns a function for `map_err` that converts an error of reading or writing, and names a
    /// damaged file.
    pub(super) fn failed(&self, operation: &'static str) -> impl Fn(Error) -> CertError {
        move |error| find_damage(&self.dir).unwrap_or_else(|| nss_error(operation)(error))
    }

    /// Fails if this version of NSS cannot store ML-DSA keys.
    pub(super) fn check_ml_dsa(&self, set: MlDsa) -> Result<(), CertError> {
        let context = self.library.context();
        let mechanisms = context.get_mechanism_list(self.library.slot()?);
        let mechanisms = mechanisms.map_err(nss_error("listing the algorithms of NSS"))?;
        if mechanisms.contains(&MechanismType::ML_DSA) {
            return Ok(());
        }
        let library = match context.get_library_info() {
            Ok(info) => {
                let version = info.library_version();
                format!("NSS {}.{}", version.major(), version.minor())
            }
            Err(_) => "NSS".to_owned(),
        };
        let key = set.name().to_owned();
        Err(CertError::KeyType { key, library })
    }

    fn start(at: &Path, dir: &Path, access: Access) -> Result<Self, StartError> {
        let library = Softoken::start(at, access)?;
        Self::log_in(library, dir, access).map_err(StartError::Failed)
    }

    fn log_in(library: Softoken, dir: &Path, access: Access) -> Result<Self, CertError> {
        let failed = nss_error("opening the database");
        let context = library.context();
        let slot = library.slot()?;
        // In FIPS mode this call also makes the library notice that the password is empty.
        let wants_password = context
            .get_token_info(slot)
            .map_err(&failed)?
            .login_required();
        let opened = match access {
            Access::Read => context.open_ro_session(slot),
            Access::Write => context.open_rw_session(slot),
        };
        let session = opened.map_err(&failed)?;
        if wants_password {
            let password = password(dir)?;
            match session.login(UserType::User, Some(&password)) {
                Ok(()) => {}
                Err(Error::Pkcs11(RvError::PinIncorrect, _)) => {
                    return Err(CertError::PasswordWrong {
                        dir: dir.to_owned(),
                    });
                }
                Err(error) => return Err(failed(error)),
            }
        }
        Ok(Self {
            session,
            library,
            dir: dir.to_owned(),
        })
    }
}

const MODULE_LIST_REST: &str = concat!(
    " certPrefix='' keyPrefix='' secmod='secmod.db' flags= updatedir='' updateCertPrefix=''",
    " updateKeyPrefix='' updateid='' updateTokenDescription='' \n",
    "NSS=Flags=internal,critical trustOrder=75 cipherOrder=100",
    " slotParams=(1={slotFlags=[ECC,RSA,DSA,DH,RC2,RC4,DES,RANDOM,SHA1,MD5,MD2,SSL,TLS,AES,Camellia,",
    "SEED,SHA256,SHA512] askpw=any timeout=30})\n\n",
);

/// Maximum number of retries if a database is locked. NSS waits about a second each time.
const MAX_ATTEMPTS: u32 = 3;

/// Returns a precise error if a file cannot be opened. NSS itself gives no reason.
fn check_file(path: &Path) -> Result<(), CertError> {
    let read = || {
        let mut start = Vec::new();
        let length = MAGIC.len() as u64;
        File::open(path)?.take(length).read_to_end(&mut start)?;
        Ok::<_, io::Error>(start)
    };
    let is_old = path.ends_with("cert8.db") || path.ends_with("key3.db");
    let read = read();
    let path = path.to_owned();
    match read {
        Ok(start) if is_old || start == MAGIC => Ok(()),
        Ok(_) => {
            let reason = "this is not a database".to_owned();
            Err(CertError::Damaged { path, reason })
        }
        Err(error) if error.kind() == io::ErrorKind::PermissionDenied => {
            let reason = error.to_string();
            Err(CertError::Closed { path, reason })
        }
        Err(error) => Err(CertError::file(path, error)),
    }
}

/// Reads the password from the first line of `pwdfile.txt`.
fn password(dir: &Path) -> Result<AuthPin, CertError> {
    let file = dir.join("pwdfile.txt");
    let text = match fs::read_to_string(&file) {
        Ok(text) => Zeroizing::new(text),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Zeroizing::default(),
        Err(error) => return Err(CertError::file(file, error)),
    };
    match text.lines().next() {
        Some(line) if !line.is_empty() => Ok(AuthPin::from(line.to_owned())),
        Some(_) | None => Err(CertError::PasswordNeeded {
            dir: dir.to_owned(),
        }),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::certs::scratch::Scratch;

    #[test]
    fn open_creates_no_database() {
        let dir = Scratch::new();
        for access in [Access::Read, Access::Write] {
            let missing = Database::open(&dir, access).unwrap_err();
            assert_eq!(
                missing,
                CertError::NoDatabase {
                    dir: dir.to_owned()
                }
            );
        }
        assert_eq!(fs::read_dir(&*dir).unwrap().count(), 0);
    }

    #[test]
    fn new_database_is_empty_without_password() {
        let Some(dir) = Scratch::with_database() else {
            return;
        };
        let database = Database::open(&dir, Access::Read).unwrap();
        assert!(database.certificates().unwrap().is_empty());
    }

    #[test]
    fn create_keeps_existing_database() {
        let Some(dir) = Scratch::with_database() else {
            return;
        };
        let error = Database::create(&dir).unwrap_err();
        assert_eq!(
            error,
            CertError::Exists {
                dir: dir.to_owned()
            }
        );
    }

    #[test]
    fn reports_missing_key_file() {
        let Some(dir) = Scratch::with_database() else {
            return;
        };
        fs::remove_file(dir.join("key4.db")).unwrap();
        let missing = Database::open(&dir, Access::Read).unwrap_err().to_string();
        assert!(
            missing.ends_with("/key4.db: No such file or directory (os error 2)"),
            "{missing}"
        );
    }

    #[test]
    fn rejects_file_in_other_format() {
        let Some(dir) = Scratch::with_database() else {
            return;
        };
        fs::write(dir.join("key4.db"), "no database").unwrap();
        let error = Database::open(&dir, Access::Read).unwrap_err().to_string();
        assert!(
            error.ends_with("/key4.db is damaged: this is not a database"),
            "{error}"
        );
    }

    #[test]
    fn reads_password_from_file() {
        let Some(dir) = Scratch::with_database() else {
            return;
        };
        let dir = &*dir;
        let database = Database::open(dir, Access::Write).unwrap();
        let pin = |text: &str| AuthPin::from(text.to_owned());
        database
            .session()
            .set_pin(&pin(""), &pin("secret"))
            .unwrap();
        drop(database);
        let error = || Database::open(dir, Access::Read).unwrap_err();
        let dir_of_error = dir.to_owned();
        assert_eq!(
            error(),
            CertError::PasswordNeeded {
                dir: dir_of_error.clone()
            }
        );
        fs::write(dir.join("pwdfile.txt"), "wrong\n").unwrap();
        assert_eq!(error(), CertError::PasswordWrong { dir: dir_of_error });
        fs::write(dir.join("pwdfile.txt"), "secret\n").unwrap();
        assert!(Database::open(dir, Access::Read).is_ok());
    }

    #[test]
    fn threads_open_database_in_turn() {
        let Some(dir) = Scratch::with_database() else {
            return;
        };
        let open = || {
            Database::open(&dir, Access::Read)
                .unwrap()
                .certificates()
                .unwrap()
                .len()
        };
        std::thread::scope(|scope| {
            let readers: Vec<_> = (0..4).map(|_| scope.spawn(open)).collect();
            for reader in readers {
                assert_eq!(reader.join().unwrap(), 0);
            }
        });
    }
}
