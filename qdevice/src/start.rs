//! Starts the daemon step by step, up to the main loop.
//!
//! The order is that of the C program, so that both report the same error first. [C:
//! corosync-qdevice.c]

use crate::debug::DebugSwitch;
use crate::event_publisher::{self, EventPublisher, HubRequest};
use crate::health_log::HealthLog;
use crate::heuristics::Heuristics;
use crate::hub::{Ended, Hub, Order};
use crate::idle::Idle;
use crate::keys::{KeySource, Keys};
use crate::last_servers::LastServers;
use crate::last_vote::LastVote;
use crate::link::{Limits, Link, Target};
use crate::links::Links;
use crate::resolve::{ServerName, resolve_nodes};
use crate::service_manager::report_ready;
use crate::signals::{SHUTDOWN_TIMEOUT, Signals};
use crate::stalls::Stalls;
use crate::vote_log::VoteLog;
use crate::{joining, left_vote};
use libqdevice::base::phrases::with_port;
use libqdevice::base::{Level, NodeName};
use libqdevice::client::{ClientConfig, CmapSnapshot, Node, QdeviceSettings, StartFacts};
use qdevice_corosync::Corosync;
use qdevice_health::events::Event;
use qdevice_pki::certs::Side;
use qdevice_pki::tls::{Connector, with_remedy};
use qdevice_system::clock::{self, Alarm};
use qdevice_system::corosync_conf::{CorosyncConf, file as conf_file};
use qdevice_system::daemon_options::qdevice::Options;
use qdevice_system::detach::Readiness;
use qdevice_system::host_name;
use qdevice_system::ipc_server::{Ipc, IpcOptions, IpcSocket};
use qdevice_system::lock_file::LockFile;
use qdevice_system::log::{Log, tell};
use qdevice_system::notify::Requests;
use qdevice_system::notify::hooks::{self, HookControl, HookOptions};
use qdevice_system::os_error::Numbered;
use qdevice_system::systemd::Watchdog;
use std::fmt::Display;
use std::hash::{BuildHasher, Hasher, RandomState};
use std::io;
use std::path::Path;
use std::time::Duration;
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::mpsc;
use tokio::time::{sleep, timeout};

/// Error that prevents the start, with its log level.
pub(crate) struct StartError {
    pub(crate) level: Level,
    pub(crate) text: String,
}

fn error(text: impl Display) -> StartError {
    StartError {
        level: Level::Error,
        text: text.to_string(),
    }
}

fn crit(text: impl Display) -> StartError {
    StartError {
        level: Level::Crit,
        text: text.to_string(),
    }
}

/// Acquires what the daemon needs before it registers with votequorum.
pub(crate) async fn prepare<'a>(
    corosync: &mut impl Corosync,
    options: &'a Options,
    log: &'a Log,
    readiness: &'a mut Option<Readiness>,
) -> Result<(LockFile, Start<'a>), StartError> {
    let snapshot = read_cmap(corosync).await?;
    let mut debug = DebugSwitch::new(log, options.debug);
    debug.apply(&snapshot);
    let lock = LockFile::acquire(Path::new(&options.settings.lock_file)).map_err(error)?;
    let start = Start {
        options,
        log,
        debug,
        readiness,
        snapshot,
    };
    Ok((lock, start))
}

/// Everything needed to start, except the connection to corosync.
pub(crate) struct Start<'a> {
    options: &'a Options,
    log: &'a Log,
    debug: DebugSwitch<'a>,
    readiness: &'a mut Option<Readiness>,
    snapshot: CmapSnapshot,
}

