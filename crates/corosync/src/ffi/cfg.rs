use super::{ConnectFault, LoadFault, library};
use crate::CsError;
use libqdevice::base::NodeId;
use std::ffi::{c_int, c_uint, c_void};
use std::net::IpAddr;

/// Connection to the configuration service of corosync.
#[derive(Debug)]
pub struct Cfg {
    functions: CfgFunctions,
    handle: u64,
}

impl Cfg {
    /// Loads the library and connects to the local corosync.
    pub fn connect() -> Result<Self, ConnectFault> {
        let functions = CfgFunctions::load()?;
        let mut handle = 0;
        // SAFETY: corosync_cfg_initialize writes the handle, and accepts null for the callbacks.
        CsError::check(unsafe { (functions.initialize)(&raw mut handle, std::ptr::null()) })?;
        Ok(Self { functions, handle })
    }

    /// Returns the address of each link of a configured node, whether or not it is a member.
    ///
    /// corosync gives all of them the address family of the first link. The list is empty if the
    /// node has no `ringN_addr`.
    pub fn node_addresses(&mut self, node: NodeId) -> Result<Vec<IpAddr>, CsError> {
        let mut found = [RawAddress::default(); MAX_LINKS];
        let mut count = 0;
        // SAFETY: the handle is live; the call writes one int and up to `MAX_LINKS` addresses.
        let code = unsafe {
            (self.functions.node_addresses)(
                self.handle,
                node.0,
                MAX_LINKS,
                &raw mut count,
                found.as_mut_ptr(),
            )
        };
        match CsError::check(code) {
            Ok(()) => {}
            Err(CsError::NOT_EXIST) => return Ok(Vec::new()),
            Err(error) => return Err(error),
        }
        let count = usize::try_from(count).map_err(|_| CsError::LIBRARY)?;
        Ok(found.iter().take(count).map(RawAddress::ip).collect())
    }
}

impl Drop for Cfg {
    fn drop(&mut self) {
        // SAFETY: the handle is live and not used again.
        unsafe { (self.functions.finalize)(self.handle) };
    }
}

library! {
    /// Functions of cfg.h used here.
    struct CfgFunctions from "libcfg.so.7" in "libcfg7 (Debian) or corosynclib" {
        initialize = b"corosync_cfg_initialize\0" (*mut u64, *const c_void);
        finalize = b"corosync_cfg_finalize\0" (u64);
        node_addresses = b"corosync_cfg_get_node_addrs\0" (u64, c_uint, usize, *mut c_int, *mut RawAddress);
    }
}

/// C type `corosync_cfg_node_address_t`, with the layout of `sockaddr_in6` for its bytes.
#[repr(C)]
#[derive(Clone, Copy, Default)]
struct RawAddress {
    length: c_int,
    family_and_port: [u8; 4],
    /// The address if the bytes are a `sockaddr_in`.
    ipv4: [u8; 4],
    ipv6: [u8; 16],
    scope: [u8; 4],
}

impl RawAddress {
    fn ip(&self) -> IpAddr {
        const SIZE_OF_SOCKADDR_IN: c_int = 16;
        if self.length == SIZE_OF_SOCKADDR_IN {
            self.ipv4.into()
        } else {
            self.ipv6.into()
        }
    }
}

/// `INTERFACE_MAX` of corosync.
const MAX_LINKS: usize = 8;
