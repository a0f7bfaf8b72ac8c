//! Finds expiring certificates that need no warning, because their nodes have obtained new ones
//! with a token.

use crate::server::site::ArbiterSite;
use crate::shared::inventory::{Entry, Status, mark_revoked};
use crate::shared::listing::Listing;
use libqdevice::report::ClusterList;
use qdevice_pki::certs::{CertError, Offer, Phase, Role, Side};
use qdevice_system::ipc::QnetdJson;
use std::cell::LazyCell;
use std::collections::{BTreeMap, BTreeSet};

/// Lists the certificates of the server.
pub(crate) fn listing(site: &ArbiterSite) -> Result<Listing, CertError> {
    let dir = &site.database;
    let mut listing = Listing::read(dir, Side::Server)?;
    mark(site, listing.entries_mut());
    // `doctor` reports certificates that the daemon cannot load.
    let offer = Offer::load(dir, &site.nicknames());
    let offered = offer.as_ref().map_or(&[][..], Offer::offered);
    for entry in listing.entries_mut() {
        entry.in_use = offered
            .iter()
            .any(|one| one.own.certificate == entry.certificate);
    }
    Ok(listing)
}

/// Marks the expiring certificates that are revoked or superseded. A shared one is superseded once
/// every node has its own.
pub(super) fn mark(site: &ArbiterSite, entries: &mut [Entry]) {
    let dir = &site.database;
    // Another check reports a list that cannot be read.
    let _ = mark_revoked(dir, entries);
    let mut renewed: BTreeMap<Vec<String>, BTreeSet<String>> = BTreeMap::new();
    for entry in entries.iter() {
        if let (Some(node), Status::ByDate(Phase::Good)) = (&entry.node, entry.status) {
            renewed
                .entry(entry.clusters.clone())
                .or_default()
                .insert(node.clone());
        }
    }
    let sizes = LazyCell::new(|| cluster_sizes(site));
    for entry in entries {
        let is_expiring = matches!(
            entry.status,
            Status::ByDate(Phase::Ending(_) | Phase::Ended)
        );
        if let (Role::Cluster, true, Some(nodes)) =
            (entry.role, is_expiring, renewed.get(&entry.clusters))
        {
            entry.is_superseded = match &entry.node {
                Some(node) => nodes.contains(node),
                None => entry
                    .clusters
                    .iter()
                    .all(|name| nodes.len() >= sizes.get(name).copied().unwrap_or(USUAL_SIZE)),
            };
        }
    }
}

/// Returns the number of nodes of each connected cluster. Empty if the daemon cannot tell.
fn cluster_sizes(site: &ArbiterSite) -> BTreeMap<String, usize> {
    if !site.uses_database() {
        return BTreeMap::new();
    }
    let list = site.daemon().ask::<ClusterList>(&QnetdJson::List(None));
    list.iter()
        .flat_map(|list| &list.clusters)
        .map(|cluster| {
            (
                cluster.name.clone(),
                cluster.nodes.len() + cluster.missing().len(),
            )
        })
        .collect()
}

/// Number of nodes that is assumed for a cluster that is not connected.
const USUAL_SIZE: usize = 2;
