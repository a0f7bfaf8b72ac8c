use super::{ConnectFault, DISPATCH_ALL, LoadFault, borrowed_fd, dispatched, library, text_of};
use crate::CsError;
use libqdevice::client::CmapValue;
use std::cell::RefCell;
use std::ffi::{CStr, CString, c_char, c_int, c_void};
use std::os::fd::BorrowedFd;
use std::ptr;

/// Connection to cmap, corosync's configuration map.
///
/// While corosync is synchronising a new ring, every method except [`Self::fd`] can block until the
/// synchronisation ends, which may take half a minute or longer.
#[derive(Debug)]
pub struct Cmap {
    functions: CmapFunctions,
    handle: u64,
}

impl Cmap {
    /// Loads the library and connects to the local corosync.
    pub fn connect() -> Result<Self, ConnectFault> {
        let functions = CmapFunctions::load()?;
        let mut handle = 0;
        // SAFETY: cmap_initialize writes the handle.
        CsError::check(unsafe { (functions.initialize)(&raw mut handle) })?;
        Ok(Self { functions, handle })
    }

    /// Returns the descriptor that becomes readable when [`Self::dispatch`] has something to do.
    pub fn fd(&self) -> Result<BorrowedFd<'_>, CsError> {
        // SAFETY: cmap_fd_get writes one int, a descriptor it keeps open until finalize.
        unsafe { borrowed_fd(|fd| (self.functions.fd_get)(self.handle, fd)) }
    }

    /// Reads all pending notifications without waiting for new ones. Returns the changed keys and
    /// their new values, in order.
    pub fn dispatch(&mut self) -> Result<Vec<(String, CmapValue)>, CsError> {
        CHANGES.take();
        // SAFETY: the handle is live. cmap_dispatch calls the callback on this thread and returns
        // after the last one; the callback does not call the library.
        let code = unsafe { (self.functions.dispatch)(self.handle, DISPATCH_ALL) };
        dispatched(code, CHANGES.take())
    }

    /// Returns the value of a key, or `None` if it does not exist.
    pub fn get(&mut self, key: &str) -> Result<Option<CmapValue>, CsError> {
        let key = CString::new(key).map_err(|_| CsError::INVALID_PARAM)?;
        let mut bytes = Vec::new();
        // The value can grow between reading its length and its content.
        for _ in 0..READ_ATTEMPTS {
            let mut length = 0;
            let mut kind = 0;
            // SAFETY: the handle is live, the key a string. Without a buffer cmap_get writes only
            // the length and the kind.
            let code = unsafe {
                let length = &raw mut length;
                let kind = &raw mut kind;
                (self.functions.get)(self.handle, key.as_ptr(), ptr::null_mut(), length, kind)
            };
            match CsError::check(code) {
                Err(CsError::NOT_EXIST) => return Ok(None),
                result => result?,
            }
            if length > VALUE_LIMIT {
                return Err(CsError::TOO_BIG);
            }
            bytes.resize(length, 0);
            // SAFETY: as above. cmap_get fails if `length`, the size of the buffer, is too small.
            // Otherwise it writes the value and sets `length` to its size.
            let code = unsafe {
                let length = &raw mut length;
                let kind = &raw mut kind;
                let buffer = bytes.as_mut_ptr().cast();
                (self.functions.get)(self.handle, key.as_ptr(), buffer, length, kind)
            };
            match CsError::check(code) {
                Ok(()) => {
                    return Ok(Some(value_of(kind, bytes.get(..length).unwrap_or(&bytes))));
                }
                Err(CsError::INVALID_PARAM) => {}
                Err(CsError::NOT_EXIST) => return Ok(None),
                Err(error) => return Err(error),
            }
        }
        Err(CsError::TRY_AGAIN)
    }

    /// Sets a key of type `u8`.
    pub fn set_u8(&mut self, key: &CStr, value: u8) -> Result<(), CsError> {
        // SAFETY: the handle is live. The key is a string, which cmap_set_uint8 only reads.
        CsError::check(unsafe { (self.functions.set_uint8)(self.handle, key.as_ptr(), value) })
    }

    /// Returns the names of all keys that start with `prefix`.
    pub fn keys(&mut self, prefix: &str) -> Result<Vec<String>, CsError> {
        let prefix = CString::new(prefix).map_err(|_| CsError::INVALID_PARAM)?;
        let mut iterator = 0;
        // SAFETY: the handle is live, the prefix a string; cmap_iter_init writes the iterator.
        CsError::check(unsafe {
            (self.functions.iter_init)(self.handle, prefix.as_ptr(), &raw mut iterator)
        })?;
        let mut keys = Vec::new();
        let result = loop {
            match self.next_key(iterator) {
                Ok(key) => keys.push(key),
                Err(CsError::NO_SECTIONS) => break Ok(keys),
                Err(error) => break Err(error),
            }
        };
        // SAFETY: handle and iterator are live; the iterator is not used again.
        let closed =
            CsError::check(unsafe { (self.functions.iter_finalize)(self.handle, iterator) });
        result.and_then(|keys| closed.map(|()| keys))
    }

    fn next_key(&mut self, iterator: u64) -> Result<String, CsError> {
        let mut name = [0 as c_char; KEY_BUFFER];
        // SAFETY: handle and iterator are live. cmap_iter_next writes a name of at most 255 bytes
        // and a NUL, and nothing for the pointers that are null.
        CsError::check(unsafe {
            let name = name.as_mut_ptr();
            (self.functions.iter_next)(
                self.handle,
                iterator,
                name,
                ptr::null_mut(),
                ptr::null_mut(),
            )
        })?;
        Ok(text_of(&name))
    }

    /// Requests notifications about changes of a key, or of all keys that start with `key`.
    pub fn track(&mut self, key: &str, track: Track) -> Result<(), CsError> {
        let flags = match track {
            Track::Key => TRACK_MODIFY | TRACK_ADD,
            Track::Prefix => TRACK_DELETE | TRACK_MODIFY | TRACK_ADD | TRACK_PREFIX,
        };
        let key = CString::new(key).map_err(|_| CsError::INVALID_PARAM)?;
        let mut tracker = 0;
        // SAFETY: the handle is live. The key is a string, which cmap copies. The null pointer is
        // only passed back to the callback. cmap_track_add writes the tracker.
        CsError::check(unsafe {
            let null = ptr::null_mut();
            (self.functions.track_add)(
                self.handle,
                key.as_ptr(),
                flags,
                on_change,
                null,
                &raw mut tracker,
            )
        })
    }
}

