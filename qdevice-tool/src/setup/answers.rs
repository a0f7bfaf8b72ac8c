//! Asks the arbiters whether they accept this node, finds out where they run, and tries the disk.
//! That changes nothing.

use super::earlier::answering;
use super::plan::{addresses, arbiters_to_ask, earlier_lists};
use super::wish::{Address, Answer, Answers, Enrolled, Host, Wish};
use crate::site::{Addresses, Node, Site, is_own_address, resolve};
use libqdevice::base::{ClusterName, NodeId, TlsMismatch, TlsSupport};
use libqdevice::client::{ClientConfig, JOINING_FILE};
use qdevice_admin::{Enrolment, ServerFault, terms_of};
use qdevice_cli::service::Service;
use qdevice_pki::certs::JoinToken;
use qdevice_system::os_error::Plain;
use rustix::fs::{Mode, OFlags, open};
use rustix::io::{Errno, write};
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::path::Path;

pub(super) fn ask(site: &Site, wish: &Wish, token: Option<&JoinToken>) -> Answers {
    let certificates = site.daemon.certificates();
    let cluster = cluster_name(site);
    let mut answers = Answers {
        enrolment: token.map(|token| certificates.enrolment(token, cluster.as_deref())),
        has_new_ca: matches!(wish, Wish::Join(join) if join.enrolled == Some(Enrolled::WithOtherCa)),
        wants_tls: wish.has_token(),
        ..Answers::default()
    };
    if let (Some(token), None) = (token, &cluster) {
        let addresses = addresses_of(&token.host, &resolve([token.host.clone()].into()));
        answers.is_on_arbiter = addresses.into_iter().any(leads_to_this_machine);
    }
    // The planner reports a file that it cannot use.
    let Ok(Some(node)) = site.node() else {
        return answers;
    };
    // The token of a repeated command may have expired, and the server would log its use as a
    // failure.
    let is_accepted = answers.enrolment == Some(Enrolment::Accepted);
    if !is_accepted || !node.has_used_device() || node.has_tls_off() {
        answers.terms = token.and_then(|token| terms_of(token, cluster.as_deref()));
    }
    answers.hosts = find_hosts(node, wish);
    answers.disk_fault = try_disk(Path::new(&site.daemon.settings.server_file));
    if node.corosync.is_none() && token.is_some() {
        answers.own_node = find_own_node(node);
    }
    let Ok(config) = node.present_device() else {
        return answers;
    };
    let tls = match wish {
        // With its certificate, the node can try the setting that the command gives it.
        Wish::Join(join) if node.has_tls_off() && answers.wants_tls => {
            if is_accepted || join.enrolled.is_some() {
                TlsSupport::Required
            } else {
                TlsSupport::Unsupported
            }
        }
        Wish::Join(_) | Wish::SetArbiters(_) | Wish::Remove => config.tls,
    };
    let answer_of = |host: &str, port| match certificates.check_server(
        host,
        port,
        &config.cluster_name,
        tls,
        site.daemon.verified_arbiters.contains(host),
    ) {
        Ok(()) => Answer::Accepts,
        Err(fault @ ServerFault::Unreachable(_)) => Answer::Unreachable(fault.to_string()),
        Err(
            fault @ (ServerFault::Mismatch(TlsMismatch::NodeHasNone)
            | ServerFault::Rejected(_)
            | ServerFault::Certificates(_)),
        ) => Answer::Rejects(fault.to_string()),
        Err(fault @ ServerFault::Mismatch(_)) => Answer::WithoutTls(fault.to_string()),
    };
    for arbiter in arbiters_to_ask(node, wish, answers.enrolment) {
        let answer = answer_of(&arbiter.host, arbiter.port);
        answers.arbiters.insert(arbiter, answer);
    }
    if wish.takes_over() && !node.absent().is_empty() {
        let earlier = earlier_lists(node);
        let new = final_arbiters(node, wish);
        answers.earlier = answering(&certificates, &config.cluster_name, &earlier, &new);
        // Before the enrolment, only the token shows that a reinstalled server has two addresses.
        if let (Some(token), Some(Enrolment::OtherAuthority)) = (token, answers.enrolment) {
            answers.earlier.retain(|one| {
                let mut token = token.clone();
                token.host.clone_from(&one.host);
                token.port = one.port;
                terms_of(&token, cluster.as_deref()).is_none()
            });
        }
    }
    // A connection outlasts the name, the route and the certificates with which it has begun.
    if let (Some(report), Wish::Join(_) | Wish::SetArbiters(_)) = (site.daemon.report(), wish) {
        for server in report.all_servers() {
            if !server.counts || !server.is_connected() {
                continue;
            }
            let known = answers
                .arbiters
                .get(&Address::new(&server.host, server.port))
                .cloned();
            let answer = known.unwrap_or_else(|| answer_of(&server.host, server.port));
            if let Some(fault) = answer.fault() {
                answers
                    .lost_at_restart
                    .insert(server.host, fault.to_owned());
            }
        }
    }
    answers
}

