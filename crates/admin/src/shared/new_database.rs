use crate::shared::env::Env;
use crate::shared::failure::Failure;
use crate::shared::files::{Owner, lock, open_unlinked};
use qdevice_pki::certs::{CertError, Database, FileOwner, LockedDir, Staging, random};
use qdevice_system::durable;
use rustix::fs::OFlags;
use std::fs;
use std::os::unix::fs::DirBuilderExt as _;
use std::path::Path;

/// Settings for a new certificate database.
pub(crate) struct NewDatabase<'a> {
    /// Directory of the database.
    pub(crate) dir: &'a Path,
    /// Error message if the database already exists.
    pub(crate) exists_message: String,
    /// Function that returns the owner of the files. It is called after the directories have been
    /// created.
    pub(crate) owner: &'a dyn Fn() -> Owner,
    /// Mode of the directory, if it has to be created.
    pub(crate) dir_mode: u32,
    /// Mode of the files.
    pub(crate) mode: u32,
}

/// An additional file of the database, which is still in the staging directory.
pub(crate) struct StagedFile {
    pub(crate) name: String,
    pub(crate) file_owner: FileOwner,
}

type Filled = Result<Vec<StagedFile>, Failure>;

impl NewDatabase<'_> {
    /// Creates the database. `fill` adds its content and returns additional files.
    ///
    /// All files are written to a staging directory and then moved. `cert9.db` is moved last,
    /// because programs check only this file to find out whether a database exists. So a failed or
    /// killed run leaves no database.
    pub(crate) fn create(
        &self,
        env: &mut Env<'_>,
        fill: impl FnOnce(&mut Env<'_>, &Database, &Staging<'_>, Owner) -> Filled,
    ) -> Result<(), Failure> {
        if Database::files(self.dir).is_some() {
            return self.already_exists(&lock(self.dir)?);
        }
        let is_new = !self.dir.is_dir();
        if is_new {
            env.print(format_args!("Creating {}", self.dir.display()));
            create_dir(self.dir, || (self.owner)().with_mode(self.dir_mode))?;
        }
        let outcome = lock(self.dir)
            .map_err(Failure::from)
            .and_then(|locked| self.create_in(&locked, env, fill));
        if is_new && outcome.is_err() {
            // Fails if the directory is not empty, which is intended.
            let _ = fs::remove_dir(self.dir);
        }
        outcome
    }

    fn create_in(
        &self,
        locked: &LockedDir,
        env: &mut Env<'_>,
        fill: impl FnOnce(&mut Env<'_>, &Database, &Staging<'_>, Owner) -> Filled,
    ) -> Result<(), Failure> {
        // Another run may have created it in the meantime.
        if Database::files(self.dir).is_some() {
            return self.already_exists(locked);
        }
        let owner = (self.owner)();
        let file_owner = owner.with_mode(self.mode);
        env.print("Creating new key and cert db");
        let staging = locked.stage()?;
        staging.write("pwdfile.txt", b"")?;
        let database = Database::create(staging.path())?;
        let noise = self.dir.join(NOISE);
        let has_noise = noise.exists();
        if has_noise {
            env.print(format_args!(
                "Using existing noise file {}",
                noise.display()
            ));
        } else {
            env.print(format_args!("Creating new noise file {}", noise.display()));
            // The original scripts use this file as a seed. We only create it.
            staging.write(NOISE, (hex::encode(random::<20>()?) + "\n").as_bytes())?;
        }
        let staged_files = fill(env, &database, &staging, owner)?;
        drop(database);
        staging.write("pkcs11.txt", &Database::module_list(self.dir))?;
        staging.publish("pwdfile.txt", file_owner)?;
        if !has_noise {
            staging.publish(NOISE, file_owner)?;
        }
        staging.publish("pkcs11.txt", file_owner)?;
        staging.publish("key4.db", file_owner)?;
        for StagedFile { name, file_owner } in staged_files {
            staging.publish(&name, file_owner)?;
        }
        Ok(staging.publish("cert9.db", file_owner)?)
    }

    /// Returns the error for an existing database. Also repairs the database if a write to it was
    /// interrupted.
    fn already_exists(&self, locked: &LockedDir) -> Result<(), Failure> {
        locked.roll_back()?;
        Err(Failure::failed(self.exists_message.clone()))
    }
}

/// Creates the directory of a database, and its parents with default modes.
fn create_dir(dir: &Path, file_owner: impl FnOnce() -> FileOwner) -> Result<(), CertError> {
    let failed = |error: std::io::Error| CertError::file(dir, error);
    if let Some(parent) = dir.parent() {
        fs::create_dir_all(parent).map_err(failed)?;
    }
    // Another run may create it at the same time. The lock decides which one continues.
    match fs::DirBuilder::new().mode(0o700).create(dir) {
        Err(error) if error.kind() == std::io::ErrorKind::AlreadyExists => return Ok(()),
        created => created.map_err(failed)?,
    }
    open_unlinked(dir, OFlags::DIRECTORY)
        .and_then(|created| file_owner().give(&created))
        .and_then(|()| durable::sync_name(dir))
        .map_err(failed)
}

const NOISE: &str = "noise.txt";