impl Start<'_> {
    /// Registers the quorum device and runs until the daemon ends.
    pub(crate) async fn run(self, corosync: &mut impl Corosync) -> Result<Ended, StartError> {
        let settings = &self.options.settings;
        let failed = |cause: io::Error| error(format_args!("Can't start {}", Numbered(&cause)));
        let snapshot = wait_for_device(corosync, self.snapshot, self.readiness).await?;
        // From here on, a signal does not end the process at once, because exiting during a
        // registration can crash corosync.
        let signals = Signals::install().map_err(failed)?;
        let registration = corosync
            .register(&settings.votequorum_device_name)
            .await
            .map_err(crit)?;
        let ipc = ipc(self.options).map_err(|cause| {
            error(format_args!(
                "Can't create unix socket {}: {}",
                Numbered(&cause),
                settings.local_socket_file
            ))
        })?;
        let config = configuration(snapshot.clone(), settings).await?;
        let (event_publisher, health_file) = event_publisher::start(&config, settings);
        let (requests, hub_requests, certificate_events) = Requests::new();
        let keys = keys(&config, settings, certificate_events).await?;
        let master_wins = corosync.set_master_wins(settings.master_wins).await;
        master_wins.map_err(|cause| crit(format_args!("Can't set master wins. Error {cause}")))?;
        let facts = corosync.vote_facts(config.nodes.ids().collect()).await;
        let (keys, connector) = keys;
        let hooks = publish_events(&config, settings, &event_publisher, hub_requests);
        let server = with_port(&config.host, config.port);
        let left_vote = left_vote::take(&settings.lock_file);
        let mut last_servers = LastServers::read(&settings.server_file, &config.cluster_name);
        last_servers.bind(&snapshot, config.node);
        let start = StartFacts {
            expected_votes: registration.expected_votes,
            has_old_vote: registration.has_vote,
            facts,
            last_server: None,
            left_vote,
        };
        let verified = last_servers.verified(config.tls);
        let mut node = Node::new(config, start, |host| last_servers.id(host), seed())
            .map_err(crit)?
            .with_verified_servers(verified);
        let is_joining = joining::is_joining();
        // The wait needs an agreement, even one that ends with this process.
        let agreement = last_servers.agreement();
        if let Some(agreement) = agreement.or_else(|| is_joining.then(Default::default)) {
            node = node.agreeing(agreement, clock::wall_moment(clock::now()).0);
            corosync.join_group();
        }
        if is_joining {
            node = node.joining();
        }
        if node.refuses_old_vote() {
            corosync.end_old_vote().await.map_err(crit)?;
        }
        let links = Links::new(link(node.config(), settings, connector));
        corosync.follow_config().await.map_err(error)?;
        // From here on every log line names cluster, node and server. Earlier errors keep the exact
        // texts of the C program.
        let config = node.config();
        self.log
            .set_identity(&config.cluster_name, config.node, &server);

        let mut hub = Hub {
            corosync,
            node,
            last_vote: LastVote::default(),
            last_servers,
            health_log: HealthLog::default(),
            health_file,
            is_stopping: false,
            is_removed: false,
            vote_log: VoteLog::default(),
            idle: Idle::default(),
            stalls: Stalls::default(),
            is_ring_stalled: false,
            links,
            heuristics: Heuristics::new(settings),
            keys,
            event_publisher,
            hooks,
            requests,
            ipc,
            signals,
            decided_at: clock::now(),
            alarm: Alarm::new().map_err(failed)?,
            watchdog: Watchdog::start(),
            debug: self.debug,
            settings,
            readiness: self.readiness,
            resolving: None,
            force_order: Order::default(),
            take_over_order: Order::default(),
        };
        let limit = Duration::from_secs(settings.max_cs_try_again.into());
        let ended = match timeout(limit, hub.wait_for_membership()).await {
            Ok(Some(ended)) => ended,
            Ok(None) => hub.run().await,
            Err(_) => {
                return Err(crit("Can't get initial votequorum membership information."));
            }
        };
        let ended = finish_alarms(&mut hub, ended).await;
        hub.heuristics.shutdown().await;
        Ok(ended)
    }
}

