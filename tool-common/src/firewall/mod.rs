//! Checks that the firewall of this host accepts connections of nodes.

mod iptables;
mod nft;
mod rules;

use crate::address::Family;
use crate::doctor::no_permission;
use crate::problem::Problem;
use crate::service::output_of;
use libqdevice::report::Code;
use libqdevice::report::checks::Finding;
use libqdevice::report::fix::by_hand;
use rules::{Chain, Outcome, outcome};
use std::fs;

/// Checks the rules of `nft` and `iptables`, which firewalld and ufw use, too.
///
/// `has_nodes` says whether nodes of other hosts are connected, and none is missing. Returns `None`
/// if the rules cannot be read.
pub fn check(family: Family, port: u16, has_nodes: impl FnOnce() -> bool) -> Option<Finding> {
    if !rustix::process::geteuid().is_root() {
        return Some(no_permission("the firewall"));
    }
    Firewall::read(family, port)?.judge(port, has_nodes)
}

/// Returns the problem if no other host can connect to the port, or if the rules do not show
/// whether the nodes can.
pub fn blocks(family: Family, port: u16) -> Option<Problem> {
    if !rustix::process::geteuid().is_root() {
        return None;
    }
    let firewall = Firewall::read(family, port)?;
    match firewall.judge(port, || false) {
        Some(finding) => Some(Problem::by_hand(finding.text, finding.remedy?)),
        // The package firewalld of Debian 12 does not install nft.
        None if firewall.has_firewalld => Some(Problem::by_hand(
            format!(
                "firewalld may be blocking port {port}. Its rules cannot be read without the nft program"
            ),
            firewalld_fix(family, port),
        )),
        None => None,
    }
}

struct Firewall {
    family: Family,
    chains: Vec<Chain>,
    /// Whether `chains` has all rules, and not only those of `iptables`.
    is_complete: bool,
    /// Whether firewalld runs. It replaces rules that others have added.
    has_firewalld: bool,
}

impl Firewall {
    fn read(family: Family, port: u16) -> Option<Self> {
        let ip = family.short_name();
        let json = output("nft", &["--json", "list", "ruleset"]);
        let by_nft = json.and_then(|json| nft::chains(json.as_bytes(), family, port));
        let is_complete = by_nft.is_some();
        let mut chains = by_nft.unwrap_or_default();
        // This command misreads tables of the same name that iptables has not made, and says so.
        let text = output(&format!("{ip}tables-nft-save"), &[]);
        if let Some(text) = text.filter(|text| !text.contains("incompatible")) {
            let mut own = iptables::chains(&text, ip, port);
            let is_needed = |chain: &Chain| {
                let mut others = chains.iter().filter(|other| other.table == chain.table);
                !is_complete || others.any(|other| other.has_hidden_parts)
            };
            own.retain(is_needed);
            chains.retain(|chain| own.iter().all(|other| other.table != chain.table));
            chains.extend(own);
        }
        // Without these tables, the command would create them.
        if fs::read_to_string(format!("/proc/net/{ip}_tables_names"))
            .is_ok_and(|names| !names.is_empty())
        {
            let text = output(&format!("{ip}tables-legacy-save"), &[])
                .or_else(|| output(&format!("{ip}tables-save"), &[]));
            chains.extend(iptables::chains(&text?, LEGACY, port));
        }
        Some(Self {
            family,
            chains,
            is_complete,
            has_firewalld: output("firewall-cmd", &["--state"]).is_some(),
        })
    }

