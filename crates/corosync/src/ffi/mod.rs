//! Bindings to libvotequorum, libcmap and libcpg, loaded at run time. All `unsafe` code of this
//! crate is here.
//!
//! Threads, retries and the meaning of notifications are handled by the callers. The types have
//! safe methods, because:
//!
//! - Only one thread at a time uses a connection (`&mut self`).
//! - A connection is finalized once (`Drop`).
//! - No Rust pointer is stored by corosync. Callbacks run inside `dispatch`, on the calling thread.
//!   They append a copy to a thread-local queue, which `dispatch` returns.
//!
//! [C: votequorum.h, cmap.h, cpg.h; ABI of corosync 3]

mod cmap;
mod cpg;
mod nameless;
mod votequorum;

pub use cmap::{Cmap, Track};
pub use cpg::Cpg;
pub use nameless::NamelessDevice;
pub use votequorum::{Info, Votequorum};

use super::CsError;
use std::ffi::{c_char, c_int};
use std::os::fd::BorrowedFd;

/// A corosync library that is missing or lacks a function.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("cannot load {file}: {cause}. Fix: install the package {package}")]
pub struct LoadFault {
    file: &'static str,
    package: &'static str,
    cause: String,
}

/// Declares a struct of function pointers for one C library, with a `load` function that fills it.
/// Functions marked with `?` are optional, because only newer releases of the library have them.
macro_rules! library {
    ($(#[$doc:meta])* struct $name:ident from $file:literal in $package:literal {
        $($field:ident = $symbol:literal ($($arg:ty),*);)+
        $(? $newer:ident = $newer_symbol:literal ($($newer_arg:ty),*);)*
    }) => {
        $(#[$doc])*
        #[derive(Debug, Clone, Copy)]
        struct $name {
            $($field: unsafe extern "C" fn($($arg),*) -> std::ffi::c_int,)+
            $($newer: Option<unsafe extern "C" fn($($newer_arg),*) -> std::ffi::c_int>,)*
        }

        impl $name {
            fn load() -> Result<Self, LoadFault> {
                let fault = |error: libloading::Error| LoadFault {
                    file: $file, package: $package, cause: error.to_string(),
                };
                // SAFETY: the initialisers of corosync's and libqb's libraries may run at any time
                // in any thread; they only set up logging tables of their own.
                let library = unsafe { libloading::Library::new(std::ffi::OsStr::new($file)) }.map_err(fault)?;
                let functions = Self { $(
                    // SAFETY: the symbol is a function with this signature in every library with
                    // this soname (see its header). The library is never closed, see below.
                    $field: *unsafe {
                        library.get::<unsafe extern "C" fn($($arg),*) -> std::ffi::c_int>($symbol)
                    }.map_err(fault)?,
                )+ $(
                    // SAFETY: as above. The symbol is optional because older libraries lack it.
                    $newer: unsafe {
                        library.get::<unsafe extern "C" fn($($newer_arg),*) -> std::ffi::c_int>($newer_symbol)
                    }.ok().map(|function| *function),
                )* };
                // Unloading the library would leave dangling function pointers.
                std::mem::forget(library);
                Ok(functions)
            }
        }
    };
}
use library;

/// Why connecting to a service of corosync failed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ConnectFault {
    #[error(transparent)]
    Load(#[from] LoadFault),
    #[error("{0}")]
    Refused(#[from] CsError),
}

/// Calls `get` to obtain a file descriptor, and borrows that descriptor.
///
/// # Safety
///
/// If `get` succeeds, it must have written a descriptor that stays open for `'a`.
unsafe fn borrowed_fd<'a>(
    get: impl FnOnce(*mut c_int) -> c_int,
) -> Result<BorrowedFd<'a>, CsError> {
    let mut fd = -1;
    CsError::check(get(&raw mut fd))?;
    if fd < 0 {
        return Err(CsError::LIBRARY);
    }
    // SAFETY: the caller guarantees that the descriptor stays open.
    Ok(unsafe { BorrowedFd::borrow_raw(fd) })
}

/// Returns the notifications that the callbacks have collected. Ignores the error
/// [`CsError::TRY_AGAIN`].
fn dispatched<T>(code: c_int, collected: Vec<T>) -> Result<Vec<T>, CsError> {
    match CsError::check(code) {
        Ok(()) | Err(CsError::TRY_AGAIN) => Ok(collected),
        Err(error) => Err(error),
    }
}

/// Converts a C array to a slice. Returns an empty slice if `first` is null.
///
/// # Safety
///
/// `first` must either be null or point to `count` entries that are valid for `'a`.
unsafe fn entries<'a, T>(first: *const T, count: usize) -> &'a [T] {
    if first.is_null() || count == 0 {
        return &[];
    }
    // SAFETY: the caller guarantees the entries.
    unsafe { std::slice::from_raw_parts(first, count) }
}

/// Returns the text in a buffer, up to the first NUL or the end.
fn text_of(buffer: &[c_char]) -> String {
    let bytes: Vec<u8> = buffer
        .iter()
        .take_while(|c| **c != 0)
        .flat_map(|c| c.to_ne_bytes())
        .collect();
    String::from_utf8_lossy(&bytes).into_owned()
}

/// `CS_DISPATCH_ALL`: handle pending notifications and return.
const DISPATCH_ALL: c_int = 2;

#[cfg(test)]
mod tests {
    use super::*;
    use std::ffi::CStr;

    #[test]
    fn error_names_match_corosync() {
        // SAFETY: the library only contains tables.
        let library = match unsafe { libloading::Library::new("libcorosync_common.so.4") } {
            Ok(library) => library,
            Err(error) => return bed::skip::because(error),
        };
        // SAFETY: `const char *cs_strerror(cs_error_t)` of corotypes.h.
        let cs_strerror = unsafe {
            library.get::<unsafe extern "C" fn(c_int) -> *const c_char>(b"cs_strerror\0")
        }
        .unwrap();
        for code in (0..40).chain([100, 101, -1]) {
            // SAFETY: the function returns a string constant for every number.
            let name = unsafe { CStr::from_ptr(cs_strerror(code)) };
            assert_eq!(
                CsError::from_number(code).name(),
                name.to_str().unwrap(),
                "{code}"
            );
        }
    }

    #[test]
    fn text_ends_at_nul_or_buffer_end() {
        let buffer = [b'a', b'b', 0, b'c'].map(|byte| c_char::from_ne_bytes([byte]));
        assert_eq!(text_of(&buffer), "ab");
        assert_eq!(text_of(&buffer[..2]), "ab");
        assert_eq!(text_of(&[]), "");
    }
}