/// Closes the alarms of a removed device and records a clean stop, after the main loop has ended.
async fn finish_alarms(hub: &mut Hub<'_, impl Corosync>, mut ended: Ended) -> Ended {
    if ended == Ended::Requested && hub.has_alarms_to_close() {
        // The mail can take a while, and corosync must not wait for a device that no longer polls.
        leave(hub.corosync).await;
        hub.close_alarms().await;
        ended = Ended::Unregistered;
    }
    // systemd sends its signal after a crash of corosync too.
    if ended != Ended::Failed || hub.is_removed {
        hub.record_late_stop().await;
    }
    ended
}

/// Unregisters the device.
pub(crate) async fn leave(corosync: &mut impl Corosync) {
    match timeout(SHUTDOWN_TIMEOUT, corosync.leave()).await {
        Ok(faults) => {
            for fault in &faults {
                tell(Level::Warning, fault);
            }
        }
        Err(_) => tell!(Warning, "Unable to unregister votequorum device. No answer"),
    }
}

/// Waits until corosync has loaded section `quorum.device`, if corosync.conf contains it.
///
/// `pvecm qdevice setup` starts the daemon before corosync has reloaded the file. The daemon
/// reports that it is ready before this wait, because some scripts reload corosync only then.
async fn wait_for_device(
    corosync: &mut impl Corosync,
    snapshot: CmapSnapshot,
    readiness: &mut Option<Readiness>,
) -> Result<CmapSnapshot, StartError> {
    let is_coming = || {
        [CONF, PROXMOX_CONF]
            .into_iter()
            .any(|file| conf_file::read(file.as_ref()).is_ok_and(|conf| has_device(&conf)))
    };
    if snapshot.get(MODEL).is_some() || !is_coming() {
        return Ok(snapshot);
    }
    tell(
        Level::Notice,
        &format_args!(
            "corosync has not loaded the quorum.device section of {CONF} yet. Waiting up to {} s",
            DEVICE_PAUSE.as_secs() * u64::from(DEVICE_RETRIES)
        ),
    );
    report_ready(readiness);
    for _ in 0..DEVICE_RETRIES {
        sleep(DEVICE_PAUSE).await;
        if read_cmap(corosync).await?.get(MODEL).is_some() {
            // The first reading may have begun before the reload.
            return read_cmap(corosync).await;
        }
    }
    Err(error(format_args!(
        "corosync has not loaded the quorum.device section of {CONF}. Fix: run corosync-cfgtool -R. If that fails on a new \
         node, run systemctl restart corosync there"
    )))
}

/// Whether this corosync.conf configures a quorum device.
fn has_device(conf: &[u8]) -> bool {
    CorosyncConf::parse(conf).key(MODEL).is_some()
}

async fn read_cmap(corosync: &mut impl Corosync) -> Result<CmapSnapshot, StartError> {
    let snapshot = corosync.snapshot().await;
    snapshot.map_err(|cause| error(format_args!("Can't read the cmap. Error {cause}")))
}

const CONF: &str = "/etc/corosync/corosync.conf";
/// File that all nodes of a Proxmox cluster share. Proxmox copies it to [`CONF`] soon after a
/// change.
const PROXMOX_CONF: &str = "/etc/pve/corosync.conf";
const MODEL: &str = "quorum.device.model";

/// Number of times that cmap is read again while the device is missing. All retries together take
/// less time than the watchdog timeout of the systemd unit.
const DEVICE_RETRIES: u32 = 30;
const DEVICE_PAUSE: Duration = Duration::from_secs(1);

async fn configuration(
    snapshot: CmapSnapshot,
    settings: &QdeviceSettings,
) -> Result<ClientConfig, StartError> {
    let mut config =
        ClientConfig::from_cmap(&resolve_nodes(snapshot).await, settings).map_err(error)?;
    if config.names.get(config.node).is_none() {
        let name = NodeName::new(host_name().as_bytes());
        config.names.set(config.node, name);
    }
    for remark in &config.notices {
        tell(remark.level(), remark);
    }
    Ok(config)
}