    fn judge(&self, port: u16, has_nodes: impl FnOnce() -> bool) -> Option<Finding> {
        let over = match self.family {
            Family::V4 => "",
            Family::V6 => " over IPv6",
        };
        let chains = self.chains.iter();
        let results: Vec<(&Chain, Outcome)> = chains
            .filter_map(|chain| Some((chain, outcome(&self.chains, chain)?)))
            .collect();
        let first = |wanted| results.iter().find(|(_, outcome)| *outcome == wanted);
        if let Some((Chain { table, name, .. }, _)) = first(Outcome::Blocks) {
            return Some(Finding::warning(
                Code::Firewall,
                format!(
                    "The firewall blocks port {port}{over}: chain {name} of table {table} has no rule that accepts it"
                ),
                by_hand(self.fix(table, name, port)),
            ));
        }
        let finding = match first(Outcome::Unknown) {
            None => Finding::ok(format!(
                "The firewall on this host does not block port {port} over {}",
                self.family.long_name().replace("ip", "IP")
            )),
            Some(_) if has_nodes() => Finding::ok(format!(
                "The nodes are connected to port {port}. To test whether the firewall would let a node reconnect, use the \
                 doctor command on that node"
            )),
            Some((Chain { table, name, .. }, _)) => Finding::warning(
                Code::CheckFailed,
                format!(
                    "The firewall may be blocking port {port}{over} for the nodes: chain {name} of table {table} accepts only \
                     some connections, and this command cannot tell whether theirs are among them"
                ),
                by_hand(format!(
                    "if join or doctor on a node cannot connect, {}",
                    self.fix(table, name, port)
                )),
            ),
        };
        (self.is_complete || finding.code == Code::CheckFailed).then_some(finding)
    }

    fn fix(&self, table: &str, chain: &str, port: u16) -> String {
        let ip = self.family.short_name();
        let has_ufw = self
            .chains
            .iter()
            .any(|chain| chain.name.starts_with("ufw-") || chain.name.starts_with("ufw6-"));
        let by_iptables = |program| {
            format!(
                "run {program} -I {chain} -s ADDRESS -p tcp --dport {port} -j ACCEPT, {EACH_NODE}, and save the rules so that \
                 they survive a reboot"
            )
        };
        if self.has_firewalld {
            firewalld_fix(self.family, port)
        } else if has_ufw {
            format!("run ufw allow from ADDRESS to any port {port} proto tcp, {EACH_NODE}")
        } else if let Some(table) = table.strip_prefix(LEGACY) {
            by_iptables(format!("{ip}tables-legacy -t{table}"))
        } else if table == format!("{ip} filter") {
            by_iptables(format!("{ip}tables"))
        } else {
            format!(
                "run nft insert rule {table} {chain} {ip} saddr ADDRESS tcp dport {port} accept, {EACH_NODE}, and add the rules to /etc/nftables.conf"
            )
        }
    }
}

fn firewalld_fix(family: Family, port: u16) -> String {
    format!(
        "run firewall-cmd --add-rich-rule='rule family={} source address=ADDRESS port port={port} protocol=tcp accept', \
         {EACH_NODE}, then firewall-cmd --runtime-to-permanent",
        family.long_name()
    )
}

const EACH_NODE: &str = "once for each node's address";

/// Prefix of the tables that only `iptables-legacy` shows.
const LEGACY: &str = "legacy";

/// Returns the output of a program. `None` if the program is missing or fails.
fn output(program: &str, args: &[&str]) -> Option<String> {
    output_of(program, args).ok()
}

#[cfg(test)]
mod tests {
    use super::*;
    use libqdevice::report::checks::Severity;
    use std::net::{TcpListener, TcpStream};
    use std::process::{Command, Stdio};
    use std::time::Duration;
    use test_support::namespaces::IsolatedTest;
    use test_support::script::apply;

    const PORT: u16 = 5403;

    fn run(command: &str) {
        let mut shell = Command::new("sh");
        let status = shell
            .args(["-c", command])
            .stdout(Stdio::null())
            .stderr(Stdio::null());
        assert!(status.status().unwrap().success(), "{command}");
    }

    fn examined() -> Finding {
        check(Family::V4, PORT, || false).unwrap()
    }

