use super::{ConnectFault, DISPATCH_ALL, LoadFault, borrowed_fd, dispatched, entries, library};
use crate::{CsError, Event};
use libqdevice::base::NodeId;
use std::cell::RefCell;
use std::ffi::{c_int, c_void};
use std::io::IoSlice;
use std::os::fd::BorrowedFd;

/// Connection to the process groups of corosync.
#[derive(Debug)]
pub struct Cpg {
    functions: CpgFunctions,
    handle: u64,
}

impl Cpg {
    /// Loads the library and connects to the local corosync.
    pub fn connect() -> Result<Self, ConnectFault> {
        let functions = CpgFunctions::load()?;
        let callbacks = RawCallbacks {
            message: on_message,
            members: on_members,
        };
        let mut handle = 0;
        // SAFETY: cpg_initialize writes the handle and copies the table of callbacks.
        CsError::check(unsafe { (functions.initialize)(&raw mut handle, &raw const callbacks) })?;
        Ok(Self { functions, handle })
    }

    /// Returns the descriptor that becomes readable when [`Self::dispatch`] has something to do.
    pub fn fd(&self) -> Result<BorrowedFd<'_>, CsError> {
        // SAFETY: cpg_fd_get writes one int, a descriptor it keeps open until finalize.
        unsafe { borrowed_fd(|fd| (self.functions.fd_get)(self.handle, fd)) }
    }

    /// Returns all pending notifications in order. Does not wait for more.
    pub fn dispatch(&mut self) -> Result<Vec<Event>, CsError> {
        NOTIFICATIONS.take();
        // SAFETY: the handle is live. cpg_dispatch calls the callbacks on this thread and returns
        // after the last one; the callbacks do not call the library.
        let code = unsafe { (self.functions.dispatch)(self.handle, DISPATCH_ALL) };
        dispatched(code, NOTIFICATIONS.take())
    }

    /// Joins a group. Its members are reported afterwards.
    pub fn join(&mut self, group: &str) -> Result<(), CsError> {
        let mut name = RawName {
            length: u32::try_from(group.len()).map_err(|_| CsError::INVALID_PARAM)?,
            value: [0; 128],
        };
        let start = name.value.get_mut(..group.len());
        (start.ok_or(CsError::INVALID_PARAM)?).copy_from_slice(group.as_bytes());
        // SAFETY: the handle is live; the name is copied.
        CsError::check(unsafe { (self.functions.join)(self.handle, &raw const name) })
    }

    /// Sends a message to all members, including this process.
    pub fn send(&mut self, message: &[u8]) -> Result<(), CsError> {
        let part = IoSlice::new(message);
        // SAFETY: the handle is live; an `IoSlice` has the layout of an `iovec`, and its bytes are
        // copied.
        let code =
            unsafe { (self.functions.send)(self.handle, AGREED, (&raw const part).cast(), 1) };
        CsError::check(code)
    }
}

impl Drop for Cpg {
    fn drop(&mut self) {
        // SAFETY: the handle is live and not used again.
        unsafe { (self.functions.finalize)(self.handle) };
    }
}

library! {
    /// Functions of cpg.h used here.
    struct CpgFunctions from "libcpg.so.4" in "libcpg4 (Debian) or corosynclib" {
        initialize = b"cpg_initialize\0" (*mut u64, *const RawCallbacks);
        finalize = b"cpg_finalize\0" (u64);
        fd_get = b"cpg_fd_get\0" (u64, *mut c_int);
        dispatch = b"cpg_dispatch\0" (u64, c_int);
        join = b"cpg_join\0" (u64, *const RawName);
        send = b"cpg_mcast_joined\0" (u64, c_int, *const c_void, u32);
    }
}

/// C type `struct cpg_name`.
#[repr(C)]
struct RawName {
    length: u32,
    value: [u8; 128],
}

/// C type `struct cpg_address`.
#[repr(C)]
struct RawMember {
    node: u32,
    pid: u32,
    reason: u32,
}

type Members = *const RawMember;

/// C type `cpg_callbacks_t`.
#[repr(C)]
struct RawCallbacks {
    message: unsafe extern "C" fn(u64, *const RawName, u32, u32, *const u8, usize),
    members:
        unsafe extern "C" fn(u64, *const RawName, Members, usize, Members, usize, Members, usize),
}

thread_local! {
    /// Notifications that the callbacks have collected during the current `dispatch` on this
    /// thread.
    static NOTIFICATIONS: RefCell<Vec<Event>> = const { RefCell::new(Vec::new()) };
}

unsafe extern "C" fn on_message(
    _: u64,
    _: *const RawName,
    node: u32,
    _: u32,
    bytes: *const u8,
    length: usize,
) {
    let node = NodeId(node);
    // SAFETY: cpg passes `length` bytes that live until this function returns.
    let text = unsafe { entries(bytes, length) }.to_vec();
    NOTIFICATIONS.with_borrow_mut(|queue| queue.push(Event::Announced { node, text }));
}

unsafe extern "C" fn on_members(
    _: u64,
    _: *const RawName,
    members: Members,
    count: usize,
    left: Members,
    left_count: usize,
    _: Members,
    _: usize,
) {
    // SAFETY: cpg passes `left_count` entries that live until this function returns.
    let ended = unsafe { entries(left, left_count) }
        .iter()
        .filter(|one| one.reason != NODE_DOWN)
        .map(|one| Event::DaemonEnded(NodeId(one.node)));
    NOTIFICATIONS.with_borrow_mut(|queue| queue.extend(ended));
    // SAFETY: cpg passes `count` entries that live until this function returns.
    let members = unsafe { entries(members, count) };
    let nodes = members.iter().map(|one| NodeId(one.node)).collect();
    NOTIFICATIONS.with_borrow_mut(|queue| queue.push(Event::Group(nodes)));
}

/// `CPG_REASON_NODEDOWN`.
const NODE_DOWN: u32 = 3;

/// `CPG_TYPE_AGREED`.
const AGREED: c_int = 2;
