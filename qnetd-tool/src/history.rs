//! The command `history`: the incidents and events of one cluster, or of all.

use crate::reports;
use libqdevice::report::{History, ServerReport};
use qdevice_admin::{ArbiterSite, known_clusters};
use qdevice_cli::cli::Context;
use qdevice_cli::history::{DAEMON_TIME, HistoryOptions, Timeline, if_running};
use qdevice_cli::table::Layout;
use qdevice_cli::tool::Exit;
use qdevice_system::answer::{Failed, Source};
use qdevice_system::deadline;
use qdevice_system::ipc::QnetdJson;
use std::ffi::OsString;
use std::fs::File;

pub(crate) fn run(
    context: &Context,
    site: &ArbiterSite,
    cluster: Option<OsString>,
    options: HistoryOptions,
) -> Result<Exit, Failed> {
    if options.layout() == Layout::Table {
        return reports::decisions(context, cluster);
    }
    let (daemon, file) = (site.daemon(), site.history());
    let wanted = cluster.clone().map(|it| reports::name_of(it).to_string());
    let mut timeline = Timeline::read(file.as_ref(), wanted.as_deref(), options, context.format)?;
    let has_events = timeline.has_cluster();
    let (status, decisions) = deadline::within(DAEMON_TIME, || ask(daemon, cluster))?;
    let is_readable = file.is_some_and(|file| File::open(file.path()).is_ok());
    let gap = status.as_ref().and_then(|it| it.history_gap.as_ref());
    let is_complete = is_readable && gap.is_none();
    if let (Some(name), false, None, true) = (wanted, has_events, &decisions, is_complete) {
        let known = deadline::within(DAEMON_TIME, || known_clusters(site));
        if known.is_ok_and(|known| !known.contains_key(&name)) {
            return Err(Failed::Refused(format!(
                "Cluster {name} is unknown. Run corosync-qnetd-tool clusters to list the names\n"
            )));
        }
    }
    timeline.end_with(gap);
    Ok(timeline.print(decisions))
}

/// Reads the status of a running daemon, and its decisions about the named or the only cluster.
fn ask(
    daemon: Source<'_>,
    cluster: Option<OsString>,
) -> Result<(Option<ServerReport>, Option<History>), Failed> {
    let status: Option<ServerReport> = if_running(daemon.ask(&QnetdJson::Status))?;
    // The list of thousands of clusters would take long.
    if cluster.is_none() && status.as_ref().is_none_or(|status| status.clusters != 1) {
        return Ok((status, None));
    }
    let name = reports::named_or_only(daemon, cluster);
    let decisions = name.and_then(|name| daemon.ask(&QnetdJson::History(name)));
    Ok((status, decisions.ok()))
}
