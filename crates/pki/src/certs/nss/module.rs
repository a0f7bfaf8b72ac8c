#![expect(
    unsafe_code,
    reason = "NSS takes its parameters through the pointer that PKCS#11 reserves"
)]

use crate::certs::CertError;
use cryptoki::context::{CInitializeArgs, CInitializeFlags, Pkcs11};
use cryptoki::error::{Error, RvError};
use cryptoki::slot::Slot;
use std::ffi::CString;
use std::fs;
use std::os::unix::ffi::OsStrExt as _;
use std::path::{Path, PathBuf};
use std::ptr::NonNull;
use std::sync::{Mutex, MutexGuard, PoisonError};

/// Access mode of a database.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Access {
    /// Read only. Needs no write permission for the files or the directory.
    Read,
    /// Read and write.
    Write,
}

/// NSS's softoken library, initialized for one database. Finalized on drop.
#[derive(Debug)]
pub(super) struct Softoken {
    context: Pkcs11,
    _lock: MutexGuard<'static, Option<Pkcs11>>,
}

impl Softoken {
    /// Loads the library and initializes it for the database in `dir`.
    ///
    /// Only one instance per process is possible, so this blocks until another thread drops its
    /// own.
    pub(super) fn start(dir: &Path, access: Access) -> Result<Self, StartError> {
        let mut lock = LOADED.lock().unwrap_or_else(PoisonError::into_inner);
        let context = match &*lock {
            Some(context) => context.clone(),
            None => lock.insert(load().map_err(StartError::Failed)?).clone(),
        };
        let parameters = CString::new(parameters(dir, access)).map_err(|_| {
            StartError::Failed(CertError::File {
                path: dir.to_owned(),
                reason: "the path contains a NUL byte".to_owned(),
            })
        })?;
        let reserved = NonNull::from(parameters.as_c_str()).cast();
        // SAFETY: NSS (lib/softoken, nsc_CommonInitialize) reads the reserved pointer as a
        // NUL-terminated string and only during the call; `parameters` lives until after it.
        let arguments = unsafe {
            CInitializeArgs::new_with_reserved(CInitializeFlags::OS_LOCKING_OK, reserved)
        };
        match context.initialize(arguments) {
            Ok(()) => Ok(Self {
                context,
                _lock: lock,
            }),
            Err(Error::Pkcs11(RvError::VendorDefined(CERTDB_FAILED | KEYDB_FAILED), _)) => {
                Err(StartError::CannotOpen)
            }
            Err(error) => Err(StartError::Failed(nss_error("starting NSS")(error))),
        }
    }

    /// Returns the PKCS#11 functions.
    pub(super) fn context(&self) -> &Pkcs11 {
        &self.context
    }

    /// Returns the slot of the database.
    ///
    /// NSS has two slots. Slot 1 only does cryptography. The number of the database slot depends on
    /// FIPS mode.
    pub(super) fn slot(&self) -> Result<Slot, CertError> {
        self.context
            .get_slots_with_token()
            .map_err(nss_error("listing the NSS slots"))?
            .into_iter()
            .find(|slot| slot.id() != 1)
            .ok_or(CertError::Unsupported(
                "an NSS library without a database slot",
            ))
    }
}

impl Drop for Softoken {
    fn drop(&mut self) {
        // Ignores an error: the next start would report it.
        let _ = self.context.clone().finalize();
    }
}

/// Error while initializing the library.
#[derive(Debug)]
pub(super) enum StartError {
    /// A database file cannot be opened. NSS does not report why, so the caller checks the files.
    CannotOpen,
    /// Any other error.
    Failed(CertError),
}

/// The library. It stays loaded, because NSS leaks memory each time it is unloaded.
///
/// A [`Softoken`] holds the lock, because a process can have only one at a time.
static LOADED: Mutex<Option<Pkcs11>> = Mutex::new(None);

/// Return codes of NSS if it cannot open `cert9.db` or `key4.db`. [NSS pkcs11n.h,
/// `CKR_NSS_*DB_FAILED`]
const CERTDB_FAILED: std::ffi::c_ulong = 0xCE53_4351;
const KEYDB_FAILED: std::ffi::c_ulong = 0xCE53_4352;

/// Returns a function for `map_err` that converts a PKCS#11 error.
pub(super) fn nss_error(operation: &'static str) -> impl Fn(Error) -> CertError {
    move |error| CertError::Softoken {
        operation,
        reason: error.to_string(),
    }
}

/// Loads the library from the loader's search path, then from directories of distributions.
fn load() -> Result<Pkcs11, CertError> {
    let first = match Pkcs11::new(LIBRARY) {
        Ok(context) => return Ok(context),
        Err(error) => error.to_string(),
    };
    library_paths()
        .into_iter()
        .filter(|path| path.is_file())
        .find_map(|path| Pkcs11::new(path).ok())
        .ok_or(CertError::NoLibrary { reason: first })
}

/// Returns the library's possible paths: `/usr/lib/TRIPLET/nss` on older Debian, `/usr/lib64`
/// elsewhere.
fn library_paths() -> Vec<PathBuf> {
    let mut dirs = vec![PathBuf::from("/usr/lib64"), PathBuf::from("/usr/lib64/nss")];
    let triplets = fs::read_dir("/usr/lib").into_iter().flatten().flatten();
    dirs.extend(triplets.map(|triplet| triplet.path().join("nss")));
    dirs.iter().map(|dir| dir.join(LIBRARY)).collect()
}

const LIBRARY: &str = "libsoftokn3.so";

fn parameters(dir: &Path, access: Access) -> Vec<u8> {
    let mut text = b"configdir=".to_vec();
    text.extend(quoted(b"sql:", dir));
    text.extend(b" certPrefix='' keyPrefix='' secmod='secmod.db' flags=");
    text.extend(match access {
        Access::Read => &b"readOnly,optimizeSpace "[..],
        Access::Write => &b"optimizeSpace "[..],
    });
    text
}

/// Quotes `prefix` and a path as one value in the parameter string for NSS.
pub(super) fn quoted(prefix: &[u8], path: &Path) -> Vec<u8> {
    let mut text = b"'".to_vec();
    text.extend(prefix);
    for &byte in path.as_os_str().as_bytes() {
        if matches!(byte, b'\'' | b'\\') {
            text.push(b'\\');
        }
        text.push(byte);
    }
    text.push(b'\'');
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn escapes_quotes_in_path() {
        let bytes = parameters(Path::new(r"/a b/c'd\e"), Access::Write);
        let text = String::from_utf8(bytes).unwrap();
        assert!(text.starts_with(r"configdir='sql:/a b/c\'d\\e' certPrefix="));
    }
}
