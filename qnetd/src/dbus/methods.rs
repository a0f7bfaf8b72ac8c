//! Methods of the manager object.

use super::{MANAGER, Qnetd, ROOT};
use crate::ipc;
use libqdevice::base::{ClusterName, NodeId, NodeNames, TlsSupport};
use libqdevice::report::{ClusterReport, Moment};
use libqdevice::server::Event;
use qdevice_health::explanation;
use qdevice_system::clock::heading;
use qdevice_system::ipc::Split;
use qdevice_system::notify::bus::{Call, authorize, path, reload_certificates};
use serde::Serialize;
use std::fmt::Display;
use zbus::fdo::{self, Error};
use zbus::zvariant::ObjectPath;

impl Qnetd {
    /// Performs and answers a call.
    pub(super) async fn perform(&self, call: &Call, method: (&str, &str)) -> fdo::Result<()> {
        match method {
            (MANAGER, "GetCluster") => {
                let path = path::cluster(ROOT, &self.find(call.arguments()?).await?);
                call.reply(&ObjectPath::try_from(path).map_err(invalid)?)
                    .await
            }
            (MANAGER, "History") => call.reply(&self.history(call.arguments()?).await?).await,
            (MANAGER, "WhatIf") => call.reply(&self.what_if(call.arguments()?).await?).await,
            (MANAGER, "ReloadCertificates") => {
                let () = call.arguments()?;
                authorize(call, "org.corosync.qnetd1.reload-certificates").await?;
                if self.cli.tls == TlsSupport::Unsupported {
                    return Err(Error::NotSupported("TLS is disabled (-s off)".to_owned()));
                }
                reload_certificates()?;
                call.reply(&()).await
            }
            (MANAGER, "DisconnectNode") => {
                let arguments = call.arguments()?;
                authorize(call, "org.corosync.qnetd1.disconnect-node").await?;
                self.disconnect(arguments).await?;
                call.reply(&()).await
            }
            _ => Err(call.unknown_method()),
        }
    }

    /// Returns the cluster with this displayed name.
    async fn find(&self, name: &str) -> fdo::Result<ClusterName> {
        let names = self.read(|server, _, _, _| server.cluster_names()).await?;
        names
            .into_iter()
            .find(|cluster| cluster.to_string() == name)
            .ok_or_else(|| invalid(format_args!("no node of cluster {name} is connected")))
    }

    /// Returns the names of the nodes of a cluster. A cluster that is not connected has none.
    async fn names(&self, cluster: ClusterName) -> fdo::Result<NodeNames> {
        self.read(move |server, _, _, _| {
            let report = server.cluster_report(&cluster, &|_| Moment::default());
            report
                .as_ref()
                .map(ClusterReport::names)
                .unwrap_or_default()
        })
        .await
    }

    async fn history(&self, cluster: &str) -> fdo::Result<String> {
        // A disconnected cluster has no object, but may have a history.
        let name = self.find(cluster).await.unwrap_or_else(|_| cluster.into());
        let names = self.names(name.clone()).await?;
        let found = self.read(move |server, _, failures, _| ipc::history(server, failures, &name));
        let unknown = || invalid(format_args!("cluster {cluster} is unknown"));
        let history = found.await?.ok_or_else(unknown)?;
        let describe = |decision| explanation::of_decision(&names, decision);
        with_sentences(&history, history.decisions.iter().map(describe).collect())
    }

    async fn what_if(
        &self,
        (cluster, partitions, unreachable): (&str, &str, &str),
    ) -> fdo::Result<String> {
        let name = self.find(cluster).await?;
        if partitions.len() + unreachable.len() > LONGEST_SPLIT {
            return Err(invalid("the split is too long"));
        }
        let names = self.names(name.clone()).await?;
        let partitions = partitions.as_bytes();
        let unreachable = unreachable.as_bytes();
        let split = Split::parse(partitions, unreachable, &names);
        let Split { parts, unreachable } = split.map_err(invalid)?;
        let answer = self.read(move |server, _, _, _| {
            server.what_if(&name, &parts, &unreachable, heading("qnetd-what-if"))
        });
        let answer = answer.await?.map_err(invalid)?;
        with_sentences(&answer, explanation::of_what_if(&names, &answer).into())
    }

    async fn disconnect(&self, (name, id): (&str, u32)) -> fdo::Result<()> {
        let cluster = self.find(name).await?;
        let node = NodeId(id);
        let request = self.ask(move |server, _, _, _| {
            let report = server.cluster_report(&cluster, &|_| Moment::default());
            let is_connected =
                report.is_some_and(|report| report.nodes.iter().any(|one| one.id == node));
            if is_connected {
                (true, Some(Event::DisconnectRequested { cluster, node }))
            } else {
                (false, None)
            }
        });
        if request.await? {
            Ok(())
        } else {
            Err(invalid(format_args!(
                "node {id} of cluster {name} is not connected"
            )))
        }
    }
}

/// Maximum length of a simulated split in bytes. Any user may request one, and the hub must not be
/// busy with it for long.
const LONGEST_SPLIT: usize = 4096;

/// Returns a report as JSON, with the additional field `sentences`.
fn with_sentences(report: &impl Serialize, sentences: Vec<String>) -> fdo::Result<String> {
    #[derive(Serialize)]
    struct Described<'a, T> {
        #[serde(flatten)]
        report: &'a T,
        sentences: Vec<String>,
    }
    serde_json::to_string(&Described { report, sentences }).map_err(invalid)
}

fn invalid(error: impl Display) -> Error {
    Error::InvalidArgs(error.to_string())
}
