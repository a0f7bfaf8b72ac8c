use libqdevice::client::{ClientConfig, QdeviceSettings};
use libqdevice::report::{DeviceReport, HealthLevel, NoForce};
use qdevice_health::events::{DeviceEventBuilder, NodeProblems, Source, StoredAlarms};
use qdevice_system::background_file::{BackgroundFile, HEALTH};
use qdevice_system::history::{HistoryFile, Recorder};
use qdevice_system::notify;
use tokio::sync::oneshot;

/// Publishes the client's events and receives requests to the hub.
pub(crate) type EventPublisher = notify::EventPublisher<DeviceEventBuilder>;

/// Creates the publisher, with the problems and the mail that the last process has left in the
/// returned file.
pub(crate) fn start(
    config: &ClientConfig,
    settings: &QdeviceSettings,
) -> (EventPublisher, BackgroundFile<StoredAlarms<NodeProblems>>) {
    let builder = DeviceEventBuilder::new(config.cluster_name.clone(), config.node, &config.names);
    let history = HistoryFile::beside(&settings.server_file, Source::Qdevice);
    let mut publisher =
        EventPublisher::new(Source::Qdevice, builder).with_history(Recorder::start(history));
    let (file, stored) = BackgroundFile::open(
        &settings.server_file,
        HEALTH,
        StoredAlarms::<NodeProblems>::from_text,
    );
    let cluster = config.cluster_name.to_text().0;
    if let Some(stored) = stored.filter(|stored| stored.problems.is_of(&cluster, config.node)) {
        let problems = publisher.restore(stored);
        publisher.builder_mut().node_health_mut().restore(problems);
    }
    (publisher, file)
}

/// Request to the hub from D-Bus.
#[derive(Debug)]
#[cfg_attr(
    not(feature = "dbus"),
    expect(dead_code, reason = "only D-Bus sends requests")
)]
pub(crate) enum HubRequest {
    /// Reports the state of the daemon, its announced health, and the number of the last run of the
    /// heuristics that has ended.
    Report(oneshot::Sender<(DeviceReport, HealthLevel, Option<u32>)>),
    /// Runs the heuristics now. Answers whether they are enabled.
    RunHeuristics(oneshot::Sender<bool>),
    /// Answers which arbiters a forced vote would overrule, or why the vote cannot be forced.
    CheckForceQuorum(oneshot::Sender<Result<Vec<String>, NoForce>>),
    /// Forces the vote, or answers why not.
    ForceQuorum(oneshot::Sender<Result<(), NoForce>>),
}
