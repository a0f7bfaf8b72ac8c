//! The commands that open the arbiter's port in a firewall.

use crate::address::Family;

/// Returns the step for a node that cannot connect. The node does not know which firewall the
/// arbiter host uses.
pub fn open_port(family: Family, port: u16) -> String {
    let (ip, ipv) = match family {
        Family::V4 => ("ip", "ipv4"),
        Family::V6 => ("ip6", "ipv6"),
    };
    let rule =
        format!("rule family={ipv} source address=ADDRESS port port={port} protocol=tcp accept");
    format!(
        "open port {port} for each node's ADDRESS, if the arbiter host has one of these firewalls:
  firewalld: firewall-cmd --add-rich-rule='{rule}' && firewall-cmd --runtime-to-permanent
  ufw: ufw allow from ADDRESS to any port {port} proto tcp
  nftables: nft insert rule inet filter input {ip} saddr ADDRESS tcp dport {port} accept
  iptables: {ip}tables -I INPUT -s ADDRESS -p tcp --dport {port} -j ACCEPT
With nftables, replace \"inet filter input\" if your table and chain have other names.
With nftables or iptables, also save the rules so that they survive a reboot"
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use bed::namespaces::IsolatedTest;
    use bed::script::apply;
    use std::net::{TcpListener, TcpStream};
    use std::time::Duration;

    /// `tests/packages/guides.sh` runs the commands for firewalld and ufw.
    #[test]
    fn proposed_rule_opens_the_port() {
        let isolated = IsolatedTest {
            options: &["--net"],
            programs: &["ip", "nft", "iptables", "ip6tables"],
        };
        if !isolated.is_inside("firewall::tests::proposed_rule_opens_the_port") {
            return;
        }
        apply(Some("run ip link set lo up"));
        for (family, host, iptables) in [
            (Family::V4, "127.0.0.1", "iptables"),
            (Family::V6, "::1", "ip6tables"),
        ] {
            for firewall in ["nftables", "iptables"] {
                let listener = TcpListener::bind((host, 0)).unwrap();
                let address = listener.local_addr().unwrap();
                let port = address.port();
                let close = if firewall == "nftables" {
                    format!(
                        "nft 'table inet filter {{ chain input {{ type filter hook input priority 0; tcp dport {port} drop; }}; }}'"
                    )
                } else {
                    format!("{iptables} -A INPUT -p tcp --dport {port} -j DROP")
                };
                apply(Some(&format!("run {close}")));
                assert!(TcpStream::connect_timeout(&address, Duration::from_millis(100)).is_err());

                let step = open_port(family, port).replace("ADDRESS", host);
                let label = format!("  {firewall}: ");
                let open = step.lines().find_map(|line| line.strip_prefix(&label));
                apply(Some(&format!("run {}", open.unwrap())));
                TcpStream::connect_timeout(&address, Duration::from_secs(5)).unwrap();
            }
        }
    }
}