    /// Whether the finding is "ok", a proposed fix, or unknown.
    fn result() -> &'static str {
        let finding = examined();
        match finding.severity {
            Severity::Ok => "accepts",
            Severity::Warning if finding.code == Code::Firewall => "blocks",
            Severity::Warning | Severity::Error => "unknown",
        }
    }

    fn is_isolated(name: &str) -> bool {
        let isolated = IsolatedTest {
            options: &["--net"],
            programs: &[
                "ip",
                "nft",
                "iptables",
                "iptables-legacy",
                "iptables-restore",
            ],
        };
        isolated.is_inside(&format!("firewall::tests::{name}"))
    }

    #[test]
    fn understands_rules_of_nft() {
        if !is_isolated("understands_rules_of_nft") {
            return;
        }
        // iptables has a table of the second name, too.
        let tables = ["inet own", "ip filter"];
        let cases = [
            ("accepts", "tcp dport 5403 accept"),
            (
                "accepts",
                "tcp dport { 22, 5400-5410 } counter accept comment \"a, drop\"",
            ),
            ("unknown", "ip saddr 10.0.0.0/8 accept"),
            ("unknown", "iifname \"eth1\" accept"),
            ("accepts", "tcp dport @open ct state new accept"),
            (
                "accepts",
                "ct state vmap { established : accept, invalid : drop }; tcp dport vmap { 5403 : accept }",
            ),
            (
                "accepts",
                "meta l4proto . th dport vmap { tcp . 5403 : accept }",
            ),
            ("accepts", "tcp dport vmap @verdicts"),
            (
                "accepts",
                "tcp flags & (fin|syn|rst|ack) == syn tcp dport 5403 log prefix \"x\" accept",
            ),
            (
                "unknown",
                "tcp dport 5403 ip daddr 10.0.0.1 limit rate 3/second accept",
            ),
            (
                "unknown",
                "ip saddr 10.6.6.6 drop; ct state invalid drop; tcp dport != 22 jump nodes",
            ),
            ("accepts", "accept"),
            ("blocks", ""),
            ("blocks", "tcp dport { 22, 80 } accept"),
            (
                "blocks",
                "ct state established,related accept; ct state { established, related } accept",
            ),
            ("blocks", "iifname \"lo\" accept; iif lo accept"),
            (
                "blocks",
                "udp dport 5403 accept; meta l4proto { icmp, udp } accept",
            ),
            ("blocks", "ip saddr 10.0.0.0/8 udp dport 5403 accept"),
            ("blocks", "tcp dport 5403 drop; tcp dport 5403 accept"),
            ("blocks", "tcp dport 5403 reject with tcp reset; accept"),
            ("unknown", "meta mark 7 accept"),
            ("unknown", "ip saddr != 10.0.0.1 drop; accept"),
            (
                "accepts",
                "ip saddr 10.0.0.1 accept; ct state invalid drop; tcp dport != 22 jump nodes",
            ),
            ("unknown", "meta mark 7 drop; accept"),
            ("unknown", "iifname \"eth0\" tcp dport 5403 drop; accept"),
        ];
        for (table, (expected, rules)) in tables
            .iter()
            .flat_map(|table| cases.map(|case| (table, case)))
        {
            run(&format!(
                "nft -f - <<'END'
                 table {table} {{
                    set open {{ type inet_service; flags interval; elements = {{ 22, 5400-5410 }}; }}
                    map verdicts {{ type inet_service : verdict; elements = {{ 5403 : accept }}; }}
                    chain nodes {{ tcp dport 5403 accept; }}
                    chain first {{ type filter hook input priority 0; policy drop; {rules}; }}
                 }}\nEND"
            ));
            assert_eq!(result(), expected, "{table}: {rules}");
            run("nft flush ruleset");
        }
    }

    #[test]
    fn understands_rules_of_iptables() {
        if !is_isolated("understands_rules_of_iptables") {
            return;
        }
        for program in ["iptables", "iptables-legacy"] {
            assert_eq!(result(), "accepts");
            for (expected, rule) in [
                ("accepts", "-p tcp --dport 5403 -j ACCEPT"),
                (
                    "accepts",
                    "-p tcp --syn --dport 5403 -m comment --comment 'a -j DROP' -j ACCEPT",
                ),
                (
                    "unknown",
                    "-s 10.0.0.0/8 -d 10.0.0.1 -p tcp -m multiport --dports 22,5400:5410 -j ACCEPT",
                ),
                (
                    "unknown",
                    "-p tcp -m state --state NEW -m limit --limit 9/s --limit-burst 2 -j ACCEPT",
                ),
                ("accepts", "-m addrtype --dst-type LOCAL ! -i lo -j ACCEPT"),
                ("blocks", "-p tcp --dport 22 -j ACCEPT"),
                (
                    "blocks",
                    "-m conntrack --ctstate ESTABLISHED,RELATED -j ACCEPT",
                ),
                ("blocks", "-i lo -j ACCEPT"),
                (
                    "blocks",
                    "-p tcp --dport 5403 -j LOG --log-prefix 'x -j ACCEPT'",
                ),
                ("unknown", "-m length --length 1:100 -j ACCEPT"),
            ] {
                run(&format!(
                    "{program} -P INPUT DROP && {program} -A INPUT {rule}"
                ));
                assert_eq!(result(), expected, "{program} {rule}");
                run(&format!("{program} -P INPUT ACCEPT && {program} -F INPUT"));
            }
        }
    }

    #[test]
    fn follows_chains_of_ufw() {
        if !is_isolated("follows_chains_of_ufw") {
            return;
        }
        for (expected, policy, rule) in [
            ("blocks", "DROP", ""),
            (
                "blocks",
                "DROP",
                "-A ufw-user-input -p tcp -m tcp --dport 22 -j ACCEPT",
            ),
            (
                "accepts",
                "DROP",
                "-A ufw-user-input -p tcp -m tcp --dport 5403 -j ACCEPT",
            ),
            (
                "accepts",
                "DROP",
                "-A ufw-user-input -p tcp -m tcp --dport 5403 -j ufw-user-limit-accept",
            ),
            // ufw is disabled, but its chains remain.
            ("accepts", "ACCEPT", ""),
        ] {
            run(&format!(
                "iptables-restore <<'END'\n*filter\n:INPUT {policy} [0:0]\n:ufw-before-input - [0:0]\n\
                 :ufw-not-local - [0:0]\n:ufw-user-input - [0:0]\n:ufw-user-limit-accept - [0:0]\n\
                 -A INPUT -j ufw-before-input\n\
                 -A ufw-before-input -m conntrack --ctstate INVALID -j DROP\n\
                 -A ufw-before-input -j ufw-not-local\n-A ufw-before-input -j ufw-user-input\n\
                 -A ufw-not-local -m addrtype --dst-type LOCAL -j RETURN\n\
                 -A ufw-not-local -m limit --limit 3/min --limit-burst 10 -j LOG\n-A ufw-not-local -j DROP\n\
                 {rule}\n-A ufw-user-limit-accept -j ACCEPT\nCOMMIT\nEND"
            ));
            assert_eq!(result(), expected, "{policy} {rule}");
        }
        run("iptables -P INPUT DROP");
        let fix = examined().remedy;
        assert!(
            fix.unwrap()
                .starts_with("run ufw allow from ADDRESS to any port 5403 proto tcp,")
        );
    }

    #[test]
    fn connected_nodes_answer_what_rules_do_not() {
        let policy = Some(rules::Decision::Drop);
        let rule = rules::Rule {
            scope: rules::Scope::Unknown,
            action: rules::Action::Decide(rules::Decision::Accept),
        };
        let (table, name) = ("inet own".to_owned(), "first".to_owned());
        let firewall = Firewall {
            family: Family::V4,
            chains: vec![Chain {
                table,
                name,
                policy,
                rules: vec![rule],
                has_hidden_parts: false,
            }],
            is_complete: true,
            has_firewalld: false,
        };
        let severity = |has_nodes| firewall.judge(PORT, || has_nodes).unwrap().severity;
        assert_eq!(severity(true), Severity::Ok);
        assert_eq!(severity(false), Severity::Warning);
    }

    const NODE: &str = "192.0.2.1";
    const STRANGER: &str = "192.0.2.2";

    /// A connection to an address of this host comes from that address.
    fn connects(address: &str) -> bool {
        let address = format!("{address}:{PORT}").parse().unwrap();
        TcpStream::connect_timeout(&address, Duration::from_millis(300)).is_ok()
    }

    #[test]
    fn proposed_rule_opens_the_port_for_ipv6() {
        if !is_isolated("proposed_rule_opens_the_port_for_ipv6") {
            return;
        }
        run("ip link set lo up && ip address add 2001:db8::1 dev lo nodad");
        let _listener = TcpListener::bind(("::", PORT)).unwrap();
        let by_nft = |family, rule| {
            format!(
                "nft 'table {family} own {{ chain first {{ type filter hook input priority 0; {rule}; }}; }}'"
            )
        };
        for block in [
            by_nft("ip6", "tcp dport 5403 drop"),
            by_nft("inet", "meta nfproto ipv4 accept; tcp dport 5403 drop"),
            by_nft(
                "inet",
                "ip protocol tcp accept; ip6 nexthdr tcp tcp dport 5403 drop",
            ),
            "ip6tables -A INPUT -p tcp --dport 5403 -j REJECT".to_owned(),
            "ip6tables-legacy -A INPUT -p tcp --dport 5403 -j DROP".to_owned(),
        ] {
            run(&block);
            assert_eq!(result(), "accepts", "IPv4: {block}");
            assert!(
                blocks(Family::V6, PORT).is_some() && !connects("[2001:db8::1]"),
                "{block}"
            );
            let fix = check(Family::V6, PORT, || false).unwrap().remedy.unwrap();
            apply(Some(&fix.replace("ADDRESS", "2001:db8::1")));
            assert!(
                check(Family::V6, PORT, || false).unwrap().code != Code::Firewall
                    && connects("[2001:db8::1]"),
                "{block}"
            );
            run("nft flush ruleset");
        }
    }

    /// Each proposed command opens the port of a real firewall, and only for the node.
    #[test]
    fn proposed_rule_opens_the_port() {
        if !is_isolated("proposed_rule_opens_the_port") {
            return;
        }
        run(&format!(
            "ip link set lo up && ip address add {NODE} dev lo && ip address add {STRANGER} dev lo"
        ));
        let _listener = TcpListener::bind(("0.0.0.0", PORT)).unwrap();
        for block in [
            "nft add table inet own && nft add chain inet own first '{ type filter hook input priority 0; policy drop; }'",
            "nft add table inet own && nft add chain inet own first '{ type filter hook input priority 0; }' && \
             nft add rule inet own first counter reject",
            "iptables -P INPUT DROP",
            "iptables -A INPUT -p tcp --dport 22 -j ACCEPT && iptables -A INPUT -j REJECT",
            "iptables-legacy -P INPUT DROP",
        ] {
            run(block);
            assert_eq!(result(), "blocks", "{block}");
            let fix = examined().remedy.unwrap();
            // Both ends are on this host, so the replies need a rule too.
            apply(Some(
                &fix.replace("dport", "sport")
                    .replace("ADDRESS", "192.0.2.0/24"),
            ));
            assert!(!connects(NODE), "{block}");
            apply(Some(&fix.replace("ADDRESS", NODE)));
            assert!(connects(NODE) && !connects(STRANGER), "{block}");
            run("nft flush ruleset");
        }
    }
}
