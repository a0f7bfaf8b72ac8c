//! Asks the arbiters whether they accept this node. That changes nothing on either side.

use super::plan::arbiters_to_ask;
use super::wish::{Address, Answer, Answers, Wish};
use crate::site::{Site, is_own_address, resolve};
use corosync_net_certutil::ServerFault;
use libqdevice::certs::JoinToken;
use std::collections::BTreeSet;
use std::net::IpAddr;

pub(super) fn ask(site: &Site, wish: &Wish, token: Option<&JoinToken>) -> Answers {
    let certificates = site.daemon.certificates();
    let cluster = cluster_name(site);
    let mut answers = Answers {
        enrolment: token.map(|token| certificates.enrolment(token, cluster.as_deref())),
        ..Answers::default()
    };
    let hosts = match wish {
        Wish::Join(join) => join.arbiter.iter().map(|one| one.host.clone()).collect(),
        Wish::SetArbiters(set) => set.hosts.iter().cloned().collect(),
        Wish::Remove | Wish::Configure(..) => BTreeSet::new(),
    };
    for (host, found) in resolve(hosts) {
        let found: Vec<IpAddr> = found.into_iter().flatten().collect();
        let own = found.iter().filter(|address| is_own_address(**address));
        answers.own_addresses.extend(own);
        answers.addresses.insert(host, found);
    }
    // The planner reports a file that it cannot use.
    let Ok(Some(node)) = site.node() else {
        return answers;
    };
    let Ok(config) = node.conf.config(&node.conf.text, &site.daemon.settings) else {
        return answers;
    };
    for arbiter in arbiters_to_ask(&config, wish, answers.enrolment) {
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

/// Returns the name that a certificate of this node must have. `None` if the machine has no cluster yet.
pub(super) fn cluster_name(site: &Site) -> Option<String> {
    let node = site.node().ok()?.filter(|node| node.conf.is_cluster())?;
    node.conf.text.text("totem.cluster_name")
}
