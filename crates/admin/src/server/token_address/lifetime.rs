//! The lifetimes of this machine's addresses, as `ip` reports them.

use qdevice_system::program::output_of;
use serde::Deserialize;
use std::net::IpAddr;

#[derive(Debug, Deserialize)]
struct Interface {
    #[serde(default)]
    addr_info: Vec<Address>,
}

#[derive(Debug, Deserialize)]
struct Address {
    local: IpAddr,
    /// Assigned by DHCP or by a router, for a limited time.
    #[serde(default)]
    dynamic: bool,
    /// An IPv6 privacy address, which the kernel replaces every day.
    #[serde(default)]
    temporary: bool,
    #[serde(default)]
    deprecated: bool,
}

/// Returns the most lasting address in the same IPv6 network. The kernel prefers a temporary one
/// for its own connections.
pub(super) fn most_lasting(address: IpAddr) -> IpAddr {
    let is_beside = |other: IpAddr| match (address, other) {
        (IpAddr::V6(one), IpAddr::V6(other)) => one.segments()[..4] == other.segments()[..4],
        _ => false,
    };
    addresses()
        .filter(|it| is_beside(it.local))
        .min_by_key(|it| (it.temporary, it.deprecated, it.dynamic, it.local != address))
        .map_or(address, |it| it.local)
}

pub(super) fn is_dynamic(address: IpAddr) -> bool {
    addresses().any(|it| it.local == address && it.dynamic)
}

pub(super) fn is_temporary(address: IpAddr) -> bool {
    addresses().any(|it| it.local == address && it.temporary)
}

/// Returns no address on a machine without `ip`.
fn addresses() -> impl Iterator<Item = Address> {
    let json = output_of("ip", &["-json", "address"]).ok();
    let interfaces: Option<Vec<Interface>> = json.and_then(|it| serde_json::from_str(&it).ok());
    interfaces.into_iter().flatten().flat_map(|it| it.addr_info)
}
