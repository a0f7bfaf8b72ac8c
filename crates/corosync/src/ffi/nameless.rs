//! Removes a quorum device without a name from votequorum.
//!
//! libvotequorum rejects empty names, so this request is sent without it. [C: `ipc_votequorum.h`,
//! qbipcc.h]

use crate::CsError;
use std::ffi::{c_char, c_void};
use std::ptr::NonNull;

/// Request about the quorum device of this node, with an empty name.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[repr(i32)]
pub enum NamelessDevice {
    /// Registers the device. Only tests need this.
    Register = 5,
    /// Unregisters it. Fails if the device has a name.
    Unregister = 6,
}

impl NamelessDevice {
    /// Sends the request and waits for the reply.
    ///
    /// # Errors
    ///
    /// Fails if votequorum rejects the request or cannot be reached.
    pub fn send(self) -> Result<(), CsError> {
        let functions = Functions::load().map_err(|_missing| CsError::LIBRARY)?;
        // SAFETY: the name is a string that libqb copies.
        let pointer = unsafe { (functions.connect)(c"votequorum".as_ptr(), REQUEST_SIZE) };
        let connection = NonNull::new(pointer).ok_or(CsError::LIBRARY)?;
        let request = Request {
            id: Aligned(self as i32),
            size: Aligned(REQUEST_LENGTH),
            name: [0; 255],
        };
        let part = Part {
            base: (&raw const request).cast(),
            length: size_of::<Request>(),
        };
        let mut reply = Reply::default();
        // SAFETY: the connection is live, and libqb writes at most the given number of bytes.
        let received = unsafe {
            let reply = (&raw mut reply).cast();
            let connection = connection.as_ptr();
            let size = size_of::<Reply>();
            (functions.ask)(connection, &raw const part, 1, reply, size, TIMEOUT_MS)
        };
        // SAFETY: the connection is live and not used afterwards.
        unsafe { (functions.disconnect)(connection.as_ptr()) };
        if received < 0 {
            return Err(CsError::LIBRARY);
        }
        CsError::check(reply.error.0)
    }
}

/// C type `req_lib_votequorum_qdevice_register`, and the same for other requests.
#[repr(C)]
struct Request {
    id: Aligned,
    size: Aligned,
    name: [c_char; 255],
}

/// C type `res_lib_votequorum_status`.
#[repr(C)]
#[derive(Default)]
struct Reply {
    id: Aligned,
    size: Aligned,
    error: Aligned,
}

/// Number in the header of a message.
#[repr(C, align(8))]
#[derive(Clone, Copy, Default)]
struct Aligned(i32);

/// C type `iovec`.
#[repr(C)]
struct Part {
    base: *const c_void,
    length: usize,
}

/// Functions of qbipcc.h used here.
struct Functions {
    connect: unsafe extern "C" fn(*const c_char, usize) -> *mut c_void,
    ask: unsafe extern "C" fn(*mut c_void, *const Part, u32, *mut c_void, usize, i32) -> isize,
    disconnect: unsafe extern "C" fn(*mut c_void),
}

impl Functions {
    fn load() -> Result<Self, libloading::Error> {
        // SAFETY: libvotequorum has already loaded this library.
        let library = unsafe { libloading::Library::new("libqb.so.100") }?;
        // SAFETY: the symbols are functions with these signatures in every library with this
        // soname.
        let functions = unsafe {
            Self {
                connect: *library.get(b"qb_ipcc_connect\0")?,
                ask: *library.get(b"qb_ipcc_sendv_recv\0")?,
                disconnect: *library.get(b"qb_ipcc_disconnect\0")?,
            }
        };
        // Unloading the library would leave dangling function pointers.
        std::mem::forget(library);
        Ok(functions)
    }
}

/// Length of a [`Request`] in bytes.
const REQUEST_LENGTH: i32 = 272;

/// Size of the buffer for requests, as libvotequorum sets it.
const REQUEST_SIZE: usize = 64 * 1024;

/// Timeout for the reply.
const TIMEOUT_MS: i32 = 5_000;