impl Drop for Cmap {
    fn drop(&mut self) {
        // SAFETY: the handle is live and not used again.
        unsafe { (self.functions.finalize)(self.handle) };
    }
}

/// Changes reported by [`Cmap::track`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Track {
    /// Changes of the given key, except its deletion.
    Key,
    /// All changes of keys that start with the given name.
    Prefix,
}

library! {
    /// Functions of cmap.h used here.
    struct CmapFunctions from "libcmap.so.4" in "libcmap4 (Debian) or corosynclib" {
        initialize = b"cmap_initialize\0" (*mut u64);
        finalize = b"cmap_finalize\0" (u64);
        fd_get = b"cmap_fd_get\0" (u64, *mut c_int);
        dispatch = b"cmap_dispatch\0" (u64, c_int);
        get = b"cmap_get\0" (u64, *const c_char, *mut c_void, *mut usize, *mut c_int);
        set_uint8 = b"cmap_set_uint8\0" (u64, *const c_char, u8);
        iter_init = b"cmap_iter_init\0" (u64, *const c_char, *mut u64);
        iter_next = b"cmap_iter_next\0" (u64, u64, *mut c_char, *mut usize, *mut c_int);
        iter_finalize = b"cmap_iter_finalize\0" (u64, u64);
        track_add = b"cmap_track_add\0" (u64, *const c_char, i32, NotifyFn, *mut c_void, *mut u64);
    }
}

/// C type `cmap_notify_value`. Passed by value to the callback.
#[repr(C)]
#[derive(Clone, Copy)]
struct RawValue {
    kind: c_int,
    length: usize,
    data: *const c_void,
}

/// C type `cmap_notify_fn_t`: callback for changed keys.
type NotifyFn = unsafe extern "C" fn(u64, u64, i32, *const c_char, RawValue, RawValue, *mut c_void);

thread_local! {
    /// Changed keys that the callback has collected during the current `dispatch` on this thread.
    static CHANGES: RefCell<Vec<(String, CmapValue)>> = const { RefCell::new(Vec::new()) };
}

