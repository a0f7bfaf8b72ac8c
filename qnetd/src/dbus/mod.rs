//! D-Bus service `org.corosync.Qnetd1`, described in docs/reference/dbus.md and dist/dbus.
//!
//! The service makes no decisions. It reads the reports of the clusters when somebody asks and
//! after events. It passes requests to the hub.

mod methods;
mod objects;

use crate::event_publisher::HubRequest;
use crate::failures::Failures;
use libqdevice::base::ClusterName;
use libqdevice::base::phrases::tls_word;
use libqdevice::report::{Certificate, ClusterReport, HealthLevel, Moment};
use libqdevice::server::{self, Cursor, Server};
use objects::of_cluster;
use qdevice_health::events::{ClusterHealth, EventKind, Record};
use qdevice_system::clock::wall_moment;
use qdevice_system::daemon_options::qnetd::Cli;
use qdevice_system::notify::Subscriber;
use qdevice_system::notify::bus::{
    self, BusService, Call, Interface, Listeners, Object, Objects, ask, instance_id, path,
};
use std::collections::{BTreeMap, BTreeSet};
use std::mem::take;
use std::sync::Arc;
use tokio::sync::{Mutex, mpsc, oneshot};
use zbus::fdo;

const MANAGER: &str = "org.corosync.Qnetd1.Manager";

/// Path of the manager object. The paths of all other objects start with it.
const ROOT: &str = "/org/corosync/Qnetd1";

/// Starts the D-Bus service, or logs why that fails.
pub(crate) fn start(cli: Cli, requests: mpsc::Sender<HubRequest>, events: Subscriber) {
    let service = Qnetd {
        cli,
        instance: instance_id(),
        requests,
    };
    bus::start(service, events);
}

/// Connected clusters with their reports and their announced health.
type Clusters = BTreeMap<ClusterName, (ClusterReport, HealthLevel)>;

struct Qnetd {
    cli: Cli,
    instance: String,
    requests: mpsc::Sender<HubRequest>,
}

impl BusService for Qnetd {
    type Reports = Clusters;

    const NAME: &'static str = "org.corosync.Qnetd1";
    const ROOT: &'static str = ROOT;
    const DESCRIPTION: &'static str = include_str!("../../../dist/dbus/org.corosync.Qnetd1.xml");

    async fn update(
        &self,
        listeners: &Mutex<Listeners>,
        events: Option<&[Arc<Record>]>,
    ) -> fdo::Result<()> {
        let mut unread = match events {
            Some(events) => {
                Unread::named(events.iter().filter_map(|one| one.event.cluster.clone()))
            }
            None => Unread::all(&*listeners.lock().await),
        };
        while !unread.is_empty() {
            // Calls are answered between two parts.
            let mut listeners = listeners.lock().await;
            self.read_part(&mut listeners, &mut unread).await?;
        }
        let mut listeners = listeners.lock().await;
        self.manager(&mut listeners).await?;
        let is_reload =
            |one: &Arc<Record>| matches!(one.event.kind, EventKind::CertificatesReloaded { .. });
        if events.is_some_and(|events| events.iter().any(is_reload)) {
            let invalidated = ["Certificates"];
            let changed = BTreeMap::new();
            listeners
                .emit_properties(ROOT, MANAGER, changed, &invalidated)
                .await?;
        }
        Ok(())
    }

    async fn object(&self, listeners: &mut Listeners, path: &str) -> fdo::Result<Option<Object>> {
        if path == ROOT {
            let mut interfaces = self.manager(listeners).await?;
            // This property needs a look at every cluster, so it is not read after each event.
            let absent = self.absent_clusters().await?;
            if let Some(manager) = interfaces.first_mut() {
                manager.unsignalled.push(("AbsentClusters", absent.into()));
            }
            let children = vec!["cluster".to_owned()];
            return Ok(Some(Object {
                interfaces,
                children,
            }));
        }
        if path.strip_prefix(ROOT) == Some("/cluster") {
            let names = self.read(|server, _, _, _| server.cluster_names()).await?;
            return Ok(Some(Object {
                interfaces: Vec::new(),
                children: names.iter().map(path::cluster_element).collect(),
            }));
        }
        let Some(name) = path::cluster_of(ROOT, path) else {
            return Ok(None);
        };
        let clusters = self
            .read_part(listeners, &mut Unread::named([name]))
            .await?;
        let mut objects = clusters
            .iter()
            .map(|(name, (report, level))| of_cluster(name, report, *level));
        Ok(objects
            .next()
            .and_then(|objects| Object::find(objects, path)))
    }

    async fn reports(&self, listeners: &mut Listeners) -> fdo::Result<Clusters> {
        let mut unread = Unread::all(listeners);
        let mut clusters = Clusters::new();
        while !unread.is_empty() {
            clusters.extend(self.read_part(listeners, &mut unread).await?);
        }
        Ok(clusters)
    }

    fn each_part(clusters: &Clusters, pass: &mut dyn FnMut(Objects)) {
        for (name, (report, level)) in clusters {
            pass(of_cluster(name, report, *level));
        }
    }

    async fn call(&self, call: &Call, interface: &str, member: &str) -> fdo::Result<()> {
        self.perform(call, (interface, member)).await
    }
}

