use super::{
    ConnectFault, DISPATCH_ALL, LoadFault, borrowed_fd, dispatched, entries, library, text_of,
};
use crate::{CsError, Event};
use libqdevice::base::{NodeId, NodeInfo, NodeList, NodeState, Quorate, RingId};
use std::cell::RefCell;
use std::ffi::{CStr, c_char, c_int, c_uint, c_void};
use std::os::fd::BorrowedFd;

/// Connection to votequorum.
#[derive(Debug)]
pub struct Votequorum {
    functions: VotequorumFunctions,
    handle: u64,
}

impl Votequorum {
    /// Loads the library and connects to the local corosync.
    pub fn connect() -> Result<Self, ConnectFault> {
        let functions = VotequorumFunctions::load()?;
        let callbacks = RawCallbacks {
            quorum: on_quorum,
            expected_votes: on_expected_votes,
            nodes: on_nodes,
        };
        let mut handle = 0;
        // SAFETY: votequorum_initialize writes the handle and copies the table of callbacks.
        CsError::check(unsafe { (functions.initialize)(&raw mut handle, &raw const callbacks) })?;
        Ok(Self { functions, handle })
    }

    /// Returns the descriptor that becomes readable when [`Self::dispatch`] has something to do.
    pub fn fd(&self) -> Result<BorrowedFd<'_>, CsError> {
        // SAFETY: votequorum_fd_get writes one int, a descriptor it keeps open until finalize.
        unsafe { borrowed_fd(|fd| (self.functions.fd_get)(self.handle, fd)) }
    }

    /// Returns all pending notifications in order. Does not wait for more.
    pub fn dispatch(&mut self) -> Result<Vec<Event>, CsError> {
        NOTIFICATIONS.take();
        // SAFETY: the handle is live. votequorum_dispatch calls the callbacks on this thread and
        // returns after the last one; the callbacks do not call the library.
        let code = unsafe { (self.functions.dispatch)(self.handle, DISPATCH_ALL) };
        dispatched(code, NOTIFICATIONS.take())
    }

    /// Returns the state of a node. 0 stands for the local node.
    pub fn info(&mut self, node: NodeId) -> Result<Info, CsError> {
        // SAFETY: every field is a number or an array of numbers, for which zero is a valid value.
        let mut raw: RawInfo = unsafe { std::mem::zeroed() };
        // SAFETY: the handle is live; votequorum_getinfo fills the structure it is given.
        CsError::check(unsafe { (self.functions.getinfo)(self.handle, node.0, &raw mut raw) })?;
        Ok(Info::from(raw))
    }

    /// Requests notifications about membership, quorum and expected votes. The current state is
    /// reported at once.
    pub fn track(&mut self) -> Result<(), CsError> {
        // SAFETY: the handle is live; the context 0 is only passed back to the callbacks.
        CsError::check(unsafe { (self.functions.trackstart)(self.handle, 0, TRACK_CHANGES) })
    }

    /// Stops the notifications.
    pub fn untrack(&mut self) -> Result<(), CsError> {
        // SAFETY: the handle is live.
        CsError::check(unsafe { (self.functions.trackstop)(self.handle) })
    }

    /// Registers a quorum device for this node.
    pub fn register(&mut self, name: &CStr) -> Result<(), CsError> {
        // SAFETY: the handle is live; the name is a string that is copied.
        CsError::check(unsafe { (self.functions.register)(self.handle, name.as_ptr()) })
    }

    /// Unregisters the quorum device.
    pub fn unregister(&mut self, name: &CStr) -> Result<(), CsError> {
        // SAFETY: the handle is live; the name is a string that is copied.
        CsError::check(unsafe { (self.functions.unregister)(self.handle, name.as_ptr()) })
    }

    /// Renames the quorum device on all nodes.
    pub fn rename(&mut self, old: &CStr, new: &CStr) -> Result<(), CsError> {
        // SAFETY: the handle is live; the names are strings that are copied.
        CsError::check(unsafe { (self.functions.update)(self.handle, old.as_ptr(), new.as_ptr()) })
    }

    /// Casts (`cast` = 1) or withholds (`cast` = 0) the device's vote in `ring`. The call also
    /// tells votequorum that the device is alive.
    pub fn poll(&mut self, name: &CStr, cast: u32, ring: RingId) -> Result<(), CsError> {
        let ring = RawRing {
            node: ring.node.0,
            seq: ring.seq,
        };
        // SAFETY: the handle is live; the name is a string that is copied; the ring is passed by
        // value.
        CsError::check(unsafe { (self.functions.poll)(self.handle, name.as_ptr(), cast, ring) })
    }

    /// Enables (`allow` = 1) or disables (`allow` = 0) "master wins". If enabled, a partition with
    /// the device's vote is quorate even without a majority.
    pub fn master_wins(&mut self, name: &CStr, allow: u32) -> Result<(), CsError> {
        // SAFETY: the handle is live; the name is a string that is copied.
        CsError::check(unsafe { (self.functions.master_wins)(self.handle, name.as_ptr(), allow) })
    }

    /// Sets the device's status text, which `corosync-quorumtool` shows on all nodes. An empty
    /// string removes the text.
    ///
    /// Does nothing if the installed libvotequorum is too old to support a status text.
    pub fn set_text(&mut self, text: &str) -> Result<(), CsError> {
        let Some(set) = self.functions.set_extra_info else {
            return Ok(());
        };
        let bytes = extra_info(text);
        let size = u32::try_from(bytes.len()).map_err(|_| CsError::INVALID_PARAM)?;
        // SAFETY: the handle is live; votequorum copies `size` bytes.
        CsError::check(unsafe { set(self.handle, size, bytes.as_ptr().cast()) })
    }

    /// Closes the connection and returns the result.
    pub fn finalize(self) -> Result<(), CsError> {
        let this = std::mem::ManuallyDrop::new(self);
        // SAFETY: the handle is live, and is not used again because `drop` does not run.
        CsError::check(unsafe { (this.functions.finalize)(this.handle) })
    }
}

