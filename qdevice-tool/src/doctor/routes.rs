//! Asks the kernel through which gateway this node reaches an address.

use qdevice_system::program::output_of;
use serde::Deserialize;
use std::net::IpAddr;

/// First hop of a route.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum FirstHop {
    /// The route fails together with this gateway.
    Gateway(IpAddr),
    /// The route is direct, has several gateways, or belongs to a routing daemon, which may replace
    /// it.
    Other,
}

#[derive(Deserialize)]
struct Route {
    gateway: Option<IpAddr>,
    protocol: Option<String>,
}

/// Sends no packet. Returns `None` if the address has no route, or if `ip` is not installed.
pub(super) fn first_hop(address: IpAddr) -> Option<FirstHop> {
    // Without fibmatch, the kernel would choose one of several gateways.
    let args = ["-json", "route", "get", "fibmatch", &address.to_string()];
    let [route]: [Route; 1] = serde_json::from_str(&output_of("ip", &args).ok()?).ok()?;
    // ifupdown2 marks its routes as those of the kernel.
    let is_fixed = matches!(
        route.protocol.as_deref(),
        None | Some("boot" | "kernel" | "static" | "dhcp" | "ra")
    );
    Some(match route.gateway {
        Some(gateway) if is_fixed => FirstHop::Gateway(gateway),
        Some(_) | None => FirstHop::Other,
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use bed::namespaces::IsolatedTest;

    #[test]
    fn finds_only_a_single_fixed_gateway() {
        let test = IsolatedTest {
            options: &["--net"],
            programs: &["ip"],
        };
        if !test.is_inside("doctor::routes::tests::finds_only_a_single_fixed_gateway") {
            return;
        }
        let ip = |line: &str| output_of("ip", &line.split(' ').collect::<Vec<_>>()).unwrap();
        ip("link add own up type veth peer name peer");
        ip("link set peer up");
        ip("address add 192.0.2.2/24 dev own");
        ip("address add 2001:db8::2/64 dev own nodad");
        for (arbiter, one, other) in [
            ("198.51.100.1", "192.0.2.1", "192.0.2.3"),
            ("2001:db8:1::1", "2001:db8::1", "2001:db8::3"),
        ] {
            let hop = || first_hop(arbiter.parse().unwrap());
            assert_eq!(hop(), None);
            let gateway = FirstHop::Gateway(one.parse().unwrap());
            for (route, expected) in [
                (format!("via {one}"), gateway),
                (format!("via {one} proto static"), gateway),
                (format!("via {one} dev own proto kernel onlink"), gateway),
                (format!("via {one} proto ra"), gateway),
                (format!("via {one} proto ospf"), FirstHop::Other),
                (
                    format!("nexthop via {one} nexthop via {other}"),
                    FirstHop::Other,
                ),
                ("dev own".to_owned(), FirstHop::Other),
            ] {
                ip(&format!("route add {arbiter} {route}"));
                assert_eq!(hop(), Some(expected), "{route}");
                ip(&format!("route del {arbiter}"));
            }
        }
    }
}