/// Writes a file without a name beside `file`. Returns the error if the disk is full or read-only,
/// or the directory is missing.
///
/// The number of free blocks would not show that, because root can use only some of the reserved
/// ones.
fn try_disk(file: &Path) -> Option<String> {
    let flags = OFlags::TMPFILE | OFlags::WRONLY | OFlags::CLOEXEC;
    let dir = file.parent().filter(|dir| dir.is_absolute())?;
    let trial = open(dir, flags, Mode::empty());
    match trial.and_then(|trial| write(trial, b"\n")) {
        Err(error @ (Errno::NOSPC | Errno::DQUOT | Errno::ROFS)) => {
            Some(Plain(&error.into()).to_string())
        }
        // The command creates only the directory of its own marker.
        Err(error @ Errno::NOENT) if Path::new(JOINING_FILE).parent() != Some(dir) => {
            Some(Plain(&error.into()).to_string())
        }
        // Some file systems have no such files.
        Ok(_) | Err(_) => None,
    }
}

/// Returns the arbiters that a wish makes this node use.
fn new_arbiters(node: Node<'_>, wish: &Wish) -> Vec<Address> {
    let present = node.present_device().ok();
    match wish {
        Wish::Join(join) => {
            let mut arbiters = match node
                .conf
                .config(&node.conf.text, &node.site.daemon.settings)
            {
                Ok(config) if !node.has_used_device() || !node.runs_with(&config) => {
                    addresses(&config)
                }
                Ok(_) | Err(_) => Vec::new(),
            };
            arbiters.extend(join.arbiter.clone());
            arbiters
        }
        Wish::SetArbiters(set) => match set.port.or(present.map(|config| config.port)) {
            Some(port) => Address::each(&set.hosts, port),
            None => Vec::new(),
        },
        Wish::Remove => Vec::new(),
    }
}

/// Returns the arbiters that the file will have if a token replaces all that it does not name.
pub(super) fn final_arbiters(node: Node<'_>, wish: &Wish) -> Vec<Address> {
    let Wish::Join(join) = wish else {
        return new_arbiters(node, wish);
    };
    let of_file = node
        .conf
        .config(&node.conf.text, &node.site.daemon.settings);
    let listed = of_file.map_or(Vec::new(), |config| addresses(&config));
    match &join.arbiter {
        Some(arbiter) if !listed.contains(arbiter) => vec![arbiter.clone()],
        Some(_) | None => listed,
    }
}

/// Whether an arbiter is the C server to which a daemon without an agreement is connected under
/// another name.
///
/// Our server would take the new name for a replacement, and wait for all nodes.
fn is_new_name(node: Node<'_>, arbiter: &Address, host: &Host) -> bool {
    let daemon = &node.site.daemon;
    let (Ok(present), Some(view)) = (node.present_device(), node.view()) else {
        return false;
    };
    // The C daemon sends no report.
    let has_c_server = daemon
        .report()
        .is_none_or(|it| it.link.has_lease == Some(false));
    let is_candidate = has_c_server
        && host.processes.is_empty()
        && !daemon.has_agreement
        && !daemon.is_joining()
        && daemon.arbiters().is_some_and(|(hosts, _)| hosts.len() == 1)
        && present.host != arbiter.host
        && present.port == arbiter.port;
    let config = ClientConfig {
        node: view.node,
        ..present
    };
    let mut addresses = host.addresses.clone();
    addresses.retain(|address| !host.silent.contains(address));
    let has_node = |address: &IpAddr| {
        let reply = daemon
            .certificates()
            .has_node(&address.to_string(), &config);
        matches!(reply, Ok(true))
    };
    is_candidate && !addresses.is_empty() && addresses.iter().all(has_node)
}