impl Drop for Votequorum {
    fn drop(&mut self) {
        // SAFETY: the handle is live and not used again.
        unsafe { (self.functions.finalize)(self.handle) };
    }
}

/// State of one node. [C: `struct votequorum_info`]
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Info {
    /// Id of the node. This is always the real id, even if the caller passed 0 to select the local
    /// node.
    pub node: NodeId,
    /// State of the node, or `None` if its number is unknown.
    pub state: Option<NodeState>,
    pub node_votes: u32,
    /// Number of votes that the node expects in the whole cluster.
    pub expected_votes: u32,
    /// Highest number of votes expected by any member.
    pub highest_expected: u32,
    /// Votes of the partition, including the device.
    pub total_votes: u32,
    /// Votes needed for quorum.
    pub quorum: u32,
    /// Bit flags from votequorum.h: quorate (2), wait for all (4), device registered (64), device
    /// alive (128), device casts its vote (256) and master wins (512).
    pub flags: u32,
    pub qdevice_votes: u32,
    /// Name of the device; empty if none is registered.
    pub qdevice_name: String,
}

/// Bits of [`Info::flags`]. [C: votequorum.h, `VOTEQUORUM_INFO_*`]
impl Info {
    pub const QUORATE: u32 = 2;
    /// votequorum has started with `wait_for_all`.
    pub const WAIT_FOR_ALL: u32 = 4;
    pub const DEVICE_REGISTERED: u32 = 64;
    /// The node's device has polled within its timeout.
    pub const DEVICE_ALIVE: u32 = 128;
    pub const DEVICE_CASTS_VOTE: u32 = 256;
}

impl From<RawInfo> for Info {
    fn from(raw: RawInfo) -> Self {
        Self {
            node: NodeId(raw.node_id),
            state: state_of(raw.node_state),
            node_votes: raw.node_votes,
            expected_votes: raw.node_expected_votes,
            highest_expected: raw.highest_expected,
            total_votes: raw.total_votes,
            quorum: raw.quorum,
            flags: raw.flags,
            qdevice_votes: raw.qdevice_votes,
            qdevice_name: text_of(&raw.qdevice_name),
        }
    }
}

library! {
    /// Functions of votequorum.h used here.
    struct VotequorumFunctions from "libvotequorum.so.8" in "libvotequorum8 (Debian) or corosynclib" {
        initialize = b"votequorum_initialize\0" (*mut u64, *const RawCallbacks);
        finalize = b"votequorum_finalize\0" (u64);
        fd_get = b"votequorum_fd_get\0" (u64, *mut c_int);
        dispatch = b"votequorum_dispatch\0" (u64, c_int);
        getinfo = b"votequorum_getinfo\0" (u64, c_uint, *mut RawInfo);
        trackstart = b"votequorum_trackstart\0" (u64, u64, c_uint);
        trackstop = b"votequorum_trackstop\0" (u64);
        register = b"votequorum_qdevice_register\0" (u64, *const c_char);
        unregister = b"votequorum_qdevice_unregister\0" (u64, *const c_char);
        update = b"votequorum_qdevice_update\0" (u64, *const c_char, *const c_char);
        poll = b"votequorum_qdevice_poll\0" (u64, *const c_char, c_uint, RawRing);
        master_wins = b"votequorum_qdevice_master_wins\0" (u64, *const c_char, c_uint);
        ? set_extra_info = b"votequorum_set_qdevice_extra_info\0" (u64, u32, *const c_void);
    }
}

/// C type `votequorum_info`.
#[repr(C)]
struct RawInfo {
    node_id: c_uint,
    node_state: c_uint,
    node_votes: c_uint,
    node_expected_votes: c_uint,
    highest_expected: c_uint,
    total_votes: c_uint,
    quorum: c_uint,
    flags: c_uint,
    qdevice_votes: c_uint,
    qdevice_name: [c_char; 255],
}

/// C type `votequorum_node_t`.
#[repr(C)]
struct RawNode {
    id: u32,
    state: u32,
}

/// C type `votequorum_ring_id_t`.
#[repr(C)]
#[derive(Clone, Copy)]
struct RawRing {
    node: u32,
    seq: u64,
}