unsafe extern "C" fn on_change(
    _: u64,
    _: u64,
    _: i32,
    key: *const c_char,
    new: RawValue,
    _: RawValue,
    _: *mut c_void,
) {
    if key.is_null() {
        return;
    }
    // SAFETY: cmap passes the key as a string that lives until this function returns.
    let key = unsafe { CStr::from_ptr(key) }
        .to_string_lossy()
        .into_owned();
    let value = if new.data.is_null() {
        CmapValue::Other
    } else {
        // SAFETY: cmap passes `length` bytes that live until this function returns.
        let bytes = unsafe { std::slice::from_raw_parts(new.data.cast(), new.length) };
        value_of(new.kind, bytes)
    };
    CHANGES.with_borrow_mut(|queue| queue.push((key, value)));
}

/// Converts a value of the given cmap type. Returns [`CmapValue::Other`] if the type is not
/// supported or the size is wrong.
fn value_of(kind: c_int, bytes: &[u8]) -> CmapValue {
    fn number<const N: usize, T>(
        bytes: &[u8],
        read: fn([u8; N]) -> T,
        wrap: fn(T) -> CmapValue,
    ) -> CmapValue {
        bytes
            .try_into()
            .map_or(CmapValue::Other, |bytes| wrap(read(bytes)))
    }
    match kind {
        1 => number(bytes, i8::from_ne_bytes, CmapValue::I8),
        2 => number(bytes, u8::from_ne_bytes, CmapValue::U8),
        3 => number(bytes, i16::from_ne_bytes, CmapValue::I16),
        4 => number(bytes, u16::from_ne_bytes, CmapValue::U16),
        5 => number(bytes, i32::from_ne_bytes, CmapValue::I32),
        6 => number(bytes, u32::from_ne_bytes, CmapValue::U32),
        7 => number(bytes, i64::from_ne_bytes, CmapValue::I64),
        8 => number(bytes, u64::from_ne_bytes, CmapValue::U64),
        11 => {
            let text = bytes.split(|byte| *byte == 0).next().unwrap_or_default();
            CmapValue::Str(text.to_vec())
        }
        _ => CmapValue::Other,
    }
}

const TRACK_DELETE: i32 = 1;
const TRACK_MODIFY: i32 = 2;
const TRACK_ADD: i32 = 4;
const TRACK_PREFIX: i32 = 8;

/// Size of a buffer for the longest key name: 255 bytes and a NUL.
const KEY_BUFFER: usize = 256;

/// Maximum size of a value. Values of corosync are much shorter.
const VALUE_LIMIT: usize = 1 << 20;

/// Maximum number of attempts to read a value. An attempt fails if the value grows after its length
/// was read.
const READ_ATTEMPTS: u32 = 8;

#[cfg(test)]
mod tests {
    use super::*;
    use std::mem::{offset_of, size_of};

    #[test]
    fn cmap_value_matches_c_layout() {
        assert_eq!(size_of::<RawValue>(), 3 * size_of::<usize>());
        assert_eq!(offset_of!(RawValue, length), size_of::<usize>());
    }

    #[test]
    fn reads_values_by_type_and_size() {
        assert_eq!(value_of(6, &7_u32.to_ne_bytes()), CmapValue::U32(7));
        assert_eq!(value_of(2, &[1]), CmapValue::U8(1));
        assert_eq!(value_of(6, &[1]), CmapValue::Other);
        assert_eq!(
            value_of(11, b"sixteen bytes ok\0"),
            CmapValue::Str("sixteen bytes ok".into())
        );
        assert_eq!(value_of(11, b""), CmapValue::Str(Vec::new()));
        assert_eq!(value_of(12, b"x"), CmapValue::Other);
    }

    #[test]
    fn callback_copies_keys_and_new_values() {
        let missing = RawValue {
            kind: 0,
            length: 0,
            data: ptr::null(),
        };
        let one = RawValue {
            kind: 2,
            length: 1,
            data: b"\x01".as_ptr().cast(),
        };
        for (key, new, old) in [(c"a.b", missing, one), (c"a.a", one, missing)] {
            // SAFETY: key and values are as cmap would pass them for a deleted and an added key.
            unsafe { on_change(0, 0, 1, key.as_ptr(), new, old, ptr::null_mut()) };
        }
        let expected = [
            ("a.b".into(), CmapValue::Other),
            ("a.a".into(), CmapValue::U8(1)),
        ];
        assert_eq!(CHANGES.take(), expected);
    }
}