impl Qnetd {
    /// Reads and announces the next clusters. Returns the connected ones.
    async fn read_part(
        &self,
        listeners: &mut Listeners,
        unread: &mut Unread,
    ) -> fdo::Result<Clusters> {
        let mut rest = take(unread);
        let read = move |server: &Server, _: &_, _: &_, health: &ClusterHealth| {
            let part = rest.read_part(server).into_iter();
            let part = part.map(|(name, report)| (health.level(&name), name, report));
            (part.collect::<Vec<_>>(), rest)
        };
        let part;
        (part, *unread) = self.read(read).await?;
        let mut connected = Clusters::new();
        for (level, name, report) in part {
            unread.names.remove(&name);
            let objects = match &report {
                Some(report) => of_cluster(&name, report, level),
                None => Objects::new(),
            };
            let path = path::cluster(ROOT, &name);
            listeners.announce(&path, &objects).await?;
            connected.extend(report.map(|report| (name, (report, level))));
        }
        Ok(connected)
    }

    /// Reads and announces the interface of the manager object.
    async fn manager(&self, listeners: &mut Listeners) -> fdo::Result<Vec<Interface>> {
        let read = |server: &Server,
                    certificates: &[Certificate],
                    _: &Failures,
                    health: &ClusterHealth| {
            let pair = |one: &Certificate| (one.subject.clone(), micros(one.not_after_ms));
            let certificates: Vec<_> = certificates.iter().map(pair).collect();
            let lost: Vec<ClusterName> = health.lost_names().cloned().collect();
            (server.connected(), certificates, lost)
        };
        let ((clusters, nodes), certificates, lost) = self.read(read).await?;
        let lost: Vec<String> = lost.iter().map(ToString::to_string).collect();
        let count = |number| u32::try_from(number).unwrap_or(u32::MAX);
        let interface = Interface {
            name: MANAGER,
            constants: vec![
                ("Version", env!("CARGO_PKG_VERSION").into()),
                ("InstanceId", self.instance.clone().into()),
                ("Listen", self.cli.address().into()),
                ("Tls", tls_word(self.cli.tls).into()),
                (
                    "ClientCertificateRequired",
                    self.cli.client_cert_required.into(),
                ),
            ],
            variables: vec![
                ("ConnectedClusters", count(clusters).into()),
                ("ConnectedNodes", count(nodes).into()),
                ("LostClusters", lost.into()),
            ],
            unsignalled: vec![("Certificates", certificates.into())],
        };
        let mut objects = Objects::from([(ROOT.to_owned(), vec![interface])]);
        listeners.announce(ROOT, &objects).await?;
        Ok(objects.remove(ROOT).unwrap_or_default())
    }

    /// Returns the names and states of the known clusters without a connected node.
    async fn absent_clusters(&self) -> fdo::Result<Vec<(String, &'static str)>> {
        self.read(|server, _, _, health| {
            health
                .states_if_absent()
                .filter(|(name, _)| !server.has_cluster(name))
                .map(|(name, state)| (name.to_string(), state))
                .collect()
        })
        .await
    }

    /// Reads the state of the server in the hub.
    ///
    /// # Errors
    ///
    /// The daemon is shutting down.
    async fn read<T: Send + 'static>(
        &self,
        read: impl FnOnce(&Server, &[Certificate], &Failures, &ClusterHealth) -> T + Send + 'static,
    ) -> fdo::Result<T> {
        let read = |server: &_, certificates: &_, failures: &_, health: &_| {
            (read(server, certificates, failures, health), None)
        };
        self.ask(read).await
    }

    /// Reads the state of the server in the hub. The hub then handles the returned event.
    async fn ask<T: Send + 'static>(
        &self,
        read: impl FnOnce(
            &Server,
            &[Certificate],
            &Failures,
            &ClusterHealth,
        ) -> (T, Option<server::Event>)
        + Send
        + 'static,
    ) -> fdo::Result<T> {
        let request = |answer: oneshot::Sender<T>| -> HubRequest {
            Box::new(move |server, certificates, failures, health| {
                let (value, event) = read(server, certificates, failures, health);
                // The caller may have disconnected.
                let _ = answer.send(value);
                event
            })
        };
        ask(&self.requests, request).await
    }
}

/// Clusters to read.
#[derive(Default)]
struct Unread {
    /// Position in the list of connected clusters, unless only those in `names` are to be read.
    next: Option<Cursor>,
    names: BTreeSet<ClusterName>,
}

impl Unread {
    fn named(names: impl IntoIterator<Item = ClusterName>) -> Self {
        Self {
            next: None,
            names: names.into_iter().collect(),
        }
    }

    /// Returns the connected clusters and those that the listeners know.
    fn all(listeners: &Listeners) -> Self {
        let announced = listeners.parts();
        Self {
            next: Some(Cursor::default()),
            ..Self::named(announced.filter_map(|path| path::cluster_of(ROOT, path)))
        }
    }

    fn is_empty(&self) -> bool {
        self.next.is_none() && self.names.is_empty()
    }

    /// Reads a few clusters. Those without a connected node have no report.
    fn read_part(&mut self, server: &Server) -> Vec<(ClusterName, Option<ClusterReport>)> {
        if let Some(from) = self.next {
            let (reports, next) = server.cluster_page(from, PART, &wall_moment);
            self.next = next;
            return reports
                .into_iter()
                .map(|report| (report.cluster_name(), Some(report)))
                .collect();
        }
        let names = std::iter::from_fn(|| self.names.pop_first()).take(PART);
        names
            .map(|name| {
                let report = server.cluster_report(&name, &wall_moment);
                (name, report)
            })
            .collect()
    }
}

/// Number of clusters that are read at once. Meanwhile, the hub serves no client.
const PART: usize = 16;

pub(super) const fn micros(moment: Moment) -> u64 {
    moment.0.saturating_mul(1000)
}
