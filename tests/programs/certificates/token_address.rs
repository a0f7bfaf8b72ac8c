//! The address in a token, and the warnings about it. Each script runs in a network namespace of
//! its own.

use crate::host::{Host, OURS};
use bed::servers::ours;

const IPV4: &str = "ip address add 10.9.0.1/24 dev one";
const IPV6: &str = "ip address add fd00::1/64 dev one nodad";

fn server() -> Option<Host> {
    let host = Host::new()?;
    host.run_ok(OURS.server, &["-i"]);
    Some(host)
}

/// Runs a script with the functions `token`, `tool` and `daemon`, and returns all its output.
fn run(host: &Host, script: &str) -> String {
    let script = format!(
        "exec 2>&1; hostname server; ip link add one type veth peer name two
         for it in lo one two; do ip link set $it up; done
         token() {{ tool -s >/dev/null 2>&1 || daemon; tool token \"$@\"; }}
         tool() {{ {tool} \"$@\"; }}
         daemon() {{ {} -f \"$@\" 2>/dev/null & trap 'kill $!; wait' EXIT; timeout 30 sh -c 'until {tool} -s; do sleep 0.1; done'; }}
         {script}",
        ours("corosync-qnetd").display(),
        tool = ours("corosync-qnetd-tool").display()
    );
    host.run_ok("unshare", &["-n", "-u", "sh", "-ec", &script])
}

#[track_caller]
fn assert_token(output: &str, address: &str, warning: Option<&str>) {
    assert!(output.contains(&format!("join {address}/")), "{output}");
    match warning {
        Some(warning) => assert!(output.contains(warning), "{output}"),
        None => assert!(!output.contains("Warning"), "{output}"),
    }
}

#[test]
fn remembers_the_address_of_each_cluster() {
    let Some(host) = server() else { return };
    run(
        &host,
        "token a --host 10.1.1.1:7; token b --host [fd01::1]; token c --host 127.0.0.1",
    );
    for (cluster, address) in [
        ("a", "10.1.1.1:7"),
        ("c", "127.0.0.1"),
        ("new", "[fd01::1]"),
    ] {
        let output = run(&host, &format!("{IPV4}; daemon; tool token {cluster}"));
        assert_token(&output, address, None);
    }
}

#[test]
fn forgets_an_address_that_the_host_has_lost() {
    let Some(host) = server() else { return };
    run(&host, &format!("{IPV4}; token a --host 10.9.0.1"));
    assert_token(&run(&host, &format!("{IPV6}; token a")), "[fd00::1]", None);
}

#[test]
fn keeps_a_file_of_another_version() {
    let Some(host) = server() else { return };
    let file = "/etc/corosync/qnetd/nssdb/joined/addresses.json";
    let script = format!(
        "{IPV4}; token a; echo '{{\"version\":2}}' >{file}; token a --host 10.1.1.1; grep version {file}"
    );
    assert_token(&run(&host, &script), "10.1.1.1", Some("it has version 2"));
}

#[test]
fn warns_of_a_leased_address_until_it_is_given() {
    for (add, address) in [(IPV4, "10.9.0.1"), (IPV6, "[fd00::1]")] {
        let Some(host) = server() else { return };
        let script = format!("{add} valid_lft 600 preferred_lft 600; token a");
        assert_token(&run(&host, &script), address, Some("DHCP"));
        assert_token(
            &run(&host, &format!("{script} --host {address}")),
            address,
            None,
        );
    }
}

#[test]
fn avoids_a_temporary_ipv6_address() {
    let Some(host) = server() else { return };
    for route in ["true", "ip route add default via fd00::2"] {
        let script = format!(
            "cd /proc/sys/net/ipv6/conf/one; echo 2 >use_tempaddr; echo 0 >accept_dad; {IPV6} mngtmpaddr; {route}
             timeout 30 sh -c 'until ip address show temporary -tentative | grep fd00; do sleep 0.1; done'; token a"
        );
        assert_token(&run(&host, &script), "[fd00::1]", None);
    }
}

#[test]
fn compares_the_address_with_the_daemon() {
    let Some(host) = server() else { return };
    let deaf = Some("is not listening");
    for (script, address, warning) in [
        ("daemon -p 15403; token a", "10.9.0.1:15403", None),
        ("daemon -l 127.0.0.1; token a", "10.9.0.1", deaf),
        ("daemon -p 15403; token a --host 10.9.0.1", "10.9.0.1", deaf),
        ("daemon -4; token a --host [fd00::1]", "[fd00::1]", deaf),
    ] {
        assert_token(
            &run(&host, &format!("{IPV4}; {IPV6}; {script}")),
            address,
            warning,
        );
    }
}

#[test]
fn renewal_warns_of_a_stopped_daemon() {
    let Some(host) = Host::new() else { return };
    host.enrol(OURS, OURS, "c");
    let output = run(&host, &format!("{IPV4}; tool certs renew c"));
    assert_token(&output, "10.9.0.1", Some("is not running"));
}