/// Looks up the arbiters that a wish makes this node use.
fn find_hosts(node: Node<'_>, wish: &Wish) -> BTreeMap<String, Host> {
    let arbiters = BTreeSet::from_iter(new_arbiters(node, wish));
    if arbiters.is_empty() {
        return BTreeMap::new();
    }
    let links = node.conf.links();
    let of_links = links.iter().map(|(_, name)| name);
    let names = arbiters.iter().map(|one| &one.host);
    let found = resolve(names.chain(of_links).cloned().collect());
    let cluster = node
        .conf
        .text
        .text("totem.cluster_name")
        .unwrap_or_default();
    let cluster = ClusterName::new(cluster.as_bytes());
    let certificates = node.site.daemon.certificates();
    // Every change of the arbiters depends on their programs, whichever command or editor has begun
    // it.
    let present = node
        .present_device()
        .map_or(Vec::new(), |it| addresses(&it));
    let is_change = node.has_used_device() && arbiters.iter().any(|one| !present.contains(one));
    let asks_for_process = match wish {
        Wish::SetArbiters(_) => true,
        Wish::Join(_) | Wish::Remove => is_change,
    };
    let describe = |arbiter: &Address| {
        let addresses = addresses_of(&arbiter.host, &found);
        let has_address = |link: &str| {
            let mut of_link = addresses_of(link, &found).into_iter();
            of_link.any(|one| addresses.contains(&one))
        };
        let mut others = links.iter().filter(|(_, link)| has_address(link));
        let mut host = Host {
            node: if addresses.iter().copied().any(leads_to_this_machine) {
                Some("this node".to_owned())
            } else {
                others.next().map(|(id, _)| node.conf.phrase(&[*id]))
            },
            addresses,
            ..Host::default()
        };
        if asks_for_process || host.addresses.len() > 1 {
            for address in &host.addresses {
                match certificates.process_of_server(&address.to_string(), arbiter.port, &cluster) {
                    Ok(process) => host.processes.extend(process),
                    Err(ServerFault::Unreachable(_)) => host.silent.push(*address),
                    // Such a server gives this node no vote.
                    Err(
                        ServerFault::Rejected(_)
                        | ServerFault::Mismatch(_)
                        | ServerFault::Certificates(_),
                    ) => {}
                }
            }
        }
        host.is_new_name = is_change && arbiters.len() == 1 && is_new_name(node, arbiter, &host);
        (arbiter.host.clone(), host)
    };
    arbiters.iter().map(describe).collect()
}

fn find_own_node(node: Node<'_>) -> Option<NodeId> {
    let links = node.conf.links();
    let found = resolve(links.iter().map(|(_, name)| name.clone()).collect());
    let is_own = |name: &str| addresses_of(name, &found).into_iter().any(is_own_address);
    let own = links.iter().find(|(_, name)| is_own(name));
    own.map(|(id, _)| *id)
}

fn addresses_of(name: &str, found: &Addresses) -> Vec<IpAddr> {
    let addresses = found.get(name).into_iter().flatten().flatten();
    addresses.map(IpAddr::to_canonical).collect()
}

/// Without a server on this machine, a loopback address is the beginning of a tunnel.
fn leads_to_this_machine(address: IpAddr) -> bool {
    is_own_address(address)
        || address.is_loopback() && Service("corosync-qnetd").is_active().unwrap_or(false)
}

/// Returns the name that a certificate of this node must have. `None` if the machine has no cluster
/// yet.
pub(super) fn cluster_name(site: &Site) -> Option<String> {
    let node = site.node().ok()?.filter(|node| node.conf.is_cluster())?;
    node.conf.text.text("totem.cluster_name")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn trial_finds_a_missing_directory() {
        let dir = tempfile::tempdir().unwrap();
        assert_eq!(try_disk(&dir.path().join("servers")), None);
        assert!(try_disk(&dir.path().join("missing/servers")).is_some());
    }
}