fn ipc(options: &Options) -> io::Result<Ipc> {
    let settings = &options.settings;
    IpcSocket::bind(&IpcOptions {
        path: settings.local_socket_file.as_str().into(),
        umask: settings.local_socket_umask,
        group: options.group,
        backlog: settings.local_socket_backlog,
        max_clients: settings.ipc_max_clients,
        max_receive: settings.ipc_max_receive_size,
        max_send: settings.ipc_max_send_size,
    })?
    .serve()
}

/// Starts the event hooks and the D-Bus service. Their errors never affect votes.
fn publish_events(
    config: &ClientConfig,
    settings: &QdeviceSettings,
    event_publisher: &EventPublisher,
    requests: mpsc::Sender<HubRequest>,
) -> HookControl {
    let hooks = HookOptions {
        path: settings.event_hook.clone().into(),
        user: settings.event_hook_user.clone(),
        patience: Duration::from_millis(settings.event_hook_timeout.0.into()),
    };
    show_on_bus(config, settings, event_publisher, requests);
    hooks::start(hooks, event_publisher.feed().subscribe_hooks())
}

#[cfg(feature = "dbus")]
fn show_on_bus(
    config: &ClientConfig,
    settings: &QdeviceSettings,
    event_publisher: &EventPublisher,
    requests: mpsc::Sender<HubRequest>,
) {
    if settings.dbus {
        let events = event_publisher.feed().subscriber();
        crate::dbus::start(config.clone(), requests, events);
    }
}

#[cfg(not(feature = "dbus"))]
fn show_on_bus(
    _: &ClientConfig,
    _: &QdeviceSettings,
    _: &EventPublisher,
    _: mpsc::Sender<HubRequest>,
) {
}

/// Loads the certificates for TLS. Returns empty [`Keys`] if TLS is disabled.
async fn keys(
    config: &ClientConfig,
    settings: &QdeviceSettings,
    certificate_events: mpsc::Sender<Event>,
) -> Result<(Keys, Option<Connector>), StartError> {
    let Some(source) = KeySource::of(config, settings) else {
        // SIGHUP reloads certificates. Without TLS it is ignored.
        let _ignored = signal(SignalKind::hangup())
            .map_err(|cause| error(format_args!("Can't start {}", Numbered(&cause))))?;
        return Ok((Keys::default(), None));
    };
    let loaded = tokio::task::spawn_blocking(move || source.load_first())
        .await
        .map_err(|cause| crit(format_args!("Can't init nss: {cause}")))?;
    let (first, follower) = loaded.map_err(|cause| {
        let cause = with_remedy(&cause, Side::Node, settings.net_nss_db_dir.as_ref());
        error(format_args!(
            "Can't init nss: {cause}. If the arbiter allows it, TLS can be disabled with quorum.device.net.tls: off"
        ))
    })?;
    let keys = Keys::of(&first, follower, certificate_events)
        .map_err(|cause| error(format_args!("Can't start {}", Numbered(&cause))))?;
    Ok((keys, Some(first.connector)))
}

fn link(config: &ClientConfig, settings: &QdeviceSettings, connector: Option<Connector>) -> Link {
    let to_usize = |bytes| usize::try_from(bytes).unwrap_or(usize::MAX);
    Link::new(
        Target {
            name: ServerName {
                host: config.host.clone(),
                port: config.port,
                family: config.addresses,
            },
            timeout: config.connect_timeout,
        },
        Limits {
            receive: to_usize(settings.net_initial_msg_receive_size),
            send: to_usize(settings.net_initial_msg_send_size),
            queue: to_usize(settings.net_max_send_buffers),
        },
        connector,
    )
}

/// Returns a random seed, so that nodes that have lost the server do not all reconnect at the same
/// time.
fn seed() -> u64 {
    RandomState::new().build_hasher().finish()
}