/// C type `votequorum_callbacks_t`.
#[repr(C)]
struct RawCallbacks {
    quorum: unsafe extern "C" fn(u64, u64, u32, u32, *const RawNode),
    expected_votes: unsafe extern "C" fn(u64, u64, u32),
    nodes: unsafe extern "C" fn(u64, u64, RawRing, u32, *const u32),
}

thread_local! {
    /// Notifications that the callbacks have collected during the current `dispatch` on this
    /// thread.
    static NOTIFICATIONS: RefCell<Vec<Event>> = const { RefCell::new(Vec::new()) };
}

fn push(event: Event) {
    NOTIFICATIONS.with_borrow_mut(|queue| queue.push(event));
}

unsafe extern "C" fn on_quorum(_: u64, _: u64, quorate: u32, count: u32, nodes: *const RawNode) {
    // SAFETY: votequorum passes `count` entries that live until this function returns.
    let nodes = unsafe { entries(nodes, count as usize) };
    let entry = |node: &RawNode| NodeInfo {
        state: state_of(node.state),
        ..NodeId(node.id).into()
    };
    push(Event::Quorum {
        quorate: if quorate == 0 {
            Quorate::No
        } else {
            Quorate::Yes
        },
        nodes: NodeList(nodes.iter().map(entry).collect()),
    });
}

unsafe extern "C" fn on_expected_votes(_: u64, _: u64, votes: u32) {
    push(Event::ExpectedVotes(votes));
}

unsafe extern "C" fn on_nodes(_: u64, _: u64, ring: RawRing, count: u32, nodes: *const u32) {
    // SAFETY: votequorum passes `count` entries that live until this function returns.
    let nodes = unsafe { entries(nodes, count as usize) };
    push(Event::Membership {
        ring: RingId::new(ring.node, ring.seq),
        nodes: NodeList::of_ids(nodes.iter().copied()),
    });
}

/// Encodes a status text for `corosync-quorumtool`, by truncating it to votequorum's size limit and
/// appending a NUL.
fn extra_info(text: &str) -> Vec<u8> {
    if text.is_empty() {
        return Vec::new();
    }
    let mut bytes: Vec<u8> = text.bytes().take(MAX_EXTRA_INFO - 1).collect();
    bytes.push(0);
    bytes
}

/// `VOTEQUORUM_QDEVICE_EXTRA_NODEINFO_MAXSIZE`.
const MAX_EXTRA_INFO: usize = 4096;

const fn state_of(number: u32) -> Option<NodeState> {
    match number {
        1 => Some(NodeState::Member),
        2 => Some(NodeState::Dead),
        3 => Some(NodeState::Leaving),
        _ => None,
    }
}

/// `CS_TRACK_CHANGES`.
const TRACK_CHANGES: c_uint = 2;

#[cfg(test)]
mod tests {
    use super::*;
    use std::mem::{offset_of, size_of};

    #[test]
    fn votequorum_structs_match_c_layout() {
        assert_eq!(size_of::<RawInfo>(), 292);
        assert_eq!(offset_of!(RawInfo, flags), 28);
        assert_eq!(offset_of!(RawInfo, qdevice_name), 36);
        assert_eq!((size_of::<RawNode>(), offset_of!(RawNode, state)), (8, 4));
        assert_eq!((size_of::<RawRing>(), offset_of!(RawRing, seq)), (16, 8));
        assert_eq!(offset_of!(RawCallbacks, expected_votes), size_of::<usize>());
    }

    #[test]
    fn extra_info_ends_with_nul_and_has_a_limit() {
        assert_eq!(extra_info(""), b"");
        assert_eq!(extra_info("no vote"), b"no vote\0");
        let long = extra_info(&"1, ".repeat(2_000));
        assert_eq!((long.len(), long.last()), (4096, Some(&0)));
    }

    #[test]
    fn callbacks_copy_notifications_in_order() {
        let ids = [2, 1];
        let states = [RawNode { id: 1, state: 1 }, RawNode { id: 0, state: 0 }];
        // SAFETY: each pointer is to an array with the given number of entries.
        unsafe {
            on_nodes(0, 0, RawRing { node: 1, seq: 8 }, 2, ids.as_ptr());
            on_expected_votes(0, 0, 3);
            on_quorum(0, 0, 1, 2, states.as_ptr());
            on_quorum(0, 0, 0, 0, std::ptr::null());
        }
        let member = NodeInfo {
            state: Some(NodeState::Member),
            ..NodeId(1).into()
        };
        assert_eq!(
            NOTIFICATIONS.take(),
            [
                Event::Membership {
                    ring: RingId::new(1, 8),
                    nodes: NodeList::of_ids([2, 1])
                },
                Event::ExpectedVotes(3),
                Event::Quorum {
                    quorate: Quorate::Yes,
                    nodes: NodeList(vec![member, NodeId(0).into()]),
                },
                Event::Quorum {
                    quorate: Quorate::No,
                    nodes: NodeList::default()
                },
            ]
        );
    }
}
