//! D-Bus service `org.corosync.Qdevice1`, described in docs/reference/dbus.md and dist/dbus.
//!
//! The service makes no decisions. It reads the report of the daemon when somebody asks and after
//! events. It passes requests to the hub.

use crate::event_publisher::HubRequest;
use libqdevice::base::{Quorate, Vote, VoteReason};
use libqdevice::client::ClientConfig;
use libqdevice::report::{ConnectionState, DeviceReport, ForcedState, HealthLevel, NoForce};
use qdevice_health::events::{NO_VOTE, Record};
use qdevice_health::judgement::{Health, judge};
use qdevice_system::earlier_arbiters::{answering, check_lost};
use qdevice_system::notify::Subscriber;
use qdevice_system::notify::bus::{
    self, BusService, Call, Interface, Listeners, Object, Objects, ask, authorize, instance_id,
    reload_certificates,
};
use std::sync::Arc;
use tokio::sync::{Mutex, mpsc};
use zbus::fdo::{self, Error};

/// Path of the daemon's only D-Bus object.
const ROOT: &str = "/org/corosync/Qdevice1";

const HEURISTICS: &str = "org.corosync.Qdevice1.Heuristics";
const MANAGER: &str = "org.corosync.Qdevice1.Manager";
const NET: &str = "org.corosync.Qdevice1.Net";

/// Starts the D-Bus service, or logs why that fails.
pub(crate) fn start(config: ClientConfig, requests: mpsc::Sender<HubRequest>, events: Subscriber) {
    let service = Qdevice {
        config,
        instance: instance_id(),
        requests,
    };
    bus::start(service, events);
}

struct Qdevice {
    /// Configuration at the start of the daemon, from which the constant properties are taken.
    config: ClientConfig,
    instance: String,
    requests: mpsc::Sender<HubRequest>,
}

impl BusService for Qdevice {
    const NAME: &'static str = "org.corosync.Qdevice1";
    const ROOT: &'static str = ROOT;
    const DESCRIPTION: &'static str = include_str!("../../dist/dbus/org.corosync.Qdevice1.xml");

    /// The main object is the only one.
    type Reports = ();

    async fn update(
        &self,
        listeners: &Mutex<Listeners>,
        _: Option<&[Arc<Record>]>,
    ) -> fdo::Result<()> {
        self.object(&mut *listeners.lock().await, ROOT).await?;
        Ok(())
    }

    async fn object(&self, listeners: &mut Listeners, path: &str) -> fdo::Result<Option<Object>> {
        let (report, level, last_run) = ask(&self.requests, HubRequest::Report).await?;
        let interfaces = self.interfaces(&report, level, last_run);
        let objects = Objects::from([(ROOT.to_owned(), interfaces)]);
        listeners.announce(ROOT, &objects).await?;
        Ok(Object::find(objects, path))
    }

    async fn reports(&self, _: &mut Listeners) -> fdo::Result<()> {
        Ok(())
    }

    fn each_part((): &(), _: &mut dyn FnMut(Objects)) {}

    async fn call(&self, call: &Call, interface: &str, member: &str) -> fdo::Result<()> {
        match (interface, member) {
            (HEURISTICS, "RunHeuristics") => {
                let () = call.arguments()?;
                authorize(call, "org.corosync.qdevice1.run-heuristics").await?;
                if !ask(&self.requests, HubRequest::RunHeuristics).await? {
                    let why = "heuristics are off (quorum.device.heuristics.mode)";
                    return Err(Error::NotSupported(why.to_owned()));
                }
            }
            (NET, "ForceQuorum") => {
                let () = call.arguments()?;
                authorize(call, "org.corosync.qdevice1.force-quorum").await?;
                self.force_quorum().await?;
            }
            // Does nothing if TLS is disabled.
            (MANAGER, "ReloadCertificates") => {
                let () = call.arguments()?;
                authorize(call, "org.corosync.qdevice1.reload-certificates").await?;
                reload_certificates()?;
            }
            _ => return Err(call.unknown_method()),
        }
        call.reply(&()).await
    }
}

impl Qdevice {
    async fn force_quorum(&self) -> fdo::Result<()> {
        let refused = |why: NoForce| Error::Failed(why.to_string());
        let checked = ask(&self.requests, HubRequest::CheckForceQuorum).await?;
        let overruled = checked.map_err(refused)?;
        let address = |host: &String| (host.clone(), self.config.port);
        let alive = answering(&overruled, address, &self.config.cluster_name).await;
        let alive: Vec<&str> = alive.into_iter().map(String::as_str).collect();
        check_lost(&alive, overruled.len(), "the missing nodes")
            .map_err(|problem| Error::Failed(problem.to_string()))?;
        let answer = ask(&self.requests, HubRequest::ForceQuorum).await?;
        answer.map_err(refused)
    }

    fn interfaces(
        &self,
        report: &DeviceReport,
        level: HealthLevel,
        last_run: Option<u32>,
    ) -> Vec<Interface> {
        let config = &self.config;
        let name = config.names.get(config.node);
        let name = name.map_or_else(String::new, ToString::to_string);
        let last = report.history.last();
        let vote = last.map_or(NO_VOTE, |change| Vote::word(change.new));
        let reason = last.map_or(VoteReason::NoServer, |change| change.reason);
        let ring = report.ring.unwrap_or_default();
        let quorum = if report.quorate {
            Quorate::Yes
        } else {
            Quorate::No
        };
        let is_connected = report.link.state == ConnectionState::Connected;
        let Health { state, finding } = judge(report, None);
        let remedy = finding.remedy.map(String::from).unwrap_or_default();
        let health = (state.word(), finding.text, remedy);
        let arbiters: Vec<(String, u16, bool)> = report
            .all_servers()
            .iter()
            .map(|server| (server.host.clone(), server.port, server.is_connected()))
            .collect();
        vec![
            Interface {
                name: HEURISTICS,
                constants: Vec::new(),
                variables: vec![("Result", report.heuristics.latest.word().into())],
                unsignalled: vec![
                    ("LastRun", last_run.unwrap_or(0).into()),
                    ("Mode", report.heuristics.mode.word().into()),
                ],
            },
            Interface {
                name: MANAGER,
                constants: vec![
                    ("Version", env!("CARGO_PKG_VERSION").into()),
                    ("InstanceId", self.instance.clone().into()),
                    ("Cluster", config.cluster_name.to_string().into()),
                    ("NodeId", config.node.0.into()),
                    ("NodeName", name.into()),
                ],
                variables: Vec::new(),
                unsignalled: Vec::new(),
            },
            Interface {
                name: NET,
                constants: vec![
                    ("Host", config.host.clone().into()),
                    ("Port", config.port.into()),
                    ("Algorithm", config.strategy.algorithm().word().into()),
                ],
                variables: vec![
                    ("Connected", is_connected.into()),
                    ("Forced", ForcedState::of(report.forced).word().into()),
                    ("HealthLevel", level.word().into()),
                    ("Vote", vote.into()),
                    ("Reason", reason.word().into()),
                    ("Ring", (ring.node.0, ring.seq).into()),
                    ("Quorum", quorum.word().into()),
                ],
                unsignalled: vec![("Arbiters", arbiters.into()), ("Health", health.into())],
            },
        ]
    }
}
