//! Asks the arbiters whether they accept this node, and finds out where they run. That changes nothing on either side.

use super::plan::arbiters_to_ask;
use super::wish::{Address, Answer, Answers, Host, Wish};
use crate::site::{Addresses, Node, Site, is_own_address, resolve};
use corosync_net_certutil::{Enrolment, ServerFault, terms_of};
use libqdevice::base::ClusterName;
use libqdevice::certs::JoinToken;
use std::collections::BTreeMap;
use std::net::IpAddr;
use tool_common::service::Service;

pub(super) fn ask(site: &Site, wish: &Wish, token: Option<&JoinToken>) -> Answers {
    let certificates = site.daemon.certificates();
    let cluster = cluster_name(site);
    let mut answers = Answers {
        enrolment: token.map(|token| certificates.enrolment(token, cluster.as_deref())),
        ..Answers::default()
    };
    // The planner reports a file that it cannot use.
    let Ok(Some(node)) = site.node() else {
        return answers;
    };
    // The token of a repeated command may have expired, and the server would log its use as a failure.
    if answers.enrolment != Some(Enrolment::Accepted) || !node.has_used_device() {
        answers.terms = token.and_then(|token| terms_of(token, cluster.as_deref()));
    }
    answers.hosts = find_hosts(node, wish);
    let Ok(config) = node.present_device() else {
        return answers;
    };
    for arbiter in arbiters_to_ask(node, wish, answers.enrolment) {
        let Address { host, port } = &arbiter;
        let answer = match certificates.check_server(host, *port, &config.cluster_name, config.tls)
        {
            Ok(()) => Answer::Accepts,
            Err(fault @ ServerFault::Unreachable(_)) => Answer::Unreachable(fault.to_string()),
            Err(fault @ ServerFault::NoTls) => Answer::WithoutTls(fault.to_string()),
            Err(fault @ (ServerFault::Rejected(_) | ServerFault::Certificates(_))) => {
                Answer::Rejects(fault.to_string())
            }
        };
        answers.arbiters.insert(arbiter, answer);
    }
    answers
}

/// Looks up the arbiters that a wish names.
fn find_hosts(node: Node<'_>, wish: &Wish) -> BTreeMap<String, Host> {
    let (names, port) = match wish {
        Wish::Join(join) => (
            Vec::from_iter(join.arbiter.clone().map(|one| one.host)),
            None,
        ),
        Wish::SetArbiters(set) => {
            let present = || Some(node.present_device().ok()?.port);
            (set.hosts.clone(), set.port.or_else(present))
        }
        Wish::Configure(hosts, port) => (hosts.clone(), Some(*port)),
        Wish::Remove => (Vec::new(), None),
    };
    if names.is_empty() {
        return BTreeMap::new();
    }
    let links = node.conf.links();
    let of_links = links.iter().map(|(_, name)| name);
    let found = resolve(names.iter().chain(of_links).cloned().collect());
    let cluster = node
        .conf
        .text
        .text("totem.cluster_name")
        .unwrap_or_default();
    let (cluster, certificates) = (
        ClusterName::new(cluster.as_bytes()),
        node.site.daemon.certificates(),
    );
    let describe = |name: &String| {
        let addresses = addresses_of(name, &found);
        let has_address = |link: &str| {
            let mut of_link = addresses_of(link, &found).into_iter();
            of_link.any(|one| addresses.contains(&one))
        };
        let mut others = links.iter().filter(|(_, link)| has_address(link));
        let process_at = |address: &IpAddr| {
            let port = port.filter(|_| names.len() > 1 || addresses.len() > 1)?;
            certificates.process_of_server(&address.to_string(), port, &cluster)
        };
        let host = Host {
            processes: addresses.iter().filter_map(process_at).collect(),
            node: if addresses.iter().copied().any(leads_to_this_machine) {
                Some("this node".to_owned())
            } else {
                others.next().map(|(id, _)| node.conf.phrase(&[*id]))
            },
            addresses,
        };
        (name.clone(), host)
    };
    names.iter().map(describe).collect()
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

/// Returns the name that a certificate of this node must have. `None` if the machine has no cluster yet.
pub(super) fn cluster_name(site: &Site) -> Option<String> {
    let node = site.node().ok()?.filter(|node| node.conf.is_cluster())?;
    node.conf.text.text("totem.cluster_name")
}
